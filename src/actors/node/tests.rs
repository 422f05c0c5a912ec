//! Tests a shard whose reads and commits finish only when the test lets them.

use std::assert_matches;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, Addr, AsyncContext as _, Context, Handler, Message, System};
use bytes::Bytes;
use parking_lot::Mutex;
use proptest::prelude::*;
use slipring_dynamo::anti_entropy::merkle::Digest;
use slipring_dynamo::hints::hint::HintBounds;
use slipring_dynamo::leaders::log::{Ballot, LogId, Position};
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::record_key::RecordKey;
use slipring_dynamo::ring::PartitionId;
use slipring_dynamo::tombstones::garbage_list::GARBAGE_PREFIX;
use slipring_dynamo::versions::hlc::HlcTime;
use slipring_dynamo::versions::precedence::Insistence;
use slipring_dynamo::versions::siblings::{Change, Siblings};
use slipring_dynamo::versions::version::ReplicaId;
use slipring_item::{Conflict, TableName, TableSchema};
use slipring_messages::batched::Batched;
use slipring_messages::cluster::View;
use slipring_messages::garbage::{CollectTombstones, SweepRecords, Tombstone};
use slipring_messages::hints::{CountHints, Hint, NextHints, SettleHints, Settlement, SurveyHints, WhichHints};
use slipring_messages::leaders::{LogError, LogStep, StepPartitionLog};
use slipring_messages::metadata::MetadataChanged;
use slipring_messages::repair::{AuditPartition, PageRange, ReadPage, StorePage, StoredPage};
use slipring_messages::replica::{
    CoordinateWrite, ReadReplica, ReadReplicaError, Slot, StaleEpoch, StoredRecord, WriteReplica,
};
use slipring_messages::storage::StorageFailed;
use slipring_messages::{LinkError, TraceId};
use slipring_metadata::{Command, Enrolled, Metadata, TableChange};
use slipring_metrics::Metrics;
use slipring_storage::{
    Batch, CommitOutcome, Committer, MemoryStorage, Persist, Priority, ReadJob, Readers, ScanRange, Space, Storage,
};
use tokio::sync::oneshot::Receiver;

use super::lookups::load;
use super::node_parts::StorageKey;
use super::record_store::{RecordStore, StoreParts};
use super::votes::Votes;
use super::{Committed, Node, NodeLimits, NodeParts, ShardReaders};
use crate::archive_backlog::ArchiveBacklog;
use crate::boot_clock::BootClock;
use crate::load::client_load::ClientLoad;

const PARTITION: PartitionId = PartitionId(0);

pub(super) const LIMITS: NodeLimits = NodeLimits {
    logs_bytes: usize::MAX,
    siblings_warn: 25,
    siblings_max: 100,
    siblings_max_bytes: 8 << 20,
    max_clock_skew_ms: 500,
    hints: HintBounds { max_bytes: 1 << 20, max_age_ms: 1_000 },
    cache_bytes: 0,
    expired_min_age_ms: 0,
    keeps_trees: true,
    change_log_bytes: 1 << 20,
};

/// Reads at once and delivers late, so that results are as old as they can be.
pub(super) struct HeldDisk {
    pub(super) storage: MemoryStorage,
    results: Mutex<Vec<Box<dyn FnOnce() + Send>>>,
    pub(super) batches: Mutex<Vec<(u64, Batch)>>,
}

impl HeldDisk {
    pub(super) fn new() -> Arc<Self> {
        Arc::new(Self { storage: MemoryStorage::new(), results: Mutex::default(), batches: Mutex::default() })
    }
}

impl Readers for HeldDisk {
    fn submit(&self, _: Priority, job: ReadJob) {
        self.results.lock().push(job(&self.storage));
    }
}

pub(super) struct HeldCommitter(pub(super) Arc<HeldDisk>);

impl Committer for HeldCommitter {
    fn submit(&self, ticket: u64, batch: Batch) {
        self.0.batches.lock().push((ticket, batch));
    }

    fn backlog_bytes(&self) -> usize {
        0
    }
}

/// Opens a store that reads from `storage`, and leaves its batches with `disk`.
pub(super) fn open_records(directory: u64, storage: Arc<dyn Storage>, disk: &Arc<HeldDisk>) -> RecordStore {
    let parts = StoreParts {
        shard: 0,
        shards: 1,
        replica: ReplicaId { directory, epoch: 1 << 32 },
        wall: Arc::new(|| 1_000_000),
        storage,
        committer: Box::new(HeldCommitter(Arc::clone(disk))),
        limits: LIMITS,
        indexes: Arc::default(),
        votes: Votes::default(),
        archive_backlog: ArchiveBacklog::default(),
        metrics: Metrics::new(),
    };
    RecordStore::open(parts).unwrap()
}

struct NoFailure;

impl Actor for NoFailure {
    type Context = Context<Self>;
}

impl Handler<StorageFailed> for NoFailure {
    type Result = ();

    fn handle(&mut self, failed: StorageFailed, _: &mut Self::Context) {
        panic!("{}", failed.reason);
    }
}

struct Shard {
    node: Addr<Node>,
    disk: Arc<HeldDisk>,
}

impl Shard {
    fn start(cache_bytes: u64) -> Self {
        Self::with_timeout(cache_bytes, Duration::from_secs(60))
    }

    fn with_timeout(cache_bytes: u64, request_timeout: Duration) -> Self {
        Self::open(HeldDisk::new(), 1, cache_bytes, request_timeout)
    }

    /// Starts the next process on the same disk.
    fn restart(self) -> Self {
        Self::open(self.disk, 2, 0, Duration::from_secs(60))
    }

    fn open(disk: Arc<HeldDisk>, generation: u64, cache_bytes: u64, request_timeout: Duration) -> Self {
        let node = Node::open(NodeParts {
            clock: BootClock::for_test(),
            local: NodeId::new("a").unwrap(),
            shard: 0,
            shards: 1,
            replica: ReplicaId { directory: 1, epoch: generation << 32 },
            wall: Arc::new(|| 1_000_000),
            storage: Arc::new(disk.storage.clone()),
            committer: Box::new(HeldCommitter(Arc::clone(&disk))),
            limits: NodeLimits { cache_bytes, ..LIMITS },
            indexes: Arc::default(),
            client_load: ClientLoad::default(),
            archive_backlog: ArchiveBacklog::default(),
            metrics: Metrics::new(),
            storage_failed: NoFailure.start().recipient(),
        });
        let context = Context::<Node>::new();
        let shard = context.address().recipient();
        let readers = ShardReaders { readers: disk.clone(), threads: 8, request_timeout, shard };
        Self { node: context.run(node.unwrap().with_readers(Some(readers))), disk }
    }

    /// Waits until the shard has handled all messages so far.
    async fn catch_up(&self) {
        self.node.send(CountHints).await.unwrap();
    }

    async fn ask<M: Message<Result: Send> + Send + 'static>(&self, request: M) -> Receiver<M::Result>
    where
        Node: Handler<Batched<M>>,
    {
        let (alone, answer) = Batched::alone(request);
        self.node.send(alone).await.unwrap();
        answer
    }

    /// Sends a request, and lets the disk do all that it needs.
    async fn complete<M: Message<Result: Send> + Send + 'static>(&self, request: M) -> M::Result
    where
        Node: Handler<Batched<M>>,
    {
        let answer = self.ask(request).await;
        self.finish_all().await;
        answer.await.unwrap()
    }

    async fn write(&self, number: u8, slot: Slot, value: Option<Bytes>) {
        drop(self.ask(CoordinateWrite { slot, ..write(number, value, 0) }).await);
    }

    async fn read(&self, number: u8) -> Receiver<Result<Siblings, ReadReplicaError>> {
        self.ask(read(number, 0)).await
    }

    /// Finishes one of the reads. Returns `false` if there is none.
    async fn deliver(&self, which: usize) -> bool {
        let Some(which) = which.checked_rem(self.disk.results.lock().len()) else { return false };
        self.disk.results.lock().remove(which)();
        self.catch_up().await;
        true
    }

    /// Commits the oldest batch. Returns `false` if there is none.
    async fn commit(&self) -> bool {
        let Some((ticket, batch)) = self.disk.batches.lock().extract_if(.., |_| true).next() else {
            return false;
        };
        let result = self.disk.storage.commit(&batch, Persist::Sync);
        self.node.send(Committed(CommitOutcome { first: ticket, last: ticket, result })).await.unwrap();
        true
    }

    async fn finish_all(&self) {
        while self.commit().await || self.deliver(0).await {}
    }

    /// Returns all hints for [`target`], which it asks for two at a time.
    async fn hints(&self) -> Vec<Hint> {
        let mut hints: Vec<Hint> = Vec::new();
        loop {
            let which = WhichHints::ByKey(hints.last().map(|hint| hint.key.clone()));
            let page = self.next_hints(which, 2).await;
            if page.is_empty() {
                return hints;
            }
            hints.extend(page);
        }
    }

    async fn next_hints(&self, which: WhichHints, limit: usize) -> Vec<Hint> {
        let page = self.node.send(NextHints { target: target(), which, limit });
        self.catch_up().await;
        self.finish_all().await;
        page.await.unwrap().unwrap()
    }

    fn stored(&self, number: u8, slot: &Slot) -> Siblings {
        let record = load(&self.disk.storage, &StorageKey::of(&key(number), slot)).unwrap();
        record.map(|record| record.siblings).unwrap_or_default()
    }
}

fn key(number: u8) -> RecordKey {
    RecordKey::new(PARTITION, "kv", &[number])
}

fn target() -> NodeId {
    NodeId::new("b").unwrap()
}

fn write(number: u8, value: Option<Bytes>, leader_epoch: u64) -> CoordinateWrite {
    CoordinateWrite {
        deadline: None,
        trace: TraceId(1),
        epoch: 0,
        key: key(number),
        slot: Slot::Own,
        context: None,
        change: Change { value, expires_at_ms: None, leader_epoch },
        conflict: Conflict::Lww,
        above: None,
        is_sequenced: false,
    }
}

fn read(number: u8, epoch: u64) -> ReadReplica {
    ReadReplica { trace: TraceId(1), epoch, key: key(number), slot: Slot::Own, binds: false, is_for_repair: false }
}

pub(super) fn founded_alone() -> Metadata {
    let view = View::of_members(&["a"], 1);
    let member = Enrolled { known: view.members[0].clone(), log_id: 1 };
    Metadata::founded(vec![member], view.ring().clone(), view.quorum)
}

fn value_of(siblings: &Siblings) -> Option<Bytes> {
    siblings.versions().first()?.value.clone()
}

#[derive(Clone, Debug)]
enum Step {
    Write(u8),
    Read(u8),
    Audit,
    Deliver(usize),
    Commit,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        2 => (0..3_u8).prop_map(Step::Write),
        2 => (0..3_u8).prop_map(Step::Read),
        1 => Just(Step::Audit),
        3 => (0..12_usize).prop_map(Step::Deliver),
        2 => Just(Step::Commit),
    ];
    prop::collection::vec(step, 0..100)
}

async fn play(steps: Vec<Step>, cache_bytes: u64) {
    let shard = Shard::start(cache_bytes);
    let (mut written, mut reads, mut audits) = ([const { None }; 3], Vec::new(), Vec::new());
    for (count, step) in (0_u8..).zip(steps) {
        match step {
            Step::Write(number) => {
                let value = written[usize::from(number)].insert(Bytes::from(vec![count]));
                shard.write(number, Slot::Own, Some(value.clone())).await;
            }
            Step::Read(number) => reads.push((shard.stored(number, &Slot::Own), shard.read(number).await)),
            Step::Audit => audits.push(shard.node.send(AuditPartition { partition: PARTITION, limit: 2 })),
            Step::Deliver(which) => drop(shard.deliver(which).await),
            Step::Commit => drop(shard.commit().await),
        }
        shard.catch_up().await;
    }
    shard.finish_all().await;
    assert_eq!([0, 1, 2].map(|number| value_of(&shard.stored(number, &Slot::Own))), written);
    for (committed_before, answer) in reads {
        assert!(value_of(&answer.await.unwrap().unwrap()) >= value_of(&committed_before));
    }
    for audit in audits {
        let finding = audit.await.unwrap().ok().and_then(|progress| progress.finding);
        assert_eq!(finding.map_or(0, |finding| finding.corrected), 0);
    }
}

proptest! {
    #[test]
    fn late_reads_reorder_no_write_and_miss_none(steps in steps(), has_cache: bool) {
        System::new().block_on(play(steps, if has_cache { 1 << 20 } else { 0 }));
    }
}

impl Shard {
    /// Starts a shard of another replica.
    fn start_peer() -> Self {
        Self::open(HeldDisk::new(), 9, 0, Duration::from_secs(60))
    }

    /// Adds a sibling, so that a version that is lost shows.
    async fn add_sibling(&self, number: u8) {
        let add = CoordinateWrite { conflict: Conflict::Siblings, ..write(number, Some("v".into()), 0) };
        drop(self.ask(add).await);
    }

    async fn merge(&self, key: RecordKey, siblings: Siblings) {
        let trace = TraceId::BACKGROUND;
        let conflict = Conflict::Siblings;
        let insists = Insistence::Nothing;
        let write = WriteReplica { trace, epoch: 0, key, slot: Slot::Own, siblings, conflict, insists };
        self.complete(write).await.unwrap();
    }

    /// Reads a page for another shard.
    async fn page(&self, after: Option<RecordKey>, limit: u32) -> StorePage {
        let range = PageRange { partition: PARTITION, tables: Vec::new(), after, limit };
        let page = self.complete(ReadPage { epoch: 0, range: range.clone() }).await.unwrap();
        StorePage { epoch: 0, range, page, tables: [("kv".to_owned(), Conflict::Siblings)].into() }
    }

    async fn store_page(&self, page: StorePage) -> StoredPage {
        let stored = self.node.send(page);
        self.catch_up().await;
        self.finish_all().await;
        stored.await.unwrap().unwrap()
    }
}

/// Stores a page of three keys somewhere among these steps.
async fn play_with_page(before: Vec<Step>, after: Vec<Step>, cache_bytes: u64) {
    let peer = Shard::start_peer();
    for number in 0..3 {
        peer.add_sibling(number).await;
    }
    peer.finish_all().await;
    let shard = Shard::start(cache_bytes);
    let mut versions = [1; 3];
    let mut play_steps = async |steps: Vec<Step>| {
        for step in steps {
            match step {
                Step::Write(number) => {
                    versions[usize::from(number)] += 1;
                    shard.add_sibling(number).await;
                }
                Step::Read(number) => drop(shard.read(number).await),
                Step::Deliver(which) => drop(shard.deliver(which).await),
                Step::Audit | Step::Commit => drop(shard.commit().await),
            }
            shard.catch_up().await;
        }
    };
    play_steps(before).await;
    let stored = shard.node.send(peer.page(None, 100).await);
    shard.catch_up().await;
    play_steps(after).await;
    shard.finish_all().await;
    for (key, siblings) in stored.await.unwrap().unwrap().to_merge {
        shard.merge(key, siblings).await;
    }
    assert_eq!([0, 1, 2].map(|number| shard.stored(number, &Slot::Own).versions().len()), versions);

    let audit = shard.node.send(AuditPartition { partition: PARTITION, limit: 100 });
    shard.catch_up().await;
    shard.finish_all().await;
    assert_eq!(audit.await.unwrap().unwrap().finding.unwrap().corrected, 0);
}

/// Copies all pages from a peer, where each side has some keys, and both have equal copies of some.
async fn copy_in_pages(ours: BTreeSet<u8>, theirs: BTreeSet<u8>, equal: BTreeSet<u8>, limit: u32) {
    let peer = Shard::start_peer();
    let shard = Shard::start(0);
    for number in theirs.union(&equal) {
        peer.add_sibling(*number).await;
    }
    peer.finish_all().await;
    for number in &equal {
        shard.merge(key(*number), peer.stored(*number, &Slot::Own)).await;
    }
    for number in &ours {
        shard.add_sibling(*number).await;
    }
    shard.finish_all().await;

    let mut all = shard.store_page(peer.page(None, limit).await).await;
    while let Some(last) = all.compared_up_to {
        let next = shard.store_page(peer.page(Some(last), limit).await).await;
        all.records += next.records;
        all.to_merge.extend(next.to_merge);
        all.to_push.extend(next.to_push);
        all.compared_up_to = next.compared_up_to;
    }
    let new = &(&theirs - &ours) - &equal;
    let differing = &(&theirs | &equal) & &ours;
    assert_eq!(all.records, new.len() as u64);
    assert!(new.iter().all(|number| shard.stored(*number, &Slot::Own) == peer.stored(*number, &Slot::Own)));
    assert_eq!(Vec::from_iter(all.to_merge.into_keys()), Vec::from_iter(differing.into_iter().map(key)));
    assert_eq!(all.to_push, Vec::from_iter(ours.into_iter().map(key)));
}

fn few_steps() -> impl Strategy<Value = Vec<Step>> {
    (steps(), 0..8_usize).prop_map(|(steps, count)| steps.into_iter().take(count).collect())
}

fn some_keys() -> impl Strategy<Value = BTreeSet<u8>> {
    prop::collection::btree_set(0..30_u8, 0..20)
}

proptest! {
    #[test]
    fn a_page_overwrites_no_write_that_races_with_it(before in few_steps(), after in few_steps(), has_cache: bool) {
        System::new().block_on(play_with_page(before, after, if has_cache { 1 << 20 } else { 0 }));
    }

    #[test]
    fn pages_find_every_difference_once(
        ours in some_keys(),
        theirs in some_keys(),
        equal in some_keys(),
        limit in 1..20_u32,
    ) {
        System::new().block_on(copy_in_pages(ours, theirs, equal, limit));
    }
}

#[actix::test]
async fn a_page_ends_at_a_megabyte_although_small_records_came_first() {
    let peer = Shard::start_peer();
    for number in 0..20 {
        peer.write(number, Slot::Own, Some(vec![0; if number < 5 { 1 } else { 400_000 }].into())).await;
    }
    peer.finish_all().await;
    let page = peer.page(None, 100).await.page;
    assert_eq!((page.records.len(), page.covers_up_to), (7, Some(key(6))));
}

#[actix::test]
async fn a_damaged_copy_is_left_to_the_ordinary_merge() {
    let peer = Shard::start_peer();
    let shard = Shard::start(0);
    for replica in [&peer, &shard] {
        replica.add_sibling(0).await;
        replica.finish_all().await;
    }
    assert!(shard.disk.storage.corrupt(Space::Records, key(0).as_bytes()));
    let stored = shard.store_page(peer.page(None, 100).await).await;
    assert_eq!((stored.records, stored.to_merge.len(), stored.to_push.len()), (0, 1, 0));
}

#[test]
fn an_item_that_is_written_while_its_tombstone_is_read_stays() {
    System::new().block_on(async {
        let shard = Shard::start(1 << 20);
        shard.write(0, Slot::Own, None).await;
        shard.write(1, Slot::Own, None).await;
        shard.finish_all().await;
        let digest = |number| Digest::of_record(key(number).as_bytes(), &shard.stored(number, &Slot::Own));
        let tombstones = [0, 1].map(|number| Tombstone { key: key(number), digest: digest(number) }).into();
        let collected = shard.ask(CollectTombstones { partition: PARTITION, tombstones }).await;
        shard.write(0, Slot::Own, Some("back".into())).await;
        shard.finish_all().await;
        assert_eq!(collected.await, Ok(Ok(1)));
        assert_eq!(value_of(&shard.stored(0, &Slot::Own)), Some("back".into()));
    });
}

#[test]
fn a_hint_that_is_written_while_it_is_settled_stays() {
    System::new().block_on(async {
        let (shard, target) = (Shard::start(1 << 20), NodeId::new("b").unwrap());
        let slot = Slot::HintFor(target.clone());
        shard.write(0, slot.clone(), Some("delivered".into())).await;
        shard.write(1, slot.clone(), Some("delivered".into())).await;
        shard.finish_all().await;
        let hints = [0, 1].map(|number| Hint { key: key(number), siblings: shard.stored(number, &slot), since_ms: 0 });
        shard.node.do_send(SettleHints { target, hints: hints.into(), how: Settlement::Delivered });
        shard.write(0, slot.clone(), Some("newer".into())).await;
        shard.finish_all().await;
        assert_eq!([0, 1].map(|number| value_of(&shard.stored(number, &slot))), [Some("newer".into()), None]);
    });
}

#[derive(Clone, Debug)]
enum HintStep {
    Write(u8, usize),
    Settle(u8),
    Deliver(usize),
    Commit { is_refused: bool },
}

fn hint_steps() -> impl Strategy<Value = Vec<HintStep>> {
    let step = prop_oneof![
        2 => (0..4_u8, 0..300_usize).prop_map(|(number, bytes)| HintStep::Write(number, bytes)),
        1 => (0..4_u8).prop_map(HintStep::Settle),
        3 => (0..12_usize).prop_map(HintStep::Deliver),
        3 => prop::bool::weighted(0.3).prop_map(|is_refused| HintStep::Commit { is_refused }),
    ];
    prop::collection::vec(step, 0..100)
}

async fn play_hints(steps: Vec<HintStep>, cache_bytes: u64) {
    let shard = Shard::start(cache_bytes);
    let slot = Slot::HintFor(target());
    for step in steps {
        match step {
            HintStep::Write(number, bytes) => shard.write(number, slot.clone(), Some(vec![0; bytes].into())).await,
            HintStep::Settle(number) => {
                let hint = Hint { key: key(number), siblings: shard.stored(number, &slot), since_ms: 0 };
                shard.node.do_send(SettleHints { target: target(), hints: vec![hint], how: Settlement::Delivered });
            }
            HintStep::Deliver(which) => drop(shard.deliver(which).await),
            HintStep::Commit { is_refused } => {
                shard.disk.storage.set_full(is_refused);
                shard.commit().await;
                shard.disk.storage.set_full(false);
            }
        }
        shard.catch_up().await;
    }
    shard.finish_all().await;
    let stored = shard.disk.storage.scan(Space::Hints, ScanRange::all(), usize::MAX).unwrap().entries;
    let bytes: usize = stored.iter().map(|(_, value)| value.len()).sum();
    let counted = shard.node.send(CountHints).await.unwrap();
    let sums = counted.first().map_or((0, 0), |pending| (pending.keys, pending.bytes));
    assert_eq!(sums, (stored.len() as u64, bytes as u64));
    assert_eq!(shard.hints().await.len(), stored.len());
    assert_eq!(shard.restart().node.send(CountHints).await.unwrap(), counted);
}

proptest! {
    #[test]
    fn the_sums_of_hints_match_the_disk_after_late_reads_and_refusals(steps in hint_steps(), has_cache: bool) {
        System::new().block_on(play_hints(steps, if has_cache { 1 << 20 } else { 0 }));
    }
}

#[actix::test]
async fn a_tombstone_stays_while_its_key_has_a_hint_or_gets_one() {
    let shard = Shard::start(0);
    let slot = Slot::HintFor(target());
    for number in 0..3 {
        shard.write(number, Slot::Own, None).await;
    }
    shard.write(0, slot.clone(), Some("older".into())).await;
    shard.finish_all().await;
    let digest = |number| Digest::of_record(key(number).as_bytes(), &shard.stored(number, &Slot::Own));
    let tombstones = [0, 1, 2].map(|number| Tombstone { key: key(number), digest: digest(number) }).into();
    let collected = shard.ask(CollectTombstones { partition: PARTITION, tombstones }).await;
    shard.write(1, slot, Some("meanwhile".into())).await;
    shard.finish_all().await;
    assert_eq!(collected.await, Ok(Ok(1)));
    assert_eq!(shard.stored(2, &Slot::Own), Siblings::default());
}

#[actix::test]
async fn an_old_hint_is_found_behind_many_new_ones_and_a_damaged_one_is_dropped() {
    let minter = Shard::start(0);
    let siblings = minter.complete(write(0, Some(vec![0; 100_000].into()), 0)).await.unwrap();
    let at = |number| StorageKey::of(&key(number), &Slot::HintFor(target())).key;
    let mut batch = Batch::default();
    for number in 0..100 {
        let born = if number == 99 { HlcTime::default() } else { siblings.latest().unwrap() };
        batch.put(Space::Hints, at(number), StoredRecord { born, siblings: siblings.clone() }.to_bytes());
    }
    minter.disk.storage.commit(&batch, Persist::Sync).unwrap();
    assert!(minter.disk.storage.corrupt(Space::Hints, &at(7)));
    let shard = minter.restart();
    let old = shard.next_hints(WhichHints::ByAge { before_ms: 1, after: None }, 10).await;
    assert_eq!(Vec::from_iter(old.into_iter().map(|hint| hint.key)), [key(99)]);
    let survey = shard.node.send(SurveyHints).await.unwrap();
    assert_eq!((survey.waiting[0].pending.keys, survey.dirty.len()), (99, 1));
}

#[actix::test]
async fn a_new_hint_needs_no_read_and_one_whose_read_is_dropped_marks_its_range() {
    let shard = Shard::with_timeout(0, Duration::ZERO);
    for (number, dirty_ranges) in [(0, 0), (1, 0), (0, 1)] {
        shard.write(number, Slot::HintFor(target()), Some("missed".into())).await;
        shard.finish_all().await;
        assert_eq!(shard.node.send(SurveyHints).await.unwrap().dirty.len(), dirty_ranges);
    }
}

#[test]
fn a_read_that_has_waited_too_long_is_dropped_unless_another_request_shares_it() {
    System::new().block_on(async {
        let shard = Shard::with_timeout(1 << 20, Duration::ZERO);
        let (alone, first, second) = (shard.read(0).await, shard.read(1).await, shard.read(1).await);
        shard.finish_all().await;
        assert_eq!(alone.await, Ok(Err(LinkError::TimedOut.into())));
        assert_eq!((first.await, second.await), (Ok(Ok(Siblings::default())), Ok(Ok(Siblings::default()))));
    });
}

#[test]
fn a_full_backlog_refuses_only_what_needs_the_disk() {
    System::new().block_on(async {
        let (shard, large) = (Shard::start(1 << 20), Bytes::from(vec![0; 400_000]));
        shard.write(0, Slot::Own, Some("cached".into())).await;
        shard.finish_all().await;
        for number in 1..200 {
            shard.write(number, Slot::Own, Some(large.clone())).await;
        }
        assert!(shard.disk.results.lock().len() < 100);
        let refused = shard.read(200).await.try_recv().unwrap();
        assert_matches!(refused, Err(ReadReplicaError::Link(LinkError::Overloaded(_))));
        assert_eq!(value_of(&shard.read(0).await.try_recv().unwrap().unwrap()), Some("cached".into()));
        shard.finish_all().await;
        let accepted = shard.read(200).await;
        shard.finish_all().await;
        assert_eq!(accepted.await, Ok(Ok(Siblings::default())));
    });
}

#[actix::test]
async fn a_binding_read_refuses_older_epochs_even_after_a_restart() {
    let shard = Shard::start(0);
    let refused = Err(StaleEpoch { epoch: 9 }.into());
    for epoch in [7, 1] {
        assert_eq!(shard.complete(read(0, epoch)).await, Ok(Siblings::default()), "a plain read promises nothing");
    }
    assert_eq!(shard.complete(ReadReplica { binds: true, ..read(0, 9) }).await, Ok(Siblings::default()));
    assert_eq!(shard.complete(read(0, 8)).await, refused);
    let shard = shard.restart();
    assert_eq!(shard.complete(read(0, 8)).await, refused);
    assert_eq!(shard.complete(read(0, 9)).await, Ok(Siblings::default()));
}

/// The former sequencer still counts its write, so the new one must not decide without it.
#[actix::test]
async fn a_binding_read_shows_a_write_that_is_on_its_way_to_the_disk() {
    let minter = Shard::start(0);
    let replicate = async |value: &'static str| WriteReplica {
        trace: TraceId(1),
        epoch: 1,
        key: key(0),
        slot: Slot::Own,
        siblings: minter.complete(write(0, Some(value.into()), 0)).await.unwrap(),
        conflict: Conflict::Lww,
        insists: Insistence::Nothing,
    };
    let shard = Shard::start(1 << 20);
    shard.complete(replicate("older").await).await.unwrap();
    let acknowledgement = shard.ask(replicate("newer").await).await;
    let found = shard.complete(ReadReplica { binds: true, ..read(0, 2) }).await.unwrap();
    assert_eq!(acknowledgement.await, Ok(Ok(())));
    assert_eq!(value_of(&found), Some("newer".into()));
}

/// The first batch carries the ceiling of the clock, and the disk refuses it.
#[actix::test]
async fn the_next_process_mints_later_dots_although_the_disk_was_full() {
    let shard = Shard::start(0);
    shard.disk.storage.set_full(true);
    shard.complete(write(0, Some("refused".into()), 0)).await.expect("the minter does not wait for its disk");
    shard.disk.storage.set_full(false);
    let before = shard.complete(write(1, Some("before".into()), 0)).await.unwrap();
    let after = shard.restart().complete(write(2, Some("after".into()), 0)).await.unwrap();
    assert!(after.latest() > before.latest());
}

/// Otherwise a write would rank below the version that it supersedes, and copies could drop each
/// other in a circle.
#[actix::test]
async fn a_write_is_never_stamped_with_an_older_leader_epoch_than_its_record() {
    let shard = Shard::start(0);
    shard.complete(write(0, Some("first".into()), 2)).await.unwrap();
    assert_eq!(shard.complete(write(0, None, 1)).await, Err(StaleEpoch { epoch: 2 }.into()));
    shard.complete(write(0, None, 2)).await.unwrap();
}

/// A request without a reply would keep its node from stopping.
#[actix::test]
async fn a_step_of_a_log_is_answered_although_its_table_is_dropped_meanwhile() {
    let shard = Shard::start(0);
    let mut metadata = founded_alone();
    let name = TableName::new("counters").unwrap();
    let table = TableSchema { name: name.clone(), ..TableSchema::kv() }.with_leader();
    metadata.apply(1, &Command::ChangeTables(TableChange::Create(table))).unwrap();
    shard.node.send(MetadataChanged(Arc::new(metadata.clone()))).await.unwrap();
    shard.finish_all().await;
    let log = LogId { partition: PARTITION, table: metadata.tables()[0].id };
    let ballot = Ballot { fence: metadata.topology().fence(PARTITION), attempt: 1 };
    let reply = shard.ask(StepPartitionLog { log, step: LogStep::Promise { ballot, last: Position::default() } }).await;
    metadata.apply(2, &Command::ChangeTables(TableChange::Drop { table: name })).unwrap();
    shard.node.send(MetadataChanged(Arc::new(metadata))).await.unwrap();
    shard.finish_all().await;
    assert_matches!(reply.await, Ok(Err(LogError::Storage(_))));
}

#[actix::test]
async fn nothing_is_swept_before_the_ring_is_known() {
    let shard = Shard::start(0);
    shard.complete(write(0, None, 0)).await.unwrap();
    let storage = &shard.disk.storage;
    let listed = || storage.scan(Space::Meta, ScanRange::prefix(GARBAGE_PREFIX), usize::MAX).unwrap().entries;
    let mut unlist = Batch::default();
    unlist.delete(Space::Meta, listed().remove(0).0);
    storage.commit(&unlist, Persist::Sync).unwrap();
    let sweep = async || {
        let swept = shard.node.send(SweepRecords { after: None, limit: 10 });
        shard.catch_up().await;
        shard.finish_all().await;
        swept.await.unwrap().unwrap();
    };
    sweep().await;
    assert_eq!(listed().len(), 0);
    shard.node.send(MetadataChanged(Arc::new(founded_alone()))).await.unwrap();
    sweep().await;
    assert_eq!(listed().len(), 1);
}
