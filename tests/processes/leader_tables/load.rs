//! Clients that put, increment and read items of their own, and remember what those may hold.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::{TABLE, all_items, number};
use crate::inputs;
use crate::support::cluster::Node;
use crate::support::dynamodb::writers::{Client, Outcome, Run, Running};

const CLIENTS: u64 = 4;

/// Each client overwrites this many items in turn.
const ITEMS: u64 = 40;

/// What a client knows of its items.
#[derive(Default)]
pub struct Account {
    puts: BTreeMap<String, Puts>,
    counter: String,
    increments: u64,
    unknown_increments: u64,
    /// The requests that got an error or no answer.
    pub failures: Vec<String>,
}

/// The numbers that were put into one item.
#[derive(Debug, Default)]
struct Puts {
    acknowledged: u64,
    /// These may take effect at any later time.
    unknown: BTreeSet<u64>,
}

impl Puts {
    #[track_caller]
    fn assert_allow(&self, id: &str, item: &Value) {
        let found = number(item, "n");
        assert!(found == self.acknowledged || self.unknown.contains(&found), "{id}: {self:?}, but found {item}");
    }
}

impl Account {
    /// Returns the answer, or `None` if the outcome is unknown.
    fn ask(&mut self, client: &mut Client, operation: &str, parameters: &Value) -> Option<Value> {
        let Outcome::Answered(answer) = client.ask(operation, parameters) else {
            self.failures.push(format!("{operation} {parameters}"));
            return None;
        };
        assert!(answer.is_done(), "{operation} {parameters}: {}", answer.json());
        Some(answer.json())
    }

    fn put_and_read(&mut self, client: &mut Client, id: &str, n: u64) {
        let put = json!({"TableName": TABLE, "Item": {"id": {"S": id}, "n": {"N": n.to_string()}}});
        let is_acknowledged = self.ask(client, "PutItem", &put).is_some();
        let puts = self.puts.entry(id.to_owned()).or_default();
        if is_acknowledged {
            puts.acknowledged = n;
        } else {
            puts.unknown.insert(n);
        }
        let get = json!({"TableName": TABLE, "Key": {"id": {"S": id}}, "ConsistentRead": true});
        if let Some(found) = self.ask(client, "GetItem", &get) {
            self.puts[id].assert_allow(id, &found["Item"]);
        }
    }

    fn increment(&mut self, client: &mut Client, run: &Run) {
        let update = json!({
            "TableName": TABLE, "Key": {"id": {"S": self.counter}},
            "UpdateExpression": "ADD n :one", "ExpressionAttributeValues": {":one": {"N": "1"}},
        });
        if self.ask(client, "UpdateItem", &update).is_some() {
            self.increments += 1;
            run.count();
        } else {
            self.unknown_increments += 1;
        }
    }
}

/// Starts clients that go through these nodes. Each round has items of its own.
pub fn start<'a>(round: usize, nodes: impl IntoIterator<Item = &'a Node>) -> Running<Account> {
    let addresses: Vec<String> = nodes.into_iter().map(|node| node.http.clone()).collect();
    let seed = inputs::seed() ^ ((round as u64) << 32);
    Running::start(CLIENTS, &addresses, seed, move |own: u64, mut client: Client, run: &Run| {
        let mut account = Account { counter: format!("{seed}-{own}-counter"), ..Account::default() };
        for n in (1_u64..).take_while(|_| run.goes_on()) {
            account.put_and_read(&mut client, &format!("{seed}-{own}-{}", n % ITEMS), n);
            account.increment(&mut client, run);
        }
        account
    })
}

/// Asserts that this node shows every acknowledged write, and no increment twice.
pub fn assert_nothing_is_lost(node: &Node, accounts: &[Account]) {
    let items = all_items(node, TABLE);
    let item = |id: &str| items.get(id).cloned().unwrap_or_default();
    for account in accounts {
        for (id, puts) in &account.puts {
            puts.assert_allow(id, &item(id));
        }
        let allowed = account.increments..=account.increments + account.unknown_increments;
        let counted = number(&item(&account.counter), "n");
        assert!(allowed.contains(&counted), "{allowed:?} increments, but {} counts {counted}", node.name);
    }
}
