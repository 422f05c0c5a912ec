//! Every member shows how many bytes a move, a refill, a drop or an import has left, and when it
//! will end.

use std::ops::Range;
use std::time::Duration;

use serde_json::json;
use slipring_dynamo::stats::Count;
use slipring_http::dynamodb::Operation;
use slipring_messages::counts::CountItems;
use slipring_messages::progress::{DescribeProgress, MeasuredTask, Work};
use slipring_messages::repair::{ControlRepair, RepairAction};
use slipring_messages::ring::{ChangeRing, CommitPlan, DescribePlan, DescribeTasks, StageNode, TaskRow, TaskState};
use slipring_messages::settings::ChangeSetting;
use slipring_metadata::{RingChange, StagedChange};
use tokio::time::{Instant, sleep};

use super::{TABLE, definition, measure, plan, rest, spread, with};
use crate::{Plan, Scene};

const JOINER: usize = 3;
const REFILLED: usize = 2;

const CEILING: &str = "background.bytes_per_s";

fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// Returns the size of the table.
async fn load(scene: &mut Scene, numbers: Range<u32>, item_bytes: usize) -> Count {
    let value = json!({"v": {"S": "x".repeat(item_bytes)}});
    scene.fill(TABLE, spread(numbers).map(|key| with(key, &value))).await;
    rest().await;
    let table = scene.stage.roster.newest().tables().iter().find(|table| table.name.as_str() == TABLE).unwrap().id;
    scene.ask(&CountItems { table, awaits_logs: true }).await.unwrap().counts.table
}

async fn limit_repair(scene: &mut Scene, bytes_per_s: u64) {
    scene.cluster.configure(|config| config.anti_entropy.bytes_per_s = bytes_per_s);
    scene.restart_all().await;
}

async fn replace_disk(scene: &mut Scene) {
    scene.crash(REFILLED).await;
    scene.lose_disk(REFILLED);
    scene.start(REFILLED);
}

async fn tasks_at(scene: &mut Scene, node: usize) -> Vec<MeasuredTask> {
    scene.client("operator", node).ask(&DescribeProgress::default()).await.unwrap().unwrap().tasks
}

async fn only_task_at(scene: &mut Scene, node: usize) -> MeasuredTask {
    let [task] = tasks_at(scene, node).await.try_into().expect("one task");
    task
}

async fn only_move_at(scene: &mut Scene, node: usize) -> TaskRow {
    let rows = scene.client("operator", node).ask(&DescribeTasks::default()).await.unwrap().unwrap();
    let [row] = rows.try_into().expect("one move");
    row
}

async fn time_until_no_task_is_left(scene: &mut Scene) -> Duration {
    let began = Instant::now();
    while !tasks_at(scene, 0).await.is_empty() {
        assert!(began.elapsed() < seconds(600), "{:?}", tasks_at(scene, 0).await);
        sleep(seconds(1)).await;
    }
    began.elapsed()
}

fn counts_a_stall(scene: &Scene, node: usize) -> bool {
    scene.cluster.metrics(node).render().contains("slipring_tasks_stalled 1")
}

#[test]
fn a_move_of_large_partitions_is_stalled_only_while_it_is_paused() {
    measure(&Plan { spares: 1, ..plan(4) }, async |scene| {
        limit_repair(scene, 2_000).await;
        let table = load(scene, 0..800, 1_000).await;
        let address = scene.stage.addresses[JOINER].clone();
        scene.ask(&StageNode { address, replaces: None }).await.unwrap();
        let plan = scene.ask(&DescribePlan).await.unwrap();
        scene.ask(&CommitPlan { planned_at: plan.planned_at }).await.unwrap();

        sleep(seconds(75)).await;
        assert!(!counts_a_stall(scene, 1), "a member learns of the work without being asked");
        let row = only_move_at(scene, 0).await;
        assert_eq!((row.state, row.done), (TaskState::Copying, 0));
        let standing = only_task_at(scene, 2).await.progress.standing;
        let total = standing.total().unwrap().bytes;
        assert!(standing.done.bytes > 0 && total.abs_diff(plan.bytes) < table.bytes / 10, "{standing:?}, {plan:?}");

        let control = async |scene: &mut Scene, action| {
            scene.client("operator", JOINER).ask(&ControlRepair { action }).await.unwrap().unwrap();
        };
        control(scene, RepairAction::Pause).await;
        sleep(seconds(100)).await;
        assert!(counts_a_stall(scene, 1));
        let row = only_move_at(scene, 0).await;
        assert_eq!((row.state, row.eta_s), (TaskState::Stalled, None));

        control(scene, RepairAction::Resume).await;
        sleep(seconds(65)).await;
        assert!(!counts_a_stall(scene, 1));
        let eta_s = only_move_at(scene, 0).await.eta_s.expect("a time left");
        let took_s = time_until_no_task_is_left(scene).await.as_secs();
        assert!(eta_s < 2 * took_s && took_s < 2 * eta_s, "{eta_s} s were estimated, and it took {took_s} s");
        scene.settle().await;
    });
}

#[test]
fn a_move_to_a_dead_node_has_no_time_left() {
    measure(&Plan { spares: 1, ..plan(32) }, async |scene| {
        limit_repair(scene, 20_000).await;
        load(scene, 0..800, 1_000).await;
        let address = scene.stage.addresses[JOINER].clone();
        scene.ask(&StageNode { address, replaces: None }).await.unwrap();
        let plan = scene.ask(&DescribePlan).await.unwrap();
        scene.ask(&CommitPlan { planned_at: plan.planned_at }).await.unwrap();
        sleep(seconds(1)).await;
        while only_move_at(scene, 0).await.done == 0 {
            sleep(seconds(1)).await;
        }

        scene.crash(JOINER).await;
        let row = only_move_at(scene, 0).await;
        assert_eq!((row.state, row.eta_s, row.report), (TaskState::Copying, None, None));
        scene.start(JOINER);
        scene.settle().await;
        time_until_no_task_is_left(scene).await;
    });
}

#[test]
fn a_healthy_leave_is_never_held_up() {
    measure(&Plan { nodes: 4, ..plan(4) }, async |scene| {
        load(scene, 0..40, 100).await;
        let change = RingChange::Stage(StagedChange::Leave { node: scene.stage.roster.name(3) });
        scene.ask(&ChangeRing { change }).await.unwrap();
        let plan = scene.ask(&DescribePlan).await.unwrap();
        scene.ask(&CommitPlan { planned_at: plan.planned_at }).await.unwrap();
        let (mut operator, mut has_seen_leaver) = (scene.client("operator", 0), false);
        while scene.stage.roster.newest().members().len() == 4 {
            for row in operator.ask(&DescribeTasks::default()).await.unwrap().unwrap() {
                has_seen_leaver |= row.total == 0;
                let report = row.report.clone().expect("the owner answers");
                assert_eq!((report.held_up, report.last_error), (None, None), "{row:?}");
            }
            sleep(Duration::from_millis(10)).await;
        }
        assert!(has_seen_leaver);
        scene.stage.roster.retire(3, false);
        scene.cluster.obey().await;
    });
}

#[test]
fn a_refill_keeps_its_figures_through_a_restart_and_names_the_source_that_it_waits_for() {
    measure(&plan(4), async |scene| {
        limit_repair(scene, 8_000).await;
        let table = load(scene, 0..600, 1_000).await;
        replace_disk(scene).await;
        sleep(seconds(30)).await;
        let before = only_task_at(scene, 0).await;
        assert_eq!((&before.work, &before.owner), (&Work::Refill, &scene.stage.roster.name(REFILLED)));
        assert_eq!(before.progress.standing.total(), Some(table));
        assert!(before.progress.eta_s.is_some(), "{before:?}");

        scene.crash(REFILLED).await;
        scene.start(REFILLED);
        sleep(seconds(8)).await;
        let after = only_task_at(scene, 1).await.progress.standing;
        assert_eq!(after.total(), Some(table));
        assert!(after.done.bytes >= before.progress.standing.done.bytes, "{before:?}, {after:?}");

        scene.crash(1).await;
        sleep(seconds(170)).await;
        let stuck = only_task_at(scene, 0).await;
        assert!(stuck.progress.is_stalled(), "{stuck:?}");
        assert_eq!(stuck.held_up, Some(format!("it cannot reach {}", scene.stage.roster.name(1))));
        scene.start(1);
        time_until_no_task_is_left(scene).await;
        assert!(!scene.cluster.metrics(REFILLED).render().contains("slipring_task_left_bytes{"));
    });
}

#[test]
fn a_drop_is_a_task_of_each_replica_until_the_items_are_deleted() {
    measure(&plan(4), async |scene| {
        let table = load(scene, 0..120, 100_000).await;
        scene.ask(&ChangeSetting::set(CEILING, "1MiB")).await.unwrap();
        scene.call(Operation::DeleteTable, json!({"TableName": TABLE})).await;
        // The next table of that name is no part of the task.
        scene.create_table(TABLE, json!({})).await;
        load(scene, 0..1, 10).await;
        let tasks = tasks_at(scene, 1).await;
        assert_eq!(tasks.len(), 3, "{tasks:?}");
        for MeasuredTask { work, progress, .. } in tasks {
            assert_eq!(work, Work::Drop { table: TABLE.to_owned() });
            let total = progress.standing.total().unwrap();
            assert!(total.items <= table.items && total.bytes / total.items > 100_000, "{total:?}");
        }
        time_until_no_task_is_left(scene).await;
        assert_eq!(scene.total(|metrics| metrics.metadata.dropped_records.get()), 3 * table.items);
    });
}

#[test]
fn the_import_of_a_single_file_tells_its_bytes_and_when_it_will_end() {
    measure(&plan(4), async |scene| {
        let folder = tempfile::tempdir().unwrap();
        let bucket = folder.path().join("buckets/moving");
        let value = json!({"v": {"S": "x".repeat(100_000)}});
        let lines = spread(0..400).map(|key| format!("{}\n", json!({"Item": with(key, &value)})));
        std::fs::create_dir_all(&bucket).unwrap();
        std::fs::write(bucket.join("items.json"), String::from_iter(lines)).unwrap();
        scene.cluster.configure(|config| {
            config.backup.directory = Some(folder.path().to_owned());
            config.backup.bytes_per_s = 1_000_000;
        });
        scene.restart_all().await;
        let import = json!({
            "S3BucketSource": {"S3Bucket": "moving"},
            "InputFormat": "DYNAMODB_JSON",
            "TableCreationParameters": definition("moved"),
        });
        scene.call(Operation::ImportTable, import).await;
        let progress_now = async |scene: &mut Scene| {
            let all = scene.client("operator", 1).ask(&DescribeProgress::default()).await.unwrap().unwrap();
            all.of_restore("moved").map(|task| task.progress)
        };

        sleep(seconds(22)).await;
        let (progress, asked) = (progress_now(scene).await.unwrap(), Instant::now());
        let (done, total) = (progress.standing.done, progress.standing.total().unwrap());
        assert_eq!((total.items, total.bytes / 1_000_000), (400, 40));
        assert!((15_000_000..25_000_000).contains(&done.bytes), "{progress:?}");
        while progress_now(scene).await.is_some() {
            sleep(seconds(1)).await;
        }
        // The standing advances by batches of 4 MB, so it can be four seconds behind.
        let took_s = asked.elapsed().as_secs();
        assert!((took_s / 2..=took_s * 2).contains(&progress.eta_s.unwrap()), "{took_s} s: {progress:?}");
    });
}

#[test]
fn a_changed_ceiling_changes_the_speed_of_a_running_refill() {
    const MIB: u64 = 1 << 20;
    measure(&plan(4), async |scene| {
        load(scene, 0..600, 100_000).await;
        scene.ask(&ChangeSetting::set(CEILING, "1MiB")).await.unwrap();
        replace_disk(scene).await;
        sleep(seconds(8)).await;
        let copied_in_ten_seconds = async |scene: &mut Scene| {
            let before = only_task_at(scene, 0).await.progress.standing.done.bytes;
            sleep(seconds(10)).await;
            only_task_at(scene, 0).await.progress.standing.done.bytes - before
        };
        let slow = copied_in_ten_seconds(scene).await;
        assert!((5 * MIB..14 * MIB).contains(&slow), "{slow}");
        scene.ask(&ChangeSetting::set(CEILING, "3MiB")).await.unwrap();
        let fast = copied_in_ten_seconds(scene).await;
        assert!((20 * MIB..36 * MIB).contains(&fast), "{fast}");
        time_until_no_task_is_left(scene).await;
    });
}
