//! Agrees on the instant of a backup: all members stand still, keep what they store, and go on.
//!
//! A write that was acknowledged before is in what they keep. One that began afterwards is not:
//! while they stand still none begins, on any node. Those that were on their way may be in it or
//! not.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{OptionFuture, join_all};
use tokio::time::{sleep, timeout};
use tracing::debug;

use super::backup_peer::BackupPeer;
use super::context::Backups;
use super::error::{BackupError, BarrierError};
use crate::actors::coordinator::coordination::ask;
use crate::dynamo::node_id::NodeId;
use crate::item::TableSchema;
use crate::messages::LinkError;
use crate::messages::backup::{HeldError, HeldSlice, HoldInstant, PauseWrites, ReadHeld, ReleaseHeld, ResumeWrites};
use crate::messages::together::Together;

/// A member that has not answered by then does not take part.
const PEER_TIMEOUT: Duration = Duration::from_millis(800);

/// How long a member may take to read what it keeps.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// The pauses between tries: a member may be on its way back, or stand still for another backup.
const PAUSES: [Duration; 8] = [
    Duration::from_millis(200),
    Duration::from_millis(500),
    Duration::from_secs(1),
    Duration::from_secs(2),
    Duration::from_secs(3),
    Duration::from_secs(5),
    Duration::from_secs(7),
    Duration::from_secs(10),
];

/// An instant that all members keep.
pub(super) struct ClusterSnapshot {
    pub(super) number: u64,
    pub(super) at_ms: u64,
    /// Those that keep it. One that has left the cluster since may have what no other one kept.
    pub(super) members: Vec<NodeId>,
    /// The tables that there were.
    pub(super) tables: Arc<Vec<TableSchema>>,
}

/// Has all members keep the same instant, if that succeeds within some thirty seconds.
pub(super) async fn take_snapshot(backups: &Backups) -> Result<ClusterSnapshot, BarrierError> {
    let mut pauses = PAUSES.into_iter();
    loop {
        let number = backups.draw();
        let failed = match try_to_take(backups, number).await {
            Ok(taken) => return Ok(taken),
            Err(failed) => failed,
        };
        release(backups, number);
        let Some(pause) = pauses.next() else { return Err(failed) };
        debug!(%failed, "the members have not kept an instant: they are asked again");
        sleep(jittered(pause, number)).await;
    }
}

/// Between three and five quarters of `pause`. Nodes that begin backups together refuse each other,
/// and with equal pauses they would meet again at every try.
fn jittered(pause: Duration, drawn: u64) -> Duration {
    pause.mul_f64(0.75 + (drawn % 1_000) as f64 / 2_000.0)
}

async fn try_to_take(backups: &Backups, number: u64) -> Result<ClusterSnapshot, BarrierError> {
    let view = backups.view();
    if let Some(away) = view.members.iter().find(|known| !view.reachable.contains(&known.member.id)) {
        return Err(BarrierError::Away(away.member.id.clone()));
    }
    let others = others(backups);
    let own = (&view.local, backups.snapshots());
    let still = async {
        let still = |peer: BackupPeer| async move { ask(Some(&peer.pause_writes), PauseWrites { number }).await };
        all(Rc::clone(own.1).pause_writes(number), own.0, &others, still).await?;
        let hold = |peer: BackupPeer| async move { ask(Some(&peer.hold), HoldInstant { number }).await };
        all(async { own.1.hold(number) }, own.0, &others, hold).await
    };
    let held = still.await;
    // In any case: also where a member did not answer.
    let resume_writes = |peer: BackupPeer| async move {
        match ask(Some(&peer.resume_writes), ResumeWrites { number }).await {
            Ok(true) => Ok(()),
            Ok(false) => Err(HeldError::GoneOn),
            Err(error) => Err(LinkError::into(error)),
        }
    };
    let own_still = async { if own.1.resume_writes(number) { Ok(()) } else { Err(HeldError::GoneOn) } };
    let gone_on = all(own_still, own.0, &others, resume_writes).await;
    held.and(gone_on)?;
    let (after, at_ms) = (backups.view(), backups.now_ms());
    if after.tables != view.tables || after.members != view.members {
        return Err(BarrierError::TablesChanged);
    }
    let members = view.members.iter().map(|known| known.member.id.clone()).collect();
    Ok(ClusterSnapshot { number, at_ms, members, tables: Arc::clone(&view.tables) })
}

fn others(backups: &Backups) -> BTreeMap<NodeId, Option<BackupPeer>> {
    let view = backups.view();
    let others = view.members.iter().map(|known| &known.member.id).filter(|node| **node != view.local);
    others.map(|node| (node.clone(), backups.peer(node))).collect()
}

/// All members do it, or the first one that has not is named.
async fn all<F: Future<Output = Result<(), HeldError>>>(
    own: impl Future<Output = Result<(), HeldError>>,
    local: &NodeId,
    others: &BTreeMap<NodeId, Option<BackupPeer>>,
    of_peer: impl Fn(BackupPeer) -> F,
) -> Result<(), BarrierError> {
    let asked = others.iter().map(|(node, peer)| {
        let answer = peer.clone().map(&of_peer);
        async move {
            let told = match answer {
                Some(answer) => timeout(PEER_TIMEOUT, answer).await.unwrap_or(Err(LinkError::TimedOut.into())),
                None => Err(LinkError::Unreachable.into()),
            };
            told.map_err(|error| BarrierError::Member { node: node.clone(), error })
        }
    });
    let (own, told) = tokio::join!(own, join_all(asked));
    own.map_err(|error| BarrierError::Member { node: local.clone(), error })?;
    told.into_iter().collect()
}

/// What all members together know of the next records. A member that keeps the instant no longer is
/// passed over from then on, as long as `may_miss` allows it.
pub(super) async fn read_everywhere(
    backups: &Backups,
    members: &[NodeId],
    asked: &ReadHeld,
    missing: &mut Vec<(NodeId, HeldError)>,
    may_miss: usize,
) -> Result<HeldSlice, BackupError> {
    let local = backups.view().local.clone();
    let is_there = |node: &NodeId| !missing.iter().any(|(gone, _)| gone == node);
    let others = members.iter().filter(|node| **node != local && is_there(node));
    let peers = others.map(|node| (node.clone(), backups.peer(node))).map(|(node, peer)| async move {
        let answer = ask(peer.as_ref().map(|peer| &peer.read), asked.clone());
        let told = timeout(READ_TIMEOUT, answer).await.unwrap_or(Err(LinkError::TimedOut.into()));
        (node, told)
    });
    let own = is_there(&local).then_some(async { (local.clone(), backups.snapshots().read(asked.clone()).await) });
    let (own, mut told) = tokio::join!(OptionFuture::from(own), join_all(peers));
    told.extend(own);
    let mut slices = Vec::with_capacity(told.len());
    for (node, told) in told {
        match told {
            Ok(slice) => slices.push(slice),
            Err(error) => missing.push((node, error)),
        }
    }
    if missing.len() > may_miss {
        return Err(BackupError::TooFewSnapshots { missing: missing.clone() });
    }
    Ok(HeldSlice::joined(slices, usize::MAX))
}

/// The instant is not needed any more. A member that does not hear this releases it later.
pub(super) fn release(backups: &Backups, number: u64) {
    backups.snapshots().release(number);
    for peer in others(backups).into_values().flatten() {
        let (alone, _) = Together::alone(ReleaseHeld { number });
        peer.release.do_send(alone);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicU64;

    use super::super::scheduled::tests::node;
    use super::*;
    use crate::dynamo::ring::PartitionId;

    #[actix::test]
    async fn a_member_that_has_left_since_the_instant_is_missing() {
        let folder = tempfile::tempdir().unwrap();
        let backups = node(folder.path(), &Arc::new(AtomicU64::new(1)), 1);
        let held = backups.snapshots();
        Rc::clone(held).pause_writes(7).await.unwrap();
        held.hold(7).unwrap();
        assert!(held.resume_writes(7));
        let asked = ReadHeld { number: 7, partition: PartitionId(0), table: None, after: None };
        let [a, b] = ["a", "b"].map(|name| NodeId::new(name).unwrap());
        let mut missing = Vec::new();
        read_everywhere(&backups, std::slice::from_ref(&a), &asked, &mut missing, 0).await.unwrap();
        let refused = read_everywhere(&backups, &[a, b], &asked, &mut missing, 0).await.unwrap_err();
        assert!(refused.to_string().contains("(b: "), "{refused}");
    }
}
