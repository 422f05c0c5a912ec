//! Which processes of other members are connected to this one, over all its threads, and what this
//! process says of itself.
//!
//! Every connection between two members is entered here, dialled by either side. `Lives` decides;
//! the register keeps the connections, asks over them whether the other side is alive, and closes
//! those of a process that has lost its place to another one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use actix::Recipient;
use tokio::time::{Instant, sleep};

use crate::calendar::millis;
use crate::dynamo::failure_detection::lives::{Claim, Double, Knock, Lives, Sighting, Verdict};
use crate::dynamo::node_id::NodeId;
use crate::messages::lives::RunsTwice;
use crate::wire::frame::{Frame, FrameKind};
use crate::wire::handshake::Refusal;
use crate::wire::outbox::Outbox;

/// Pings whose number has this bit ask whether the process is alive; the rest of the number is
/// when, in ms. No other ping has a number as large.
const QUESTION: u64 = 1 << 63;

/// A member that does not answer within this time after the start counts as absent.
const SILENCE: Duration = Duration::from_secs(1);

/// How often is looked whether all members have answered.
const CLEARANCE_CHECK: Duration = Duration::from_millis(5);

/// A life that went on in two processes is watched for so long: the one whose link was closed dials
/// again within it.
const TWIN_WATCHED: Duration = Duration::from_secs(10);

/// The register of one process.
pub struct PeerRegister {
    began: Instant,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    own: Option<Own>,
    /// The members, once the links have been told of them.
    members: Option<BTreeSet<NodeId>>,
    /// The data directories of the members that have dialled, with the number of their connections.
    directories: BTreeMap<NodeId, (u64, usize)>,
    lives: Lives,
    connections: BTreeMap<u64, Connection>,
    next_connection: u64,
    /// Lives that go on in two processes, as after a machine was copied with its memory, and when
    /// that was seen.
    twins: BTreeMap<(NodeId, u64), Duration>,
}

/// What this process says of itself, and what others say of it.
struct Own {
    generation: u64,
    port: u16,
    /// The links that other members have let in.
    links: usize,
    held_since: Option<Duration>,
    began: Duration,
    /// The members that have not said yet whether they know another process of this node, and those
    /// that are finding it out.
    open: BTreeMap<NodeId, Opinion>,
    /// Another process has this one's place.
    lost: Option<RunsTwice>,
    twice: Recipient<RunsTwice>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Opinion {
    Unheard,
    Doubts,
}

/// One connection.
struct Connection {
    node: NodeId,
    generation: u64,
    /// The number that the other side gives the link; none if it was dialled here.
    link: Option<u32>,
    address: String,
    outbox: Outbox,
    /// Since when there is another connection for the same link.
    replaced_at: Option<Duration>,
}

/// Who has made a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dialled {
    /// This process.
    Here,
    /// The other one.
    There,
}

impl Default for PeerRegister {
    fn default() -> Self {
        Self { began: Instant::now(), state: Mutex::default() }
    }
}

impl PeerRegister {
    /// From now on this process tells others which life of the node it is. `twice` is told when
    /// another one has its place. `others` are the other members: until they have been met, or
    /// cannot be, it is not cleared.
    pub fn introduce(&self, generation: u64, port: u16, others: BTreeSet<NodeId>, twice: Recipient<RunsTwice>) {
        let open = others.into_iter().map(|node| (node, Opinion::Unheard)).collect();
        let began = self.now();
        self.state().own = Some(Own { generation, port, links: 0, held_since: None, began, open, lost: None, twice });
    }

    /// The time of this register.
    pub fn now(&self) -> Duration {
        self.began.elapsed()
    }

    /// What this process says of itself; nothing before it has been introduced.
    pub fn claim(&self, link: usize) -> Option<Claim> {
        let (now, state) = (self.now(), self.state());
        let own = state.own.as_ref()?;
        // Who holds the place says so, be it since this very instant.
        let held_ms = |since| millis(now.saturating_sub(since)).max(1);
        let held_ms = own.held_since.map_or(0, held_ms);
        Some(Claim {
            generation: own.generation,
            port: own.port,
            held_ms,
            link: u32::try_from(link).unwrap_or(u32::MAX),
        })
    }

    /// The data directories of the members that have dialled.
    pub fn directories(&self) -> BTreeMap<NodeId, u64> {
        self.state().directories.iter().map(|(node, (directory, _))| (node.clone(), *directory)).collect()
    }

    /// Lets a process in that speaks for `node`, or says why not. Its connection counts until what
    /// is returned is dropped.
    pub fn enter(
        self: &Arc<Self>,
        node: &NodeId,
        knock: &Knock,
        dialled: Dialled,
        outbox: &Outbox,
    ) -> Result<Entry, Refusal> {
        let (now, mut state) = (self.now(), self.state());
        let (generation, link) = (knock.claim.generation, (dialled == Dialled::There).then_some(knock.claim.link));
        if let Some(other) = state.twin_of(node, generation, link, now) {
            return Err(Refusal::RunsTwice { node: node.clone(), other });
        }
        match state.lives.knock(node, knock, now) {
            Verdict::Enters => {}
            Verdict::Waits { other } => {
                state.ask(|connection| connection.node == *node, now);
                return Err(Refusal::LifeInDoubt { node: node.clone(), other });
            }
            Verdict::Twice { other } => return Err(Refusal::RunsTwice { node: node.clone(), other }),
        }
        state.replace(node, generation, link, now);
        let gone = state.lives.enter(node, generation, now);
        state.close(node, &gone);
        state.next_connection += 1;
        let connection = state.next_connection;
        let (node, address, outbox) = (node.clone(), knock.address.clone(), outbox.clone());
        state.connections.insert(connection, Connection { node, generation, link, address, outbox, replaced_at: None });
        Ok(Entry { register: Arc::clone(self), connection })
    }

    /// Asks every process that is connected whether it is alive, and forgets what is over.
    pub fn ask_all(&self) {
        let (now, mut state) = (self.now(), self.state());
        state.ask(|_| true, now);
        state.lives.forget(now);
        state.twins.retain(|_, seen| now < *seen + TWIN_WATCHED);
    }

    /// Whether a process of this node is connected that has said which life it is: it understands
    /// questions about lives.
    pub fn knows_lives(&self, node: &NodeId) -> bool {
        self.state().lives.is_connected(node)
    }

    /// The processes that are connected.
    pub fn sightings(&self) -> Vec<Sighting> {
        self.state().lives.sightings(self.now())
    }

    /// The nodes that run twice, or did so lately.
    pub fn doubles(&self) -> Vec<Double> {
        self.state().lives.doubles(self.now())
    }

    /// From now on these are the members. What others have said of this process does not count any
    /// more, because no link leads to them that could ask again.
    pub fn follow(&self, members: &BTreeSet<&NodeId>) {
        let mut state = self.state();
        if let Some(own) = &mut state.own {
            own.open.retain(|node, _| members.contains(node));
        }
        state.members = Some(members.iter().map(|node| (*node).clone()).collect());
    }

    /// Takes what another member has answered, who was asked at `asked_at`.
    pub fn learn(&self, sightings: Vec<Sighting>, doubles: Vec<Double>, asked_at: Duration) {
        let (now, mut state) = (self.now(), self.state());
        for (node, generation) in state.lives.hear(sightings, asked_at, now) {
            state.close(&node, &[generation]);
        }
        state.lives.learn(doubles, now);
    }

    /// Another member has let a link of this process in: it takes it for the node until what is
    /// returned is dropped.
    pub fn taken(self: &Arc<Self>) -> Held {
        let (now, mut state) = (self.now(), self.state());
        if let Some(own) = &mut state.own {
            own.links += 1;
            own.held_since.get_or_insert(now);
        }
        Held(Arc::clone(self))
    }

    /// A member has been dialled, and has let this process in, or could not be met. One that
    /// `doubts` has known another process of this node.
    pub fn met(&self, peer: &NodeId, doubts: bool) {
        let mut state = self.state();
        // The last word of a link that has just ended.
        let is_gone = state.members.as_ref().is_some_and(|members| !members.contains(peer));
        if let Some(own) = &mut state.own {
            match doubts && !is_gone {
                true => own.open.insert(peer.clone(), Opinion::Doubts),
                false => own.open.remove(peer),
            };
        }
    }

    /// A member has said that another process has this one's place. `held`: for how long this one
    /// had held it, in ms, as that member was told. Where it was not held, and is now, the member
    /// has to be asked again: it may decide otherwise.
    pub fn runs_twice(&self, said_by: &NodeId, other: &str, held_ms: u64) {
        if let Some(own) = &mut self.state().own
            && (held_ms > 0 || own.links == 0)
        {
            let twice = RunsTwice { other: other.to_owned(), said_by: said_by.clone() };
            own.twice.do_send(twice.clone());
            own.lost = Some(twice);
        }
    }

    /// Waits until no other member is known to doubt that this process is the node. Members that do
    /// not answer at all are waited for one second.
    ///
    /// # Errors
    ///
    /// Another process has this one's place.
    pub async fn cleared(&self) -> Result<(), RunsTwice> {
        loop {
            if let Some(verdict) = self.verdict() {
                return verdict;
            }
            sleep(CLEARANCE_CHECK).await;
        }
    }

    fn verdict(&self) -> Option<Result<(), RunsTwice>> {
        let (now, mut state) = (self.now(), self.state());
        let Some(own) = &mut state.own else { return Some(Ok(())) };
        if now >= own.began + SILENCE {
            own.open.retain(|_, opinion| *opinion == Opinion::Doubts);
        }
        match &own.lost {
            Some(twice) => Some(Err(twice.clone())),
            None => own.open.is_empty().then_some(Ok(())),
        }
    }

    /// A member has dialled; its connection counts until [`Self::departed`].
    pub fn arrived(&self, node: &NodeId, directory: u64) {
        let mut state = self.state();
        let entry = state.directories.entry(node.clone()).or_insert((directory, 0));
        *entry = (directory, entry.1 + 1);
    }

    /// A connection of a member that has dialled has ended.
    pub fn departed(&self, node: &NodeId) {
        let mut state = self.state();
        if let Some((_, count)) = state.directories.get_mut(node) {
            *count -= 1;
            if *count == 0 {
                state.directories.remove(node);
            }
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    /// Where the process runs whose link this is already, if the life is known to go on in two.
    fn twin_of(&self, node: &NodeId, generation: u64, link: Option<u32>, now: Duration) -> Option<String> {
        let seen = self.twins.get(&(node.clone(), generation))?;
        let other = self.connections.values().find(|connection| {
            (&connection.node, connection.generation, connection.link) == (node, generation, link)
        })?;
        (link.is_some() && now < *seen + TWIN_WATCHED).then(|| other.address.clone())
    }

    /// A process dials again only once it has given up the connection before. An answer on the old
    /// connection thus comes from another process.
    fn replace(&mut self, node: &NodeId, generation: u64, link: Option<u32>, now: Duration) {
        let before = |connection: &&mut Connection| {
            link.is_some() && (&connection.node, connection.generation, connection.link) == (node, generation, link)
        };
        for connection in self.connections.values_mut().filter(before) {
            // As the questions say when they were asked: in whole milliseconds.
            connection
                .replaced_at
                .get_or_insert(Duration::from_millis(u64::try_from(now.as_millis()).unwrap_or_default()));
        }
        self.ask(|connection| connection.replaced_at.is_some(), now);
    }

    fn answered(&mut self, at: u64, asked_at: Duration, now: Duration) {
        let Some(connection) = self.connections.get_mut(&at) else { return };
        self.lives.answered(&connection.node, connection.generation, asked_at);
        if connection.replaced_at.is_none_or(|replaced_at| asked_at < replaced_at) {
            return;
        }
        connection.replaced_at = None;
        let (node, generation, link, stays) =
            (connection.node.clone(), connection.generation, connection.link, connection.address.clone());
        self.twins.insert((node.clone(), generation), now);
        let younger = self.connections.range(at + 1..).map(|(_, connection)| connection);
        for twin in younger.filter(|connection| {
            (&connection.node, connection.generation, connection.link) == (&node, generation, link)
        }) {
            twin.outbox.close();
            self.lives.report(&node, &stays, &twin.address, now);
        }
    }

    fn ask(&self, whom: impl Fn(&Connection) -> bool, now: Duration) {
        let number = QUESTION | u64::try_from(now.as_millis()).unwrap_or_default();
        for connection in self.connections.values().filter(|connection| whom(connection)) {
            // A full outbox only means that the answer comes later.
            let _ = connection.outbox.push(FrameKind::Ping, 0, number, &());
        }
    }

    fn close(&self, node: &NodeId, generations: &[u64]) {
        let lost = self
            .connections
            .values()
            .filter(|connection| connection.node == *node && generations.contains(&connection.generation));
        lost.for_each(|connection| connection.outbox.close());
    }
}

/// A link that another member has let in.
pub struct Held(Arc<PeerRegister>);

impl Drop for Held {
    fn drop(&mut self) {
        if let Some(own) = &mut self.0.state().own {
            own.links = own.links.saturating_sub(1);
            // Without any link no member takes this process for the node, and another one may have
            // its place.
            if own.links == 0 {
                own.held_since = None;
            }
        }
    }
}

/// A connection that counts.
pub struct Entry {
    register: Arc<PeerRegister>,
    connection: u64,
}

impl Entry {
    /// Takes the answers to questions out of what has arrived on the connection.
    pub fn hear(&self, frames: &[Frame]) {
        let answers = frames.iter().filter(|frame| frame.kind == FrameKind::Pong && frame.id & QUESTION != 0);
        if let Some(asked_ms) = answers.map(|frame| frame.id & !QUESTION).max() {
            let now = self.register.now();
            self.register.state().answered(self.connection, Duration::from_millis(asked_ms), now);
        }
    }
}

impl Drop for Entry {
    fn drop(&mut self) {
        let mut state = self.register.state();
        if let Some(connection) = state.connections.remove(&self.connection) {
            state.lives.leave(&connection.node, connection.generation);
        }
    }
}

/// A life that goes on in two processes is found out, a link that is dialled anew is not taken for
/// one, and a start is cleared once all members have been met.
#[cfg(test)]
mod tests {
    use actix::{Actor, Context, Handler};
    use bytes::Bytes;
    use tokio::time::advance;

    use super::*;

    struct Deaf;

    impl Actor for Deaf {
        type Context = Context<Self>;
    }

    impl Handler<RunsTwice> for Deaf {
        type Result = ();

        fn handle(&mut self, _: RunsTwice, _: &mut Self::Context) {}
    }

    fn node(name: &str) -> NodeId {
        NodeId::new(name).unwrap()
    }

    fn play(story: impl Future<Output = ()>) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
        tokio::task::LocalSet::new().block_on(&runtime, story);
    }

    /// The first link of a life dials from this address.
    fn dials(register: &Arc<PeerRegister>, address: &str) -> Result<(Entry, Outbox), Refusal> {
        let (now, outbox) = (register.now(), Outbox::new(1 << 20));
        let claim = Claim { generation: 7, held_ms: 0, port: 7400, link: 0 };
        let knock = Knock { claim, address: address.to_owned(), born_by: now, alive_at: now };
        register.enter(&node("c"), &knock, Dialled::There, &outbox).map(|entry| (entry, outbox))
    }

    fn answers(register: &PeerRegister, entry: &Entry) {
        let id = QUESTION | u64::try_from(register.now().as_millis()).unwrap();
        entry.hear(&[Frame { kind: FrameKind::Pong, operation: 0, id, payload: Bytes::new() }]);
    }

    #[test]
    fn a_machine_that_was_copied_with_its_memory_is_found_out() {
        play(async {
            let register = Arc::new(PeerRegister::default());
            let Ok((original, outbox)) = dials(&register, "one") else { panic!() };
            advance(Duration::from_secs(60)).await;
            answers(&register, &original);
            let Ok((copy, closed)) = dials(&register, "other") else { panic!("it may be the same process") };
            assert!(outbox.queued_bytes() > 0, "it is asked");
            advance(Duration::from_millis(2)).await;
            answers(&register, &original);
            assert!(closed.is_closed() && !outbox.is_closed());
            drop(copy);
            let refused = Refusal::RunsTwice { node: node("c"), other: "one".to_owned() };
            assert!(dials(&register, "other").is_err_and(|refusal| refusal == refused));
            let doubles = register.doubles();
            assert!(matches!(&doubles[..], [Double { stays, refused, .. }] if stays == "one" && refused == "other"));
        });
    }

    #[test]
    fn a_link_that_is_dialled_anew_is_no_copy() {
        play(async {
            let register = Arc::new(PeerRegister::default());
            let Ok((first, _)) = dials(&register, "one") else { panic!() };
            advance(Duration::from_secs(60)).await;
            let asked_before = register.now();
            advance(Duration::from_millis(100)).await;
            let Ok((second, outbox)) = dials(&register, "one") else { panic!() };
            // What the first connection has still carried arrives late.
            let id = QUESTION | u64::try_from(asked_before.as_millis()).unwrap();
            first.hear(&[Frame { kind: FrameKind::Pong, operation: 0, id, payload: Bytes::new() }]);
            drop(first);
            advance(Duration::from_millis(100)).await;
            answers(&register, &second);
            assert!(!outbox.is_closed() && register.doubles().is_empty());
            drop(second);
            assert!(dials(&register, "one").is_ok());
        });
    }

    #[test]
    fn a_start_is_cleared_once_everybody_was_met_or_is_silent_and_nobody_doubts() {
        play(async {
            let register = Arc::new(PeerRegister::default());
            assert!(register.cleared().await.is_ok(), "nobody to ask");
            let twice = Deaf.start().recipient();
            register.introduce(7, 7400, [node("a"), node("b")].into(), twice);
            register.met(&node("a"), true);
            assert!(register.verdict().is_none());
            advance(SILENCE).await;
            assert!(register.verdict().is_none(), "b is silent, and a still doubts");
            register.met(&node("a"), false);
            assert_eq!(register.cleared().await, Ok(()));
            let held = register.taken();
            register.runs_twice(&node("a"), "elsewhere", 0);
            assert_eq!(register.cleared().await, Ok(()), "a did not know that others take it for the node");
            drop(held);
            register.runs_twice(&node("a"), "elsewhere", 0);
            let lost = RunsTwice { other: "elsewhere".to_owned(), said_by: node("a") };
            assert_eq!(register.cleared().await, Err(lost));
        });
    }

    #[test]
    fn who_is_no_member_any_more_keeps_nobody_from_starting() {
        play(async {
            let register = Arc::new(PeerRegister::default());
            let (a, b) = (node("a"), node("b"));
            register.introduce(7, 7400, [a.clone(), b.clone()].into(), Deaf.start().recipient());
            register.follow(&[&a, &b].into());
            register.met(&a, true);
            register.met(&b, true);
            advance(10 * SILENCE).await;
            register.follow(&[&b].into());
            assert!(register.verdict().is_none(), "b still doubts");
            register.met(&b, false);
            assert_eq!(register.verdict(), Some(Ok(())));
            // The last word of its link comes late.
            register.met(&a, true);
            assert_eq!(register.verdict(), Some(Ok(())));
        });
    }

    #[test]
    fn a_process_holds_its_place_as_long_as_any_member_takes_it_for_the_node() {
        play(async {
            let register = Arc::new(PeerRegister::default());
            assert_eq!(register.claim(0), None, "it has not been introduced");
            register.introduce(7, 7400, BTreeSet::new(), Deaf.start().recipient());
            let held_ms = || register.claim(3).unwrap().held_ms;
            let first = register.taken();
            advance(Duration::from_secs(5)).await;
            let second = register.taken();
            drop(first);
            advance(Duration::from_secs(5)).await;
            assert_eq!(held_ms(), 10_000);
            drop(second);
            assert_eq!(held_ms(), 0);
            let _third = register.taken();
            advance(Duration::from_secs(1)).await;
            assert_eq!(held_ms(), 1_000);
        });
    }
}
