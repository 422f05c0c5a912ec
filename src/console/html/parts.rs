//! Sentences, command lines and the states of a panel.

use std::fmt::Display;

use maud::{Markup, html};

use crate::console::command_line::CommandLine;

/// A message of `slipring-admin` begins in lower case, often with a name that must stay as it is.
/// So only these words are capitalized.
const ORDINARY_WORDS: [&str; 27] = [
    "all",
    "an",
    "cannot",
    "each",
    "expiry",
    "found",
    "items",
    "malformed",
    "more",
    "no",
    "nobody",
    "not",
    "nothing",
    "only",
    "partition",
    "partitions",
    "reads",
    "repair",
    "replicas",
    "run",
    "the",
    "there",
    "this",
    "to",
    "warning:",
    "writes",
    "you",
];

/// Shows a message as a sentence. Text in backquotes becomes code, and cannot change the direction
/// of the text around it.
pub(crate) fn sentence(text: &str) -> Markup {
    let mut text = text.to_owned();
    if text.split(' ').next().is_some_and(|word| ORDINARY_WORDS.contains(&word)) {
        text[..1].make_ascii_uppercase();
    }
    phrase(&text)
}

/// Like [`sentence`], without a capital letter.
pub(crate) fn phrase(text: &str) -> Markup {
    if text.matches('`').count() % 2 == 1 {
        return html! { (text) };
    }
    html! {
        @for (at, part) in text.split('`').enumerate() {
            @if at % 2 == 1 { code { bdi { (part) } } } @else { (part) }
        }
    }
}

pub(crate) fn command(line: &CommandLine) -> Markup {
    html! { code.command { (line) } }
}

/// Shows an error. Its further lines may point at a position, so they keep their spaces.
pub(crate) fn error(error: &dyn Display) -> Markup {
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
pub(crate) fn empty(why: &str, action: &Markup) -> Markup {
    html! { div.empty { p { (sentence(why)) } (action) } }
}
