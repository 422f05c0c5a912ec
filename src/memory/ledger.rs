//! Decides who may take bytes from a pool. Each tenant has its own queue, and the one that holds
//! least goes first.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::dynamo::fair_share::is_within_share;

/// While a tenant that holds nothing waits, each other one may hold only this part of the pool.
/// Otherwise a stream of small requests would keep a large one out.
const CONTENDED_PART: usize = 8;

/// One of those who share a pool, such as an access key on one table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Tenant(u64);

impl Tenant {
    pub(crate) fn of(who: &str, what: &str) -> Self {
        Self(xxh3_64_with_seed(what.as_bytes(), xxh3_64(who.as_bytes())))
    }
}

/// `W` is what a waiting request leaves here, and gets back with its bytes.
#[derive(Debug)]
pub(super) struct Ledger<W> {
    capacity: usize,
    used: usize,
    held: BTreeMap<Tenant, usize>,
    /// The waiting requests by their tickets. No queue is empty.
    queues: BTreeMap<Tenant, BTreeMap<u64, (usize, W)>>,
    last_ticket: u64,
}

impl<W> Ledger<W> {
    pub(super) fn new(capacity: usize) -> Self {
        Self { capacity, used: 0, held: BTreeMap::new(), queues: BTreeMap::new(), last_ticket: 0 }
    }

    pub(super) fn used(&self) -> usize {
        self.used
    }

    pub(super) fn has_waiters(&self) -> bool {
        !self.queues.is_empty()
    }

    fn held_by(&self, tenant: Tenant) -> usize {
        self.held.get(&tenant).copied().unwrap_or(0)
    }

    fn fits(&self, tenant: Tenant, bytes: usize, is_contended: bool) -> bool {
        let held = self.held_by(tenant);
        if is_contended && held + bytes > self.capacity / CONTENDED_PART {
            return false;
        }
        is_within_share(held, bytes, self.capacity.saturating_sub(self.used))
    }

    /// Takes the bytes if they fit, and if no earlier request of the tenant waits.
    pub(super) fn try_take(&mut self, tenant: Tenant, bytes: usize) -> bool {
        let is_contended = self.queues.keys().any(|other| self.held_by(*other) == 0);
        let fits = !self.queues.contains_key(&tenant) && self.fits(tenant, bytes, is_contended);
        if fits {
            self.charge(tenant, bytes);
        }
        fits
    }

    /// Counts bytes whether or not they fit.
    pub(super) fn charge(&mut self, tenant: Tenant, bytes: usize) {
        self.used += bytes;
        *self.held.entry(tenant).or_default() += bytes;
    }

    pub(super) fn release(&mut self, tenant: Tenant, bytes: usize) {
        self.used -= bytes;
        if let Entry::Occupied(mut held) = self.held.entry(tenant) {
            *held.get_mut() -= bytes;
            if *held.get() == 0 {
                held.remove();
            }
        }
    }

    /// Queues a request, and returns its ticket.
    pub(super) fn enqueue(&mut self, tenant: Tenant, bytes: usize, waiter: W) -> u64 {
        self.last_ticket += 1;
        self.queues.entry(tenant).or_default().insert(self.last_ticket, (bytes, waiter));
        self.last_ticket
    }

    /// Removes a request from its queue. Returns `None` if it has already got its bytes.
    pub(super) fn withdraw(&mut self, tenant: Tenant, ticket: u64) -> Option<W> {
        let queue = self.queues.get_mut(&tenant)?;
        let (_, waiter) = queue.remove(&ticket)?;
        if queue.is_empty() {
            self.queues.remove(&tenant);
        }
        Some(waiter)
    }

    /// Gives the next waiting request its bytes, if any fits.
    pub(super) fn serve_next(&mut self) -> Option<W> {
        let mut heads = Vec::new();
        for (tenant, queue) in &self.queues {
            let (ticket, (bytes, _)) = queue.first_key_value().expect("no queue is empty");
            heads.push((self.held_by(*tenant), *ticket, *tenant, *bytes));
        }
        heads.sort_unstable();
        let mut is_contended = false;
        for (held, ticket, tenant, bytes) in heads {
            if self.fits(tenant, bytes, is_contended) {
                self.charge(tenant, bytes);
                return self.withdraw(tenant, ticket);
            }
            is_contended |= held == 0;
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use proptest::prelude::*;

    use super::*;

    const BUSY: Tenant = Tenant(1);
    const QUIET: Tenant = Tenant(2);

    proptest! {
        #[test]
        fn every_request_is_served_in_order_and_within_the_capacity(
            requests in prop::collection::vec((0..4_u64, 1..=750_usize), 1..60),
        ) {
            let mut ledger = Ledger::new(1_000);
            let mut running = VecDeque::new();
            for (number, &(tenant, bytes)) in requests.iter().enumerate() {
                if ledger.try_take(Tenant(tenant), bytes) {
                    running.push_back(number);
                } else {
                    ledger.enqueue(Tenant(tenant), bytes, number);
                }
            }
            let mut last_served = BTreeMap::new();
            while let Some(number) = running.pop_front() {
                let (tenant, bytes) = requests[number];
                prop_assert!(ledger.used() <= 1_000);
                prop_assert!(last_served.insert(tenant, number) < Some(number));
                ledger.release(Tenant(tenant), bytes);
                running.extend(std::iter::from_fn(|| ledger.serve_next()));
            }
            prop_assert!(!ledger.has_waiters() && ledger.held.is_empty());
        }
    }

    #[test]
    fn a_busy_tenant_leaves_room_for_a_quiet_one() {
        let mut ledger = Ledger::new(1_000);
        while ledger.try_take(BUSY, 10) {}
        ledger.enqueue(BUSY, 10, ());
        assert_eq!(ledger.used(), 750);
        assert!(ledger.try_take(QUIET, 200));
    }

    #[test]
    fn small_requests_do_not_starve_a_large_one() {
        let mut ledger = Ledger::new(1_000);
        while ledger.try_take(BUSY, 10) {}
        ledger.enqueue(QUIET, 750, QUIET);
        let mut served = Vec::new();
        for _ in 0..50 {
            ledger.enqueue(BUSY, 10, BUSY);
            ledger.release(BUSY, 10);
            served.extend(ledger.serve_next());
        }
        assert_eq!(served, [QUIET]);
    }
}
