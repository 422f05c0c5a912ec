//! Remembers the nodes that reads of many partitions ask first, for one view.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use slipring_dynamo::indexes::merge::Cover;
use slipring_dynamo::indexes::partition_set::PartitionSet;
use slipring_dynamo::node_id::NodeId;

/// The most covers that are kept. Each set of slow nodes has its own.
const COVERS_MAX: usize = 32;

/// Everything besides the view on which a cover depends.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct CoverKey {
    pub(super) n: usize,
    pub(super) r: usize,
    pub(super) has_leader: bool,
    pub(super) slow: BTreeSet<NodeId>,
}

/// Covers of all partitions. `None` means that some partition has too few replicas.
#[derive(Default)]
pub(crate) struct Covers(RefCell<BTreeMap<CoverKey, Option<Cover>>>);

impl Covers {
    /// Returns the part of a cover that has the `wanted` partitions.
    pub(super) fn get(
        &self,
        key: CoverKey,
        wanted: &PartitionSet,
        choose: impl FnOnce() -> Option<Cover>,
    ) -> Option<Cover> {
        let mut covers = self.0.borrow_mut();
        if covers.len() >= COVERS_MAX {
            covers.clear();
        }
        let whole = covers.entry(key).or_insert_with(choose).as_ref()?;
        let parts = whole.iter().map(|(node, partitions)| (node.clone(), partitions.shared_with(wanted)));
        Some(parts.filter(|(_, partitions)| !partitions.is_empty()).collect())
    }
}
