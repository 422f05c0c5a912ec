//! Finds the logs that feed a stream or store it, on this node or on another.

use std::collections::BTreeMap;

use actix::Recipient;
use slipring_dynamo::leaders::log::LogId;
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::ring::PartitionId;
use slipring_item::TableId;
use slipring_messages::cluster::View;
use slipring_messages::streams::{DrainFeed, FeedShard};
use slipring_messages::together::Together;

use crate::coordinator::coordination::ask;

/// The logs of a `Node` shard or of a peer.
#[derive(Clone)]
pub(crate) struct FeedRecipients {
    pub(crate) feed: Recipient<Together<FeedShard>>,
    pub(crate) drain: Recipient<Together<DrainFeed>>,
}

/// The logs that one worker can reach.
pub(super) struct FeedRoutes {
    /// This node's `Node` shards, in order.
    pub(super) workers: Vec<FeedRecipients>,
    pub(super) peers: BTreeMap<NodeId, FeedRecipients>,
}

impl FeedRoutes {
    pub(super) fn new(workers: Vec<FeedRecipients>) -> Self {
        Self { workers, peers: BTreeMap::new() }
    }

    pub(super) fn to(&self, view: &View, node: &NodeId, partition: PartitionId) -> Option<&FeedRecipients> {
        match *node == view.local {
            true => self.workers.get(partition.shard_of(self.workers.len())),
            false => self.peers.get(node),
        }
    }

    /// Asks the leader of a log whether a closed stream has all of its changes.
    pub(super) fn is_drained(&self, view: &View, log: LogId, stream: TableId) -> impl Future<Output = bool> + use<> {
        let leader = view.sequencer(log.partition, view.table_with_id(log.table));
        let drain = leader.and_then(|leader| self.to(view, leader, log.partition)).map(|logs| logs.drain.clone());
        async move { ask(drain.as_ref(), DrainFeed { log, stream }).await.is_ok() }
    }
}
