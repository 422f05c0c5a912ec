//! Which partitions this node fetches in a move or a refill, and from which replicas.

use std::collections::BTreeSet;

use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::ring::PartitionId;
use slipring_messages::cluster::View;
use slipring_messages::progress::Work;

use crate::recovery::unfilled::Unfilled;

/// A move or a refill that has partitions left.
pub(super) struct Fetch {
    pub(super) work: Work,
    /// All of its partitions, including those that have arrived.
    pub(super) partitions: Vec<PartitionId>,
    pub(super) left: BTreeSet<PartitionId>,
}

impl Fetch {
    pub(super) fn of_move(view: &View) -> Option<Self> {
        let View { topology, local, .. } = view;
        let moving = topology.transition()?;
        let left: BTreeSet<_> = topology.moving().filter(|moved| topology.awaited(*moved).contains(local)).collect();
        if left.is_empty() {
            return None;
        }
        let partitions = view.ring().partition_ids().filter(|moved| topology.newcomers(*moved).contains(local));
        let work = Work::Move { began: moving.began(), returns: moving.returns() };
        Some(Self { work, partitions: partitions.collect(), left })
    }

    pub(super) fn of_refill(view: &View, unfilled: &Unfilled) -> Option<Self> {
        let lost = unfilled.partitions();
        if lost.is_empty() {
            return None;
        }
        let widest = view.widest();
        let is_held = |partition: &PartitionId| view.topology.holds(&view.local, *partition, widest);
        let left: BTreeSet<_> = lost.into_iter().filter(is_held).collect();
        let partitions = view.ring().partition_ids().filter(is_held).collect();
        (!left.is_empty()).then_some(Self { work: Work::Refill, partitions, left })
    }

    /// Returns the unreachable replicas, if no partition that is left can arrive without them. A
    /// refill needs all sources of a partition, and a move usually half of them.
    pub(super) fn waits_for<'a>(&self, view: &'a View) -> BTreeSet<&'a NodeId> {
        let widest = view.widest();
        let mut awaited = BTreeSet::new();
        for &partition in &self.left {
            let mut away = sources(view, partition, widest);
            let dispensable = if self.work == Work::Refill { 0 } else { away.len() / 2 };
            away.retain(|source| !view.reachable.contains(*source));
            if away.len() <= dispensable {
                return BTreeSet::new();
            }
            awaited.extend(away);
        }
        awaited
    }
}

/// Returns the other replicas that serve reads of a partition, for tables of up to `widest`.
pub(super) fn sources(view: &View, partition: PartitionId, widest: usize) -> Vec<&NodeId> {
    let replicas = view.topology.rings(partition).reading.primaries(partition, widest);
    replicas.filter(|node| **node != view.local && !view.topology.is_lost(node)).collect()
}
