//! Logs each record that a shard stores for an archived table, in the same batch as the record.
//!
//! A full log does not refuse writes. It records a gap, and the archive then takes a new base.
//!
//! During an archive's first copy, the shard also logs each record that it replaces, because the
//! copy may not have reached that record yet.

use std::collections::BTreeSet;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use slipring_backup::archive::log_entry;
use slipring_backup::decided;
use slipring_dynamo::meta_keys;
use slipring_dynamo::record_key::RecordKey;
use slipring_dynamo::versions::siblings::Siblings;
use slipring_item::TableSchema;
use slipring_metadata::Metadata;
use slipring_storage::{Batch, Space, Storage};

use super::node_parts::{Pending, StorageKey, hint_parts};
use crate::archive_backlog::ArchiveBacklog;

/// The key of [`Logged`]. It is stored because a restarted shard may take writes before it receives
/// the metadata.
const LOGGED_KEY: &[u8] = meta_keys::LOGGED_TABLES;

/// The tables whose changes are logged.
#[derive(Default, Serialize, Deserialize)]
struct Logged {
    /// The metadata revision that this list comes from.
    #[serde(rename = "epoch")]
    revision: u64,
    /// The storage name and the archive id of each table.
    tables: Vec<(String, u64)>,
    /// The archives that are in their first copy.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    first_copies: Vec<u64>,
}

/// What an entry of the log holds.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Entry {
    Stored,
    Replaced,
}

/// A shard's state of the change log.
pub(super) struct ChangeLog {
    logged: Logged,
    generation: u64,
    shard: usize,
    count: u64,
    max_bytes: u64,
    backlog: ArchiveBacklog,
}

impl ChangeLog {
    pub(super) fn load(
        storage: &dyn Storage,
        generation: u64,
        shard: usize,
        max_bytes: u64,
        backlog: ArchiveBacklog,
    ) -> Self {
        // An unreadable list is restored by the next metadata update.
        let stored = storage.get(Space::Meta, LOGGED_KEY).ok().flatten();
        let logged = stored.and_then(|bytes| rmp_serde::from_slice(&bytes).ok()).unwrap_or_default();
        Self { logged, generation, shard, count: 0, max_bytes, backlog }
    }

    pub(super) fn is_logging(&self, archive: u64) -> bool {
        self.logged.tables.iter().any(|(_, known)| *known == archive)
    }

    /// Whether this metadata turns an archive off, or drops its table.
    pub(super) fn ends_with(&self, metadata: &Metadata) -> bool {
        let archive_of = |table: &str| metadata.tables().named(TableSchema::shown_name(table))?.archive_id();
        let ends = |(table, archive): &(String, u64)| archive_of(table) != Some(*archive);
        metadata.revision() >= self.logged.revision && self.logged.tables.iter().any(ends)
    }

    pub(super) fn follow(&mut self, metadata: &Metadata, pending: &mut Pending) {
        let archived = |table: &TableSchema| table.archive_id().map(|id| (table.storage_name().into_owned(), id));
        let tables: Vec<_> = metadata.tables().iter().filter_map(archived).collect();
        let archives = tables.iter().map(|(_, archive)| *archive);
        let first_copies: Vec<_> = archives.filter(|archive| metadata.backups().is_in_first_copy(*archive)).collect();
        let differs = tables != self.logged.tables || first_copies != self.logged.first_copies;
        if metadata.revision() >= self.logged.revision && differs {
            // Mark the end of the archive, so that it does not look complete if the table is
            // dropped later.
            let going_on = BTreeSet::from_iter(&tables);
            for (name, archive) in self.logged.tables.iter().filter(|logged| !going_on.contains(logged)) {
                if metadata.tables().iter().any(|table| table.storage_name() == **name) {
                    pending.put(Space::Meta, log_entry::end_key(*archive), Bytes::new());
                }
            }
            self.logged = Logged { revision: metadata.revision(), tables, first_copies };
            pending.put(
                Space::Meta,
                Bytes::from_static(LOGGED_KEY),
                rmp_serde::to_vec(&self.logged).expect("a list of tables is plain data").into(),
            );
        }
    }

    /// Whether any table has an archive.
    pub(super) fn is_kept(&self) -> bool {
        !self.logged.tables.is_empty()
    }

    /// Logs a stored record.
    pub(super) fn add(&mut self, at: &StorageKey, siblings: &Siblings, at_ms: u64, batch: &mut Batch) {
        if self.is_kept() {
            self.log(Entry::Stored, at, siblings, at_ms, batch);
        }
    }

    /// Whether any archive needs the records that are replaced.
    pub(super) fn keeps_replaced(&self) -> bool {
        !self.logged.first_copies.is_empty()
    }

    /// Logs a record that is being replaced.
    pub(super) fn add_replaced(&mut self, at: &StorageKey, siblings: &Siblings, at_ms: u64, batch: &mut Batch) {
        self.log(Entry::Replaced, at, siblings, at_ms, batch);
    }

    /// A transaction's decision goes to the archives of all its tables.
    fn log(&mut self, entry: Entry, at: &StorageKey, siblings: &Siblings, at_ms: u64, batch: &mut Batch) {
        let key = match at.space {
            Space::Hints => hint_parts(&at.key).map(|(_, key)| key),
            _ => RecordKey::try_from(at.key.clone()).ok(),
        };
        let Some(key) = key else { return };
        let is_transaction = TableSchema::stores_transactions(key.table());
        let parts =
            is_transaction.then(|| decided(siblings)).flatten().map(|(record, _)| record.parts).unwrap_or_default();
        let is_concerned = |table: &str| {
            let names = [table, TableSchema::shown_name(table)];
            table == key.table() || parts.iter().any(|part| names.contains(&part.table.as_str()))
        };
        for (_, archive) in self.logged.tables.iter().filter(|(table, _)| is_concerned(table)) {
            if entry == Entry::Replaced && !self.logged.first_copies.contains(archive) {
                continue;
            }
            self.count += 1;
            let unique = [self.generation, self.shard as u64, self.count];
            let [name, value] = match entry {
                _ if self.backlog.bytes() >= self.max_bytes => log_entry::of_gap(*archive, at_ms),
                Entry::Stored => log_entry::of_change(*archive, at_ms, unique, (&key, siblings)),
                Entry::Replaced => log_entry::of_replaced(*archive, at_ms, unique, (&key, siblings)),
            };
            self.backlog.add(log_entry::bytes(&name));
            batch.put(Space::Meta, name, value);
        }
    }
}
