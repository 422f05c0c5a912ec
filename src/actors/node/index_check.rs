//! Checks a `Node` shard's indexes against its records, in both directions, and repairs them.
//! Records with a newer write are skipped, because that write updates their entries.

use actix::ResponseFuture;
use bytes::Bytes;
use slipring_dynamo::indexes::entry::{EntryPlace, IndexOwner};
use slipring_dynamo::record_key::RecordKey;
use slipring_messages::index::{CheckEntries, CheckedPart, CheckedSlice, WrongKind};
use slipring_messages::replica::{ReadReplicaError, Slot, StoredRecord};
use slipring_storage::{ScanRange, Space, Storage};

use super::disk_reads::{Overtaken, Reply};
use super::index_walk::{Cursor, OwnPartitions};
use super::node_parts::StorageKey;
use super::shard_index::ShardIndex;
use super::{Node, ShardHandler, unreadable};
use crate::cluster::receives;

/// The check of one slice.
struct Check {
    asked: CheckEntries,
    index: ShardIndex,
    own: OwnPartitions,
    slice: CheckedSlice,
    suspects: Vec<Suspect>,
}

/// An entry that did not match its record when they were read.
struct Suspect {
    wrong: WrongKind,
    record: RecordKey,
    entry: Bytes,
    /// The value that the entry should have, or `None` if it should not exist.
    value: Option<Bytes>,
}

impl Check {
    fn read(self, storage: &dyn Storage) -> Result<Self, ReadReplicaError> {
        match self.asked.part {
            CheckedPart::Records => self.read_records(storage),
            CheckedPart::Entries => self.read_entries(storage),
        }
    }

    fn read_records(mut self, storage: &dyn Storage) -> Result<Self, ReadReplicaError> {
        let from = self.asked.after.as_ref().map_or_else(Cursor::default, Cursor::after);
        let (records, next) = self.own.walk(storage, &self.index.table, from, self.asked.limit)?;
        self.slice.findings.records = records.len() as u64;
        self.slice.resume_after = next.map(|next| next.to_bytes());
        for (key, value) in records {
            let Some((key, record)) = RecordKey::try_from(key).ok().zip(StoredRecord::from_bytes(&value)) else {
                continue;
            };
            for (entry, value) in self.index.entries(&key, &record.siblings) {
                let wrong = match storage.get(Space::Indexes, &entry) {
                    Ok(Some(stored)) if stored == value || !self.index.believes(&stored) => continue,
                    Ok(Some(_)) => WrongKind::Stale,
                    Ok(None) | Err(_) => WrongKind::Missing,
                };
                self.suspects.push(Suspect { wrong, record: key.clone(), entry, value: Some(value) });
            }
        }
        Ok(self)
    }

    fn read_entries(mut self, storage: &dyn Storage) -> Result<Self, ReadReplicaError> {
        let prefix = self.index.owner.to_bytes();
        let all = ScanRange::prefix(&prefix);
        let range = self.asked.after.as_deref().map_or(all, |last| all.after(last));
        let page = storage.scan(Space::Indexes, range, self.asked.limit).map_err(unreadable)?;
        self.slice.resume_after = page.resume_after;
        for entry in page.entries.into_iter().map(|(entry, _)| entry).chain(page.corrupt) {
            let Some(place) = EntryPlace::of_entry(&entry).filter(|place| self.own.contains(place.partition())) else {
                continue;
            };
            let record = place.record(&self.index.table);
            self.slice.findings.entries += 1;
            // The entries of an unreadable record cannot be checked.
            let Ok(stored) = storage.get(Space::Records, record.as_bytes()) else { continue };
            let wrong = match stored.and_then(|bytes| StoredRecord::from_bytes(&bytes)) {
                None => WrongKind::LeftOver,
                Some(stored) if !self.index.entries(&record, &stored.siblings).contains_key(&entry) => WrongKind::Stale,
                Some(_) => continue,
            };
            self.suspects.push(Suspect { wrong, record, entry, value: None });
        }
        Ok(self)
    }
}

impl Node {
    /// Reports the suspects whose records have not changed since, and repairs them if asked to.
    fn conclude_check(&mut self, check: Check, overtaken: &Overtaken, reply: Reply<CheckedSlice>) {
        let Check { asked, index, mut slice, mut suspects, .. } = check;
        suspects.retain(|Suspect { record, .. }| {
            self.records.indexes().still(&index).is_some()
                && !self.is_outdated(&StorageKey::of(record, &Slot::Own), overtaken)
        });
        suspects.iter().for_each(|suspect| slice.findings.note(suspect.wrong, suspect.record.key()));
        if !asked.mends || suspects.is_empty() {
            return reply.send(Ok(slice));
        }
        let mut mended = slice.clone();
        mended.findings.mended = suspects.len() as u64;
        for Suspect { entry, value, .. } in suspects {
            match value {
                Some(value) => self.records.put(Space::Indexes, entry, value),
                None => self.records.delete(Space::Indexes, entry),
            }
        }
        // An entry counts as repaired only once it is on the disk.
        self.records
            .when_durable(move |is_durable| reply.send(Ok(if is_durable { mended.clone() } else { slice.clone() })));
    }
}

receives! { part of Node:
    CheckEntries,
}

impl ShardHandler<CheckEntries> for Node {
    type Result = ResponseFuture<Result<CheckedSlice, ReadReplicaError>>;

    fn handle(&mut self, asked: CheckEntries, _: &mut Self::Context) -> Self::Result {
        let (owner, slice) = (IndexOwner { table: asked.table.0, index: asked.index.0 }, CheckedSlice::default());
        Reply::of(|reply| {
            let Some(index) = self.records.indexes().index(owner).cloned() else { return reply.send(Ok(slice)) };
            let check =
                Check { asked, index, own: self.records.indexes().own_partitions(), slice, suspects: Vec::new() };
            self.read_in_background(
                |storage| check.read(storage),
                |node, check, overtaken| match check {
                    Ok(check) => node.conclude_check(check, overtaken, reply),
                    Err(error) => reply.send(Err(error)),
                },
            );
        })
    }
}
