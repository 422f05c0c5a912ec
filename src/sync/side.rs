//! The source or the target: an endpoint with its retries and its rate.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::Value;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::endpoint::{Endpoint, Fault, Reply};
use super::error::SyncError;
use super::rate::{Lane, Rate};

/// The pause between two attempts doubles from the first value up to the second.
const PAUSE_MIN: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// How long credentials that have never worked are tried.
const FIRST_KEY_PATIENCE: Duration = Duration::from_secs(1);

/// An operation is reported as a problem once it has failed for this long.
const PROBLEM_AFTER: Duration = Duration::from_secs(2);

/// So is one that has had no answer for this long.
const SILENCE: Duration = Duration::from_secs(5);

/// One side of a job.
pub(super) struct Side {
    /// `source` or `target`.
    pub(super) name: &'static str,
    endpoint: Box<dyn Endpoint>,
    rate: RefCell<Rate>,
    /// How long a failing request is repeated.
    pub(super) patience: Cell<Duration>,
    has_answered: Cell<bool>,
    date_ms: Cell<Option<u64>>,
    /// The operations that keep failing, each with its last fault.
    failing: RefCell<BTreeMap<&'static str, Fault>>,
}

/// A request, with all its attempts.
pub(super) struct Call {
    pub(super) operation: &'static str,
    pub(super) request: Value,
    /// The capacity units that it uses at least. The reply says how many it has used.
    pub(super) units: Option<(Lane, f64)>,
    /// Replaces the side's patience.
    pub(super) patience: Option<Duration>,
    /// How long a healthy server may work on it. Only a longer silence is reported.
    pub(super) working_time: Duration,
    /// Whether an attempt may still take effect.
    pub(super) is_in_doubt: Cell<bool>,
    /// Whether an attempt has found the server away.
    pub(super) has_met_outage: Cell<bool>,
}

impl Call {
    pub(super) fn new(operation: &'static str, request: Value) -> Self {
        Self {
            operation,
            request,
            units: None,
            patience: None,
            working_time: Duration::ZERO,
            is_in_doubt: Cell::new(false),
            has_met_outage: Cell::new(false),
        }
    }

    /// Returns a call that counts against the rate, with one unit for each item or more.
    pub(super) fn of_items(operation: &'static str, mut request: Value, lane: Lane, items: usize) -> Self {
        request["ReturnConsumedCapacity"] = "TOTAL".into();
        Self { units: Some((lane, items as f64)), ..Self::new(operation, request) }
    }
}

/// Pauses that grow.
pub(super) struct Backoff(Duration);

impl Backoff {
    pub(super) fn new() -> Self {
        Self(PAUSE_MIN)
    }

    pub(super) async fn pause(&mut self) {
        sleep(self.0).await;
        self.0 = PAUSE_MAX.min(self.0 * 2);
    }
}

impl Side {
    pub(super) fn new(name: &'static str, endpoint: Box<dyn Endpoint>, rate: Option<u32>) -> Self {
        Self {
            name,
            endpoint,
            rate: RefCell::new(Rate::new(rate, Instant::now())),
            patience: Cell::new(Duration::MAX),
            has_answered: Cell::new(false),
            date_ms: Cell::default(),
            failing: RefCell::default(),
        }
    }

    pub(super) async fn ask(&self, operation: &'static str, request: Value) -> Result<Value, SyncError> {
        self.send(&Call::new(operation, request)).await
    }

    /// Repeats a request until it succeeds, fails for good, or has used up the patience.
    pub(super) async fn send(&self, call: &Call) -> Result<Value, SyncError> {
        let (mut failing_since, mut backoff) = (None, Backoff::new());
        loop {
            let began = Instant::now();
            let fault = match self.attempt(call).await {
                Ok(body) => return Ok(body),
                Err(fault) => fault,
            };
            call.has_met_outage.update(|has_met| has_met || fault.leaves_doubt() || matches!(fault, Fault::NotSent(_)));
            let mut patience = call.patience.unwrap_or(self.patience.get());
            if fault.is_throttling() && call.units.is_some() {
                self.throttled();
            } else if fault.is_unauthenticated() {
                self.endpoint.forget_credentials();
                patience = if self.has_answered.get() { patience } else { FIRST_KEY_PATIENCE };
            } else if !fault.is_transient() {
                patience = Duration::ZERO;
            }
            let since = *failing_since.get_or_insert(began);
            if since.elapsed() >= patience {
                self.failing.borrow_mut().remove(call.operation);
                return Err(SyncError::Request { side: self.name, operation: call.operation, fault });
            }
            if since.elapsed() >= PROBLEM_AFTER {
                self.failing.borrow_mut().insert(call.operation, fault);
            }
            backoff.pause().await;
        }
    }

    async fn attempt(&self, call: &Call) -> Result<Value, Fault> {
        if let Some((lane, units)) = call.units {
            let start = self.rate.borrow_mut().book(lane, units, Instant::now());
            if start > Instant::now() {
                sleep_until(start).await;
            }
        }
        let was_in_doubt = call.is_in_doubt.replace(true);
        let mut sending = self.endpoint.send(call.operation, &call.request);
        let outcome = match timeout(call.working_time + SILENCE, &mut sending).await {
            Ok(outcome) => outcome,
            Err(_) => {
                self.failing.borrow_mut().insert(call.operation, Fault::NoAnswer("the server is silent".to_owned()));
                sending.await
            }
        };
        call.is_in_doubt.set(was_in_doubt || outcome.as_ref().is_err_and(Fault::leaves_doubt));
        let Reply { body, date_ms } = outcome?;
        self.has_answered.set(true);
        self.date_ms.set(date_ms);
        self.failing.borrow_mut().remove(call.operation);
        if let Some((lane, booked)) = call.units {
            self.rate.borrow_mut().book(lane, (consumed_units(&body) - booked).max(0.0), Instant::now());
        }
        Ok(body)
    }

    pub(super) fn throttled(&self) {
        self.rate.borrow_mut().throttled(Instant::now());
    }

    /// Waits before the rest of a batch is sent again. Fails if the server has left all of it
    /// unprocessed for too long.
    pub(super) async fn pause_for_rest(
        &self,
        operation: &'static str,
        stuck_since: Instant,
        backoff: &mut Backoff,
    ) -> Result<(), SyncError> {
        let fault = Fault::Unprocessed;
        if stuck_since.elapsed() >= self.patience.get() {
            return Err(SyncError::Request { side: self.name, operation, fault });
        }
        if stuck_since.elapsed() >= PROBLEM_AFTER {
            self.failing.borrow_mut().insert(operation, fault);
        }
        backoff.pause().await;
        Ok(())
    }

    pub(super) fn units_per_second(&self) -> f64 {
        self.rate.borrow().allowed(Instant::now())
    }

    /// Returns the server's time at its last reply, if it has told it.
    pub(super) fn date_ms(&self) -> Option<u64> {
        self.date_ms.get()
    }

    /// Describes the requests that are being repeated.
    pub(super) fn problems(&self) -> Vec<String> {
        let describe = |(operation, fault)| format!("{operation} keeps failing at the {}: {fault}", self.name);
        self.failing.borrow().iter().map(describe).collect()
    }

    pub(super) fn bad_reply(&self, operation: &'static str) -> SyncError {
        SyncError::BadReply { side: self.name, operation }
    }
}

/// A scan reports one figure, and a batch a list with one for each table.
fn consumed_units(reply: &Value) -> f64 {
    let consumed = &reply["ConsumedCapacity"];
    consumed.get(0).unwrap_or(consumed)["CapacityUnits"].as_f64().unwrap_or_default()
}
