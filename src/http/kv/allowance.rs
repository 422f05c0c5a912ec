//! The memory of one request of the KV API.

use std::cell::Cell;

use slipring_item::footprint::{Footprint, NODE_BYTES};
use slipring_memory::{Demand, ITEM_RESERVE, Memory, Permit, Shortage, Tenant};

use super::failure::KvError;
use crate::request_scope::waiting_for_memory;

pub(super) struct Allowance<'a> {
    memory: &'a Memory,
    tenant: Tenant,
    reply: Cell<Option<Permit>>,
}

impl<'a> Allowance<'a> {
    pub(super) fn new(memory: &'a Memory, tenant: Tenant) -> Self {
        Self { memory, tenant, reply: Cell::new(None) }
    }

    /// Returns the memory that a body takes while it is parsed and written.
    pub(super) fn values_of(body: &[u8]) -> usize {
        let tree = Footprint::of_json(body, NODE_BYTES);
        tree.in_flight() + tree.structure / 2
    }

    /// Admits a write, and returns the permit for its values.
    pub(super) async fn admit_write(&self, values: usize) -> Result<Option<Permit>, KvError> {
        let admitted = self.memory.admit(self.tenant, Demand { values, reply: ITEM_RESERVE });
        let grant = match waiting_for_memory(admitted).await {
            Ok(grant) => grant,
            Err(Shortage::Busy(limit)) => return Err(KvError::Overloaded(limit)),
            Err(too_large) => return Err(KvError::ItemTooLarge { reason: too_large.to_string() }),
        };
        self.reply.set(grant.reply);
        Ok(grant.values)
    }

    /// Reserves the memory for a read.
    pub(super) async fn reserve(&self, bytes: usize) -> Result<(), KvError> {
        let taken = self.memory.replies.take(self.tenant, bytes);
        let permit = waiting_for_memory(taken).await.map_err(KvError::Overloaded)?;
        self.reply.set(Some(permit));
        Ok(())
    }

    /// Takes the permit for the reply. A long poll drops it between its reads.
    pub(super) fn take(&self) -> Option<Permit> {
        self.reply.take()
    }
}
