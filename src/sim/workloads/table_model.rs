//! A table whose contents are known at every moment. Backups and restores are compared with it.
//!
//! One client puts and deletes its items during faults. A comparison skips a key if one of its
//! writes was in flight at the compared instant or got no reply.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use rand::RngExt as _;
use rand::rngs::StdRng;
use slipring_backup::{ContentDigest, Entry, SavedValue};
use slipring_dynamo::versions::context::Context;
use slipring_item::{AttributeValue, Item, Key, KeyValue, Number, TableName, TableSchema};
use slipring_messages::TraceId;
use slipring_messages::client::{Delete, Put};
use slipring_messages::metadata::ChangeTables;
use slipring_metadata::TableChange;
use tokio::time::sleep;

use super::stage::Stage;

pub(crate) const TABLE: &str = "chronicle";

/// How many keys are in use at a time.
const KEYS: usize = 12;

/// A write. Times are in ms since the run began.
struct Written {
    began_ms: u64,
    acknowledged_ms: Option<u64>,
    item: Option<Bytes>,
}

/// All writes of each key, in order. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct TableModel(Rc<RefCell<BTreeMap<Bytes, Vec<Written>>>>);

impl TableModel {
    /// Writes to the table until the run ends.
    pub(crate) async fn write(self, stage: Stage, mut rng: StdRng) {
        let Ok(name) = TableName::new(TABLE) else { return };
        let create = ChangeTables { change: TableChange::Create(TableSchema { name, ..TableSchema::kv() }) };
        stage.ask("chronicler", 0, rng.random(), &create).await;
        let mut keys: [Option<(String, Context)>; KEYS] = Default::default();
        for number in (0_u64..).take_while(|_| !stage.over.get()) {
            let (node, slot) = (rng.random_range(0..stage.addresses.len()), &mut keys[rng.random_range(0..KEYS)]);
            let (name, context) = slot.take().map_or((format!("k{number}"), None), |(name, seen)| (name, Some(seen)));
            let key = Key { partition: KeyValue::S(name.clone()), sort: None }.to_bytes();
            let attributes = [("key", AttributeValue::S(name.clone())), ("n", AttributeValue::N(Number::from(number)))];
            let item = (context.is_none() || rng.random_bool(0.75)).then(|| Item::from_iter(attributes).to_bytes());
            let begun = Written { began_ms: stage.trace.now_ms(), acknowledged_ms: None, item: item.clone() };
            self.0.borrow_mut().entry(key.clone()).or_default().push(begun);
            let answer = send(&stage, node, (key.clone(), item), context.clone(), &mut rng).await;
            if let Some(writes) = self.0.borrow_mut().get_mut(&key) {
                match (answer, writes.last_mut()) {
                    (Some(Some(seen)), Some(write)) => {
                        stage.trace.tell(None, format!("chronicler: write {number} of {name} through n{node}"));
                        write.acknowledged_ms = Some(stage.trace.now_ms());
                        *slot = Some((name, seen));
                    }
                    (None, _) => {
                        writes.pop();
                        *slot = context.map(|seen| (name, seen));
                    }
                    // The write may take effect at any later time, so a new key replaces this one.
                    _ => {}
                }
            }
            sleep(Duration::from_millis(rng.random_range(100..1_200))).await;
        }
    }

    /// Whether all these items had been written by `until_ms`. This holds even if disks lose
    /// writes.
    pub(crate) fn had_written(&self, found: &[Item], until_ms: u64) -> bool {
        let keys = self.0.borrow();
        let earlier = || keys.values().flatten().filter(|write| write.began_ms <= until_ms);
        found.iter().map(Item::to_bytes).all(|item| earlier().any(|write| write.item.as_ref() == Some(&item)))
    }

    /// Compares the hash of these items with that of the model at an instant between two times.
    /// Returns how many keys were compared.
    pub(crate) fn compare(&self, found: &[Item], [from_ms, until_ms]: [u64; 2]) -> Result<usize, String> {
        let (mut shown, mut expected, mut keys) = (BTreeMap::<Bytes, Vec<Bytes>>::new(), BTreeMap::new(), 0);
        for item in found {
            let key = TableSchema::kv().key_of(item).map_err(|error| error.to_string())?;
            shown.entry(key.to_bytes()).or_default().push(item.to_bytes());
        }
        for (key, writes) in self.0.borrow().iter() {
            let Some(last) = writes.iter().rfind(|write| write.began_ms <= until_ms) else { continue };
            if last.acknowledged_ms.is_some_and(|at_ms| at_ms < from_ms) {
                expected.extend(last.item.clone().map(|item| (key.clone(), vec![item])));
                keys += 1;
            } else {
                shown.remove(key);
            }
        }
        if digest(&shown) == digest(&expected) {
            return Ok(keys);
        }
        let key = shown.keys().chain(expected.keys()).find(|key| shown.get(*key) != expected.get(*key));
        let [shown, expected] = [&shown, &expected].map(|table| {
            let items =
                key.and_then(|key| table.get(key)).into_iter().flatten().flat_map(|item| Item::from_bytes(item));
            serde_json::Value::from_iter(items.map(|item| slipring_item::item_to_json(&item)))
        });
        Err(format!("has {shown} where the model has {expected} between {from_ms} and {until_ms} ms"))
    }
}

fn digest(table: &BTreeMap<Bytes, Vec<Bytes>>) -> ContentDigest {
    let mut digest = ContentDigest::default();
    for (key, items) in table {
        let values = items.iter().map(|item| SavedValue { item: item.clone(), expires_at_ms: None });
        digest.add(&Entry::new(key.clone(), values.collect()));
    }
    digest
}

/// Sends a put or a delete. Returns `None` if nothing was sent, and `Some(None)` if the write was
/// not acknowledged.
async fn send(
    stage: &Stage,
    node: usize,
    (key, item): (Bytes, Option<Bytes>),
    context: Option<Context>,
    rng: &mut StdRng,
) -> Option<Option<Context>> {
    let (trace, table, nonce) = (TraceId(rng.random()), TABLE.to_owned(), rng.random());
    let answer = match item {
        Some(item) => {
            let put = Put { trace, table, item, context, ttl_ms: None, w: None, timeout_ms: None };
            stage.ask("chronicler", node, nonce, &put).await?
        }
        None => {
            stage
                .ask("chronicler", node, nonce, &Delete { trace, table, key, context, w: None, timeout_ms: None })
                .await?
        }
    };
    Some(answer.ok().map(|reply| reply.context))
}
