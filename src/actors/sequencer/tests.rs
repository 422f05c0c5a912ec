//! Tests the sequencer alone. The test decides when reads are answered, and all writes succeed.

use std::assert_matches;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, Addr, Context, Handler, ResponseFuture};
use parking_lot::Mutex;
use slipring_dynamo::feature_level::FeatureLevel;
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::replicas::copies::Quorum;
use slipring_dynamo::ring::Member;
use slipring_dynamo::ring::claim::claim;
use slipring_dynamo::ring::topology::Topology;
use slipring_dynamo::versions::context;
use slipring_dynamo::versions::siblings::Versions;
use slipring_dynamo::versions::version::VersionVector;
use slipring_item::{
    Action, AttributeValue, Conflict, Item, Key, KeyValue, Modification, Step, TableId, TableSchema, TransactionId,
};
use slipring_messages::batched::{Answers, Batched};
use slipring_messages::client::{GetReply, PutError, PutReply};
use slipring_messages::cluster::{MemberAddress, View};
use slipring_messages::holds::{HoldItem, HoldItems, ReleaseItem};
use slipring_messages::leaders::{ModifyRecords, ProposeWrite, ReadAsLeader};
use slipring_messages::load::CountKeys;
use slipring_messages::metadata::{ConfirmMetadata, HeardOfRing};
use slipring_messages::modify::{Changed, Modify, ModifyError, QuorumGet, SequenceModify, WriteSequenced};
use slipring_messages::replica::StaleEpoch;
use slipring_messages::{LinkError, TraceId};
use tokio::sync::oneshot::{self, Receiver};

use super::pass_on_modify::Place;
use super::write_sequencer::WriteSequencer;
use crate::cluster::Attach;
use crate::cluster::Cluster;
use crate::node_context::NodeContext;

type Reads = Arc<Mutex<Vec<Answers<<QuorumGet as actix::Message>::Result>>>>;

/// A fake coordinator.
struct Coordinator {
    reads: Reads,
    writes: Arc<Mutex<usize>>,
}

impl Actor for Coordinator {
    type Context = Context<Self>;
}

impl Handler<QuorumGet> for Coordinator {
    type Result = ResponseFuture<<QuorumGet as actix::Message>::Result>;

    fn handle(&mut self, _: QuorumGet, _: &mut Self::Context) -> Self::Result {
        let (answers, answer) = Answers::to_one();
        self.reads.lock().push(answers);
        Box::pin(async move { answer.await.expect("the test answers") })
    }
}

impl Handler<WriteSequenced> for Coordinator {
    type Result = Result<PutReply, PutError>;

    fn handle(&mut self, write: WriteSequenced, _: &mut Self::Context) -> Self::Result {
        *self.writes.lock() += 1;
        Ok(PutReply { context: write.seen, siblings: 1 })
    }
}

/// A fake metadata log.
struct Rings(Arc<Mutex<Vec<u64>>>);

impl Actor for Rings {
    type Context = Context<Self>;
}

impl Handler<HeardOfRing> for Rings {
    type Result = ();

    fn handle(&mut self, HeardOfRing { epoch }: HeardOfRing, _: &mut Self::Context) {
        self.0.lock().push(epoch);
    }
}

/// Returns the view after these changes. Each sidelines a node (`true`) or restores it.
fn view(local: &NodeId, changes: &[(&NodeId, bool)]) -> Arc<View> {
    let member = |name| Member { id: NodeId::new(name).unwrap(), zone: None, weight: 1 };
    let members = ["a", "b"].map(member);
    let mut topology = Topology::settled(claim(None, &members, 8, 2).unwrap());
    changes.iter().for_each(|(node, sidelined)| assert!(topology.sideline(node, *sidelined)));
    let address = |member: &Member| MemberAddress { member: member.clone(), address: member.id.to_string() };
    Arc::new(View {
        local: local.clone(),
        topology: Arc::new(topology),
        members: Arc::new(members.iter().map(address).collect()),
        quorum: Quorum::new(2, 1, 1).unwrap(),
        sloppy: true,
        feature_level: Default::default(),
        vector_indexes: Default::default(),
        shard_places: Default::default(),
        dropped_tables: Default::default(),
        settings: Default::default(),
        backups: Default::default(),
        purges: Default::default(),
        first_table_of_level_7: Default::default(),
        diagnosis: Arc::default(),
        reachable: members.iter().map(|member| member.id.clone()).collect::<BTreeSet<_>>(),
        tables: vec![TableSchema { conflict: Conflict::Lww, ..TableSchema::kv() }].into(),
    })
}

fn put() -> Modify {
    let item = Item::from_iter([("key", AttributeValue::S("k".to_owned()))]);
    let key = Key { partition: KeyValue::S("k".to_owned()), sort: None };
    let modification = Modification { condition: None, action: Action::Put(item) };
    let step = Step::Change(modification);
    Modify { trace: TraceId(1), table: "kv".to_owned(), key: key.to_bytes(), step, timeout_ms: None }
}

/// Starts a worker's sequencer, whose reads and writes go to `coordinator`.
fn start_with(view: &View, coordinator: Coordinator, rings: Rings) -> (Cluster, Addr<WriteSequencer>) {
    let mut context = NodeContext::for_tests(view);
    let limits = &mut Arc::make_mut(&mut context.config).limits;
    (limits.request_timeout_ms, limits.inflight_requests) = (5_000, 3);
    let cluster = Cluster::with_context(&context, view.clone());
    let coordinator = coordinator.start();
    cluster.fake::<QuorumGet>(coordinator.clone());
    cluster.fake::<WriteSequenced>(coordinator);
    cluster.fake::<HeardOfRing>(rings.start());
    cluster.ignore::<ConfirmMetadata>();
    cluster.ignore::<ModifyRecords>();
    cluster.ignore::<ReadAsLeader>();
    cluster.ignore::<ProposeWrite>();
    cluster.ignore::<CountKeys>();
    let sequencer = cluster.start(WriteSequencer::new(&context, cluster.view()));
    sequencer.do_send(Attach::to(&cluster));
    cluster.subscribe(sequencer.clone());
    (cluster, sequencer)
}

/// Starts another node, which has a link to the stage's.
fn start_other(view: &View, stage: &Stage) -> (Cluster, Addr<WriteSequencer>) {
    let coordinator = Coordinator { reads: Arc::default(), writes: Arc::default() };
    let (cluster, sequencer) = start_with(view, coordinator, Rings(Arc::default()));
    cluster.fake_peer::<Batched<SequenceModify>>(&stage.local, stage.sequencer.clone());
    cluster.fake_peer::<Batched<HoldItem>>(&stage.local, stage.sequencer.clone());
    cluster.fake_peer::<Batched<ReleaseItem>>(&stage.local, stage.sequencer.clone());
    (cluster, sequencer)
}

/// A sequencer on the key's second replica, with the first replica sidelined.
struct Stage {
    first: NodeId,
    local: NodeId,
    cluster: Cluster,
    sequencer: Addr<WriteSequencer>,
    reads: Reads,
    writes: Arc<Mutex<usize>>,
    /// The epochs of newer rings that were reported to the log.
    heard: Arc<Mutex<Vec<u64>>>,
}

impl Stage {
    fn set() -> Self {
        let [a, b] = ["a", "b"].map(|name| NodeId::new(name).unwrap());
        let all = view(&a, &[]);
        let first = Place::of(&all, &put(), None).unwrap().sequencer(&all).unwrap().clone();
        let local = if first == a { b } else { a };
        let (reads, writes) = (Reads::default(), Arc::<Mutex<usize>>::default());
        let heard = Arc::<Mutex<Vec<u64>>>::default();
        let coordinator = Coordinator { reads: Arc::clone(&reads), writes: Arc::clone(&writes) };
        let (cluster, sequencer) = start_with(&view(&local, &[(&first, true)]), coordinator, Rings(Arc::clone(&heard)));
        Self { first, local, cluster, sequencer, reads, writes, heard }
    }

    fn ask(&self) -> Receiver<Result<Changed, ModifyError>> {
        self.ask_as_of(view(&self.local, &[(&self.first, true)]).topology.epoch())
    }

    /// Sends a put from a sender that uses this ring epoch.
    fn ask_as_of(&self, epoch: u64) -> Receiver<Result<Changed, ModifyError>> {
        let view = view(&self.local, &[(&self.first, true)]);
        let partition = Place::of(&view, &put(), None).unwrap().key.partition();
        let sequence = SequenceModify {
            epoch,
            partition,
            forwarded: true,
            modify: put(),
            omits_items: false,
            record_key: None,
            deadline: None,
        };
        let (together, answer) = Batched::alone(sequence);
        self.sequencer.do_send(together);
        answer
    }

    /// Answers the oldest waiting read with "no item".
    fn answer_read(&self) {
        let view = view(&self.local, &[(&self.first, true)]);
        let key = Place::of(&view, &put(), None).unwrap().key;
        let context = context::Context::new(key.as_bytes(), VersionVector::new());
        self.reads.lock().remove(0).give(0, Ok(GetReply { versions: Versions::new(), context }));
    }

    fn reads_wait(&self) -> usize {
        self.reads.lock().len()
    }
}

/// Waits for an answer that must arrive without further action by the test.
async fn answered(answer: Receiver<Result<Changed, ModifyError>>) -> Result<Changed, ModifyError> {
    tokio::time::timeout(Duration::from_secs(1), answer).await.expect("an answer in time").expect("an answer")
}

async fn tick() {
    tokio::time::sleep(Duration::from_millis(10)).await;
}

fn play(story: impl Future<Output = ()>) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build().unwrap();
    tokio::task::LocalSet::new().block_on(&runtime, story);
}

#[test]
fn queued_changes_share_one_read_and_one_write() {
    play(async {
        let stage = Stage::set();
        let first = stage.ask();
        tick().await;
        let waiting = [stage.ask(), stage.ask(), stage.ask()];
        let too_many = stage.ask();
        tick().await;
        assert_eq!(stage.reads_wait(), 1, "one RMW of a key at a time");
        assert_matches!(answered(too_many).await, Err(ModifyError::Overloaded(_)));
        stage.answer_read();
        assert_eq!(answered(first).await.unwrap().old, None);
        tick().await;
        stage.answer_read();
        for answer in waiting {
            assert!(answered(answer).await.is_ok());
        }
        assert_eq!((*stage.writes.lock(), stage.reads_wait()), (2, 0));
    });
}

#[test]
fn queued_changes_are_refused_once_another_node_is_the_sequencer() {
    play(async {
        let stage = Stage::set();
        let first = stage.ask();
        tick().await;
        let waiting = stage.ask();
        let back = view(&stage.local, &[(&stage.first, true), (&stage.first, false)]);
        let epoch = back.topology.epoch();
        stage.cluster.publish(back);
        tick().await;
        stage.answer_read();
        assert!(answered(first).await.is_ok());
        assert_eq!(answered(waiting).await, Err(ModifyError::NotFirst));
        assert_eq!((*stage.writes.lock(), stage.reads_wait()), (1, 0));
        let late = stage.ask();
        assert_eq!(answered(late).await, Err(ModifyError::Stale(StaleEpoch { epoch })));
    });
}

#[test]
fn a_request_with_a_newer_ring_makes_the_node_fetch_it() {
    play(async {
        let stage = Stage::set();
        let newer = view(&stage.local, &[(&stage.first, true)]).topology.epoch() + 1;
        assert_eq!(answered(stage.ask_as_of(newer)).await, Err(ModifyError::NotFirst));
        tick().await;
        assert_eq!(*stage.heard.lock(), [newer]);
    });
}

/// A transaction takes `NoSuchTable` for "nothing is left to settle", and forgets its decision.
#[test]
fn a_table_is_gone_only_if_the_node_that_asks_has_heard_so() {
    play(async {
        let stage = Stage::set();
        let without_tables = |view: Arc<View>| Arc::new(View { tables: Vec::new().into(), ..View::clone(&view) });
        let [asking, asked] = [&stage.first, &stage.local].map(|node| view(node, &[(&stage.first, true)]));
        stage.cluster.publish(without_tables(asked));
        let (cluster, other) = start_other(&asking, &stage);
        assert_eq!(other.send(put()).await.unwrap(), Err(ModifyError::NotFirst));

        let answer = other.send(put());
        tick().await;
        cluster.publish(without_tables(asking));
        assert_eq!(answer.await.unwrap(), Err(ModifyError::NoSuchTable { table: "kv".to_owned() }));
    });
}

#[test]
fn a_checked_key_is_not_used_once_its_name_has_passed_to_another_table() {
    let earlier = view(&NodeId::new("a").unwrap(), &[]);
    let known = Place::of(&earlier, &put(), None).unwrap().key;
    let table = TableSchema { id: TableId(7), ..earlier.tables[0].clone() };
    let later = View { tables: vec![table.clone()].into(), ..View::clone(&earlier) };
    let missing = ModifyError::NoSuchTable { table: "kv".to_owned() };
    assert_eq!(Place::of(&later, &put(), Some(known)).err(), Some(missing), "its key attributes may differ");
    assert_eq!(Place::of(&later, &put(), None).unwrap().key.table(), table.storage_name());
}

#[test]
fn the_sequencer_refuses_an_expiry_that_the_table_does_not_have() {
    play(async {
        let stage = Stage::set();
        let step = Step::Expire(slipring_item::expiry::removal("until", &1_u64.into()));
        let answer = stage.sequencer.send(Modify { step, ..put() }).await.unwrap();
        assert_matches!(answer, Err(ModifyError::Refused { .. }));
    });
}

#[test]
fn changes_that_travel_together_keep_their_own_deadlines() {
    play(async {
        let stage = Stage::set();
        let began = tokio::time::Instant::now();
        let hasty = stage.sequencer.send(Modify { timeout_ms: Some(100), ..put() });
        let patient = stage.sequencer.send(put());
        assert_eq!(hasty.await.unwrap(), Err(ModifyError::Link(LinkError::TimedOut)));
        assert!(began.elapsed() < Duration::from_millis(200));
        for _ in 0..2 {
            stage.answer_read();
            tick().await;
        }
        assert!(patient.await.unwrap().is_ok());
    });
}

#[test]
fn a_change_waits_while_all_replicas_run_but_are_sidelined() {
    play(async {
        let stage = Stage::set();
        let changes = [(&stage.first, true), (&stage.local, true), (&stage.local, false)];
        stage.cluster.publish(view(&stage.local, &changes[..2]));
        let answer = stage.sequencer.send(put());
        tick().await;

        stage.cluster.publish(view(&stage.local, &changes));
        tokio::time::sleep(Duration::from_millis(100)).await;
        assert_eq!(stage.reads_wait(), 1, "the node that has returned takes the change");
        stage.answer_read();
        assert!(answer.await.unwrap().is_ok());
    });
}

#[test]
fn a_reader_on_another_node_delays_a_change_until_it_has_finished() {
    // Any level below the current one makes the reader send the earlier form.
    for feature_level in [FeatureLevel::default(), FeatureLevel::CURRENT] {
        play(async {
            let stage = Stage::set();
            let known = view(&stage.first, &[(&stage.first, true)]);
            let (_, other) = start_other(&View { feature_level, ..View::clone(&known) }, &stage);
            let (reading, finished) = oneshot::channel();
            let keys = vec![(put().table, put().key)];
            other.do_send(HoldItems { trace: TraceId(2), keys, reader: TransactionId(7), lease_ms: 5_000, finished });
            tick().await;

            let change = stage.ask();
            tick().await;
            assert_eq!(stage.reads_wait(), 0);
            drop(reading);
            tick().await;
            stage.answer_read();
            assert!(answered(change).await.is_ok());
        });
    }
}
