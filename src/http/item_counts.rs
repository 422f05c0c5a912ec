//! Estimates the number of items in a table, for `DescribeTable`.
//!
//! Describing a table starts a count in the background, unless a recent one exists. A large table
//! is only sampled. Items are spread randomly over the partitions, so the first partitions are
//! representative.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use actix::Recipient;

use crate::dynamo::ring::PartitionId;
use crate::item::{TableId, TableSchema, VectorIndex};
use crate::messages::TraceId;
use crate::messages::client::{Scan, ScanReply};
use crate::system::boxed_task::spawn_boxed;

/// How long a count is reused before the table is counted again.
const COUNT_MAX_AGE: Duration = Duration::from_secs(10);

/// Sampling stops at this many items or bytes.
const ITEMS_MAX: u64 = 2_000;
const BYTES_MAX: u64 = 8 << 20;

/// The number of items in one scan request.
const SLICE_ITEMS: u32 = 500;

/// The cached counts of all tables, shared by all workers.
#[derive(Clone, Default)]
pub struct Census(Arc<Mutex<BTreeMap<TableId, Entry>>>);

/// The number and total size of the items in a table or index.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Count {
    pub(super) items: u64,
    pub(super) bytes: u64,
}

/// The counts of a table and its indexes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Counts {
    pub(super) table: Count,
    /// By index name.
    pub(super) indexes: BTreeMap<String, Count>,
}

struct Entry {
    counts: Counts,
    begun: Instant,
}

impl Census {
    /// Returns the cached counts of a table, and starts a new count if they are stale.
    pub(super) fn look(
        &self,
        (table, vector_indexes): (&TableSchema, &[VectorIndex]),
        partitions: u32,
        scan: &Recipient<Scan>,
        trace: TraceId,
    ) -> Counts {
        let mut entries = self.entries();
        let known = entries.get(&table.id);
        let is_old = known.is_none_or(|known| known.begun.elapsed() > COUNT_MAX_AGE);
        let counts = known.map(|known| known.counts.clone()).unwrap_or_default();
        if is_old {
            entries.insert(table.id, Entry { counts: counts.clone(), begun: Instant::now() });
            let (census, table, scan) = (self.clone(), table.clone(), scan.clone());
            let vector_indexes = vector_indexes.to_vec();
            spawn_boxed(async move {
                // If the scan fails, the old counts stay.
                if let Some(counts) = count_items((&table, &vector_indexes), partitions, &scan, trace).await {
                    census.entries().entry(table.id).and_modify(|known| known.counts = counts);
                }
            });
        }
        counts
    }

    fn entries(&self) -> MutexGuard<'_, BTreeMap<TableId, Entry>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

async fn count_items(
    (schema, vector_indexes): (&TableSchema, &[VectorIndex]),
    partitions: u32,
    scan: &Recipient<Scan>,
    trace: TraceId,
) -> Option<Counts> {
    let indexes = schema.settings.local_indexes.iter().chain(&schema.settings.global_indexes);
    let indexes: Vec<_> = indexes.filter_map(|index| Some((&index.name, schema.index_keys(index)?))).collect();
    let (mut counts, mut cursor) = (Counts::default(), None);
    loop {
        let table = schema.name.to_string();
        let slice = Scan { trace, table, cursor, until: None, limit: SLICE_ITEMS, r: Some(1), timeout_ms: None };
        let ScanReply { items, next } = scan.send(slice).await.ok()?.ok()?;
        let newest = items.into_iter().filter_map(|versions| versions.into_iter().max_by_key(|version| version.rank()));
        for value in newest.filter_map(|version| version.value) {
            counts.table.add(&value);
            for (name, _) in indexes.iter().filter(|(_, keys)| keys.has_valid_key(&value)) {
                counts.indexes.entry((*name).clone()).or_default().add(&value);
            }
            for index in vector_indexes {
                if let Some((_, point)) = index.layout().entry_of(&value, None) {
                    counts.indexes.entry(index.name.clone()).or_default().add(&point);
                }
            }
        }
        match next {
            None => return Some(counts),
            Some(next) if counts.table.items >= ITEMS_MAX || counts.table.bytes >= BYTES_MAX => {
                let of_all = |count: Count| count.of_all(next.partition, partitions);
                let indexes = counts.indexes.into_iter().map(|(name, count)| (name, of_all(count))).collect();
                return Some(Counts { table: of_all(counts.table), indexes });
            }
            next => cursor = next,
        }
    }
}

impl Count {
    fn add(&mut self, value: &[u8]) {
        self.items += 1;
        self.bytes += value.len() as u64;
    }

    /// Extrapolates to the whole table from a count of the partitions before `reached`.
    fn of_all(self, reached: PartitionId, partitions: u32) -> Self {
        let of_all = |part: u64| part * u64::from(partitions) / u64::from(reached.0.max(1));
        Self { items: of_all(self.items), bytes: of_all(self.bytes) }
    }
}

#[cfg(test)]
mod tests {
    use super::{Count, PartitionId};

    #[test]
    fn a_sample_is_extrapolated_to_the_whole_table() {
        let part = Count { items: 2_000, bytes: 4_000 };
        assert_eq!(part.of_all(PartitionId(64), 256), Count { items: 8_000, bytes: 16_000 });
        assert_eq!(part.of_all(PartitionId(0), 256).items, 512_000, "no partition has been gone through yet");
    }
}
