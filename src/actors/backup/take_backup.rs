//! Takes a backup: an instant that all members keep, and what they know of it together, partition
//! by partition.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::context::Backups;
use super::snapshot_barrier::{ClusterSnapshot, read_everywhere, release, take_snapshot};
use super::tasks::Progress;
use crate::backup::{BackupName, BackupWriter, Decisions, FolderError, decided, visible_entry};
use crate::dynamo::record_key::RecordKey;
use crate::dynamo::ring::PartitionId;
use crate::dynamo::versions::siblings::Siblings;
use crate::item::{Intent, TableId, TableSchema};
use crate::messages::backup::{BackupSummary, HeldSlice, ReadHeld};

/// Takes a backup of all tables, or of `only` these.
pub(super) async fn take_backup(
    backups: &Backups,
    (name, title): (&str, &str),
    only: &[String],
    progress: &Progress,
) -> Result<BackupSummary, String> {
    let name: BackupName = name.parse().map_err(|error: crate::backup::BackupNameError| error.to_string())?;
    let (place, view) = (backups.location()?, backups.view());
    if let Some(unknown) = only.iter().find(|name| view.table(name).is_none()) {
        return Err(format!("there is no table `{unknown}`"));
    }
    if let Some(half) = only.iter().find(|name| view.table(name).is_some_and(is_half_restored)) {
        return Err(format!("the table `{half}` is still being restored"));
    }
    let (cluster, partitions, id) = (backups.cluster(), view.ring().partitions(), backups.draw());
    let (storage, title) = (Arc::clone(&backups.parts.storage), title.to_owned());
    let begun = backups.blocking(move || {
        let folder = place.open_to_write(&storage)?;
        Ok::<_, String>(BackupWriter::begin(folder, &name, &cluster, partitions, id).map_err(text)?.titled(title))
    });
    let writer = begun.await??;
    let taken = take_snapshot(backups).await.map_err(|error| error.to_string())?;
    let written = BackupRun { backups, taken: &taken, only, progress }.write(writer, partitions).await;
    release(backups, taken.number);
    let (mut writer, outcome) = written?;
    let finished = backups.blocking(move || match outcome {
        Ok(()) => writer.finish().map_err(|error| error.to_string()),
        Err(error) => {
            writer.abandon();
            Err(error)
        }
    });
    let (manifest, new_bytes) = finished.await??;
    Ok(BackupSummary { new_bytes, ..super::tasks::summary(&manifest) })
}

/// Its items are in another backup, and not all of them are here yet.
fn is_half_restored(table: &TableSchema) -> bool {
    table.settings.later.is_restoring
}

struct BackupRun<'a> {
    backups: &'a Backups,
    taken: &'a ClusterSnapshot,
    only: &'a [String],
    progress: &'a Progress,
}

impl BackupRun<'_> {
    /// The writer comes back in any case, so that what it has written can be deleted.
    async fn write(
        &self,
        mut writer: BackupWriter,
        partitions: u32,
    ) -> Result<(BackupWriter, Result<(), String>), String> {
        let is_named = |table: &TableSchema| self.only.iter().any(|name| *name == *table.name.as_str());
        let chosen = |table: &&TableSchema| !is_half_restored(table) && (self.only.is_empty() || is_named(table));
        let tables: Arc<BTreeMap<TableId, TableSchema>> =
            Arc::new(self.taken.tables.iter().filter(chosen).map(|table| (table.id, table.clone())).collect());
        let (at_ms, listed) = (self.taken.at_ms, Arc::clone(&tables));
        writer = self
            .backups
            .blocking(move || {
                writer.at(at_ms, listed.values().cloned());
                writer
            })
            .await?;
        // Each acknowledged write is on at least W of them.
        let view = self.backups.view();
        let least_w = tables.values().map(|table| view.quorum_for(Some(table)).w()).min().unwrap_or(1);
        let (mut missing, mut decisions) = (Vec::new(), None);
        let mut throttle = self.backups.throttle();
        for partition in (0..partitions).map(PartitionId) {
            let mut after = None;
            loop {
                let asked = ReadHeld { number: self.taken.number, partition, table: None, after };
                let slice =
                    match read_everywhere(self.backups, &self.taken.members, &asked, &mut missing, least_w - 1).await {
                        Ok(slice) => slice,
                        Err(error) => return Ok((writer, Err(error))),
                    };
                if decisions.is_none() && slice.records.iter().any(|(_, siblings)| holds_intent(siblings)) {
                    match self.read_decisions(partitions, &mut missing, least_w - 1).await {
                        Ok(read) => decisions = Some(Arc::new(read)),
                        Err(error) => return Ok((writer, Err(error))),
                    }
                }
                throttle.pay_for(&slice).await;
                after = slice.covers_up_to.clone();
                self.progress.add(slice.records.len() as u64);
                let (tables, decided, is_last) = (Arc::clone(&tables), decisions.clone(), after.is_none());
                let (returned, outcome) = self
                    .backups
                    .blocking(move || {
                        let outcome = write_slice(&mut writer, slice, &tables, &decided.unwrap_or_default(), at_ms)
                            .and_then(|()| if is_last { writer.end_partition().map_err(text) } else { Ok(()) });
                        (writer, outcome)
                    })
                    .await?;
                writer = returned;
                if outcome.is_err() {
                    return Ok((writer, outcome));
                }
                if is_last {
                    break;
                }
            }
            self.progress.reach(partition.0 + 1, partitions);
        }
        Ok((writer, Ok(())))
    }

    async fn read_decisions(
        &self,
        partitions: u32,
        missing: &mut Vec<(crate::dynamo::node_id::NodeId, crate::messages::backup::HeldError)>,
        may_miss: usize,
    ) -> Result<Decisions, String> {
        let table = TableSchema::transactions();
        let mut decisions = Decisions::new();
        for partition in (0..partitions).map(PartitionId) {
            let mut after = None;
            loop {
                let (number, table) = (self.taken.number, Some(table.storage_name().into_owned()));
                let asked = ReadHeld { number, partition, table, after };
                let slice = read_everywhere(self.backups, &self.taken.members, &asked, missing, may_miss).await?;
                let records = slice.records.into_iter().map(|(_, siblings)| siblings);
                decisions.extend(
                    records.filter_map(|siblings| decided(&siblings)).map(|(record, decision)| (record.id, decision)),
                );
                after = slice.covers_up_to;
                if after.is_none() {
                    break;
                }
            }
        }
        Ok(decisions)
    }
}

fn text(error: FolderError) -> String {
    error.to_string()
}

fn write_slice(
    writer: &mut BackupWriter,
    slice: HeldSlice,
    tables: &BTreeMap<TableId, TableSchema>,
    decisions: &Decisions,
    at_ms: u64,
) -> Result<(), String> {
    let table_of = |key: &RecordKey| {
        tables.get(&TableSchema::stored_id(key.table())?).filter(|table| table.storage_name() == key.table())
    };
    if let Some((key, table)) = slice.damaged.iter().find_map(|key| Some((key, table_of(key)?))) {
        let name = &table.name;
        return Err(format!(
            "no replica can read an item of the table {name} ({key:?}): `repair` brings it back where another copy has it; put or delete it where none has"
        ));
    }
    for (key, siblings) in slice.records {
        let Some(table) = table_of(&key) else { continue };
        if let Some(entry) = visible_entry(table.conflict, &key, siblings, decisions, at_ms) {
            writer.add(table.id, &entry).map_err(text)?;
        }
    }
    Ok(())
}

fn holds_intent(siblings: &Siblings) -> bool {
    siblings.versions().iter().any(|version| version.value.as_ref().is_some_and(|bytes| Intent::is_one(bytes)))
}
