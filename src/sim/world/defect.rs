//! Mistakes that a database could make, built into a simulated cluster to see whether the simulator
//! finds them.
//!
//! None of them is a switch in the product: each is put in at a seam that a simulation replaces
//! anyway (the disk, the network, the configuration, the identity of a process).

use tokio::time::Instant;

use super::frames::Forger;

/// A mistake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Defect {
    /// A write is acknowledged before it is synced.
    AcknowledgedBeforeSync,
    /// The generation is not durable: every life of a data directory mints under the same id.
    EpochNotDurable,
    /// Hints leave the disk when they are read to be handed over, before their owner has
    /// acknowledged them.
    HintGoneBeforeItsAcknowledgement,
    /// Tombstones are dropped once they have a certain age, even where a replica still holds what
    /// they delete.
    TombstoneDroppedByAge,
    /// Read repair writes the newest value, and not the merge of all.
    ReadRepairWithoutMerge,
    /// The ceiling of the hybrid logical clock does not survive a restart.
    ClockNotPersisted,
    /// Fallbacks count toward W although the quorum is strict.
    FallbacksCountInStrictMode,
    /// The trees of digests are written after the records that they stand for, in a batch of their
    /// own.
    TreeOutsideTheBatch,
    /// A node that takes over a partition counts as a complete replica of it at once: reads are
    /// answered by nodes that have not fetched it.
    ReadsFromIncompleteOwner,
    /// No request is refused for what it does not know of the ring: an old owner acknowledges
    /// writes that the new ones will not hear of.
    OldOwnerAcknowledges,
    /// A replica takes a write to a table in which the last one wins also where what it holds wins
    /// over it: it is acknowledged, and no client sees it.
    OutrankedIsAcknowledged,
    /// Replicas refuse what is stamped by a clock that is ahead of theirs: once clocks were wrong,
    /// items stay blocked until that time has come.
    FutureIsRefused,
    /// A disk that was full once refuses writes for as long as its process lives.
    FullForGood,
    /// Entries of indexes are written after the records that they stand for, in a batch of their
    /// own.
    IndexOutsideTheBatch,
    /// For a backup no node keeps what it holds: each partition is as it is when it is read, and
    /// not all of them are of the same instant.
    InstantOfEachNode,
    /// The logs of changes lack those of every other partition, so that these stay at an earlier
    /// instant in an archive.
    PartitionsNotArchived,
    /// A `PutItem` without a condition goes straight to the replicas, so the sequencer can
    /// overwrite it with a change that it decided before.
    PlainPutBypassesSequencer,
    /// A node that has lost its disk counts in read quorums before it is filled again.
    EmptyReplicaVotes,
}

impl Defect {
    /// All of them.
    pub const ALL: [Self; 18] = [
        Self::AcknowledgedBeforeSync,
        Self::EpochNotDurable,
        Self::HintGoneBeforeItsAcknowledgement,
        Self::TombstoneDroppedByAge,
        Self::ReadRepairWithoutMerge,
        Self::ClockNotPersisted,
        Self::FallbacksCountInStrictMode,
        Self::TreeOutsideTheBatch,
        Self::ReadsFromIncompleteOwner,
        Self::OldOwnerAcknowledges,
        Self::OutrankedIsAcknowledged,
        Self::FutureIsRefused,
        Self::FullForGood,
        Self::IndexOutsideTheBatch,
        Self::InstantOfEachNode,
        Self::PartitionsNotArchived,
        Self::PlainPutBypassesSequencer,
        Self::EmptyReplicaVotes,
    ];

    /// As it is called on the command line.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::AcknowledgedBeforeSync => "acknowledged-before-sync",
            Self::EpochNotDurable => "epoch-not-durable",
            Self::HintGoneBeforeItsAcknowledgement => "hint-gone-before-its-acknowledgement",
            Self::TombstoneDroppedByAge => "tombstone-dropped-by-age",
            Self::ReadRepairWithoutMerge => "read-repair-without-merge",
            Self::ClockNotPersisted => "clock-not-persisted",
            Self::FallbacksCountInStrictMode => "fallbacks-count-in-strict-mode",
            Self::TreeOutsideTheBatch => "tree-outside-the-batch",
            Self::ReadsFromIncompleteOwner => "reads-from-incomplete-owner",
            Self::OldOwnerAcknowledges => "old-owner-acknowledges",
            Self::OutrankedIsAcknowledged => "outranked-is-acknowledged",
            Self::FutureIsRefused => "future-is-refused",
            Self::FullForGood => "full-for-good",
            Self::IndexOutsideTheBatch => "index-outside-the-batch",
            Self::InstantOfEachNode => "instant-of-each-node",
            Self::PartitionsNotArchived => "partitions-not-archived",
            Self::PlainPutBypassesSequencer => "plain-put-bypasses-sequencer",
            Self::EmptyReplicaVotes => "empty-replica-votes",
        }
    }

    /// Whether comparing replicas would make up for the mistake: it must be found where they are
    /// not compared.
    pub(crate) const fn is_made_up_for_by_comparing(self) -> bool {
        !matches!(self, Self::TreeOutsideTheBatch | Self::ReadsFromIncompleteOwner | Self::OldOwnerAcknowledges)
            && !self.concerns_linearizability()
    }

    /// Whether it shows in the histories of the DynamoDB API.
    pub(crate) const fn concerns_linearizability(self) -> bool {
        matches!(self, Self::PlainPutBypassesSequencer | Self::EmptyReplicaVotes)
    }

    /// Whether it shows in what is restored.
    pub(crate) const fn concerns_backups(self) -> bool {
        matches!(self, Self::InstantOfEachNode | Self::PartitionsNotArchived)
    }

    /// Whether it shows where partitions move.
    pub(crate) const fn concerns_moves(self) -> bool {
        matches!(self, Self::ReadsFromIncompleteOwner | Self::OldOwnerAcknowledges)
    }

    /// What it does to what nodes send each other.
    pub(crate) fn forger(self) -> Option<Forger> {
        match self {
            Self::ReadRepairWithoutMerge => Some(Forger::Repair),
            Self::OldOwnerAcknowledges => Some(Forger::Epoch),
            Self::OutrankedIsAcknowledged => Some(Forger::Insistence),
            Self::FutureIsRefused => Some(Forger::Future(Instant::now())),
            _ => None,
        }
    }
}
