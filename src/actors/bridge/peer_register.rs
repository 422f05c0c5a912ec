//! Tracks which processes of other members are connected to this one, over all its threads, and
//! whether they accept this process as its node. This detects a node that runs twice.
//!
//! Every connection between two members is entered here, whichever side dialled. `Processes`
//! decides which process is accepted for a node. The register keeps the connections, probes over
//! them whether the other side is alive, and closes those of a process that another one has
//! replaced.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use actix::Recipient;
use parking_lot::{Mutex, MutexGuard};
use slipring_dynamo::failure_detection::processes::{Claim, Double, Knock, Processes, Sighting, Verdict};
use slipring_dynamo::failure_detection::watermark::{PeerWatermarks, ProcessWatermarks, Watermark};
use slipring_dynamo::feature_level::FeatureLevel;
use slipring_dynamo::node_id::NodeId;
use slipring_messages::processes::RunsTwice;
use slipring_util::calendar::millis;
use slipring_wire::frame::{Frame, FrameKind};
use slipring_wire::handshake::Refusal;
use slipring_wire::outbox::Outbox;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use super::doubts::Doubts;
use super::level_gate::LevelGate;

/// A ping whose id has this bit is a liveness probe. The rest of the id is the time of sending, in
/// ms. No other ping has so large an id.
const PROBE_BIT: u64 = 1 << 63;

/// A member that does not answer within this time after the start counts as absent.
const SILENCE: Duration = Duration::from_secs(1);

/// How often `cleared` checks whether all members have answered.
const CLEARANCE_CHECK: Duration = Duration::from_millis(5);

/// How long a generation that ran in two processes is watched. The process whose link was closed
/// redials within this time.
const TWIN_WATCHED: Duration = Duration::from_secs(10);

/// The register of one process.
pub struct PeerRegister {
    began: Instant,
    own_level: FeatureLevel,
    state: Mutex<State>,
    /// Whether the members have had their chance to report this process's disk as rolled back.
    is_vetted: AtomicBool,
    /// Unlike a `watch`, this wakes its waiters in order, as a simulation needs.
    became_vetted: Notify,
    pub doubts: Doubts,
    pub level_gate: Arc<LevelGate>,
}

#[derive(Default)]
struct State {
    own: Option<Own>,
    /// The members, once the links have received them.
    members: Option<BTreeSet<NodeId>>,
    /// The data directories of the members that have dialled, with the number of their connections.
    directories: BTreeMap<NodeId, (u64, usize)>,
    processes: Processes,
    /// The feature level that the latest process of each node has announced.
    levels: BTreeMap<NodeId, FeatureLevel>,
    /// The cluster's feature level. Processes below it, or below the floor, are refused.
    recorded_level: FeatureLevel,
    /// This node's watermark when the process started, and now.
    first_watermark: Option<Watermark>,
    watermark: Option<Watermark>,
    peer_watermarks: PeerWatermarks,
    /// The generation of each peer's latest process, and the watermark with which it started.
    peer_starts: BTreeMap<NodeId, (u64, Watermark)>,
    /// The peers whose latest process was refused for its watermark.
    rolled_back_peers: BTreeSet<NodeId>,
    /// A member that has refused this process because its disk was rolled back.
    rollback_witness: Option<NodeId>,
    connections: BTreeMap<u64, Connection>,
    next_connection: u64,
    /// How many pings each node has sent over the links that it has dialled.
    pings: BTreeMap<NodeId, u64>,
    /// Generations that run in two processes, and when that was detected. This happens when a
    /// machine is cloned with its memory.
    twins: BTreeMap<(NodeId, u64), Duration>,
}

/// This process's claim to be its node, and the other members' verdicts on it.
struct Own {
    generation: u64,
    port: u16,
    /// The number of this process's links that other members have accepted.
    links: usize,
    held_since: Option<Duration>,
    began: Duration,
    /// The members that have not yet confirmed this process, or are still checking another process
    /// of this node.
    open: BTreeMap<NodeId, Opinion>,
    /// Set once another process has been accepted as this node instead.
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
    /// The other side's number for the link, or `None` if this process dialled.
    link: Option<u32>,
    address: String,
    outbox: Outbox,
    /// When the latest newer connection for the same link arrived.
    replaced_at: Option<Duration>,
    /// When the latest probe that it has answered was sent.
    answered_at: Option<Duration>,
}

impl Connection {
    fn probe(&self, now: Duration) {
        // A full outbox only means that the answer comes later.
        let _ = self.outbox.push(FrameKind::Ping, 0, PROBE_BIT | millis(now), &());
    }
}

/// Which side has dialled a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dialled {
    /// This process.
    Here,
    /// The other one.
    There,
}

impl Default for PeerRegister {
    fn default() -> Self {
        Self {
            began: Instant::now(),
            own_level: FeatureLevel::CURRENT,
            state: Mutex::default(),
            is_vetted: AtomicBool::new(true),
            became_vetted: Notify::new(),
            doubts: Doubts::default(),
            level_gate: Arc::default(),
        }
    }
}

impl PeerRegister {
    /// Returns the register of a simulated process that stands for the version with this level.
    pub fn at_level(own_level: FeatureLevel) -> Self {
        Self { own_level, ..Self::default() }
    }

    /// Returns the feature level that this process announces.
    pub(crate) fn own_level(&self) -> FeatureLevel {
        self.own_level
    }

    /// Returns the floor of the feature levels. Only a simulated process of an old release has a
    /// lower one.
    pub(crate) fn floor(&self) -> FeatureLevel {
        FeatureLevel::FLOOR.min(self.own_level)
    }

    /// Makes this process state its generation in handshakes. `twice` is notified if another
    /// process is accepted instead. This one is not cleared until each of the `others` has answered
    /// or has proved unreachable.
    pub fn introduce(&self, generation: u64, port: u16, others: BTreeSet<NodeId>, twice: Recipient<RunsTwice>) {
        let open = others.into_iter().map(|node| (node, Opinion::Unheard)).collect();
        let began = self.now();
        self.state().own = Some(Own { generation, port, links: 0, held_since: None, began, open, lost: None, twice });
    }

    /// Returns the monotonic time since the register was created.
    pub fn now(&self) -> Duration {
        self.began.elapsed()
    }

    /// Returns this process's claim for a handshake. It has no generation before `introduce`.
    pub fn claim(&self, link: usize) -> Claim {
        let (now, state) = (self.now(), self.state());
        let link = u32::try_from(link).unwrap_or(u32::MAX);
        let claim = Claim { link, level: self.own_level, watermark: state.first_watermark, ..Claim::of_this_version() };
        let Some(own) = &state.own else { return claim };
        // Report at least 1 ms, because 0 means "not accepted".
        let held_ms = |since| millis(now.saturating_sub(since)).max(1);
        let held_ms = own.held_since.map_or(0, held_ms);
        Claim { generation: own.generation, port: own.port, held_ms, ..claim }
    }

    /// The data directories of the members that have dialled.
    pub(crate) fn directories(&self) -> BTreeMap<NodeId, u64> {
        self.state().directories.iter().map(|(node, (directory, _))| (node.clone(), *directory)).collect()
    }

    /// Admits or refuses a process that claims to be `node`. The connection stays registered until
    /// the returned entry is dropped.
    pub fn enter(
        self: &Arc<Self>,
        node: &NodeId,
        knock: &Knock,
        dialled: Dialled,
        outbox: &Outbox,
    ) -> Result<Entry, Refusal> {
        let (now, mut state) = (self.now(), self.state());
        let (generation, link) = (knock.claim.generation, (dialled == Dialled::There).then_some(knock.claim.link));
        let level = knock.claim.level;
        let required = state.recorded_level.max(self.floor());
        if level < required {
            return Err(Refusal::UpgradeNeeded { node: node.clone(), level, required });
        }
        if let Some(other) = state.twin_of(node, generation, link, now) {
            return Err(Refusal::RunsTwice { node: node.clone(), other });
        }
        match state.processes.knock(node, knock, now) {
            Verdict::Enters => {}
            Verdict::Waits { other } => {
                state.ask(|connection| connection.node == *node, now);
                return Err(Refusal::ProcessInDoubt { node: node.clone(), other });
            }
            Verdict::Twice { other } => return Err(Refusal::RunsTwice { node: node.clone(), other }),
        }
        if knock.claim.watermark.is_some_and(|first| state.peer_watermarks.is_rolled_back(node, generation, first)) {
            state.rolled_back_peers.insert(node.clone());
            return Err(Refusal::RolledBack { node: node.clone() });
        }
        state.rolled_back_peers.remove(node);
        state.peer_starts.extend(knock.claim.watermark.map(|first| (node.clone(), (generation, first))));
        state.replace(node, generation, link, now);
        state.levels.insert(node.clone(), level);
        let gone = state.processes.enter(node, generation, now);
        state.close(node, &gone);
        state.next_connection += 1;
        let connection = state.next_connection;
        let (node, address, outbox) = (node.clone(), knock.address.clone(), outbox.clone());
        state.connections.insert(
            connection,
            Connection { node, generation, link, address, outbox, replaced_at: None, answered_at: None },
        );
        Ok(Entry { register: Arc::clone(self), connection })
    }

    /// Probes every connected process, and forgets expired observations.
    pub(crate) fn ask_all(&self) {
        let (now, mut state) = (self.now(), self.state());
        state.ask(|_| true, now);
        state.processes.forget(now);
        state.twins.retain(|_, seen| now < *seen + TWIN_WATCHED);
    }

    /// Whether a process of `node` is connected.
    pub(crate) fn knows_processes(&self, node: &NodeId) -> bool {
        self.state().processes.is_connected(node)
    }

    /// Returns the highest feature level that this process shared with `node` when they last met.
    pub(crate) fn level_of(&self, node: &NodeId) -> Option<FeatureLevel> {
        self.state().levels.get(node).map(|&level| level.min(self.own_level))
    }

    /// Refuses processes below this feature level from now on.
    pub(crate) fn require_level(&self, level: FeatureLevel) {
        self.state().recorded_level = level;
    }

    /// Sets the watermarks that are on the disk, and makes [`vetted`](Self::vetted) wait.
    pub(crate) fn load_watermarks(&self, own: Watermark, peers: PeerWatermarks) {
        let mut state = self.state();
        state.first_watermark = Some(own);
        state.watermark = Some(own);
        state.peer_watermarks = peers;
        self.is_vetted.store(false, Ordering::SeqCst);
    }

    /// Sets the watermark that pings carry. It must be on the disk.
    pub(crate) fn announce(&self, watermark: Watermark) {
        self.state().watermark = Some(watermark);
    }

    pub(crate) fn watermark(&self) -> Option<Watermark> {
        self.state().watermark
    }

    pub(crate) fn peer_watermarks(&self) -> PeerWatermarks {
        self.state().peer_watermarks.clone()
    }

    /// Returns the watermarks of this process, and of the latest one of each peer that it has met.
    pub(crate) fn process_watermarks(&self, local: &NodeId) -> BTreeMap<NodeId, ProcessWatermarks> {
        let state = self.state();
        let mut all = BTreeMap::new();
        for (node, &(generation, at_start)) in &state.peer_starts {
            let latest = state.peer_watermarks.of(node).map_or(at_start, |heard| at_start.raised_to(heard));
            all.insert(node.clone(), ProcessWatermarks { generation, at_start, latest });
        }
        if let (Some(own), Some(at_start), Some(latest)) = (&state.own, state.first_watermark, state.watermark) {
            all.insert(local.clone(), ProcessWatermarks { generation: own.generation, at_start, latest });
        }
        all
    }

    pub(crate) fn rolled_back_peers(&self) -> Vec<NodeId> {
        self.state().rolled_back_peers.iter().cloned().collect()
    }

    /// Records a member's verdict that this process's disk was rolled back.
    pub(crate) fn rolled_back(&self, witness: &NodeId) {
        self.state().rollback_witness = Some(witness.clone());
    }

    pub(crate) fn rollback_witness(&self) -> Option<NodeId> {
        self.state().rollback_witness.clone()
    }

    /// Waits until this process has been [cleared](Self::cleared) once. Before that it exchanges no
    /// frames with peers, because a rolled-back disk and a member that is behind make a majority.
    pub(crate) async fn vetted(&self) {
        let notified = self.became_vetted.notified();
        if !self.is_vetted.load(Ordering::SeqCst) {
            notified.await;
        }
    }

    /// Returns a count that rises for as long as `node` can reach this process.
    pub(crate) fn pings_from(&self, node: &NodeId) -> u64 {
        self.state().pings.get(node).copied().unwrap_or(0)
    }

    /// The processes that are connected.
    pub fn sightings(&self) -> Vec<Sighting> {
        self.state().processes.sightings(self.now())
    }

    /// The nodes that run twice, or did so lately.
    pub fn doubles(&self) -> Vec<Double> {
        self.state().processes.doubles(self.now())
    }

    /// Sets the members. The verdicts of former members are dropped, because there is no link over
    /// which to ask them again.
    pub fn follow(&self, members: &BTreeSet<&NodeId>) {
        let mut state = self.state();
        if let Some(own) = &mut state.own {
            own.open.retain(|node, _| members.contains(node));
        }
        state.rolled_back_peers.retain(|node| members.contains(node));
        state.peer_starts.retain(|node, _| members.contains(node));
        state.pings.retain(|node, _| members.contains(node));
        state.members = Some(members.iter().map(|node| (*node).clone()).collect());
    }

    /// Merges another member's observations, which were requested at `asked_at`.
    pub fn learn(&self, sightings: Vec<Sighting>, doubles: Vec<Double>, asked_at: Duration) {
        let (now, mut state) = (self.now(), self.state());
        for (node, generation) in state.processes.hear(sightings, asked_at, now) {
            state.close(&node, &[generation]);
        }
        state.processes.learn(doubles, now);
    }

    /// Records that another member has accepted a link of this process. The acceptance lasts until
    /// the returned guard is dropped.
    pub fn taken(self: &Arc<Self>) -> Held {
        let (now, mut state) = (self.now(), self.state());
        if let Some(own) = &mut state.own {
            own.links += 1;
            own.held_since.get_or_insert(now);
        }
        Held(Arc::clone(self))
    }

    /// Records the result of dialling a member. With `doubts`, the member knows another process of
    /// this node. Otherwise it has accepted this one or was unreachable.
    pub(crate) fn met(&self, peer: &NodeId, doubts: bool) {
        let mut state = self.state();
        // This may be the last report of a link that has just ended.
        let is_gone = state.members.as_ref().is_some_and(|members| !members.contains(peer));
        if let Some(own) = &mut state.own {
            match doubts && !is_gone {
                true => own.open.insert(peer.clone(), Opinion::Doubts),
                false => own.open.remove(peer),
            };
        }
        drop(state);
        // The links should be up before `cleared` lets the first client in.
        self.update_verdict();
    }

    /// Records a member's verdict that another process runs as this node. `held_ms` is how long
    /// this process had been accepted, as stated to that member. If that was 0 and the process is
    /// accepted by now, the verdict is ignored, because the member may decide otherwise on the next
    /// dial.
    pub(crate) fn runs_twice(&self, said_by: &NodeId, other: &str, held_ms: u64) {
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
    /// Another process has been accepted as this node.
    pub async fn cleared(&self) -> Result<(), RunsTwice> {
        loop {
            if let Some(verdict) = self.update_verdict() {
                return verdict;
            }
            sleep(CLEARANCE_CHECK).await;
        }
    }

    /// Returns the members' verdict, if it is complete. A good one ends the wait of `vetted`.
    fn update_verdict(&self) -> Option<Result<(), RunsTwice>> {
        let (now, mut state) = (self.now(), self.state());
        let Some(own) = &mut state.own else { return Some(Ok(())) };
        if now >= own.began + SILENCE {
            own.open.retain(|_, opinion| *opinion == Opinion::Doubts);
        }
        if let Some(twice) = &own.lost {
            return Some(Err(twice.clone()));
        }
        if !own.open.is_empty() || state.rollback_witness.is_some() {
            return None;
        }
        self.is_vetted.store(true, Ordering::SeqCst);
        self.became_vetted.notify_waiters();
        Some(Ok(()))
    }

    /// Registers a connection that a member has dialled, until `departed`.
    pub fn arrived(&self, node: &NodeId, directory: u64) {
        let mut state = self.state();
        let entry = state.directories.entry(node.clone()).or_insert((directory, 0));
        *entry = (directory, entry.1 + 1);
    }

    /// Whether a connection that this member has dialled is open.
    pub(crate) fn has_dialled(&self, node: &NodeId) -> bool {
        self.state().directories.contains_key(node)
    }

    /// Unregisters a connection that a member has dialled.
    pub(crate) fn departed(&self, node: &NodeId) {
        let mut state = self.state();
        if let Some((_, count)) = state.directories.get_mut(node) {
            *count -= 1;
            if *count == 0 {
                state.directories.remove(node);
            }
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

impl State {
    /// Returns the address of the process that already has this link, if the generation is known to
    /// run in two processes.
    fn twin_of(&self, node: &NodeId, generation: u64, link: Option<u32>, now: Duration) -> Option<String> {
        let seen = self.twins.get(&(node.clone(), generation))?;
        let other = self.connections.values().find(|connection| {
            (&connection.node, connection.generation, connection.link) == (node, generation, link)
        })?;
        (link.is_some() && now < *seen + TWIN_WATCHED).then(|| other.address.clone())
    }

    /// Marks and probes the older connections of the same link. A process redials only after it has
    /// closed its previous connection, so replies on both must come from two processes. A reply on
    /// the older one alone proves nothing: the newer may be an abandoned dial that was delayed.
    fn replace(&mut self, node: &NodeId, generation: u64, link: Option<u32>, now: Duration) {
        let before = |connection: &&mut Connection| {
            link.is_some() && (&connection.node, connection.generation, connection.link) == (node, generation, link)
        };
        for connection in self.connections.values_mut().filter(before) {
            // Round down to whole milliseconds, as the times in probes are.
            connection.replaced_at = Some(Duration::from_millis(millis(now)));
        }
        self.ask(|connection| connection.replaced_at.is_some(), now);
    }

    fn answered(&mut self, at: u64, asked_at: Duration, now: Duration) {
        let Some(connection) = self.connections.get_mut(&at) else { return };
        self.processes.answered(&connection.node, connection.generation, asked_at);
        connection.answered_at = connection.answered_at.max(Some(asked_at));
        let (node, generation, link) = (connection.node.clone(), connection.generation, connection.link);
        let is_of_link = |connection: &&mut Connection| {
            (&connection.node, connection.generation, connection.link) == (&node, generation, link)
        };
        let mut of_link = self.connections.values_mut().filter(is_of_link);
        let Some(older) = of_link.find(|older| older.replaced_at.is_some() && older.answered_at >= older.replaced_at)
        else {
            return;
        };
        for newer in of_link {
            if newer.answered_at.is_none() {
                newer.probe(now);
                continue;
            }
            older.replaced_at = None;
            self.twins.insert((node.clone(), generation), now);
            newer.outbox.close();
            self.processes.report(&node, &older.address, &newer.address, now);
        }
    }

    fn pinged(&mut self, at: u64, watermark: Option<Watermark>) {
        let Some(connection) = self.connections.get(&at) else { return };
        *self.pings.entry(connection.node.clone()).or_default() += 1;
        if let Some(watermark) = watermark {
            self.peer_watermarks.hear(&connection.node, connection.generation, watermark);
        }
    }

    fn ask(&self, whom: impl Fn(&Connection) -> bool, now: Duration) {
        self.connections.values().filter(|connection| whom(connection)).for_each(|connection| connection.probe(now));
    }

    fn close(&self, node: &NodeId, generations: &[u64]) {
        let lost = self
            .connections
            .values()
            .filter(|connection| connection.node == *node && generations.contains(&connection.generation));
        lost.for_each(|connection| connection.outbox.close());
    }
}

/// A guard for a link that another member has accepted.
pub struct Held(Arc<PeerRegister>);

impl Drop for Held {
    fn drop(&mut self) {
        if let Some(own) = &mut self.0.state().own {
            own.links = own.links.saturating_sub(1);
            // Without any link, no member accepts this process as the node, and another process may
            // replace it.
            if own.links == 0 {
                own.held_since = None;
            }
        }
    }
}

/// A guard for a registered connection.
pub struct Entry {
    register: Arc<PeerRegister>,
    connection: u64,
}

impl Entry {
    /// Counts the progress of a large frame as a ping, because the real ones wait behind it.
    pub(super) fn hear_part_of_frame(&self) {
        self.register.state().pinged(self.connection, None);
    }

    /// Processes the pings and the replies to liveness probes among these frames.
    pub fn hear(&self, frames: &[Frame]) {
        if let Some(ping) = frames.iter().rfind(|frame| frame.kind == FrameKind::Ping && frame.id & PROBE_BIT == 0) {
            self.register.state().pinged(self.connection, ping.decode().unwrap_or_default());
        }
        let answers = frames.iter().filter(|frame| frame.kind == FrameKind::Pong && frame.id & PROBE_BIT != 0);
        if let Some(asked_ms) = answers.map(|frame| frame.id & !PROBE_BIT).max() {
            let now = self.register.now();
            self.register.state().answered(self.connection, Duration::from_millis(asked_ms), now);
        }
    }
}

impl Drop for Entry {
    fn drop(&mut self) {
        let mut state = self.register.state();
        if let Some(connection) = state.connections.remove(&self.connection) {
            state.processes.leave(&connection.node, connection.generation);
        }
    }
}

/// Tests that a cloned process is detected, that a redial is not mistaken for a clone, and that a
/// start is cleared once all members have answered.
#[cfg(test)]
mod tests {
    use std::assert_matches;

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

    /// Dials link 0 of one fixed generation from this address.
    fn dials(register: &Arc<PeerRegister>, address: &str) -> Result<(Entry, Outbox), Refusal> {
        let (now, outbox) = (register.now(), Outbox::new(1 << 20));
        let claim = Claim { generation: 7, port: 7400, ..Claim::of_this_version() };
        let knock = Knock { claim, address: address.to_owned(), born_by: now, alive_at: now };
        register.enter(&node("c"), &knock, Dialled::There, &outbox).map(|entry| (entry, outbox))
    }

    fn answers(register: &PeerRegister, entry: &Entry) {
        let id = PROBE_BIT | u64::try_from(register.now().as_millis()).unwrap();
        entry.hear(&[Frame { kind: FrameKind::Pong, operation: 0, id, payload: Bytes::new() }]);
    }

    #[test]
    fn a_member_needs_the_floor_and_the_recorded_level() {
        play(async {
            let register = Arc::new(PeerRegister::default());
            let refusal = |level| {
                let claim = Claim { level, ..Claim::of_this_version() };
                let knock = Knock { claim, address: "c".to_owned(), born_by: register.now(), alive_at: register.now() };
                let entered = register.enter(&node("c"), &knock, Dialled::There, &Outbox::new(1 << 20));
                entered.err().map(|refusal| refusal.to_string())
            };
            let too_old = "`c` has feature level 5, and the cluster needs 6: upgrade that node";
            assert_eq!(refusal(FeatureLevel::TABLE_FENCES).as_deref(), Some(too_old));
            assert_eq!(refusal(FeatureLevel::FLOOR), None);

            register.require_level(FeatureLevel::CURRENT);
            assert!(refusal(FeatureLevel::FLOOR).is_some());
            assert_eq!(refusal(FeatureLevel::CURRENT), None);
        });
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
            assert!(closed.queued_bytes() > 0 && !closed.is_closed(), "the copy is asked, too");
            answers(&register, &copy);
            assert!(closed.is_closed() && !outbox.is_closed());
            drop(copy);
            let refused = Refusal::RunsTwice { node: node("c"), other: "one".to_owned() };
            assert!(dials(&register, "other").is_err_and(|refusal| refusal == refused));
            let doubles = register.doubles();
            assert_matches!(&doubles[..], [Double { stays, refused, .. }] if stays == "one" && refused == "other");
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
            // A reply on the first connection arrives late.
            let id = PROBE_BIT | u64::try_from(asked_before.as_millis()).unwrap();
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
    fn an_abandoned_dial_that_arrives_late_is_no_copy() {
        play(async {
            let register = Arc::new(PeerRegister::default());
            let Ok((live, _)) = dials(&register, "one") else { panic!() };
            advance(Duration::from_millis(100)).await;
            let Ok((_abandoned, _)) = dials(&register, "one") else { panic!() };
            advance(Duration::from_millis(2)).await;
            answers(&register, &live);
            advance(Duration::from_millis(100)).await;
            let Ok((redialled, outbox)) = dials(&register, "one") else { panic!("the node would end") };
            answers(&register, &redialled);
            assert!(!outbox.is_closed() && register.doubles().is_empty());
        });
    }

    #[test]
    fn a_start_is_cleared_once_each_member_has_accepted_it_or_is_silent() {
        play(async {
            let register = Arc::new(PeerRegister::default());
            assert!(register.cleared().await.is_ok(), "nobody to ask");
            let twice = Deaf.start().recipient();
            register.introduce(7, 7400, [node("a"), node("b")].into(), twice);
            register.met(&node("a"), true);
            assert!(register.update_verdict().is_none());
            advance(SILENCE).await;
            assert!(register.update_verdict().is_none(), "b is silent, and a still doubts");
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
    fn links_wait_until_no_member_can_report_a_rollback() {
        use futures_util::FutureExt as _;
        use slipring_dynamo::failure_detection::watermark::{PeerWatermarks, Watermark};

        for is_rolled_back in [false, true] {
            play(async move {
                let register = PeerRegister::default();
                register.load_watermarks(Watermark::first_of(1), PeerWatermarks::default());
                register.introduce(7, 7400, [node("a"), node("b")].into(), Deaf.start().recipient());
                register.met(&node("a"), false);
                assert!(register.vetted().now_or_never().is_none(), "b has not answered");
                if is_rolled_back {
                    register.rolled_back(&node("b"));
                }
                register.met(&node("b"), false);
                assert_eq!(register.vetted().now_or_never().is_none(), is_rolled_back);
            });
        }
    }

    #[test]
    fn a_former_member_does_not_block_the_start() {
        play(async {
            let register = Arc::new(PeerRegister::default());
            let (a, b) = (node("a"), node("b"));
            register.introduce(7, 7400, [a.clone(), b.clone()].into(), Deaf.start().recipient());
            register.follow(&[&a, &b].into());
            register.met(&a, true);
            register.met(&b, true);
            advance(10 * SILENCE).await;
            register.follow(&[&b].into());
            assert!(register.update_verdict().is_none(), "b still doubts");
            register.met(&b, false);
            assert_eq!(register.update_verdict(), Some(Ok(())));
            // The last report of the link to `a` arrives late.
            register.met(&a, true);
            assert_eq!(register.update_verdict(), Some(Ok(())));
        });
    }

    #[test]
    fn a_process_holds_its_place_as_long_as_any_member_takes_it_for_the_node() {
        play(async {
            let register = Arc::new(PeerRegister::default());
            assert_eq!(register.claim(0).generation, 0, "it has not been introduced");
            register.introduce(7, 7400, BTreeSet::new(), Deaf.start().recipient());
            let held_ms = || register.claim(3).held_ms;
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
