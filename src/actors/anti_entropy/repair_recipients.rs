//! Where anti-entropy's messages about one replica go: a `Node` of this process or a `Peer`.

use actix::dev::ToEnvelope;
use actix::{Actor, Addr, Handler, Recipient};
use slipring_messages::hints::HintedPartitions;
use slipring_messages::repair::{DistrustTree, ListBuckets, ReadLeaves, ReadPage, ReadRoot, ReadTableDigests};
use slipring_messages::replica::{ReadReplica, WriteReplica};
use slipring_messages::together::Together;

/// The recipients of one replica's anti-entropy messages.
#[derive(Clone)]
pub struct RepairRecipients {
    /// Returns the root digest of a partition.
    pub root: Recipient<Together<ReadRoot>>,
    /// Returns the leaf digests of a partition.
    pub leaves: Recipient<Together<ReadLeaves>>,
    /// Returns the digests of a partition's tables.
    pub tables: Recipient<Together<ReadTableDigests>>,
    /// Lists the keys under some leaves, with their digests.
    pub list: Recipient<Together<ListBuckets>>,
    /// Returns the next stored records.
    pub page: Recipient<Together<ReadPage>>,
    /// Marks a tree as not matching its records.
    pub distrust: Recipient<Together<DistrustTree>>,
    pub read: Recipient<Together<ReadReplica>>,
    pub write: Recipient<Together<WriteReplica>>,
}

impl RepairRecipients {
    /// The recipients of an actor that takes all of these messages.
    pub fn of<A>(address: &Addr<A>) -> Self
    where
        A: Actor
            + Handler<Together<ReadRoot>>
            + Handler<Together<ReadLeaves>>
            + Handler<Together<ReadTableDigests>>
            + Handler<Together<ListBuckets>>
            + Handler<Together<ReadPage>>
            + Handler<Together<DistrustTree>>
            + Handler<Together<ReadReplica>>
            + Handler<Together<WriteReplica>>,
        A::Context: ToEnvelope<A, Together<ReadRoot>>
            + ToEnvelope<A, Together<ReadLeaves>>
            + ToEnvelope<A, Together<ReadTableDigests>>
            + ToEnvelope<A, Together<ListBuckets>>
            + ToEnvelope<A, Together<ReadPage>>
            + ToEnvelope<A, Together<DistrustTree>>
            + ToEnvelope<A, Together<ReadReplica>>
            + ToEnvelope<A, Together<WriteReplica>>,
    {
        Self {
            root: address.clone().recipient(),
            leaves: address.clone().recipient(),
            tables: address.clone().recipient(),
            list: address.clone().recipient(),
            page: address.clone().recipient(),
            distrust: address.clone().recipient(),
            read: address.clone().recipient(),
            write: address.clone().recipient(),
        }
    }
}

/// The recipients of another member's anti-entropy messages.
#[derive(Clone)]
pub struct RepairPeer {
    pub replica: RepairRecipients,
    /// Reports the partitions that the member keeps hints for.
    pub hints: Recipient<Together<HintedPartitions>>,
}

impl RepairPeer {
    /// The recipients of a link.
    pub fn of<A>(address: &Addr<A>) -> Self
    where
        A: Actor
            + Handler<Together<ReadRoot>>
            + Handler<Together<ReadLeaves>>
            + Handler<Together<ReadTableDigests>>
            + Handler<Together<ListBuckets>>
            + Handler<Together<ReadPage>>
            + Handler<Together<DistrustTree>>
            + Handler<Together<ReadReplica>>
            + Handler<Together<WriteReplica>>
            + Handler<Together<HintedPartitions>>,
        A::Context: ToEnvelope<A, Together<ReadRoot>>
            + ToEnvelope<A, Together<ReadLeaves>>
            + ToEnvelope<A, Together<ReadTableDigests>>
            + ToEnvelope<A, Together<ListBuckets>>
            + ToEnvelope<A, Together<ReadPage>>
            + ToEnvelope<A, Together<DistrustTree>>
            + ToEnvelope<A, Together<ReadReplica>>
            + ToEnvelope<A, Together<WriteReplica>>
            + ToEnvelope<A, Together<HintedPartitions>>,
    {
        Self { replica: RepairRecipients::of(address), hints: address.clone().recipient() }
    }
}
