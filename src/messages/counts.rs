//! The numbers of items in tables and indexes. `dynamo::census` keeps them.

use actix::Message;
use serde::{Deserialize, Serialize};

use super::LinkError;
use super::admin::AdminError;
use super::replica::ReadReplicaError;
use crate::dynamo::census::Counts;
use crate::dynamo::ring::PartitionId;
use crate::item::TableId;

/// Adds up the counts of one replica of each partition.
#[derive(Clone, Debug, PartialEq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<ItemCounts, AdminError>")]
#[non_exhaustive]
pub struct CountItems {
    pub(crate) table: TableId,
    /// Whether the replicas first wait briefly for the writes in their logs.
    pub(crate) awaits_logs: bool,
}

/// The reply to [`CountItems`].
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ItemCounts {
    pub(crate) counts: Counts,
    /// Whether each partition has a replica that has answered, and has counted it.
    pub(crate) is_complete: bool,
}

/// Asks a node, or one of its shards, for the counts of these partitions.
#[derive(Clone, Debug, PartialEq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<PartialCounts, LinkError>")]
#[non_exhaustive]
pub struct ReadCounts {
    /// The name under which the table is stored.
    pub(crate) table: String,
    pub(crate) partitions: Vec<PartitionId>,
    pub(crate) awaits_logs: bool,
}

/// The sum of the partitions that the replica could count.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PartialCounts {
    pub(crate) counts: Counts,
    pub(crate) partitions: Vec<PartitionId>,
}

/// Asks a shard how many items it stores in all tables.
#[derive(Message)]
#[rtype(result = "u64")]
pub(crate) struct CountStoredItems;

/// Has a shard recount its next records. The reply is their number, or `None` if all are counted.
#[derive(Message)]
#[rtype(result = "Result<Option<usize>, ReadReplicaError>")]
pub(crate) struct RecountRecords {
    /// The partitions take turns from this one on, so that an unreadable one holds up no other.
    pub(crate) first: u32,
}
