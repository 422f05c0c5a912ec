//! Keeps other web pages and, without access keys, other machines away from the console.

use actix_web::http::Method;
use slipring_config::Config;
use slipring_http::relay::Request;
use slipring_http::{Hosts, is_loopback};
use thiserror::Error;

/// Why a request was not looked at.
#[derive(Debug, PartialEq, Eq, Error)]
pub(super) enum Refusal {
    #[error(
        "Without access keys, the console answers only at localhost and through no proxy. Use an SSH tunnel, or set \
         http.access_keys_file."
    )]
    NotLoopback,
    #[error("The console does not answer under this host name. Add it to http.hosts, or use the node's address.")]
    UnknownHost,
    #[error(
        "The console takes changes only from its own pages. If a proxy is in between, it must pass the Host header on."
    )]
    OtherOrigin,
}

pub(super) fn check(request: &Request, config: &Config) -> Result<(), Refusal> {
    let host = request.header("host").unwrap_or_default();
    // With keys, a rebound name gains nothing, because the browser has no cookie for it.
    if config.http.access_keys_file.is_none() {
        let is_forwarded = ["forwarded", "x-forwarded-for"].iter().any(|name| request.headers.contains_key(*name));
        if !config.cluster.insecure && (is_forwarded || !is_loopback(host)) {
            return Err(Refusal::NotLoopback);
        }
        if !Hosts::known_to(config).admit(host.as_bytes()) {
            return Err(Refusal::UnknownHost);
        }
    }
    // A cookie cannot prove the origin, because browsers also send it from other ports. The scheme
    // is not compared, because a proxy may have ended TLS.
    let origin = request.header("origin").and_then(|origin| origin.split_once("://"));
    let is_own = origin.is_some_and(|(_, origin)| origin.eq_ignore_ascii_case(host))
        && request.header("sec-fetch-site").is_none_or(|site| site == "same-origin");
    if is_own || matches!(request.method, Method::GET | Method::HEAD) { Ok(()) } else { Err(Refusal::OtherOrigin) }
}
