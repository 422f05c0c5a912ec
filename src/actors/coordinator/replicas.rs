//! Shared by reads and writes of a key: the order in which replicas are asked, and their slots.

use super::coordination::{Coordination, Terms};
use crate::dynamo::node_id::NodeId;
use crate::dynamo::record_key::RecordKey;
use crate::dynamo::ring::preference_list::{PreferenceList, Replica, Role};
use crate::dynamo::versions::siblings::Siblings;
use crate::item::Conflict;
use crate::messages::TraceId;
use crate::messages::replica::Slot;

/// A validated read.
#[derive(Clone)]
pub(crate) struct KeyRead {
    pub(crate) trace: TraceId,
    pub(crate) key: RecordKey,
    pub(crate) terms: Terms,
    pub(crate) conflict: Conflict,
}

/// Applies the table's conflict rule to merged siblings. An `lww` table keeps one version.
pub(crate) fn resolved(mut found: Siblings, conflict: Conflict) -> Siblings {
    if conflict == Conflict::Lww {
        found.keep_latest();
    }
    found
}

/// Returns the replicas that can serve reads. This node comes first because it is the cheapest.
pub(crate) fn nearest<'a>(cx: &'a Coordination, list: &'a PreferenceList) -> impl Iterator<Item = &'a Replica> {
    let is_here = |replica: &&Replica| replica.node == cx.view.local;
    let here = list.reading().iter().filter(is_here);
    here.chain(list.reading().iter().filter(move |replica| !is_here(replica)))
}

pub(crate) fn nearest_first(cx: &Coordination, list: &PreferenceList) -> Vec<Replica> {
    nearest(cx, list).cloned().collect()
}

/// Whether a node's disk may hang. Of a peer, this node knows only that it is sidelined.
pub(crate) fn may_be_stalled(cx: &Coordination, node: &NodeId) -> bool {
    match *node == cx.view.local {
        true => cx.metrics.reads.is_disk_stalled(),
        false => cx.view.topology.sidelined().contains(node),
    }
}

/// Returns where a replica stores the key: as its own record, or as a hint for another node.
pub(crate) fn slot(replica: &Replica) -> Slot {
    slot_of(&replica.role)
}

pub(crate) fn slot_of(role: &Role) -> Slot {
    match role {
        Role::Primary => Slot::Own,
        Role::Fallback { for_node } => Slot::HintFor(for_node.clone()),
    }
}
