//! Coordinates a group of reads that arrived together and go to the same replicas.
//!
//! ```text
//!   read the local copies ──▶ send fingerprints to R - 1 other replicas ──▶ answer
//!                               ├─ slow: ask one more replica
//!                               └─ failed: retry each read alone (coordinate_get)
//! ```
//!
//! The group shares one task, one timer and one future per replica, because these are most of the
//! cost of a single read. A replica whose copy matches the fingerprint does not send the copy. A
//! read that waits for a disk holds up no other, because replies are taken in waves.

use std::rc::Rc;

use futures_util::StreamExt as _;
use futures_util::stream::{LocalBoxStream, SelectAll, Stream, unfold};
use tokio::time::Instant;

use super::coordinate_get::{Tally, coordinate_get, read_order, repair};
use super::coordination::{Coordination, Group};
use super::hedging::{Hedging, Next};
use super::read_routing::PeerReads;
use super::replicas::{KeyRead, resolved, slot};
use super::settle_intents::{holds_intent, settle};
use crate::actors::waves::{Wave, Waves};
use crate::dynamo::quorum::Verdict;
use crate::dynamo::ring::PartitionId;
use crate::dynamo::ring::preference_list::{PreferenceList, Replica, Role};
use crate::dynamo::versions::context::Context;
use crate::dynamo::versions::siblings::Siblings;
use crate::messages::client::{FailureReason, GetError, GetReply, ReplicaFailure};
use crate::messages::replica::{CompareReplica, ReadReplica, ReadReplicaError};
use crate::messages::together::Answers;

/// Where the answers to reads go.
pub(crate) type GetAnswers = Answers<Result<GetReply, GetError>>;

/// A validated read, with its index in the batch and its preference list.
pub(crate) struct PlacedRead {
    place: usize,
    read: KeyRead,
    list: PreferenceList,
    /// The read quorum, R.
    needed: usize,
}

impl PlacedRead {
    pub(crate) fn new(cx: &Coordination, place: usize, read: KeyRead) -> Self {
        let (list, quorum) = cx.replicas_of(read.key.table(), read.key.partition(), read.terms);
        Self { place, read, list, needed: quorum.r() }
    }

    fn has_quorum_of_fallbacks(&self) -> bool {
        self.list.reading().iter().filter(|replica| replica.role != Role::Primary).count() >= self.needed
    }
}

/// Reads that ask the same replicas. Never empty.
pub(crate) struct ReadGroup {
    /// The replicas that every read of the group may ask. The first R were chosen for the first
    /// read. The rest are for hedges.
    order: Vec<Replica>,
    reads: Vec<PlacedRead>,
}

type Outcome = Result<Siblings, ReadReplicaError>;

/// The waves of one replica's replies. Each has the replica's position, and the numbers of reads.
type Replies = LocalBoxStream<'static, (usize, Wave<usize, Siblings, ReadReplicaError>)>;

impl Group for ReadGroup {
    type Member = PlacedRead;

    fn of(cx: &Coordination, first: PlacedRead) -> Self {
        Self { order: read_order(cx, &first.list, first.needed), reads: vec![first] }
    }

    /// A read joins if it has the same R and local shard, and may ask the group's first R replicas,
    /// even if they are not its best choice. Asking fewer nodes spreads the cost of a message over
    /// more reads. The first key of each group decides which nodes are asked.
    fn join(&mut self, cx: &Coordination, read: PlacedRead) -> Option<PlacedRead> {
        let shard = |one: &PlacedRead| cx.replicas.shard_of(one.read.key.partition());
        let needed = self.needed();
        let may_ask = |replica: &Replica| read.list.reading().contains(replica);
        if shard(&read) != shard(&self.reads[0])
            || read.needed != self.reads[0].needed
            || !self.order[..needed].iter().all(may_ask)
        {
            return Some(read);
        }
        self.order.retain(may_ask);
        self.reads.push(read);
        None
    }
}

impl ReadGroup {
    /// How many replicas are asked at once.
    fn needed(&self) -> usize {
        self.reads[0].needed.min(self.order.len())
    }

    /// Whether the first replica is this node, as a primary.
    fn begins_here(&self, cx: &Coordination) -> bool {
        self.order.first().is_some_and(|first| first.node == cx.view.local && first.role == Role::Primary)
    }
}

fn read_replica(cx: &Coordination, replica: &Replica, read: &KeyRead) -> ReadReplica {
    let (trace, key, binds) = (read.trace, read.key.clone(), read.terms.awaits_log());
    ReadReplica { trace, epoch: cx.epoch(), key, slot: slot(replica), binds, is_for_repair: false }
}

pub(crate) async fn coordinate_gets(cx: Rc<Coordination>, mut group: ReadGroup, answers: GetAnswers) {
    for one in group.reads.extract_if(.., |one| one.read.terms.awaits_leader() || one.has_quorum_of_fallbacks()) {
        actix::spawn(retry_alone(Rc::clone(&cx), one, answers.clone()));
    }
    let Some(first) = group.reads.first() else { return };
    let (is_one_enough, needed, partition) = (first.needed == 1, group.needed(), first.read.key.partition());
    let (begins_here, ReadGroup { order, reads }) = (group.begins_here(&cx), group);
    if !begins_here {
        let open = reads.into_iter().map(|one| Some(OpenRead::new(one, order.len(), None))).collect();
        return QuorumReads { cx, order, needed, partition, begins_here, open, answers }.run().await;
    }
    let local = Some(&cx.replicas.local_shard(partition).read);
    let mut waves = Waves::ask(local, reads.into_iter().map(|one| (read_replica(&cx, &order[0], &one.read), one)));
    while let Some(mut wave) = waves.next_before(cx.deadline).await {
        for (one, _) in wave.extract_if(.., |(_, own)| own.is_err() && Instant::now() >= cx.deadline) {
            answers.give(one.place, Err(too_late_here(&cx, &one)));
        }
        if is_one_enough {
            answer_from_here(&cx, wave, &answers);
        } else if !wave.is_empty() {
            let open = wave.into_iter().map(|(one, own)| Some(OpenRead::new(one, order.len(), Some(own)))).collect();
            let (cx, order, answers) = (Rc::clone(&cx), order.clone(), answers.clone());
            actix::spawn(QuorumReads { cx, order, needed, partition, begins_here, open, answers }.run());
        }
    }
}

/// The error of a read that has spent all its time on the local copy.
fn too_late_here(cx: &Coordination, one: &PlacedRead) -> GetError {
    let failures = vec![ReplicaFailure { node: cx.view.local.clone(), reason: FailureReason::NoAnswer }];
    GetError::QuorumNotReached { needed: u32::try_from(one.needed).unwrap_or(u32::MAX), got: 0, failures }
}

/// Serves reads with R = 1 from the local copies, without any network message.
fn answer_from_here(cx: &Rc<Coordination>, wave: Vec<(PlacedRead, Outcome)>, answers: &GetAnswers) {
    let now_ms = (cx.wall)();
    for (one, held) in wave {
        match held {
            Ok(siblings) => answer(cx, &one, siblings, now_ms, answers),
            Err(_) => drop(actix::spawn(retry_alone(Rc::clone(cx), one, answers.clone()))),
        }
    }
}

/// A read that is waiting for its quorum.
struct OpenRead {
    one: PlacedRead,
    tally: Tally,
}

impl OpenRead {
    fn new(one: PlacedRead, replicas: usize, own: Option<Outcome>) -> Self {
        let mut tally = Tally::new(one.needed, replicas);
        while tally.ask().is_some() {}
        if let Some(own) = own {
            tally.record(0, own);
        }
        Self { one, tally }
    }

    /// Returns the local copy. An unreadable one is compared as if it were empty, so the other
    /// replica sends whatever it holds.
    fn own(&self) -> Siblings {
        self.tally.answers().find(|(at, _)| *at == 0).map(|(_, own)| own.clone()).unwrap_or_default()
    }
}

/// Reads that ask the same other replicas together.
struct QuorumReads {
    cx: Rc<Coordination>,
    order: Vec<Replica>,
    /// How many replicas are asked without hedges.
    needed: usize,
    /// The partition of one of the reads. All belong to the same local shard.
    partition: PartitionId,
    /// Whether the first replica is this node, which has replied already.
    begins_here: bool,
    /// A read is taken out once it has its quorum.
    open: Vec<Option<OpenRead>>,
    answers: GetAnswers,
}

impl QuorumReads {
    async fn run(mut self) {
        let (cx, asked_at) = (Rc::clone(&self.cx), Instant::now());
        let mut hedging = Hedging::begin(&cx, self.open.len());
        let mut replies: SelectAll<_> = (usize::from(self.begins_here)..self.needed).map(|at| self.ask(at)).collect();
        while self.tallies().any(|tally| tally.verdict() == Verdict::Pending) {
            let hedgeable = self.tallies().filter(|tally| tally.can_ask_another()).count();
            let next = hedging.next(&mut replies, hedgeable).await;
            cx.read_latency.borrow_mut().record(asked_at.elapsed().as_secs_f64());
            match next {
                Next::Record((at, wave)) => self.record(at, wave),
                Next::AskAnother => {
                    let another = self.tallies().filter_map(Tally::ask_another).max();
                    replies.extend(another.map(|at| self.ask(at)));
                }
                Next::GiveUp => break,
            }
        }
        for OpenRead { one, .. } in self.open.drain(..).flatten() {
            actix::spawn(retry_alone(Rc::clone(&cx), one, self.answers.clone()));
        }
        // The reads are answered. Still wait for the slow replicas, because their latency decides
        // whether later reads ask them.
        drop((cx, self));
        while replies.next().await.is_some() {}
    }

    fn tallies(&mut self) -> impl Iterator<Item = &mut Tally> {
        self.open.iter_mut().flatten().map(|open| &mut open.tally)
    }

    /// Sends the open reads to the replica at position `at`.
    fn ask(&self, at: usize) -> Replies {
        let (cx, replica) = (&self.cx, &self.order[at]);
        let recipients = cx.replicas.of(&replica.node, self.partition);
        let open = self.open.iter().enumerate().filter_map(|(number, open)| Some((number, open.as_ref()?)));
        let asked = cx.ask_peer(&replica.node, open.clone().count());
        if !self.begins_here {
            let requests = open.map(|(number, open)| (read_replica(cx, replica, &open.one.read), number));
            let waves = Waves::ask(recipients.map(|recipients| &recipients.read), requests);
            return measured(waves, asked).map(move |wave| (at, wave)).boxed_local();
        }
        let requests = open.map(|(number, open)| {
            let (trace, key, own) = (open.one.read.trace, open.one.read.key.clone(), open.own());
            (
                CompareReplica { trace, epoch: cx.epoch(), key, slot: slot(replica), known: own.fingerprint() },
                (number, own),
            )
        });
        let waves = Waves::ask(recipients.map(|recipients| &recipients.compare), requests);
        let copies = measured(waves, asked).map(move |wave| {
            let copies = wave.into_iter().map(|((number, own), other)| (number, other.map(|held| held.unwrap_or(own))));
            (at, copies.collect())
        });
        copies.boxed_local()
    }

    /// Records replies of the replica at position `at`, and answers the reads that they complete.
    fn record(&mut self, at: usize, wave: Vec<(usize, Outcome)>) {
        let (cx, now_ms) = (&self.cx, (self.cx.wall)());
        for (number, outcome) in wave {
            let reached = self.open[number].take_if(|open| open.tally.record(at, outcome) == Verdict::Reached);
            let Some(OpenRead { one, tally }) = reached else { continue };
            // Replicas beyond the first R are only asked as hedges.
            if at >= self.needed {
                cx.metrics.hedges_won.inc();
            }
            let is_sound = tally.failures().next().is_none();
            match if is_sound { tally.unanimous() } else { Err(tally) } {
                Ok(siblings) => answer(cx, &one, siblings, now_ms, &self.answers),
                Err(tally) => {
                    answer(cx, &one, tally.merged(), now_ms, &self.answers);
                    let (cx, order) = (Rc::clone(cx), self.order.clone());
                    actix::spawn(async move { repair(&cx, &one.read, &order, &tally).await });
                }
            }
        }
    }
}

/// Passes a peer's waves on, and tells the routing when and how they have ended.
fn measured<R, T: Send + 'static>(
    waves: Waves<R, T, ReadReplicaError>,
    asked: Option<PeerReads>,
) -> impl Stream<Item = Wave<R, T, ReadReplicaError>> {
    unfold((waves, asked), |(mut waves, mut asked)| async move {
        let wave = waves.next().await?;
        if let Some(asked) = &mut asked {
            wave.iter().for_each(|(_, outcome)| asked.hear(outcome));
        }
        if let Some(asked) = asked.take_if(|_| waves.are_over()) {
            asked.answered();
        }
        Some((wave, (waves, asked)))
    })
}

/// Runs a read on its own, because the group cannot serve it or has missed its quorum.
async fn retry_alone(cx: Rc<Coordination>, one: PlacedRead, answers: GetAnswers) {
    match coordinate_get(Rc::clone(&cx), one.read.clone()).await {
        Ok(found) => answer(&cx, &one, found, (cx.wall)(), &answers),
        Err(failed) => answers.give(one.place, Err(failed)),
    }
}

/// Answers a read. If a transaction has prepared the item, its intent is resolved first.
fn answer(cx: &Rc<Coordination>, one: &PlacedRead, found: Siblings, now_ms: u64, answers: &GetAnswers) {
    let (place, trace, key) = (one.place, one.read.trace, &one.read.key);
    let found = resolved(found, one.read.conflict);
    let GetReply { versions, context } = reply(found, key.as_bytes(), now_ms);
    if !holds_intent(&versions) {
        return answers.give(place, Ok(GetReply { versions, context }));
    }
    let (cx, key, answers) = (Rc::clone(cx), key.clone(), answers.clone());
    actix::spawn(async move {
        let settled = settle(&cx, trace, &key, versions).await;
        answers.give(place, settled.map(|versions| GetReply { versions: versions.into(), context }));
    });
}

/// Builds the client's reply: the visible versions and their context.
pub(crate) fn reply(siblings: Siblings, key: &[u8], now_ms: u64) -> GetReply {
    let (clock, versions) = siblings.into_visible(now_ms);
    GetReply { versions, context: Context::new(key, clock) }
}
