//! An in-memory disk with a simulated group commit. A crash may lose the unfinished writes.
//!
//! ```text
//!   submit ──▶ queue ──▶ group (what waits) ──▶ write latency ──▶ commit and sync ──▶ report
//!                                                    └── a crash here keeps all of it, or nothing
//! ```

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use slipring_dynamo::anti_entropy::tree_log::TREE_PREFIX;
use slipring_storage::{
    Batch, CommitError, CommitOutcome, Committer, CommitterSource, MemoryStorage, OutcomeSink, Persist, Readers, Space,
    Storage, Write,
};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::time::{sleep, sleep_until};

use super::accesses::Accesses;
use super::defect::Defect;
use super::delay::Delay;
use super::device::{Device, DiskFaults};
use super::log_keys;
use super::readers::SimulatedReaders;
use super::resource::Resource;

/// The write behaviour of a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskHabits {
    /// The shortest time to write a group.
    pub latency_min_ms: u64,
    /// The longest time to write a group.
    pub latency_max_ms: u64,
    /// Whether a group may end before any batch, as it can with a real commit thread. Groups then
    /// average at most four batches, so such a disk is soon saturated if its syncs are slow.
    pub divides_instants: bool,
}

/// With `divides_instants`, one in this many batches misses its group.
const LATE_ONE_IN: u32 = 4;

/// One node's disk. It outlives the processes that write to it.
pub(crate) struct Disk {
    pub storage: MemoryStorage,
    /// How many records its processes have read.
    pub(crate) records_read: Arc<AtomicU64>,
    /// Limits the bytes that it writes in a second.
    pub(super) bandwidth: Option<Resource>,
    /// The group that is being written.
    writing: Arc<Mutex<Option<Batch>>>,
    faults: Arc<DiskFaults>,
    habits: DiskHabits,
    defect: Option<Defect>,
}

impl Disk {
    #[must_use]
    pub(crate) fn empty(habits: DiskHabits, defect: Option<Defect>) -> Self {
        Self {
            storage: MemoryStorage::new(),
            records_read: Arc::default(),
            bandwidth: None,
            writing: Arc::default(),
            faults: Arc::default(),
            habits,
            defect,
        }
    }

    /// Returns the committer for a new process, and the writer that must run in that process.
    pub(crate) fn open(&self, seed: u64) -> (SimulatedCommit, DiskWriter) {
        let (queue, waiting) = unbounded_channel();
        let (record_commits, written_bytes) = (Arc::default(), Arc::default());
        let syncs = Accesses::default();
        let writer = DiskWriter {
            syncs: syncs.clone(),
            record_commits: Arc::clone(&record_commits),
            written_bytes: Arc::clone(&written_bytes),
            storage: self.storage.clone(),
            bandwidth: self.bandwidth.clone(),
            writing: Arc::clone(&self.writing),
            faults: Arc::clone(&self.faults),
            habits: self.habits,
            defect: self.defect,
            is_stuck: false,
            is_full: false,
            held_back: None,
            waiting,
            rng: StdRng::seed_from_u64(seed),
        };
        (SimulatedCommit { queue, record_commits, written_bytes, syncs }, writer)
    }

    /// Returns the disk as a process reads it.
    pub(crate) fn reader(&self) -> Arc<dyn Storage> {
        Arc::new(Device {
            storage: self.storage.clone(),
            faults: Arc::clone(&self.faults),
            defect: self.defect,
            records_read: Arc::clone(&self.records_read),
        })
    }

    /// Returns the readers of a process, whose reads of `storage` take this long.
    pub(crate) fn slow_readers(&self, storage: &Arc<dyn Storage>, latency: Delay, seed: u64) -> Arc<dyn Readers> {
        let (storage, faults) = (Arc::clone(storage), Arc::clone(&self.faults));
        let rng = Mutex::new(StdRng::seed_from_u64(seed));
        Arc::new(SimulatedReaders { storage, faults, latency, rng, for_requests: Accesses::default() })
    }

    /// While `slow` is set, reads and writes take a hundred times as long.
    pub(crate) fn set_slow(&self, slow: bool) {
        self.faults.slow.store(slow, Ordering::Relaxed);
    }

    /// Makes each sync take this much longer than usual.
    pub(super) fn delay_syncs(&self, added_ms: u64) {
        self.faults.added_sync_ms.store(added_ms, Ordering::Relaxed);
    }

    /// Makes each read take this much longer than usual, if the plan lets reads take time.
    pub(super) fn delay_reads(&self, added_ms: u64) {
        self.faults.added_read_ms.store(added_ms, Ordering::Relaxed);
    }

    /// While `unreadable` is set, reads fail.
    pub(crate) fn set_unreadable(&self, unreadable: bool) {
        self.faults.unreadable.store(unreadable, Ordering::Relaxed);
    }

    /// Replaces the disk's contents.
    pub(crate) fn replace(&mut self, storage: MemoryStorage) {
        self.storage = storage;
    }

    /// Simulates a power failure. The group in flight survives entirely or not at all. Writes that
    /// were reported before their sync may be lost.
    pub(crate) fn crash(&self, rng: &mut StdRng) {
        let writing = lock(&self.writing).take();
        if let Some(batch) = writing {
            // A full or failing disk refuses the batch, which is then lost.
            let _ = self.storage.commit(&batch, Persist::Buffer);
        }
        self.storage.crash(rng.random(), true);
    }
}

/// Hands out the committers of one process.
pub(crate) struct SimulatedCommit {
    queue: UnboundedSender<Waiting>,
    record_commits: Arc<AtomicU64>,
    written_bytes: Arc<AtomicU64>,
    syncs: Accesses,
}

impl CommitterSource for SimulatedCommit {
    fn committer(&self, sink: OutcomeSink) -> Box<dyn Committer> {
        let submitter = Arc::new(Submitter { sink: Mutex::new(sink), backlog_bytes: AtomicUsize::new(0) });
        Box::new(SimulatedCommitter { queue: self.queue.clone(), submitter })
    }

    fn current_write(&self) -> Option<Duration> {
        self.syncs.longest()
    }

    fn record_commits(&self) -> u64 {
        self.record_commits.load(Ordering::Relaxed)
    }

    fn written_bytes(&self) -> u64 {
        self.written_bytes.load(Ordering::Relaxed)
    }
}

struct Submitter {
    sink: Mutex<OutcomeSink>,
    backlog_bytes: AtomicUsize,
}

struct Waiting {
    submitter: Arc<Submitter>,
    ticket: u64,
    batch: Batch,
}

struct SimulatedCommitter {
    queue: UnboundedSender<Waiting>,
    submitter: Arc<Submitter>,
}

impl Committer for SimulatedCommitter {
    fn submit(&self, ticket: u64, batch: Batch) {
        self.submitter.backlog_bytes.fetch_add(batch.bytes(), Ordering::Relaxed);
        // The writer is gone only if its process is, and then nothing waits for the outcome.
        let _ = self.queue.send(Waiting { submitter: Arc::clone(&self.submitter), ticket, batch });
    }

    fn backlog_bytes(&self) -> usize {
        self.submitter.backlog_bytes.load(Ordering::Relaxed)
    }
}

/// Writes the queued batches, group by group.
pub(crate) struct DiskWriter {
    storage: MemoryStorage,
    bandwidth: Option<Resource>,
    writing: Arc<Mutex<Option<Batch>>>,
    faults: Arc<DiskFaults>,
    habits: DiskHabits,
    defect: Option<Defect>,
    /// Whether [`Defect::FullForGood`] has taken effect.
    is_stuck: bool,
    /// Whether the last put was refused for lack of disk space.
    is_full: bool,
    /// The first batch of the next group.
    held_back: Option<Waiting>,
    waiting: UnboundedReceiver<Waiting>,
    record_commits: Arc<AtomicU64>,
    written_bytes: Arc<AtomicU64>,
    syncs: Accesses,
    rng: StdRng,
}

impl DiskWriter {
    /// Runs until the process ends.
    pub(crate) async fn run(mut self) {
        while let Some(group) = self.next_group().await {
            let mut batch = Batch::default();
            group.iter().for_each(|one| batch.append(one.batch.clone()));
            if self.reports_early(&batch) {
                let result = self.storage.commit(&batch, Persist::Buffer);
                report(group, &result);
                self.rest(&batch).await;
                let _ = self.storage.sync();
            } else {
                let result = self.write(batch).await;
                if !group.iter().all(|one| one.batch.may_use_reserve()) {
                    self.is_full = matches!(result, Err(CommitError::DiskFull { .. }));
                }
                report(group, &result);
            }
        }
    }

    /// Whether a defect has this batch reported before it is synced.
    fn reports_early(&self, batch: &Batch) -> bool {
        match self.defect {
            Some(Defect::AcknowledgedBeforeSync) => true,
            Some(Defect::FollowerAcknowledgesBeforeItsDisk) => batch.writes().iter().any(adds_a_log_entry),
            _ => false,
        }
    }

    /// Like the real committer, this never groups batches that a full disk accepts with batches
    /// that it refuses.
    async fn next_group(&mut self) -> Option<Vec<Waiting>> {
        let first = match self.held_back.take() {
            Some(first) => first,
            None => self.waiting.recv().await?,
        };
        let mut group = vec![first];
        while !self.next_is_late()
            && let Ok(next) = self.waiting.try_recv()
        {
            if self.is_full && next.batch.may_use_reserve() != group[0].batch.may_use_reserve() {
                self.held_back = Some(next);
                break;
            }
            group.push(next);
        }
        Some(group)
    }

    async fn write(&mut self, batch: Batch) -> Result<(), CommitError> {
        if self.defect == Some(Defect::TreeOutsideTheBatch) {
            let (trees, others) = batch.writes().iter().cloned().partition(is_of_a_tree);
            self.write_whole(batch_of(others)).await?;
            return self.write_whole(batch_of(trees)).await;
        }
        if self.defect == Some(Defect::IndexOutsideTheBatch) {
            let is_entry = |write: &Write| write.space() == Space::Indexes;
            let (entries, others): (Vec<Write>, Vec<Write>) = batch.writes().iter().cloned().partition(is_entry);
            if !entries.is_empty() {
                self.write_whole(batch_of(others)).await?;
                return self.write_whole(batch_of(entries)).await;
            }
        }
        self.write_whole(batch).await
    }

    async fn write_whole(&mut self, batch: Batch) -> Result<(), CommitError> {
        *lock(&self.writing) = Some(batch.clone());
        self.rest(&batch).await;
        lock(&self.writing).take();
        if self.is_stuck {
            return Err(CommitError::DiskFull { free_bytes: 0, reserve_bytes: 0 });
        }
        let result = self.storage.commit(&batch, Persist::Sync);
        self.record_commits.fetch_add(u64::from(result.is_ok() && batch.stores_records()), Ordering::Relaxed);
        if result.is_ok() {
            self.written_bytes.fetch_add(batch.bytes() as u64, Ordering::Relaxed);
        }
        self.is_stuck = self.defect == Some(Defect::FullForGood) && matches!(result, Err(CommitError::DiskFull { .. }));
        result
    }

    fn next_is_late(&mut self) -> bool {
        self.habits.divides_instants && !self.waiting.is_empty() && self.rng.random_ratio(1, LATE_ONE_IN)
    }

    async fn rest(&mut self, batch: &Batch) {
        let DiskHabits { latency_min_ms, latency_max_ms, .. } = self.habits;
        let usual_ms = self.rng.random_range(latency_min_ms..=latency_max_ms);
        let _running = self.syncs.begin();
        if let Some(bandwidth) = &self.bandwidth {
            sleep_until(bandwidth.spend(batch.bytes())).await;
        }
        sleep(Duration::from_millis(self.faults.sync_ms(usual_ms))).await;
    }
}

fn is_of_a_tree(write: &Write) -> bool {
    write.space() == Space::Meta && write.key().starts_with(TREE_PREFIX)
}

fn adds_a_log_entry(write: &Write) -> bool {
    matches!(write, Write::Put { space: Space::Meta, key, .. } if log_keys::is_of_an_entry(key))
}

fn batch_of(writes: Vec<Write>) -> Batch {
    let mut batch = Batch::default();
    writes.into_iter().for_each(|write| batch.push(write));
    batch
}

/// Sends each submitter one outcome for all of its batches in the group.
fn report(group: Vec<Waiting>, result: &Result<(), CommitError>) {
    let mut parts: Vec<(Arc<Submitter>, u64, u64, usize)> = Vec::new();
    for Waiting { submitter, ticket, batch } in group {
        match parts.iter_mut().find(|(known, ..)| Arc::ptr_eq(known, &submitter)) {
            Some((_, _, last, bytes)) => (*last, *bytes) = (ticket, *bytes + batch.bytes()),
            None => parts.push((submitter, ticket, ticket, batch.bytes())),
        }
    }
    for (submitter, first, last, bytes) in parts {
        submitter.backlog_bytes.fetch_sub(bytes, Ordering::Relaxed);
        let outcome = CommitOutcome { first, last, result: result.clone() };
        submitter.sink.lock()(outcome);
    }
}

fn lock<T>(shared: &Mutex<T>) -> MutexGuard<'_, T> {
    shared.lock()
}
