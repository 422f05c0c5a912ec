//! Collects a page of records from a shard's blocks. A page never leaves a record out.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use slipring_item::ItemChange;

use super::block::{Block, Head};

/// The most records of a page, and its size in bytes, as in DynamoDB.
pub(crate) const PAGE_RECORDS_MAX: u32 = 1_000;
const PAGE_BYTES: usize = 1_000_000;

/// One change in a stream.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StreamRecord {
    /// The sequence number within the shard. The first record has 1. Numbers are consecutive,
    /// except that they leap after a recovery that may have lost writes.
    pub number: u64,
    /// When the change entered the stream, in ms since the Unix epoch.
    pub at_ms: u64,
    /// The item's key, as `Key::to_bytes` encodes it.
    pub key: Bytes,
    /// What has happened to the item.
    pub change: ItemChange,
}

/// Consecutive records of one shard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StreamPage {
    /// The records. There are none only if the reader has caught up.
    pub records: Vec<StreamRecord>,
    /// The number at which the next page begins.
    pub next: u64,
    /// Whether the stream is closed and the shard has no more records. Such a page is empty.
    pub has_ended: bool,
}

/// Why the record at which a page begins is not there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Absence {
    /// The oldest record that is kept has this number.
    Trimmed { first: u64 },
    /// A new timeline has left its number out.
    LeftOut,
    /// The replicas that answered lack it, although it was written. They have none before this one.
    Missing { before: u64 },
}

/// A page that is being filled.
pub struct Filling {
    page: StreamPage,
    limit: usize,
    bytes: usize,
    is_full: bool,
    /// The beginning of the first block that began beyond the next record.
    gap_end: Option<u64>,
}

impl Filling {
    pub fn new(from: u64, limit: u32) -> Self {
        let page = StreamPage { records: Vec::new(), next: from, has_ended: false };
        Self { page, limit: limit.clamp(1, PAGE_RECORDS_MAX) as usize, bytes: 0, is_full: false, gap_end: None }
    }

    pub fn next(&self) -> u64 {
        self.page.next
    }

    pub fn wants_more(&self) -> bool {
        !self.is_full && self.gap_end.is_none()
    }

    pub fn add(&mut self, block: Block) {
        if block.first > self.page.next {
            self.gap_end.get_or_insert(block.first);
        }
        let from = self.page.next;
        for (number, (key, change)) in (block.first..).zip(block.records).filter(|(number, _)| *number >= from) {
            let change = change.unpacked();
            self.bytes += key.len() + change.bytes();
            self.is_full |= self.bytes > PAGE_BYTES && !self.page.records.is_empty();
            if !self.wants_more() {
                return;
            }
            self.page.records.push(StreamRecord { number, at_ms: block.at_ms, key, change });
            (self.page.next, self.is_full) = (number + 1, self.page.records.len() == self.limit);
        }
    }

    /// Returns the page if it has records. Otherwise the head must tell why it has none.
    pub fn into_records(self) -> Result<StreamPage, Self> {
        if self.page.records.is_empty() { Err(self) } else { Ok(self.page) }
    }

    /// Explains an empty page by the stored head.
    pub fn explain(self, head: &Head) -> Result<StreamPage, Absence> {
        match self.page.next {
            next if head.gaps.run_from(next).start != next => Err(Absence::LeftOut),
            next if next < head.oldest() => Err(Absence::Trimmed { first: head.oldest() }),
            next if self.gap_end.is_some() || next < head.next => {
                Err(Absence::Missing { before: self.gap_end.unwrap_or(head.next) })
            }
            _ => Ok(StreamPage { has_ended: head.ended_ms.is_some(), ..self.page }),
        }
    }
}
