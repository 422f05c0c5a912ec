//! Decides who may take bytes from a pool. Access keys share it first, and each key's tenants share
//! that key's part. Each tenant has its own queue, and the one that holds least goes first.

use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use slipring_dynamo::fair_share::{is_within_share, room};
use xxhash_rust::xxh3::xxh3_64;

use super::lanes::{Lane, Lanes};

/// While a tenant that holds nothing waits, each other one may hold only this part of the pool.
/// Otherwise a stream of small requests would keep a large one out.
const CONTENDED_PART: usize = 8;

/// A key is modest if it holds less than this part of what is in use.
const MODEST_PART: usize = 8;

/// One of those who share a pool, such as an access key on one table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Tenant {
    /// Stands for the access key, if the node has several.
    key: Option<u64>,
    who: u64,
    pub(super) lane: Lane,
}

impl Tenant {
    pub fn of(who: &str, what: &str) -> Self {
        let lane = Lane { table: xxh3_64(what.as_bytes()), is_large: false };
        Self { key: None, who: xxh3_64(who.as_bytes()), lane }
    }

    /// A node's only key has the whole pool for its tenants.
    pub fn of_key(key: &str, keys: usize, what: &str) -> Self {
        Self { key: (keys > 1).then(|| xxh3_64(key.as_bytes())), ..Self::of(key, what) }
    }

    pub fn key(self) -> Option<u64> {
        self.key
    }
}

/// How much of a pool busy tenants get.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Sharing {
    /// They leave room for the next one, because they may keep what they hold for long.
    LeavingRoom,
    /// They get all of it, and take turns. `lanes` keeps a part for the other tables.
    InTurns,
    /// Like `LeavingRoom`, but a tenant with any room may take any amount. So a large request waits
    /// no longer than a small one, however small the capacity gets. `lanes` limits the harm.
    Overdrawing,
}

/// The waiting requests of one tenant, by their tickets.
#[derive(Debug)]
struct Queue<W> {
    requests: BTreeMap<u64, (usize, W)>,
    /// The last ticket that was drawn when the tenant began to wait, or was last served.
    since: u64,
}

/// `W` is what a waiting request leaves here, and gets back with its bytes.
#[derive(Debug)]
pub(super) struct Ledger<W> {
    capacity: usize,
    sharing: Sharing,
    used: usize,
    held: BTreeMap<Tenant, usize>,
    held_by_keys: BTreeMap<u64, usize>,
    /// Empty if tenants leave room.
    lanes: Lanes,
    /// No queue is empty.
    queues: BTreeMap<Tenant, Queue<W>>,
    last_ticket: u64,
}

impl<W> Ledger<W> {
    pub(super) fn new(capacity: usize, sharing: Sharing) -> Self {
        let (held, held_by_keys, lanes, queues) = Default::default();
        Self { capacity, sharing, used: 0, held, held_by_keys, lanes, queues, last_ticket: 0 }
    }

    pub(super) fn used(&self) -> usize {
        self.used
    }

    pub(super) fn capacity(&self) -> usize {
        self.capacity
    }

    pub(super) fn set_capacity(&mut self, capacity: usize) {
        self.capacity = capacity;
    }

    pub(super) fn set_slow(&mut self, lane: Lane, is_slow: bool) {
        self.lanes.set_slow(lane, is_slow);
    }

    pub(super) fn has_waiters(&self) -> bool {
        !self.queues.is_empty()
    }

    fn held_by(&self, tenant: Tenant) -> usize {
        self.held.get(&tenant).copied().unwrap_or(0)
    }

    /// A tenant without a key stands alone.
    fn held_by_key_of(&self, tenant: Tenant) -> usize {
        let Some(key) = tenant.key else { return self.held_by(tenant) };
        self.held_by_keys.get(&key).copied().unwrap_or(0)
    }

    /// Whether the other keys hold far more than this tenant's.
    pub(super) fn is_modest(&self, tenant: Tenant) -> bool {
        self.held_by_key_of(tenant) < self.used / MODEST_PART
    }

    /// `starved` is a waiting tenant that holds nothing.
    fn fits(&self, tenant: Tenant, bytes: usize, starved: Option<Tenant>) -> bool {
        let free = self.capacity.saturating_sub(self.used);
        if self.sharing == Sharing::InTurns {
            return bytes <= free;
        }
        let (held, held_by_key) = (self.held_by(tenant), self.held_by_key_of(tenant));
        if self.sharing == Sharing::Overdrawing {
            // The other tenants of a key count half, so that one of them cannot keep out the rest.
            return room(usize::midpoint(held, held_by_key), free) > 0;
        }
        let contended = starved.map(|other| if other.key == tenant.key { held } else { held_by_key });
        if contended.is_some_and(|held| held + bytes > self.capacity / CONTENDED_PART) {
            return false;
        }
        is_within_share(held, bytes, if tenant.key.is_some() { room(held_by_key, free) } else { free })
    }

    /// Returns a test of whether a tenant may pass although it does not fit.
    fn has_part(&self) -> impl Fn(Tenant) -> bool {
        let parts = LazyCell::new(|| self.lanes.parts_of(self.capacity));
        move |tenant| self.sharing != Sharing::LeavingRoom && parts.have_room_for(tenant.lane)
    }

    /// Takes the bytes if they fit, and if no earlier request of the tenant waits.
    pub(super) fn try_take(&mut self, tenant: Tenant, bytes: usize) -> bool {
        let starved = self.queues.keys().copied().filter(|other| self.held_by(*other) == 0);
        let starved = starved.min_by_key(|other| self.held_by_key_of(*other));
        let fits = !self.queues.contains_key(&tenant) && (self.fits(tenant, bytes, starved) || self.has_part()(tenant));
        if fits {
            self.charge(tenant, bytes);
        }
        fits
    }

    /// Counts bytes whether or not they fit.
    pub(super) fn charge(&mut self, tenant: Tenant, bytes: usize) {
        self.used += bytes;
        *self.held.entry(tenant).or_default() += bytes;
        if let Some(key) = tenant.key {
            *self.held_by_keys.entry(key).or_default() += bytes;
        }
        if self.sharing != Sharing::LeavingRoom {
            *self.lanes.held.entry(tenant.lane).or_default() += bytes;
        }
    }

    pub(super) fn release(&mut self, tenant: Tenant, bytes: usize) {
        self.used -= bytes;
        subtract(self.held.entry(tenant), bytes);
        subtract(self.lanes.held.entry(tenant.lane), bytes);
        if let Some(key) = tenant.key {
            subtract(self.held_by_keys.entry(key), bytes);
        }
    }

    /// Queues a request, and returns its ticket.
    pub(super) fn enqueue(&mut self, tenant: Tenant, bytes: usize, waiter: W) -> u64 {
        self.last_ticket += 1;
        let queue = self.queues.entry(tenant).or_insert(Queue { requests: BTreeMap::new(), since: self.last_ticket });
        queue.requests.insert(self.last_ticket, (bytes, waiter));
        self.last_ticket
    }

    /// Removes a request from its queue. Returns `None` if it has already got its bytes.
    pub(super) fn withdraw(&mut self, tenant: Tenant, ticket: u64) -> Option<W> {
        let queue = self.queues.get_mut(&tenant)?;
        let (_, waiter) = queue.requests.remove(&ticket)?;
        if queue.requests.is_empty() {
            self.queues.remove(&tenant);
        }
        Some(waiter)
    }

    /// Returns the tenant, the ticket and the bytes of the next waiting request that fits.
    fn next(&self) -> Option<(Tenant, u64, usize)> {
        let mut heads = Vec::new();
        for (&tenant, queue) in &self.queues {
            let (&ticket, &(bytes, _)) = queue.requests.first_key_value().expect("no queue is empty");
            let rank = (self.held_by_key_of(tenant), self.held_by(tenant), queue.since);
            heads.push((rank, tenant, ticket, bytes));
        }
        heads.sort_unstable();
        let (has_part, mut starved) = (self.has_part(), None);
        for (_, tenant, ticket, bytes) in heads {
            if self.fits(tenant, bytes, starved) || has_part(tenant) {
                return Some((tenant, ticket, bytes));
            }
            if self.held_by(tenant) == 0 {
                starved.get_or_insert(tenant);
            }
        }
        None
    }

    /// Gives the next waiting request its bytes, if any fits.
    pub(super) fn serve_next(&mut self) -> Option<W> {
        let (tenant, ticket, bytes) = self.next()?;
        self.charge(tenant, bytes);
        self.last_ticket += 1;
        self.queues.get_mut(&tenant)?.since = self.last_ticket;
        self.withdraw(tenant, ticket)
    }
}

fn subtract<K: Ord>(held: Entry<'_, K, usize>, bytes: usize) {
    if let Entry::Occupied(mut held) = held {
        *held.get_mut() -= bytes;
        if *held.get() == 0 {
            held.remove();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use proptest::prelude::*;

    use super::*;

    const BUSY: Tenant = Tenant { key: None, who: 1, lane: Lane { table: 0, is_large: false } };
    const QUIET: Tenant = Tenant { who: 2, ..BUSY };

    proptest! {
        #[test]
        fn every_request_is_served_in_order_and_within_the_capacity(
            requests in prop::collection::vec((0..4_u64, 1..=750_usize), 1..60),
            keys in 1..4_usize,
        ) {
            let of = |tenant: u64| Tenant::of_key(&(tenant % 2).to_string(), keys, &tenant.to_string());
            let mut ledger = Ledger::new(1_000, Sharing::LeavingRoom);
            let mut running = VecDeque::new();
            for (number, &(tenant, bytes)) in requests.iter().enumerate() {
                if ledger.try_take(of(tenant), bytes) {
                    running.push_back(number);
                } else {
                    ledger.enqueue(of(tenant), bytes, number);
                }
            }
            let mut last_served = BTreeMap::new();
            while let Some(number) = running.pop_front() {
                let (tenant, bytes) = requests[number];
                prop_assert!(ledger.used() <= 1_000);
                prop_assert!(last_served.insert(tenant, number) < Some(number));
                ledger.release(of(tenant), bytes);
                running.extend(std::iter::from_fn(|| ledger.serve_next()));
            }
            prop_assert!(!ledger.has_waiters() && ledger.held.is_empty() && ledger.held_by_keys.is_empty());
        }
    }

    #[test]
    fn a_busy_tenant_leaves_room_for_a_quiet_one() {
        let mut ledger = Ledger::new(1_000, Sharing::LeavingRoom);
        while ledger.try_take(BUSY, 10) {}
        ledger.enqueue(BUSY, 10, ());
        assert_eq!(ledger.used(), 750);
        assert!(ledger.try_take(QUIET, 200));
    }

    /// Returns how much one key gets by using many tables, on a node with this many keys.
    fn filled_by_many_tables(keys: usize) -> Ledger<()> {
        let mut ledger = Ledger::new(1_000, Sharing::LeavingRoom);
        for table in 0..20 {
            while ledger.try_take(Tenant::of_key("busy", keys, &table.to_string()), 10) {}
        }
        ledger
    }

    #[test]
    fn many_tables_give_a_key_no_larger_share_unless_it_is_the_only_one() {
        let mut shared = filled_by_many_tables(2);
        assert_eq!((shared.used(), filled_by_many_tables(1).used()), (750, 1_000));
        assert!(shared.try_take(Tenant::of_key("quiet", 2, "orders"), 200));
    }

    #[test]
    fn a_quiet_key_gets_the_next_turn_however_many_requests_wait() {
        let mut ledger = Ledger::new(1, Sharing::InTurns);
        let [busy, quiet] = ["busy", "quiet"].map(|key| Tenant::of_key(key, 2, "orders"));
        assert!(ledger.try_take(busy, 1));
        for tenant in [busy; 9].into_iter().chain([quiet]) {
            ledger.enqueue(tenant, 1, tenant);
        }
        let next = |_| {
            ledger.release(busy, 1);
            ledger.serve_next()
        };
        assert_eq!([(); 2].map(next), [Some(busy), Some(quiet)]);
    }

    #[test]
    fn a_table_whose_turns_never_end_keeps_no_other_table_waiting() {
        let mut ledger = Ledger::<()>::new(32, Sharing::InTurns);
        let [slow, healthy] = ["slow", "healthy"].map(|table| Tenant::of_key("shop", 1, table));
        let mut take_all = |tenant| (0..100).take_while(|_| ledger.try_take(tenant, 1)).count();
        assert_eq!([slow, healthy, slow].map(&mut take_all), [32, 4, 0]);
    }

    #[test]
    fn small_requests_do_not_starve_a_large_one() {
        let mut ledger = Ledger::new(1_000, Sharing::LeavingRoom);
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
