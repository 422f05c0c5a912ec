//! The way to a fake table. It is slow, throttles, loses answers, delivers writes late and lets
//! credentials expire. It also counts the steps of the job, and crashes it at one of them.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::Value;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, sleep_until};

use super::fake_table::{FakeTable, TABLE, id_of, refused, written};
use crate::endpoint::Fault;

/// A write without an answer lands within this time, or never.
pub(super) const LATE_WRITE_S: u64 = 2;

/// Counts the moments at which a job can crash: before and after each request and each checkpoint.
#[derive(Default)]
pub(super) struct Steps {
    pub(super) count: Cell<u64>,
    pub(super) crash_at: RefCell<Vec<u64>>,
    pub(super) has_crashed: Cell<bool>,
    pub(super) crash: Notify,
}

impl Steps {
    /// Returns whether the job is still alive.
    pub(super) fn take(&self) -> bool {
        self.count.update(|count| count + 1);
        if self.crash_at.borrow().contains(&self.count.get()) {
            self.has_crashed.set(true);
            self.crash.notify_one();
        }
        !self.has_crashed.get()
    }

    async fn pass(&self) {
        if !self.take() {
            std::future::pending::<()>().await;
        }
    }
}

/// A server with one table.
pub(super) struct Server {
    pub(super) table: RefCell<FakeTable>,
    steps: Rc<Steps>,
    /// The batches of writes that are on their way, by when they land unless they are answered.
    travelling: RefCell<BTreeMap<(Instant, u64), Vec<Value>>>,
    pub(super) key_has_expired: Cell<bool>,
    /// Until then, requests get this fault. Without one, they are held.
    pub(super) outage: RefCell<(Instant, Option<Fault>)>,
    /// The items that punctual writes have replaced with others, and when.
    pub(super) replaced: RefCell<Vec<(Instant, Value)>>,
    /// The size of the largest reply that the job has accepted.
    pub(super) largest_reply: Cell<usize>,
}

impl Server {
    pub(super) fn new(seed: u64, steps: &Rc<Steps>) -> Rc<Self> {
        let table = RefCell::new(FakeTable::new(StdRng::seed_from_u64(seed)));
        Rc::new(Self {
            table,
            steps: Rc::clone(steps),
            travelling: RefCell::default(),
            key_has_expired: Cell::new(false),
            outage: RefCell::new((Instant::now(), None)),
            replaced: RefCell::default(),
            largest_reply: Cell::new(0),
        })
    }

    pub(super) fn draw(&self, below: u64) -> u64 {
        self.table.borrow_mut().rng.random_range(0..below)
    }

    /// Applies the late writes whose time has come, and returns whether others are still to come.
    pub(super) fn land_writes(&self) -> bool {
        let mut travelling = self.travelling.borrow_mut();
        while let Some(first) = travelling.first_entry().filter(|first| first.key().0 <= Instant::now()) {
            self.apply(first.remove().iter());
        }
        !travelling.is_empty()
    }

    /// Returns the keys of the writes that are on their way.
    pub(super) fn travelling_ids(&self) -> Vec<usize> {
        self.travelling.borrow().values().flatten().map(|write| id_of(written(write))).collect()
    }

    fn apply<'a>(&self, writes: impl Iterator<Item = &'a Value>) {
        for write in writes {
            self.table.borrow_mut().write(id_of(written(write)), write.pointer("/PutRequest/Item").cloned());
        }
    }

    pub(super) async fn serve(&self, operation: &'static str, request: &Value) -> Result<Value, Fault> {
        self.steps.pass().await;
        let writes = request["RequestItems"][TABLE]
            .as_array()
            .filter(|writes| writes.iter().all(|write| Some(id_of(written(write))) != self.table.borrow().refuses));
        let lands = Instant::now() + Duration::from_millis(50 + self.draw(LATE_WRITE_S * 1_000 - 50));
        let place = (lands, self.steps.count.get());
        self.travelling.borrow_mut().extend(writes.map(|writes| (place, writes.clone())));
        sleep(Duration::from_millis(self.draw(20))).await;
        self.steps.pass().await;
        let (back_at, fault) = self.outage.borrow().clone();
        if Instant::now() < back_at {
            fault.map_or(Ok(()), Err)?;
            sleep_until(back_at).await;
        }
        self.land_writes();
        let luck = self.draw(100);
        if luck < 4 {
            return Err(Fault::NoAnswer("timed out".to_owned()));
        }
        self.travelling.borrow_mut().remove(&place);
        self.key_has_expired.update(|has_expired| has_expired || luck == 4);
        match luck {
            _ if self.key_has_expired.get() => return Err(refused("ExpiredTokenException")),
            5..8 => return Err(refused("ProvisionedThroughputExceededException")),
            8 => return Err(Fault::NotSent("refused".to_owned())),
            _ => {}
        }
        let reply = self.table.borrow_mut().answer(operation, request)?;
        if let Some(unprocessed) = reply["UnprocessedItems"][TABLE].as_array() {
            let writes = request["RequestItems"][TABLE].as_array().unwrap();
            for write in writes.iter().filter(|write| !unprocessed.contains(write)) {
                let old = self.table.borrow().items.get(&id_of(written(write))).cloned();
                self.replaced
                    .borrow_mut()
                    .extend(old.filter(|old| old != written(write)).map(|old| (Instant::now(), old)));
                self.apply([write].into_iter());
            }
        }
        // A scan's page may be old by the time it arrives.
        sleep(Duration::from_millis(self.draw(if operation == "Scan" { 900 } else { 20 }))).await;
        self.steps.pass().await;
        if luck == 9 {
            return Err(Fault::Refused { status: 500, code: "InternalServerError".to_owned(), message: String::new() });
        }
        Ok(reply)
    }
}
