//! Logs each record that a shard stores for an archived table, in the same batch as the record.
//!
//! A full log does not refuse writes. It records a gap, and the archive then takes a new base.

use actix::{Handler, ResponseFuture};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::Node;
use super::node_parts::{StorageKey, hint_parts};
use crate::backup::archive::log_entry;
use crate::backup::decided;
use crate::dynamo::record_key::RecordKey;
use crate::dynamo::versions::siblings::Siblings;
use crate::item::TableSchema;
use crate::messages::archive::ConfirmLogging;
use crate::messages::together::Answers;
use crate::metadata::Metadata;
use crate::storage::{Space, Storage};

/// The key of [`Logged`]. It is stored because a restarted shard may take writes before it receives
/// the metadata.
const LOGGED_KEY: &[u8] = b"logged-tables";

/// The tables whose changes are logged.
#[derive(Default, Serialize, Deserialize)]
struct Logged {
    /// The metadata revision that this list comes from.
    #[serde(rename = "epoch")]
    revision: u64,
    /// The storage name and the archive id of each table.
    tables: Vec<(String, u64)>,
}

/// A shard's state of the change log.
pub(super) struct ShardLog {
    logged: Logged,
    life: u64,
    count: u64,
}

impl ShardLog {
    pub(super) fn load(storage: &dyn Storage, life: u64) -> Self {
        // An unreadable list is restored by the next metadata update.
        let stored = storage.get(Space::Meta, LOGGED_KEY).ok().flatten();
        let logged = stored.and_then(|bytes| rmp_serde::from_slice(&bytes).ok()).unwrap_or_default();
        Self { logged, life, count: 0 }
    }
}

impl Node {
    pub(super) fn follow_archives(&mut self, metadata: &Metadata) {
        let archived = |table: &TableSchema| table.archive_id().map(|id| (table.storage_name().into_owned(), id));
        let tables: Vec<_> = metadata.tables().iter().filter_map(archived).collect();
        if metadata.revision() >= self.log.logged.revision && tables != self.log.logged.tables {
            // Mark the end of the archive, so that it does not look complete if the table is
            // dropped later.
            for (name, archive) in self.log.logged.tables.iter().filter(|logged| !tables.contains(logged)) {
                if metadata.tables().iter().any(|table| table.storage_name() == **name) {
                    self.gathered.put(Space::Meta, log_entry::end_key(*archive), Bytes::new());
                }
            }
            self.log.logged = Logged { revision: metadata.revision(), tables };
            self.put_meta(
                Bytes::from_static(LOGGED_KEY),
                rmp_serde::to_vec(&self.log.logged).expect("a list of tables is plain data").into(),
            );
        }
    }

    /// Logs a stored record. A transaction's decision goes to the archives of all its tables.
    pub(super) fn log_change(&mut self, at: &StorageKey, siblings: &Siblings) {
        if self.log.logged.tables.is_empty() {
            return;
        }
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
        for (_, archive) in self.log.logged.tables.iter().filter(|(table, _)| is_concerned(table)) {
            let (now_ms, bytes) = ((self.wall)(), &self.metrics.backups.log_bytes);
            self.log.count += 1;
            let [name, value] = if bytes.get() < self.limits.change_log_bytes.cast_signed() {
                log_entry::of_change(
                    *archive,
                    now_ms,
                    [self.log.life, self.shard as u64, self.log.count],
                    (&key, siblings),
                )
            } else {
                log_entry::of_gap(*archive, now_ms)
            };
            bytes.inc_by(log_entry::bytes(&name).cast_signed());
            self.gathered.put(Space::Meta, name, value);
        }
    }
}

impl Handler<ConfirmLogging> for Node {
    type Result = ResponseFuture<bool>;

    fn handle(&mut self, ConfirmLogging(archive): ConfirmLogging, _: &mut Self::Context) -> Self::Result {
        let is_logging = self.log.logged.tables.iter().any(|(_, known)| *known == archive);
        let (answers, settled) = Answers::to_one();
        self.when_durable(move |_| answers.give(0, is_logging));
        Box::pin(async move { settled.await.unwrap_or(false) })
    }
}
