//! Stores a shard's tallies in the batches of their records, with one write for most batches.
//!
//! ```text
//!  census/journal/SHARD SLOT   the tallies that one batch has changed, as they are after it
//!  census/tally/PREFIX         a tally as of the last checkpoint
//! ```
//!
//! A checkpoint writes the tallies of all slots under their own keys, and begins a new *round* at
//! slot 0. Only the slots of that round count. A crash just after a refused batch, or another
//! number of shards, can leave outdated tallies. Their digests give them away.

use std::collections::{BTreeSet, VecDeque};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::tally::{Tallies, Tally};
use crate::meta_keys::{CENSUS_JOURNAL, CENSUS_TALLIES};
use crate::record_key::RecordKey;
use crate::ring::PartitionId;

/// A checkpoint is due after this many batches, or once this many tallies have changed.
pub(super) const SLOTS: u16 = 1_024;
const CHANGED_MAX: usize = 1_024;

/// A key of the keyspace `meta` and its value, or `None` to delete it.
pub(crate) type CensusWrite = (Bytes, Option<Vec<u8>>);

/// The node's generation and the ticket of a checkpoint.
type Round = (u64, u64);

#[derive(Serialize, Deserialize)]
struct Slot<K, T> {
    round: Round,
    tallies: Vec<(K, Option<T>)>,
}

pub(super) struct Journal {
    shard: usize,
    round: Round,
    /// 0 if the next batch is a checkpoint.
    next_slot: u16,
    /// The tallies that go into the next batch.
    unwritten: BTreeSet<RecordKey>,
    /// Those that go into the next checkpoint.
    changed: BTreeSet<RecordKey>,
    /// The checkpoints that the disk has not reported yet, each with its ticket.
    checkpoints: VecDeque<(u64, BTreeSet<RecordKey>)>,
}

/// Returns the prefixes of the keys that a shard loads, in the order in which it must.
pub fn stored_prefixes(shard: usize) -> [Vec<u8>; 2] {
    [CENSUS_TALLIES.to_vec(), slot_prefix(shard)]
}

fn slot_prefix(shard: usize) -> Vec<u8> {
    [CENSUS_JOURNAL, &(shard as u32).to_be_bytes()].concat()
}

fn encoded(value: &impl Serialize) -> Vec<u8> {
    rmp_serde::to_vec(value).expect("a tally is plain data")
}

impl Journal {
    /// Values that cannot be decoded count as missing.
    pub(super) fn load(
        stored: impl Iterator<Item = (Bytes, Bytes)>,
        shard: usize,
        generation: u64,
        owns: impl Fn(PartitionId) -> bool,
    ) -> (Self, Tallies) {
        let mut tallies = Tallies::new();
        let mut changed = BTreeSet::new();
        let mut round = None;
        for (key, value) in stored {
            if let Some(prefix) = key.strip_prefix(CENSUS_TALLIES) {
                let prefix = RecordKey::try_from(Bytes::copy_from_slice(prefix)).ok();
                let prefix = prefix.filter(|prefix| owns(prefix.partition()));
                tallies.extend(prefix.zip(rmp_serde::from_slice(&value).ok()));
            } else if let Ok(slot) = rmp_serde::from_slice::<Slot<RecordKey, Tally>>(&value)
                && slot.round == *round.get_or_insert(slot.round)
            {
                for (prefix, tally) in slot.tallies.into_iter().filter(|(prefix, _)| owns(prefix.partition())) {
                    changed.insert(prefix.clone());
                    tallies.insert(prefix, tally.unwrap_or_default());
                }
            }
        }
        tallies.retain(|_, tally| !tally.is_empty());
        let (unwritten, checkpoints) = (BTreeSet::new(), VecDeque::new());
        (Self { shard, round: (generation, 0), next_slot: 0, unwritten, changed, checkpoints }, tallies)
    }

    pub(super) fn note(&mut self, prefix: RecordKey) {
        self.unwritten.insert(prefix);
    }

    pub(super) fn has_writes(&self) -> bool {
        !self.unwritten.is_empty()
    }

    /// Returns the writes for the batch with this ticket.
    pub(super) fn take_writes(&mut self, ticket: u64, tallies: &Tallies) -> Vec<CensusWrite> {
        if !self.has_writes() {
            return Vec::new();
        }
        let mut writes = Vec::new();
        self.changed.extend(self.unwritten.iter().cloned());
        if self.next_slot == 0 || self.changed.len() >= CHANGED_MAX {
            for prefix in &self.changed {
                writes.push(([CENSUS_TALLIES, prefix.as_bytes()].concat().into(), tallies.get(prefix).map(encoded)));
            }
            self.checkpoints.push_back((ticket, std::mem::take(&mut self.changed)));
            self.unwritten.clear();
            self.round.1 = ticket;
            self.next_slot = 0;
        }
        let latest = self.unwritten.iter().map(|prefix| (prefix.as_bytes(), tallies.get(prefix)));
        let slot = Slot { round: self.round, tallies: latest.collect() };
        let mut key = slot_prefix(self.shard);
        key.extend(self.next_slot.to_be_bytes());
        writes.push((key.into(), Some(encoded(&slot))));
        self.unwritten.clear();
        self.next_slot = (self.next_slot + 1) % SLOTS;
        writes
    }

    /// Takes the disk's report of the batches up to this ticket.
    pub(super) fn settle(&mut self, last: u64, is_refused: bool) {
        while let Some((_, prefixes)) = self.checkpoints.pop_front_if(|(ticket, _)| *ticket <= last) {
            if is_refused {
                self.changed.extend(prefixes);
            }
        }
        if is_refused {
            self.next_slot = 0;
        }
    }
}
