//! Reads a range of records for a query or a scan. It runs on a reader's thread.
//!
//! Each record may need a read of the disk. So a slice ends early when its time is up, and the
//! client gets a short page instead of a timeout.

use bytes::Bytes;
use slipring_dynamo::record_key::RecordKey;
use slipring_messages::replica::{ReadReplicaError, ScanReplica, ScanSlice, StoredRecord};
use slipring_storage::{ScanRange, Space, Storage};
use slipring_wire::budget::PageBudget;
use tokio::time::Instant;

use super::unreadable;

/// How many records are read between two looks at the clock.
const STEP_RECORDS: usize = 64;

/// A slice of records, and the number of damaged ones that it leaves out. The other replicas of the
/// read quorum supply those.
pub(super) struct Scanned {
    pub(super) slice: ScanSlice,
    pub(super) damaged: usize,
}

/// Whether this instant has come.
pub(super) fn is_due(due_at: Option<Instant>) -> bool {
    due_at.is_some_and(|due_at| Instant::now() >= due_at)
}

pub(super) fn read_slice(
    storage: &dyn Storage,
    scan: &ScanReplica,
    mut budget: PageBudget,
    due_at: Option<Instant>,
) -> Result<Scanned, ReadReplicaError> {
    let stored = scan.range.in_storage(scan.partition, &scan.table);
    let up = ScanRange::within(&stored);
    let range = if scan.range.descends { up.descending() } else { up };
    let (mut entries, mut damaged, mut last) = (Vec::new(), 0, None::<Bytes>);
    loop {
        let rest = last.as_deref().map_or(range, |last| range.after(last));
        let room = scan.limit as usize - entries.len() - damaged;
        let page = storage.scan(Space::Records, rest, room.min(STEP_RECORDS)).map_err(unreadable)?;
        let too_large = page.entries.iter().position(|(key, value)| !budget.admit(key.len() + value.len()));
        entries.extend(page.entries.into_iter().take(too_large.unwrap_or(usize::MAX)));
        damaged += page.corrupt.len();
        last = if too_large.is_some() { entries.last().map(|(key, _)| key.clone()) } else { page.resume_after };
        let is_full = too_large.is_some() || budget.is_mostly_used() || entries.len() + damaged >= scan.limit as usize;
        if last.is_none() || is_full || is_due(due_at) {
            break;
        }
    }
    let record = |(key, value): (Bytes, Bytes)| {
        Some((RecordKey::try_from(key).ok()?, StoredRecord::from_bytes(&value)?.siblings))
    };
    let mut records = Vec::with_capacity(entries.len());
    records.extend(entries.into_iter().filter_map(record));
    let covers_up_to = last.and_then(|key| RecordKey::try_from(key).ok());
    Ok(Scanned { slice: ScanSlice { records, covers_up_to, has_gaps: false }, damaged })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use slipring_dynamo::key_range::KeyRange;
    use slipring_dynamo::ring::PartitionId;
    use slipring_dynamo::versions::hlc::HlcTime;
    use slipring_dynamo::versions::siblings::Siblings;
    use slipring_messages::TraceId;
    use slipring_storage::{Batch, MemoryStorage, Persist, Space, Storage as _};

    use super::{Bytes, Instant, PageBudget, RecordKey, STEP_RECORDS, ScanReplica, StoredRecord, read_slice};

    proptest! {
        #[test]
        fn slices_return_each_record_once_however_early_they_end(
            count: u8, limit in 0..300_u32, max_bytes in 1..10_000_usize, descends: bool, is_late: bool,
        ) {
            let (storage, partition, mut batch) = (MemoryStorage::new(), PartitionId(0), Batch::default());
            let keys: Vec<RecordKey> = (0..count).map(|number| RecordKey::new(partition, "t", &[number])).collect();
            let record = StoredRecord { born: HlcTime::default(), siblings: Siblings::default() }.to_bytes();
            keys.iter().for_each(|key| batch.put(Space::Records, key.as_bytes().clone(), record.clone()));
            storage.commit(&batch, Persist::Sync).unwrap();

            let (trace, table, range) = (TraceId(1), "t".to_owned(), KeyRange { descends, ..KeyRange::default() });
            let mut scan = ScanReplica { trace, epoch: 0, partition, table, range, limit, is_consistent: false };
            let (budget, mut found) = (PageBudget::default().at_most(max_bytes), Vec::new());
            loop {
                let slice = read_slice(&storage, &scan, budget, is_late.then(Instant::now)).unwrap().slice;
                prop_assert!(slice.records.len() <= limit.max(1) as usize);
                prop_assert!(slice.records.len() <= STEP_RECORDS || !is_late);
                found.extend(slice.records.into_iter().map(|(key, _)| key));
                let Some(last) = slice.covers_up_to else { break };
                scan.range = scan.range.after(Bytes::copy_from_slice(last.key()));
            }
            if descends {
                found.reverse();
            }
            prop_assert_eq!(found, keys);
        }
    }
}
