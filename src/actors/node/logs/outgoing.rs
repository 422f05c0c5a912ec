//! Collects the steps of all logs for each peer, so that they travel as one message.
//!
//! News that no request waits for does not go out by itself. It travels with the peer's next
//! message, and so shares that peer's next sync too, or else it goes out at the next tick.

use std::collections::BTreeMap;

use slipring_dynamo::leaders::leader::Urgency;
use slipring_dynamo::node_id::NodeId;
use slipring_messages::leaders::StepPartitionLog;

use super::effect::{Effect, Sent};

/// The steps that have not been sent yet. Those for one peer keep their order.
#[derive(Default)]
pub(super) struct Outgoing(BTreeMap<NodeId, Message>);

#[derive(Default)]
struct Message {
    receipts: Vec<Sent>,
    steps: Vec<StepPartitionLog>,
    is_due: bool,
}

impl Outgoing {
    pub(super) fn add(&mut self, peer: &NodeId, receipt: Sent, step: StepPartitionLog, urgency: Urgency) {
        let message = self.0.entry(peer.clone()).or_default();
        message.receipts.push(receipt);
        message.steps.push(step);
        message.is_due |= urgency == Urgency::Now;
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Makes all messages due.
    pub(super) fn tick(&mut self) {
        self.0.values_mut().for_each(|message| message.is_due = true);
    }

    pub(super) fn take_due(&mut self) -> impl Iterator<Item = Effect> {
        let due = self.0.extract_if(.., |_, message| message.is_due);
        due.map(|(peer, Message { receipts, steps, .. })| Effect::Send { peer, receipts, steps })
    }
}
