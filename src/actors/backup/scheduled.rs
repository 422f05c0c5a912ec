//! Takes scheduled backups, and deletes those that no member's retention keeps. Backups of other
//! clusters in the same folder are ignored, and so are those of this cluster's other branches.
//!
//! All members may have the schedule, so they take turns. One that finds a backup due shows that in
//! its list of open tasks, and goes on only if no other member shows the same. Of two rivals, the
//! one with the later name withdraws. The next to get its turn finds the backup in the folder.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use slipring_backup::{BackupName, Catalog, ScheduledBackup, is_backup_due, outlived, scheduled_at_s, scheduled_name};
use slipring_dynamo::node_id::NodeId;
use slipring_messages::backup::BackupTask;
use slipring_metadata::BackupSchedule;
use tokio::time::Instant;
use tracing::info;

use super::context::Backups;
use super::error::BackupError;
use super::peer_tasks::peer_tasks;
use super::run_task::run_task;
use super::take_backup::Origin;
use super::tasks::Progress;

/// The interval between two checks whether a backup is due.
pub(super) const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// The pause after a backup that could not be taken.
const PAUSE: Duration = Duration::from_secs(300);

/// A sick node leaves this much of a period, or half of it, to others that have the same schedule.
const HEAD_START_S: u64 = 600;

/// The number of a scheduled backup among the open tasks. Those of operators are random.
pub(super) const TASK_NUMBER: u64 = 0;

/// Runs a backup schedule.
pub(super) struct Scheduled {
    schedule: BackupSchedule,
    /// The cluster's backups at the last check. The folder is read again only when one seems due.
    known: RefCell<Vec<BackupName>>,
    is_at_work: Cell<bool>,
    not_before: Cell<Option<Instant>>,
}

impl Scheduled {
    pub(super) fn new(schedule: BackupSchedule) -> Rc<Self> {
        Rc::new(Self { schedule, known: RefCell::default(), is_at_work: Cell::default(), not_before: Cell::default() })
    }

    /// Takes a backup if one is due. Returns `None` while an earlier attempt runs, or in the pause
    /// after a failed one.
    pub(super) async fn look(&self, backups: &Backups) -> Option<Result<(), BackupError>> {
        if self.is_at_work.get() || self.not_before.get().is_some_and(|at| Instant::now() < at) {
            return None;
        }
        self.is_at_work.set(true);
        let outcome = self.take_if_due(backups).await;
        self.not_before.set(outcome.is_err().then(|| Instant::now() + PAUSE));
        self.is_at_work.set(false);
        Some(outcome)
    }

    fn is_due(&self, now_s: u64) -> bool {
        is_backup_due(self.schedule.interval_s, &self.known.borrow(), now_s)
    }

    fn lets_others_go_first(&self, backups: &Backups) -> bool {
        let view = backups.view();
        let interval_s = self.schedule.interval_s.max(1);
        let due_for_s = (backups.now_ms() / 1_000) % interval_s;
        view.avoids(&view.local) && due_for_s < HEAD_START_S.min(interval_s / 2)
    }

    async fn take_if_due(&self, backups: &Backups) -> Result<(), BackupError> {
        if self.lets_others_go_first(backups) || !self.is_due(backups.now_ms() / 1_000) {
            backups.scheduled_task.take();
            return Ok(());
        }
        if !claim_turn(backups).await {
            return Ok(());
        }
        let outcome = self.take_if_missing(backups).await;
        backups.scheduled_task.take();
        outcome
    }

    async fn take_if_missing(&self, backups: &Backups) -> Result<(), BackupError> {
        // If the folder cannot be read, a backup counts as due, so that its failure is reported.
        let there = self.own_backups(backups).await.unwrap_or_default();
        let there: Vec<BackupName> = there.into_iter().map(|backup| backup.name).collect();
        let now_s = backups.now_ms() / 1_000;
        if let Some(last_s) = there.iter().filter_map(scheduled_at_s).filter(|at_s| *at_s <= now_s).max() {
            backups.cluster.metrics().backups.knows_of(last_s);
        }
        if !is_backup_due(self.schedule.interval_s, &there, now_s) {
            return Ok(());
        }
        let taken = run_task(backups, task_at(now_s), Origin::Schedule, &Progress::default()).await?;
        // The name has a later second if another cluster has taken this one.
        let now_s = taken.name.parse().ok().and_then(|name| scheduled_at_s(&name)).unwrap_or(now_s);
        self.delete_outlived(backups, now_s).await
    }

    async fn delete_outlived(&self, backups: &Backups, now_s: u64) -> Result<(), BackupError> {
        let there = self.own_backups(backups).await?;
        let view = backups.confirmed_view().await?;
        let mut schedules = match view.backups.schedules_of(view.members.iter().map(|known| &known.member.id)) {
            Ok(schedules) => schedules,
            Err(node) => {
                info!(%node, "no old backup is deleted, because this member has not recorded its retention yet");
                return Ok(());
            }
        };
        // This node's record may date from before its start.
        schedules.push(self.schedule);
        for name in outlived(&schedules, &there, now_s) {
            let delete = BackupTask::Delete { name: name.to_string() };
            // The task has logged its failure. That must delay neither other deletions nor backups.
            let _ = run_task(backups, delete, Origin::Schedule, &Progress::default()).await;
        }
        Ok(())
    }

    async fn own_backups(&self, backups: &Backups) -> Result<Vec<ScheduledBackup>, BackupError> {
        let location = backups.location()?;
        let catalog = backups.blocking(move || Catalog::read(&location.open()?)).await??;
        let own = catalog.scheduled_by(&backups.settings.cluster, backups.view().backups.branch);
        self.known.replace(own.iter().map(|backup| backup.name.clone()).collect());
        Ok(own)
    }
}

fn task_at(now_s: u64) -> BackupTask {
    BackupTask::Create { name: scheduled_name(now_s), tables: Vec::new(), title: String::new() }
}

/// Returns whether this node may take its backup now.
async fn claim_turn(backups: &Backups) -> bool {
    let local = backups.view().local.clone();
    // A claim beside an earlier name would make that member wait again, perhaps each time.
    if first_rival(backups).await.is_some_and(|rival| rival < local) {
        backups.scheduled_task.take();
        return false;
    }
    backups.scheduled_task.replace(Some(task_at(backups.now_ms() / 1_000)));
    let Some(rival) = first_rival(backups).await else { return true };
    if rival < local {
        backups.scheduled_task.take();
    }
    false
}

/// A member that does not reply is no rival, because a second backup does less harm than none.
async fn first_rival(backups: &Backups) -> Option<NodeId> {
    let tasks = peer_tasks(backups).await;
    tasks.into_iter().filter(|(_, number, _)| *number == TASK_NUMBER).map(|(node, ..)| node).min()
}

/// Simulates weeks of a schedule with a manual clock.
#[cfg(test)]
pub(super) mod tests {
    use std::path::Path;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU64, Ordering};

    use slipring_backup::{Folder, check};
    use slipring_messages::cluster::View;
    use slipring_messages::metadata::{ChangeError, ChangeTables, ConfirmMetadata};

    use slipring_config::Config;
    use slipring_dynamo::versions::version::ReplicaId;
    use slipring_messages::archive::ConfirmLogging;
    use slipring_messages::backup::DeleteNothing;
    use slipring_messages::leaders::DrainLogs;

    use super::*;

    use crate::cluster::Cluster;
    use crate::node_context::NodeContext;

    /// Monday, 2026-12-28, 00:00.
    const MONDAY_MS: u64 = 1_798_416_000_000;

    const STEP: Duration = Duration::from_secs(600);

    /// A single-node cluster. `generation` numbers the start of the node, and seeds its ids.
    pub(crate) fn node(directory: &Path, now_ms: &Arc<AtomicU64>, generation: u64) -> Backups {
        let now_ms = Arc::clone(now_ms);
        let mut view = View::of_members(&["a"], 1);
        Arc::make_mut(&mut view.backups).schedules.insert(view.local.clone(), None);
        let mut config = Config::default();
        config.node.data_dir = directory.to_owned();
        config.backup.directory = Some(directory.to_owned());
        config.backup.archive_interval_s = STEP.as_secs();
        config.backup.log_max_bytes = 10_000;
        (config.backup.records_per_s, config.backup.bytes_per_s) = (u64::MAX, u64::MAX);
        let context = NodeContext {
            config: Arc::new(config),
            wall: Arc::new(move || now_ms.load(Ordering::Relaxed)),
            replica: ReplicaId { directory: 0, epoch: generation },
            ..NodeContext::for_tests(&view)
        };
        let cluster = Cluster::with_context(&context, view);
        cluster.answer(|_: ChangeTables| Err(ChangeError::NoLeader));
        cluster.answer(|_: ConfirmMetadata| Ok(()));
        cluster.answer(|_: DeleteNothing| Ok(()));
        cluster.answer(|_: ConfirmLogging| true);
        cluster.answer(|_: DrainLogs| true);
        let mut backups = Backups::new(&cluster);
        backups.settings.cluster = "c".to_owned();
        backups
    }

    #[actix::test]
    async fn six_weeks_go_by_and_the_right_backups_are_left() {
        tokio::time::pause();
        let folder = tempfile::tempdir().unwrap();
        let (path, taken_away) = (folder.path().join("backups"), folder.path().join("elsewhere"));
        let now_ms = Arc::new(AtomicU64::new(MONDAY_MS));
        let schedule = BackupSchedule { interval_s: 6 * 3_600, keep_last: 3, keep_daily: 4, keep_weekly: 3 };
        for day in 0..42 {
            // The disk with the backups is away from a Sunday to a Monday.
            if day == 27 {
                std::fs::rename(&path, &taken_away).unwrap();
                std::fs::write(&path, "").unwrap();
            } else if day == 29 {
                std::fs::remove_file(&path).unwrap();
                std::fs::rename(&taken_away, &path).unwrap();
            }
            let (backups, scheduled) = (node(&path, &now_ms, day), Scheduled::new(schedule));
            for _ in 0..24 * 6 {
                scheduled.look(&backups).await;
                tokio::time::advance(STEP).await;
                now_ms.fetch_add(STEP.as_secs() * 1_000, Ordering::Relaxed);
            }
            let counted = backups.cluster.metrics().render();
            let (taken, failed) = if (27..29).contains(&day) { (0, 144) } else { (4, 0) };
            assert!(counted.contains(&format!("backups_taken_total {taken}\n")), "day {day}: {counted}");
            assert!(counted.contains(&format!("backups_failed_total {failed}\n")), "day {day}: {counted}");
        }
        let opened = Folder::open(&path).unwrap();
        let left = opened.contents().unwrap().backups;
        let expected = [
            "auto-20270123-180000",
            "auto-20270131-180000",
            "auto-20270204-180000",
            "auto-20270205-180000",
            "auto-20270206-180000",
            "auto-20270207-060000",
            "auto-20270207-120000",
            "auto-20270207-180000",
        ];
        assert_eq!(left.iter().map(ToString::to_string).collect::<Vec<_>>(), expected);
        for name in &left {
            assert_eq!(check(&opened, name).unwrap().problems, [""; 0], "{name}");
        }
    }

    #[actix::test]
    async fn a_schedule_counts_and_deletes_only_the_backups_of_its_cluster() {
        tokio::time::pause();
        let folder = tempfile::tempdir().unwrap();
        let now_ms = Arc::new(AtomicU64::new(MONDAY_MS));
        let schedule = BackupSchedule { interval_s: STEP.as_secs(), keep_last: 2, keep_daily: 0, keep_weekly: 0 };
        let clusters = ["staging", "production"].map(|cluster| {
            let mut backups = node(folder.path(), &now_ms, 1);
            backups.settings.cluster = cluster.to_owned();
            (backups, Scheduled::new(schedule))
        });
        std::fs::write(folder.path().join("cut.backup"), "{").unwrap();
        // Both run for three periods, and then only the first one.
        for running in [2, 2, 2, 1, 1, 1] {
            for (backups, scheduled) in &clusters[..running] {
                scheduled.look(backups).await;
            }
            now_ms.fetch_add(STEP.as_secs() * 1_000, Ordering::Relaxed);
        }
        let opened = Folder::open(folder.path()).unwrap();
        let catalog = Catalog::read(&opened).unwrap();
        let names_of =
            |cluster| Vec::from_iter(catalog.scheduled_by(cluster, 0).iter().map(|backup| backup.name.to_string()));
        assert_eq!(names_of("production"), ["auto-20261228-001001", "auto-20261228-002001"]);
        assert_eq!(names_of("staging"), ["auto-20261228-004000", "auto-20261228-005000"]);
        for backup in &catalog.manifests {
            assert_eq!(check(&opened, &backup.name).unwrap().problems, [""; 0], "{}", backup.name);
        }
    }

    #[actix::test]
    async fn a_schedule_neither_counts_nor_deletes_a_requested_backup_with_a_name_like_its_own() {
        tokio::time::pause();
        let folder = tempfile::tempdir().unwrap();
        let now_ms = Arc::new(AtomicU64::new(MONDAY_MS));
        let backups = node(folder.path(), &now_ms, 1);
        let scheduled = Scheduled::new(BackupSchedule { interval_s: 600, keep_last: 2, keep_daily: 0, keep_weekly: 0 });
        scheduled.look(&backups).await;
        for name in ["auto-20261228-000001", "auto-20261228-000002"] {
            let task = BackupTask::Create { name: name.to_owned(), tables: Vec::new(), title: String::new() };
            run_task(&backups, task, Origin::Request, &Progress::default()).await.unwrap();
        }
        now_ms.fetch_add(600_000, Ordering::Relaxed);
        scheduled.look(&backups).await;
        assert_eq!(Folder::open(folder.path()).unwrap().contents().unwrap().backups.len(), 4);
    }

    #[actix::test]
    async fn a_cluster_from_snapshots_neither_counts_nor_deletes_the_backups_of_its_original() {
        tokio::time::pause();
        let folder = tempfile::tempdir().unwrap();
        let now_ms = Arc::new(AtomicU64::new(MONDAY_MS));
        let keeping =
            |keep_last| Scheduled::new(BackupSchedule { interval_s: 600, keep_last, keep_daily: 0, keep_weekly: 0 });
        let (original, copy) = (node(folder.path(), &now_ms, 1), node(folder.path(), &now_ms, 2));
        let mut view = View::clone(&copy.view());
        Arc::make_mut(&mut view.backups).branch = 9;
        copy.view.replace(Arc::new(view));
        let (of_original, of_copy) = (keeping(3), keeping(1));
        for _ in 0..4 {
            of_copy.look(&copy).await;
            of_original.look(&original).await;
            now_ms.fetch_add(600_000, Ordering::Relaxed);
        }
        let catalog = Catalog::read(&Folder::open(folder.path()).unwrap()).unwrap();
        assert_eq!([0, 9].map(|branch| catalog.scheduled_by("c", branch).len()), [3, 1]);
    }
}
