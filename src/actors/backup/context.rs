//! The state that the tasks of a `BackupManager` share: its settings, its tasks and its archives.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::{Message, Recipient};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use slipring_backup::archive::{Head, KeysInUse};
use slipring_config::Config;
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::pacing::rates::Rates;
use slipring_item::TableName;
use slipring_messages::backup::{BackupTask, FailureKind};
use slipring_messages::batched::Batched;
use slipring_messages::client::{Get, Put};
use slipring_messages::cluster::View;
use slipring_messages::restore::RestorePage;
use slipring_messages::transaction::ReadRecords;
use slipring_metadata::BackupSchedule;
use slipring_storage::{Batch, CommitOutcome, Committer};
use slipring_util::backoff::Backoff;
use tokio::sync::{Mutex, Notify, Semaphore, mpsc};
use tokio::time::Instant;
use tracing::warn;

use super::error::{BackupError, BarrierError};
use super::location::{BackupLocation, GuardedLocation};
use super::snapshots::{EARLY_SNAPSHOTS_MAX, Snapshots};
use super::tasks::Progress;
use crate::bridge::links::AskMember;
use crate::cluster::Cluster;
use crate::load::throttle::Throttle;
use crate::node_context::NodeContext;

/// How many exports and imports work at a time. Each may take about 100 MB for its largest record.
const TRANSFERS_AT_ONCE: usize = 2;

/// What the configuration says about backups.
pub(super) struct BackupSettings {
    /// The cluster's id, as backups record it.
    pub(super) cluster: String,
    /// Where the backups are.
    pub(super) place: Option<BackupLocation>,
    /// Where the buckets of exports and imports are.
    pub(super) buckets: Option<BackupLocation>,
    /// The schedule of automatic backups.
    pub(super) schedule: Option<BackupSchedule>,
    /// The time between two segments of an archive.
    pub(super) archive_interval: Duration,
}

impl BackupSettings {
    fn of(context: &NodeContext) -> Self {
        let config = &context.config;
        Self {
            cluster: context.founded.identity.uuid.to_string(),
            place: BackupLocation::configured(config),
            buckets: BackupLocation::of_buckets(config),
            schedule: configured_schedule(config).filter(|schedule| schedule.interval_s > 0),
            archive_interval: Duration::from_secs(config.backup.archive_interval_s),
        }
    }
}

/// Returns `None` if the node has neither a schedule nor a retention of its own.
pub(crate) fn configured_schedule(config: &Config) -> Option<BackupSchedule> {
    let schedule_of = |Config { backup, .. }: &Config| BackupSchedule {
        interval_s: backup.interval_s,
        keep_last: backup.keep_last,
        keep_daily: backup.keep_daily,
        keep_weekly: backup.keep_weekly,
    };
    Some(schedule_of(config)).filter(|schedule| *schedule != schedule_of(&Config::default()))
}

/// The recipients through which a restore writes and verifies items.
#[derive(Clone)]
pub(crate) struct RestoreClients {
    pub put: Recipient<Batched<Put>>,
    pub get: Recipient<Batched<Get>>,
    /// Reads whole tables.
    pub scan: Recipient<ReadRecords>,
    /// Sends pages over a worker's links, because they would hold up the control thread's.
    pub pages: Recipient<AskMember<RestorePage>>,
}

/// Tells the manager that a worker is running, through which tables can be restored.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct AttachClients(pub RestoreClients);

/// What the actor and its tasks share.
pub(super) struct Backups {
    pub(super) cluster: Cluster,
    pub(super) settings: BackupSettings,
    /// The view whose drops are in `drops`.
    pub(super) view: RefCell<Arc<View>>,
    pub(super) clients: RefCell<Option<RestoreClients>>,
    pub(super) snapshots: Rc<Snapshots>,
    pub(super) rng: RefCell<StdRng>,
    pub(super) tasks: RefCell<BTreeMap<u64, (BackupTask, Rc<Progress>)>>,
    /// The scheduled backup that this node takes, or waits to take.
    pub(super) scheduled_task: RefCell<Option<BackupTask>>,
    /// Serializes the tasks that use the backup folder.
    pub(super) turn: Mutex<()>,
    /// Held while this node has the members pause, so that its snapshots do not refuse each other.
    pub(super) pausing: Mutex<()>,
    /// A backup holds a permit while it has an early snapshot.
    pub(super) early_permits: Semaphore,
    /// Held while a new transfer is counted and registered, so that none slips past the limit.
    pub(super) transfer_intake: Mutex<()>,
    /// A transfer holds a permit while it has records in memory.
    pub(super) transfer_permits: Semaphore,
    pub(super) archives: RefCell<BTreeMap<u64, Rc<KnownArchive>>>,
    /// Ends the pause before the next round of the archives.
    pub(super) archives_due: Notify,
    /// Ends the pause before the warnings are brought up to date.
    pub(super) health_due: Notify,
    /// When this node heard that the table of an archive was dropped, by archive.
    pub(super) drops: RefCell<BTreeMap<u64, u64>>,
    /// When this node's log was last read for each archive.
    pub(super) log_reads: RefCell<BTreeMap<u64, Instant>>,
    /// When this node last found a gap in each table's archive, in ms since the Unix epoch.
    pub(super) gaps: RefCell<BTreeMap<TableName, u64>>,
    /// The failures that no later backup has made up for, keyed by the requested tables.
    pub(super) failed_backups: RefCell<BTreeMap<Vec<String>, FailedBackup>>,
    pub(super) started: Instant,
    writes: Mutex<Writes>,
}

pub(super) struct FailedBackup {
    pub(super) at_ms: u64,
    pub(super) reason: String,
}

/// Commits to this node's storage, one batch at a time.
struct Writes {
    committer: Box<dyn Committer>,
    outcome: mpsc::UnboundedReceiver<CommitOutcome>,
    ticket: u64,
}

/// What this node remembers of an archive.
pub(super) struct KnownArchive {
    pub(super) head: RefCell<Option<Head>>,
    /// When the archive was last seen to advance.
    pub(super) moved: Cell<Instant>,
    /// The latest restorable time, or when the archive was first seen without one.
    pub(super) latest_ms: Cell<Option<u64>>,
    /// What held up the last round, which may still have added a segment.
    pub(super) problem: RefCell<Option<String>>,
    /// Why this node's last attempt to advance the archive failed entirely.
    pub(super) failure: RefCell<Option<String>>,
    /// The last segment that this node has found damaged.
    pub(super) damaged_segment: Cell<Option<u64>>,
    /// As of this node's last look, while the archive was open.
    pub(super) keys: RefCell<KeysInUse>,
    /// Serializes the rounds.
    pub(super) turn: Mutex<()>,
}

impl KnownArchive {
    pub(super) fn fail(&self, error: &BackupError) {
        if self.failure.replace(Some(error.to_string())).is_none() {
            warn!(%error, "changes cannot be archived: the members keep them until archiving resumes");
        }
    }

    /// Returns the most serious reason why the archive does not advance.
    pub(super) fn obstacle(&self) -> Option<String> {
        self.failure.borrow().clone().or_else(|| self.problem.borrow().clone())
    }

    pub(super) fn describe_missing_keys(&self) -> Option<String> {
        self.keys.borrow().describe_missing()
    }

    pub(super) fn learn(&self, head: Option<Head>) {
        let complete_ms = |head: &Head| head.heading.timeline.complete_ms;
        if head.as_ref().map(complete_ms) != self.head.borrow().as_ref().map(complete_ms) {
            self.moved.set(Instant::now());
            self.problem.take();
        }
        if let Some(timeline) = head.as_ref().map(|head| &head.heading.timeline).filter(|timeline| timeline.segment > 0)
        {
            let latest_ms = timeline.spans().last().map(|[_, until]| *until);
            self.latest_ms.set(latest_ms.or(self.latest_ms.get()).or(Some(timeline.written_ms)));
        }
        self.head.replace(head);
    }
}

impl Backups {
    pub(super) fn new(cluster: &Cluster) -> Self {
        let context = cluster.context();
        let (sender, outcome) = mpsc::unbounded_channel();
        let committer = context.commit.committer(Box::new(move |outcome| drop(sender.send(outcome))));
        Self {
            archives: RefCell::default(),
            archives_due: Notify::new(),
            health_due: Notify::new(),
            drops: RefCell::default(),
            log_reads: RefCell::default(),
            gaps: RefCell::default(),
            failed_backups: RefCell::default(),
            started: Instant::now(),
            writes: Mutex::new(Writes { committer, outcome, ticket: 0 }),
            view: RefCell::new(cluster.view()),
            // The seed differs for every start of a node.
            rng: RefCell::new(StdRng::seed_from_u64(context.replica.directory ^ context.replica.epoch)),
            clients: RefCell::default(),
            tasks: RefCell::default(),
            scheduled_task: RefCell::default(),
            turn: Mutex::default(),
            pausing: Mutex::default(),
            early_permits: Semaphore::new(EARLY_SNAPSHOTS_MAX),
            transfer_intake: Mutex::default(),
            transfer_permits: Semaphore::new(TRANSFERS_AT_ONCE),
            snapshots: Rc::new(Snapshots::new(cluster)),
            settings: BackupSettings::of(context),
            cluster: cluster.clone(),
        }
    }

    pub(super) fn view(&self) -> Arc<View> {
        Arc::clone(&self.view.borrow())
    }

    pub(super) fn members(&self) -> Vec<NodeId> {
        self.view.borrow().members.iter().map(|known| known.member.id.clone()).collect()
    }

    pub(super) fn archive(&self, id: u64) -> Rc<KnownArchive> {
        let unknown = || KnownArchive {
            head: RefCell::default(),
            moved: Cell::new(Instant::now()),
            latest_ms: Cell::default(),
            problem: RefCell::default(),
            failure: RefCell::default(),
            damaged_segment: Cell::default(),
            keys: RefCell::default(),
            turn: Mutex::default(),
        };
        Rc::clone(self.archives.borrow_mut().entry(id).or_insert_with(|| Rc::new(unknown())))
    }

    pub(super) fn note_gap(&self, table: &TableName) {
        self.cluster.metrics().backups.gaps.inc();
        self.gaps.borrow_mut().insert(table.clone(), self.now_ms());
    }

    /// Records the outcome of a backup for `status`. Empty `tables` means all tables. An invalid
    /// request does not count as a failure of the node.
    pub(super) fn note_backup(&self, tables: &[String], error: Option<&BackupError>) {
        use FailureKind::{BackupInUse, Invalid, TableInUse, TableNotFound};
        let mut failed = self.failed_backups.borrow_mut();
        match error {
            None => failed
                .retain(|of, _| !tables.is_empty() && (of.is_empty() || of.iter().any(|one| !tables.contains(one)))),
            Some(error) if matches!(error.kind(), Invalid | TableNotFound | TableInUse | BackupInUse) => {}
            Some(error) => {
                drop(failed.insert(tables.to_vec(), FailedBackup { at_ms: self.now_ms(), reason: error.to_string() }))
            }
        }
    }

    pub(super) fn buckets(&self) -> Result<BackupLocation, BackupError> {
        self.settings.buckets.clone().or_else(|| self.settings.place.clone()).ok_or(BackupError::NoLocation)
    }

    /// Writes to this node's storage.
    pub(super) async fn commit(&self, batch: Batch) -> Result<(), BackupError> {
        if batch.is_empty() {
            return Ok(());
        }
        let Writes { committer, outcome, ticket } = &mut *self.writes.lock().await;
        *ticket += 1;
        committer.submit(*ticket, batch);
        // The outcome of a cancelled commit may come first.
        while let Some(committed) = outcome.recv().await {
            if committed.last == *ticket {
                return committed.result.map_err(BackupError::from);
            }
        }
        Err(BackupError::Stopping)
    }

    pub(super) fn snapshots(&self) -> &Rc<Snapshots> {
        &self.snapshots
    }

    pub(super) fn throttle(&self) -> Throttle {
        let config = &self.cluster.config().backup;
        Throttle::new(
            self.cluster.context().client_load.clone(),
            Rates::at_most(config.records_per_s, config.bytes_per_s),
        )
    }

    pub(super) fn draw(&self) -> u64 {
        self.rng.borrow_mut().random()
    }

    pub(super) fn next_pause(&self, backoff: &mut Backoff) -> Duration {
        backoff.failed(&mut *self.rng.borrow_mut())
    }

    pub(super) fn now_ms(&self) -> u64 {
        self.cluster.now_ms()
    }

    /// Returns a view with every change that was committed before this call.
    pub(super) async fn confirmed_view(&self) -> Result<Arc<View>, BarrierError> {
        self.cluster.current_tables().confirmed().await?;
        Ok(self.view())
    }

    pub(super) fn clients(&self) -> Result<RestoreClients, BackupError> {
        self.clients.borrow().clone().ok_or(BackupError::Starting)
    }

    pub(super) fn location(&self) -> Result<GuardedLocation, BackupError> {
        let location = self.settings.place.clone().ok_or(BackupError::NoLocation)?;
        let keys = self.cluster.context().backup_keys.clone();
        Ok(GuardedLocation { location, keys, storage: Arc::clone(&self.cluster.context().storage) })
    }

    pub(super) async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, BackupError> {
        self.cluster.context().aside.run(work).await.ok_or(BackupError::Interrupted)
    }
}
