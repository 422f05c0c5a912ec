//! Restores a backup: its tables are created, the backup is checked, every item is put as a client
//! would, and what is there then is compared with what was backed up.
//!
//! To check a backup takes as long as to read it, so the tables are there before, and clients see
//! that they are coming. Where the backup is damaged they are dropped again.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, sleep};

use super::context::{Backups, RestoreClients};
use super::error::{BackupError, RestoreError};
use super::peer_tasks::peer_tasks;
use super::tasks::{Progress, summary};
use crate::backup::{
    BackupName, ContentDigest, Entries, Entry, Folder, FolderError, Manifest, SavedValue, TableReader, check,
};
use crate::dynamo::node_id::NodeId;
use crate::item::expiry::hidden_from_ms;
use crate::item::{Conflict, Item, SettingChange, TableId, TableName, TableSchema, TableSettings};
use crate::messages::TraceId;
use crate::messages::backup::{BackupSummary, BackupTask};
use crate::messages::client::{Get, Put, Scan};
use crate::messages::metadata::ChangeTables;
use crate::messages::together::Together;
use crate::metadata::TableChange;

/// Items that are put together.
const TOGETHER: usize = 64;

/// The pauses before what was not written is tried again.
const PAUSES: [Duration; 6] = [
    Duration::from_millis(50),
    Duration::from_millis(200),
    Duration::from_secs(1),
    Duration::from_secs(3),
    Duration::from_secs(10),
    Duration::from_secs(30),
];

/// A table that was created is known here after so long at the latest.
const KNOWN_MAX: Duration = Duration::from_secs(10);

/// How many items are read at once to compare them.
const SLICE: u32 = 1_000;

/// Asks for tables of a backup.
pub(super) struct RestoreRequest<'a> {
    pub(super) backup: &'a str,
    /// Each table with its new name. An empty list asks for all tables under their own names.
    pub(super) tables: &'a [[String; 2]],
    /// Replaces the settings of the table, if only one is restored.
    pub(super) settings: Option<&'a TableSettings>,
}

/// Restores tables from a backup. No existing table is changed.
pub(super) async fn restore_backup(
    backups: &Backups,
    RestoreRequest { backup: name, tables: only, settings }: RestoreRequest<'_>,
    progress: &Progress,
) -> Result<BackupSummary, BackupError> {
    let name: BackupName = name.parse()?;
    let place = backups.location()?;
    let opened = backups.blocking(move || {
        let folder = place.open()?;
        let manifest = folder.manifest(&name)?;
        Ok::<_, FolderError>((Arc::new(folder), Arc::new(manifest), name))
    });
    let (folder, manifest, name) = opened.await??;
    let mut plan = plan(&manifest, only)?;
    if let ([(_, schema)], Some(settings)) = (&mut plan[..], settings) {
        schema.settings = settings.clone();
    }
    let (places, schemas): (Vec<usize>, Vec<TableSchema>) = plan.into_iter().unzip();
    let entries = async {
        is_whole(backups, &folder, name).await?;
        let reader =
            |at| Box::new(TableReader::new(Arc::clone(&folder), Arc::clone(&manifest), at)) as Box<dyn Entries>;
        Ok(places.into_iter().map(reader).collect())
    };
    let tables = restore_tables(backups, &schemas, entries, progress).await?;
    Ok(BackupSummary { tables, ..summary(&manifest) })
}

/// Creates these tables, and fills each once `entries` has checked what there is for them. Returns
/// how many keys each has got.
pub(super) async fn restore_tables(
    backups: &Backups,
    schemas: &[TableSchema],
    entries: impl Future<Output = Result<Vec<Box<dyn Entries>>, BackupError>>,
    progress: &Progress,
) -> Result<Vec<(String, u64)>, BackupError> {
    let clients = backups.clients()?;
    for schema in schemas {
        refuse_if_in_use(backups, &clients, schema).await?;
    }
    refuse_if_under_way(backups, schemas).await?;
    let mut created = Vec::new();
    let ready = async {
        for schema in schemas.iter().filter(|schema| backups.view().table(schema.name.as_str()).is_none()) {
            create(backups, as_another(backups, schema)).await?;
            created.push(&schema.name);
        }
        entries.await
    };
    let ready = ready.await;
    if ready.is_err() {
        for name in &created {
            drop_table(backups, name).await;
        }
    }
    let mut restored = Vec::with_capacity(schemas.len());
    for (schema, entries) in schemas.iter().zip(ready?) {
        let is_restoring = backups.view().table(schema.name.as_str()).map(|known| known.settings.later.is_restoring);
        let is_continued = is_restoring == Some(true) && !created.contains(&&schema.name);
        let table = Table { backups, clients: &clients, schema, progress, is_continued };
        let (keys, expected) = table.put_all(entries, (restored.len(), schemas.len())).await?;
        let found = table.read_all().await?;
        if found != expected {
            return Err(RestoreError::Differs { table: schema.name.clone(), found: found.0, put: expected.0 }.into());
        }
        if is_restoring != Some(false) {
            conclude(backups, schema).await?;
        }
        restored.push((schema.name.to_string(), keys));
    }
    Ok(restored)
}

/// The same for an import, which may have a key twice and leaves no table where it fails.
pub(super) async fn fill_new_table(
    backups: &Backups,
    schema: &TableSchema,
    entries: impl Future<Output = Result<Box<dyn Entries>, BackupError>>,
    progress: &Progress,
) -> Result<(), BackupError> {
    let table = Table { backups, clients: &backups.clients()?, schema, progress, is_continued: false };
    create(backups, schema.clone()).await?;
    if let Err(why) = async { table.put_all(entries.await?, (0, 1)).await }.await {
        drop_table(backups, &schema.name).await;
        return Err(why);
    }
    conclude(backups, schema).await
}

/// Drops a table unless it is whole: then an operator has made another one of that name meanwhile.
async fn drop_table(backups: &Backups, name: &TableName) {
    if backups.view().table(name.as_str()).is_some_and(|table| table.settings.later.is_restoring) {
        // One that is left is shown as incomplete, and the next restore goes on with it.
        let _ = backups.tables().send(ChangeTables { change: TableChange::Drop { table: name.clone() } }).await;
    }
}

/// Reads all of the backup.
async fn is_whole(backups: &Backups, folder: &Arc<Folder>, name: BackupName) -> Result<(), BackupError> {
    let folder = Arc::clone(folder);
    let problems = backups.blocking(move || check(&folder, &name)).await??.problems;
    if problems.is_empty() {
        return Ok(());
    }
    Err(RestoreError::DamagedBackup { problems }.into())
}

/// Which tables of the backup are restored, each as it will be.
fn plan(manifest: &Manifest, only: &[[String; 2]]) -> Result<Vec<(usize, TableSchema)>, BackupError> {
    let place = |name: &str| manifest.tables.iter().position(|table| table.schema.name.as_str() == name);
    let wanted: Vec<(usize, TableName)> = if only.is_empty() {
        manifest.tables.iter().map(|table| table.schema.name.clone()).enumerate().collect()
    } else {
        let chosen = only.iter().map(|[from, to]| {
            let at = place(from).ok_or_else(|| RestoreError::NotInBackup { table: from.clone() })?;
            Ok((at, TableName::new(to.as_str())?))
        });
        chosen.collect::<Result<_, BackupError>>()?
    };
    let schema = |(at, name): (usize, TableName)| {
        let schema = TableSchema { name, id: TableId::default(), ..manifest.tables[at].schema.clone() };
        (at, schema)
    };
    Ok(wanted.into_iter().map(schema).collect())
}

/// `kv` is always there: it is restored where it is empty. A restore that was broken off goes on
/// with its table.
async fn refuse_if_in_use(
    backups: &Backups,
    clients: &RestoreClients,
    schema: &TableSchema,
) -> Result<(), BackupError> {
    let name = &schema.name;
    let Some(present) = backups.view().table(name.as_str()).cloned() else { return Ok(()) };
    if present.settings.later.is_restoring {
        return Ok(());
    }
    if present.id != TableId::BUILT_IN {
        return Err(RestoreError::TableExists { table: name.clone() }.into());
    }
    let reply = clients.scan.send(scan(schema, None, 1)).await?;
    let is_empty = reply.map_err(|error| RestoreError::NotRead { table: name.clone(), error })?.items.is_empty();
    if is_empty { Ok(()) } else { Err(RestoreError::NotEmpty { table: name.clone() }.into()) }
}

/// A table that is not whole yet may be one that another node is restoring.
async fn refuse_if_under_way(backups: &Backups, schemas: &[TableSchema]) -> Result<(), BackupError> {
    let view = backups.view();
    let begun =
        |schema: &&TableSchema| view.table(schema.name.as_str()).is_some_and(|known| known.settings.later.is_restoring);
    let Some(begun) = schemas.iter().find(begun) else { return Ok(()) };
    let restores = |(_, _, task): &(NodeId, u64, BackupTask)| {
        matches!(task, BackupTask::Restore { .. } | BackupTask::RestoreTime { .. } | BackupTask::Transfer { .. })
    };
    match peer_tasks(backups).await.into_iter().find(restores) {
        Some((node, ..)) => Err(RestoreError::UnderWay { table: begun.name.clone(), node }.into()),
        None => Ok(()),
    }
}

/// A restored table is another one than the one that was backed up.
fn as_another(backups: &Backups, schema: &TableSchema) -> TableSchema {
    let mut schema = schema.clone();
    schema.settings.created_ms = backups.now_ms();
    schema.settings.uuid = u128::from(backups.draw()) << 64 | u128::from(backups.draw());
    schema.settings.later.archive = None;
    schema
}

/// Creates a table that is known to be incomplete.
async fn create(backups: &Backups, mut schema: TableSchema) -> Result<(), BackupError> {
    schema.settings.later.is_restoring = true;
    let change = TableChange::Create(schema.clone());
    let created = backups.tables().send(ChangeTables { change }).await?;
    created.map_err(|error| RestoreError::NotCreated { table: schema.name.clone(), error })?;
    let began = Instant::now();
    while backups.view().table(schema.name.as_str()).is_none() {
        if began.elapsed() > KNOWN_MAX {
            return Err(RestoreError::NotKnownYet { table: schema.name }.into());
        }
        sleep(PAUSES[0]).await;
    }
    Ok(())
}

/// The table has all its items: the cluster is told so.
async fn conclude(backups: &Backups, schema: &TableSchema) -> Result<(), BackupError> {
    let change = TableChange::Configure { table: schema.name.clone(), changes: vec![SettingChange::Restored] };
    let mut pauses = PAUSES.into_iter();
    loop {
        let answer = backups.tables().send(ChangeTables { change: change.clone() }).await;
        let Err(error) = answer? else { return Ok(()) };
        let Some(pause) = pauses.next() else {
            return Err(RestoreError::NotConcluded { table: schema.name.clone(), error }.into());
        };
        sleep(pause).await;
    }
}

fn scan(schema: &TableSchema, cursor: Option<crate::messages::client::ScanCursor>, limit: u32) -> Scan {
    let table = schema.name.to_string();
    Scan { trace: TraceId::default(), table, cursor, until: None, limit, r: None, timeout_ms: None }
}

/// A table that is being restored.
struct Table<'a> {
    backups: &'a Backups,
    clients: &'a RestoreClients,
    schema: &'a TableSchema,
    progress: &'a Progress,
    /// Some of its items are there already.
    is_continued: bool,
}

/// How many keys there are whose values do not expire, and what stands for them.
type Content = (u64, ContentDigest);

impl Table<'_> {
    /// Returns how many keys there were, too.
    async fn put_all(
        &self,
        mut source: Box<dyn Entries>,
        (done, tables): (usize, usize),
    ) -> Result<(u64, Content), BackupError> {
        let (mut keys, mut content) = (0, Content::default());
        loop {
            let (entries, returned) = self.backups.blocking(move || (source.next_entries(), source)).await?;
            source = returned;
            let Some(entries) = entries? else { return Ok((keys, content)) };
            keys += entries.len() as u64;
            for together in entries.chunks(TOGETHER) {
                together.iter().for_each(|entry| add(&mut content, entry.key.clone(), self.as_stored(entry)));
                self.put(together).await?;
                self.progress.add(together.len() as u64);
            }
            let ([part, parts], share) = (source.parts(), |number: usize| u32::try_from(number).unwrap_or(u32::MAX));
            self.progress.reach(share(done * parts + part), share(tables * parts));
        }
    }

    /// The values with the expiry that a put gives them. An item has none in the backup if it was
    /// written before its table began to hide expired items.
    fn as_stored(&self, entry: &Entry) -> Vec<SavedValue> {
        let (settings, mut values) = (&self.schema.settings, entry.values().to_vec());
        if settings.later.hides_expired {
            for value in values.iter_mut().filter(|value| value.expires_at_ms.is_none()) {
                let item = Item::from_bytes(&value.item).ok();
                value.expires_at_ms = item.and_then(|item| hidden_from_ms(&item, settings, self.backups.now_ms()));
            }
        }
        values
    }

    /// Puts these, and those again that were not taken.
    async fn put(&self, entries: &[Entry]) -> Result<(), BackupError> {
        let now_ms = self.backups.now_ms();
        let put = |value: &SavedValue| -> Option<Put> {
            let ttl_ms = match value.expires_at_ms {
                Some(at) if at <= now_ms => return None,
                at => at.map(|at| at - now_ms),
            };
            let (table, item) = (self.schema.name.to_string(), value.item.clone());
            Some(Put { trace: TraceId::default(), table, item, context: None, ttl_ms, w: None, timeout_ms: None })
        };
        let mut open: Vec<Put> = entries.iter().flat_map(Entry::values).filter_map(put).collect();
        if self.is_continued {
            open = self.missing(open).await?;
        }
        let mut pauses = PAUSES.into_iter();
        loop {
            let (together, answers) = Together::gathered(open.clone());
            self.clients.put.do_send(together);
            let answers = answers.await.map_err(|_| BackupError::Stopping)?;
            let mut failure = None;
            let mut left = Vec::new();
            for (put, answer) in open.into_iter().zip(answers) {
                if let Err(error) = answer {
                    failure = Some(error);
                    left.push(put);
                }
            }
            let Some(failure) = failure else { return Ok(()) };
            let Some(pause) = pauses.next() else {
                return Err(RestoreError::NotWritten { table: self.schema.name.clone(), error: failure }.into());
            };
            sleep(pause).await;
            open = self.missing(left).await?;
        }
    }

    /// Those of these puts that are yet to be made.
    async fn missing(&self, puts: Vec<Put>) -> Result<Vec<Put>, BackupError> {
        let mut missing = Vec::with_capacity(puts.len());
        for put in puts {
            if !self.is_there(&put).await? {
                missing.push(put);
            }
        }
        Ok(missing)
    }

    /// Whether a put that has failed was taken all the same: again it would be a sibling of itself.
    async fn is_there(&self, put: &Put) -> Result<bool, BackupError> {
        if self.schema.conflict == Conflict::Lww {
            return Ok(false);
        }
        let item = Item::from_bytes(&put.item).map_err(|_| self.not_an_item())?;
        let key = self.schema.key_of(&item).map_err(|_| self.not_an_item())?.to_bytes();
        let get = Get { trace: TraceId::default(), table: put.table.clone(), key, r: None, timeout_ms: None };
        let (alone, answer) = Together::alone(get);
        self.clients.get.do_send(alone);
        let found = answer.await.map_err(|_| BackupError::Stopping)?;
        Ok(found.is_ok_and(|found| found.versions.iter().any(|version| version.value.as_ref() == Some(&put.item))))
    }

    fn not_an_item(&self) -> RestoreError {
        RestoreError::NotAnItem { table: self.schema.name.clone() }
    }

    async fn read_all(&self) -> Result<Content, BackupError> {
        let (mut content, mut cursor) = (Content::default(), None);
        let mut pauses = PAUSES.into_iter();
        loop {
            // So many replicas that one of them has each item that was put.
            let r = Some(self.backups.view().quorum_for(Some(self.schema)).meeting());
            let reply = self.clients.scan.send(Scan { r, ..scan(self.schema, cursor.clone(), SLICE) }).await;
            let reply = match reply? {
                Ok(reply) => reply,
                Err(error) => {
                    let Some(pause) = pauses.next() else {
                        return Err(RestoreError::NotRead { table: self.schema.name.clone(), error }.into());
                    };
                    sleep(pause).await;
                    continue;
                }
            };
            for versions in reply.items {
                let saved = |version: &crate::dynamo::versions::siblings::Version| {
                    Some(SavedValue { item: version.value.clone()?, expires_at_ms: version.expires_at_ms })
                };
                let values: Vec<SavedValue> = versions.iter().filter_map(saved).collect();
                let Some(Ok(item)) = values.first().map(|value| Item::from_bytes(&value.item)) else { continue };
                let key = self.schema.key_of(&item).map_err(|_| self.not_an_item())?;
                add(&mut content, key.to_bytes(), values);
            }
            cursor = reply.next;
            if cursor.is_none() {
                return Ok(content);
            }
        }
    }
}

/// Takes a key in. What expires may be gone by the time when it is compared.
fn add((keys, digest): &mut Content, key: Bytes, mut values: Vec<SavedValue>) {
    values.retain(|value| value.expires_at_ms.is_none());
    if !values.is_empty() {
        *keys += 1;
        digest.add(&Entry::new(key, values));
    }
}
