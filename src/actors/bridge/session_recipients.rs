//! The routing table in the form that version 0.1.0 made public. New code builds [`Routes`].

use actix::Recipient;
use slipring_messages::admin::{DescribeHints, DescribeNodes, DescribeRing, DescribeStatus, ReadMetrics};
use slipring_messages::balancing::Rebalance;
use slipring_messages::client::{Delete, Get, ListTables, Put, Query, Scan, Where};
use slipring_messages::detection::{DescribeLinks, Gossip};
use slipring_messages::garbage::DescribeTombstones;
use slipring_messages::hints::HintedPartitions;
use slipring_messages::load::{DescribeLoad, ReadLoad};
use slipring_messages::metadata::{
    ChangeTables, DescribeMetadata, EnrolLog, FetchMetadata, Propose, ReadEpoch, StepLog,
};
use slipring_messages::modify::{Modify, SequenceModify};
use slipring_messages::repair::{ControlRepair, DescribeRepair};
use slipring_messages::ring::{ChangeRing, CommitPlan, DescribePlan, DescribeTasks, StageNode, TendMove};
use slipring_messages::together::Together;
use slipring_messages::transaction::{TransactGet, TransactWrite};

use super::routes::Routes;
use crate::anti_entropy::repair_recipients::RepairRecipients;
use crate::coordinator::coordination::ReplicaRecipients;
use crate::metadata_log::log_recipients::LogRecipients;
use crate::tombstones::garbage_collector::GarbageRecipients;

/// The receivers of the operations that version 0.1.0 had. It converts into [`Routes`].
#[derive(Clone)]
#[deprecated = "Slipring no longer uses it"]
pub struct SessionRecipients {
    /// Writes an item.
    pub put: Recipient<Together<Put>>,
    /// Deletes an item.
    pub delete: Recipient<Delete>,
    /// Reads an item.
    pub get: Recipient<Together<Get>>,
    /// Reads a slice of a table.
    pub scan: Recipient<Scan>,
    /// Reads items of one partition key.
    pub query: Recipient<Query>,
    /// Applies a change that depends on the current item.
    pub modify: Recipient<Modify>,
    /// Changes several items.
    pub transact_write: Recipient<TransactWrite>,
    /// Reads several items atomically.
    pub transact_get: Recipient<TransactGet>,
    /// This node's sequencers, for its peers.
    pub sequencers: Vec<Recipient<Together<SequenceModify>>>,
    /// Shows where a key is stored.
    pub place: Recipient<Where>,
    /// Lists the tables.
    pub tables: Recipient<ListTables>,
    /// This node's shards, for its peers.
    pub shards: Vec<ReplicaRecipients>,
    /// Receives gossip.
    pub gossip: Recipient<Together<Gossip>>,
    /// Reports the state of the links between nodes.
    pub links: Recipient<DescribeLinks>,
    /// The same shards, for their anti-entropy.
    pub repairs: Vec<RepairRecipients>,
    /// Reports the partitions that this node keeps hints for.
    pub hinted: Recipient<Together<HintedPartitions>>,
    /// This node's part in the log of metadata.
    pub log: LogRecipients,
    /// Reports the state of the metadata log.
    pub metadata: Recipient<DescribeMetadata>,
    /// Changes the tables.
    pub change_tables: Recipient<ChangeTables>,
    /// Stages nodes that wait to be joined.
    pub stage_node: Recipient<StageNode>,
    /// Changes the ring.
    pub change_ring: Recipient<ChangeRing>,
    /// Shows what committing the staged changes would do.
    pub plan: Recipient<DescribePlan>,
    /// Commits the staged changes.
    pub commit_plan: Recipient<CommitPlan>,
    /// Lists the running moves.
    pub tasks: Recipient<DescribeTasks>,
    /// Reports this node's progress in a move.
    pub moves: Recipient<Together<TendMove>>,
    /// Balances the load.
    pub rebalance: Recipient<Rebalance>,
    /// The same shards, for their garbage collectors.
    pub garbage: Vec<GarbageRecipients>,
    /// Which tombstones are there, and why.
    pub tombstones: Recipient<DescribeTombstones>,
    /// Reports the progress of anti-entropy.
    pub repair_status: Recipient<DescribeRepair>,
    /// Runs, pauses or resumes anti-entropy.
    pub repair_control: Recipient<ControlRepair>,
    /// The node's status.
    pub status: Recipient<DescribeStatus>,
    /// The members.
    pub nodes: Recipient<DescribeNodes>,
    /// The ring.
    pub ring: Recipient<DescribeRing>,
    /// The metrics.
    pub metrics: Recipient<ReadMetrics>,
    /// Reports the hints that wait for other nodes.
    pub hints: Recipient<DescribeHints>,
    /// Reports the load of the cluster.
    pub cluster_load: Recipient<DescribeLoad>,
    /// Reports the load of this node.
    pub load: Recipient<Together<ReadLoad>>,
}

#[expect(deprecated, reason = "it was released")]
impl From<SessionRecipients> for Routes {
    fn from(to: SessionRecipients) -> Self {
        Self::default()
            .together::<Put>(to.put)
            .together::<Get>(to.get)
            .each::<Delete>(to.delete)
            .each::<Scan>(to.scan)
            .each::<Query>(to.query)
            .each::<Modify>(to.modify)
            .each::<TransactWrite>(to.transact_write)
            .each::<TransactGet>(to.transact_get)
            .each::<Where>(to.place)
            .each::<ListTables>(to.tables)
            .each::<DescribeLinks>(to.links)
            .each::<DescribeMetadata>(to.metadata)
            .each::<ChangeTables>(to.change_tables)
            .each::<StageNode>(to.stage_node)
            .each::<ChangeRing>(to.change_ring)
            .each::<DescribePlan>(to.plan)
            .each::<CommitPlan>(to.commit_plan)
            .each::<DescribeTasks>(to.tasks)
            .each::<Rebalance>(to.rebalance)
            .each::<DescribeTombstones>(to.tombstones)
            .each::<DescribeRepair>(to.repair_status)
            .each::<ControlRepair>(to.repair_control)
            .each::<DescribeStatus>(to.status)
            .each::<DescribeNodes>(to.nodes)
            .each::<DescribeRing>(to.ring)
            .each::<ReadMetrics>(to.metrics)
            .each::<DescribeHints>(to.hints)
            .each::<DescribeLoad>(to.cluster_load)
            .by_partition(to.sequencers, |request| request.partition)
            .by_partition(to.shards.iter().map(|shard| shard.coordinate.clone()), |request| request.key.partition())
            .by_partition(to.shards.iter().map(|shard| shard.write.clone()), |request| request.key.partition())
            .by_partition(to.shards.iter().map(|shard| shard.read.clone()), |request| request.key.partition())
            .by_partition(to.shards.iter().map(|shard| shard.compare.clone()), |request| request.key.partition())
            .by_partition(to.shards.iter().map(|shard| shard.scan.clone()), |request| request.partition)
            .by_partition(to.repairs.iter().map(|shard| shard.root.clone()), |request| request.partition)
            .by_partition(to.repairs.iter().map(|shard| shard.leaves.clone()), |request| request.partition)
            .by_partition(to.repairs.iter().map(|shard| shard.list.clone()), |request| request.partition)
            .by_partition(to.repairs.iter().map(|shard| shard.distrust.clone()), |request| request.partition)
            .by_partition(to.garbage.iter().map(|shard| shard.probe.clone()), |request| request.partition)
            .by_partition(to.garbage.iter().map(|shard| shard.collect.clone()), |request| request.partition)
            .from_sender::<Gossip>(to.gossip, |gossip| &gossip.0.from)
            .from_sender::<StepLog>(to.log.step, |step| &step.from)
            .from_sender::<EnrolLog>(to.log.enrol, |enrol| &enrol.from)
            .together::<Propose>(to.log.propose)
            .together::<ReadEpoch>(to.log.epoch)
            .together::<FetchMetadata>(to.log.fetch)
            .together::<HintedPartitions>(to.hinted)
            .together::<TendMove>(to.moves)
            .together::<ReadLoad>(to.load)
    }
}
