//! Overwrites a few items ("pages") of a last-write-wins table through random nodes, with plain
//! puts and through the sequencer. Each read must return the latest write.
//!
//! ```text
//!   a put, acknowledged ──▶ another one through a node whose clock is behind, acknowledged
//!                       ──▶ a read shows the second
//! ```
//!
//! If write A was acknowledged before write B began, no read may return A once B is acknowledged. A
//! write that got no reply may become visible at any time.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::StdRng;
use slipring_client::CallError;
use slipring_item::{
    Action, AttributeValue, Billing, Conflict, IndexSchema, Item, Key, KeyAttribute, KeyKind, KeyValue, Modification,
    Projected, Step, TableName, TableSchema, TableSettings,
};
use slipring_messages::TraceId;
use slipring_messages::client::{Get, Put};
use slipring_messages::metadata::ChangeTables;
use slipring_messages::modify::Modify;
use slipring_metadata::TableChange;
use slipring_system::boxed_task::spawn_boxed;
use tokio::time::sleep;

use super::stage::Stage;
use super::{index_changes, session};
use crate::history::writes::Outcome;
use crate::world::cluster::fork_rng;
use crate::world::swarm::Plan;

pub(crate) const TABLE: &str = "pages";
const PAGES: usize = 3;

/// An index on a page's `shelf`, which is derived from the number of its latest write.
pub(crate) const INDEX: &str = "by-shelf";
pub(crate) const SHELVES: usize = 2;

const CLIENTS: usize = 2;

/// The most operations that a client sends back to back.
const BURST_MAX: u32 = 4;

/// The writes of each page. A logical clock gives every event its own moment.
#[derive(Default)]
pub(crate) struct Pages {
    moment: u64,
    pages: [Vec<Write>; PAGES],
}

struct Write {
    began: u64,
    acknowledged: Option<u64>,
    is_refused: bool,
}

impl Pages {
    fn now(&mut self) -> u64 {
        self.moment += 1;
        self.moment
    }

    /// Records a new write and returns its number, which is also the value that it stores.
    fn begin(&mut self, page: usize) -> usize {
        let began = self.now();
        self.pages[page].push(Write { began, acknowledged: None, is_refused: false });
        self.pages[page].len() - 1
    }

    fn end(&mut self, page: usize, number: usize, outcome: Outcome) {
        let now = self.now();
        let write = &mut self.pages[page][number];
        match outcome {
            Outcome::Acknowledged => write.acknowledged = Some(now),
            Outcome::NotApplied => write.is_refused = true,
            Outcome::Unknown => {}
        }
    }

    /// Checks a read that began at `began` and returned the write `shown`. Returns the violation,
    /// if any.
    fn violation(&self, page: usize, began: u64, shown: Option<usize>) -> Option<String> {
        let writes = &self.pages[page];
        let known = |write: &Write| write.acknowledged.is_some_and(|moment| moment < began);
        let last = writes.iter().enumerate().filter(|(_, write)| known(write)).max_by_key(|(_, write)| write.began);
        let Some(number) = shown else {
            return last.map(|(last, _)| format!("page {page} is empty after {last} was acknowledged"));
        };
        let Some(shown) = writes.get(number) else {
            return Some(format!("page {page} shows {number}, which nobody wrote"));
        };
        if shown.is_refused {
            return Some(format!("page {page} shows {number}, of which the answer was that it was not done"));
        }
        let (last, write) = last?;
        let is_over = shown.acknowledged.is_some_and(|moment| moment < write.began);
        is_over.then(|| {
            format!("page {page} shows {number} after {last} was acknowledged, which began after {number} had been")
        })
    }
}

/// A client that writes and reads pages.
pub(crate) struct PageClient {
    stage: Stage,
    rng: StdRng,
    name: String,
    pages: Rc<RefCell<Pages>>,
}

/// Runs all clients until the run ends. Does nothing if reads need not see acknowledged writes, or
/// if a disk may lose writes. In the latter case a write quorum and a read quorum may share no node
/// that still has the write.
pub(crate) async fn write_pages(stage: Stage, plan: Plan, mut rng: StdRng) {
    let may_forget = plan.faults.iter().any(|fault| fault.makes_forget());
    let is_promised = plan.promises().reads_see_acknowledged && plan.n >= 3 && !may_forget;
    let Some(table) = TableName::new(TABLE).ok().filter(|_| is_promised) else { return };
    if !is_created(&stage, table.clone(), &plan, &mut rng).await {
        return;
    }
    let index_changer = index_changes::add_and_drop(stage.clone(), table, fork_rng(&mut rng));
    let index_changer = spawn_boxed(index_changer);
    let pages = Rc::new(RefCell::new(Pages::default()));
    let clients: Vec<_> = (0..CLIENTS)
        .map(|at| {
            let client = PageClient::new(stage.clone(), at, Rc::clone(&pages), fork_rng(&mut rng));
            spawn_boxed(client.work())
        })
        .collect();
    for client in clients.into_iter().chain([index_changer]) {
        if let Err(error) = client.await {
            stage.report(format!("a client of the pages has ended early: {error}"));
        }
    }
}

pub(crate) async fn is_created(stage: &Stage, name: TableName, plan: &Plan, rng: &mut StdRng) -> bool {
    let majority = Some(plan.n / 2 + 1);
    let index = IndexSchema {
        name: INDEX.to_owned(),
        partition_key: "shelf".to_owned(),
        sort_key: None,
        projection: Projected::All,
        billing: Billing::PayPerRequest,
    };
    let attributes = vec![KeyAttribute { name: "shelf".to_owned(), kind: KeyKind::S }];
    let settings = TableSettings { global_indexes: vec![index], attributes, ..TableSettings::default() };
    let schema = TableSchema { name, conflict: Conflict::Lww, r: majority, w: majority, settings, ..TableSchema::kv() };
    let create = ChangeTables { change: TableChange::Create(schema) };
    matches!(stage.ask("scribe", 0, rng.random(), &create).await, Some(Ok(_)))
}

impl PageClient {
    pub(crate) fn new(stage: Stage, number: usize, pages: Rc<RefCell<Pages>>, rng: StdRng) -> Self {
        Self { stage, rng, name: format!("scribe{number}"), pages }
    }

    async fn work(mut self) {
        while !self.stage.over.get() {
            sleep(Duration::from_millis(self.rng.random_range(500..6_000))).await;
            let page = self.rng.random_range(0..PAGES);
            for _ in 0..self.rng.random_range(1..=BURST_MAX) {
                let node = self.rng.random_range(0..self.stage.addresses.len());
                match self.rng.random_range(0..10) {
                    0..5 => self.put(node, page).await,
                    5..7 => self.change(node, page).await,
                    _ => self.read(node, page).await,
                }
            }
        }
    }

    pub(crate) async fn put(&mut self, node: usize, page: usize) {
        let number = self.pages.borrow_mut().begin(page);
        let (trace, table, item) = (TraceId(self.rng.random()), TABLE.to_owned(), item(page, number).to_bytes());
        let put = Put { trace, table, item, context: None, ttl_ms: None, w: None, timeout_ms: None };
        let answer = self.stage.ask(&self.name, node, self.rng.random(), &put).await;
        let outcome = match &answer {
            Some(Ok(_)) => Outcome::Acknowledged,
            Some(Err(error)) => session::outcome(error),
            None => Outcome::NotApplied,
        };
        self.end(node, page, number, outcome, "put");
    }

    /// Overwrites a page through its sequencer.
    async fn change(&mut self, node: usize, page: usize) {
        let number = self.pages.borrow_mut().begin(page);
        let (trace, table, key) = (TraceId(self.rng.random()), TABLE.to_owned(), key(page).to_bytes());
        let modification = Modification { condition: None, action: Action::Put(item(page, number)) };
        let modify = Modify { trace, table, key, step: Step::Change(modification), timeout_ms: None };
        let outcome = match self.stage.ask(&self.name, node, self.rng.random(), &modify).await {
            Some(Ok(_)) => Outcome::Acknowledged,
            Some(Err(_)) => Outcome::Unknown,
            None => Outcome::NotApplied,
        };
        self.end(node, page, number, outcome, "change");
    }

    fn end(&self, node: usize, page: usize, number: usize, outcome: Outcome, what: &str) {
        self.pages.borrow_mut().end(page, number, outcome);
        self.tell(format!("{what} of {number} on page {page} through n{node}: {outcome:?}"));
    }

    pub(crate) async fn read(&mut self, node: usize, page: usize) {
        let began = self.pages.borrow_mut().now();
        let (trace, table, key) = (TraceId(self.rng.random()), TABLE.to_owned(), key(page).to_bytes());
        let get = Get { trace, table, key, r: None, timeout_ms: None };
        let answer: Option<Result<_, CallError<_>>> = self.stage.ask(&self.name, node, self.rng.random(), &get).await;
        let Some(Ok(reply)) = answer else { return };
        let shown = reply.versions.first().and_then(|version| version.value.as_ref()).and_then(|bytes| number(bytes));
        self.tell(format!("page {page} through n{node} shows {shown:?}"));
        let violation = self.pages.borrow().violation(page, began, shown);
        if let Some(what) = violation {
            self.stage.report(what);
        }
    }

    fn tell(&self, what: String) {
        self.stage.trace.tell(None, format!("{}: {what}", self.name));
    }
}

pub(crate) fn page_keys() -> impl Iterator<Item = Key> {
    (0..PAGES).map(key)
}

fn key(page: usize) -> Key {
    Key { partition: KeyValue::S(format!("page{page}")), sort: None }
}

fn item(page: usize, number: usize) -> Item {
    let texts = [("key", format!("page{page}")), ("number", number.to_string()), ("shelf", shelf(number % SHELVES))];
    texts.into_iter().map(|(name, text)| (name, AttributeValue::S(text))).collect()
}

pub(crate) fn shelf(number: usize) -> String {
    format!("shelf{number}")
}

fn number(bytes: &[u8]) -> Option<usize> {
    match Item::from_bytes(bytes).ok()?.get("number") {
        Some(AttributeValue::S(number)) => number.parse().ok(),
        _ => None,
    }
}
