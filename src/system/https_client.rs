//! What the HTTP clients of buckets, triggers and `sync` have in common.

use std::time::Duration;

use reqwest::redirect::Policy;
use reqwest::{Certificate, Client, ClientBuilder};
use rustls::RootCertStore;

/// Servers close idle connections, and a write that meets one just then has an unknown outcome.
const IDLE_TIMEOUT: Duration = Duration::from_secs(2);

/// Begins a client that sends each request once, and only to the URL that the request names.
pub fn direct_client(needs_tls: bool) -> ClientBuilder {
    install_tls_provider();
    let builder = Client::builder().no_proxy().redirect(Policy::none()).retry(reqwest::retry::never());
    let builder = builder.pool_idle_timeout(IDLE_TIMEOUT);
    // Loading certificates fails on a machine without any.
    if needs_tls { builder.tls_certs_merge(hidden_system_roots()) } else { builder.tls_certs_only([]) }
}

/// `SSL_CERT_FILE` takes the place of the system's authorities, which the other side may need.
fn hidden_system_roots() -> Vec<Certificate> {
    if std::env::var_os("SSL_CERT_FILE").is_none() {
        return Vec::new();
    }
    let folders = openssl_probe::candidate_cert_dirs();
    let found = folders.flat_map(|folder| rustls_native_certs::load_certs_from_paths(None, Some(folder)).certs);
    let usable = found.filter(|root| RootCertStore::empty().add(root.clone()).is_ok());
    usable.filter_map(|root| Certificate::from_der(&root).ok()).collect()
}

/// Chooses the cryptography of all HTTPS clients in this process.
pub fn install_tls_provider() {
    // This fails only if a provider is installed already.
    #[expect(deprecated, reason = "the other one is a much larger library in C")]
    let _ = rustls::crypto::ring::default_provider().install_default();
}

/// The innermost message of an error. The outer ones only name the layers of the HTTP client.
pub fn innermost_cause(mut error: &dyn std::error::Error) -> String {
    while let Some(source) = error.source() {
        error = source;
    }
    error.to_string()
}
