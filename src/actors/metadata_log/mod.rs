//! Runs this node's member of the replicated metadata log. It stores and sends what `LogGroup`
//! decides, and applies the committed commands.
//!
//! It receives the messages of the peers' logs and commands such as `ChangeTables`. `RingManager`
//! and the `Node` shards are notified of each change. It decides neither who leads nor what a
//! command does. If it dies, so does the process. Committed entries are on the disks of a majority
//! of the voters. Reads and writes of items never wait for it.

mod catch_up;
pub(super) mod change_metadata;
mod confirm;
mod contacts;
mod electorate;
mod home;
mod in_force;
mod log_lines;
pub mod log_on_disk;
pub mod log_recipients;
mod mixed_versions;
mod recover;
mod relays;
pub(super) mod roll_call;
mod settings;
mod spreading;
mod succession;
mod votes;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, Addr, AsyncContext, Context, Handler, Message, Recipient, ResponseFuture};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde::{Deserialize, Serialize};
use slipring_consensus::{Effect, Kind, LogGroup, LogRole, Message as LogMessage, ProposeRefusal, Rank, StepRefusal};
use slipring_dynamo::feature_level::FeatureLevel;
use slipring_dynamo::node_id::NodeId;
use slipring_messages::LinkError;
use slipring_messages::admin::AdminError;
use slipring_messages::cluster::{FoundedCluster, LinksChanged, View, ViewChanged};
use slipring_messages::detection::SilenceChanged;
use slipring_messages::metadata::{
    AwaitViewOf, ChangeError, ChangeTables, DescribeMetadata, EnrolLog, FollowMetadata, ListMembers, MemberList,
    MetadataChanged, MetadataStatus, Propose, ProposeError, ReadEnforcedEpoch, StepLog,
};
use slipring_messages::ring::ChangeRing;
use slipring_messages::storage::StorageFailed;
use slipring_messages::together::{Answers, Together};
use slipring_metadata::{Command, CommandError, Metadata, RingChange, next_log_id};
use slipring_metrics::Metrics;
use slipring_storage::{Committer, ReadError, Space, Storage};
use tokio::time::Instant;
use tracing::{error, info, warn};

use crate::boot_clock::BootClock;
use crate::bridge::peer_register::PeerRegister;
use crate::metadata_log::change_metadata::{Leader, Proposer, change_metadata};
use crate::metadata_log::confirm::Confirmations;
use crate::metadata_log::contacts::Contacts;
use crate::metadata_log::in_force::InForce;
use crate::metadata_log::log_lines::{log_command, log_leader};
use crate::metadata_log::log_on_disk::{LoadedLog, LogOnDisk, LogWritten, by_number};
use crate::metadata_log::log_recipients::LogRecipients;
use crate::metadata_log::roll_call::RollCall;
use crate::sequencer::sideliner::shed_for;

/// One tick of the log's clock. A leader sends a heartbeat every 5 ticks, and an election starts
/// after 20 to 40 ticks without one. If the leader seems down, one missed heartbeat is enough.
const TICK_INTERVAL: Duration = Duration::from_millis(100);

/// How often a leader reviews the voters, and a node outside the log asks to be enrolled.
const CARE_INTERVAL: Duration = Duration::from_secs(1);

/// A node without a leader for this long may have been removed from the log, and asks to be
/// enrolled.
const LEADERLESS_MAX: Duration = Duration::from_secs(5);

/// A voter that is unreachable for this long is replaced by a reachable member. This is longer than
/// a restart takes.
const ABSENCE_MAX: Duration = Duration::from_secs(30);

/// How long a proposer waits. A proposal that times out may still be committed later.
const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(10);

/// The number of applied entries that triggers compaction into a snapshot.
const ENTRIES_MAX: usize = 256;

/// The dependencies and settings of a [`MetadataLog`].
pub struct MetadataLogParts {
    /// The initial view of the cluster.
    pub view: Arc<View>,
    /// The cluster as it was founded.
    pub founded: FoundedCluster,
    /// The id of this node's data directory.
    pub directory: u64,
    /// The other members.
    pub peers: BTreeMap<NodeId, LogRecipients>,
    /// For loading the log at startup.
    pub storage: Arc<dyn Storage>,
    /// Writes the log, and reports to this actor with [`LogWritten`].
    pub committer: Box<dyn Committer>,
    /// Notified when the storage has failed and the process must end.
    pub storage_failed: Recipient<StorageFailed>,
    /// Any shard. All of them inherit the epoch that one has stored.
    pub shard: Recipient<ReadEnforcedEpoch>,
    /// Seeds the election timeouts and the numbers of proposals.
    pub seed: u64,
    pub clock: Arc<BootClock>,
    pub metrics: Metrics,
}

/// What an entry of the log holds.
#[derive(Serialize, Deserialize)]
struct Proposal {
    /// A random number by which the proposer recognizes its entry.
    number: u64,
    command: Command,
}

/// A proposer that waits for its proposal to be applied.
struct Waiting {
    until: Instant,
    at: usize,
    answers: Answers<Result<u64, ProposeError>>,
}

/// This node's part in the log.
pub struct MetadataLog {
    view: Arc<View>,
    peers: Rc<BTreeMap<NodeId, LogRecipients>>,
    group: LogGroup,
    disk: LogOnDisk,
    metadata: Arc<Metadata>,
    /// The effective metadata: the newest that the followers have received, from the log or a peer.
    told: Arc<Metadata>,
    /// A log index that `told` is known to include.
    told_index: u64,
    /// Whether peers are being asked for newer metadata.
    catches_up: bool,
    followers: Vec<Recipient<MetadataChanged>>,
    waiting: BTreeMap<u64, Waiting>,
    /// The senders of messages whose log id is not in the metadata (yet).
    heard: BTreeMap<u64, NodeId>,
    /// The log id that each node last announced, and when.
    numbers: BTreeMap<NodeId, (u64, Instant)>,
    /// Since when each unreachable member has been unreachable.
    away: BTreeMap<NodeId, Instant>,
    /// The peers that have stopped answering.
    silent: BTreeSet<NodeId>,
    /// When this node last knew of a leader.
    led: Instant,
    /// Since when this node has led without reaching a majority of the voters.
    isolated_since: Option<Instant>,
    /// Whether the disk refused the last write, which has then been logged.
    is_refused: bool,
    /// The current leader, shared with the futures of running changes.
    leader: Rc<RefCell<Leader>>,
    contacts: Rc<RefCell<Contacts>>,
    confirmations: Confirmations,
    shard: Recipient<ReadEnforcedEpoch>,
    in_force: InForce,
    /// Knows the peers' versions.
    register: Arc<PeerRegister>,
    /// When this node last proposed a higher feature level.
    level_proposed: Option<Instant>,
    roll_call: RollCall,
    opened: Instant,
    storage_failed: Recipient<StorageFailed>,
    rng: StdRng,
    clock: Arc<BootClock>,
    metrics: Metrics,
}

/// The error for a log that cannot be started.
fn damaged() -> ReadError {
    ReadError::Corrupt { space: Space::Meta, key_hex: "the log of metadata".to_owned() }
}

fn newest<'a>(one: &'a Metadata, other: &'a Metadata) -> &'a Metadata {
    if other.revision() > one.revision() { other } else { one }
}

/// The outcome of sending messages to one node.
#[derive(Message)]
#[rtype(result = "()")]
struct StepsEnded {
    /// The receiver's log id and the kind of each message.
    messages: Vec<(u64, Kind)>,
    arrived: bool,
}

impl MetadataLog {
    /// Loads the stored log, and applies the entries that are known to be committed.
    pub fn open(parts: MetadataLogParts) -> Result<Self, ReadError> {
        let MetadataLogParts { view, founded, directory, storage, seed, .. } = parts;
        let mut rng = StdRng::seed_from_u64(seed);
        let fresh = next_log_id(directory, rng.random());
        let metadata = founded.metadata(view.quorum).map_err(|_| damaged())?;
        let (storage, committer) = (storage.as_ref(), parts.committer);
        let local = &view.local;
        let loaded = LogOnDisk::load(storage, committer, &founded, local, directory, metadata.to_bytes(), fresh)?;
        let (mut disk, LoadedLog { id, stored, is_new }) = loaded;
        let known = Metadata::from_bytes(&stored.snapshot.state).unwrap_or_else(|| metadata.clone());
        let group = LogGroup::recover(id, stored, rng.random()).or_else(|reason| {
            error!(reason, "the local metadata log is inconsistent: discarding it and rejoining the log");
            disk.forget(fresh);
            LogGroup::recover(fresh, slipring_consensus::Stored::default(), rng.random())
        });
        let group = group.map_err(|_| damaged())?;
        if is_new {
            info!(id, voters = group.electorate().voters.len(), "metadata log created");
        }
        let in_force = InForce::at(known.revision().max(metadata.revision()));
        let told = Arc::new(newest(&known, &metadata).clone());
        let contacts = Contacts { metadata: Arc::clone(&told), answering: BTreeMap::new(), diagnosis: Arc::default() };
        let mut log = Self {
            view,
            peers: Rc::new(parts.peers),
            told,
            told_index: group.applied(),
            catches_up: false,
            group,
            disk,
            metadata: Arc::new(known),
            followers: Vec::new(),
            waiting: BTreeMap::new(),
            heard: BTreeMap::new(),
            numbers: BTreeMap::new(),
            away: BTreeMap::new(),
            silent: BTreeSet::new(),
            led: Instant::now(),
            isolated_since: None,
            is_refused: false,
            leader: Rc::default(),
            contacts: Rc::new(RefCell::new(contacts)),
            confirmations: Confirmations::default(),
            shard: parts.shard,
            in_force,
            register: Arc::default(),
            level_proposed: None,
            roll_call: RollCall::default(),
            opened: Instant::now(),
            storage_failed: parts.storage_failed,
            rng,
            clock: parts.clock,
            metrics: parts.metrics,
        };
        let effects = log.group.take_effects();
        log.apply_effects(effects, None);
        Ok(log)
    }

    /// Returns the metadata that a new follower would receive now.
    pub(crate) fn published(&self) -> Arc<Metadata> {
        Arc::clone(&self.told)
    }

    /// Sets the register that knows the feature levels of the members.
    pub(crate) fn with_register(self, register: Arc<PeerRegister>) -> Self {
        Self { register, ..self }
    }

    pub(crate) fn with_roll_call(self, roll_call: RollCall) -> Self {
        Self { roll_call, ..self }
    }

    /// Returns the metadata that the local log has applied.
    pub fn metadata(&self) -> &Arc<Metadata> {
        &self.metadata
    }

    /// Runs the log group's effects. `here` receives the outcome of sent messages. It is `None`
    /// before the actor starts, and nothing is sent then.
    fn apply_effects(&mut self, effects: Vec<Effect>, here: Option<&Addr<Self>>) {
        let mut to_send: BTreeMap<NodeId, Vec<LogMessage>> = BTreeMap::new();
        for effect in effects {
            match effect {
                Effect::Persist { changes, then } => self.disk.write(changes, then),
                Effect::Send(message) => {
                    if let Some(node) = self.node_of(message.to) {
                        to_send.entry(node).or_default().push(message);
                    }
                }
                Effect::Apply { command, .. } => self.apply(&command, here.is_none()),
                Effect::Restore { state, .. } => self.restore(&state),
            }
        }
        if let Some(here) = here {
            to_send.into_iter().for_each(|(node, messages)| self.send(&node, messages, here));
        }
        if self.group.wants_snapshot(ENTRIES_MAX)
            && let Some(Effect::Persist { changes, then }) = self.group.compact(self.metadata.to_bytes())
        {
            self.disk.write(changes, then);
        }
        self.tell();
        self.answer_reads();
    }

    fn send(&self, node: &NodeId, messages: Vec<LogMessage>, here: &Addr<Self>) {
        let Some(peer) = self.peers.get(node) else { return };
        let sent: Vec<(u64, Kind)> = messages.iter().map(|message| (message.to, message.kind)).collect();
        let here = here.clone().recipient::<StepsEnded>();
        let answers = Answers::new(move |_, answer: Result<(), LinkError>| {
            let tells = answer.is_err() || sent.iter().any(|(_, kind)| *kind == Kind::Snapshot);
            if tells {
                here.do_send(StepsEnded { messages: sent.clone(), arrived: answer.is_ok() });
            }
        });
        let step = StepLog { from: self.view.local.clone(), messages };
        peer.step.do_send(Together { requests: vec![step], answers });
    }

    fn node_of(&self, number: u64) -> Option<NodeId> {
        let known = self.metadata.members().iter().find(|(_, known)| known.log_id == number).map(|(node, _)| node);
        known.or_else(|| self.heard.get(&number)).cloned()
    }

    /// Entries that are replayed at the start are not logged, because they would look like news.
    fn apply(&mut self, bytes: &[u8], is_replay: bool) {
        let Ok(Proposal { number, command }) = rmp_serde::from_slice(bytes) else {
            error!("skipping an entry of the metadata log that this version cannot read");
            return;
        };
        let mut metadata = Metadata::clone(&self.metadata);
        let outcome = metadata.apply(number, &command);
        if !is_replay {
            log_command(&command, outcome.as_ref().err(), metadata.revision());
        }
        if metadata != *self.metadata {
            self.metadata = Arc::new(metadata);
        }
        if let Some(Waiting { at, answers, .. }) = self.waiting.remove(&number) {
            answers.give(at, outcome.map_err(|refused: CommandError| refused.into()));
        }
    }

    fn restore(&mut self, state: &[u8]) {
        match Metadata::from_bytes(state) {
            Some(metadata) => {
                self.metadata = Arc::new(metadata);
            }
            None => error!("skipping a metadata snapshot that this version cannot read"),
        }
    }

    fn tell(&mut self) {
        let leader = match self.group.role() {
            LogRole::Leader => Leader::ThisNode,
            LogRole::Follower { leader } => self.node_of(leader).map_or(Leader::Nobody, Leader::Peer),
            LogRole::Leaderless => Leader::Nobody,
        };
        let leads = leader == Leader::ThisNode;
        let changed = self.leader.replace(leader.clone()) != leader;
        if changed {
            log_leader(&leader, self.group.term());
        }
        // A node that has just joined already has newer metadata than the first entries of the log
        // that it replays. That of a restarted log counts only once it is on the disk.
        if !self.disk.is_beginning_anew() {
            self.publish_metadata(&Arc::clone(&self.metadata), self.group.applied());
        }
        self.metrics.recovery.timeline.set(self.told.topology().timelines.newest.cast_signed());
        self.metrics.metadata.stands(self.told.revision(), leads, self.group.entries(), changed && leads);
        self.metrics.metadata.feature_level.set(self.told.feature_level().number().into());
        self.register.require_level(self.told.feature_level());
    }

    fn tick(&mut self, ctx: &mut Context<Self>) {
        self.tend_succession();
        if !self.is_frozen() {
            self.group.tick();
        }
        self.tick_roll_call(ctx);
        self.raise_feature_level();
        self.finish_change_of_voters();
        self.disk.write_next();
        let now = Instant::now();
        for (_, overdue) in self.waiting.extract_if(.., |_, waiting| waiting.until <= now) {
            overdue.answers.give(overdue.at, Err(ProposeError::Unknown));
        }
        self.go_on(ctx);
    }

    /// As the leader, records this version's feature level once all members have it.
    fn raise_feature_level(&mut self) {
        let is_pending = self.level_proposed.is_some_and(|proposed| proposed.elapsed() < PROPOSAL_TIMEOUT);
        if is_pending || self.group.role() != LogRole::Leader {
            return;
        }
        let Some(command) = mixed_versions::due_raise(&self.metadata, &self.view.local, &self.register) else { return };
        let number = self.rng.random();
        if self.propose(number, command).is_ok() {
            self.level_proposed = Some(Instant::now());
        }
    }

    fn go_on(&mut self, ctx: &Context<Self>) {
        let effects = self.group.take_effects();
        self.apply_effects(effects, Some(&ctx.address()));
    }

    /// Periodic upkeep of the log's members: enrols this node or, as the leader, adjusts the
    /// voters.
    fn care(&mut self, ctx: &mut Context<Self>) {
        if self.group.role() != LogRole::Leaderless {
            self.led = Instant::now();
        }
        self.ask_around(ctx);
        self.check_stored_epoch();
        if self.is_frozen() {
            return;
        }
        // A node that was away may use a log id that the others removed long ago. They send it
        // nothing, so it has to announce itself.
        if !self.group.takes_part() || self.led.elapsed() >= LEADERLESS_MAX {
            self.announce_id(self.group.id());
        } else if self.group.role() == LogRole::Leader {
            self.care_for_voters();
            self.care_for_leavers();
            self.go_on(ctx);
        }
    }

    fn announce_id(&self, log_id: u64) {
        let enrol = EnrolLog { from: self.view.local.clone(), log_id };
        for peer in self.peers.values() {
            peer.enrol.do_send(Together { requests: vec![enrol.clone()], answers: Answers::ignored() });
        }
    }

    fn propose(&mut self, number: u64, command: Command) -> Result<(), ProposeRefusal> {
        let bytes = rmp_serde::to_vec(&Proposal { number, command }).expect("a proposal is plain data");
        self.group.propose(bytes)
    }

    /// Dismisses a leaving member that has long been unreachable, because it cannot do so itself.
    fn care_for_leavers(&mut self) {
        let is_gone = |node: &&NodeId| self.away.get(*node).is_some_and(|since| since.elapsed() >= ABSENCE_MAX);
        let gone = self.metadata.members().keys().filter(|node| self.metadata.is_leaving(node)).find(is_gone).cloned();
        if let Some(node) = gone.filter(|node| !self.is_voter(node)) {
            let number = self.rng.random();
            let dismissed = self.propose(number, Command::ChangeRing(RingChange::Dismiss { node: node.clone() }));
            if dismissed.is_ok() {
                warn!(%node, "removing an unreachable member that has no partitions left: the hints that it kept are lost");
            }
        }
    }

    fn is_voter(&self, node: &NodeId) -> bool {
        let id = self.metadata.members().get(node).map(|member| member.log_id);
        id.is_some_and(|id| self.group.electorate().rank(id) == Rank::Voter)
    }

    /// Whether the leader puts this command off.
    fn must_wait(&self, command: &Command) -> bool {
        match command {
            // Another member must take over its vote first.
            Command::ChangeRing(RingChange::Dismiss { node }) => self.is_voter(node),
            // A node may take itself for well before the leader does. It would be shed again at
            // once, and each change of sequencer can fail the writes in flight.
            Command::ChangeRing(RingChange::SidelineAt { node, sidelined: false, .. }) => {
                shed_for(&self.view, node).is_some()
            }
            _ => false,
        }
    }

    /// Makes the checks that the log cannot repeat on every node.
    fn check_ring_change(&self, change: &RingChange) -> Result<(), CommandError> {
        let given_up = change.gives_up(self.told.staged());
        if let Some(node) = given_up.into_iter().find(|node| self.view.reachable.contains(node)) {
            return Err(CommandError::NotLost { node: node.clone() });
        }
        mixed_versions::check_ring_change(change, &self.told)
    }

    fn change(&mut self, command: Command, ctx: &Context<Self>) -> ResponseFuture<Result<u64, ChangeError>> {
        Box::pin(change_metadata(self.proposer(ctx), self.rng.random(), command))
    }

    fn proposer(&self, ctx: &Context<Self>) -> Proposer {
        Proposer {
            leader: Rc::clone(&self.leader),
            local: self.view.local.clone(),
            here: LogRecipients::of(&ctx.address()),
            peers: Rc::clone(&self.peers),
            contacts: Rc::clone(&self.contacts),
            clock: Arc::clone(&self.clock),
        }
    }

    fn update_contacts(&self) {
        let answering = self.reached_peers().into_iter().filter(|(node, _)| !self.silent.contains(node));
        let mut contacts = self.contacts.borrow_mut();
        contacts.answering = answering.collect();
        contacts.diagnosis = Arc::clone(&self.view.diagnosis);
    }

    /// Restarts the local log under a new id, because it is not the log that the others know.
    fn begin_anew(&mut self, why: StepRefusal) {
        let id = next_log_id(self.group.id(), self.rng.random());
        error!(%why, old = self.group.id(), new = id, "this node rejoins the metadata log under a new id");
        self.rejoin_as(id);
    }

    /// Discards the local log, and waits for a leader to add this node under the new id.
    fn rejoin_as(&mut self, id: u64) {
        match LogGroup::recover(id, slipring_consensus::Stored::default(), self.rng.random()) {
            Ok(group) => self.group = group,
            Err(reason) => return error!(reason, "the metadata log could not be recreated"),
        }
        self.disk.forget(id);
    }

    fn status(&self) -> MetadataStatus {
        let numbers = by_number(self.metadata.members());
        let named = |ids: &[u64]| -> Vec<NodeId> {
            let nodes: BTreeSet<NodeId> = ids.iter().filter_map(|id| numbers.get(id)).cloned().collect();
            nodes.into_iter().collect()
        };
        let electorate = self.group.electorate();
        MetadataStatus {
            epoch: self.effective_metadata().revision(),
            digest: self.effective_metadata().digest(),
            log_behind: self.log_behind(),
            leader: match &*self.leader.borrow() {
                Leader::ThisNode => Some(self.view.local.clone()),
                Leader::Peer(node) => Some(node.clone()),
                Leader::Nobody => None,
            },
            term: self.group.term(),
            voters: named(&electorate.voters),
            learners: named(&electorate.learners),
            takes_part: self.group.takes_part() && !self.is_frozen(),
            applied: self.group.applied(),
            entries: self.group.entries() as u64,
        }
    }
}

impl Actor for MetadataLog {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Self::Context) {
        ctx.set_mailbox_capacity(0);
        self.begin_roll_call();
        self.go_on(ctx);
        ctx.run_interval(TICK_INTERVAL, Self::tick);
        ctx.run_interval(CARE_INTERVAL, |log, ctx| log.care(ctx));
    }
}

impl Handler<FollowMetadata> for MetadataLog {
    type Result = ();

    fn handle(&mut self, FollowMetadata(follower): FollowMetadata, _: &mut Self::Context) {
        follower.do_send(MetadataChanged(Arc::clone(&self.told)));
        self.followers.push(follower);
    }
}

impl Handler<AwaitViewOf> for MetadataLog {
    type Result = ();

    fn handle(&mut self, AwaitViewOf(holder): AwaitViewOf, _: &mut Self::Context) {
        self.in_force.wait_for(holder);
    }
}

/// The reply only confirms receipt. The log's responses travel as separate messages.
impl Handler<Together<StepLog>> for MetadataLog {
    type Result = ();

    fn handle(&mut self, Together { requests, answers }: Together<StepLog>, ctx: &mut Self::Context) {
        for (at, StepLog { from, messages }) in requests.into_iter().enumerate() {
            let is_frozen = self.is_frozen();
            for message in messages.iter().filter(|_| !is_frozen) {
                if self.metadata.members().get(&from).map(|member| member.log_id) != Some(message.from) {
                    self.heard.insert(message.from, from.clone());
                }
                match self.group.step(message) {
                    Err(why @ StepRefusal::SetBack { .. }) => self.begin_anew(why),
                    Ok(()) | Err(StepRefusal::NotForUs { .. } | StepRefusal::Unexpected) => {}
                }
            }
            answers.give(at, Ok(()));
        }
        self.go_on(ctx);
    }
}

impl Handler<StepsEnded> for MetadataLog {
    type Result = ();

    fn handle(&mut self, StepsEnded { messages, arrived }: StepsEnded, ctx: &mut Self::Context) {
        for (number, kind) in messages {
            match (arrived, kind) {
                (true, Kind::Snapshot) => self.group.snapshot_arrived(number),
                (true, _) => {}
                (false, kind) => self.group.unreachable(number, kind),
            }
        }
        self.go_on(ctx);
    }
}

impl Handler<LogWritten> for MetadataLog {
    type Result = ();

    fn handle(&mut self, LogWritten(outcome): LogWritten, ctx: &mut Self::Context) {
        let was_refused = std::mem::replace(&mut self.is_refused, outcome.result.is_err());
        if let Err(error) = &outcome.result {
            // Every tick retries the write, so log only the first refusal.
            if !was_refused {
                warn!(%error, "the metadata log cannot be written: retrying until the disk has room");
            }
            if error.must_stop() {
                self.storage_failed.do_send(StorageFailed { reason: error.to_string() });
            }
        }
        if let Some(number) = self.disk.written(&outcome) {
            let effects = self.group.persisted(number);
            self.apply_effects(effects, Some(&ctx.address()));
        }
    }
}

impl Handler<Together<EnrolLog>> for MetadataLog {
    type Result = ();

    fn handle(&mut self, Together { requests, answers }: Together<EnrolLog>, ctx: &mut Self::Context) {
        for (at, EnrolLog { from, log_id }) in requests.into_iter().enumerate() {
            self.numbers.insert(from.clone(), (log_id, Instant::now()));
            let is_news = self.metadata.members().get(&from).is_some_and(|known| known.log_id != log_id);
            let number = self.rng.random();
            if is_news && self.propose(number, Command::Enrol { node: from.clone(), log_id }).is_ok() {
                info!(node = %from, log_id, "a member has rejoined the metadata log under a new id");
            }
            answers.give(at, Ok(()));
        }
        self.go_on(ctx);
    }
}

impl Handler<Together<Propose>> for MetadataLog {
    type Result = ();

    fn handle(&mut self, Together { requests, answers }: Together<Propose>, ctx: &mut Self::Context) {
        for (at, Propose { number, command, deadline }) in requests.into_iter().enumerate() {
            if self.clock.is_late(deadline) || self.must_wait(&command) {
                // The proposer retries while it has time.
                answers.give(at, Err(ProposeError::NotLeader));
                continue;
            }
            match self.propose(number, command) {
                Ok(()) => {
                    let until = Instant::now() + PROPOSAL_TIMEOUT;
                    self.waiting.insert(number, Waiting { until, at, answers: answers.clone() });
                }
                Err(ProposeRefusal::NotLeader | ProposeRefusal::Busy) => answers.give(at, Err(ProposeError::NotLeader)),
            }
        }
        self.go_on(ctx);
    }
}

impl Handler<ChangeTables> for MetadataLog {
    type Result = ResponseFuture<Result<u64, ChangeError>>;

    fn handle(&mut self, ChangeTables { change }: ChangeTables, ctx: &mut Self::Context) -> Self::Result {
        let (metadata, local, register) = (Arc::clone(&self.told), self.view.local.clone(), Arc::clone(&self.register));
        let (proposer, number, opened) = (self.proposer(ctx), self.rng.random::<u64>(), self.opened);
        Box::pin(async move {
            mixed_versions::once_versions_are_known(&change, &metadata, &local, &register, opened).await?;
            // The first table of a new cluster must not depend on who wins a race with the leader.
            if let Some(command) = mixed_versions::due_raise(&metadata, &local, &register) {
                let raised = change_metadata(proposer.clone(), !number, command).await;
                raised.map_err(|_| ChangeError::NoLeader)?;
            }
            change_metadata(proposer, number, Command::ChangeTables(change)).await
        })
    }
}

impl Handler<ChangeRing> for MetadataLog {
    type Result = ResponseFuture<Result<u64, ChangeError>>;

    fn handle(&mut self, ChangeRing { change }: ChangeRing, ctx: &mut Self::Context) -> Self::Result {
        if let Err(refused) = self.check_ring_change(&change) {
            return Box::pin(std::future::ready(Err(refused.into())));
        }
        let may_give_up_nodes = matches!(change, RingChange::Commit { .. } | RingChange::DeclareLost { .. });
        if may_give_up_nodes && self.told.feature_level() >= FeatureLevel::TIMELINES {
            return self.change(Command::ChangeRingAt { change, now_ms: (self.roll_call.wall)() }, ctx);
        }
        self.change(Command::ChangeRing(change), ctx)
    }
}

impl Handler<DescribeMetadata> for MetadataLog {
    type Result = Result<MetadataStatus, AdminError>;

    fn handle(&mut self, _: DescribeMetadata, _: &mut Self::Context) -> Self::Result {
        Ok(self.status())
    }
}

impl Handler<ListMembers> for MetadataLog {
    type Result = Result<MemberList, AdminError>;

    fn handle(&mut self, _: ListMembers, _: &mut Self::Context) -> Self::Result {
        Ok(self.told.member_list())
    }
}

impl Handler<ViewChanged> for MetadataLog {
    type Result = ();

    fn handle(&mut self, ViewChanged(view): ViewChanged, _: &mut Self::Context) {
        for node in self.peers.keys() {
            if view.reachable.contains(node) {
                self.away.remove(node);
            } else {
                self.away.entry(node.clone()).or_insert_with(Instant::now);
            }
        }
        self.view = view;
        self.update_contacts();
    }
}

impl Handler<LinksChanged<LogRecipients>> for MetadataLog {
    type Result = ();

    fn handle(&mut self, LinksChanged(peers): LinksChanged<LogRecipients>, _: &mut Self::Context) {
        self.away.retain(|node, _| peers.contains_key(node));
        self.numbers.retain(|node, _| peers.contains_key(node));
        self.peers = Rc::new(peers);
        self.update_contacts();
    }
}

impl Handler<SilenceChanged> for MetadataLog {
    type Result = ();

    fn handle(&mut self, SilenceChanged(silent): SilenceChanged, _: &mut Self::Context) {
        self.silent = silent;
        self.update_contacts();
    }
}
