//! A restore goes on from where it was after a node has died, and leaves every item on every
//! replica.

use std::assert_matches;
use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use slipring_dynamo::record_key::RecordKey;
use slipring_dynamo::versions::hlc::HlcTime;
use slipring_dynamo::versions::version::{Dot, ReplicaId};
use slipring_item::{Conflict, Item, Mode, TableBinding, TableName, TableSchema};
use slipring_messages::TraceId;
use slipring_messages::backup::{BackupTask, DescribeBackupTask, StartBackupTask};
use slipring_messages::client::{Delete, Get, Put, Scan};
use slipring_messages::progress::DescribeProgress;
use slipring_messages::replica::{ANY_EPOCH, ReadReplica, Slot};
use slipring_messages::restore::{RestorePage, RestoredItem};
use slipring_metadata::TableChange;
use tempfile::TempDir;
use tokio::time::{Instant, sleep};

use super::backup_manager::{ARCHIVE_ROUND, back_up, run_task, with_a_backup_folder};
use super::{KEY, delete, get, item, key, put, run, strict_cluster};
use crate::{Plan, Scene};

const ORIGINAL: &str = "original";
const COPY: &str = "copy";

/// The items are three times as large as what a restore has in flight.
const ITEMS: u64 = 240;
const ITEM_BYTES: usize = 50_000;

/// The number of the restore's first task, which node 0 runs.
const TASK: u64 = 9;

const FAR_FUTURE_MS: u64 = 1 << 43;

/// No anti-entropy can make up for an item that the restore has not brought to a replica.
fn plan() -> Plan {
    Plan { hints_max_bytes: 1 << 30, ..strict_cluster(3) }
}

fn value(number: u64) -> String {
    number.to_string().repeat(ITEM_BYTES)[..ITEM_BYTES].to_owned()
}

fn items() -> impl Iterator<Item = Item> {
    (0..ITEMS).map(|number| item(&key(number as usize), &value(number)))
}

fn from_the_backup() -> BackupTask {
    let tables = vec![[ORIGINAL.to_owned(), COPY.to_owned()]];
    BackupTask::Restore { name: "nightly".to_owned(), tables, settings: None, left_out: Vec::new() }
}

fn from_the_archive() -> BackupTask {
    let table = ORIGINAL.to_owned();
    BackupTask::RestoreTime { table, at_ms: None, target: COPY.to_owned(), settings: None, left_out: Vec::new() }
}

impl Scene {
    /// Creates the original, fills it, and backs it up.
    async fn prepare_original(&mut self, mode: Mode) -> TempDir {
        let folder = with_a_backup_folder(self).await;
        let schema = TableSchema { name: TableName::new(ORIGINAL).unwrap(), ..TableSchema::kv() };
        let schema = match mode {
            Mode::Leader => schema.with_leader(),
            Mode::Lww => TableSchema { conflict: Conflict::Lww, ..schema },
            Mode::Siblings => schema,
        };
        self.change_tables(TableChange::Create(schema)).await;
        for item in items() {
            self.write(0, Put { table: ORIGINAL.to_owned(), item: item.to_bytes(), ..put("unused", "") })
                .await
                .unwrap();
        }
        run_task(self, 1, back_up()).await;
        folder
    }

    async fn slow_down_restores(&mut self) {
        self.reconfigure(|config| config.backup.bytes_per_s = 1 << 20).await;
    }

    /// Starts a restore, and returns how many items it has saved once those are at least a third.
    async fn restore_a_third(&self, task: BackupTask) -> u64 {
        let manager = self.cluster.actors(0).handles.backups;
        manager.start.send(StartBackupTask { number: TASK, task }).await.unwrap().unwrap();
        loop {
            let progress = manager.describe.send(DescribeBackupTask { number: TASK }).await.unwrap().unwrap().unwrap();
            assert!(progress.ended.is_none() && progress.items < ITEMS, "{progress:?}");
            if progress.items >= ITEMS / 3 {
                return progress.items;
            }
            sleep(Duration::from_millis(1)).await;
        }
    }

    fn copy(&self) -> TableSchema {
        self.cluster.actors(0).handles.views.borrow().table(COPY).unwrap().clone()
    }

    async fn wait_until_restored(&mut self) {
        let began = Instant::now();
        while self.copy().settings.later.is_restoring {
            assert!(began.elapsed() < Duration::from_secs(600), "{:?}", self.copy().unfinished_restore());
            self.wait(Duration::from_secs(1)).await;
        }
        assert_eq!(self.copy().settings.later.restore.unwrap().items, Some(ITEMS));
    }

    /// How many items the present process of node 0 has sent in pages, and how many it has put.
    fn restored_items(&self) -> [u64; 2] {
        let metrics = &self.cluster.metrics(0).backups;
        [metrics.paged_items.get(), metrics.put_items.get()]
    }

    fn expected_records(&self) -> BTreeMap<RecordKey, Bytes> {
        let copy = self.copy();
        let record_key = |item: &Item| RecordKey::of_item(self.cluster.ring(), &copy, &copy.key_of(item).unwrap());
        items().map(|item| (record_key(&item), item.to_bytes())).collect()
    }

    /// Asserts that a scan finds exactly the original's items, and that each replica has them all.
    async fn assert_complete(&mut self) {
        self.settle().await;
        let mut found = Vec::new();
        let table = COPY.to_owned();
        let mut scan =
            Scan { trace: TraceId(1), table, cursor: None, until: None, limit: 20, r: None, timeout_ms: None };
        loop {
            let page = self.cluster.actors(0).handles.scan.send(scan.clone()).await.unwrap().unwrap();
            found.extend(page.items.into_iter().flatten().filter_map(|version| version.value));
            scan.cursor = page.next;
            if scan.cursor.is_none() {
                break;
            }
        }
        let expected = self.expected_records();
        assert!(found.iter().eq(expected.values()), "the scan has found {} values", found.len());
        for (key, item) in expected {
            for node in self.cluster.primaries(key.partition()) {
                let key = key.clone();
                let read = ReadReplica {
                    trace: TraceId(1),
                    epoch: ANY_EPOCH,
                    key,
                    slot: Slot::Own,
                    binds: false,
                    is_for_repair: false,
                };
                let held = self.ask_shard(node, read.clone()).await.unwrap();
                assert!(held.visible(0).any(|version| version.value.as_ref() == Some(&item)), "n{node} lacks {read:?}");
            }
        }
    }

    /// Kills node 0 during a restore, and asserts that it then writes only what it had not saved.
    async fn assert_resumes(&mut self, task: BackupTask) {
        let saved = self.restore_a_third(task).await;
        self.restart(&[0]).await;
        self.wait_until_restored().await;
        let written: u64 = self.restored_items().iter().sum();
        assert!((1..=ITEMS - saved).contains(&written), "{written} items were written after {saved}");
        self.assert_complete().await;
    }
}

#[test]
fn a_restore_goes_on_from_where_its_node_was_killed() {
    for mode in [Mode::Leader, Mode::Siblings] {
        run(&plan(), async |scene| {
            let _folder = scene.prepare_original(mode).await;
            scene.assert_resumes(from_the_backup()).await;
        });
    }
}

#[test]
fn a_point_in_time_restore_goes_on_from_where_its_node_was_killed() {
    run(&plan(), async |scene| {
        let _folder = scene.prepare_original(Mode::Lww).await;
        run_task(scene, 2, BackupTask::Archive { table: ORIGINAL.to_owned(), days: Some(1) }).await;
        scene.wait(ARCHIVE_ROUND).await;
        scene.assert_resumes(from_the_archive()).await;
    });
}

#[test]
fn a_replica_that_is_killed_during_a_restore_gets_the_rest_from_its_leaders() {
    run(&plan(), async |scene| {
        let _folder = scene.prepare_original(Mode::Leader).await;
        let saved = scene.restore_a_third(from_the_backup()).await;
        scene.crash(1).await;
        scene.wait_until_restored().await;
        let [paged, put] = scene.restored_items();
        assert!(paged >= saved && put > 0 && paged + put == ITEMS, "{paged} were paged and {put} put");
        scene.restart(&[1]).await;
        scene.assert_complete().await;
    });
}

#[test]
fn a_restore_resumes_after_an_outage_of_two_replicas_that_outlasts_its_retries() {
    run(&plan(), async |scene| {
        let _folder = scene.prepare_original(Mode::Leader).await;
        scene.restore_a_third(from_the_backup()).await;
        scene.take_down(&[1, 2]).await;
        scene.wait(Duration::from_secs(120)).await;
        let progress = scene.operate(0, DescribeBackupTask { number: TASK }).await.unwrap();
        assert_matches!(progress.ended, Some(Err(_)), "{progress:?}");
        let before: u64 = scene.restored_items().iter().sum();
        scene.restart(&[1, 2]).await;
        scene.wait_until_restored().await;
        assert_eq!(scene.restored_items().iter().sum::<u64>() - before, ITEMS - progress.items);
        scene.assert_complete().await;
    });
}

#[test]
fn a_restore_starts_over_if_an_item_of_an_earlier_run_has_gone() {
    run(&plan(), async |scene| {
        let _folder = scene.prepare_original(Mode::Lww).await;
        scene.slow_down_restores().await;
        scene.restore_a_third(from_the_backup()).await;
        let (first, _) = scene.expected_records().pop_first().unwrap();
        let table = TableBinding::of(&scene.copy()).to_string();
        scene.remove(0, Delete { table, key: first.item_key(), ..delete("unused") }).await;
        scene.restart(&[0]).await;
        scene.wait_until_restored().await;
        let [_, put] = scene.restored_items();
        assert_eq!(put, ITEMS);
        scene.assert_complete().await;
    });
}

#[test]
fn every_member_shows_the_bytes_and_the_time_left_of_a_restore() {
    run(&plan(), async |scene| {
        let _folder = scene.prepare_original(Mode::Lww).await;
        scene.slow_down_restores().await;
        scene.restore_a_third(from_the_backup()).await;
        let progress = scene.operate(1, DescribeProgress::default()).await.of_restore(COPY).unwrap().progress;
        let total = progress.standing.total().unwrap();
        assert_eq!((total.items, total.bytes / 1_000_000), (ITEMS, 12));
        assert_matches!(progress.eta_s, Some(6..=12), "{progress:?}");
        scene.wait_until_restored().await;
        scene.wait(Duration::from_secs(2)).await;
        assert_eq!(scene.operate(1, DescribeProgress::default()).await.restores, []);
    });
}

#[test]
fn a_member_that_joins_during_a_restore_gets_its_items() {
    run(&Plan { spares: 1, compared_every_s: Some(600), ..plan() }, async |scene| {
        let _folder = scene.prepare_original(Mode::Leader).await;
        scene.slow_down_restores().await;
        scene.restore_a_third(from_the_backup()).await;
        assert!(scene.join(3).await);
        scene.wait_until_restored().await;
        scene.assert_complete().await;
    });
}

/// The leader has not seen the page, so it does not stamp its write above that one.
#[test]
fn a_write_outranks_a_page_from_a_fast_clock_that_only_one_follower_has_stored() {
    run(&plan(), async |scene| {
        let schema = TableSchema { name: TableName::new(COPY).unwrap(), ..TableSchema::kv() };
        scene.change_tables(TableChange::Create(schema.with_leader())).await;
        let copy = scene.copy();
        let left_behind = item(KEY, "left behind");
        let key = RecordKey::of_item(scene.cluster.ring(), &copy, &copy.key_of(&left_behind).unwrap());
        let follower = (scene.sequencer(KEY).unwrap() + 1) % 3;
        let replica = ReplicaId { directory: 1, epoch: 0 };
        let page = RestorePage {
            epoch: ANY_EPOCH,
            partition: key.partition(),
            dot: Dot { replica, time: HlcTime::from_unix_ms(FAR_FUTURE_MS) },
            items: vec![RestoredItem { key, item: left_behind.to_bytes(), expires_at_ms: None }],
        };
        scene.ask_shard(follower, page).await.unwrap();
        scene.write(0, Put { table: COPY.to_owned(), ..put(KEY, "new") }).await.unwrap();
        assert_eq!(scene.read(0, Get { table: COPY.to_owned(), ..get(KEY, 3) }).await.unwrap(), ["new"]);
    });
}
