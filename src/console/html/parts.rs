//! Sentences, command lines and the states of a panel.

use std::fmt::Display;

use maud::{Html, html};

use super::words::in_place_of;
use crate::console::command_line::CommandLine;

/// Linux passes no longer argument to a program.
const COMMAND_BYTES_MAX: usize = 128 << 10;

/// A message of `slipring-admin` begins in lower case, often with a name that must stay as it is.
/// So only these words are capitalized.
const ORDINARY_WORDS: &[&str] = &[
    "all",
    "an",
    "cannot",
    "each",
    "expiry",
    "failed",
    "finished:",
    "found",
    "in",
    "invalid",
    "items",
    "malformed",
    "more",
    "no",
    "nobody",
    "node",
    "not",
    "nothing",
    "only",
    "other",
    "partition",
    "partitions",
    "reads",
    "repair",
    "replicas",
    "run",
    "some",
    "table",
    "the",
    "there",
    "this",
    "to",
    "triggers",
    "warning:",
    "writes",
    "you",
];

/// Shows a message as a sentence. Text in backquotes becomes code, and cannot change the direction
/// of the text around it.
pub(crate) fn sentence(text: &str) -> Html {
    let mut text = text.to_owned();
    if text.split(' ').next().is_some_and(|word| ORDINARY_WORDS.contains(&word)) {
        text[..1].make_ascii_uppercase();
    }
    phrase(&text)
}

/// Like [`sentence`], without a capital letter.
pub(crate) fn phrase(text: &str) -> Html {
    if text.matches('`').count() % 2 == 1 {
        return html! { (text) };
    }
    let parts: Vec<&str> = text.split('`').collect();
    let points_to = |at: usize| {
        parts[at - 1].ends_with("see ")
            || parts[at + 1].starts_with(" shows")
            || (parts[at - 1] == " and " && text.contains("see `"))
    };
    html! {
        @for (at, part) in parts.iter().enumerate() {
            @if at % 2 == 0 { (part) }
            @else if let Some(replacement) = in_place_of(part, points_to(at)) { (replacement) }
            @else { code { bdi { (part) } } }
        }
    }
}

/// Shows a command line whole or not at all, because a part of one could be run by mistake.
pub(crate) fn command(line: &CommandLine) -> Html {
    let line = line.to_string();
    if line.len() > COMMAND_BYTES_MAX {
        return html! { p.note { "This is too long for a command line." } };
    }
    let may_scroll = line.len() > 100;
    html! { code.command tabindex=[may_scroll.then_some(0)] { (line) } }
}

/// Shows an error. Its further lines may point at a position, so they keep their spaces.
pub(crate) fn error(error: &dyn Display) -> Html {
    let text = error.to_string();
    let (first, rest) = text.split_once('\n').unwrap_or((&text, ""));
    html! {
        div.error {
            p { (sentence(first)) }
            @if !rest.is_empty() { pre tabindex="0" { (rest) } }
        }
    }
}

/// Says why there is nothing to show, and offers what to do about it.
pub(crate) fn empty(why: &str, action: &Html) -> Html {
    html! { div.empty { p { (sentence(why)) } (action) } }
}

/// Returns hours, minutes and seconds in UTC.
pub(crate) fn time_of_day(unix_ms: u64) -> String {
    slipring_util::calendar::instant(unix_ms).format("%H:%M:%S").to_string()
}
