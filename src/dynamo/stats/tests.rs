//! The statistics equal a plain count of the records, whatever happens in between.

use proptest::prelude::*;
use slipring_item::{AttributeValue, IndexKeys, Item, KeyAttribute, KeyKind};

use super::*;
use crate::versions::hlc::HlcTime;
use crate::versions::minter::{Ground, Minter};
use crate::versions::siblings::Change;
use crate::versions::version::{ReplicaId, VersionVector};

const PARTITION: PartitionId = PartitionId(3);
const TABLES: [&str; 2] = ["a#1", "ab#2"];

type Records = BTreeMap<RecordKey, Siblings>;

fn index() -> IndexKeys {
    IndexKeys { partition: vec![KeyAttribute { name: "g".to_owned(), kind: KeyKind::S }], sort: Vec::new() }
}

/// A shard with one partition, whose disk reports each batch at once.
struct Shard {
    stats: ShardStats,
    records: Records,
    meta: BTreeMap<Bytes, Bytes>,
    minter: Minter,
    ticket: u64,
    /// The slice of a recount that has been read, but has not arrived.
    slice: Option<(Records, Option<Bytes>)>,
}

impl Shard {
    fn new() -> Self {
        let stats = ShardStats::load(std::iter::empty(), 0, 1, 0);
        let minter = Minter::new(ReplicaId { directory: 1, epoch: 1 }, HlcTime::default(), 1, 0);
        Self { stats, records: Records::new(), meta: BTreeMap::new(), minter, ticket: 0, slice: None }
    }

    /// A length of 0 removes the record, 1 deletes the item, and 2 leaves it out of the index.
    fn write(&mut self, key: u8, length: usize, is_refused: bool) {
        let key = RecordKey::new(PARTITION, TABLES[usize::from(key % 2)], &[key]);
        let mut after = Siblings::default();
        if length > 0 {
            let item = |length| Item::from_iter([("g", AttributeValue::S("x".repeat(length)))]).to_bytes();
            let change = Change { value: length.checked_sub(2).map(item), expires_at_ms: None, leader_epoch: 0 };
            let ground = Ground { born: HlcTime::default(), above: None, stands_in_for: None, is_sequenced: false };
            after.write(&VersionVector::new(), self.minter.mint(ground, 1), change);
        }
        let before = self.records.get(&key).cloned().unwrap_or_default();
        self.stats.replace(&Replacement::new(&key, &before, &after));
        self.commit(is_refused);
        if is_refused {
            self.stats.replace(&Replacement::new(&key, &after, &before));
        } else {
            self.records.insert(key, after);
        }
    }

    fn commit(&mut self, is_refused: bool) {
        self.ticket += 1;
        for (key, value) in self.stats.take_writes(self.ticket).into_iter().filter(|_| !is_refused) {
            self.meta.remove(&key);
            self.meta.extend(value.map(|value| (key, value.into())));
        }
        self.stats.settle(self.ticket, is_refused);
    }

    fn restart(&mut self) {
        let under = |prefix: Vec<u8>| self.meta.clone().into_iter().filter(move |(key, _)| key.starts_with(&prefix));
        self.stats = ShardStats::load(stored_prefixes(0).into_iter().flat_map(under), 0, 1, self.ticket);
        self.slice = None;
    }

    fn set_index(&mut self, exists: bool) {
        let indexes = CountedIndexes::from_iter(exists.then(|| (index().id(), CountedIndex::Ordered(index()))));
        TABLES.iter().for_each(|name| self.stats.define(name, indexes.clone()));
    }

    fn matches_root(&self) -> bool {
        let digests = self.records.iter().map(|(key, record)| Digest::of_record(key.as_bytes(), record));
        digests.fold(Digest::EMPTY, |sum, digest| sum.replaced(Digest::EMPTY, digest)) == self.stats.sum(PARTITION)
    }

    /// Reads a slice of two records, or hands it over. Returns whether there was anything to do.
    fn recount(&mut self) -> bool {
        if let Some((records, last)) = self.slice.take() {
            self.stats.end_slice(records, last);
            self.commit(false);
            return true;
        }
        let uncounted = (!self.matches_root() && !self.stats.is_recounted(PARTITION)).then_some(PARTITION);
        let Some((prefix, after)) = self.stats.begin_slice(uncounted, |_| Records::new()) else { return false };
        let mut rest = self.records.clone();
        rest.retain(|key, _| key.as_bytes().starts_with(&prefix) && Some(key.as_bytes()) > after.as_ref());
        let last = rest.keys().nth(1).map(|key| key.as_bytes().clone());
        self.slice = Some((rest.into_iter().take(2).collect(), last));
        true
    }

    fn assert_exact(&self) {
        assert!(self.matches_root());
        let mut whole = Count::default();
        for table in TABLES {
            let records = self.records.iter().filter(|(key, _)| key.table() == table);
            let values = records.filter_map(|(_, record)| record.versions().first()?.value.as_ref());
            let sizes: Vec<u64> = values.map(|value| Item::from_bytes(value).unwrap().size() as u64).collect();
            let counts = self.stats.entry(PARTITION, table).cloned().unwrap_or_default().counts;
            assert_eq!(counts.table, Count { items: sizes.len() as u64, bytes: sizes.iter().sum() });
            let indexed = sizes.iter().filter(|size| **size > 1).count();
            assert_eq!(counts.of_index(index().id()).unwrap_or_default().items, indexed as u64);
            let has_records = self.records.iter().any(|(key, record)| key.table() == table && !record.is_empty());
            let total = self.stats.totals().of_tables().find(|(name, _)| *name == table).map(|(_, total)| total);
            assert_eq!(total, has_records.then_some(TableTotal { partitions: 1, count: counts.table }));
            whole += counts.table;
        }
        assert_eq!(self.stats.totals().of_partition(PARTITION), whole);
    }
}

proptest! {
    #[test]
    fn counts_are_exact_after_refusals_restarts_new_indexes_and_lost_entries(
        steps in prop::collection::vec((0..24_u8, 0..12_u8, 0..6_usize), 0..100),
    ) {
        let mut shard = Shard::new();
        for (step, key, length) in steps {
            match step {
                0 => {
                    shard.meta.clear();
                    shard.restart();
                }
                1 => shard.restart(),
                2..4 => shard.set_index(step == 2),
                4..12 => _ = shard.recount(),
                _ => shard.write(key, length, step < 14),
            }
        }
        shard.set_index(true);
        while shard.recount() {}
        shard.assert_exact();
    }
}

#[test]
fn a_restart_needs_no_recount_although_slots_were_reused_and_a_checkpoint_was_refused() {
    let mut shard = Shard::new();
    shard.set_index(true);
    for batch in 0..journal::SLOTS + 5 {
        let key = if batch < journal::SLOTS { batch % 7 } else { 0 };
        shard.write(key as u8, usize::from(batch % 5), batch == journal::SLOTS);
    }
    shard.restart();
    shard.assert_exact();
}
