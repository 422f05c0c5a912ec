//! Compares one range with a peer: roots, then leaves and tables, then keys, then records. Each
//! step fetches only what the previous one found to differ.
//!
//! A comparison is not atomic. Transferred records stay, and an aborted comparison starts again
//! with whatever still differs.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::{join, join_all};
use slipring_dynamo::anti_entropy::exchange::{Reading, still_differing, untouched};
use slipring_dynamo::anti_entropy::merkle::LeafSet;
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::pacing::Job;
use slipring_dynamo::ring::PartitionId;
use slipring_dynamo::ring::topology::Phase;
use slipring_messages::hints::HintedPartitions;
use slipring_messages::repair::{DistrustTree, ReadRoot, RepairError, RootState};
use slipring_messages::ring::RangeCompared;
use tracing::{info, warn};

use super::audit::restore_trust;
use super::copy_records::{Copied, Copier, ExchangeError};
use crate::anti_entropy::ComparisonState;

/// How many partitions' roots are asked for at once.
const ROOTS: usize = 64;

/// During a move, a round ends after about this long. A partition arrives only after comparisons
/// with all its replicas, and those that were passed over wait for the next round.
const MOVING_ROUND_MS: u64 = 5_000;

/// Compares the ranges that are due with this peer.
pub(super) async fn compare_due(state: &ComparisonState, peer: &NodeId) {
    let now_ms = state.now_ms();
    let due = state.schedule.borrow().next_round(peer, now_ms, ROOTS);
    if due.is_empty() {
        return;
    }
    let roots = |partition: &PartitionId| ReadRoot { partition: *partition };
    let ours = join_all(due.iter().map(|partition| state.cluster.ask(state.cluster.local(), roots(partition))));
    let theirs = state.cluster.ask_batch(peer, due.iter().map(roots).collect());
    let (ours, theirs): (Vec<_>, Vec<_>) = join(ours, theirs).await;
    let differ =
        |(ours, theirs): (&Roots, &Roots)| matches!((ours, theirs), (Ok(ours), Ok(theirs)) if ours.root != theirs.root);
    let hinted = match ours.iter().zip(&theirs).any(differ) {
        true => hinted_partitions(state, peer).await,
        false => BTreeSet::new(),
    };
    let (mut quick, mut moves, mut repairs) = (Vec::new(), Vec::new(), Vec::new());
    for ((partition, ours), theirs) in due.into_iter().zip(ours).zip(theirs) {
        let group = match state.view.borrow().topology.phase(partition) {
            _ if !differ((&ours, &theirs)) => &mut quick,
            Phase::Settled => &mut repairs,
            _ => &mut moves,
        };
        group.push((partition, (ours, theirs)));
    }
    // Moves go before repairs, because the next change of a leader makes their roots worthless.
    // Each group gets at least one exchange, so that neither starves the other.
    for group in [quick, moves, repairs] {
        for (partition, roots) in group {
            if !state.may_work() {
                return;
            }
            let range = Range { state, peer, partition };
            let has_exchanged = settle_roots(&range, now_ms, roots, &hinted).await;
            let is_moving = state.view.borrow().topology.transition().is_some();
            if has_exchanged && is_moving && state.now_ms() - now_ms > MOVING_ROUND_MS {
                break;
            }
        }
    }
}

/// One side's reply to `ReadRoot`.
type Roots = Result<RootState, RepairError>;

/// Returns whether the roots differed and the exchange of records succeeded.
async fn settle_roots(range: &Range<'_>, at_ms: u64, roots: (Roots, Roots), hinted: &BTreeSet<PartitionId>) -> bool {
    let &Range { state, peer, partition, .. } = range;
    let epochs = roots.0.as_ref().ok().zip(roots.1.as_ref().ok()).map(|(ours, theirs)| [ours.epoch, theirs.epoch]);
    if state.repairing.borrow().values().any(|busy| *busy == partition) {
        // The partition is being repaired with another peer, which may bring the same records. The
        // range stays due.
        return false;
    }
    match roots {
        (Ok(ours), _) if !ours.trusted => {
            restore_trust(state, partition).await;
            state.failed(peer, partition);
        }
        (Ok(ours), Ok(theirs)) if theirs.trusted && ours.root == theirs.root => {
            state.verified(peer, partition, at_ms);
            range.report(epochs, Ok(true));
        }
        (Ok(ours), Ok(theirs)) if range.would_be_in_vain(ours.epoch.min(theirs.epoch)) => {
            state.look_again(peer, partition);
        }
        (Ok(_), Ok(_)) if hinted.contains(&partition) && waits_for_hints(state, peer, partition) => {}
        (Ok(_), Ok(theirs))
            if theirs.trusted && state.schedule.borrow().moves(&state.view.borrow().local, peer, partition) =>
        {
            state.repairing.borrow_mut().insert(peer.clone(), partition);
            let outcome = range.exchange(at_ms).await;
            state.repairing.borrow_mut().remove(peer);
            match outcome {
                Ok(()) => {
                    state.verified(peer, partition, at_ms);
                    range.report(epochs, Ok(true));
                    return true;
                }
                Err(error) => {
                    state.reporter.failed(format!("{partition} with {peer}: {error}"));
                    state.failed(peer, partition);
                    range.report(epochs, Err(error.to_string()));
                }
            }
        }
        // The peer moves the records, or has to check its tree first, or did not answer.
        (ours, theirs) => {
            state.failed(peer, partition);
            range.report(epochs, ours.and(theirs).map(|_| false).map_err(|error| error.to_string()));
        }
    }
    false
}

/// Whether this node and the peer have the same Merkle leaves of a partition.
pub(super) async fn has_same_leaves(copier: Copier<'_>) -> bool {
    let are_same = copier.read_leaves().await.is_ok_and(|leaves| leaves.ours == leaves.theirs);
    // A peer that knows a later ring may have handed the partition over.
    let is_proof = |root: RootState| root.trusted && root.epoch <= copier.state.epoch();
    are_same
        && copier.state.cluster.ask(copier.peer, ReadRoot { partition: copier.partition }).await.is_ok_and(is_proof)
}

/// Returns the partitions for which any node keeps hints for this node or the peer. Hints go first,
/// because they resolve most differences. Nodes that fail to answer are ignored.
async fn hinted_partitions(state: &ComparisonState, peer: &NodeId) -> BTreeSet<PartitionId> {
    let view = state.view();
    let request = HintedPartitions { targets: vec![view.local.clone(), peer.clone()] };
    let replies = state.cluster.ask_all(Duration::MAX, |node| view.reachable.contains(node), &request).await;
    replies.into_values().flatten().collect()
}

fn waits_for_hints(state: &ComparisonState, peer: &NodeId, partition: PartitionId) -> bool {
    state.schedule.borrow_mut().waits_for_hints(peer, partition, state.now_ms())
}

/// One partition and one peer.
struct Range<'a> {
    state: &'a ComparisonState,
    peer: &'a NodeId,
    partition: PartitionId,
}

impl Range<'_> {
    /// Reports a comparison to `PartitionTransfer` if the partition is moving. The range is
    /// compared again until both sides use the epoch of the partition's latest step.
    fn report(&self, epochs: Option<[u64; 2]>, outcome: Result<bool, String>) {
        let view = self.state.view();
        if view.topology.phase(self.partition) == Phase::Settled {
            return;
        }
        let [local_epoch, peer_epoch] = epochs.unwrap_or_default();
        if local_epoch.min(peer_epoch) < view.topology.fence(self.partition) {
            self.state.look_again(self.peer, self.partition);
        }
        let (peer, partition) = (self.peer.clone(), self.partition);
        self.state.cluster.notify(RangeCompared { peer, partition, local_epoch, peer_epoch, outcome });
    }

    fn copier(&self) -> Copier<'_> {
        let is_moving = self.state.view.borrow().topology.phase(self.partition) != Phase::Settled;
        let job = if is_moving { Job::Move } else { Job::Repair };
        Copier { state: self.state, job, peer: self.peer, partition: self.partition }
    }

    /// Returns `Ok` once both sides hold everything that either held at `at_ms`.
    async fn exchange(&self, at_ms: u64) -> Result<(), ExchangeError> {
        let copier = self.copier();
        let first = copier.read_leaves().await?;
        let lets_writes_settle = !self.is_fetched() || first.is_nearly_equal();
        let second = if lets_writes_settle { copier.read_leaves_after_settling().await? } else { first.clone() };
        let leaves = still_differing(&first, &second);
        if leaves.is_empty() {
            return Ok(());
        }
        let Copied { pulled, pushed, .. } = copier.exchange(leaves).await?;
        if self.is_fetched() {
            // A peer that has lost its disk meanwhile has listed too little, and refuses this.
            self.state.cluster.ask(self.peer, ReadRoot { partition: self.partition }).await?;
        }
        if pulled + pushed > 0 {
            info!(peer = %self.peer, partition = %self.partition, pulled, pushed, at_ms, "a partition was repaired");
            return Ok(());
        }
        self.check_trees(leaves, &second).await
    }

    /// Whether the partition is being copied to a new owner. Most differences are then missing
    /// records, and the move is waiting for them.
    fn is_fetched(&self) -> bool {
        self.state.view.borrow().topology.phase(self.partition) == Phase::Copying
    }

    /// Whether an exchange would only chase new writes. A move ignores it until both sides vouch
    /// for the partition's fence.
    fn would_be_in_vain(&self, vouched_epoch: u64) -> bool {
        self.is_fetched()
            && vouched_epoch < self.state.view.borrow().topology.fence(self.partition)
            && self.state.schedule.borrow().was_just_verified(self.peer, self.partition, self.state.now_ms())
    }

    /// Called when no key differs. If unchanged leaves still differ, one of the trees is wrong.
    async fn check_trees(&self, leaves: LeafSet, before: &Reading) -> Result<(), ExchangeError> {
        let now = self.copier().read_leaves().await?;
        let wrong = leaves.and(untouched(before, &now)).and(LeafSet::differing(&now.ours, &now.theirs));
        if wrong.is_empty() {
            return Ok(());
        }
        warn!(peer = %self.peer, partition = %self.partition, leaves = wrong.len(), "two Merkle trees differ although their records are equal: checking both trees");
        let (ours, theirs) = self.copier().ask_both(DistrustTree { partition: self.partition }).await;
        ours.and(theirs)?;
        Err(ExchangeError::TreesDoNotFit)
    }
}
