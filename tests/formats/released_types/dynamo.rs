//! The released types of replication that requests and replies contain.

use std::ops::Bound;

use bytes::Bytes;
use slipring::dynamo::key_range::KeyRange;
use slipring::dynamo::node_id::NodeId;
use slipring::dynamo::replicas::copies::QuorumError;
use slipring::dynamo::ring::PartitionId;
use slipring::dynamo::ring::preference_list::Role;
use slipring::dynamo::versions::context::ContextError;
use slipring::dynamo::versions::hlc::{HlcTime, TooFarAhead};
use slipring::dynamo::versions::siblings::Version;
use slipring::dynamo::versions::version::{Dot, ReplicaId};

structs! {
    KeyRange { prefix: Bytes, from: Bound<Bytes>, to: Bound<Bytes>, descends: bool }
    PartitionId(u32)
    TooFarAhead { ahead_ms: u64, max_skew_ms: u64 }
    Version { dot: Dot, value: Option<Bytes>, expires_at_ms: Option<u64>, tenure: u64 }
    Dot { replica: ReplicaId, time: HlcTime }
    ReplicaId { directory: u64, epoch: u64 }
}

enums! {
    QuorumError { NoCopies, ReadOutOfRange { r: u8, n: u8 }, WriteOutOfRange { w: u8, n: u8 } }
    Role { Primary, Fallback { for_node: NodeId } }
    ContextError { Malformed, NewerVersion { found: u8 }, AnotherKey }
}
