//! One database of an in-memory node, and how it is emptied.

use std::error::Error;
use std::sync::Arc;

use slipring_item::{Item, SettingChange, TableBinding, TableId, TableSchema};
use slipring_messages::client::{Delete, Scan};
use slipring_messages::metadata::ChangeTables;
use slipring_metadata::TableChange;
use slipring_wire::transport::LocalDialler;
use tokio::sync::{RwLock, RwLockReadGuard};

use crate::dynamodb::ApiError;
use crate::store::Store;
use crate::triggers::Triggers;

/// The number of items in one scan request.
const SLICE_ITEMS: u32 = 500;

/// A cluster of one, with its own actors and storage.
#[derive(Clone)]
pub struct Database {
    /// One for each of its workers.
    pub stores: Arc<[Store]>,
    /// Connects to its bridge.
    pub bridge: LocalDialler,
    /// Why the last reset has failed. Requests share this lock, and a reset takes it alone.
    failure: Arc<RwLock<Option<String>>>,
    /// Only the main database has triggers.
    triggers: Option<Triggers>,
}

impl Database {
    /// `stores` must not be empty.
    pub fn new(stores: Vec<Store>, bridge: LocalDialler) -> Self {
        assert!(!stores.is_empty(), "a database has a worker");
        Self { stores: stores.into(), bridge, failure: Arc::default(), triggers: None }
    }

    pub(super) fn with_triggers(self, triggers: Option<Triggers>) -> Self {
        Self { triggers, ..self }
    }

    pub(super) fn store(&self) -> &Store {
        &self.stores[0]
    }

    /// Waits for the end of a reset, so that no request sees a part of the seed.
    pub(super) async fn enter(&self) -> Result<RwLockReadGuard<'_, Option<String>>, ApiError> {
        let failure = self.failure.read().await;
        match &*failure {
            None => Ok(failure),
            Some(reason) => Err(ApiError::validation(format!("reset the node once this is corrected: {reason}"))),
        }
    }

    pub(super) async fn failure(&self) -> Option<String> {
        self.failure.read().await.clone()
    }

    /// Empties the database and runs `load_seed`. Requests of the DynamoDB API wait meanwhile. If
    /// it fails, they are refused until the next reset.
    pub async fn reset(&self, load_seed: impl Future<Output = Result<(), String>>) {
        // Pause before the lock is taken, because a handler may still be calling the node.
        if let Some(triggers) = &self.triggers {
            triggers.pause().await;
        }
        let mut failure = self.failure.write().await;
        let cleared = self.clear().await.map_err(|error| format!("the database could not be emptied: {error}"));
        *failure = match cleared {
            Ok(()) => load_seed.await.err(),
            Err(reason) => Some(reason),
        };
        // Resume under the lock, or a trigger that starts after the seed could miss a write.
        if let Some(triggers) = &self.triggers {
            triggers.resume().await;
        }
    }

    /// Removes all tables, streams, items and idempotency tokens.
    async fn clear(&self) -> Result<(), Box<dyn Error>> {
        self.delete_streams().await?;
        let view = self.store().view();
        for table in view.listed_tables() {
            if table.id == TableId::BUILT_IN {
                self.delete_items(table).await?;
            } else {
                self.drop_table(table).await?;
            }
        }
        for table in view.transaction_tables().all() {
            self.delete_items(table).await?;
        }
        Ok(())
    }

    /// Also ends the drops that wait for these streams.
    async fn delete_streams(&self) -> Result<(), Box<dyn Error>> {
        let view = self.store().view();
        let mut changes = Vec::new();
        for (stored, stream) in TableSchema::streams_among(&view.tables) {
            let Some(table) = view.source_of(stream) else { continue };
            changes.extend(TableChange::deleting_streams(&table.name, [(stored.id, stream.is_open)]));
        }
        changes.extend(view.dropped_tables.draining().map(|table| TableChange::FinishDrop(TableBinding::of(table))));
        if changes.is_empty() {
            return Ok(());
        }
        let change = TableChange::Guarded { bindings: Vec::new(), changes };
        self.store().change_tables.send(ChangeTables { change }).await??;
        for store in self.stores.iter() {
            store.wait_until(|view| TableSchema::streams_among(&view.tables).next().is_none()).await;
        }
        Ok(())
    }

    async fn drop_table(&self, table: &TableSchema) -> Result<(), Box<dyn Error>> {
        let mut changes = Vec::new();
        if table.settings.deletion_protected {
            changes.push(TableChange::configure_bound(table, vec![SettingChange::DeletionProtected(false)]));
        }
        if let Some(archive) = table.archive_id().filter(|id| self.store().view().backups.is_in_first_copy(*id)) {
            changes.push(TableChange::EndFirstCopy { archive });
        }
        changes.push(TableChange::Drop { table: table.name.clone() });
        let change = TableChange::bound(table, changes);
        self.store().change_tables.send(ChangeTables { change }).await??;
        for store in self.stores.iter() {
            store.wait_until(|view| view.table_with_id(table.id).is_none()).await;
        }
        Ok(())
    }

    /// Empties a table that cannot be dropped.
    async fn delete_items(&self, schema: &TableSchema) -> Result<(), Box<dyn Error>> {
        let store = self.store();
        let trace = store.traces.next();
        let mut cursor = None;
        loop {
            let table = schema.name.to_string();
            let scan = Scan { trace, table, cursor, until: None, limit: SLICE_ITEMS, r: None, timeout_ms: None };
            let slice = store.scan.send(scan).await??;
            for versions in slice.items {
                let Some(value) = versions.into_iter().find_map(|version| version.value) else { continue };
                let key = schema.key_of(&Item::from_bytes(&value)?)?.to_bytes();
                let table = schema.name.to_string();
                store.delete.send(Delete { trace, table, key, context: None, w: None, timeout_ms: None }).await??;
            }
            cursor = slice.next;
            if cursor.is_none() {
                return Ok(());
            }
        }
    }
}
