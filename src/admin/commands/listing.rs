//! The output of `scan`, `query` and `sql`: a line for each item, or one line of JSON.
//!
//! A list without a limit is printed as it grows, because a table may not fit into memory.

use std::mem;

use serde::Serialize;
use slipring_item::{Item, item_to_json};

use crate::answer::{Answer, Format, json_line, print};
use crate::connection::audience::Audience;
use crate::connection::session::Session;
use crate::failure::Failure;

/// A list without a limit is printed in pieces of about this size.
const PIECE_BYTES: usize = 64 << 10;

pub(super) struct Listing {
    audience: Audience,
    /// The value of `--limit`.
    asked: Option<u32>,
    is_json: bool,
    /// The output that is not printed yet.
    pending: String,
    /// How many items the list has. Each sibling counts.
    pub(super) items: u64,
    /// Whether an item has been left out.
    pub(super) more: bool,
}

/// The fields of the JSON behind the items.
#[derive(Serialize)]
struct Ending<D> {
    more: bool,
    #[serde(flatten)]
    details: D,
}

impl Listing {
    pub(super) fn new(session: &Session, asked: Option<u32>, format: Format) -> Self {
        let pending = if format.json { r#"{"items":["#.to_owned() } else { String::new() };
        Self { audience: session.audience, asked, is_json: format.json, pending, items: 0, more: false }
    }

    /// Returns how many further items are of use. One extra item reveals whether there are more.
    pub(super) fn missing(&self) -> Option<u32> {
        let limit = self.audience.limit(self.asked)?;
        Some(limit + 1 - u32::try_from(self.items).unwrap_or(limit))
    }

    /// Adds an item, or sets `more` if the list is full.
    pub(super) fn push(&mut self, item: &Item) -> Result<(), Failure> {
        if self.missing() == Some(1) {
            self.more = true;
            return Ok(());
        }
        let json = item_to_json(item).to_string();
        match self.is_json {
            true => self.pending.extend([if self.items == 0 { "" } else { "," }, &json]),
            false => self.pending.extend([&json, "\n"]),
        }
        self.items += 1;
        if self.missing().is_none() && self.pending.len() >= PIECE_BYTES {
            print(&mem::take(&mut self.pending))?;
        }
        Ok(())
    }

    /// Ends the list. The JSON gets the fields of `details`, and an empty text is `if_empty`.
    /// `advice` says what shows the items that are left out.
    pub(super) fn finish(mut self, details: impl Serialize, if_empty: &str, advice: &str) -> Answer {
        if self.is_json {
            let ending = json_line(&Ending { more: self.more, details });
            self.pending.extend(["],", ending.trim_start_matches('{')]);
        } else if self.items == 0 {
            self.pending.extend([if_empty, "\n"]);
        }
        let answer = Answer::shows(self.pending);
        if !self.more {
            return answer;
        }
        let answer = answer.exit(self.audience.exit_at_limit(self.asked));
        if self.is_json { answer } else { answer.note(format!("there are more: {advice} shows them")) }
    }
}
