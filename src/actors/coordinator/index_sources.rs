//! Chooses the replicas that a query or a search of an index reads.
//!
//! Each partition is read from one replica that may answer alone, or else from a read quorum.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use super::coordination::{Coordination, Terms};
use super::covers::{choose, part_of};
use super::follower_reads::CurrentReplicas;
use crate::dynamo::indexes::merge::Cover;
use crate::dynamo::indexes::partition_set::PartitionSet;
use crate::dynamo::leaders::log::LogId;
use crate::dynamo::node_id::NodeId;
use crate::dynamo::ring::PartitionId;
use crate::item::TableSchema;
use crate::messages::index::ReadIndexError;

/// The nodes that a request does not ask again.
pub(super) type Failed = BTreeMap<NodeId, ReadIndexError>;

/// Where one request may read its partitions.
pub(super) struct Sources {
    partitions: PartitionSet,
    terms: Terms,
    /// The replicas that may answer alone. `None` stands for all.
    alone: Option<Rc<CurrentReplicas>>,
}

impl Sources {
    /// For a request that takes any one replica, however far behind.
    pub(super) fn any(partitions: PartitionSet, terms: Terms) -> Self {
        Self { partitions, terms, alone: None }
    }

    /// For a request that takes one replica only if it is current. In a leaderless table none is.
    pub(super) fn current(cx: &Coordination, table: &TableSchema, partitions: PartitionSet, terms: Terms) -> Self {
        let is_moving = cx.view.topology.transition().is_some();
        if cx.view.quorum_for(Some(table)).r() == 1 && !is_moving {
            return Self::any(partitions, terms);
        }
        let current = match cx.follower_reads.as_ref().filter(|_| table.has_leader()) {
            None => Rc::default(),
            Some(reads) if partitions.len() > 1 => reads.read_table(table.id, &cx.view),
            Some(reads) => {
                let mut current = CurrentReplicas::default();
                for partition in partitions.iter() {
                    for node in reads.read_partition(LogId { partition, table: table.id }) {
                        current.insert(&node, partition);
                    }
                }
                Rc::new(current)
            }
        };
        Self { partitions, terms, alone: Some(current) }
    }

    /// Whether the node's answer for these partitions counts although it lacks an undecided entry.
    pub(super) fn may_lag(&self, node: &NodeId, partitions: &PartitionSet) -> bool {
        partitions.iter().all(|partition| self.suffices(node, partition))
    }

    fn suffices(&self, node: &NodeId, partition: PartitionId) -> bool {
        self.alone.as_ref().is_none_or(|current| current.contains(node, partition))
    }

    /// Returns what must be read besides the `chosen` replicas, or `None` if too few are left.
    /// `table` is the name under which the table is stored.
    pub(super) fn missing(&self, cx: &Coordination, table: &str, chosen: &Cover, failed: &Failed) -> Option<Cover> {
        // During a move, tables with the same N may have different replicas.
        let is_usual =
            chosen.is_empty() && failed.is_empty() && !cx.is_newer && cx.view.topology.transition().is_none();
        let usual = is_usual.then(|| self.usual(cx, table)).flatten();
        usual.or_else(|| self.plan(cx, table, &self.partitions, chosen, failed))
    }

    /// Returns this request's part of a cover that many requests share.
    fn usual(&self, cx: &Coordination, table: &str) -> Option<Cover> {
        let Some(current) = &self.alone else {
            let replicas = |partition| cx.replicas_of(table, partition, self.terms).0;
            return cx.covers.get(&cx.view, self.terms.quorum.n(), &self.partitions, replicas);
        };
        if self.partitions.len() <= 1 || !Arc::ptr_eq(&cx.view, &cx.views.now()) {
            return None;
        }
        let plan_all =
            || self.plan(cx, table, &cx.view.ring().partition_ids().collect(), &Cover::new(), &Failed::new());
        let whole = current.usual_cover.get_or_init(plan_all).as_ref()?;
        Some(part_of(whole, &self.partitions))
    }

    fn plan(
        &self,
        cx: &Coordination,
        table: &str,
        wanted: &PartitionSet,
        chosen: &Cover,
        failed: &Failed,
    ) -> Option<Cover> {
        let replicas: BTreeMap<_, _> =
            wanted.iter().map(|partition| (partition, cx.replicas_of(table, partition, self.terms))).collect();
        let has_sufficient = |partition: PartitionId| {
            let mut nodes = replicas[&partition].0.reading().iter().map(|replica| &replica.node);
            nodes.any(|node| !failed.contains_key(node) && self.suffices(node, partition))
        };
        let mut added: BTreeMap<NodeId, PartitionSet> = BTreeMap::new();
        loop {
            let readers = |partition| {
                let all = chosen.iter().map(|(node, partitions)| (node, partitions)).chain(&added);
                all.filter(move |(_, partitions)| partitions.contains(partition)).map(|(node, _)| node)
            };
            let is_short = |&partition: &PartitionId| {
                readers(partition).count() < replicas[&partition].1.r()
                    && !readers(partition).any(|node| self.suffices(node, partition))
            };
            let short: PartitionSet = wanted.iter().filter(is_short).collect();
            if short.is_empty() {
                return Some(added.into_iter().collect());
            }
            let is_usable = |node: &NodeId, partition| {
                !failed.contains_key(node)
                    && readers(partition).all(|reader| reader != node)
                    && (self.suffices(node, partition) || !has_sufficient(partition))
            };
            let more = choose(&cx.view, &short, |partition| replicas[&partition].0.clone(), is_usable)?;
            for (node, partitions) in more {
                let of_node = added.entry(node).or_default();
                partitions.iter().for_each(|partition| of_node.insert(partition));
            }
        }
    }
}
