//! The console, in a browser and as plain HTTP.

mod browser;
mod commands;
mod confirmations;
mod guards;
pub mod roles;
mod simulator;

use crate::support::cluster::Node;
use crate::support::http_client::{Answer, ask};

/// Sends a request as a page of this node's console would. `headers` may hold a cookie.
pub(crate) fn visit(node: &Node, (method, address): (&str, &str), headers: &str, form: &[(&str, &str)]) -> Answer {
    let headers = format!("Host: {0}\r\nOrigin: http://{0}\r\n{headers}", node.http);
    let body = form_urlencoded::Serializer::new(String::new()).extend_pairs(form).finish();
    ask(&node.http, &format!("{method} /console/{address}"), &headers, &body)
}

pub(crate) fn run(node: &Node, headers: &str, line: &str) -> Answer {
    visit(node, ("POST", "run"), headers, &[("line", line)])
}
