//! The links of one thread: a `Peer` for each other member, as members come and go.
//!
//! ```text
//!   RingManager ── ViewChanged ──▶ Links ── starts, ends ──▶ Peer, Peer, ...
//!                                    └──── LinksChanged ───▶ the actors on this thread
//!                                                            that speak to other nodes
//! ```
//!
//! It decides only which members need a link (`Turnover`). A member whose address changes gets a
//! new `Peer`. If it dies, so does the process.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, Addr, Context, Handler, Message, Recipient};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use slipring_dynamo::node_id::NodeId;
use slipring_memory::Shares;
use tracing::info;

use super::peer::{EndLink, Peer, PeerParts};
use super::peer_register::PeerRegister;
use crate::boot_clock::BootClock;
use crate::cluster_time::ClusterTime;
pub use slipring_messages::cluster::LinksChanged;
use slipring_messages::cluster::{ClusterIdentity, MemberAddress, PeerDown, PeerUp, ViewChanged};
use slipring_messages::detection::LinkMeasured;
use slipring_metrics::Metrics;
use slipring_wire::handshake::Secret;
use slipring_wire::transport::Connector;

/// The dependencies and settings of [`Links`].
pub struct LinksParts {
    /// The initial members of the cluster.
    pub members: Vec<MemberAddress>,
    pub local: MemberAddress,
    /// The id of this node's data directory.
    pub directory: u64,
    pub cluster: ClusterIdentity,
    pub secret: Option<Secret>,
    /// The thread whose links these are.
    pub worker: usize,
    /// Whether that is the control thread.
    pub is_of_control: bool,
    /// The maximum size of a frame, in bytes.
    pub frame_max_bytes: usize,
    /// The most requests in flight on each link.
    pub inflight_max: usize,
    /// Bounds the frames that wait to be sent.
    pub shares: Shares,
    /// How long a request waits for its reply.
    pub request_timeout: Duration,
    /// The register of connected peer processes.
    pub register: Arc<PeerRegister>,
    pub connector: Rc<dyn Connector>,
    /// Seeds nonces and jitter.
    pub seed: u64,
    /// Notified when a link is ready.
    pub up: Recipient<PeerUp>,
    /// Notified when a link is lost.
    pub down: Recipient<PeerDown>,
    /// Receives the measured quality of the links.
    pub measured: Recipient<LinkMeasured>,
    /// Receives the readings of the peers' clocks.
    pub time: Arc<ClusterTime>,
    pub clock: Arc<BootClock>,
    pub metrics: Metrics,
}

/// Subscribes to the links. The follower receives them at once, and after every change.
#[derive(Message)]
#[rtype(result = "()")]
pub struct FollowLinks(NotifyFollower);

/// Sends the links to one follower.
type NotifyFollower = Box<dyn Fn(&BTreeMap<NodeId, Linked>) + Send>;

impl FollowLinks {
    /// `of` extracts the recipients that the follower needs from a `Peer`.
    pub fn new<R: Send + 'static>(
        follower: Recipient<LinksChanged<R>>,
        of: impl Fn(&Addr<Peer>) -> R + Send + 'static,
    ) -> Self {
        Self(Box::new(move |links| {
            let changed = links.iter().map(|(node, link)| (node.clone(), of(&link.peer))).collect();
            follower.do_send(LinksChanged(changed));
        }))
    }
}

/// One link, and where it leads.
struct Linked {
    address: String,
    peer: Addr<Peer>,
}

/// The links of a thread.
pub struct Links {
    parts: LinksParts,
    rng: StdRng,
    links: BTreeMap<NodeId, Linked>,
    followers: Vec<NotifyFollower>,
}

impl Links {
    /// The links to all other members are dialled once the actor starts.
    pub fn new(parts: LinksParts) -> Self {
        let rng = StdRng::seed_from_u64(parts.seed);
        Self { parts, rng, links: BTreeMap::new(), followers: Vec::new() }
    }

    fn follow(&mut self, members: &[MemberAddress]) {
        self.parts.register.follow(&members.iter().map(|other| &other.member.id).collect());
        let known = self.links.iter().map(|(node, link)| (node, link.address.as_str()));
        let Turnover { ends, begins } = Turnover::of(&known.collect(), members, &self.parts.local.member.id);
        if ends.is_empty() && begins.is_empty() {
            return;
        }
        for node in ends {
            info!(peer = %node, worker = self.parts.worker, "closing the link to a peer that has left or changed its address");
            if let Some(link) = self.links.remove(&node) {
                link.peer.do_send(EndLink);
            }
        }
        for member in begins {
            let peer = self.start(member.clone());
            self.links.insert(member.member.id, Linked { address: member.address, peer });
        }
        self.followers.iter().for_each(|tell| tell(&self.links));
    }

    fn start(&mut self, peer: MemberAddress) -> Addr<Peer> {
        let parts = &self.parts;
        Peer::new(PeerParts {
            peer,
            local: parts.local.clone(),
            directory: parts.directory,
            cluster: parts.cluster.clone(),
            secret: parts.secret.clone(),
            worker: parts.worker,
            is_of_control: parts.is_of_control,
            frame_max_bytes: parts.frame_max_bytes,
            inflight_max: parts.inflight_max,
            shares: parts.shares,
            request_timeout: parts.request_timeout,
            register: Arc::clone(&parts.register),
            connector: Rc::clone(&parts.connector),
            seed: self.rng.random(),
            up: parts.up.clone(),
            down: parts.down.clone(),
            measured: parts.measured.clone(),
            time: Arc::clone(&parts.time),
            clock: Arc::clone(&parts.clock),
            metrics: parts.metrics.clone(),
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

    fn started(&mut self, ctx: &mut Self::Context) {
        ctx.set_mailbox_capacity(0);
        let members = std::mem::take(&mut self.parts.members);
        self.follow(&members);
    }
}

impl Handler<ViewChanged> for Links {
    type Result = ();

    fn handle(&mut self, ViewChanged(view): ViewChanged, _: &mut Self::Context) {
        self.follow(&view.members);
    }
}

impl Handler<FollowLinks> for Links {
    type Result = ();

    fn handle(&mut self, FollowLinks(tell): FollowLinks, _: &mut Self::Context) {
        tell(&self.links);
        self.followers.push(tell);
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

    use proptest::prelude::*;
    use slipring_dynamo::failure_detection::swim::KnownLife;
    use slipring_dynamo::replicas::copies::Quorum;
    use slipring_dynamo::ring::claim::claim;
    use slipring_dynamo::ring::{Member, PartitionId};
    use slipring_item::TableSchema;
    use slipring_messages::LinkError;
    use slipring_messages::cluster::{FoundedCluster, MemberMoved, View};
    use slipring_messages::detection::{Gossip, Rumours};
    use slipring_messages::repair::{ReadRoot, RepairError, RootState};
    use slipring_messages::together::Together;
    use slipring_wire::transport::{Accepting, Acceptor, ByteStream, Connecting};
    use tokio::io::{DuplexStream, duplex};
    use tokio::sync::Mutex;
    use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
    use tokio::time::sleep;
    use uuid::Uuid;

    use super::*;
    use crate::blueprint::nobody_connected;
    use crate::bridge::bridge_listener::{BridgeListener, ListenerParts, Nonces};
    use crate::bridge::bridge_session::Surroundings;
    use crate::bridge::routes::Routes;
    use crate::cluster_time::ClusterTime;
    use crate::coordinator::coordination::ask;
    use crate::membership::founding::LocalIdentity;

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
            diagnosis: Arc::default(),
            reachable: BTreeSet::new(),
            tables: Arc::new(vec![TableSchema::kv()]),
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

    impl<M: Message + Send + 'static> Handler<Together<M>> for FakeNode
    where
        M::Result: Send,
    {
        type Result = ();

        fn handle(&mut self, together: Together<M>, _: &mut Self::Context) {
            match (Box::new(together) as Box<dyn Any>).downcast::<Together<Gossip>>() {
                Ok(gossip) => gossip.answers.give(0, Ok(rumours(&self.name))),
                Err(other) => self.kept.push(other),
            }
        }
    }

    fn rumours(from: &NodeId) -> Rumours {
        Rumours { from: from.clone(), datagrams: Vec::new(), known: KnownLife::default(), row: None }
    }

    /// Routes the two operations that these tests use.
    fn surroundings(fake_node: &Addr<FakeNode>, metrics: &Metrics) -> Rc<Surroundings> {
        let routes = Routes::default()
            .from_sender::<Gossip>(fake_node.clone(), |gossip| &gossip.0.from)
            .together::<ReadRoot>(fake_node.clone());
        Rc::new(Surroundings {
            access: Default::default(),
            throttled: Default::default(),
            memory: Default::default(),
            time: right_clock(),
            clock: BootClock::for_test(),
            routes,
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

    /// The recipients that the test's follower needs of a peer.
    #[derive(Clone)]
    struct PeerRecipients {
        gossip: Recipient<Together<Gossip>>,
        root: Recipient<Together<ReadRoot>>,
    }

    impl PeerRecipients {
        fn of(peer: &Addr<Peer>) -> Self {
            Self { gossip: peer.clone().recipient(), root: peer.clone().recipient() }
        }

        /// Returns the name of the node that answers.
        async fn who(&self) -> Result<String, LinkError> {
            let answer: Result<Rumours, LinkError> = ask(Some(&self.gossip), Gossip(rumours(&node("a")))).await;
            answer.map(|rumours| rumours.from.to_string())
        }

        /// Sends a request that is never answered.
        async fn park(self) -> Result<RootState, RepairError> {
            ask(Some(&self.root), ReadRoot { partition: PartitionId(0) }).await
        }
    }

    /// The links that the follower last received, and the number of updates.
    type Told = Rc<RefCell<(BTreeMap<NodeId, PeerRecipients>, usize)>>;

    struct Follower(Told);

    impl Actor for Follower {
        type Context = Context<Self>;
    }

    impl Handler<LinksChanged<PeerRecipients>> for Follower {
        type Result = ();

        fn handle(&mut self, LinksChanged(links): LinksChanged<PeerRecipients>, _: &mut Self::Context) {
            let mut told = self.0.borrow_mut();
            *told = (links, told.1 + 1);
        }
    }

    /// The node `a`: its links, and what they report.
    struct Caller {
        wires: Wires,
        links: Addr<Links>,
        reports: Reports,
        told: Told,
    }

    impl Caller {
        fn start(wires: &Wires, members: Vec<MemberAddress>) -> Self {
            let (reports, told) = (Reports::default(), Told::default());
            let detector = Detector(Rc::clone(&reports)).start();
            let links = Links::new(LinksParts {
                shares: Default::default(),
                members,
                local: member("a", "a"),
                directory: 1,
                cluster: founded().identity,
                secret: None,
                worker: 0,
                is_of_control: false,
                frame_max_bytes: 1 << 20,
                inflight_max: 100,
                request_timeout: Duration::from_secs(10),
                register: nobody_connected(),
                connector: Rc::new(wires.clone()),
                seed: 7,
                up: detector.clone().recipient(),
                down: detector.clone().recipient(),
                measured: detector.recipient(),
                time: right_clock(),
                clock: BootClock::for_test(),
                metrics: Metrics::new(),
            })
            .start();
            links.do_send(FollowLinks::new(Follower(Rc::clone(&told)).start().recipient(), PeerRecipients::of));
            Self { wires: wires.clone(), links, reports, told }
        }

        async fn see(&self, members: Vec<MemberAddress>) {
            self.links.send(ViewChanged(view("a", members))).await.unwrap();
            tick().await;
        }

        fn known(&self) -> Vec<String> {
            self.told.borrow().0.keys().map(ToString::to_string).collect()
        }

        fn way(&self, name: &str) -> PeerRecipients {
            self.told.borrow().0[&node(name)].clone()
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
    fn a_view_with_the_same_members_notifies_no_follower() {
        play(async {
            let caller = Caller::start(&Wires::default(), members(&["a", "b"]));
            tick().await;
            caller.see(members(&["a", "b"])).await;
            assert_eq!(caller.told.borrow().1, 1);
            caller.see(members(&["a", "b", "c"])).await;
            assert_eq!(caller.told.borrow().1, 2);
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
