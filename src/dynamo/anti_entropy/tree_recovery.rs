//! Rebuilds the trees at startup from the stored pages and slots. See
//! [`tree_log`](super::tree_log).
//!
//! A leaf takes its latest value from the partition's page and the later batches, ordered by
//! generation and then by batch number. Missing or damaged state is never mistaken for an empty
//! partition. The partition is distrusted, and checked against its records.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::merkle::{Digest, LEAVES, Tree};
use crate::ring::PartitionId;

pub(crate) const LOG_PREFIX: &[u8] = b"tree/log/";
pub(crate) const PAGE_PREFIX: &[u8] = b"tree/page/";
pub(crate) const WHOLE_KEY: &[u8] = b"tree/whole";
pub(crate) const OFF_KEY: &[u8] = b"tree/off";

/// The recovered tree state of one shard.
#[derive(Debug, Default)]
pub struct Recovered {
    /// The number of slots in the log.
    pub slots: u64,
    pub trees: BTreeMap<PartitionId, Tree>,
    /// Partitions whose tree may not match their records.
    pub distrusted: BTreeSet<PartitionId>,
    /// Partitions whose page is marked as trusted.
    pub checked: BTreeSet<PartitionId>,
    /// Whether a partition without a page is known to be empty.
    pub whole: bool,
    /// Whether the `tree/whole` marker still has to be written.
    pub write_whole_marker: bool,
    /// Partitions whose latest leaves are only in slots of an earlier generation.
    pub leftover: BTreeSet<PartitionId>,
    /// The keys of slots that can be deleted.
    pub obsolete: Vec<Bytes>,
}

/// A generation and a batch number.
type Moment = (u64, u64);

struct Page {
    at: Moment,
    trusted: bool,
    leaves: Vec<Digest>,
}

struct Logged {
    settled: u64,
    leaves: Vec<(PartitionId, u8, Digest)>,
    key: Bytes,
}

/// The batches of one shard in one generation, by number.
type Log = BTreeMap<u64, Logged>;

/// The decoded tree keys.
#[derive(Default)]
struct Stored {
    pages: BTreeMap<PartitionId, Page>,
    damaged_pages: BTreeSet<PartitionId>,
    logs: BTreeMap<(u64, u16), Log>,
    /// The generation since which the trees are complete.
    whole: Option<u64>,
    /// The last generation that ran without trees.
    off: Option<u64>,
    /// The generations and shards with an unreadable slot, whose logs may be incomplete.
    damaged_slots: BTreeSet<(u64, u16)>,
}

/// The facts about its node that a shard needs for recovery.
#[derive(Clone, Copy, Debug)]
pub struct Standing {
    /// The number of slots in the log. It must be at least that of earlier generations.
    pub slots: u64,
    /// Whether there are records at all.
    pub has_records: bool,
    /// Whether this shard deletes the obsolete slots of all shards.
    pub clears_away: bool,
}

/// Recovers one shard's trees. `entries` are all keys under
/// [`TREE_PREFIX`](super::tree_log::TREE_PREFIX), with `None` for a damaged value. Every shard gets
/// the same entries, and `owns` selects this shard's partitions.
pub fn recover(
    entries: impl IntoIterator<Item = (Bytes, Option<Bytes>)>,
    owns: impl Fn(PartitionId) -> bool,
    standing: Standing,
) -> Recovered {
    let mut stored = Stored::default();
    entries.into_iter().for_each(|(key, value)| stored.take(&key, value.as_deref()));
    stored.forget_before_off();
    let gaps = stored.generations_with_gaps(standing.slots);
    let whole = stored.whole.is_some() || !standing.has_records;
    let mut result = Recovered { slots: standing.slots, whole, ..Recovered::default() };
    result.write_whole_marker = result.whole && stored.whole.is_none();
    for (partition, page) in stored.pages.iter().filter(|(partition, _)| owns(**partition)) {
        let tree = result.trees.entry(*partition).or_default();
        (0..=u8::MAX).zip(&page.leaves).for_each(|(leaf, digest)| tree.set_leaf(leaf, *digest));
        let into = if page.trusted { &mut result.checked } else { &mut result.distrusted };
        into.insert(*partition);
    }
    result.distrusted.extend(stored.damaged_pages.iter().filter(|partition| owns(**partition)));
    stored.replay(&owns, &mut result);
    stored.distrust_incomplete(&gaps, &owns, &mut result);
    if standing.clears_away {
        result.obsolete = stored.obsolete(&gaps);
    }
    result
}

impl Stored {
    fn take(&mut self, key: &Bytes, value: Option<&[u8]>) {
        let number = |value: Option<&[u8]>| value.and_then(|bytes| bytes.try_into().ok()).map(u64::from_be_bytes);
        if let Some(place) = key.strip_prefix(PAGE_PREFIX).and_then(|rest| rest.try_into().ok()) {
            let partition = PartitionId(u32::from_be_bytes(place));
            match value.and_then(decode_page) {
                Some(page) => drop(self.pages.insert(partition, page)),
                None => drop(self.damaged_pages.insert(partition)),
            }
        } else if let Some((generation, shard)) = key.strip_prefix(LOG_PREFIX).and_then(decode_slot_key) {
            match value.and_then(|value| decode_log(key, value)) {
                Some((seq, logged)) => drop(self.logs.entry((generation, shard)).or_default().insert(seq, logged)),
                None => drop(self.damaged_slots.insert((generation, shard))),
            }
        } else if &key[..] == WHOLE_KEY {
            self.whole = number(value);
        } else if &key[..] == OFF_KEY {
            // If the marker is damaged, assume that the trees were off until now.
            self.off = Some(number(value).unwrap_or(u64::MAX));
        }
    }

    fn forget_before_off(&mut self) {
        let Some(off) = self.off else { return };
        self.pages.retain(|_, page| page.at.0 > off);
        self.whole = self.whole.filter(|generation| *generation > off);
        for ((generation, _), log) in &mut self.logs {
            if *generation <= off {
                log.values_mut().for_each(|logged| logged.leaves.clear());
            }
        }
        self.damaged_slots.retain(|(generation, _)| *generation > off);
    }

    /// Returns the generations that lack, or may lack, an unsettled batch. Nothing written in or
    /// before them can be trusted.
    fn generations_with_gaps(&self, slots: u64) -> BTreeSet<u64> {
        let has_gap = |log: &Log| {
            log.last_key_value().is_some_and(|(last, logged)| {
                let mut unsettled = logged.settled + 1..=*last;
                last - logged.settled > slots || unsettled.any(|seq| !log.contains_key(&seq))
            })
        };
        let gaps = self.logs.iter().filter(|(_, log)| has_gap(log)).map(|((generation, _), _)| *generation);
        gaps.chain(self.damaged_slots.iter().map(|(generation, _)| *generation)).collect()
    }

    fn replay(&self, owns: &impl Fn(PartitionId) -> bool, result: &mut Recovered) {
        for ((generation, _), log) in &self.logs {
            for (seq, logged) in log {
                for (partition, leaf, digest) in &logged.leaves {
                    if owns(*partition) && self.is_newer_than_page(*partition, (*generation, *seq)) {
                        result.trees.entry(*partition).or_default().set_leaf(*leaf, *digest);
                        result.leftover.insert(*partition);
                    }
                }
            }
        }
    }

    fn is_newer_than_page(&self, partition: PartitionId, at: Moment) -> bool {
        self.pages.get(&partition).is_none_or(|page| page.at < at)
    }

    /// Distrusts every partition without a page later than the last gap, because the missing batch
    /// may have changed any of them.
    fn distrust_incomplete(&self, gaps: &BTreeSet<u64>, owns: &impl Fn(PartitionId) -> bool, result: &mut Recovered) {
        let Some(last) = gaps.last() else { return };
        result.whole = false;
        result.write_whole_marker = false;
        for (partition, page) in self.pages.iter().filter(|(partition, _)| owns(**partition)) {
            if page.at.0 <= *last {
                result.checked.remove(partition);
                result.distrusted.insert(*partition);
            }
        }
    }

    /// Returns the slots of logs that pages fully cover. A log is deleted as a whole, because its
    /// remainder would look like a log with a gap. A log with a gap is kept, because it shows which
    /// pages cannot be trusted.
    fn obsolete(&self, gaps: &BTreeSet<u64>) -> Vec<Bytes> {
        let is_paged = |(generation, log): (u64, &Log)| {
            let is_paged = |seq: u64, logged: &Logged| {
                logged.leaves.iter().all(|(partition, ..)| !self.is_newer_than_page(*partition, (generation, seq)))
            };
            log.iter().all(|(seq, logged)| is_paged(*seq, logged))
        };
        let done = self
            .logs
            .iter()
            .filter(|((generation, _), log)| !gaps.contains(generation) && is_paged((*generation, log)));
        done.flat_map(|(_, log)| log.values().map(|logged| logged.key.clone())).collect()
    }
}

fn decode_slot_key(rest: &[u8]) -> Option<(u64, u16)> {
    let (generation, rest) = rest.split_first_chunk::<8>()?;
    let (shard, _) = rest.split_first_chunk::<2>()?;
    Some((u64::from_be_bytes(*generation), u16::from_be_bytes(*shard)))
}

fn decode_log(key: &Bytes, value: &[u8]) -> Option<(u64, Logged)> {
    let (seq, rest) = value.split_first_chunk::<8>()?;
    let (settled, rest) = rest.split_first_chunk::<8>()?;
    let (entries, odd) = rest.as_chunks::<21>();
    if !odd.is_empty() {
        return None;
    }
    let leaf = |entry: &[u8; 21]| {
        let [a, b, c, d, leaf, digest @ ..] = *entry;
        (PartitionId(u32::from_be_bytes([a, b, c, d])), leaf, Digest::from_bytes(digest))
    };
    let leaves = entries.iter().map(leaf).collect();
    Some((u64::from_be_bytes(*seq), Logged { settled: u64::from_be_bytes(*settled), leaves, key: key.clone() }))
}

fn decode_page(value: &[u8]) -> Option<Page> {
    let (generation, rest) = value.split_first_chunk::<8>()?;
    let (seq, rest) = rest.split_first_chunk::<8>()?;
    let (trusted, rest) = rest.split_first()?;
    let (leaves, odd) = rest.as_chunks::<16>();
    if leaves.len() != LEAVES || !odd.is_empty() {
        return None;
    }
    let at = (u64::from_be_bytes(*generation), u64::from_be_bytes(*seq));
    Some(Page { at, trusted: *trusted == 1, leaves: leaves.iter().map(|leaf| Digest::from_bytes(*leaf)).collect() })
}
