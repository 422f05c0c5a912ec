//! The archive of a single node, with a clock that the tests turn.

use std::sync::atomic::{AtomicU64, Ordering};

use super::super::scheduled::tests::node;
use super::*;
use crate::backup::archive::log_entry;
use crate::dynamo::record_key::RecordKey;
use crate::dynamo::ring::PartitionId;
use crate::dynamo::versions::siblings::Siblings;
use crate::messages::cluster::View;
use crate::storage::{Batch, Space};

const ARCHIVE: u64 = 7;
const DAY_MS: u64 = 86_400_000;

fn set_tables(backups: &Backups, tables: Vec<TableSchema>) {
    backups.view.replace(Arc::new(View { tables: Arc::new(tables), ..(*backups.view()).clone() }));
}

/// Turns on the archive of the node's only table.
async fn archive_table(backups: &Backups) {
    let mut table = TableSchema::kv();
    table.settings.later.archive = Some(Archiving { id: ARCHIVE, days: 35 });
    set_tables(backups, vec![table.clone()]);
    let (cluster, writer) = (backups.cluster(), backups.view().local.clone());
    let heading = Heading { cluster, table, writer, dropped_ms: None, timeline: Timeline::default() };
    Chain::create(&open_place(backups).await.unwrap().0, ARCHIVE, heading).unwrap();
}

async fn run_rounds(backups: &Backups, now_ms: &AtomicU64) -> ArchiveSummary {
    for _ in 0..3 {
        now_ms.fetch_add(1_000, Ordering::Relaxed);
        look(backups).await.unwrap();
    }
    list(backups, &ListArchives::default()).await.unwrap().remove(0)
}

#[actix::test]
async fn an_unfilled_replica_does_not_count_for_a_base() {
    let (folder, now_ms) = (tempfile::tempdir().unwrap(), Arc::new(AtomicU64::new(DAY_MS)));
    let backups = node(folder.path(), &now_ms, 1);
    backups.parts.unfilled.add_partitions([PartitionId(1)].into_iter());
    archive_table(&backups).await;
    let archive = run_rounds(&backups, &now_ms).await;
    assert!(archive.spans.is_empty() && archive.problem.unwrap().contains("not filled"));
    backups.parts.unfilled.remove_partition(PartitionId(1));
    assert_eq!(run_rounds(&backups, &now_ms).await.spans.len(), 1);
}

/// Archives a table, logs `entry`, and drops the table. The location comes back after `away_ms`.
async fn drop_while_away(entry: [bytes::Bytes; 2], away_ms: u64) -> (ArchiveSummary, u64) {
    let (folder, now_ms) = (tempfile::tempdir().unwrap(), Arc::new(AtomicU64::new(DAY_MS)));
    let backups = node(folder.path(), &now_ms, 1);
    archive_table(&backups).await;
    run_rounds(&backups, &now_ms).await;
    let ([key, value], mut batch) = (entry, Batch::default());
    batch.put(Space::Meta, key, value);
    backups.commit(batch).await.unwrap();
    set_tables(&backups, Vec::new());
    now_ms.fetch_add(away_ms, Ordering::Relaxed);
    own_log::tidy_up(&backups, &[ARCHIVE].into(), |_| false).await.unwrap();
    (run_rounds(&backups, &now_ms).await, backups.parts.metrics.backups.gaps.get())
}

const CHANGED_MS: u64 = DAY_MS + 10_000;

fn change() -> [bytes::Bytes; 2] {
    let key = RecordKey::new(PartitionId(0), "kv", b"a");
    log_entry::of_change(ARCHIVE, CHANGED_MS, [1, 0, 1], (&key, &Siblings::default()))
}

#[actix::test]
async fn the_last_changes_of_a_dropped_table_are_archived_days_later() {
    let (archive, gaps) = drop_while_away(change(), 3 * DAY_MS).await;
    assert!(archive.spans[0][1] > CHANGED_MS, "{archive:?}");
    assert_eq!((archive.problem, gaps), (None, 0));
}

#[actix::test]
async fn a_gap_is_shown_if_the_last_changes_had_to_be_deleted() {
    let (archive, gaps) = drop_while_away(change(), 36 * DAY_MS).await;
    assert!(archive.spans[0][1] < CHANGED_MS, "{archive:?}");
    assert!(archive.problem.unwrap().contains("a gap"));
    assert_eq!(gaps, 1);
}

#[actix::test]
async fn an_archive_that_was_turned_off_before_the_drop_has_no_gap() {
    let (archive, gaps) = drop_while_away([log_entry::end_key(ARCHIVE), bytes::Bytes::new()], DAY_MS).await;
    assert!(archive.spans[0][1] < CHANGED_MS, "{archive:?}");
    assert_eq!((archive.problem, gaps), (None, 0));
}
