//! Checks a `Node` shard's indexes against its records, in both directions, and repairs them.
//! Records with a pending write are skipped, because that write updates their entries.

use actix::{Handler, ResponseFuture};
use bytes::Bytes;

use super::indexes::Cursor;
use super::node_parts::{Acknowledgement, StorageKey};
use super::{Node, unreadable};
use crate::dynamo::indexes::entry::{EntryPlace, IndexOwner};
use crate::dynamo::record_key::RecordKey;
use crate::messages::index::{CheckEntries, CheckedPart, CheckedSlice, WrongKind};
use crate::messages::replica::{ReadReplicaError, StoredRecord};
use crate::messages::together::Answers;
use crate::storage::{ScanRange, Space};

impl Node {
    fn check_records(&mut self, owner: IndexOwner, check: &CheckEntries) -> Result<CheckedSlice, ReadReplicaError> {
        let Some(index) = self.indexes.index(owner) else { return Ok(CheckedSlice::default()) };
        let from = check.after.as_ref().map_or_else(Cursor::default, Cursor::after);
        let (records, next) = self.walk(&index.table, from, check.limit)?;
        let mut slice = CheckedSlice::default();
        slice.findings.records = records.len() as u64;
        for (key, value) in records {
            let at = StorageKey { space: Space::Records, key: key.clone() };
            let record = RecordKey::try_from(key).ok().zip(StoredRecord::from_bytes(&value));
            let Some((key, record)) = record.filter(|_| !self.pending.contains(&at)) else { continue };
            for entry in index.entries(&key, &record.siblings) {
                if matches!(self.storage.get(Space::Indexes, &entry), Ok(Some(_))) {
                    continue;
                }
                slice.findings.note(WrongKind::Missing, key.key());
                if check.mends {
                    self.gathered.put(Space::Indexes, entry.clone(), Bytes::new());
                    self.pending.add(StorageKey { space: Space::Indexes, key: entry }, None);
                    slice.findings.mended += 1;
                }
            }
        }
        slice.resume_after = next.map(|next| next.to_bytes());
        Ok(slice)
    }

    fn check_entries(&mut self, owner: IndexOwner, check: &CheckEntries) -> Result<CheckedSlice, ReadReplicaError> {
        let Some(index) = self.indexes.index(owner) else { return Ok(CheckedSlice::default()) };
        let prefix = owner.to_bytes();
        let all = ScanRange::prefix(&prefix);
        let range = check.after.as_deref().map_or(all, |last| all.after(last));
        let page = self.storage.scan(Space::Indexes, range, check.limit).map_err(unreadable)?;
        let mut slice = CheckedSlice { resume_after: page.resume_after, ..CheckedSlice::default() };
        for (entry, _) in page.entries {
            let Some(place) = EntryPlace::of_entry(&entry).filter(|place| self.owns(place.partition())) else {
                continue;
            };
            let record = place.record(&index.table);
            slice.findings.entries += 1;
            if self.pending.contains(&StorageKey { space: Space::Records, key: record.as_bytes().clone() }) {
                continue;
            }
            // The entries of an unreadable record cannot be checked.
            let Ok(stored) = self.storage.get(Space::Records, record.as_bytes()) else { continue };
            let wrong = match stored.and_then(|bytes| StoredRecord::from_bytes(&bytes)) {
                None => WrongKind::LeftOver,
                Some(stored) if !index.entries(&record, &stored.siblings).contains(&entry) => WrongKind::Stale,
                Some(_) => continue,
            };
            slice.findings.note(wrong, record.key());
            if check.mends {
                self.gathered.delete(Space::Indexes, entry.clone());
                self.pending.add(StorageKey { space: Space::Indexes, key: entry }, None);
                slice.findings.mended += 1;
            }
        }
        Ok(slice)
    }
}

impl Handler<CheckEntries> for Node {
    type Result = ResponseFuture<Result<CheckedSlice, ReadReplicaError>>;

    fn handle(&mut self, check: CheckEntries, _: &mut Self::Context) -> Self::Result {
        let owner = IndexOwner { table: check.table.0, index: check.index.0 };
        let checked = match check.part {
            CheckedPart::Records => self.check_records(owner, &check),
            CheckedPart::Entries => self.check_entries(owner, &check),
        };
        let (answers, written) = Answers::to_one();
        if checked.as_ref().is_ok_and(|slice| slice.findings.mended > 0) {
            self.pending.acknowledge(self.pending.last_ticket(), Acknowledgement { answers, at: 0 });
        }
        self.send_off();
        Box::pin(async move {
            let mut slice = checked?;
            // An entry counts as repaired only once it is on the disk.
            if slice.findings.mended > 0 && !matches!(written.await, Ok(Ok(()))) {
                slice.findings.mended = 0;
            }
            Ok(slice)
        })
    }
}
