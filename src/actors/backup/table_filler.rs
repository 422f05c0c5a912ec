//! Writes the entries of a source into a table, from where an earlier run has stopped.
//!
//! ```text
//!   read and digest ──▶ batches in flight ──▶ pages, or else puts ──▶ save the progress, in order
//! ```
//!
//! A source lets its partitions take turns, so the batches in flight keep several of them busy.

use std::pin::pin;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use slipring_backup::{
    Batches, Content, Entries, Entry, EntryBatch, FolderError, Layout, Position, RestoreProgress, SavedValue,
};
use slipring_dynamo::pacing::{Job, Spent};
use slipring_dynamo::stats::Count;
use slipring_item::Conflict;
use slipring_item::expiry::is_stamp;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::error::BackupError;
use super::gauge::{Size, Tally, count_of};
use super::page_writer::PageWriter;
use super::saved_progress;
use super::table_client::TableClient;
use super::tasks::Progress;

/// The size of a batch. A shard stores a page in one step, for which its clients wait.
const BATCH_BYTES: usize = 256 << 10;

/// The size of the batches in flight, unless one alone is larger.
const IN_FLIGHT_BYTES: usize = 4 << 20;

const IN_FLIGHT_BATCHES: usize = IN_FLIGHT_BYTES / BATCH_BYTES;

/// An import reports its progress after this many entries.
const ENTRIES_PER_REPORT: usize = 256;

/// What a table is restored from. It has been checked for damage.
pub(super) struct Source {
    pub(super) entries: Box<dyn Entries>,
    pub(super) layout: Layout,
    pub(super) size: Size,
}

/// A batch as the table is to hold it.
struct Prepared {
    batch: EntryBatch,
    content: Content,
}

impl Prepared {
    fn spent(&self) -> Spent {
        let bytes = self.batch.entries.iter().map(Entry::bytes).sum::<usize>() as u64;
        Spent { records: self.content.keys, bytes }
    }
}

/// Writes all entries after the `saved` position. `reach` receives the work done and all work.
pub(super) async fn fill(
    client: &TableClient<'_>,
    source: Source,
    saved: &mut RestoreProgress,
    is_resumed: bool,
    progress: &Progress,
    reach: impl Fn(u64, u64),
) -> Result<(), BackupError> {
    let Source { entries, layout, size } = source;
    saved.read_from(layout);
    let mut tally = Tally::new(size, saved.stored().keys);
    let show = |saved: &RestoreProgress| match size.keys() {
        Some(keys) => reach(saved.stored().keys, keys),
        None => reach(saved.position().part as u64, layout.parts as u64),
    };
    progress.add(saved.stored().keys);
    show(saved);

    // No page can replace a wrong value.
    let pages =
        PageWriter::new(client.backups, &client.clients, client.table, layout).filter(|_| !saved.has_differed());
    let room = Semaphore::new(IN_FLIGHT_BYTES);
    let throttle = client.backups.throttle();
    let read = async |batches| {
        let began = Instant::now();
        let Some((prepared, batches)) = prepare(client, batches, BATCH_BYTES).await? else { return Ok(None) };
        throttle.pay(Job::Restore, began, prepared.spent()).await;
        let permit = room.acquire_many(prepared.batch.bytes.min(IN_FLIGHT_BYTES) as u32).await;
        Ok::<_, BackupError>(Some(((prepared, permit), batches)))
    };
    let write = async |(Prepared { batch, content }, _permit)| {
        let count = count_of(&batch.entries);
        let left = match &pages {
            Some(pages) => pages.store(batch.entries).await,
            None => batch.entries,
        };
        // Puts do not pay for their time. The pacer takes them for clients, and they would yield to
        // themselves.
        client.put(&left, is_resumed).await?;
        Ok((batch.end, content, count))
    };
    let batches = stream::try_unfold(Batches::new(entries, saved.position()), read);
    let written = batches.map_ok(write).try_buffered(IN_FLIGHT_BATCHES);
    let mut written = pin!(written.ready_chunks(IN_FLIGHT_BATCHES));
    while let Some(outcomes) = written.next().await {
        let keys_before = saved.stored().keys;
        let recorded = record(saved, &mut tally, outcomes);
        saved_progress::save(client.backups, client.table, saved).await;
        progress.add(saved.stored().keys - keys_before);
        show(saved);
        progress.gauge.show_writing(&client.table.name, tally.standing([saved.position().part, layout.parts]));
        recorded?;
    }
    progress.gauge.clear();
    reach(1, 1);
    Ok(())
}

/// Records the batches up to the first one that has failed.
fn record(
    saved: &mut RestoreProgress,
    tally: &mut Tally,
    outcomes: Vec<Result<(Position, Content, Count), BackupError>>,
) -> Result<(), BackupError> {
    for outcome in outcomes {
        let (end, content, count) = outcome?;
        tally.add(count);
        saved.store(end, content);
    }
    Ok(())
}

/// Puts the entries of an import after the `saved` position. Its files may hold a key twice, so
/// only one batch is in flight.
pub(super) async fn fill_in_order(
    client: &TableClient<'_>,
    source: Source,
    saved: &mut RestoreProgress,
    is_resumed: bool,
    progress: &Progress,
) -> Result<(), BackupError> {
    saved.read_from(source.layout);
    let advance = |entries: u64| {
        progress.add(entries);
        progress.reach_in_table(0, 1, progress.now().items, source.size.keys().unwrap_or_default());
    };
    advance(saved.stored().keys);
    let mut tally = Tally::new(source.size, saved.stored().keys);
    let throttle = client.backups.throttle();
    let mut batches = Batches::new(source.entries, saved.position());
    loop {
        let began = Instant::now();
        let Some((prepared, rest)) = prepare(client, batches, IN_FLIGHT_BYTES).await? else { return Ok(()) };
        throttle.pay(Job::Restore, began, prepared.spent()).await;
        for entries in prepared.batch.entries.chunks(ENTRIES_PER_REPORT) {
            client.put(entries, is_resumed).await?;
            advance(entries.len() as u64);
            tally.add(count_of(entries));
            let parts = [saved.position().part, source.layout.parts];
            progress.gauge.show_writing(&client.table.name, tally.standing(parts));
        }
        saved.store(prepared.batch.end, prepared.content);
        saved_progress::save(client.backups, client.table, saved).await;
        batches = rest;
    }
}

/// Reads the next batch on another thread.
async fn prepare(
    client: &TableClient<'_>,
    mut batches: Batches,
    bytes: usize,
) -> Result<Option<(Prepared, Batches)>, BackupError> {
    let may_have_stamps = client.table.conflict == Conflict::Lww;
    let read = move || {
        let Some(mut batch) = batches.next_batch(bytes)? else { return Ok(None) };
        let mut content = Content::default();
        for entry in &mut batch.entries {
            if may_have_stamps {
                forget_stamps(entry);
            }
            content.add(entry);
        }
        Ok::<_, FolderError>(Some((Prepared { batch, content }, batches)))
    };
    Ok(client.backups.blocking(read).await??)
}

/// A value keeps its own time to live, but not one that the original table's expiry gave it.
fn forget_stamps(entry: &mut Entry) {
    if entry.values().iter().all(|value| value.expires_at_ms.is_none()) {
        return;
    }
    let restored = |SavedValue { item, expires_at_ms }: &SavedValue| SavedValue {
        item: item.clone(),
        expires_at_ms: expires_at_ms.filter(|at_ms| !is_stamp(item, *at_ms)),
    };
    *entry = Entry::new(entry.key.clone(), entry.values().iter().map(restored).collect());
}
