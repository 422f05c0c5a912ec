//! Shards that close. A stored shard is one log with consecutive numbers, which its leader may
//! divide into periods. DynamoDB's API shows each period as a shard, whose child is the next one.
//!
//! The leader stores the end of a period before any later record. So a reader that looks at the
//! periods after it has read a page can tell to which of them each record belongs.

use serde::{Deserialize, Serialize};

use super::retention::Retention;
use crate::timelines::seconds_of;

/// How the leader of a shard divides it.
#[derive(Clone, Copy, Debug)]
pub struct Division {
    /// When the stream was turned on, in ms since the Unix epoch.
    pub created_ms: u64,
    /// How long a period stays open. `None` means that it does not close.
    pub lifetime_ms: Option<u64>,
}

/// A run of consecutive records in a shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Period {
    /// Counts the periods before it, and leaps with a new timeline.
    pub number: u64,
    /// The time in its id, which is later than its parent's even if a clock is wrong.
    pub id_ms: u64,
    pub parent_id_ms: Option<u64>,
    /// When it was opened, by the clock of the leader at that time.
    opened_ms: u64,
    /// The number of its first record.
    pub first: u64,
    /// The number after its last record, once it is closed.
    pub end: Option<u64>,
}

impl Period {
    pub fn initial(created_ms: u64) -> Self {
        Self { number: 0, id_ms: created_ms, parent_id_ms: None, opened_ms: created_ms, first: 1, end: None }
    }

    /// Whether the period is closed, and has no record from this number on.
    pub fn ends_before(&self, number: u64) -> bool {
        self.end.is_some_and(|end| end <= number)
    }
}

/// The periods that a shard remembers, the oldest first. It is empty until one has closed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Periods(Vec<Period>);

impl Periods {
    pub(super) fn is_undivided(&self) -> bool {
        self.0.is_empty()
    }

    /// Lists them. `end` is the number after the shard's last record, if its stream has ended.
    pub fn list(&self, created_ms: u64, end: Option<u64>) -> Vec<Period> {
        let mut periods = self.0.clone();
        let last = periods.pop().unwrap_or(Period::initial(created_ms));
        periods.push(Period { end, ..last });
        periods
    }

    /// Closes the open period before the record `next` if it is due, and returns whether it was. A
    /// period without records stays open, so an idle stream gains no shards.
    pub(super) fn close(&mut self, next: u64, timeline: u64, division: Division, now_ms: u64) -> bool {
        let open = self.0.last().copied().unwrap_or(Period::initial(division.created_ms));
        // A period that a fast clock has opened must not stay open until that time has come.
        let age_ms = now_ms.abs_diff(open.opened_ms);
        if next == open.first || division.lifetime_ms.is_none_or(|lifetime_ms| age_ms < lifetime_ms) {
            return false;
        }
        self.close_at_once(next, timeline, division.created_ms, now_ms);
        true
    }

    pub(super) fn close_at_once(&mut self, next: u64, timeline: u64, created_ms: u64, now_ms: u64) {
        let open = self.0.pop().unwrap_or(Period::initial(created_ms));
        self.0.push(Period { end: Some(next), ..open });
        self.0.push(Period {
            number: seconds_of(timeline).max(open.number + 1),
            id_ms: now_ms.max(open.id_ms + 1),
            parent_id_ms: Some(open.id_ms),
            opened_ms: now_ms,
            first: next,
            end: None,
        });
    }

    /// Forgets the periods that have no record from `first_kept` on, and whose closing has expired
    /// too. Returns whether there were any.
    pub(super) fn forget(&mut self, first_kept: u64, retention: Retention, now_ms: u64) -> bool {
        let children = self.0.iter().skip(1);
        let has_no_parent =
            |child: &&Period| child.first <= first_kept && retention.has_expired(child.opened_ms, now_ms);
        let gone = children.take_while(has_no_parent).count();
        self.0.drain(..gone);
        gone > 0
    }
}
