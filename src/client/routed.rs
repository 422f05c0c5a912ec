//! The requests that have a key, and what a router needs to know about them.

use std::time::Duration;

use slipring_dynamo::ring::PartitionId;
use slipring_messages::client::{Delete, Get, GetError, Put, PutError, WriteOutcome};
use slipring_messages::modify::{Modify, ModifyError};
use slipring_util::calendar::millis_u32;
use slipring_wire::operation::BridgeRequest;

use super::attempts::Effect;
use super::route_map::RouteMap;

/// A request that is routed by its key.
pub(super) trait Routed: BridgeRequest<Error: std::error::Error> {
    /// Whether the request is safe to retry.
    const EFFECT: Effect;

    /// Whether the error says that the node reached no replica and applied nothing. That node may
    /// be leaving or cut off, so another one may succeed.
    fn reached_no_replica(error: &Self::Error) -> bool;

    /// Returns the key's partition, or `None` if the table is unknown or the key is invalid.
    fn partition(&self, map: &RouteMap) -> Option<PartitionId>;

    /// The request's timeout field.
    fn timeout_ms(&mut self) -> &mut Option<u32>;

    /// Returns the request's own timeout, capped at `most`.
    fn bound(&mut self, most: Duration) -> Duration {
        self.timeout_ms().map_or(most, |own| most.min(Duration::from_millis(own.into())))
    }

    /// Sets the time after which the node gives up and reports the outcome.
    fn give_up_after(&mut self, left: Duration) {
        *self.timeout_ms() = Some(millis_u32(left).max(1));
    }
}

fn wrote_nowhere(error: &PutError) -> bool {
    matches!(error, PutError::QuorumNotReached { got: 0, outcome: WriteOutcome::NotApplied, .. })
}

impl Routed for Get {
    const EFFECT: Effect = Effect::Reads;

    fn reached_no_replica(error: &GetError) -> bool {
        matches!(error, GetError::QuorumNotReached { got: 0, .. })
    }

    fn partition(&self, map: &RouteMap) -> Option<PartitionId> {
        map.partition_of_key(&self.key)
    }

    fn timeout_ms(&mut self) -> &mut Option<u32> {
        &mut self.timeout_ms
    }
}

impl Routed for Put {
    const EFFECT: Effect = Effect::Writes;

    fn reached_no_replica(error: &PutError) -> bool {
        wrote_nowhere(error)
    }

    fn partition(&self, map: &RouteMap) -> Option<PartitionId> {
        map.partition_of_item(&self.table, &self.item)
    }

    fn timeout_ms(&mut self) -> &mut Option<u32> {
        &mut self.timeout_ms
    }
}

impl Routed for Delete {
    const EFFECT: Effect = Effect::Writes;

    fn reached_no_replica(error: &PutError) -> bool {
        wrote_nowhere(error)
    }

    fn partition(&self, map: &RouteMap) -> Option<PartitionId> {
        map.partition_of_key(&self.key)
    }

    fn timeout_ms(&mut self) -> &mut Option<u32> {
        &mut self.timeout_ms
    }
}

impl Routed for Modify {
    const EFFECT: Effect = Effect::Writes;

    fn reached_no_replica(error: &ModifyError) -> bool {
        match error {
            ModifyError::Read(error) => Get::reached_no_replica(error),
            ModifyError::Write(error) => wrote_nowhere(error),
            _ => false,
        }
    }

    fn partition(&self, map: &RouteMap) -> Option<PartitionId> {
        map.partition_of_key(&self.key)
    }

    fn timeout_ms(&mut self) -> &mut Option<u32> {
        &mut self.timeout_ms
    }
}
