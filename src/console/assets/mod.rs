//! The stylesheets, the scripts and the icon, which are compiled into the program.

use actix_web::http::{StatusCode, header};
use slipring_http::relay::{Reply, ReplyBody, Request};
use xxhash_rust::xxh3::xxh3_64;

const SCRIPT: &str = "text/javascript; charset=utf-8";

/// The name, the type and the content of each file.
const FILES: [(&str, &str, &str); 16] = [
    ("console.css", "text/css; charset=utf-8", include_str!("console.css")),
    ("simulator.css", "text/css; charset=utf-8", include_str!("simulator.css")),
    ("icon.svg", "image/svg+xml", include_str!("icon.svg")),
    ("main.js", SCRIPT, include_str!("main.js")),
    ("dom.js", SCRIPT, include_str!("dom.js")),
    ("live.js", SCRIPT, include_str!("live.js")),
    ("charts.js", SCRIPT, include_str!("charts.js")),
    ("forms.js", SCRIPT, include_str!("forms.js")),
    ("repeats.js", SCRIPT, include_str!("repeats.js")),
    ("toasts.js", SCRIPT, include_str!("toasts.js")),
    ("fragments.js", SCRIPT, include_str!("fragments.js")),
    ("programs.js", SCRIPT, include_str!("programs.js")),
    ("results.js", SCRIPT, include_str!("results.js")),
    ("items.js", SCRIPT, include_str!("items.js")),
    ("simulator.js", SCRIPT, include_str!("simulator.js")),
    ("timeline.js", SCRIPT, include_str!("timeline.js")),
];

/// Answers a request for a file. Browsers ask again each time, so that an upgrade reaches them.
pub(super) fn find(request: &Request) -> Option<Reply> {
    let (_, content_type, content) = FILES.iter().find(|(name, ..)| *name == request.path)?;
    let tag = format!("\"{:016x}\"", xxh3_64(content.as_bytes()));
    let reply = match request.header("if-none-match") == Some(&tag) {
        true => Reply::new(content_type, ReplyBody::Whole("".into())).with_status(StatusCode::NOT_MODIFIED),
        false => Reply::new(content_type, ReplyBody::Whole((*content).into())),
    };
    Some(reply.with_header(header::ETAG, tag).with_header(header::CACHE_CONTROL, "no-cache"))
}
