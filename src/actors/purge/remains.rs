//! Finds the entries of the keyspace `meta` that hold the keys or the values of items.

use std::ops::Bound;

use bytes::Bytes;
use slipring_backup::archive::log_entry::{self, LOG_PREFIX};
use slipring_dynamo::meta_keys::DAMAGED_RECORDS;
use slipring_dynamo::tombstones::garbage_list::{Cutoff, Fate, GarbageEntry};
use slipring_storage::{ReadError, ScanRange, Space, Storage};

fn first_key(storage: &dyn Storage, range: ScanRange<'_>) -> Result<Option<Bytes>, ReadError> {
    let page = storage.scan(Space::Meta, range, 1)?;
    Ok(page.entries.into_iter().map(|(key, _)| key).chain(page.corrupt).next())
}

/// Returns the cutoff that covers all of this node's tombstones.
pub(super) fn newest_tombstones(storage: &dyn Storage) -> Result<Cutoff, ReadError> {
    let newest_ms = |fate: Fate| -> Result<Option<u64>, ReadError> {
        let last = first_key(storage, ScanRange::prefix(&fate.prefix()).descending())?;
        Ok(last.as_ref().and_then(GarbageEntry::from_key).map(|entry| entry.at_ms))
    };
    Ok(Cutoff { deleted_ms: newest_ms(Fate::Deleted)?, expired_ms: newest_ms(Fate::Expired)? })
}

/// Returns the key of the first entry from `from` on whose tombstone the cutoff covers.
pub(super) fn first_tombstone(storage: &dyn Storage, cutoff: Cutoff, from: &[u8]) -> Result<Option<Bytes>, ReadError> {
    for fate in [Fate::Deleted, Fate::Expired] {
        let first = first_key(storage, ScanRange::prefix(&fate.prefix()).starting_at(from))?;
        if first.as_ref().and_then(GarbageEntry::from_key).is_some_and(|entry| cutoff.covers(&entry)) {
            return Ok(first);
        }
    }
    Ok(None)
}

pub(super) fn has_value_expired_by(storage: &dyn Storage, by_ms: u64) -> Result<bool, ReadError> {
    let first = first_key(storage, ScanRange::prefix(&Fate::Expires.prefix()))?;
    Ok(first.as_ref().and_then(GarbageEntry::from_key).is_some_and(|entry| entry.at_ms <= by_ms))
}

/// Returns the key of the last change of each archive that is still in the change log.
pub(super) fn last_changes(storage: &dyn Storage) -> Result<Vec<Bytes>, ReadError> {
    let (all, mut before) = (ScanRange::prefix(LOG_PREFIX).descending(), None::<Bytes>);
    let mut changes = Vec::new();
    while let Some(key) = first_key(storage, before.as_deref().map_or(all, |before| all.after(before)))? {
        let archive = log_entry::archive(&key);
        if key == log_entry::end_key(archive) {
            before = Some(key);
        } else {
            before = Some(log_entry::prefix(archive));
            changes.push(key);
        }
    }
    Ok(changes)
}

/// Whether the change log has this change, or an earlier one of its archive.
pub(super) fn has_change_up_to(storage: &dyn Storage, last: &[u8]) -> Result<bool, ReadError> {
    let prefix = log_entry::prefix(log_entry::archive(last));
    let range = ScanRange::prefix(&prefix).between(Bound::Unbounded, Bound::Included(last));
    Ok(first_key(storage, range.descending())?.is_some())
}

pub(super) fn has_damaged_records(storage: &dyn Storage) -> Result<bool, ReadError> {
    Ok(first_key(storage, ScanRange::prefix(DAMAGED_RECORDS))?.is_some())
}
