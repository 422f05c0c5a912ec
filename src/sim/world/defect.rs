//! Deliberate bugs that are injected into a simulated cluster to test that the simulator finds
//! them.
//!
//! None of them is a switch in the database's code. Each is injected at a seam that the simulation
//! replaces anyway: the disk, the network, the configuration or the identity of a process.

use tokio::time::Instant;

use super::frames::Forger;

/// A deliberate bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Defect {
    /// A write is acknowledged before it is synced.
    AcknowledgedBeforeSync,
    /// The generation is not durable, so a data directory mints under the same id after every
    /// restart.
    EpochNotDurable,
    /// A hint is deleted when it is read for handoff, before its target has acknowledged it.
    HintGoneBeforeItsAcknowledgement,
    /// A tombstone is dropped at a certain age, even if a replica still holds the deleted value.
    TombstoneDroppedByAge,
    /// Read repair writes the newest value, and not the merge of all.
    ReadRepairWithoutMerge,
    /// The ceiling of the hybrid logical clock does not survive a restart.
    ClockNotPersisted,
    /// Fallbacks count toward W although the quorum is strict.
    FallbacksCountInStrictMode,
    /// Merkle trees are written in a separate batch, after the records that they cover.
    TreeOutsideTheBatch,
    /// A node that takes over a partition counts as a complete replica of it at once: reads are
    /// answered by nodes that have not fetched it.
    ReadsFromIncompleteOwner,
    /// Replicas do not refuse requests with an old ring epoch. So an old owner acknowledges writes
    /// that the new owners never receive.
    OldOwnerAcknowledges,
    /// In a last-write-wins table, a replica accepts a write that loses against its stored version.
    /// The write is acknowledged, but no client sees it.
    OutrankedIsAcknowledged,
    /// Replicas refuse timestamps that are ahead of their own clock. After a clock error, items
    /// stay blocked until that time is reached.
    FutureIsRefused,
    /// A disk that was full once refuses writes for as long as its process lives.
    FullForGood,
    /// Index entries are written in a separate batch, after their records.
    IndexOutsideTheBatch,
    /// Nodes take no snapshot for a backup. Each partition is read live, so the partitions are from
    /// different instants.
    InstantOfEachNode,
    /// The change logs omit every second partition, so those partitions lag behind in an archive.
    PartitionsNotArchived,
    /// A `PutItem` without a condition goes straight to the replicas, so the sequencer can
    /// overwrite it with a change that it decided before.
    PlainPutBypassesSequencer,
    /// A node that has lost its disk counts in read quorums before it is filled again.
    EmptyReplicaVotes,
    /// Replicas of a leader table answer consistent reads although their logs hold a newer write.
    ReadWithoutConfirmation,
    /// A restart loses the promised ballots, so a leader can take over with a used or lower one.
    PromiseNotDurable,
    /// Log entries are acknowledged before they are synced.
    FollowerAcknowledgesBeforeItsDisk,
    /// A deposed leader counts the replicas that refuse its old ballot as copies of its entries.
    OldBallotCounted,
    /// A new leader feeds its predecessor's entries under its own ballot, so the stream takes them
    /// again.
    FeedRepeatsAfterFailover,
    /// When a growth is cancelled, the remaining replica counts as complete without copying.
    SurvivorDoesNotCopy,
    /// `TransactGetItems` takes an item for unchanged if it is absent in two reads.
    TransactGetIgnoresTombstones,
    /// Leaders are judged only by the links of the node that leads the metadata log.
    CutOffLeaderStays,
    /// A restored node keeps its vote on the metadata, so two of them outvote an intact one.
    RestoredNodeVotes,
    /// Restored nodes begin no timeline, so an archive mixes the undone writes with the new ones.
    ArchiveKeepsUndoneWrites,
    /// A follower learns the fate of its entries only over its own link to the leader.
    FollowerAsksOnlyItsLeader,
    /// A request has only a timeout, which begins when it arrives.
    RequestsLoseTheirDeadlines,
    /// `TransactGetItems` looks each transaction up once, and sees an effect without its cause.
    TransactGetLooksUpOnce,
}

impl Defect {
    pub const ALL: [Self; 31] = [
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
        Self::ReadWithoutConfirmation,
        Self::PromiseNotDurable,
        Self::FollowerAcknowledgesBeforeItsDisk,
        Self::OldBallotCounted,
        Self::FeedRepeatsAfterFailover,
        Self::SurvivorDoesNotCopy,
        Self::TransactGetIgnoresTombstones,
        Self::CutOffLeaderStays,
        Self::RestoredNodeVotes,
        Self::ArchiveKeepsUndoneWrites,
        Self::FollowerAsksOnlyItsLeader,
        Self::RequestsLoseTheirDeadlines,
        Self::TransactGetLooksUpOnce,
    ];

    /// Returns the defect's name on the command line.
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
            Self::ReadWithoutConfirmation => "read-without-confirmation",
            Self::PromiseNotDurable => "promise-not-durable",
            Self::FollowerAcknowledgesBeforeItsDisk => "follower-acknowledges-before-its-disk",
            Self::OldBallotCounted => "old-ballot-counted",
            Self::FeedRepeatsAfterFailover => "feed-repeats-after-failover",
            Self::SurvivorDoesNotCopy => "survivor-does-not-copy",
            Self::TransactGetIgnoresTombstones => "transact-get-ignores-tombstones",
            Self::CutOffLeaderStays => "cut-off-leader-stays",
            Self::RestoredNodeVotes => "restored-node-votes",
            Self::ArchiveKeepsUndoneWrites => "archive-keeps-undone-writes",
            Self::FollowerAsksOnlyItsLeader => "follower-asks-only-its-leader",
            Self::RequestsLoseTheirDeadlines => "requests-lose-their-deadlines",
            Self::TransactGetLooksUpOnce => "transact-get-looks-up-once",
        }
    }

    /// Whether anti-entropy would mask the defect, so that it must be turned off to find it.
    pub(crate) const fn is_masked_by_anti_entropy(self) -> bool {
        !matches!(self, Self::TreeOutsideTheBatch | Self::ReadsFromIncompleteOwner | Self::OldOwnerAcknowledges)
            && !self.concerns_linearizability()
    }

    /// Whether the defect shows in the histories of the DynamoDB API.
    pub(crate) const fn concerns_linearizability(self) -> bool {
        matches!(self, Self::PlainPutBypassesSequencer | Self::EmptyReplicaVotes) || self.concerns_leaders()
    }

    /// Whether the defect shows on leader tables.
    pub(crate) const fn concerns_leaders(self) -> bool {
        matches!(
            self,
            Self::ReadWithoutConfirmation
                | Self::PromiseNotDurable
                | Self::FollowerAcknowledgesBeforeItsDisk
                | Self::OldBallotCounted
                | Self::FeedRepeatsAfterFailover
                | Self::RequestsLoseTheirDeadlines
                | Self::TransactGetLooksUpOnce
        )
    }

    /// Whether the defect shows in runs with an operator.
    pub(crate) const fn concerns_operator(self) -> bool {
        matches!(
            self,
            Self::SurvivorDoesNotCopy
                | Self::TransactGetIgnoresTombstones
                | Self::CutOffLeaderStays
                | Self::FollowerAsksOnlyItsLeader
        ) || self.loses_restored_mark()
    }

    /// Whether a disk forgets that it was restored, except that it is refilled.
    pub(crate) const fn loses_restored_mark(self) -> bool {
        matches!(self, Self::RestoredNodeVotes | Self::ArchiveKeepsUndoneWrites)
    }

    /// Whether the defect shows in restored data.
    pub(crate) const fn concerns_backups(self) -> bool {
        matches!(self, Self::InstantOfEachNode | Self::PartitionsNotArchived)
    }

    /// Whether the defect shows when partitions move.
    pub(crate) const fn concerns_moves(self) -> bool {
        matches!(self, Self::ReadsFromIncompleteOwner | Self::OldOwnerAcknowledges)
    }

    /// Returns how the defect alters the frames between nodes, if it does.
    pub(crate) fn forger(self) -> Option<Forger> {
        match self {
            Self::ReadRepairWithoutMerge => Some(Forger::Repair),
            Self::OldOwnerAcknowledges => Some(Forger::Epoch),
            Self::OutrankedIsAcknowledged => Some(Forger::Insistence),
            Self::FutureIsRefused => Some(Forger::Future(Instant::now())),
            Self::ReadWithoutConfirmation => Some(Forger::Impatience),
            Self::OldBallotCounted => Some(Forger::Refusal),
            Self::FeedRepeatsAfterFailover => Some(Forger::Feed),
            Self::CutOffLeaderStays => Some(Forger::Links),
            Self::ArchiveKeepsUndoneWrites => Some(Forger::Losses),
            Self::FollowerAsksOnlyItsLeader => Some(Forger::Inquiries),
            Self::RequestsLoseTheirDeadlines => Some(Forger::Deadlines),
            _ => None,
        }
    }
}
