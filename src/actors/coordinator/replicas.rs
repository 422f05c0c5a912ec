//! Shared by reads and writes of a key: the order in which replicas are asked, and their slots.

use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::record_key::RecordKey;
use slipring_dynamo::replicas::preference::Preference;
use slipring_dynamo::replicas::read_kind::ReadKind;
use slipring_dynamo::ring::PartitionId;
use slipring_dynamo::ring::preference_list::{PreferenceList, Replica, Role};
use slipring_dynamo::versions::siblings::Siblings;
use slipring_item::Conflict;
use slipring_messages::TraceId;
use slipring_messages::replica::Slot;

use super::coordination::{Coordination, Terms};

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

/// Orders the replicas for a get. A hedge names the node that it has found `late`.
pub(super) fn read_order(
    cx: &Coordination,
    read: &KeyRead,
    list: &PreferenceList,
    needed: usize,
    late: Option<&NodeId>,
) -> Vec<Replica> {
    let partition = read.key.partition();
    let preference = |node: &NodeId| match late == Some(node) {
        true => Preference::Late,
        false => cx.preference(node, partition, read.terms),
    };
    let mut order = list.reading().to_vec();
    cx.routing.arrange(ReadKind::Item, &cx.view, &mut order, needed, preference);
    order
}

/// Orders the replicas for a page of one partition, and returns how many must answer.
pub(super) fn page_order(
    cx: &Coordination,
    kind: ReadKind,
    table: &str,
    partition: PartitionId,
    terms: Terms,
) -> (Vec<NodeId>, usize) {
    let (list, quorum) = cx.replicas_of(table, partition, terms);
    let mut order = list.reading().to_vec();
    // A fallback holds only hints, so it cannot tell that a key is absent.
    order.retain(|replica| replica.role == Role::Primary);
    let slow = cx.routing.pass_over_slow_nodes(kind, &cx.view);
    let preference = |node: &NodeId| cx.preference(node, partition, terms).or_slow(slow.contains(node));
    cx.routing.arrange(kind, &cx.view, &mut order, quorum.r(), preference);
    (order.into_iter().map(|replica| replica.node).collect(), quorum.r())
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
