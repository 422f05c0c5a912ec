//! Defects that show in restored data.

use std::time::Duration;

use tempfile::TempDir;

use super::{provokes, single_copy_plan};
use crate::workloads::backups::BackupWorkload;
use crate::workloads::bank::BankWorkload;
use crate::workloads::point_in_time::PointInTimeWorkload;
use crate::workloads::table_model::TableModel;
use crate::{Defect, Delay, Plan, Scene};

pub(super) async fn restart_with_a_backup_folder(scene: &mut Scene) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    scene.cluster.configure(|config| {
        config.backup.directory = Some(folder.path().to_owned());
        config.backup.archive_interval_s = 8;
    });
    scene.cut_power().await;
    folder
}

/// Transfers find their accounts in the cache, so many fit between the slow reads of a backup.
#[test]
#[ignore = "slow"]
fn backups_for_which_each_node_has_its_own_instant() {
    let read_latency = Some(Delay { min_ms: 0, max_ms: 100 });
    let plan = Plan { read_latency, cache_bytes: 1 << 20, ..single_copy_plan(3) };
    provokes(Defect::InstantOfEachNode, "the money in backup", plan, async |scene| {
        let folder = restart_with_a_backup_folder(scene).await;
        let stage = scene.stage.clone();
        let plan = scene.plan.clone();
        let mut bank = BankWorkload::new(stage.clone(), &plan, scene.fork_rng());
        assert!(bank.open_accounts().await);
        let path = folder.path().to_owned();
        let mut backups = BackupWorkload::new(stage, &plan, path, TableModel::default(), scene.fork_rng());
        let backing_up = actix::spawn(async move {
            for _ in 0..20 {
                assert!(backups.back_up(0).await);
            }
        });
        while !backing_up.is_finished() {
            bank.move_money(1).await;
        }
        backing_up.await.unwrap();
    });
}

#[test]
fn archives_in_which_partitions_stay_behind() {
    provokes(Defect::PartitionsNotArchived, "the archived chronicle has", single_copy_plan(1), async |scene| {
        let folder = restart_with_a_backup_folder(scene).await;
        let path = folder.path().to_owned();
        let rng = scene.fork_rng();
        let workload = PointInTimeWorkload::new(scene.stage.clone(), &scene.plan, path, TableModel::default(), rng);
        let writing = actix::spawn(workload.work());
        scene.wait(Duration::from_secs(120)).await;
        scene.stage.over.set(true);
        writing.await.unwrap().conclude().await;
    });
}
