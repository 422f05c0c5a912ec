//! What a shard of a stream stores: blocks of records, and its head.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::gaps::Gaps;
use super::periods::Periods;
use crate::leaders::log::Position;
use crate::leaders::packed_change::PackedChange;
use crate::ring::PartitionId;

/// The number under which the head is stored, after all blocks.
pub const HEAD_NUMBER: u64 = u64::MAX;

/// An upper bound on what a block takes on disk besides its records, in bytes.
const BLOCK_OVERHEAD_BYTES: usize = 256;

/// The last entry that a shard has taken from each partition's log.
pub(super) type Taken = BTreeMap<PartitionId, Position>;

/// Records with consecutive numbers, which are written and trimmed together.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Block {
    /// The number of the first record.
    pub(crate) first: u64,
    /// The size of all earlier blocks, in bytes.
    pub(super) offset: u64,
    /// When the block was written, in ms since the Unix epoch.
    pub(super) at_ms: u64,
    /// The partitions that these records came from.
    pub(super) taken: Taken,
    /// Each item's encoded key and its change. There is at least one.
    pub records: Vec<(Bytes, PackedChange)>,
}

impl Block {
    /// Returns the number after the last record.
    pub fn end(&self) -> u64 {
        self.first + self.records.len() as u64
    }

    /// Returns the number under which the block is stored. It is that of its last record, so that a
    /// scan from any number begins with the block that holds it.
    pub fn number(&self) -> u64 {
        self.end() - 1
    }

    pub(super) fn bytes(&self) -> usize {
        BLOCK_OVERHEAD_BYTES + self.records.iter().map(|(key, change)| key.len() + change.bytes()).sum::<usize>()
    }

    pub(super) fn end_offset(&self) -> u64 {
        self.offset + self.bytes() as u64
    }
}

/// The state of a shard. The stored copy is a checkpoint, which the blocks from `next` on update.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    /// The number of the oldest record that is kept.
    pub first: u64,
    /// The number of the next record.
    pub next: u64,
    /// All blocks before this number are deleted.
    pub swept: u64,
    pub(super) first_offset: u64,
    pub(super) next_offset: u64,
    /// No kept block was written before this time, in ms since the Unix epoch.
    pub oldest_ms: Option<u64>,
    /// When the shard of a closed stream had taken its last change.
    pub ended_ms: Option<u64>,
    pub(super) taken: Taken,
    #[serde(default, skip_serializing_if = "Periods::is_undivided")]
    pub periods: Periods,
    #[serde(default, skip_serializing_if = "Gaps::is_empty")]
    pub gaps: Gaps,
}

impl Default for Head {
    fn default() -> Self {
        Self {
            first: 1,
            next: 1,
            swept: 1,
            first_offset: 0,
            next_offset: 0,
            oldest_ms: None,
            ended_ms: None,
            taken: Taken::new(),
            periods: Periods::default(),
            gaps: Gaps::default(),
        }
    }
}

impl Head {
    /// Accounts for a block that was written after this state.
    pub(crate) fn follow(&mut self, block: &Block) {
        (self.next, self.next_offset) = (block.end(), block.end_offset());
        self.oldest_ms.get_or_insert(block.at_ms);
        self.taken.extend(&block.taken);
    }

    /// Returns the place of the oldest record after which none is lost.
    pub fn oldest(&self) -> u64 {
        self.gaps.run_from(self.first.max(self.gaps.lost_before)).start
    }

    /// Returns the number after that of the last record.
    pub fn end(&self) -> u64 {
        self.gaps.rewind(self.next)
    }

    /// Returns the size of the kept blocks.
    pub fn bytes(&self) -> u64 {
        self.next_offset.saturating_sub(self.first_offset)
    }
}

/// The value of one record of a stream's table.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Stored {
    Block(Block),
    Head(Head),
}

impl Stored {
    pub fn number(&self) -> u64 {
        match self {
            Self::Block(block) => block.number(),
            Self::Head(_) => HEAD_NUMBER,
        }
    }

    /// The first byte begins a map, so the value is never mistaken for an item or an intent.
    pub fn to_bytes(&self) -> Bytes {
        let mut bytes = Vec::with_capacity(if let Self::Block(block) = self { block.bytes() } else { 0 });
        let written = match self {
            // Without names, the gaps would be taken for the periods if those are left out.
            Self::Head(head) if !head.gaps.is_empty() => rmp_serde::encode::write_named(&mut bytes, self),
            _ => rmp_serde::encode::write(&mut bytes, self),
        };
        written.expect("a shard is plain data");
        bytes.into()
    }

    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        rmp_serde::from_slice(bytes).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_head_round_trips_with_any_of_its_optional_fields() {
        for has_periods in [false, true] {
            for has_gaps in [false, true] {
                let mut head = Head::default();
                if has_periods {
                    head.periods.close_at_once(5, 0, 1_000, 2_000);
                }
                if has_gaps {
                    head.gaps.add_leap(5..100);
                }
                let stored = Stored::Head(head);
                let bytes = stored.to_bytes();
                assert_eq!(Stored::from_bytes(&bytes), Some(stored));
            }
        }
    }
}
