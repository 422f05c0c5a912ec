//! Replies of HTML.

use maud::{Markup, html};
use slipring_http::relay::{Reply, ReplyBody};

pub(super) const HTML: &str = "text/html; charset=utf-8";

pub(super) fn html(markup: Markup) -> Reply {
    Reply::new(HTML, ReplyBody::Whole(markup.into_string().into()))
}

/// The content of an element with `data-load`.
pub(super) fn fragment(content: &Markup) -> Reply {
    html(html! { div.fragment { (content) } })
}
