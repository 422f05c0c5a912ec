//! An index that a disk marks as built has an entry for every record on that disk.

use std::time::Duration;

use slipring_actors::node::built_on;
use slipring_item::{SettingChange, TableName};
use slipring_metadata::TableChange;

use super::{SLOW_DISK, assert_holds, plan, provokes};
use crate::workloads::index_changes::addition;
use crate::workloads::last_write_wins::{INDEX, TABLE};
use crate::{Defect, Plan, Scene};

async fn configure(scene: &mut Scene, changes: Vec<SettingChange>) {
    scene.change_tables(TableChange::Configure { table: TableName::new(TABLE).unwrap(), changes }).await;
}

#[test]
fn index_entries_that_are_written_after_their_records() {
    provokes(Defect::IndexOutsideTheBatch, "its index lacks", Plan { disk: SLOW_DISK, ..plan(3) }, async |scene| {
        let mut client = scene.page_client().await;
        let writing = actix::spawn(async move { client.put(0, 0).await });
        while !writing.is_finished() {
            scene.wait(Duration::from_millis(10)).await;
        }
    });
}

#[test]
fn an_index_that_comes_back_on_a_full_disk_does_not_count_as_built() {
    assert_holds(&plan(3), &async |scene| {
        let mut client = scene.page_client().await;
        scene.fill_disk(2, true);
        // A full disk takes deletes, but not in one batch with the mark of another index.
        configure(scene, vec![SettingChange::DropIndex(INDEX.to_owned()), addition("by-key", "key")]).await;
        scene.fill_disk(2, false);
        client.put(2, 0).await;
        scene.settle().await;
        scene.crash(2).await;
        configure(scene, vec![addition(INDEX, "shelf")]).await;
        scene.start(2);
        scene.settle().await;
        let metadata = scene.stage.roster.newest();
        let table = metadata.tables().iter().find(|table| table.name.as_str() == TABLE).unwrap();
        let built = built_on(&scene.cluster.disk(2).storage, 1).unwrap();
        assert_eq!(built.iter().filter(|owner| owner.table == table.id.0).count(), 2);
    });
}
