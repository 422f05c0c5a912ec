//! The requests that the runs with zones and their benchmark share.

use std::collections::BTreeMap;

use slipring_client::requests;
use slipring_item::{AttributeValue, Item, Key, KeyValue, TableSchema};
use slipring_messages::home::ChangeHome;
use slipring_wire::operation::BridgeRequest;

use crate::workloads::stage::Stage;

/// Simulated clusters have no secret, so a handshake needs no random nonce.
const NONCE: [u8; 16] = [0; 16];

pub(super) async fn ask<M: BridgeRequest>(stage: &Stage, node: usize, request: &M) -> Result<M::Reply, String>
where
    M::Error: std::error::Error + 'static,
{
    let answer = stage.ask("zone-client", node, NONCE, request).await;
    answer.ok_or("the node takes no connection")?.map_err(|error| error.to_string())
}

/// Sets the home zones, or clears the home if there are none.
pub(super) async fn set_home(stage: &Stage, node: usize, home: &[&str]) -> Result<(), String> {
    ask(stage, node, &ChangeHome::to(home.iter().copied())).await
}

/// Returns one key of each partition.
pub(super) fn keys_of_all_partitions(stage: &Stage) -> Vec<String> {
    let mut keys = BTreeMap::new();
    let mut number = 0;
    while keys.len() < stage.ring.partitions() as usize {
        let text = format!("survivor{number}");
        keys.insert(stage.ring.partition_of(&key(&text).partition_bytes()), text);
        number += 1;
    }
    keys.into_values().collect()
}

pub(super) async fn put(stage: &Stage, node: usize, table: &TableSchema, text: &str) -> Result<(), String> {
    let item = Item::from_iter([(table.partition_key.name.clone(), AttributeValue::S(text.to_owned()))]);
    ask(stage, node, &requests::put(table.name.as_str(), &item)).await.map(drop)
}

/// Returns whether the item exists. On a leader table, the read is consistent.
pub(super) async fn get(stage: &Stage, node: usize, table: &TableSchema, text: &str) -> Result<bool, String> {
    let reply = ask(stage, node, &requests::get(table.name.as_str(), &key(text))).await?;
    Ok(reply.versions.iter().any(|version| version.value.is_some()))
}

fn key(text: &str) -> Key {
    Key { partition: KeyValue::S(text.to_owned()), sort: None }
}
