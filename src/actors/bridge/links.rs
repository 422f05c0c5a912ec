//! The links of one thread: a `Peer` for each other member, as members come and go.
//!
//! ```text
//!   RingManager ── ViewChanged ──▶ Links ── starts, ends ──▶ Peer, Peer, ...
//! ```
//!
//! It decides only which members need a link (`Turnover`). A member whose address changes gets a
//! new `Peer`. A worker's links also pass each view on to the other actors of that worker.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use actix::{Actor, Addr, Context, Handler, Message, ResponseFuture};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use slipring_dynamo::node_id::NodeId;
use slipring_messages::batched::Batched;
use slipring_messages::cluster::{MemberAddress, ReadView, View, ViewChanged};
use slipring_wire::frame::PEER_FRAME_MIN_BYTES;
use slipring_wire::transport::Connector;
use tracing::info;

use super::peer::{EndLink, Peer, PeerParts};
use crate::cluster::{Cluster, MemberRequest, Received, start_unlisted};

/// Asks a member over the links of another thread.
pub(crate) struct AskMember<M> {
    pub(crate) node: NodeId,
    pub(crate) request: M,
}

impl<M: Message> Message for AskMember<M> {
    type Result = M::Result;
}

/// One link, and where it leads.
struct Linked {
    address: String,
    peer: Addr<Peer>,
}

/// The links of a thread.
pub(crate) struct Links {
    cluster: Cluster,
    connector: Rc<dyn Connector>,
    /// Seeds nonces and jitter.
    rng: StdRng,
    links: BTreeMap<NodeId, Linked>,
}

/// Dials all other members.
pub(crate) fn start(cluster: &Cluster, connector: &Rc<dyn Connector>, seed: u64) -> Addr<Links> {
    let mut links = Links {
        cluster: cluster.clone(),
        connector: Rc::clone(connector),
        rng: StdRng::seed_from_u64(seed),
        links: BTreeMap::new(),
    };
    links.follow(&cluster.view().members);
    start_unlisted(links)
}

impl Links {
    fn follow(&mut self, members: &[MemberAddress]) {
        self.cluster.context().connected.follow(&members.iter().map(|other| &other.member.id).collect());
        let known = self.links.iter().map(|(node, link)| (node, link.address.as_str()));
        let Turnover { ends, begins } = Turnover::of(&known.collect(), members, self.cluster.local());
        if ends.is_empty() && begins.is_empty() {
            return;
        }
        for node in ends {
            info!(peer = %node, worker = self.cluster.thread(), "closing the link to a peer that has left or changed its address");
            if let Some(link) = self.links.remove(&node) {
                link.peer.do_send(EndLink);
            }
        }
        for member in begins {
            let peer = self.dial(member.clone());
            self.links.insert(member.member.id, Linked { address: member.address, peer });
        }
        self.cluster.set_peers(self.links.iter().map(|(node, link)| (node.clone(), link.peer.clone())));
    }

    fn is_of_control(&self) -> bool {
        self.cluster.thread() == self.cluster.shards()
    }

    fn dial(&mut self, peer: MemberAddress) -> Addr<Peer> {
        let (cluster, context) = (&self.cluster, self.cluster.context());
        Peer::new(PeerParts {
            peer,
            local: context.local.member.clone(),
            directory: context.local.directory,
            cluster: context.founded.identity.clone(),
            secret: context.secret.clone(),
            worker: cluster.thread(),
            is_of_control: self.is_of_control(),
            frame_max_bytes: context.config.bridge.frame_max_bytes.max(PEER_FRAME_MIN_BYTES),
            inflight_max: context.config.limits.peer_inflight,
            shares: context.memory.shares,
            request_timeout: context.request_timeout(),
            register: Arc::clone(&context.connected),
            connector: Rc::clone(&self.connector),
            seed: self.rng.random(),
            up: cluster.recipient(),
            down: cluster.recipient(),
            measured: cluster.recipient(),
            time: Arc::clone(&context.time),
            clock: Arc::clone(&context.clock),
            metrics: context.metrics.clone(),
        })
        .start()
    }
}

/// The links to close and to open after the members have changed.
#[derive(Debug, PartialEq, Eq)]
struct Turnover {
    /// Peers that are gone, or have another address.
    ends: Vec<NodeId>,
    /// Peers that are new, or have another address.
    begins: Vec<MemberAddress>,
}

impl Turnover {
    /// `known` maps each linked peer to its address.
    fn of(known: &BTreeMap<&NodeId, &str>, members: &[MemberAddress], local: &NodeId) -> Self {
        let others: BTreeMap<&NodeId, &MemberAddress> =
            members.iter().map(|other| (&other.member.id, other)).filter(|(node, _)| *node != local).collect();
        let stays = |node: &NodeId, address: &str| others.get(node).is_some_and(|other| other.address == address);
        let is_known = |other: &MemberAddress| known.get(&other.member.id).is_some_and(|at| *at == other.address);
        Self {
            ends: known.iter().filter(|(node, at)| !stays(node, at)).map(|(node, _)| (*node).clone()).collect(),
            begins: others.into_values().filter(|other| !is_known(other)).cloned().collect(),
        }
    }
}

impl Actor for Links {
    type Context = Context<Self>;
}

impl Handler<ViewChanged> for Links {
    type Result = ();

    fn handle(&mut self, ViewChanged(view): ViewChanged, _: &mut Self::Context) {
        self.follow(&view.members);
        // The ring manager runs on the control thread, and publishes its views there itself.
        if !self.is_of_control() {
            self.cluster.publish(view);
        }
    }
}

impl<M: MemberRequest> Handler<AskMember<M>> for Links
where
    Batched<M>: Received,
{
    type Result = ResponseFuture<M::Result>;

    fn handle(&mut self, AskMember { node, request }: AskMember<M>, _: &mut Self::Context) -> Self::Result {
        Box::pin(self.cluster.ask(&node, request))
    }
}

impl Handler<ReadView> for Links {
    type Result = Arc<View>;

    fn handle(&mut self, _: ReadView, _: &mut Self::Context) -> Self::Result {
        self.cluster.view()
    }
}

/// Tests one node's links against the listeners of other nodes, over in-memory connections and in
/// virtual time.
#[cfg(test)]
mod tests {
    use std::any::Any;
    use std::cell::{Cell, RefCell};
    use std::collections::BTreeSet;
    use std::future::pending;
    use std::sync::Arc;
    use std::time::Duration;

    use actix::Recipient;
    use proptest::prelude::*;
    use slipring_dynamo::failure_detection::swim::KnownIdentity;
    use slipring_dynamo::replicas::copies::Quorum;
    use slipring_dynamo::ring::claim::claim;
    use slipring_dynamo::ring::{Member, PartitionId};
    use slipring_item::TableSchema;
    use slipring_messages::LinkError;
    use slipring_messages::batched::Batched;
    use slipring_messages::cluster::{ClusterIdentity, FoundedCluster, MemberMoved, PeerDown, PeerUp, View};
    use slipring_messages::detection::{Gossip, LinkMeasured, Rumours};
    use slipring_messages::repair::{ReadRoot, RepairError, RootState};
    use slipring_metrics::Metrics;
    use slipring_wire::transport::{Accepting, Acceptor, ByteStream, Connecting};
    use tokio::io::{DuplexStream, duplex};
    use tokio::sync::Mutex;
    use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
    use tokio::time::sleep;
    use uuid::Uuid;

    use super::*;
    use crate::boot_clock::BootClock;
    use crate::bridge::bridge_listener::{BridgeListener, ListenerParts, Nonces};
    use crate::bridge::bridge_session::Surroundings;
    use crate::bridge::counting::Counter;
    use crate::bridge::routes::{Batches, Routes};
    use crate::cluster_time::ClusterTime;
    use crate::membership::founding::LocalIdentity;
    use crate::node_context::{NodeContext, nobody_connected};

    fn node(name: &str) -> NodeId {
        NodeId::new(name).unwrap()
    }

    fn member(name: &str, address: &str) -> MemberAddress {
        MemberAddress { member: Member { id: node(name), zone: None, weight: 1 }, address: address.to_owned() }
    }

    /// Each member's address is its name.
    fn members(names: &[&str]) -> Vec<MemberAddress> {
        names.iter().map(|name| member(name, name)).collect()
    }

    fn view(local: &str, members: Vec<MemberAddress>) -> Arc<View> {
        let plain: Vec<Member> = members.iter().map(|known| known.member.clone()).collect();
        Arc::new(View {
            local: node(local),
            topology: Arc::new(slipring_dynamo::ring::topology::Topology::settled(claim(None, &plain, 8, 1).unwrap())),
            members: Arc::new(members),
            quorum: Quorum::new(1, 1, 1).unwrap(),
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
            reachable: BTreeSet::new(),
            tables: vec![TableSchema::kv()].into(),
        })
    }

    fn founded() -> FoundedCluster {
        let identity = ClusterIdentity { uuid: Uuid::nil(), name: "slipring".to_owned() };
        FoundedCluster {
            identity,
            members: members(&["a", "b"]),
            partitions: 1,
            owners: vec![0],
            log_ids: BTreeMap::new(),
            joined: None,
            replaces_lost_disk: false,
        }
    }

    /// An in-memory network. It also counts the dials in progress.
    #[derive(Clone, Default)]
    struct Wires(Rc<RefCell<BTreeMap<String, UnboundedSender<DuplexStream>>>>, Rc<Cell<usize>>);

    impl Wires {
        fn listen(&self, address: &str) -> Box<dyn Acceptor> {
            let (sender, receiver) = unbounded_channel();
            self.0.borrow_mut().insert(address.to_owned(), sender);
            Box::new(Arrivals(Mutex::new(receiver)))
        }
    }

    /// Counts as a dial in progress until it is dropped.
    struct Dialling(Rc<Cell<usize>>);

    impl Drop for Dialling {
        fn drop(&mut self) {
            self.0.set(self.0.get() - 1);
        }
    }

    impl Connector for Wires {
        /// Without a listener at the address, the dial hangs.
        fn connect(&self, address: &str) -> Connecting {
            let listener = self.0.borrow().get(address).cloned();
            self.1.set(self.1.get() + 1);
            let dialling = Dialling(Rc::clone(&self.1));
            Box::pin(async move {
                let _dialling = dialling;
                let Some(listener) = listener else { return pending().await };
                let (near, far) = duplex(1 << 16);
                listener.send(far).map_err(|_| std::io::ErrorKind::ConnectionRefused)?;
                Ok(Box::new(near) as Box<dyn ByteStream>)
            })
        }
    }

    struct Arrivals(Mutex<UnboundedReceiver<DuplexStream>>);

    impl Acceptor for Arrivals {
        fn accept(&self) -> Accepting<'_> {
            Box::pin(async {
                let stream = self.0.lock().await.recv().await.ok_or(std::io::ErrorKind::BrokenPipe)?;
                Ok((Box::new(stream) as Box<dyn ByteStream>, "somewhere".to_owned()))
            })
        }
    }

    fn right_clock() -> Arc<ClusterTime> {
        ClusterTime::new(member("a", "a").member.id, Arc::new(|| 0), 500, Metrics::new())
    }

    /// The actor behind a node's listener. It answers gossip, and leaves all other requests waiting
    /// forever.
    struct FakeNode {
        name: NodeId,
        kept: Vec<Box<dyn Any>>,
    }

    impl Actor for FakeNode {
        type Context = Context<Self>;
    }

    impl<M: Message + Send + 'static> Handler<Batched<M>> for FakeNode
    where
        M::Result: Send,
    {
        type Result = ();

        fn handle(&mut self, together: Batched<M>, _: &mut Self::Context) {
            match (Box::new(together) as Box<dyn Any>).downcast::<Batched<Gossip>>() {
                Ok(gossip) => gossip.answers.give(0, Ok(rumours(&self.name))),
                Err(other) => self.kept.push(other),
            }
        }
    }

    fn rumours(from: &NodeId) -> Rumours {
        Rumours { from: from.clone(), datagrams: Vec::new(), known: KnownIdentity::default(), row: None }
    }

    /// Routes the two operations that these tests use.
    fn surroundings(fake_node: &Addr<FakeNode>, metrics: &Metrics) -> Rc<Surroundings> {
        let mut routes = Routes::default();
        let gossips = Batches::<Gossip>::to(vec![fake_node.clone().recipient()]);
        routes.batches(Batches { sender: Some(|gossip: &Gossip| &gossip.0.from), ..gossips });
        routes.batches(Batches::<ReadRoot>::to(vec![fake_node.clone().recipient()]));
        Rc::new(Surroundings {
            access: Default::default(),
            views: tokio::sync::watch::channel(Arc::new(View::of_members(&["a"], 1))).1,
            throttled: Default::default(),
            memory: Default::default(),
            time: right_clock(),
            clock: BootClock::for_test(),
            routes,
            counter: Counter::new(&NodeContext::for_tests(&View::of_members(&["a"], 1))),
            refused: metrics.refused_connections.clone(),
            late_writes: metrics.late_writes.clone(),
        })
    }

    /// A node that others dial.
    struct Callee {
        listener: Addr<BridgeListener>,
        metrics: Metrics,
    }

    impl Callee {
        fn open(name: &str, address: &str, wires: &Wires, members: Vec<MemberAddress>) -> Self {
            let fake_node = FakeNode { name: node(name), kept: Vec::new() }.start();
            let local = LocalIdentity {
                member: member(name, address),
                directory: 2,
                cluster_name: "slipring".to_owned(),
                seeds: Vec::new(),
                founders: Vec::new(),
                partitions: 8,
                n: 1,
            };
            let metrics = Metrics::new();
            let parts = ListenerParts {
                local,
                moved: Mover.start().recipient(),
                founded: founded(),
                view: view(name, members),
                metadata: Arc::new(founded().metadata(Quorum::new(1, 1, 1).unwrap()).unwrap()),
                secret: None,
                accepts_plain_clients: true,
                surroundings: surroundings(&fake_node, &metrics),
                frame_max_bytes: 1 << 20,
                connections_max: 100,
                connections: Arc::default(),
                connected: nobody_connected(),
                nonces: Nonces::drawn_from(&mut StdRng::seed_from_u64(1)),
                metrics: metrics.clone(),
            };
            let listener = BridgeListener::new(parts, wires.listen(address)).start();
            Self { listener, metrics }
        }

        fn connections(&self) -> i64 {
            self.metrics.connections.get()
        }
    }

    /// Ignores address changes, which these tests do not check.
    struct Mover;

    impl Actor for Mover {
        type Context = Context<Self>;
    }

    impl Handler<MemberMoved> for Mover {
        type Result = ();

        fn handle(&mut self, _: MemberMoved, _: &mut Self::Context) {}
    }

    /// The reported link changes: the peer, and whether its link is up.
    type Reports = Rc<RefCell<Vec<(String, bool)>>>;

    /// A fake failure detector.
    struct Detector(Reports);

    impl Actor for Detector {
        type Context = Context<Self>;
    }

    impl Handler<PeerUp> for Detector {
        type Result = ();

        fn handle(&mut self, PeerUp { node, .. }: PeerUp, _: &mut Self::Context) {
            self.0.borrow_mut().push((node.to_string(), true));
        }
    }

    impl Handler<PeerDown> for Detector {
        type Result = ();

        fn handle(&mut self, PeerDown { node, .. }: PeerDown, _: &mut Self::Context) {
            self.0.borrow_mut().push((node.to_string(), false));
        }
    }

    impl Handler<LinkMeasured> for Detector {
        type Result = ();

        fn handle(&mut self, _: LinkMeasured, _: &mut Self::Context) {}
    }

    async fn ask<M: MemberRequest>(link: &Recipient<Batched<M>>, request: M) -> M::Result {
        let (request, reply) = Batched::alone(request);
        link.do_send(request);
        reply.await.unwrap()
    }

    /// One link, which stays usable after it has ended.
    #[derive(Clone)]
    struct PeerRecipients {
        gossip: Recipient<Batched<Gossip>>,
        root: Recipient<Batched<ReadRoot>>,
    }

    impl PeerRecipients {
        fn of(peer: &Addr<Peer>) -> Self {
            Self { gossip: peer.clone().recipient(), root: peer.clone().recipient() }
        }

        /// Returns the name of the node that answers.
        async fn who(&self) -> Result<String, LinkError> {
            let answer: Result<Rumours, LinkError> = ask(&self.gossip, Gossip(rumours(&node("a")))).await;
            answer.map(|rumours| rumours.from.to_string())
        }

        /// Sends a request that is never answered.
        async fn park(self) -> Result<RootState, RepairError> {
            ask(&self.root, ReadRoot { partition: PartitionId(0) }).await
        }
    }

    /// The node `a`: its links, and what they report.
    struct Caller {
        wires: Wires,
        links: Addr<Links>,
        reports: Reports,
        cluster: Cluster,
    }

    impl Caller {
        fn start(wires: &Wires, members: Vec<MemberAddress>) -> Self {
            let reports = Reports::default();
            let detector = Detector(Rc::clone(&reports)).start();
            let view = View::clone(&view("a", members));
            let context = NodeContext { founded: founded(), ..NodeContext::for_tests(&view) };
            let cluster = Cluster::with_context(&context, view);
            cluster.fake::<PeerUp>(detector.clone());
            cluster.fake::<PeerDown>(detector.clone());
            cluster.fake::<LinkMeasured>(detector);
            let connector: Rc<dyn Connector> = Rc::new(wires.clone());
            let links = start(&cluster, &connector, 7);
            Self { wires: wires.clone(), links, reports, cluster }
        }

        async fn see(&self, members: Vec<MemberAddress>) {
            self.links.send(ViewChanged(view("a", members))).await.unwrap();
            tick().await;
        }

        fn known(&self) -> Vec<String> {
            self.cluster.peers().iter().map(ToString::to_string).collect()
        }

        fn way(&self, name: &str) -> PeerRecipients {
            PeerRecipients::of(&self.cluster.peer(&node(name)))
        }

        fn reports(&self) -> Vec<(String, bool)> {
            self.reports.borrow().clone()
        }
    }

    /// Long enough for any message, and too short for a time-out.
    async fn tick() {
        sleep(Duration::from_millis(5)).await;
    }

    fn said(reports: &[(&str, bool)]) -> Vec<(String, bool)> {
        reports.iter().map(|(node, up)| ((*node).to_owned(), *up)).collect()
    }

    fn play(story: impl Future<Output = ()>) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
        tokio::task::LocalSet::new().block_on(&runtime, story);
    }

    #[test]
    fn a_joining_member_gets_a_link_and_a_leaving_one_loses_it_at_once() {
        play(async {
            let wires = Wires::default();
            let all = members(&["a", "b", "c"]);
            let (b, c) = (Callee::open("b", "b", &wires, all.clone()), Callee::open("c", "c", &wires, all.clone()));
            let caller = Caller::start(&wires, members(&["a", "b"]));
            tick().await;
            assert_eq!((caller.known(), caller.reports()), (vec!["b".to_owned()], said(&[("b", true)])));
            let old = caller.way("b");
            assert_eq!(old.who().await, Ok("b".to_owned()));

            caller.see(all).await;
            assert_eq!((caller.known(), caller.reports().len()), (vec!["b".to_owned(), "c".to_owned()], 2));
            assert_eq!(caller.way("c").who().await, Ok("c".to_owned()));
            assert_eq!((b.connections(), c.connections()), (1, 1), "the link to b is the same as before");

            let parked = actix::spawn(caller.way("b").park());
            tick().await;
            assert!(!parked.is_finished());
            caller.see(members(&["a", "c"])).await;
            assert!(parked.is_finished(), "at once");
            assert_eq!(parked.await.unwrap(), Err(RepairError::Link(LinkError::ConnectionLost)));
            assert_eq!((caller.known(), b.connections(), c.connections()), (vec!["c".to_owned()], 0, 1));
            assert_eq!(old.who().await, Err(LinkError::Unreachable), "who still knows the link is answered");

            sleep(Duration::from_secs(20)).await;
            assert_eq!(caller.reports(), said(&[("b", true), ("c", true), ("b", false)]), "and nothing after that");
            assert_eq!(b.connections(), 0, "nobody dials again");
            drop(old);
            assert_eq!(caller.way("c").who().await, Ok("c".to_owned()));
        });
    }

    #[test]
    fn a_link_outlasts_the_views_in_which_its_member_stays() {
        play(async {
            let caller = Caller::start(&Wires::default(), members(&["a", "b"]));
            let link = caller.cluster.peer(&node("b"));
            for names in [&["a", "b"][..], &["a", "b", "c"]] {
                caller.see(members(names)).await;
                assert!(caller.cluster.peer(&node("b")) == link);
                assert_eq!(caller.cluster.view().members.len(), names.len());
            }
        });
    }

    #[test]
    fn a_member_with_a_new_address_is_dialled_there() {
        play(async {
            let wires = Wires::default();
            let here = Callee::open("b", "b", &wires, members(&["a", "b"]));
            let there = Callee::open("b", "elsewhere", &wires, members(&["a", "b"]));
            let caller = Caller::start(&wires, members(&["a", "b"]));
            tick().await;
            caller.see(vec![member("a", "a"), member("b", "elsewhere")]).await;
            assert_eq!((here.connections(), there.connections()), (0, 1));
            assert_eq!(caller.reports(), said(&[("b", true), ("b", false), ("b", true)]));
            assert_eq!(caller.way("b").who().await, Ok("b".to_owned()));
        });
    }

    #[test]
    fn a_dial_under_way_ends_with_the_member() {
        play(async {
            let caller = Caller::start(&Wires::default(), members(&["a", "b"]));
            tick().await;
            assert_eq!(caller.wires.1.get(), 1);
            caller.see(members(&["a"])).await;
            assert_eq!((caller.wires.1.get(), caller.known(), caller.reports()), (0, vec![], vec![]));
        });
    }

    #[test]
    fn a_removed_member_is_disconnected_and_admitted_again_when_it_rejoins() {
        play(async {
            let wires = Wires::default();
            let b = Callee::open("b", "b", &wires, members(&["a", "b"]));
            let caller = Caller::start(&wires, members(&["a", "b"]));
            tick().await;
            let parked = actix::spawn(caller.way("b").park());
            tick().await;
            // Other changes do not concern the members that stay.
            b.listener.send(ViewChanged(view("b", members(&["a", "b", "c"])))).await.unwrap();
            tick().await;
            assert_eq!((b.connections(), caller.reports()), (1, said(&[("b", true)])));

            b.listener.send(ViewChanged(view("b", members(&["b", "c"])))).await.unwrap();
            tick().await;
            assert_eq!(parked.await.unwrap(), Err(RepairError::Link(LinkError::ConnectionLost)));
            sleep(Duration::from_secs(20)).await;
            assert_eq!((b.connections(), caller.reports()), (0, said(&[("b", true), ("b", false)])), "refused");
            assert!(b.metrics.refused_connections.get() > 3);

            b.listener.send(ViewChanged(view("b", members(&["a", "b"])))).await.unwrap();
            sleep(Duration::from_secs(3)).await;
            assert_eq!((b.connections(), caller.way("b").who().await), (1, Ok("b".to_owned())));
        });
    }

    proptest! {
        #[test]
        fn a_turnover_reaches_the_new_members_and_keeps_unchanged_links(
            before in prop::collection::btree_map(0..6_u8, 0..2_u8, 0..6),
            after in prop::collection::btree_map(0..6_u8, 0..2_u8, 0..6),
        ) {
            let list = |at: &BTreeMap<u8, u8>| -> Vec<MemberAddress> {
                at.iter().map(|(who, place)| member(&format!("n{who}"), &format!("at{place}"))).collect()
            };
            let (before, after, local) = (list(&before), list(&after), node("n0"));
            let mut linked: BTreeMap<NodeId, String> = BTreeMap::new();
            for members in [&before, &after] {
                let known = linked.iter().map(|(node, at)| (node, at.as_str())).collect();
                let Turnover { ends, begins } = Turnover::of(&known, members, &local);
                let touched: BTreeSet<NodeId> = ends.iter().chain(begins.iter().map(|begins| &begins.member.id)).cloned().collect();
                for staying in members.iter().filter(|other| linked.get(&other.member.id) == Some(&other.address)) {
                    prop_assert!(!touched.contains(&staying.member.id));
                }
                for node in ends { prop_assert!(linked.remove(&node).is_some()); }
                for begins in begins { prop_assert!(linked.insert(begins.member.id, begins.address).is_none()); }
                let wanted: BTreeMap<NodeId, String> = members.iter().filter(|other| other.member.id != local)
                    .map(|other| (other.member.id.clone(), other.address.clone())).collect();
                prop_assert_eq!(&linked, &wanted);
            }
        }
    }
}
