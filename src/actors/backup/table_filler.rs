//! Puts entries into a table as a client would, and compares the table with what was put.
//!
//! Every request carries the table's binding in place of its name. So no write reaches another
//! table of that name, or this one after the restore has ended.

use std::time::Duration;

use bytes::Bytes;
use slipring_backup::{ContentDigest, Entries, Entry, FolderError, SavedValue};
use slipring_dynamo::versions::siblings::Version;
use slipring_item::expiry::is_hidden_by;
use slipring_item::footprint::Footprint;
use slipring_item::{Conflict, Item, TableBinding, TableSchema};
use slipring_messages::TraceId;
use slipring_messages::client::{Get, Put, Scan, ScanCursor, ScanReply};
use slipring_messages::together::Together;
use tokio::time::sleep;

use super::context::{Backups, RestoreClients};
use super::error::{BackupError, RestoreError};
use super::tasks::Progress;

/// How many entries are put together.
const BATCH_ENTRIES: usize = 256;

/// Small parts of the source are gathered for a batch until they have this size.
const GATHERED_BYTES: usize = 1 << 20;

/// The memory that the puts of one task take at a time, unless one alone takes more.
const IN_FLIGHT_BYTES: usize = 16 << 20;

/// How many items are read at once to compare them.
const PAGE_ITEMS: u32 = 1_000;

/// The pauses before a request that has failed is sent again.
pub(super) const PAUSES: [Duration; 6] = [
    Duration::from_millis(50),
    Duration::from_millis(200),
    Duration::from_secs(1),
    Duration::from_secs(3),
    Duration::from_secs(10),
    Duration::from_secs(30),
];

pub(super) struct TableFiller<'a> {
    backups: &'a Backups,
    clients: RestoreClients,
    table: &'a TableSchema,
    binding: TableBinding,
}

/// The key count and the digest of a table.
#[derive(Default)]
pub(super) struct Content {
    pub(super) keys: u64,
    /// Values that expire are not compared, because they may be gone by then.
    lasting_keys: u64,
    digest: ContentDigest,
}

impl Content {
    fn add(&mut self, key: Bytes, mut values: Vec<SavedValue>) {
        self.keys += 1;
        values.retain(|value| value.expires_at_ms.is_none());
        // A put that failed on most replicas and was repeated can be its own sibling.
        values.sort_unstable();
        values.dedup();
        if !values.is_empty() {
            self.lasting_keys += 1;
            self.digest.add(&Entry::new(key, values));
        }
    }
}

impl<'a> TableFiller<'a> {
    pub(super) fn new(backups: &'a Backups, table: &'a TableSchema) -> Result<Self, BackupError> {
        Ok(Self { backups, clients: backups.clients()?, table, binding: TableBinding::of(table) })
    }

    /// Puts all entries of `source`. `reach` receives the current part and the number of parts.
    pub(super) async fn put_all(
        &self,
        mut source: Box<dyn Entries>,
        is_resumed: bool,
        progress: &Progress,
        reach: impl Fn(usize, usize),
    ) -> Result<Content, BackupError> {
        let mut content = Content::default();
        loop {
            let (entries, returned) = self.backups.blocking(move || (gather(source.as_mut()), source)).await?;
            source = returned;
            let (entries, is_last) = entries?;
            for batch in entries.chunks(BATCH_ENTRIES) {
                let mut values = Vec::with_capacity(batch.len());
                for entry in batch {
                    let restored: Vec<SavedValue> = entry.values().iter().map(|value| self.restored(value)).collect();
                    values.extend(restored.iter().map(|value| (entry.key.clone(), value.clone())));
                    content.add(entry.key.clone(), restored);
                }
                for wave in waves(&values) {
                    self.put(wave, is_resumed).await?;
                }
                progress.add(batch.len() as u64);
            }
            let [part, parts] = source.parts();
            reach(part, parts);
            if is_last {
                return Ok(content);
            }
        }
    }

    /// A value keeps its own time to live, but not one that the original table's expiry gave it.
    fn restored(&self, value: &SavedValue) -> SavedValue {
        let attribute = self.table.unfinished_restore().and_then(|restore| restore.ttl_attribute.as_deref());
        let is_of_table = |at_ms: &u64| {
            attribute.is_some_and(|attribute| {
                Item::from_bytes(&value.item).is_ok_and(|item| is_hidden_by(&item, attribute, *at_ms))
            })
        };
        SavedValue { item: value.item.clone(), expires_at_ms: value.expires_at_ms.filter(|at_ms| !is_of_table(at_ms)) }
    }

    /// Puts values, each with its key, until all are acknowledged.
    async fn put(&self, mut values: Vec<(Bytes, SavedValue)>, mut may_be_there: bool) -> Result<(), BackupError> {
        let mut pauses = PAUSES.into_iter();
        loop {
            if may_be_there && self.table.conflict == Conflict::Siblings {
                values = self.missing(values).await?;
            }
            let now_ms = self.backups.now_ms();
            values.retain(|(_, value)| value.expires_at_ms.is_none_or(|at_ms| at_ms > now_ms));
            if values.is_empty() {
                return Ok(());
            }
            let put = |(_, value): &(Bytes, SavedValue)| {
                let (table, item) = (self.binding.to_string(), value.item.clone());
                let ttl_ms = value.expires_at_ms.map(|at_ms| at_ms - now_ms);
                Put { trace: TraceId::default(), table, item, context: None, ttl_ms, w: None, timeout_ms: None }
            };
            let (together, answers) = Together::gathered(values.iter().map(put).collect());
            self.clients.put.do_send(together);
            let answers = answers.await.map_err(|_| BackupError::Stopping)?;
            values = values
                .into_iter()
                .zip(&answers)
                .filter(|(_, answer)| answer.is_err())
                .map(|(value, _)| value)
                .collect();
            let Some(error) = answers.into_iter().find_map(Result::err) else { return Ok(()) };
            self.pause(pauses.next(), RestoreError::NotWritten { table: self.table.name.clone(), error }).await?;
            may_be_there = true;
        }
    }

    /// The values that the table lacks. Putting one of the others would make it its own sibling.
    async fn missing(&self, values: Vec<(Bytes, SavedValue)>) -> Result<Vec<(Bytes, SavedValue)>, BackupError> {
        let mut pauses = PAUSES.into_iter();
        let get = |(key, _): &(Bytes, SavedValue)| {
            let (table, r) = (self.binding.to_string(), Some(self.overlapping_r()));
            Get { trace: TraceId::default(), table, key: key.clone(), r, timeout_ms: None }
        };
        let replies = loop {
            if values.is_empty() {
                break Vec::new();
            }
            let (together, answers) = Together::gathered(values.iter().map(get).collect());
            self.clients.get.do_send(together);
            match answers.await.map_err(|_| BackupError::Stopping)?.into_iter().collect::<Result<Vec<_>, _>>() {
                Ok(replies) => break replies,
                Err(error) => {
                    self.pause(pauses.next(), RestoreError::NotRead { table: self.table.name.clone(), error }).await?;
                }
            }
        };
        let pairs = values.into_iter().zip(replies);
        let missing = pairs.filter(|((_, value), reply)| {
            reply.versions.iter().all(|version| version.value.as_ref() != Some(&value.item))
        });
        Ok(missing.map(|(value, _)| value).collect())
    }

    pub(super) async fn require_empty(&self) -> Result<(), BackupError> {
        let mut cursor = None;
        loop {
            let ScanReply { items, next } = self.scan(cursor, 1).await?;
            if !items.is_empty() {
                return Err(RestoreError::NotEmpty { table: self.table.name.clone() }.into());
            }
            let Some(next) = next else { return Ok(()) };
            cursor = Some(next);
        }
    }

    pub(super) async fn compare_with(&self, written: &Content) -> Result<(), BackupError> {
        let (mut found, mut cursor, table) = (Content::default(), None, &self.table.name);
        let saved =
            |version: &Version| Some(SavedValue { item: version.value.clone()?, expires_at_ms: version.expires_at_ms });
        loop {
            let ScanReply { items, next } = self.scan(cursor, PAGE_ITEMS).await?;
            for versions in items {
                let values: Vec<SavedValue> = versions.iter().filter_map(saved).collect();
                let Some(Ok(item)) = values.first().map(|value| Item::from_bytes(&value.item)) else { continue };
                let key = self.table.key_of(&item).map_err(|_| RestoreError::NotAnItem { table: table.clone() })?;
                found.add(key.to_bytes(), values);
            }
            let Some(next) = next else { break };
            cursor = Some(next);
        }
        if (found.lasting_keys, &found.digest) == (written.lasting_keys, &written.digest) {
            return Ok(());
        }
        Err(RestoreError::Differs { table: table.clone(), found: found.lasting_keys, put: written.lasting_keys }.into())
    }

    async fn scan(&self, cursor: Option<ScanCursor>, limit: u32) -> Result<ScanReply, BackupError> {
        let mut pauses = PAUSES.into_iter();
        loop {
            let (table, cursor, r) = (self.binding.to_string(), cursor.clone(), Some(self.overlapping_r()));
            let scan = Scan { trace: TraceId::default(), table, cursor, until: None, limit, r, timeout_ms: None };
            match self.clients.scan.send(scan).await? {
                Ok(reply) => return Ok(reply),
                Err(error) => {
                    self.pause(pauses.next(), RestoreError::NotRead { table: self.table.name.clone(), error }).await?;
                }
            }
        }
    }

    /// The read quorum that overlaps every write quorum.
    fn overlapping_r(&self) -> u8 {
        let view = self.backups.view();
        view.quorum_for(view.table(self.table.name.as_str())).meeting()
    }

    /// Waits before another try. It fails if no pause is left, or this run has lost the table.
    async fn pause(&self, pause: Option<Duration>, error: RestoreError) -> Result<(), RestoreError> {
        if !self.backups.view().table(self.table.name.as_str()).is_some_and(|table| self.binding.holds_for(table)) {
            return Err(RestoreError::Lost { table: self.table.name.clone() });
        }
        sleep(pause.ok_or(error)?).await;
        Ok(())
    }
}

/// Returns the next entries, and whether they are the last.
fn gather(source: &mut dyn Entries) -> Result<(Vec<Entry>, bool), FolderError> {
    let mut gathered = Vec::new();
    let mut bytes = 0;
    while gathered.len() < BATCH_ENTRIES && bytes < GATHERED_BYTES {
        let Some(entries) = source.next_entries()? else { return Ok((gathered, true)) };
        bytes += entries.iter().flat_map(Entry::values).map(|value| value.item.len()).sum::<usize>();
        gathered.extend(entries);
    }
    Ok((gathered, false))
}

/// Divides values, each with its key, into groups that may be put at once.
fn waves(values: &[(Bytes, SavedValue)]) -> Vec<Vec<(Bytes, SavedValue)>> {
    let mut waves = Vec::new();
    let mut wave = Vec::new();
    let mut wave_bytes = 0;
    for siblings in values.chunk_by(|(one, _), (other, _)| one == other) {
        // Each put carries and rewrites all siblings of its key.
        let text = siblings.iter().map(|(_, value)| value.item.len()).sum();
        for (key, value) in siblings {
            let bytes = Footprint { text, ..Footprint::of_encoded(&value.item) }.in_flight();
            if wave_bytes + bytes > IN_FLIGHT_BYTES && !wave.is_empty() {
                waves.push(std::mem::take(&mut wave));
                wave_bytes = 0;
            }
            wave_bytes += bytes;
            wave.push((key.clone(), value.clone()));
        }
    }
    waves.push(wave);
    waves
}
