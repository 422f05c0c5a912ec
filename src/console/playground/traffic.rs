//! Loads the example shop, lets its customers order, and reads their acknowledged writes back.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use parking_lot::{Mutex, MutexGuard};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use slipring_admin::connection::session::now_ms;
use slipring_util::calendar::{millis, utc};
use tokio::time::{Instant, sleep};

use super::api::{Api, Call, CallError};
use super::ledger::Ledger;
use super::shop::{self, CUSTOMERS, Order};

/// Traffic that was forgotten must not fill a laptop's disk.
const TRAFFIC_TIME: Duration = Duration::from_secs(600);

/// A customer pauses for up to this time before each request.
const PAUSE_MS_MAX: u64 = 800;

/// The pause between the audits of two customers.
const AUDIT_PAUSE: Duration = Duration::from_millis(50);

/// How many sample items are written at a time.
const LOAD_BATCH: usize = 32;

#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) enum ShopOrder {
    Report,
    Load,
    SendTraffic,
    StopTraffic,
}

/// The figures since the traffic was last started.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct TrafficReport {
    pub(crate) is_running: bool,
    pub(crate) answered: u64,
    /// The answered requests that took more than one attempt.
    pub(crate) retried: u64,
    pub(crate) failed: u64,
    pub(crate) last_error: Option<String>,
    pub(crate) acknowledged: u64,
    pub(crate) found: u64,
    pub(crate) missing: u64,
}

/// The example shop of a playground. Clones share it.
#[derive(Clone)]
pub struct ExampleShop {
    api: Arc<Api>,
    traffic: Arc<Mutex<Option<Arc<Traffic>>>>,
}

impl ExampleShop {
    pub fn new() -> io::Result<Self> {
        Ok(Self { api: Arc::new(Api::new()?), traffic: Arc::default() })
    }

    /// Lets the shop use the node with this HTTP address.
    pub fn add_node(&self, address: String) {
        let api = Arc::clone(&self.api);
        tokio::spawn(async move { api.add_node(address).await });
    }

    pub(super) async fn obey(&self, order: ShopOrder) -> Result<Option<TrafficReport>, String> {
        if matches!(order, ShopOrder::Load) {
            self.load().await.map_err(|error| format!("the shop could not be loaded: {error}"))?;
        }
        let mut traffic = lock(&self.traffic);
        match (order, traffic.as_ref().filter(|traffic| traffic.is_running())) {
            (ShopOrder::SendTraffic, None) => *traffic = Some(Traffic::start(Arc::clone(&self.api))),
            (ShopOrder::StopTraffic, Some(running)) => lock(&running.report).is_running = false,
            _ => {}
        }
        Ok(traffic.as_ref().map(|traffic| traffic.report()))
    }

    async fn load(&self) -> Result<(), CallError> {
        for table in shop::tables() {
            self.create(&table, "ResourceInUseException").await?;
        }
        for batch in shop::sample_items().chunks(LOAD_BATCH) {
            try_join_all(batch.iter().map(|item| self.create(item, "ConditionalCheckFailedException"))).await?;
        }
        Ok(())
    }

    /// Leaves alone what exists, which the error with this name tells.
    async fn create(&self, call: &Call, exists: &str) -> Result<(), CallError> {
        match self.api.call(call).await {
            Err(CallError::Refused { name, .. }) if name == exists => Ok(()),
            outcome => outcome.map(drop),
        }
    }
}

struct Traffic {
    api: Arc<Api>,
    began: Instant,
    began_ms: u64,
    report: Mutex<TrafficReport>,
    /// By customer.
    ledgers: Mutex<Vec<Ledger>>,
}

impl Traffic {
    fn start(api: Arc<Api>) -> Arc<Self> {
        let traffic = Arc::new(Self {
            api,
            began: Instant::now(),
            began_ms: now_ms(),
            report: Mutex::new(TrafficReport { is_running: true, ..TrafficReport::default() }),
            ledgers: Mutex::new(vec![Ledger::default(); CUSTOMERS]),
        });
        tokio::spawn(Arc::clone(&traffic).run());
        traffic
    }

    fn is_running(&self) -> bool {
        lock(&self.report).is_running && self.began.elapsed() < TRAFFIC_TIME
    }

    fn report(&self) -> TrafficReport {
        let mut report = lock(&self.report).clone();
        report.is_running = self.is_running();
        for ledger in lock(&self.ledgers).iter() {
            report.acknowledged += ledger.writes();
            report.found += ledger.found;
            report.missing += ledger.missing;
        }
        report
    }

    async fn run(self: Arc<Self>) {
        let audits = async {
            while self.is_running() {
                self.audit().await;
            }
        };
        tokio::join!(join_all((0..CUSTOMERS).map(|customer| self.keep_ordering(customer))), audits);
        self.audit().await;
    }

    async fn keep_ordering(&self, customer: usize) {
        let mut rng = StdRng::seed_from_u64(self.began_ms + customer as u64);
        let pause = |rng: &mut StdRng| sleep(Duration::from_millis(rng.random_range(1..PAUSE_MS_MAX)));
        while self.is_running() {
            pause(&mut rng).await;
            let order = Order::new(customer, utc(self.began_ms + millis(self.began.elapsed())), &mut rng);
            self.send(&order.look_at_product()).await;
            for (step, write) in (1..).zip(order.writes()) {
                pause(&mut rng).await;
                if !self.is_running() || self.send(&write).await.is_none() {
                    break;
                }
                lock(&self.ledgers)[customer].acknowledged.insert(order.placed.clone(), step);
            }
        }
    }

    /// Reads back all writes, also those that an earlier audit has found.
    async fn audit(&self) {
        for customer in 0..CUSTOMERS {
            let due = lock(&self.ledgers)[customer].acknowledged.clone();
            if let Some(reply) = self.send(&shop::orders_since(customer, &utc(self.began_ms))).await {
                lock(&self.ledgers)[customer].audit(&due, &shop::steps_in(&reply));
            }
            sleep(AUDIT_PAUSE).await;
        }
    }

    async fn send(&self, call: &Call) -> Option<Value> {
        let outcome = self.api.call(call).await;
        let mut report = lock(&self.report);
        match outcome {
            Ok(answer) => {
                report.answered += 1;
                report.retried += u64::from(answer.was_retried);
                Some(answer.body)
            }
            Err(error) => {
                report.failed += 1;
                report.last_error = Some(error.to_string());
                None
            }
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock()
}
