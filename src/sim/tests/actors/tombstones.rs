//! A tombstone goes when nothing that it deleted is left, and not before.

use std::time::Duration;

use bytes::Bytes;
use slipring_dynamo::meta_keys::SWEEP_MARKS;
use slipring_dynamo::record_key::RecordKey;
use slipring_dynamo::tombstones::collection::Kept;
use slipring_dynamo::tombstones::garbage_list::GARBAGE_PREFIX;
use slipring_item::{TableName, TableSchema};
use slipring_messages::backup::DeleteNothing;
use slipring_messages::garbage::DescribeTombstones;
use slipring_messages::replica::Slot;
use slipring_metadata::TableChange;
use slipring_storage::{Batch, Persist, ScanRange, Space, Storage as _};

use super::{KEY, cluster, delete, encoded, get, item, name, put, run};
use crate::{Plan, Scene};

/// The time between the two questions about a tombstone.
const SETTLING_TIME: Duration = Duration::from_secs(28);

/// A walk begins every five seconds, and takes the settling time.
const TWO_WALKS: Duration = Duration::from_secs(2 * (5 + 28 + 2));

fn collecting(nodes: usize) -> Plan {
    Plan { tombstones_min_age_s: 5, ..cluster(nodes) }
}

/// Anti-entropy keeps trees, which the end of each script compares with the records.
fn collecting_and_comparing(nodes: usize) -> Plan {
    Plan { compared_every_s: Some(5), ..collecting(nodes) }
}

async fn leave_a_tombstone(scene: &mut Scene) {
    scene.write(0, put(KEY, "old")).await.unwrap();
    scene.remove(0, delete(KEY)).await;
    scene.wait(Duration::from_secs(1)).await;
}

/// Why the key's first primary keeps tombstones.
async fn reasons(scene: &Scene) -> Vec<Kept> {
    let report = scene.operate(scene.placement(KEY).0[0], DescribeTombstones).await;
    report.kept.into_iter().map(|row| row.why).collect()
}

fn meta_keys(scene: &Scene, node: usize, prefix: &'static [u8]) -> Vec<Bytes> {
    let page = scene.cluster.disk(node).storage.scan(Space::Meta, ScanRange::prefix(prefix), usize::MAX).unwrap();
    page.entries.into_iter().map(|(key, _)| key).collect()
}

fn erase_everywhere(scene: &Scene, prefix: &'static [u8]) {
    for node in scene.members() {
        let mut batch = Batch::default();
        meta_keys(scene, node, prefix).into_iter().for_each(|key| batch.delete(Space::Meta, key));
        scene.cluster.disk(node).storage.commit(&batch, Persist::Sync).unwrap();
    }
}

/// Does to the shards of these nodes what a backup does while it takes its snapshots.
async fn suspend_deletions(scene: &Scene, nodes: &[usize], is_suspended: bool) {
    for node in nodes {
        scene.cluster.actors(*node).shard.send(DeleteNothing(is_suspended)).await.unwrap().unwrap();
    }
}

#[test]
fn a_tombstone_that_all_replicas_hold_goes_and_the_key_begins_anew() {
    run(&collecting_and_comparing(5), async |scene| {
        leave_a_tombstone(scene).await;
        scene.wait(SETTLING_TIME).await;
        assert_eq!(scene.holders(KEY), 3, "the members are asked twice");
        scene.wait(TWO_WALKS).await;
        assert_eq!(scene.holders(KEY), 0);
        assert!((0..5).all(|node| meta_keys(scene, node, GARBAGE_PREFIX).is_empty()));
        let report = scene.operate(scene.placement(KEY).0[0], DescribeTombstones).await;
        assert_eq!((report.collected, report.kept), (1, Vec::new()));

        scene.write(1, put(KEY, "new")).await.unwrap();
        assert_eq!(scene.read(2, get(KEY, 3)).await.unwrap(), ["new"]);
    });
}

#[test]
fn a_young_tombstone_stays() {
    run(&cluster(3), async |scene| {
        leave_a_tombstone(scene).await;
        scene.wait(TWO_WALKS).await;
        assert_eq!((reasons(scene).await, scene.holders(KEY)), (vec![Kept::Young], 3));
    });
}

/// Even a member that stores nothing of the partition may keep a hint of it.
#[test]
fn a_tombstone_stays_while_any_member_is_down() {
    run(&collecting(4), async |scene| {
        leave_a_tombstone(scene).await;
        let (_, others) = scene.placement(KEY);
        scene.take_down(&others).await;
        scene.wait(TWO_WALKS).await;
        assert_eq!((reasons(scene).await, scene.holders(KEY)), (vec![Kept::Unknown(name(others[0]))], 3));
        scene.restart(&others).await;
        scene.wait(TWO_WALKS).await;
        assert_eq!(scene.holders(KEY), 0);
    });
}

#[test]
fn a_tombstone_stays_while_a_replica_holds_what_it_deleted() {
    run(&collecting(3), async |scene| {
        let behind = scene.placement(KEY).0[2];
        scene.write(behind, put(KEY, "old")).await.unwrap();
        scene.copy_disk(behind);
        scene.remove(behind, delete(KEY)).await;
        scene.roll_back(behind).await;
        scene.wait(TWO_WALKS).await;
        assert_eq!((reasons(scene).await, scene.holders(KEY)), (vec![Kept::Differs(name(behind))], 3));
        assert_eq!(scene.read(0, get(KEY, 3)).await.unwrap(), [""; 0]);
        scene.wait(TWO_WALKS).await;
        assert_eq!(scene.holders(KEY), 0, "the read has repaired the replica");
    });
}

/// The hint may hold a version from before the delete, and only its keeper knows.
#[test]
fn a_tombstone_stays_while_any_member_keeps_a_hint_of_the_key() {
    run(&collecting(4), async |scene| {
        let (primaries, keeper) = scene.placement(KEY);
        scene.take_down(&primaries[2..]).await;
        scene.write(primaries[0], put(KEY, "old")).await.unwrap();
        scene.part(&keeper, &primaries[2..]);
        scene.restart(&primaries[2..]).await;
        scene.remove(primaries[0], delete(KEY)).await;
        scene.wait(TWO_WALKS).await;
        assert_eq!((reasons(scene).await, scene.holders(KEY)), (vec![Kept::Hinted(name(keeper[0]))], 3));
        scene.heal();
        scene.wait(TWO_WALKS * 2).await;
        assert_eq!(scene.holders(KEY), 0);
    });
}

/// The member may have taken a hint of the key while it was out of sight.
#[test]
fn the_settling_time_starts_anew_when_a_member_was_away() {
    run(&collecting(4), async |scene| {
        leave_a_tombstone(scene).await;
        let (primaries, others) = scene.placement(KEY);
        scene.wait(Duration::from_secs(15)).await;
        scene.refuse(primaries[0], others[0]);
        scene.wait(Duration::from_secs(1)).await;
        scene.heal();
        scene.wait(Duration::from_secs(1)).await;
        assert_eq!(reasons(scene).await, [Kept::Settling], "the walk gives up at once");
        scene.wait(SETTLING_TIME).await;
        assert_eq!(scene.holders(KEY), 3);
        scene.wait(TWO_WALKS).await;
        assert_eq!(scene.holders(KEY), 0);
    });
}

/// A deletion that the disk refuses leaves the record and its digest. The other replicas get the
/// tombstone back, and all begin again.
#[test]
fn a_full_disk_keeps_a_tombstone_until_it_has_room() {
    run(&collecting_and_comparing(3), async |scene| {
        leave_a_tombstone(scene).await;
        let full = scene.placement(KEY).0[1];
        scene.cluster.disk(full).storage.exhaust();
        scene.wait(TWO_WALKS).await;
        assert!(scene.holds(full, KEY));
        scene.fill_disk(full, false);
        scene.wait(TWO_WALKS * 2).await;
        assert_eq!(scene.holders(KEY), 0);
        assert_eq!(scene.counted(|metrics| metrics.repair.leaves_corrected.get()), 0, "no audit found a wrong tree");
    });
}

/// Releases before the garbage list left such tombstones, and no mark of a sweep.
#[test]
fn a_sweep_finds_tombstones_that_no_list_names() {
    run(&collecting(3), async |scene| {
        leave_a_tombstone(scene).await;
        erase_everywhere(scene, GARBAGE_PREFIX);
        scene.wait(TWO_WALKS).await;
        assert_eq!(scene.holders(KEY), 3);
        erase_everywhere(scene, SWEEP_MARKS);
        scene.restart(&[0, 1, 2]).await;
        scene.wait(TWO_WALKS).await;
        assert_eq!(scene.holders(KEY), 0);
    });
}

/// An entry may outlive its tombstone if the disk has refused a write in between.
#[test]
fn an_outdated_entry_of_the_garbage_list_deletes_nothing() {
    run(&collecting(3), async |scene| {
        leave_a_tombstone(scene).await;
        let first = scene.placement(KEY).0[0];
        let entry = meta_keys(scene, first, GARBAGE_PREFIX).remove(0);
        scene.write(first, put(KEY, "new")).await.unwrap();
        assert_eq!(meta_keys(scene, first, GARBAGE_PREFIX), [""; 0]);
        let mut batch = Batch::default();
        batch.put(Space::Meta, entry, Bytes::new());
        scene.cluster.disk(first).storage.commit(&batch, Persist::Sync).unwrap();
        scene.wait(TWO_WALKS).await;
        assert_eq!(scene.holders(KEY), 3);
        assert_eq!(scene.read(1, get(KEY, 3)).await.unwrap(), ["new"]);
        assert_eq!(meta_keys(scene, first, GARBAGE_PREFIX), [""; 0]);
    });
}

/// A coordinator may not have heard that a table was dropped when its records are already gone.
#[test]
fn a_write_after_the_sweep_of_a_dropped_table_is_swept_too() {
    run(&collecting(3), async |scene| {
        let table = TableName::new("orders").unwrap();
        scene.change_tables(TableChange::Create(TableSchema { name: table.clone(), ..TableSchema::kv() })).await;
        let schema = scene.stage.table("orders").unwrap();
        let record = RecordKey::new(scene.record(KEY).partition(), &schema.storage_name(), &encoded(KEY));
        scene.change_tables(TableChange::Drop { table }).await;
        scene.wait(TWO_WALKS).await;

        scene.plant(0, record.clone(), Slot::Own, item(KEY, "late").to_bytes()).await;
        let storage = scene.cluster.disk(0).storage.clone();
        assert!(storage.get(Space::Records, record.as_bytes()).unwrap().is_some());
        scene.wait(TWO_WALKS).await;
        assert_eq!(storage.get(Space::Records, record.as_bytes()).unwrap(), None);
    });
}

/// A copy could be gone from one node before its snapshot, and reach another after its snapshot.
#[test]
fn tombstones_stay_while_a_backup_takes_its_snapshots() {
    run(&collecting(3), async |scene| {
        leave_a_tombstone(scene).await;
        for (is_suspended, holders) in [(true, 3), (false, 0)] {
            suspend_deletions(scene, &[0, 1, 2], is_suspended).await;
            scene.wait(TWO_WALKS).await;
            assert_eq!(scene.holders(KEY), holders);
        }
    });
}

#[test]
fn delivered_hints_stay_while_a_backup_takes_its_snapshots() {
    run(&cluster(4), async |scene| {
        let (primaries, keeper) = scene.placement(KEY);
        scene.take_down(&primaries[2..]).await;
        scene.write(primaries[0], put(KEY, "v")).await.unwrap();
        suspend_deletions(scene, &keeper, true).await;
        scene.restart(&primaries[2..]).await;
        assert_eq!((scene.holders(KEY), scene.hints(&keeper).await), (3, 1));
        suspend_deletions(scene, &keeper, false).await;
        scene.settle().await;
        assert_eq!(scene.hints(&keeper).await, 0);
    });
}
