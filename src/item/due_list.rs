//! The lists by which background work finds its items without reading the others.
//!
//! Each is a sparse index that no client sees. So it is written with its records, and is built for
//! older data in the background.

use super::expiry::TOO_OLD_S;
use super::expression::{KeySpan, SortTest};
use super::transaction::{DEADLINE, EXPIRES, STATE};
use super::{IndexKeys, KeyAttribute, KeyKind, KeyValue, Number, TableSchema};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DueList {
    /// The items by their TTL attribute.
    Expiring,
    /// The records of the transactions that have not ended.
    Unfinished,
    /// The idempotency tokens of generation 0, by their expiry.
    Tokens,
}

impl DueList {
    pub const ALL: [Self; 3] = [Self::Expiring, Self::Unfinished, Self::Tokens];

    /// Returns `None` if the table has no such list.
    pub fn keys_in(self, table: &TableSchema) -> Option<IndexKeys> {
        let (name, kind) = match (self, table.transaction_generation()) {
            (Self::Expiring, _) => (table.settings.ttl_attribute.as_deref()?, KeyKind::N),
            // A record that is aborted there before it has begun has no deadline.
            (Self::Unfinished, Some(0)) => (STATE, KeyKind::S),
            (Self::Unfinished, Some(_)) => (DEADLINE, KeyKind::N),
            (Self::Tokens, Some(0)) => (EXPIRES, KeyKind::N),
            (Self::Unfinished | Self::Tokens, _) => return None,
        };
        Some(IndexKeys { partition: vec![KeyAttribute { name: name.to_owned(), kind }], sort: Vec::new() })
    }

    /// Returns the part of the list that may be due.
    pub fn due_at(self, now_ms: u64) -> KeySpan {
        let number = |time: u64| KeyValue::N(Number::from(time));
        let now_s = now_ms / 1_000;
        let test = match self {
            Self::Expiring => Some(SortTest::Between(number(now_s.saturating_sub(TOO_OLD_S)), number(now_s))),
            // A deadline from a wrong clock is overdue too.
            Self::Unfinished => None,
            Self::Tokens => Some(SortTest::LessOrEqual(number(now_ms))),
        };
        KeySpan::new([], test.as_ref())
    }
}
