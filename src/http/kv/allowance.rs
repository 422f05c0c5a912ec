//! The memory of one request of the KV API.

use std::cell::Cell;

use slipring_item::footprint::{Footprint, NODE_BYTES};
use slipring_memory::{Demand, ITEM_RESERVE, Memory, PAGE_RESERVE, Permit, Shortage, Tenant, Work};

use super::failure::KvError;
use crate::request_scope::waiting_for_memory;
use crate::running::Running;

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

    /// Admits a write whose body has this size.
    pub(super) async fn admit_write(&self, values: usize, body_bytes: usize) -> Result<Running, KvError> {
        self.admit(Demand { values, reply: ITEM_RESERVE, work: Some(Work::write(1, body_bytes)) }).await
    }

    pub(super) async fn admit_get(&self) -> Result<Running, KvError> {
        self.admit(Demand { values: 0, reply: ITEM_RESERVE, work: Some(Work::read(1)) }).await
    }

    pub(super) async fn admit_page(&self) -> Result<Running, KvError> {
        self.admit(Demand { values: 0, reply: PAGE_RESERVE, work: Some(Work::page()) }).await
    }

    async fn admit(&self, demand: Demand) -> Result<Running, KvError> {
        let mut grant = match waiting_for_memory(self.memory.admit(self.tenant, demand)).await {
            Ok(grant) => grant,
            Err(Shortage::Busy(limit)) => return Err(KvError::Overloaded(limit)),
            Err(too_large) => return Err(KvError::ItemTooLarge { reason: too_large.to_string() }),
        };
        let running = Running::take_from(&mut grant, self.memory);
        self.reply.set(grant.reply);
        Ok(running)
    }

    /// Takes the permit for the reply. A long poll drops it between its reads.
    pub(super) fn take(&self) -> Option<Permit> {
        self.reply.take()
    }
}
