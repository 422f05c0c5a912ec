//! About how many items a table has, for clients that look before they open it.
//!
//! A table is counted in the background when it is described, and not again soon. Of a large one a
//! part is counted: its items are spread over the partitions by chance, so that a part says what
//! the whole is like.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use actix::Recipient;
use bytes::Bytes;

use crate::dynamo::ring::PartitionId;
use crate::item::{TableId, TableSchema};
use crate::messages::TraceId;
use crate::messages::client::{Scan, ScanReply};

/// What was counted lately is told again.
const KEPT: Duration = Duration::from_secs(10);

/// No more items than this are looked at, and no more bytes.
const ITEMS_MAX: u64 = 2_000;
const BYTES_MAX: u64 = 8 << 20;

/// How many items one request asks for.
const SLICE_ITEMS: u32 = 500;

/// What was counted, by all workers.
#[derive(Clone, Default)]
pub struct Census(Arc<Mutex<BTreeMap<TableId, Entry>>>);

/// What is in a table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Count {
    pub(super) items: u64,
    pub(super) bytes: u64,
}

/// What is in a table and in its indexes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Counts {
    pub(super) table: Count,
    /// By name.
    pub(super) indexes: BTreeMap<String, Count>,
}

struct Entry {
    counts: Counts,
    begun: Instant,
}

impl Census {
    /// What is known of the table. It is counted anew where that is old.
    pub(super) fn look(&self, table: &TableSchema, partitions: u32, scan: &Recipient<Scan>, trace: TraceId) -> Counts {
        let mut entries = self.entries();
        let known = entries.get(&table.id);
        let is_old = known.is_none_or(|known| known.begun.elapsed() > KEPT);
        let counts = known.map(|known| known.counts.clone()).unwrap_or_default();
        if is_old {
            entries.insert(table.id, Entry { counts: counts.clone(), begun: Instant::now() });
            let (census, table, scan) = (self.clone(), table.clone(), scan.clone());
            actix::spawn(async move {
                // Where it cannot be read now, what was known stays.
                if let Some(counts) = count_items(&table, partitions, &scan, trace).await {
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

async fn count_items(schema: &TableSchema, partitions: u32, scan: &Recipient<Scan>, trace: TraceId) -> Option<Counts> {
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
    fn add(&mut self, value: &Bytes) {
        self.items += 1;
        self.bytes += value.len() as u64;
    }

    /// The whole, where all before this partition was counted.
    fn of_all(self, reached: PartitionId, partitions: u32) -> Self {
        let of_all = |part: u64| part * u64::from(partitions) / u64::from(reached.0.max(1));
        Self { items: of_all(self.items), bytes: of_all(self.bytes) }
    }
}

#[cfg(test)]
mod tests {
    use super::{Count, PartitionId};

    #[test]
    fn a_part_stands_for_the_whole() {
        let part = Count { items: 2_000, bytes: 4_000 };
        assert_eq!(part.of_all(PartitionId(64), 256), Count { items: 8_000, bytes: 16_000 });
        assert_eq!(part.of_all(PartitionId(0), 256).items, 512_000, "no partition has been gone through yet");
    }
}
