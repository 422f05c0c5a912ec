//! Checks that archives, backups and streams keep up with the tables, and agree with them.

use std::collections::BTreeSet;

use rand::RngExt as _;
use slipring_client::CallError;
use slipring_item::{Item, StreamSettings, StreamView};
use slipring_messages::TraceId;
use slipring_messages::archive::ListArchives;
use slipring_messages::backup::BackupTask;
use slipring_messages::client::GetError;
use slipring_messages::streams::{ReadStream, StreamError, StreamPage, StreamStart};
use slipring_metadata::TableChange;

use super::application::TABLES;
use super::procedures::{COPYING_MAX, Operator, Progress, REACTION_MAX, ensure, table_name, within};
use crate::workloads::backup_tasks::{run_task, scan_table};
use crate::world::clock::BEGINNING_MS;

/// The table that has an archive and a stream.
const TABLE: &str = TABLES[0];

impl Operator<'_> {
    pub(super) async fn turn_archive_and_stream_on(&mut self) -> Progress {
        let settings = StreamSettings { view: StreamView::KeysOnly, shards: 1, created_ms: self.now_ms() };
        self.change_tables(TableChange::OpenStream { table: table_name(TABLE), settings }).await?;
        let task = BackupTask::Archive { table: TABLE.to_owned(), days: Some(1) };
        within(REACTION_MAX, async || self.run_task(0, task.clone()).await).await
    }

    fn now_ms(&self) -> u64 {
        BEGINNING_MS.unsigned_abs() + self.stage.trace.now_ms()
    }

    async fn run_task(&mut self, node: usize, task: BackupTask) -> Progress {
        run_task(self.stage, &mut self.rng, node, task).await.ok_or("the task has no end")?.map(drop)
    }

    pub(super) async fn back_up_through(&mut self, node: usize) -> Progress {
        let name = format!("backup{}", self.rng.random::<u32>());
        let task = BackupTask::Create { name, tables: TABLES.map(str::to_owned).into(), title: String::new() };
        self.run_task(node, task).await.map_err(|error| format!("n{node} takes no backup: {error}"))
    }

    /// Waits until the archive reaches the present, and returns its last time.
    pub(super) async fn archive_through(&mut self, node: usize) -> Progress<u64> {
        let now_ms = self.now_ms();
        let attempt = async || {
            let list = ListArchives { table: Some(TABLE.to_owned()), up_to_ms: Some(self.now_ms()) };
            let mut archives = self.ask(node, &list).await?.map_err(|error| error.to_string())??;
            let archive = archives.pop().ok_or("the table has no archive")?;
            let until_ms = archive.spans.last().map(|[_, until_ms]| *until_ms).filter(|until_ms| *until_ms >= now_ms);
            until_ms.ok_or_else(|| format!("the archive stays behind: {:?}", archive.problem))
        };
        within(COPYING_MAX, attempt).await
    }

    /// The clients must have stopped.
    pub(super) async fn expect_restore_to_equal_table(&mut self) -> Progress {
        self.rest().await;
        let node = self.pick(1)[0];
        let at_ms = Some(self.archive_through(node).await?);
        let (table, target) = (TABLE.to_owned(), "again".to_owned());
        self.run_task(node, BackupTask::RestoreTime { table, at_ms, target, settings: None, left_out: Vec::new() })
            .await?;
        let described = |items: Vec<Item>| items.iter().map(|item| format!("{item:?}")).collect::<BTreeSet<_>>();
        let present = described(scan_table(self.stage, &mut self.rng, node, TABLE).await?);
        let restored = described(scan_table(self.stage, &mut self.rng, node, "again").await?);
        let (lacking, surplus) = (&present - &restored, &restored - &present);
        ensure(present == restored, &format!("a restore to the last second lacks {lacking:?}, and adds {surplus:?}"))
    }

    /// Reads the whole stream. No number may have another record than before, and a reader whose
    /// last record is undone must get an error.
    pub(super) async fn check_stream(&mut self) -> Progress {
        let last_read = self.seen.keys().next_back().copied();
        let mut numbers = Vec::new();
        let mut start = StreamStart::Oldest;
        loop {
            let Some(page) = within(REACTION_MAX, async || self.read_stream(start).await).await? else {
                numbers.clear();
                start = StreamStart::Oldest;
                continue;
            };
            if page.records.is_empty() {
                break;
            }
            start = StreamStart::At(page.next);
            for record in page.records {
                numbers.push(record.number);
                if self.seen.insert(record.number, record.clone()).is_some_and(|earlier| earlier != record) {
                    self.stage.report(format!("the stream uses the number {} twice", record.number));
                }
            }
        }
        let is_undone = |number: &u64| numbers.binary_search(number).is_err_and(|earlier| earlier > 0);
        let Some(undone) = last_read.filter(is_undone) else { return Ok(()) };
        let page = within(REACTION_MAX, async || self.read_stream(StreamStart::At(undone + 1)).await).await?;
        if page.is_some() {
            self.stage.report(format!("a reader goes on after the undone record {undone}"));
        }
        Ok(())
    }

    /// Returns `None` if the place is trimmed, lost or undone.
    async fn read_stream(&mut self, start: StreamStart) -> Progress<Option<StreamPage>> {
        let table = self.stage.table(TABLE).ok_or("the table is gone")?;
        let known = self.stage.roster.newest();
        let (stream, _) = known.streams_of(table.id).next().ok_or("the stream is gone")?;
        let read = ReadStream { trace: TraceId::default(), stream: stream.id, shard: 0, start, limit: u32::MAX };
        let node = self.pick(1)[0];
        match self.ask(node, &read).await? {
            Ok(page) => Ok(Some(page)),
            Err(CallError::Refused(StreamError::Trimmed { .. } | StreamError::Read(GetError::InvalidKey { .. }))) => {
                Ok(None)
            }
            Err(error) => Err(format!("the stream cannot be read at {start:?}: {error}")),
        }
    }
}
