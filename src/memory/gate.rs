//! Admits only as many requests of clients as the cluster can finish in time. The others wait here,
//! where access keys take turns, and where a request can still be refused without any effect.
//!
//! `dynamo::flow` decides how many that are.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use slipring_dynamo::fair_share::capacity_for;
use slipring_dynamo::flow::idle_times::{Class, Kind};
use slipring_dynamo::flow::isolation::{Isolation, Sample};
use slipring_dynamo::flow::work_limit::{Average, Finished, WorkLimit, work_of};
use slipring_messages::Overloaded;
use slipring_messages::health::GateUse;
use slipring_messages::limit::Limit;
use tokio::time::Instant;

use super::lanes::Lane;
use super::ledger::Tenant;
use super::pool::{Permit, Pool};

/// A page counts as this many items, because its size is unknown until it is read.
const PAGE_ITEMS: usize = 8;

/// Requests with more work than this have their own queue, so that small ones can pass them.
const LARGE_BYTES: usize = 64 << 10;

/// What a request for items asks of the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Work {
    pub(super) kind: Kind,
    bytes: usize,
}

impl Work {
    pub fn read(items: usize) -> Self {
        Self { kind: Kind::Read, bytes: work_of(items, 0) }
    }

    pub fn page() -> Self {
        Self::read(PAGE_ITEMS)
    }

    pub fn write(items: usize, request_bytes: usize) -> Self {
        Self { kind: Kind::Write, bytes: work_of(items, request_bytes) }
    }

    pub fn transaction(items: usize, request_bytes: usize) -> Self {
        Self { kind: Kind::Transaction, bytes: work_of(items, request_bytes) }
    }

    /// Returns the tenant as which this work waits.
    fn tenant_at_gate(self, mut tenant: Tenant) -> Tenant {
        tenant.lane.is_large = self.bytes > LARGE_BYTES;
        tenant
    }
}

/// The gate for reads, or the one for writes. Clones share it.
#[derive(Clone, Debug)]
pub(super) struct Gate {
    own: Arc<Shared>,
    /// The other one of the two.
    rival: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    pool: Pool,
    limits: Mutex<Limits>,
    /// The instant from which the times of the limits count.
    began: Instant,
}

#[derive(Debug)]
struct Limits {
    work: WorkLimit,
    isolation: Isolation,
    /// The lower of the two.
    bytes: usize,
}

/// The place of an admitted request. Dropping it frees the place.
#[derive(Debug)]
pub struct Pass {
    gate: Gate,
    _permit: Permit,
    lane: Lane,
    work: Work,
    in_flight: usize,
    waited: Duration,
    admitted_at: Instant,
}

impl Shared {
    fn new(request_timeout: Duration, least_bytes: usize) -> Self {
        let work = WorkLimit::new(request_timeout);
        let wait_max = request_timeout / 2;
        let limits = Limits { work, isolation: Isolation::new(least_bytes, wait_max), bytes: work.bytes(None) };
        let refusal = Limit::WorkInTime.reached(0);
        let pool = Pool::of_work(capacity_for(limits.bytes), wait_max, refusal);
        Self { pool, limits: Mutex::new(limits), began: Instant::now() }
    }

    fn limits(&self) -> MutexGuard<'_, Limits> {
        self.limits.lock()
    }

    /// Returns the average of the requests, if some are being held back.
    fn held_back(&self) -> Option<Average> {
        if self.pool.is_short() { self.limits().work.recent() } else { None }
    }
}

impl Gate {
    /// `least_bytes` is the work that a flood may have in flight beside a modest key.
    pub(super) fn pair(request_timeout: Duration, least_bytes: usize) -> (Self, Self) {
        let [one, other] = [(); 2].map(|()| Arc::new(Shared::new(request_timeout, least_bytes)));
        (Self { own: Arc::clone(&one), rival: Arc::clone(&other) }, Self { own: other, rival: one })
    }

    pub(super) fn set_distance(&self, round_trip: Duration) {
        self.own.limits().work.set_distance(round_trip);
    }

    /// Keeps the queues behind the gate short for a while, because a modest key has sent a request.
    pub(super) fn protect(&self) {
        self.own.limits().isolation.protect(self.own.began.elapsed());
    }

    /// Returns `None` if the request has to wait.
    pub(super) fn try_pass(&self, tenant: Tenant, work: Work) -> Option<Pass> {
        let tenant = work.tenant_at_gate(tenant);
        let permit = self.own.pool.try_take(tenant, work.bytes)?;
        Some(self.admitted(permit, tenant.lane, work, Duration::ZERO))
    }

    /// Waits for the request's turn, for a limited time.
    pub(super) async fn pass(&self, tenant: Tenant, work: Work) -> Result<Pass, Overloaded> {
        let (tenant, arrived_at) = (work.tenant_at_gate(tenant), Instant::now());
        match self.own.pool.take(tenant, work.bytes).await {
            Ok(permit) => Ok(self.admitted(permit, tenant.lane, work, arrived_at.elapsed())),
            Err(refusal) => Err(Overloaded { max: self.own.limits().bytes as u64, ..refusal }),
        }
    }

    fn admitted(&self, permit: Permit, lane: Lane, work: Work, waited: Duration) -> Pass {
        let in_flight = self.own.pool.used();
        Pass { gate: self.clone(), _permit: permit, lane, work, in_flight, waited, admitted_at: Instant::now() }
    }

    pub(super) fn report(&self, name: &'static str) -> GateUse {
        let limit_bytes = self.own.limits().bytes as u64;
        GateUse { name, limit_bytes, used_bytes: self.own.pool.used() as u64, throttled: self.own.pool.throttled() }
    }
}

impl Pass {
    /// Ends a request that the cluster has worked on, so that its time counts for the limit.
    pub fn end(self) {
        let now = Instant::now();
        let mut took = now - self.admitted_at;
        if self.work.kind == Kind::Transaction {
            // Its many round trips take long between distant nodes, even without any load.
            took = took * 2 / 3;
        }
        let finished = Finished { work: self.work.bytes, in_flight: self.in_flight, took };
        let class = Class::new(self.lane.table, self.work.kind, self.work.bytes);
        let rival = self.gate.rival.held_back();
        let is_crowded = rival.is_some() || self.gate.own.pool.is_short();
        let in_flight_at_end = self.gate.own.pool.used();
        let sample = Sample { class, waited: self.waited, finished, in_flight_at_end, is_crowded };
        let now = now - self.gate.own.began;
        let mut limits = self.gate.own.limits();
        limits.work.observe(finished);
        limits.isolation.observe(sample, now);
        // What the other kind waits for may be a slow table, and no queue that both kinds share.
        let rival = rival.filter(|_| !limits.isolation.sees_short_queues(now));
        limits.bytes = limits.work.bytes(rival).min(limits.isolation.bytes(now).unwrap_or(usize::MAX));
        self.gate.own.pool.adjust(capacity_for(limits.bytes), self.lane, took > limits.work.target());
    }

    /// Keeps the place of a request whose client has hung up, because the cluster goes on with it.
    pub async fn abandon(self) {
        let target = self.gate.own.limits().work.target();
        tokio::time::sleep_until(self.admitted_at + target).await;
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(2);

    fn fill(gate: &Gate, tenant: Tenant) -> Vec<Pass> {
        std::iter::from_fn(|| gate.try_pass(tenant, Work::write(1, 1_000))).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_is_throttled_if_its_turn_does_not_come_in_half_of_the_timeout() {
        let (gate, _) = Gate::pair(TIMEOUT, 0);
        let _running = fill(&gate, Tenant::default());
        let began = Instant::now();
        let refusal = gate.pass(Tenant::default(), Work::write(1, 0)).await.unwrap_err();
        assert_eq!((refusal.limit.as_str(), began.elapsed()), (Limit::WorkInTime.name(), TIMEOUT / 2));
        assert_eq!(gate.report("writes").throttled, 1);
    }

    #[tokio::test(start_paused = true)]
    async fn fast_requests_widen_the_gate_and_slow_ones_narrow_it() {
        let (gate, _) = Gate::pair(TIMEOUT, 0);
        let round = async |took| {
            let running = fill(&gate, Tenant::default());
            let admitted = running.len();
            sleep(took).await;
            running.into_iter().for_each(Pass::end);
            admitted
        };
        let first = round(TIMEOUT / 100).await;
        let second = round(TIMEOUT).await;
        let third = round(TIMEOUT).await;
        assert!(second > 4 * first && third < second / 2, "{first}, {second}, {third}");
    }

    #[tokio::test(start_paused = true)]
    async fn a_flood_leaves_room_for_other_keys_and_for_its_keys_other_tables() {
        let (gate, _) = Gate::pair(TIMEOUT, 0);
        let _flood = fill(&gate, Tenant::of_key("import", 2, "orders"));
        assert!(gate.try_pass(Tenant::of_key("shop", 2, "orders"), Work::write(1, 1_000)).is_some());
        assert!(gate.try_pass(Tenant::of_key("import", 2, "users"), Work::write(1, 1_000)).is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_that_is_larger_than_the_limit_passes() {
        let (gate, _) = Gate::pair(TIMEOUT, 0);
        assert!(gate.try_pass(Tenant::default(), Work::write(25, 16 << 20)).is_some());
    }
}
