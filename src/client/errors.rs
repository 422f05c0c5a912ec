//! What can go wrong between a client and a node.

use std::io;

use slipring_dynamo::node_id::NodeId;
use slipring_messages::admin::AdminError;
use slipring_messages::client::{PutError, WriteOutcome};
use slipring_wire::handshake::HandshakeError;
use thiserror::Error;

use super::route_map::RouteMapError;

/// Why connecting failed. No request was sent.
#[derive(Debug, Error)]
pub enum ConnectError {
    /// There is no listener, or the network does not lead there.
    #[error("cannot connect to {address}: {source} (is the node running?)")]
    Unreachable {
        /// The address that was dialled.
        address: String,
        /// The error from the operating system.
        source: io::Error,
    },
    /// There is a listener, and the handshake did not succeed.
    #[error("{address}: {source}")]
    Handshake {
        /// The address that was dialled.
        address: String,
        /// Why the handshake failed.
        source: HandshakeError,
    },
    /// The node did not reply in time.
    #[error("{address} did not answer within {timeout_ms} ms")]
    TimedOut {
        /// The address that was dialled.
        address: String,
        /// The timeout that expired.
        timeout_ms: u64,
    },
}

/// Why a request on one connection failed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum CallError<E> {
    /// The node returned an error, which says what became of the request.
    #[error(transparent)]
    Refused(E),
    /// The connection was lost before the answer came: a write may or may not have been done.
    #[error("the connection was lost before the answer came; a write may or may not have been done")]
    ConnectionLost,
    /// No answer came in time: a write may or may not have been done.
    #[error("no answer within {timeout_ms} ms; a write may or may not have been done")]
    TimedOut {
        /// The timeout that expired.
        timeout_ms: u64,
    },
    /// The answer is too large for a frame, or this version does not understand it. A write may or
    /// may not have been done.
    #[error("the answer cannot be read: {reason}")]
    BadAnswer {
        /// The message from the node or the decoder.
        reason: String,
    },
    /// The message is too long for a frame: nothing was sent.
    #[error("nothing was sent: {reason}")]
    NotSent {
        /// A message that names the exceeded limit.
        reason: String,
    },
}

/// Why the route map could not be fetched from a node. Nothing was changed.
#[derive(Debug, Error)]
pub enum LearnError {
    /// Connecting to the node failed.
    #[error(transparent)]
    Connect(#[from] ConnectError),
    /// A request to the node failed.
    #[error("{address}: {source}")]
    NoAnswer {
        /// The node's address.
        address: String,
        /// Why the request failed.
        source: CallError<AdminError>,
    },
    /// The node's replies are inconsistent with each other.
    #[error("{address}: {source}")]
    NoMap {
        /// The node's address.
        address: String,
        /// The inconsistency.
        source: RouteMapError,
    },
}

/// Why a router could not be created. No request has been sent.
#[derive(Debug, Error)]
pub enum RouterError {
    /// The list of seeds is empty. Give the bridge address of at least one member.
    #[error("a router needs at least one seed address")]
    NoSeeds,
    /// No seed returned a route map.
    #[error("could not fetch the ring from any seed: {}", listed(errors))]
    NoSeedAnswers {
        /// The error of each seed, in the order of the seeds.
        errors: Vec<LearnError>,
    },
}

fn listed(errors: &[LearnError]) -> String {
    errors.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ")
}

/// Why a routed request failed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum RouteError<E> {
    /// A node returned an error, which says what became of the request.
    #[error(transparent)]
    Refused(E),
    /// Nothing was sent, because no eligible member is connected. The router keeps reconnecting, so
    /// try again later.
    #[error("nothing was sent: none of the {members} members is connected{}", because(last))]
    NobodyConnected {
        /// How many members there are.
        members: usize,
        /// The connection error of one member, if known.
        last: Option<String>,
    },
    /// The message is too long for a frame: nothing was sent.
    #[error("nothing was sent: {reason}")]
    NotSent {
        /// A message that names the exceeded limit.
        reason: String,
    },
    /// The request was sent and no reply came. A write may have been applied, or may still be, so
    /// read before you write again. For a read, no node, time or retry budget was left.
    #[error("no reply from {node}: {reason}")]
    Unanswered {
        /// The node that was asked last.
        node: NodeId,
        /// A message that describes the lost connection or the timeout.
        reason: String,
    },
}

fn because(last: &Option<String>) -> String {
    last.as_ref().map(|last| format!(" ({last})")).unwrap_or_default()
}

impl RouteError<PutError> {
    /// Returns whether the put or delete may have been applied.
    pub fn outcome(&self) -> WriteOutcome {
        match self {
            Self::Refused(PutError::QuorumNotReached { outcome, .. }) => *outcome,
            Self::Refused(_) | Self::NobodyConnected { .. } | Self::NotSent { .. } => WriteOutcome::NotApplied,
            Self::Unanswered { .. } => WriteOutcome::Unknown,
        }
    }
}
