//! How background work reads the disk: by key prefixes, in pages that are bounded in records, in
//! bytes and in time.

use bytes::Bytes;
use slipring_dynamo::record_key::RecordKey;
use slipring_dynamo::ring::PartitionId;
use slipring_storage::{ReadError, ScanPage, ScanRange, Space, Storage};
use tokio::time::Instant;

use super::slices::is_due;

/// A page ends once it has this size.
pub(super) const PAGE_BYTES: usize = 1 << 20;

/// How many records are read before their size is known, and at most between two looks at it.
const STEP_FIRST: usize = 4;
const STEP_MAX: usize = 64;

/// Returns the prefixes of the records of these tables in a partition, or of all if there are none.
pub(super) fn prefixes(partition: PartitionId, tables: &[String]) -> Vec<Bytes> {
    if tables.is_empty() {
        return vec![Bytes::copy_from_slice(&partition.0.to_be_bytes())];
    }
    tables.iter().map(|table| RecordKey::new(partition, table, &[]).into()).collect()
}

/// Returns the next records that have one of these prefixes, which must be sorted.
pub(super) fn read_records(
    storage: &dyn Storage,
    prefixes: &[impl AsRef<[u8]>],
    after: Option<&[u8]>,
    limit: usize,
    due_at: Option<Instant>,
) -> Result<ScanPage, ReadError> {
    read_records_until(storage, prefixes, after, None, limit, due_at)
}

/// Like [`read_records`], but the records end soon after the key `until`.
pub(super) fn read_records_until(
    storage: &dyn Storage,
    prefixes: &[impl AsRef<[u8]>],
    after: Option<&[u8]>,
    until: Option<&[u8]>,
    limit: usize,
    due_at: Option<Instant>,
) -> Result<ScanPage, ReadError> {
    let mut page = ScanPage::default();
    let (mut records, mut bytes) = (0, 0);
    for prefix in prefixes.iter().map(AsRef::as_ref) {
        let mut position = match after {
            Some(after) if after.starts_with(prefix) => Some(Bytes::copy_from_slice(after)),
            Some(after) if after > prefix => continue,
            // No record has an empty key.
            _ => Some(Bytes::copy_from_slice(prefix)),
        };
        let mut step = STEP_FIRST;
        while let Some(last) = position {
            if until.is_some_and(|until| *last >= *until) {
                return Ok(page);
            }
            if records > 0 && (records >= limit || bytes >= PAGE_BYTES || is_due(due_at)) {
                return Ok(ScanPage { resume_after: Some(last), ..page });
            }
            let read =
                storage.scan(Space::Records, ScanRange::prefix(prefix).after(&last), step.min(limit - records))?;
            let sizes = read.entries.iter().map(|(key, value)| key.len() + value.len());
            bytes += sizes.clone().sum::<usize>();
            step = (PAGE_BYTES.saturating_sub(bytes) / sizes.max().unwrap_or(1)).clamp(1, STEP_MAX);
            records += (read.entries.len() + read.corrupt.len()).max(1);
            page.entries.extend(read.entries);
            page.corrupt.extend(read.corrupt);
            position = read.resume_after;
        }
    }
    Ok(page)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use slipring_storage::{Batch, MemoryStorage, Persist};

    use super::*;

    proptest! {
        #[test]
        fn pages_return_each_record_with_a_prefix_once(
            keys in prop::collection::btree_set([0..6_u8, 0..30_u8], 0..80),
            prefixes in prop::collection::btree_set((0..8_u8).prop_map(|byte| [byte]), 0..8),
            limit in 1..100_usize,
            is_late: bool,
        ) {
            let (storage, mut batch) = (MemoryStorage::new(), Batch::default());
            keys.iter().for_each(|key| batch.put(Space::Records, key.to_vec(), Bytes::new()));
            storage.commit(&batch, Persist::Sync).unwrap();
            let prefixes = Vec::from_iter(prefixes);
            let (mut found, mut after) = (Vec::new(), None::<Bytes>);
            loop {
                let page = read_records(&storage, &prefixes, after.as_deref(), limit, is_late.then(Instant::now)).unwrap();
                prop_assert!(page.entries.len() <= limit);
                found.extend(page.entries.iter().map(|(key, _)| [key[0], key[1]]));
                after = page.resume_after;
                if after.is_none() {
                    break;
                }
            }
            prop_assert_eq!(found, Vec::from_iter(keys.into_iter().filter(|key| prefixes.contains(&[key[0]]))));
        }
    }

    #[test]
    fn a_page_of_large_records_ends_by_its_size() {
        let (storage, mut batch) = (MemoryStorage::new(), Batch::default());
        (0..20).for_each(|key| batch.put(Space::Records, vec![0, key], vec![0; PAGE_BYTES / 8]));
        storage.commit(&batch, Persist::Sync).unwrap();
        assert_eq!(read_records(&storage, &[[0]], None, 500, None).unwrap().entries.len(), 8);
    }
}
