//! What can be asked of the metadata, and why it is refused.

use serde::{Deserialize, Serialize};

use super::membership::StagedChange;
use crate::dynamo::node_id::NodeId;
use crate::dynamo::ring::PartitionId;
use crate::item::{SettingChange, TableBinding, TableName, TableSchema};

/// What shall become of a table's R or W.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum QuorumChoice {
    /// As it is.
    #[default]
    Keep,
    /// The cluster's default.
    Default,
    /// This many replicas.
    Exactly(u8),
}

impl QuorumChoice {
    pub(crate) fn of(self, present: Option<u8>) -> Option<u8> {
        match self {
            Self::Keep => present,
            Self::Default => None,
            Self::Exactly(count) => Some(count),
        }
    }
}

/// What is to be altered of a table.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Alteration {
    /// The table.
    pub table: TableName,
    /// How many replicas each item has. Another number moves partitions.
    pub n: QuorumChoice,
    /// How many replicas a read waits for.
    pub r: QuorumChoice,
    /// How many replicas a write waits for.
    pub w: QuorumChoice,
}

/// One change of the tables.
#[expect(clippy::large_enum_variant, reason = "tables are created now and then: nobody keeps many of these")]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TableChange {
    /// Creates a table. Its `id` is given when the command is applied.
    Create(TableSchema),
    /// Alters N, R and W.
    Alter(Alteration),
    /// Changes what the DynamoDB API says of a table.
    Configure {
        /// The table.
        table: TableName,
        /// The changes: all are made, or none.
        changes: Vec<SettingChange>,
    },
    /// Drops a table with all its items.
    Drop {
        /// The table.
        table: TableName,
    },
    /// Makes all of these changes, or none.
    Guarded {
        /// Unless each of these holds, the change is refused as one of a missing table.
        bindings: Vec<TableBinding>,
        /// The changes, in order.
        changes: Vec<TableChange>,
    },
    /// Like [`Alter`](Self::Alter), but if W rises, reads keep their old quorum until every replica
    /// holds the earlier writes. `Alter` cannot do that itself, because a log that an earlier
    /// version has written must give the same metadata when it is replayed.
    RaiseW(Alteration),
}

impl TableChange {
    /// Changes the settings of this very table, and never those of a later one with its name.
    #[must_use]
    pub fn configure_bound(table: &TableSchema, changes: Vec<SettingChange>) -> Self {
        let changes = vec![Self::Configure { table: table.name.clone(), changes }];
        Self::Guarded { bindings: vec![TableBinding::of(table)], changes }
    }
}

/// One change of who belongs to the cluster and who owns what.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RingChange {
    /// A change waits to be committed from now on.
    Stage(StagedChange),
    /// What waits is forgotten.
    Abort,
    /// What waits is done: partitions begin to move.
    Commit {
        /// The revision of the metadata in which this was planned.
        planned_at: u64,
        /// The owners in the next ring, as places among its members by name.
        owners: Vec<u16>,
    },
    /// A new replica holds all of these partitions.
    Arrived {
        /// The replica.
        node: NodeId,
        /// The epoch of the ring that it knew: what it says is of no other transition.
        ring_epoch: u64,
        /// The partitions.
        partitions: Vec<PartitionId>,
    },
    /// So many old replicas of these partitions refuse reads of before that no quorum of them is
    /// left.
    Release {
        /// The epoch of the ring that was known.
        ring_epoch: u64,
        /// The partitions.
        partitions: Vec<PartitionId>,
    },
    /// Writes that depend on what an item is are not put in order at this node any more, because it
    /// cannot be reached; or are again.
    Sideline {
        /// The node.
        node: NodeId,
        /// Whether it is sidelined from now on.
        sidelined: bool,
    },
    /// What moves goes back to where it came from. What is staged is forgotten: it was meant for
    /// another ring.
    Cancel {
        /// The epoch of the ring in which the move began.
        began: u64,
    },
    /// A member that owns nothing any more, and keeps nothing for others, is no member from now on.
    Dismiss {
        /// The member.
        node: NodeId,
    },
    /// A member is reached at another address from now on.
    Readdress {
        /// The member.
        node: NodeId,
        /// Its bridge address.
        address: String,
    },
}

/// One change of the metadata.
#[expect(clippy::large_enum_variant, reason = "commands are few, and none is kept for long")]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// The member takes part in the log under this number from now on: its disk is a new one, or
    /// was set back.
    Enrol {
        /// The member.
        node: NodeId,
        /// Its number.
        log_id: u64,
    },
    /// The tables change.
    ChangeTables(TableChange),
    /// The members or the owners change.
    ChangeRing(RingChange),
}
