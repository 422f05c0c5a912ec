//! The actor that takes, verifies, restores and deletes backups, and holds snapshots for the
//! backups of other nodes. It also maintains the archives of tables, and runs exports and imports.
//!
//! ```text
//!   operator ── StartBackupTask ──▶ BackupManager
//!                                     ├─ PauseWrites, HoldInstant, ResumeWrites ──▶ all members
//!                                     ├─ ReadHeld ──▶ the replicas
//!                                     └─ packs, and last a manifest ──▶ backup.directory
//! ```
//!
//! The manager decides nothing about versions. If it dies, its unfinished backup does not exist.
//! Other nodes release their snapshots after ten minutes without a read.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, AsyncContext as _, Context, Handler, Message, MessageResult, ResponseFuture, WrapFuture as _};
use slipring_item::TableSchema;
use slipring_messages::admin::AdminError;
use slipring_messages::archive::{
    ArchiveSummary, FindArchive, ForgetChanges, ListArchives, ListForeignArchives, ListUnreadableArchives, ReadChanges,
};
use slipring_messages::backup::{
    BackupProgress, BackupSummary, BackupTask, DescribeBackupTask, HoldInstant, ListBackups, ListForeignBackups,
    ListUsedKeys, PauseWrites, ReadBackupWork, ReadBase, ReadHeld, ReleaseHeld, ResumeWrites, ShareBackupFolder,
    ShowBackup, ShownBackup, StartBackupTask,
};
use slipring_messages::batched::Batched;
use slipring_messages::cluster::{ReadView, View, ViewChanged};
use slipring_messages::metadata::AwaitViewOf;
use slipring_messages::progress::ReadRestores;
use slipring_messages::transfer::{AskTransfers, Transfer};
use slipring_system::boxed_task::spawn_boxed;
use slipring_util::backoff::Backoff;

use super::context::{AttachClients, Backups};
use super::error::BackupError;
use super::peer_tasks::peer_tasks;
use super::pending_backups::{self, ClientRequest};
use super::resume_restore::{self, Resumptions};
use super::run_task::{list, list_foreign, run_task, show, unreadable};
use super::scheduled::{POLL_INTERVAL as SCHEDULE_POLL_INTERVAL, Scheduled, TASK_NUMBER as SCHEDULED_TASK};
use super::take_backup::Origin;
use super::tasks::Progress;
use super::transfers::{in_register, show_transfers};
use super::{archives, health, lost_archives, mount_guard, own_log};
use crate::background::{self, BackgroundJob, JobError, Outcome};
use crate::cluster::{Cluster, answer_each, receives};

/// Finished tasks are forgotten once this many tasks are known.
const TASKS_MAX: usize = 32;

/// A request that would open more tasks is refused. DynamoDB allows as many imports.
const OPEN_TASKS_MAX: usize = 50;

/// The interval between two checks for snapshots that are not read any more.
const POLL_INTERVAL: Duration = Duration::from_secs(60);

/// The delay before the first check for pending backups. `PENDING_INTERVAL` separates the later
/// ones.
const PENDING_FIRST_DELAY: Duration = Duration::from_secs(10);
const PENDING_INTERVAL: Duration = Duration::from_secs(600);

/// The actor that runs this node's backup, archive and transfer tasks.
struct BackupManager(Rc<Backups>);

receives! { BackupManager:
    AttachClients,
    ShowBackup,
    AskTransfers,
    ReadRestores,
    Batched<PauseWrites> => batched(),
    Batched<HoldInstant> => batched(),
    Batched<ResumeWrites> => batched(),
    Batched<ReadHeld> => batched(),
    Batched<ReleaseHeld> => batched(),
    Batched<ReadBackupWork> => batched(),
    Batched<ReadChanges> => batched(),
    Batched<ForgetChanges> => batched(),
    Batched<ReadBase> => batched(),
    Batched<FindArchive> => batched(),
    Batched<ShareBackupFolder> => batched(),
    StartBackupTask => each(),
    DescribeBackupTask => each(),
    ListBackups => each(),
    ListUsedKeys => each(),
    ListForeignBackups => each(),
    ListArchives => each(),
    ListForeignArchives => each(),
    ListUnreadableArchives => each(),
}

pub(crate) fn start(cluster: &Cluster) {
    let backups = Rc::new(Backups::new(cluster));
    background::start_after(PENDING_FIRST_DELAY, cluster, PendingBackups(Rc::clone(&backups)));
    let manager = cluster.start(BackupManager(backups));
    cluster.subscribe(manager.clone());
    cluster.notify(AwaitViewOf(manager.recipient()));
}

impl BackupManager {
    fn answer_each<M: Message + 'static>(
        &self,
        requests: Batched<M>,
        answer: impl AsyncFn(&Backups, M) -> M::Result + Copy + 'static,
    ) {
        answer_each(requests, |request| {
            let backups = Rc::clone(&self.0);
            async move { answer(&backups, request).await }
        });
    }
}

/// Enforces the limit on open tasks. A known task passes, because its request is a retry.
fn check_room(backups: &Backups, number: u64) -> Result<(), AdminError> {
    let tasks = backups.tasks.borrow();
    let open = tasks.values().filter(|(_, progress)| !progress.is_over()).count();
    let has_room = open < OPEN_TASKS_MAX || tasks.contains_key(&number);
    if has_room { Ok(()) } else { Err(AdminError::TooManyTasks { limit: OPEN_TASKS_MAX }) }
}

fn start_task(backups: &Rc<Backups>, number: u64, task: BackupTask) {
    spawn_task(backups, number, task.clone(), async move |backups, progress| {
        // Only a client of the DynamoDB API gives a backup a title.
        if let BackupTask::Create { name, tables, title } = &task
            && let ([table], false) = (&tables[..], title.is_empty())
        {
            return pending_backups::take_requested(
                backups,
                ClientRequest { task: number, name, title, table },
                progress,
            )
            .await;
        }
        run_task(backups, task, Origin::Request, progress).await
    });
}

/// Resumes the pending backups whose node has stopped.
async fn resume_pending(backups: &Rc<Backups>) -> Result<(), BackupError> {
    for note in pending_backups::abandoned(backups).await? {
        let unnamed =
            || BackupTask::Create { name: note.name.to_string(), tables: Vec::new(), title: note.title.clone() };
        let task = pending_backups::task_of(backups, &note).unwrap_or_else(unnamed);
        spawn_task(backups, note.task, task, async move |backups, progress| {
            pending_backups::finish(backups, &note, None, progress).await
        });
    }
    Ok(())
}

struct PendingBackups(Rc<Backups>);

impl BackgroundJob for PendingBackups {
    const NAME: &str = "pending-backups";

    fn backoff(&self) -> Backoff {
        Backoff::between(PENDING_INTERVAL, PENDING_INTERVAL)
    }

    async fn step(&mut self) -> Result<Outcome, JobError> {
        if self.0.settings.place.is_none() {
            return Ok(Outcome::Done);
        }
        resume_pending(&self.0).await?;
        Ok(Outcome::Idle(PENDING_INTERVAL))
    }
}

/// Spawns the `work` of a task, unless a task with this number exists.
fn spawn_task(
    backups: &Rc<Backups>,
    number: u64,
    task: BackupTask,
    work: impl AsyncFnOnce(&Backups, &Progress) -> Result<BackupSummary, BackupError> + 'static,
) {
    let mut tasks = backups.tasks.borrow_mut();
    if tasks.contains_key(&number) {
        return;
    }
    if tasks.len() >= TASKS_MAX {
        tasks.retain(|_, (_, progress)| !progress.is_over());
    }
    let progress = Rc::new(Progress::of_task(number));
    tasks.insert(number, (task, Rc::clone(&progress)));
    let backups = Rc::clone(backups);
    spawn_boxed(async move { progress.end(work(&backups, &progress).await) });
}

impl Actor for BackupManager {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Self::Context) {
        ctx.run_interval(POLL_INTERVAL, |manager, _| manager.0.snapshots.release_unread());
        let mut resumptions = Resumptions::default();
        ctx.run_interval(resume_restore::POLL_INTERVAL, move |Self(backups), _| {
            for restore in resumptions.due(backups) {
                start_task(backups, backups.draw(), BackupTask::Resume { restore });
            }
        });
        ctx.spawn(mount_guard::remember_marked_folder(Rc::clone(&self.0)).into_actor(self));
        ctx.spawn(archives::keep_archives(Rc::clone(&self.0)).into_actor(self));
        ctx.spawn(archives::follow_keys(Rc::clone(&self.0)).into_actor(self));
        ctx.spawn(archives::keep_log(Rc::clone(&self.0)).into_actor(self));
        ctx.spawn(lost_archives::replace_lost_archives(Rc::clone(&self.0)).into_actor(self));
        ctx.spawn(health::monitor(Rc::clone(&self.0)).into_actor(self));
        if let Some(scheduled) = self.0.settings.schedule.map(Scheduled::new) {
            let reporter = Rc::new(background::Reporter::new(&self.0.cluster, "scheduled-backups"));
            ctx.run_interval(SCHEDULE_POLL_INTERVAL, move |manager, _| {
                let (backups, scheduled, reporter) =
                    (Rc::clone(&manager.0), Rc::clone(&scheduled), Rc::clone(&reporter));
                spawn_boxed(async move {
                    match scheduled.look(&backups).await {
                        Some(Ok(())) => reporter.succeeded(),
                        Some(Err(error)) => reporter.failed(error),
                        None => {}
                    }
                });
            });
        }
    }
}

impl Handler<ReadView> for BackupManager {
    type Result = Arc<View>;

    fn handle(&mut self, _: ReadView, _: &mut Self::Context) -> Self::Result {
        self.0.view()
    }
}

impl Handler<ViewChanged> for BackupManager {
    type Result = ();

    fn handle(&mut self, ViewChanged(view): ViewChanged, _: &mut Self::Context) {
        let before = self.0.view.replace(Arc::clone(&view));
        let changed = view.definitions().changed_since(before.definitions());
        let former = changed.into_iter().filter_map(|name| before.tables.named(name));
        let dropped = former.filter(|table| view.table(table.name.as_str()).is_none_or(|now| now.id != table.id));
        for archive in dropped.filter_map(TableSchema::archive_id) {
            self.0.drops.borrow_mut().insert(archive, self.0.now_ms());
        }
    }
}

impl Handler<AttachClients> for BackupManager {
    type Result = ();

    fn handle(&mut self, AttachClients(clients): AttachClients, _: &mut Self::Context) {
        self.0.clients.replace(Some(clients));
    }
}

impl Handler<Batched<PauseWrites>> for BackupManager {
    type Result = ();

    fn handle(&mut self, requests: Batched<PauseWrites>, _: &mut Self::Context) {
        answer_each(requests, |PauseWrites { number }| Rc::clone(&self.0.snapshots).pause_writes(number));
    }
}

impl Handler<Batched<HoldInstant>> for BackupManager {
    type Result = ();

    fn handle(&mut self, requests: Batched<HoldInstant>, _: &mut Self::Context) {
        self.answer_each(requests, async |backups, request| {
            backups.snapshots.hold(request, backups.view().members.len()).await
        });
    }
}

impl Handler<Batched<ResumeWrites>> for BackupManager {
    type Result = ();

    fn handle(&mut self, Batched { requests, answers }: Batched<ResumeWrites>, _: &mut Self::Context) {
        let still = requests.iter().map(|asked| self.0.snapshots.resume_writes(asked.number));
        still.enumerate().for_each(|(at, still)| answers.give(at, Ok(still)));
    }
}

impl Handler<Batched<ReadHeld>> for BackupManager {
    type Result = ();

    fn handle(&mut self, requests: Batched<ReadHeld>, _: &mut Self::Context) {
        self.answer_each(requests, async |backups, request| backups.snapshots.read(request).await);
    }
}

impl Handler<Batched<ReleaseHeld>> for BackupManager {
    type Result = ();

    fn handle(&mut self, Batched { requests, answers }: Batched<ReleaseHeld>, _: &mut Self::Context) {
        for (at, ReleaseHeld { number }) in requests.into_iter().enumerate() {
            self.0.snapshots.release(number);
            answers.give(at, Ok(()));
        }
    }
}

impl Handler<Batched<ReadBackupWork>> for BackupManager {
    type Result = ();

    fn handle(&mut self, Batched { requests, answers }: Batched<ReadBackupWork>, _: &mut Self::Context) {
        let tasks = self.0.tasks.borrow();
        let open = tasks.iter().filter(|(_, (_, progress))| !progress.is_over());
        let mut open: Vec<(u64, BackupTask)> = open.map(|(number, (task, _))| (*number, task.clone())).collect();
        open.extend(self.0.scheduled_task.borrow().clone().map(|task| (SCHEDULED_TASK, task)));
        (0..requests.len()).for_each(|at| answers.give(at, Ok(open.clone())));
    }
}

impl Handler<StartBackupTask> for BackupManager {
    type Result = Result<(), AdminError>;

    fn handle(&mut self, StartBackupTask { number, task }: StartBackupTask, _: &mut Self::Context) -> Self::Result {
        check_room(&self.0, number)?;
        start_task(&self.0, number, task);
        Ok(())
    }
}

/// For a task on another node, the reply says only that it is still running.
impl Handler<DescribeBackupTask> for BackupManager {
    type Result = ResponseFuture<Result<Option<BackupProgress>, AdminError>>;

    fn handle(&mut self, DescribeBackupTask { number }: DescribeBackupTask, _: &mut Self::Context) -> Self::Result {
        let own = self.0.tasks.borrow().get(&number).map(|(_, progress)| progress.now());
        let backups = Rc::clone(&self.0);
        Box::pin(async move {
            if own.is_some() {
                return Ok(own);
            }
            let is_open = peer_tasks(&backups).await.into_iter().any(|(_, known, _)| known == number);
            if is_open {
                return Ok(Some(BackupProgress::default()));
            }
            // The job repeats and reports a failure.
            let _ = resume_pending(&backups).await;
            Ok(backups.tasks.borrow().get(&number).map(|(_, progress)| progress.now()))
        })
    }
}

impl Handler<ReadRestores> for BackupManager {
    type Result = MessageResult<ReadRestores>;

    fn handle(&mut self, _: ReadRestores, _: &mut Self::Context) -> Self::Result {
        MessageResult(self.0.tasks.borrow().values().filter_map(|(_, progress)| progress.gauge.read()).collect())
    }
}

impl Handler<ListUsedKeys> for BackupManager {
    type Result = Result<Vec<String>, AdminError>;

    fn handle(&mut self, ListUsedKeys { number, .. }: ListUsedKeys, _: &mut Self::Context) -> Self::Result {
        let ended = self.0.tasks.borrow().get(&number).and_then(|(_, progress)| progress.now().ended);
        Ok(ended.and_then(Result::ok).map(|summary| summary.used_keys).unwrap_or_default())
    }
}

impl Handler<ShowBackup> for BackupManager {
    type Result = ResponseFuture<Result<Option<ShownBackup>, AdminError>>;

    fn handle(&mut self, ShowBackup { name }: ShowBackup, _: &mut Self::Context) -> Self::Result {
        let backups = Rc::clone(&self.0);
        Box::pin(async move { show(&backups, &name).await })
    }
}

impl Handler<ListBackups> for BackupManager {
    type Result = ResponseFuture<Result<Vec<BackupSummary>, AdminError>>;

    fn handle(&mut self, _: ListBackups, _: &mut Self::Context) -> Self::Result {
        let backups = Rc::clone(&self.0);
        Box::pin(async move { list(&backups).await })
    }
}

impl Handler<ListForeignBackups> for BackupManager {
    type Result = ResponseFuture<Result<BTreeMap<String, String>, AdminError>>;

    fn handle(&mut self, _: ListForeignBackups, _: &mut Self::Context) -> Self::Result {
        let backups = Rc::clone(&self.0);
        Box::pin(async move { list_foreign(&backups).await })
    }
}

impl Handler<Batched<ShareBackupFolder>> for BackupManager {
    type Result = ();

    fn handle(&mut self, asked: Batched<ShareBackupFolder>, _: &mut Self::Context) {
        self.answer_each(asked, mount_guard::answer_member);
    }
}

impl Handler<Batched<ReadChanges>> for BackupManager {
    type Result = ();

    fn handle(&mut self, asked: Batched<ReadChanges>, _: &mut Self::Context) {
        self.answer_each(asked, own_log::read_changes);
    }
}

impl Handler<Batched<ForgetChanges>> for BackupManager {
    type Result = ();

    fn handle(&mut self, asked: Batched<ForgetChanges>, _: &mut Self::Context) {
        self.answer_each(asked, own_log::forget_changes);
    }
}

impl Handler<Batched<ReadBase>> for BackupManager {
    type Result = ();

    fn handle(&mut self, asked: Batched<ReadBase>, _: &mut Self::Context) {
        self.answer_each(asked, own_log::read_base);
    }
}

impl Handler<Batched<FindArchive>> for BackupManager {
    type Result = ();

    fn handle(&mut self, asked: Batched<FindArchive>, _: &mut Self::Context) {
        self.answer_each(asked, lost_archives::find_archive);
    }
}

impl Handler<ListArchives> for BackupManager {
    type Result = ResponseFuture<Result<Result<Vec<ArchiveSummary>, String>, AdminError>>;

    fn handle(&mut self, asked: ListArchives, _: &mut Self::Context) -> Self::Result {
        let backups = Rc::clone(&self.0);
        Box::pin(async move { Ok(archives::list(&backups, &asked).await.map_err(|error| error.to_string())) })
    }
}

impl Handler<ListForeignArchives> for BackupManager {
    type Result = ResponseFuture<Result<BTreeMap<u64, String>, AdminError>>;

    fn handle(&mut self, _: ListForeignArchives, _: &mut Self::Context) -> Self::Result {
        let backups = Rc::clone(&self.0);
        Box::pin(async move { archives::list_foreign(&backups).await.map_err(unreadable) })
    }
}

impl Handler<ListUnreadableArchives> for BackupManager {
    type Result = ResponseFuture<Result<Vec<String>, AdminError>>;

    fn handle(&mut self, _: ListUnreadableArchives, _: &mut Self::Context) -> Self::Result {
        let backups = Rc::clone(&self.0);
        Box::pin(async move { archives::list_unreadable(&backups).await.map_err(unreadable) })
    }
}

impl Handler<AskTransfers> for BackupManager {
    type Result = ResponseFuture<Result<Result<Vec<Transfer>, String>, AdminError>>;

    fn handle(&mut self, asked: AskTransfers, _: &mut Self::Context) -> Self::Result {
        let backups = Rc::clone(&self.0);
        Box::pin(async move {
            let found = match asked {
                AskTransfers::Begin(transfer) => {
                    let _intake = backups.transfer_intake.lock().await;
                    check_room(&backups, transfer.id)?;
                    begin_transfer(&backups, *transfer).await
                }
                AskTransfers::Show(id) => show_transfers(&backups, Some(id)).await,
                AskTransfers::List => show_transfers(&backups, None).await,
            };
            Ok(found.map_err(|error| error.to_string()))
        })
    }
}

async fn begin_transfer(backups: &Rc<Backups>, transfer: Transfer) -> Result<Vec<Transfer>, BackupError> {
    let (id, entered) = (transfer.id, transfer.clone());
    if !in_register(backups, move |register| register.enter(&entered)).await? {
        return show_transfers(backups, Some(id)).await;
    }
    start_task(backups, id, BackupTask::Transfer { id });
    Ok(vec![transfer])
}
