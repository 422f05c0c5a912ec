//! Coordinates one read. It asks R replicas, and one more if they are slow (a hedge). It returns
//! the merged result and repairs the replicas that were behind.

use std::rc::Rc;

use futures_util::StreamExt as _;
use futures_util::future::LocalBoxFuture;
use futures_util::stream::FuturesUnordered;
use tokio::time::{Instant, timeout_at};
use tracing::debug;

use super::coordination::{Coordination, ask};
use super::hedging::{Hedging, Next};
use super::leader_tables::await_leader;
use super::replicas::{KeyRead, nearest_first, resolved, slot};
use crate::dynamo::quorum::{ReadTally, Verdict};
use crate::dynamo::replicas::copies::Quorum;
use crate::dynamo::ring::preference_list::{PreferenceList, Replica, Role};
use crate::dynamo::versions::precedence::Insistence;
use crate::dynamo::versions::siblings::Siblings;
use crate::messages::client::{FailureReason, GetError, ReplicaFailure};
use crate::messages::replica::{ReadReplica, ReadReplicaError, Slot, StaleEpoch, WriteReplica};

pub(crate) type Tally = ReadTally<Siblings, ReadReplicaError>;
type Replies = FuturesUnordered<LocalBoxFuture<'static, (usize, Result<Siblings, ReadReplicaError>)>>;

pub(crate) async fn coordinate_get(mut cx: Rc<Coordination>, mut read: KeyRead) -> Result<Siblings, GetError> {
    loop {
        await_leader(&cx, read.trace, read.key.table(), read.key.partition(), read.terms).await?;
        let failed = match read_once(Rc::clone(&cx), read.clone()).await {
            Ok(siblings) => return Ok(siblings),
            Err(failed) => failed,
        };
        if let Some(terms) = read.terms.or_majority() {
            read.terms = terms;
            continue;
        }
        let Some(stale) = failed.stale else { return Err(failed.error) };
        match cx.caught_up(stale, read.key.table()).await {
            Some(newer) => cx = newer,
            None => return Err(failed.error),
        }
    }
}

/// A read that got too few answers.
struct ReadFailed {
    error: GetError,
    /// Set if a replica knows a newer ring.
    stale: Option<StaleEpoch>,
}

async fn read_once(cx: Rc<Coordination>, read: KeyRead) -> Result<Siblings, ReadFailed> {
    let (list, quorum) = cx.replicas_of(read.key.table(), read.key.partition(), read.terms);
    let order = read_order(&cx, &list, quorum.r());
    let mut tally = Tally::new(quorum.r(), order.len());
    let mut replies = Replies::new();
    let mut hedges = Vec::new();
    let mut hedging = Hedging::begin(&cx, 1);
    while tally.verdict() == Verdict::Pending {
        while let Some(at) = tally.ask() {
            replies.push(ask_replica(&cx, &read, at, &order[at]));
        }
        match hedging.next(&mut replies, usize::from(tally.can_ask_another())).await {
            Next::Record((at, outcome)) => {
                if tally.record(at, outcome) == Verdict::Reached && hedges.contains(&at) {
                    cx.metrics.hedges_won.inc();
                }
            }
            Next::AskAnother => {
                if let Some(at) = tally.ask_another() {
                    hedges.push(at);
                    replies.push(ask_replica(&cx, &read, at, &order[at]));
                }
            }
            Next::GiveUp => break,
        }
    }
    while tally.verdict() == Verdict::Reached && needs_primary(&tally, &order) {
        while let Some(at) = tally.ask_another() {
            replies.push(ask_replica(&cx, &read, at, &order[at]));
        }
        let Ok(Some((at, outcome))) = timeout_at(cx.deadline, replies.next()).await else { break };
        tally.record(at, outcome);
    }
    let merged = tally.merged();
    let outcome = match tally.verdict() {
        Verdict::Reached if needs_primary(&tally, &order) => {
            let reason = "no primary replica has answered, and the fallback nodes do not have the item".to_owned();
            let stale = newest(tally.failures().map(|(_, error)| error));
            Err(ReadFailed { error: GetError::Unavailable { reason }, stale })
        }
        Verdict::Reached => Ok(resolved(merged.clone(), read.conflict)),
        Verdict::Pending | Verdict::Failed => {
            let error = not_reached(&list, &order, &tally, quorum);
            Err(ReadFailed { error, stale: newest(tally.failures().map(|(_, error)| error)) })
        }
    };
    // Repair after a failed read too, so that the next read finds damaged copies replaced.
    if !replies.is_empty() || !to_repair(&tally, &merged).is_empty() {
        actix::spawn(await_rest_and_repair(cx, read, order, tally, replies));
    }
    outcome
}

/// Whether only empty fallbacks have answered, although one of the `replicas` is a primary. A
/// fallback has only the writes since its primary went down, so it cannot call an item absent.
fn needs_primary(tally: &Tally, replicas: &[Replica]) -> bool {
    let is_empty_fallback =
        |(at, siblings): (usize, &Siblings)| replicas[at].role != Role::Primary && siblings.is_empty();
    tally.answers().all(is_empty_fallback) && replicas.iter().any(|replica| replica.role == Role::Primary)
}

/// Returns the newest ring epoch that any of these failures reports.
pub(crate) fn newest<'a>(failures: impl Iterator<Item = &'a ReadReplicaError>) -> Option<StaleEpoch> {
    let stale =
        failures.filter_map(|error| if let ReadReplicaError::Stale(stale) = error { Some(*stale) } else { None });
    stale.max_by_key(|stale| stale.epoch)
}

/// Orders the replicas for a read. This node comes first because reading it costs no message. The
/// others follow, the fastest expected one first. A node whose disk is stalled comes last.
pub(crate) fn read_order(cx: &Coordination, list: &PreferenceList, needed: usize) -> Vec<Replica> {
    let mut order = nearest_first(cx, list);
    let here = usize::from(order.first().is_some_and(|first| first.node == cx.view.local));
    let passed_over = if cx.metrics.reads.is_disk_stalled() { here } else { 0 };
    cx.routing.arrange(&mut order[here..], (needed + passed_over).saturating_sub(here));
    order.rotate_left(passed_over);
    order
}

fn ask_replica(
    cx: &Rc<Coordination>,
    read: &KeyRead,
    at: usize,
    replica: &Replica,
) -> LocalBoxFuture<'static, (usize, Result<Siblings, ReadReplicaError>)> {
    let replicas = cx.replicas.of(&replica.node, read.key.partition()).cloned();
    let (epoch, key, slot) = (cx.epoch(), read.key.clone(), slot(replica));
    let binds = if read.terms.has_leader() { read.terms.awaits_log() } else { read.terms.strict };
    let message = ReadReplica { trace: read.trace, epoch, key, slot, binds, is_for_repair: false };
    let (asked_at, cx) = (Instant::now(), Rc::clone(cx));
    let asked = cx.ask_peer(&replica.node, 1);
    Box::pin(async move {
        let outcome = ask(replicas.as_ref().map(|r| &r.read), message).await;
        cx.read_latency.borrow_mut().record(asked_at.elapsed().as_secs_f64());
        if let Some(mut asked) = asked {
            asked.hear(&outcome);
            asked.answered();
        }
        (at, outcome)
    })
}

/// Collects the remaining replies and runs read repair, after the client has its answer.
async fn await_rest_and_repair(
    cx: Rc<Coordination>,
    read: KeyRead,
    order: Vec<Replica>,
    mut tally: Tally,
    mut replies: Replies,
) {
    while let Ok(Some((at, outcome))) = timeout_at(cx.deadline, replies.next()).await {
        tally.record(at, outcome);
    }
    repair(&cx, &read, &order, &tally).await;
}

/// Returns the positions of the replicas that lack part of `merged` or hold a damaged copy.
pub(crate) fn to_repair(tally: &Tally, merged: &Siblings) -> Vec<usize> {
    let damaged = tally.failures().filter(|(_, error)| matches!(error, ReadReplicaError::Corrupt)).map(|(at, _)| at);
    let mut replicas = tally.stale_replicas(merged);
    replicas.extend(damaged.filter(|_| tally.answered() > 0));
    replicas
}

/// Writes the merge of all replies to every primary whose copy is stale or damaged.
pub(crate) async fn repair(cx: &Coordination, read: &KeyRead, order: &[Replica], tally: &Tally) {
    let merged = tally.merged();
    for at in to_repair(tally, &merged) {
        let replica = &order[at];
        if !matches!(replica.role, Role::Primary) {
            continue;
        }
        let (key, siblings) = (read.key.clone(), merged.clone());
        let (trace, epoch, conflict) = (read.trace, cx.epoch(), read.conflict);
        let (slot, insists) = (Slot::Own, Insistence::Nothing);
        let write = WriteReplica { trace, epoch, key, slot, siblings, conflict, insists };
        let outcome = ask(cx.replicas.of(&replica.node, read.key.partition()).map(|r| &r.write), write).await;
        debug!(trace = %read.trace, key = ?read.key, node = %replica.node, ?outcome, "read repair");
        cx.metrics.read_repair(outcome.is_ok());
    }
}

fn not_reached(list: &PreferenceList, order: &[Replica], tally: &Tally, quorum: Quorum) -> GetError {
    let failed = tally
        .failures()
        .map(|(at, error)| ReplicaFailure { node: order[at].node.clone(), reason: FailureReason::Read(error.clone()) });
    let silent =
        tally.silent().map(|at| ReplicaFailure { node: order[at].node.clone(), reason: FailureReason::NoAnswer });
    let down = list.absent().iter().map(|node| ReplicaFailure { node: node.clone(), reason: FailureReason::Down });
    let failures = failed.chain(silent).chain(down).collect();
    let count = |number: usize| u32::try_from(number).unwrap_or(u32::MAX);
    GetError::QuorumNotReached { needed: count(quorum.r()), got: count(tally.answered()), failures }
}
