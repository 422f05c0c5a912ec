//! Decides whether an index is shown as active, from the progress that the members report.
//!
//! A node that was away builds an index after the others. Queries do not need that node, so its
//! build must not take the index back to `CREATING`.

use std::collections::BTreeSet;

use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::ring::PartitionId;
use slipring_dynamo::ring::preference_list::replicas_of;
use slipring_item::TableSchema;
use slipring_messages::cluster::View;
use slipring_messages::index::IndexRow;

/// Whether at least half of the members that replied have built the index, and no partition has to
/// wait for one of the others.
pub fn is_active(row: &IndexRow, table: &TableSchema, view: &View) -> bool {
    if row.is_built() {
        return true;
    }
    let mut built: BTreeSet<&NodeId> = BTreeSet::new();
    let mut building: BTreeSet<&NodeId> = BTreeSet::new();
    for (node, state) in &row.nodes {
        let Some(state) = state else { continue };
        if state.done >= state.total {
            built.insert(node);
        } else {
            building.insert(node);
        }
    }
    // The fastest node of three has all partitions, but the index would not survive its loss.
    if built.is_empty() || built.len() < building.len() {
        return false;
    }
    let quorums = view.quorums(&table.storage_name(), None, None);
    let waits_for_build = |partition: PartitionId| {
        let (replicas, quorum) = replicas_of(&view.topology, partition, quorums, false, |_| true);
        let count = |nodes: &BTreeSet<&NodeId>| {
            replicas.reading().iter().filter(|replica| nodes.contains(&replica.node)).count()
        };
        // A query of a leader table may have to read a majority.
        let needed = if table.has_leader() { quorum.r() } else { 1 };
        count(&building) > 0 && count(&built) < needed
    };
    !view.ring().partition_ids().any(waits_for_build)
}

#[cfg(test)]
mod tests {
    use slipring_item::IndexId;
    use slipring_messages::index::IndexState;

    use super::*;

    /// Each of three members has indexed this many of eight partitions, or is silent.
    fn is_active_with(n: u8, progress: [Option<u32>; 3]) -> bool {
        let view = View::of_members(&["a", "b", "c"], n);
        let table = TableSchema::kv();
        let state =
            |done| IndexState { table: table.id, index: IndexId(1), done, total: 8, for_s: 0.0, lately: 0, lag_s: 0 };
        let members = view.members.iter().map(|known| known.member.id.clone());
        let nodes = members.zip(progress.map(|done| done.map(state))).collect();
        let row = IndexRow { table: table.name.to_string(), index: "by-city".to_owned(), nodes };
        is_active(&row, &table, &view)
    }

    #[test]
    fn an_index_is_active_once_half_of_the_nodes_serve_all_partitions() {
        assert!(is_active_with(3, [Some(8), Some(8), Some(1)]));
        assert!(is_active_with(3, [Some(8), None, Some(1)]));
        assert!(!is_active_with(3, [Some(8), Some(7), Some(1)]));
        assert!(!is_active_with(3, [None, None, None]));
        assert!(!is_active_with(1, [Some(8), Some(8), Some(1)]));
    }
}
