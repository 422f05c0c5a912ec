//! Replies, with the headers that keep a browser from doing more than showing them.

use actix_web::http::StatusCode;
use actix_web::http::header::{self, HeaderName};
use bytes::Bytes;
use maud::{Markup, html};

use crate::http::relay::{Reply, ReplyBody};

const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
                      form-action 'self'; base-uri 'none'; frame-ancestors 'none'";

pub(super) const HTML: &str = "text/html; charset=utf-8";

impl Reply {
    pub(super) fn new(content_type: &str, body: ReplyBody) -> Self {
        let headers = [
            (header::CONTENT_TYPE, content_type),
            (header::CONTENT_SECURITY_POLICY, POLICY),
            (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
            (header::CROSS_ORIGIN_RESOURCE_POLICY, "same-origin"),
            // With `no-referrer`, browsers would also withhold the `Origin` of our own forms.
            (header::REFERRER_POLICY, "same-origin"),
            (header::CACHE_CONTROL, "no-store"),
        ];
        Self { status: StatusCode::OK, headers: headers.map(|(name, value)| (name, value.to_owned())).into(), body }
    }

    pub(super) fn html(markup: Markup) -> Self {
        Self::new(HTML, ReplyBody::Whole(markup.into_string().into()))
    }

    /// The content of an element with `data-load`.
    pub(super) fn fragment(content: &Markup) -> Self {
        Self::html(html! { div.fragment { (content) } })
    }

    pub(super) fn empty(status: StatusCode) -> Self {
        Self::new("text/plain", ReplyBody::Whole(Bytes::new())).with_status(status)
    }

    pub(super) fn with_status(self, status: StatusCode) -> Self {
        Self { status, ..self }
    }

    /// Sets a header, in place of an earlier value.
    pub(super) fn with_header(mut self, name: HeaderName, value: impl Into<String>) -> Self {
        self.headers.retain(|(own, _)| *own != name);
        self.headers.push((name, value.into()));
        self
    }
}
