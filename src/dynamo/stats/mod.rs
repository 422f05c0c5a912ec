//! What a shard holds of each table in each partition: an *entry* with items, bytes and a digest,
//! which changes with every record.
//!
//! So nothing reads records to count a table, to find those of a dropped one, or to learn in which
//! tables two replicas differ.
//!
//! The digests of a partition's entries add up to the root of its Merkle tree. If they do not, as
//! after an upgrade or damage, the partition is *recounted* while it takes writes. So is a table
//! that gets another index.

mod entry;
mod journal;
mod sizes;
#[cfg(test)]
mod tests;
mod totals;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use bytes::Bytes;
use entry::{PartitionStats, StatsByPrefix};
use journal::{Journal, StatsWrite};

use super::anti_entropy::merkle::Digest;
use super::record_key::RecordKey;
use super::ring::PartitionId;
use super::versions::siblings::Siblings;

pub use entry::{Count, CountedIndex, CountedIndexes, Counts, Replacement};
pub use journal::stored_prefixes;
pub use sizes::RecordSizes;
pub use totals::{TableTotal, Totals};

/// The indexes of the tables that have any, by the storage name of the table.
type Definitions = BTreeMap<String, CountedIndexes>;

pub struct ShardStats {
    entries: StatsByPrefix,
    /// The sum of each partition's digests.
    sums: BTreeMap<PartitionId, Digest>,
    totals: Totals,
    definitions: Definitions,
    journal: Journal,
    /// The entries that may lack an index.
    outdated: BTreeSet<RecordKey>,
    /// The partitions that were recounted, whatever their trees say.
    recounted: BTreeSet<PartitionId>,
    recount: Option<Recount>,
}

/// A running count of the records with one prefix.
struct Recount {
    prefix: Bytes,
    /// Set if the prefix is that of a whole partition.
    partition: Option<PartitionId>,
    /// `entries` covers the records up to this key, including later changes to them.
    covered: Option<Bytes>,
    entries: StatsByPrefix,
    /// While a slice is being read, the writes that it may miss.
    newer: Option<BTreeMap<RecordKey, Siblings>>,
}

impl Recount {
    fn covers(&self, key: &RecordKey) -> bool {
        Some(key.as_bytes()) <= self.covered.as_ref()
    }
}

/// An entry's prefix, and its count before and after a change. `None` stands for a missing entry.
struct Applied {
    prefix: RecordKey,
    before: Option<Count>,
    after: Option<Count>,
}

/// Applies a change to its entry.
fn apply(entries: &mut StatsByPrefix, change: &Replacement<'_>, definitions: &Definitions) -> Applied {
    let wanted = Bound::Included(change.key.table_prefix());
    let (prefix, before, entry) = match entries.range_mut::<[u8], _>((wanted, wanted)).next() {
        Some((prefix, entry)) => (prefix.clone(), Some(entry.counts.table), entry),
        None => {
            let prefix = RecordKey::new(change.key.partition(), change.key.table(), &[]);
            (prefix.clone(), None, entries.entry(prefix).or_default())
        }
    };
    entry.replace(change, definitions.get(prefix.table()).unwrap_or(&CountedIndexes::new()));
    let after = (!entry.is_empty()).then_some(entry.counts.table);
    if after.is_none() {
        entries.remove(&prefix);
    }
    Applied { prefix, before, after }
}

impl ShardStats {
    /// `stored` has the keys under the [`stored_prefixes`] of this shard, with their values.
    pub fn load(stored: impl Iterator<Item = (Bytes, Bytes)>, shard: usize, shards: usize, generation: u64) -> Self {
        let (journal, entries) =
            Journal::load(stored, shard, generation, |partition| partition.shard_of(shards) == shard);
        let mut sums: BTreeMap<PartitionId, Digest> = BTreeMap::new();
        let mut totals = Totals::default();
        for (prefix, entry) in &entries {
            let sum = sums.entry(prefix.partition()).or_default();
            *sum = sum.replaced(Digest::EMPTY, entry.digest);
            totals.replace(prefix, None, Some(entry.counts.table));
        }
        let (outdated, recounted) = (BTreeSet::new(), BTreeSet::new());
        Self { entries, sums, totals, definitions: Definitions::new(), journal, outdated, recounted, recount: None }
    }

    /// Sets the indexes of the table with this storage name.
    pub fn define(&mut self, table: &str, indexes: CountedIndexes) {
        if indexes.is_empty() {
            self.definitions.remove(table);
        } else if self.definitions.get(table) != Some(&indexes) {
            self.definitions.insert(table.to_owned(), indexes);
            let prefixes = self.sums.keys().map(|partition| RecordKey::new(*partition, table, &[]));
            let outdated: Vec<RecordKey> = prefixes.filter(|prefix| self.lacks_an_index(prefix)).collect();
            self.outdated.extend(outdated);
        }
    }

    fn lacks_an_index(&self, prefix: &RecordKey) -> bool {
        let known = self.entries.get(prefix).zip(self.definitions.get(prefix.table()));
        known.is_some_and(|(entry, indexes)| !entry.covers(indexes))
    }

    pub fn entry(&self, partition: PartitionId, table: &str) -> Option<&PartitionStats> {
        self.entries.get(&RecordKey::new(partition, table, &[]))
    }

    /// Returns the entries whose prefixes are `first` or greater, with those prefixes.
    pub fn starting_at<'a>(
        &'a self,
        first: &[u8],
    ) -> impl Iterator<Item = (&'a RecordKey, &'a PartitionStats)> + use<'a> {
        self.entries.range::<[u8], _>((Bound::Included(first), Bound::Unbounded))
    }

    pub fn sum(&self, partition: PartitionId) -> Digest {
        self.sums.get(&partition).copied().unwrap_or_default()
    }

    pub fn totals(&self) -> &Totals {
        &self.totals
    }

    pub fn is_recounted(&self, partition: PartitionId) -> bool {
        self.recounted.contains(&partition)
    }

    /// Lets the partition's tree judge the entries again, because it has been audited.
    pub fn doubt(&mut self, partition: PartitionId) {
        self.recounted.remove(&partition);
    }

    pub fn replace(&mut self, change: &Replacement<'_>) {
        let Applied { prefix, before, after } = apply(&mut self.entries, change, &self.definitions);
        self.totals.replace(&prefix, before, after);
        self.note_change(prefix, change.digest_before, change.digest_after);
        let is_concerned = |recount: &&mut Recount| change.key.as_bytes().starts_with(&recount.prefix);
        let Some(recount) = self.recount.as_mut().filter(is_concerned) else { return };
        if recount.covers(change.key) {
            apply(&mut recount.entries, change, &self.definitions);
        } else if let Some(newer) = &mut recount.newer {
            newer.insert(change.key.clone(), change.after.clone());
        }
    }

    fn note_change(&mut self, prefix: RecordKey, before: Digest, after: Digest) {
        let sum = self.sums.entry(prefix.partition()).or_default();
        *sum = sum.replaced(before, after);
        self.journal.note(prefix);
    }

    pub fn has_writes(&self) -> bool {
        self.journal.has_writes()
    }

    /// Returns the writes for the batch with this ticket.
    pub fn take_writes(&mut self, ticket: u64) -> Vec<StatsWrite> {
        self.journal.take_writes(ticket, &self.entries)
    }

    /// Records that the disk has committed or refused the batches up to ticket `last`. The caller
    /// must take the refused changes back.
    pub fn settle(&mut self, last: u64, is_refused: bool) {
        self.journal.settle(last, is_refused);
    }

    /// Returns the prefix of the records to read next, and the key after which they begin. If no
    /// recount is running, one begins: of the `uncounted` partition, or else of an entry that lacks
    /// an index.
    ///
    /// `pending` returns the records with a prefix that are not on disk yet.
    pub fn begin_slice(
        &mut self,
        uncounted: Option<PartitionId>,
        pending: impl FnOnce(&[u8]) -> BTreeMap<RecordKey, Siblings>,
    ) -> Option<(Bytes, Option<Bytes>)> {
        if self.recount.is_none() {
            let prefix = match uncounted {
                Some(partition) => Bytes::copy_from_slice(&partition.0.to_be_bytes()),
                None => self.outdated.first()?.as_bytes().clone(),
            };
            self.recount = Some(Recount {
                prefix,
                partition: uncounted,
                covered: None,
                entries: StatsByPrefix::new(),
                newer: None,
            });
        }
        let recount = self.recount.as_mut()?;
        let mut newer = pending(&recount.prefix);
        newer.retain(|key, _| !recount.covers(key));
        assert!(recount.newer.is_none(), "one slice is read at a time");
        recount.newer = Some(newer);
        Some((recount.prefix.clone(), recount.covered.clone()))
    }

    /// Gives up a recount whose records cannot be read.
    pub fn abandon_recount(&mut self) {
        self.recount = None;
    }

    /// Takes the records that were read up to `last`, or up to the end.
    pub fn end_slice(&mut self, mut records: BTreeMap<RecordKey, Siblings>, last: Option<Bytes>) {
        let mut recount = self.recount.take().expect("a slice was begun");
        let newer = recount.newer.take().into_iter().flatten();
        records.extend(newer.take_while(|(key, _)| last.as_ref().is_none_or(|last| key.as_bytes() <= last)));
        for (key, record) in &records {
            apply(&mut recount.entries, &Replacement::new(key, &Siblings::default(), record), &self.definitions);
        }
        match last {
            Some(_) => self.recount = Some(Recount { covered: last, ..recount }),
            None => self.adopt(recount),
        }
    }

    /// Replaces the entries under the prefix of a finished recount with its results.
    fn adopt(&mut self, mut recount: Recount) {
        let known = self.starting_at(&recount.prefix).map(|(prefix, _)| prefix);
        let known = known.take_while(|prefix| prefix.as_bytes().starts_with(&recount.prefix));
        let prefixes: BTreeSet<RecordKey> = known.chain(recount.entries.keys()).cloned().collect();
        self.outdated.remove(&recount.prefix[..]);
        for prefix in prefixes {
            let count_in = |entries: &StatsByPrefix| entries.get(&prefix).map(|entry| entry.counts.table);
            self.totals.replace(&prefix, count_in(&self.entries), count_in(&recount.entries));
            let before = self.entries.remove(&prefix).unwrap_or_default();
            let after = recount.entries.remove(&prefix).unwrap_or_default();
            if before != after {
                self.note_change(prefix.clone(), before.digest, after.digest);
            }
            if !after.is_empty() {
                self.entries.insert(prefix.clone(), after);
            }
            // An index may have been added during the recount.
            if self.lacks_an_index(&prefix) {
                self.outdated.insert(prefix);
            } else {
                self.outdated.remove(&prefix);
            }
        }
        self.recounted.extend(recount.partition);
    }
}
