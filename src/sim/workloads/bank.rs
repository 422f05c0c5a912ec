//! Transfers money between accounts in transactions, through random nodes and during faults, and
//! reads the total at the same time.
//!
//! ```text
//!   every read          the total is unchanged, unless a disk has lost writes
//!   on a leader table   a transaction sees all transfers that were acknowledged or seen before it
//!                       began, with the same exception
//!   everything healed   the total can be read soon, and the table of transactions empties
//! ```

use std::cell::Cell;
use std::time::Duration;

use bytes::Bytes;
use rand::RngExt as _;
use rand::rngs::StdRng;
use slipring_client::CallError;
use slipring_dynamo::versions::siblings::Version;
use slipring_item::expression::{
    Comparator, Condition, DocumentPath, Operand, SetOperand, SetValue, Source, Test, Update, UpdateStyle,
};
use slipring_item::{
    Action, AttributeValue, Conflict, Item, Key, KeyValue, Modification, TableName, TableSchema, Token,
    TransactionRecord,
};
use slipring_messages::TraceId;
use slipring_messages::client::{Put, Scan};
use slipring_messages::metadata::{ChangeError, ChangeTables};
use slipring_messages::transaction::{TransactError, TransactGet, TransactWrite, TransactedWrite};
use slipring_metadata::{CommandError, TableChange};
use slipring_wire::operation::BridgeRequest;
use tokio::time::{Instant, sleep};

use super::stage::Stage;
use crate::world::cluster::fork_rng;
use crate::world::swarm::{Plan, TableMode};

pub(crate) const TABLE: &str = "accounts";
const ACCOUNTS: usize = 5;
pub(crate) const BALANCE: i64 = 100;

/// After everything is healed, the total can be read and all transactions are cleaned up within
/// this time. A transaction that no request runs into is aborted only by the recovery scan after
/// its deadline.
const RECOVERY_MAX: Duration = Duration::from_secs(90);

/// The attribute that counts the transfers from and to an account.
const TRANSFERS: &str = "transfers";

/// How many transfers each account is known to have had.
type Counters = [i64; ACCOUNTS];

/// The client that transfers money and checks the total.
pub(crate) struct BankWorkload {
    stage: Stage,
    rng: StdRng,
    /// Whether a disk may lose acknowledged writes in this run.
    may_forget: bool,
    /// Whether anti-entropy runs. Without it, a replica keeps a transaction record that it could
    /// not delete because its disk was full.
    are_compared: bool,
    /// Whether all accounts have been opened.
    is_open: bool,
    schema: Option<TableSchema>,
    /// Whether accounts count their transfers. Only a leader table makes promises about that.
    has_counters: bool,
    /// The highest counters that the finished transactions have shown.
    shown: Cell<Counters>,
    /// The longest pause before a read that runs beside a transfer: about as long as that takes.
    audit_delay_max_ms: u64,
}

impl BankWorkload {
    pub(crate) fn new(stage: Stage, plan: &Plan, rng: StdRng) -> Self {
        let may_forget = plan.faults.iter().any(|fault| fault.makes_forget());
        let schema = |name| plan.in_table_mode(TableSchema { name, conflict: Conflict::Lww, ..TableSchema::kv() });
        Self {
            stage,
            rng,
            may_forget,
            are_compared: plan.compared_every_s.is_some(),
            is_open: false,
            schema: TableName::new(TABLE).ok().map(schema),
            has_counters: plan.table_mode != TableMode::Leaderless,
            shown: Cell::default(),
            audit_delay_max_ms: 8 * (plan.delay.max_ms + plan.disk.latency_max_ms),
        }
    }

    /// Transfers money and checks the total until the run ends.
    pub(crate) async fn work(mut self) -> Self {
        self.is_open = self.open_accounts().await;
        while self.is_open && !self.stage.over.get() {
            sleep(Duration::from_millis(self.rng.random_range(300..4_000))).await;
            let node = self.rng.random_range(0..self.stage.addresses.len());
            if self.rng.random_bool(0.25) {
                self.count(node).await;
            } else {
                self.move_money(node).await;
            }
        }
        self
    }

    /// Creates the table and the accounts. If that fails, the run has no bank workload.
    pub(crate) async fn open_accounts(&mut self) -> bool {
        let Some(schema) = self.schema.take() else { return false };
        let create = ChangeTables { change: TableChange::Create(schema) };
        loop {
            match self.ask(0, &create).await {
                Some(Ok(_)) => break,
                Some(Err(CallError::Refused(ChangeError::Refused(CommandError::LeaderTablesUnknown { .. }))))
                    if !self.stage.over.get() =>
                {
                    sleep(Duration::from_millis(500)).await;
                }
                _ => return false,
            }
        }
        for number in 0..ACCOUNTS {
            let (trace, table, item) = (TraceId(self.rng.random()), TABLE.to_owned(), account(number).to_bytes());
            let put = Put { trace, table, item, context: None, ttl_ms: None, w: None, timeout_ms: None };
            if !matches!(self.ask(0, &put).await, Some(Ok(_))) {
                return false;
            }
        }
        true
    }

    pub(crate) async fn move_money(&mut self, node: usize) {
        let from = self.rng.random_range(0..ACCOUNTS);
        let to = (from + self.rng.random_range(1..ACCOUNTS)) % ACCOUNTS;
        let amount = self.rng.random_range(1..60);
        let writes = vec![add(from, -amount, self.has_counters), add(to, amount, self.has_counters)];
        let write = TransactWrite { trace: TraceId(self.rng.random()), writes, token: None, timeout_ms: None };
        let (nonce, least): ([u8; 16], _) = (self.rng.random(), self.least());
        let auditor = (least.is_some() && self.rng.random_ratio(1, 3)).then(|| fork_rng(&mut self.rng));
        let transfer = async {
            let outcome = self.stage.ask("teller", node, nonce, &write).await;
            if let Some(Ok(transacted)) = &outcome {
                for (number, (before, after)) in [from, to].into_iter().zip(&transacted.items) {
                    self.see(number, before.as_ref(), least);
                    self.see(number, after.as_ref(), least);
                }
            }
            outcome
        };
        let (outcome, ()) = tokio::join!(transfer, self.audit(auditor));
        let said = match &outcome {
            Some(Ok(_)) => "done".to_owned(),
            Some(Err(error)) => error.to_string(),
            None => "nothing was sent".to_owned(),
        };
        self.stage.trace.tell(None, format!("bank: {amount} from {from} to {to} through n{node}: {said}"));
        if let Some(Err(CallError::Refused(TransactError::Invalid { reason }))) = outcome {
            self.stage.report(format!("a transfer cannot be made: {reason}"));
        }
    }

    /// Returns the counters that a transaction which begins now must see, if that is promised.
    fn least(&self) -> Option<Counters> {
        (!self.may_forget && self.stage.is_led(TABLE)).then(|| self.shown.get())
    }

    /// Checks and records an account that a transaction has shown. `least` is from its beginning.
    fn see(&self, number: usize, account: Option<&Bytes>, least: Option<Counters>) {
        let Some(least) = least else { return };
        let account = account.and_then(|bytes| Item::from_bytes(bytes).ok());
        let transfers = account.and_then(|account| number_of(&account, TRANSFERS)).unwrap_or(0);
        if transfers < least[number] {
            let earlier = least[number];
            self.stage.report(format!("account{number} shows {transfers} transfers after it has shown {earlier}"));
        }
        let mut shown = self.shown.get();
        shown[number] = shown[number].max(transfers);
        self.shown.set(shown);
    }

    /// Reads twice beside a transfer, so that the second read must show what the first has shown.
    async fn audit(&self, rng: Option<StdRng>) {
        let Some(mut rng) = rng else { return };
        sleep(Duration::from_millis(rng.random_range(0..=self.audit_delay_max_ms))).await;
        for _ in 0..2 {
            let node = rng.random_range(0..self.stage.addresses.len());
            self.read_all(node, TraceId(rng.random()), rng.random()).await;
        }
    }

    async fn count(&mut self, node: usize) -> bool {
        let (trace, nonce) = (TraceId(self.rng.random()), self.rng.random());
        self.read_all(node, trace, nonce).await
    }

    /// Reads all accounts, and checks their total and their counters. Returns whether the read
    /// succeeded.
    async fn read_all(&self, node: usize, trace: TraceId, nonce: [u8; 16]) -> bool {
        let keys = (0..ACCOUNTS).map(|number| (TABLE.to_owned(), key(number).to_bytes())).collect();
        let (get, least) = (TransactGet { trace, keys, timeout_ms: None }, self.least());
        let Some(Ok(items)) = self.stage.ask("teller", node, nonce, &get).await else { return false };
        items.iter().enumerate().for_each(|(number, account)| self.see(number, account.as_ref(), least));
        let balances: Vec<Option<i64>> =
            items.iter().map(|item| item.as_ref().and_then(|item| balance(item))).collect();
        self.stage.trace.tell(None, format!("bank: counted {balances:?} through n{node}"));
        let sum: i64 = balances.iter().flatten().sum();
        let expected = i64::try_from(ACCOUNTS).unwrap_or(0) * BALANCE;
        if (sum != expected || balances.contains(&None)) && !self.may_forget {
            self.stage.report(format!("the money is {sum} instead of {expected}: {balances:?}"));
        }
        true
    }

    /// Checks that the healed cluster can read the total and cleans up all transactions.
    pub(crate) async fn conclude(mut self) {
        let healed = Instant::now();
        while self.is_open && healed.elapsed() < RECOVERY_MAX {
            let node = self.stage.roster.serving().first().copied().unwrap_or_default();
            if self.count(node).await && (!self.are_compared || self.left_over(node).await == Some(0)) {
                return;
            }
            sleep(Duration::from_millis(500)).await;
        }
        if self.is_open && !self.may_forget {
            let node = self.stage.roster.serving().first().copied().unwrap_or_default();
            let left = self.left_over(node).await;
            self.stage.report(format!("the money cannot be counted, or transactions are left over ({left:?})"));
        }
    }

    /// Counts the unfinished transactions. The tokens of finished ones stay for ten minutes.
    async fn left_over(&mut self, node: usize) -> Option<usize> {
        let known = self.stage.roster.newest();
        let mut left = 0;
        for table in known.tables().of_transactions().all() {
            left += self.left_over_in(table, node).await?;
        }
        Some(left)
    }

    async fn left_over_in(&mut self, table: &TableSchema, node: usize) -> Option<usize> {
        let (mut left, mut cursor) = (0, None);
        loop {
            let (trace, table) = (TraceId(self.rng.random()), table.name.to_string());
            let scan = Scan { trace, table, cursor, until: None, limit: 1_000, r: None, timeout_ms: None };
            let reply = match self.ask(node, &scan).await? {
                Ok(reply) => reply,
                Err(error) => {
                    self.stage.trace.tell(None, format!("bank: transactions through n{node}: {error}"));
                    return None;
                }
            };
            left += reply.items.iter().filter(|versions| !versions.iter().all(is_token)).count();
            cursor = reply.next;
            if cursor.is_none() {
                return Some(left);
            }
        }
    }

    async fn ask<M: BridgeRequest>(&mut self, node: usize, request: &M) -> Option<Result<M::Reply, CallError<M::Error>>>
    where
        M::Error: std::error::Error + 'static,
    {
        let nonce = self.rng.random();
        self.stage.ask("teller", node, nonce, request).await
    }
}

fn is_token(version: &Version) -> bool {
    let Some(Ok(item)) = version.value.as_deref().map(Item::from_bytes) else { return false };
    let is_bare_token = Token::fingerprint_in(&item).is_some() && TransactionRecord::of_item(&item).is_none();
    is_bare_token || TransactionRecord::marked_in(&item).is_some()
}

fn key(number: usize) -> Key {
    Key { partition: KeyValue::S(format!("account{number}")), sort: None }
}

fn account(number: usize) -> Item {
    let name = AttributeValue::S(format!("account{number}"));
    Item::from_iter([("key", name), ("balance", AttributeValue::N(BALANCE.into()))])
}

fn balance(bytes: &[u8]) -> Option<i64> {
    balance_of(&Item::from_bytes(bytes).ok()?)
}

pub(crate) fn balance_of(account: &Item) -> Option<i64> {
    number_of(account, "balance")
}

fn number_of(account: &Item, attribute: &str) -> Option<i64> {
    match account.get(attribute) {
        Some(AttributeValue::N(number)) => number.to_string().parse().ok(),
        _ => None,
    }
}

/// Adds to an account, which must not be overdrawn. With `counts`, it also counts the transfer.
fn add(number: usize, amount: i64, counts: bool) -> TransactedWrite {
    let path = || DocumentPath::attribute("balance");
    let of = |source| Operand::Of(source);
    let least = Source::Value(AttributeValue::N((-amount).into()));
    let enough =
        Test::Compare { left: of(Source::Path(path())), comparator: Comparator::GreaterOrEqual, right: of(least) };
    let operand = |otherwise| SetOperand { first_of: Vec::new(), otherwise };
    let amount = Source::Value(AttributeValue::N(amount.into()));
    let sum = SetValue::Sum(operand(Source::Path(path())), operand(amount));
    let mut sets = vec![(path(), sum)];
    if counts {
        let (counter, whole) =
            (|| DocumentPath::attribute(TRANSFERS), |n: i64| Source::Value(AttributeValue::N(n.into())));
        let so_far = SetOperand { first_of: vec![counter()], otherwise: whole(0) };
        sets.push((counter(), SetValue::Sum(so_far, operand(whole(1)))));
    }
    let update = Update { sets, ..Update::nothing(UpdateStyle::Expression) };
    let modification =
        Modification { condition: Some(Condition::Test(Box::new(enough))), action: Action::Update(update) };
    TransactedWrite { table: TABLE.to_owned(), key: key(number).to_bytes(), modification }
}
