//! Decides whether the members that a backup reads hold every acknowledged write.
//!
//! An acknowledged write is on W nodes, as a record or as a hint. So a backup can do without W - 1
//! of the nodes that may have taken it. With a strict quorum those are the partition's replicas, in
//! both rings while it moves. With a sloppy quorum any member may have stood in for a replica.
//!
//! A replica that has lost its disk counts as missing until it has refilled the partition.

use std::collections::BTreeSet;
use std::sync::Arc;

use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::replicas::copies::Quorums;
use slipring_dynamo::ring::PartitionId;
use slipring_dynamo::ring::preference_list::replicas_of;
use slipring_item::{Mode, TableName, TableSchema};
use slipring_messages::cluster::View;

/// The replicas that a backup of some tables needs, in one state of the cluster.
pub struct Coverage {
    view: Arc<View>,
    /// Each quorum that is in use, with the first table that uses it.
    quorums: Vec<(TableName, Quorums)>,
}

/// An acknowledged write of this table may be only on nodes that are missing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shortfall {
    pub table: TableName,
    pub w: usize,
}

impl Coverage {
    pub fn new<'a>(view: &Arc<View>, tables: impl IntoIterator<Item = &'a TableSchema>) -> Self {
        let mut quorums: Vec<(TableName, Quorums)> = Vec::new();
        let transactions = view.transaction_tables();
        for table in tables {
            // The items of such a table may depend on the decisions of transactions.
            let decisions = transactions.all().filter(|_| table.mode() != Mode::Siblings);
            for stored in [table].into_iter().chain(decisions) {
                let needed = view.quorums(&stored.storage_name(), None, None);
                if quorums.iter().all(|(_, known)| *known != needed) {
                    quorums.push((table.name.clone(), needed));
                }
            }
        }
        Self { view: Arc::clone(view), quorums }
    }

    /// Checks all partitions, for a backup that reads nothing from the `absent` members.
    pub fn check_all(&self, absent: &BTreeSet<&NodeId>) -> Result<(), Shortfall> {
        self.view.ring().partition_ids().try_for_each(|partition| self.check(partition, absent, &BTreeSet::new()))
    }

    /// Checks one partition. The `unfilled` members answer, but may lack older writes of it.
    pub fn check(
        &self,
        partition: PartitionId,
        absent: &BTreeSet<&NodeId>,
        unfilled: &BTreeSet<&NodeId>,
    ) -> Result<(), Shortfall> {
        for (table, quorums) in &self.quorums {
            let (list, quorum) = replicas_of(&self.view.topology, partition, *quorums, false, |_| true);
            let w = list.writing_too().map_or(quorum.w(), |other_ring| other_ring.w.min(quorum.w()));
            let may_hold = |node: &NodeId| self.view.sloppy || list.replicas().iter().any(|one| one.node == *node);
            // A node to which the partition is still moving has acknowledged none of its older
            // writes.
            let emptied = unfilled.iter().filter(|node| list.primaries().contains(node));
            if absent.iter().filter(|node| may_hold(node)).count() + emptied.count() >= w {
                return Err(Shortfall { table: table.clone(), w });
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use slipring_dynamo::replicas::copies::Quorum;
    use slipring_dynamo::ring::Member;
    use slipring_dynamo::ring::claim::claim;
    use slipring_dynamo::ring::topology::Topology;

    use super::*;

    fn nodes(count: usize) -> Vec<NodeId> {
        (0..count).map(|at| NodeId::new(&format!("n{at}")).unwrap()).collect()
    }

    fn members(nodes: &[NodeId]) -> Vec<Member> {
        nodes.iter().map(|id| Member { id: id.clone(), zone: None, weight: 1 }).collect()
    }

    fn settled(nodes: &[NodeId]) -> Topology {
        Topology::settled(claim(None, &members(nodes), 16, 3).unwrap())
    }

    fn coverage(topology: Topology, w: u8, sloppy: bool) -> Coverage {
        let view = Arc::new(View {
            local: nodes(1).remove(0),
            topology: Arc::new(topology),
            members: Arc::default(),
            quorum: Quorum::new(3, 2, w).unwrap(),
            sloppy,
            feature_level: Default::default(),
            vector_indexes: Default::default(),
            shard_places: Default::default(),
            dropped_tables: Default::default(),
            settings: Default::default(),
            backups: Default::default(),
            purges: Default::default(),
            first_table_of_level_7: Default::default(),
            diagnosis: Arc::default(),
            reachable: BTreeSet::new(),
            tables: vec![TableSchema::kv()].into(),
        });
        Coverage::new(&view, view.tables.iter())
    }

    proptest! {
        #[test]
        fn a_backup_that_is_allowed_meets_every_acknowledged_write(
            w in 1..=3_u8,
            sloppy: bool,
            partition in 0..16_u32,
            down_at_the_write in prop::collection::btree_set(0..6_usize, 0..3),
            absent in prop::collection::btree_set(0..6_usize, 0..4),
        ) {
            let (nodes, partition) = (nodes(6), PartitionId(partition));
            let coverage = coverage(settled(&nodes), w, sloppy);
            let was_up = |node: &NodeId| down_at_the_write.iter().all(|at| nodes[*at] != *node);
            let (list, _) = replicas_of(&coverage.view.topology, partition, coverage.view.quorum, sloppy, was_up);
            let absent: BTreeSet<&NodeId> = absent.iter().map(|at| &nodes[*at]).collect();
            let unread = list.replicas().iter().filter(|replica| absent.contains(&replica.node)).count();
            let is_allowed = coverage.check(partition, &absent, &BTreeSet::new()).is_ok();
            prop_assert!(!is_allowed || unread < usize::from(w));
            prop_assert!(is_allowed || absent.len() >= usize::from(w));
        }
    }

    #[test]
    fn a_replica_that_is_not_filled_counts_as_missing() {
        let nodes = nodes(3);
        let (coverage, [one, other]) = (coverage(settled(&nodes), 2, true), [1, 2].map(|at| [&nodes[at]].into()));
        assert_eq!(coverage.check(PartitionId(0), &BTreeSet::new(), &other), Ok(()));
        assert_eq!(
            coverage.check(PartitionId(0), &one, &other),
            Err(Shortfall { table: TableSchema::kv().name, w: 2 })
        );
    }

    #[test]
    fn a_dead_node_and_its_empty_replacement_count_once() {
        let nodes = nodes(4);
        let (mut topology, dead, replacement) = (settled(&nodes[..3]), &nodes[0], &nodes[3]);
        topology.begin(claim(None, &members(&nodes[1..]), 16, 3).unwrap(), vec![3], [dead.clone()].into()).unwrap();
        assert_eq!(coverage(topology, 2, true).check(PartitionId(0), &[dead].into(), &[replacement].into()), Ok(()));
    }
}
