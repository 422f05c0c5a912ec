//! Refuses unsigned requests from foreign web pages, by their `Origin` and `Host` headers.
//!
//! Neither check is needed if access keys are configured, because a page cannot sign without a key.

use actix_web::HttpRequest;
use actix_web::http::header;
use prometheus_client::metrics::counter::Counter;

use super::hosts::Hosts;
use super::origins::Origins;

/// The web pages that may use this server.
#[derive(Clone, Debug, Default)]
pub struct Pages {
    /// The allowed origins.
    pub origins: Origins,
    /// The allowed public host names. Private names are always allowed.
    pub hosts: Hosts,
    /// Counts the refused requests.
    pub refused: Counter,
}

/// Why a request appears to come from a foreign page. The request was not executed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ForeignPage {
    /// The request's origin is not allowed.
    Origin,
    /// The request uses a host name that an attacker could own.
    Host,
}

impl ForeignPage {
    /// Returns the error message for the client.
    pub(super) const fn message(self) -> &'static str {
        match self {
            Self::Origin => "pages of this origin may not use this node: see http.cors_origins in its configuration",
            Self::Host => {
                "requests without a checked signature may not come by this host name, because a web page could have it: name it in http.hosts of the node's \
                 configuration, or use the node's address"
            }
        }
    }
}

impl Pages {
    /// Checks a request that needs no signature.
    pub(super) fn check(&self, request: &HttpRequest) -> Result<(), ForeignPage> {
        let headers = request.headers();
        let verdict = if !headers.get_all(header::ORIGIN).all(|origin| self.origins.admit(origin.as_bytes())) {
            Err(ForeignPage::Origin)
        } else if !headers.get_all(header::HOST).all(|host| self.hosts.admit(host.as_bytes())) {
            Err(ForeignPage::Host)
        } else {
            Ok(())
        };
        if verdict.is_err() {
            self.refused.inc();
        }
        verdict
    }
}
