//! Coordinates a group of reads that arrived together and go to the same replicas.
//!
//! ```text
//!   read the local copies ──▶ send fingerprints to R - 1 other replicas ──▶ answer
//!                               ├─ slow: ask one more replica
//!                               └─ failed: retry each read alone (coordinate_get)
//! ```
//!
//! The group shares one task, one timer and one future per replica, because these are most of the
//! cost of a single read. A replica whose copy matches the fingerprint does not send the copy.

use std::rc::Rc;

use futures_util::future::LocalBoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use tokio::time::{Instant, timeout_at};

use super::coordinate_get::{Tally, coordinate_get, read_order, repair};
use super::coordination::{Coordination, Group, ReplicaRecipients, ask_all};
use super::replicas::{KeyRead, resolved, slot};
use super::settle_intents::{holds_intent, settle};
use crate::dynamo::quorum::Verdict;
use crate::dynamo::ring::preference_list::{PreferenceList, Replica, Role};
use crate::dynamo::versions::context::Context;
use crate::dynamo::versions::siblings::Siblings;
use crate::messages::client::{GetError, GetReply};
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
}

/// Reads that ask the same replicas. Never empty.
pub(crate) struct ReadGroup {
    /// The replicas that every read of the group may ask. The first R were chosen for the first
    /// read. The rest are for hedges.
    order: Vec<Replica>,
    reads: Vec<PlacedRead>,
}

type Outcomes = Vec<Result<Siblings, ReadReplicaError>>;
type Replies = FuturesUnordered<LocalBoxFuture<'static, (usize, Outcomes)>>;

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

    fn recipients<'a>(&self, cx: &'a Coordination, at: usize) -> Option<&'a ReplicaRecipients> {
        cx.replicas.of(&self.order[at].node, self.reads[0].read.key.partition())
    }

    /// Reads all keys of the group from the replica at position `at`.
    fn read_replica(&self, cx: &Coordination, at: usize) -> impl Future<Output = Outcomes> + 'static {
        let (slot, epoch) = (slot(&self.order[at]), cx.epoch());
        let message = |one: &PlacedRead| {
            let (trace, key) = (one.read.trace, one.read.key.clone());
            ReadReplica {
                trace,
                epoch,
                key,
                slot: slot.clone(),
                binds: one.read.terms.awaits_log(),
                is_for_repair: false,
            }
        };
        let messages = self.reads.iter().map(message).collect();
        let recipient = self.recipients(cx, at).map(|recipients| recipients.read.clone());
        let asked = cx.ask_peer(&self.order[at].node, self.reads.len());
        async move {
            let outcomes = ask_all(recipient.as_ref(), messages).await;
            if let Some(asked) = asked {
                asked.answered(&outcomes);
            }
            outcomes
        }
    }

    /// Like `read_replica`, but the replica sends only the copies that differ from `known`.
    fn compare_replica(
        &self,
        cx: &Coordination,
        at: usize,
        known: &[Siblings],
    ) -> impl Future<Output = Outcomes> + 'static {
        let (slot, epoch) = (slot(&self.order[at]), cx.epoch());
        let message = |(one, known): (&PlacedRead, &Siblings)| {
            let (trace, key) = (one.read.trace, one.read.key.clone());
            CompareReplica { trace, epoch, key, slot: slot.clone(), known: known.fingerprint() }
        };
        let messages = self.reads.iter().zip(known).map(message).collect();
        let recipient = self.recipients(cx, at).map(|recipients| recipients.compare.clone());
        let asked = cx.ask_peer(&self.order[at].node, self.reads.len());
        let known = known.to_vec();
        async move {
            let differing: Vec<Result<Option<Siblings>, _>> = ask_all(recipient.as_ref(), messages).await;
            if let Some(asked) = asked {
                asked.answered(&differing);
            }
            known.into_iter().zip(differing).map(|(known, other)| other.map(|held| held.unwrap_or(known))).collect()
        }
    }
}

pub(crate) async fn coordinate_gets(cx: Rc<Coordination>, mut group: ReadGroup, answers: GetAnswers) {
    for one in group.reads.extract_if(.., |one| one.read.terms.awaits_leader()) {
        actix::spawn(retry_alone(Rc::clone(&cx), one, answers.clone()));
    }
    if group.reads.is_empty() {
        return;
    }
    if group.reads[0].needed == 1 && group.begins_here(&cx) {
        answer_from_here(cx, group, answers).await;
    } else {
        read_from_quorum(cx, group, answers).await;
    }
}

/// Serves reads with R = 1 from the local copies, without any network message.
async fn answer_from_here(cx: Rc<Coordination>, group: ReadGroup, answers: GetAnswers) {
    let held = group.read_replica(&cx, 0).await;
    let now_ms = (cx.wall)();
    for (one, held) in group.reads.into_iter().zip(held) {
        match held {
            Ok(siblings) => answer(&cx, &one, siblings, now_ms, &answers),
            Err(_) => drop(actix::spawn(retry_alone(Rc::clone(&cx), one, answers.clone()))),
        }
    }
}

/// Reads from R replicas, starting with this node if it is one of them.
async fn read_from_quorum(cx: Rc<Coordination>, group: ReadGroup, answers: GetAnswers) {
    let asked_at = Instant::now();
    cx.hedges.borrow_mut().earn(group.reads.len());
    let mut tallies = Tallies::of(&group);
    let mut own = None;
    if group.begins_here(&cx) {
        let outcomes = group.read_replica(&cx, 0).await;
        // An unreadable local copy is compared as if it were empty, so the other replica sends
        // whatever it holds.
        own = Some(outcomes.iter().map(|held| held.clone().unwrap_or_default()).collect::<Vec<_>>());
        tallies.record(0, outcomes);
    }
    let ask = |at: usize| -> LocalBoxFuture<'static, (usize, Outcomes)> {
        match &own {
            Some(known) => Box::pin(group.compare_replica(&cx, at, known).map(move |told| (at, told))),
            None => Box::pin(group.read_replica(&cx, at).map(move |told| (at, told))),
        }
    };
    let mut replies: Replies = (usize::from(own.is_some())..group.needed()).map(ask).collect();
    let mut hedge_at = Instant::now() + cx.hedge_after();
    while tallies.are_pending() && !replies.is_empty() {
        let replied = timeout_at(hedge_at.min(cx.deadline), replies.next()).await;
        cx.read_latency.borrow_mut().record(asked_at.elapsed().as_secs_f64());
        match replied {
            Ok(Some((at, outcomes))) => {
                let decided = tallies.record(at, outcomes);
                // Replicas beyond the first R are only asked as hedges.
                if at >= group.needed() {
                    cx.metrics.hedges_won.inc_by(decided);
                }
            }
            Ok(None) => break,
            Err(_) if hedge_at >= cx.deadline => break,
            Err(_) if !tallies.can_ask_another() => hedge_at = cx.deadline,
            Err(_) => {
                if cx.may_hedge(group.reads.len()) {
                    replies.extend(tallies.ask_another().map(ask));
                }
                hedge_at = Instant::now() + cx.hedge_after();
            }
        }
    }
    answer_all(&cx, group, tallies, &answers);
    // The reads are answered. Still wait for the slow replicas, because their latency decides
    // whether later reads ask them.
    drop((cx, answers));
    while replies.next().await.is_some() {}
}

/// One tally for each read of a group. All of them have asked the same replicas.
struct Tallies(Vec<Tally>);

impl Tallies {
    fn of(group: &ReadGroup) -> Self {
        let tally = |one: &PlacedRead| {
            let mut tally = Tally::new(one.needed, group.order.len());
            while tally.ask().is_some() {}
            tally
        };
        Self(group.reads.iter().map(tally).collect())
    }

    fn are_pending(&self) -> bool {
        self.0.iter().any(|tally| tally.verdict() == Verdict::Pending)
    }

    /// Returns the position of the next replica to ask, if there is one.
    fn ask_another(&mut self) -> Option<usize> {
        self.0.iter_mut().filter_map(Tally::ask_another).max()
    }

    fn can_ask_another(&self) -> bool {
        self.0.iter().any(Tally::can_ask_another)
    }

    /// Records one replica's replies. Returns how many reads reached their quorum through them.
    fn record(&mut self, at: usize, outcomes: Outcomes) -> u64 {
        let mut decided = 0;
        for (tally, outcome) in self.0.iter_mut().zip(outcomes) {
            let was_pending = tally.verdict() == Verdict::Pending;
            let is_reached = tally.record(at, outcome) == Verdict::Reached;
            decided += u64::from(was_pending && is_reached);
        }
        decided
    }
}

fn answer_all(cx: &Rc<Coordination>, group: ReadGroup, tallies: Tallies, answers: &GetAnswers) {
    let now_ms = (cx.wall)();
    for (one, tally) in group.reads.into_iter().zip(tallies.0) {
        if tally.verdict() != Verdict::Reached {
            actix::spawn(retry_alone(Rc::clone(cx), one, answers.clone()));
            continue;
        }
        let is_sound = tally.failures().next().is_none();
        match if is_sound { tally.unanimous() } else { Err(tally) } {
            Ok(siblings) => answer(cx, &one, siblings, now_ms, answers),
            Err(tally) => {
                answer(cx, &one, tally.merged(), now_ms, answers);
                let (cx, order) = (Rc::clone(cx), group.order.clone());
                actix::spawn(async move { repair(&cx, &one.read, &order, &tally).await });
            }
        }
    }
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
