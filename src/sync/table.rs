//! The requests that read one table. All reads of items are consistent.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use tokio::time::Instant;

use super::description::Description;
use super::error::SyncError;
use super::items::{Digest, Key, Version, are_equal, take_array};
use super::rate::Lane;
use super::side::{Backoff, Call, Side};

/// DynamoDB's limit on the keys of one `BatchGetItem`.
pub(super) const READ_KEYS_MAX: usize = 100;

const PAGE_ITEMS_MAX: f64 = 1_000.0;

/// A table on one side.
#[derive(Clone, Copy)]
pub(super) struct Table<'a> {
    pub(super) side: &'a Side,
    pub(super) name: &'a str,
    /// The names of its key attributes. They are unknown until it has been described.
    pub(super) keys: &'a [String],
}

/// A page of a scan. It may be empty without being the last one.
pub(super) struct Page {
    pub(super) items: Vec<Version>,
    pub(super) last_key: Option<Value>,
}

/// One part of a parallel scan.
#[derive(Clone, Copy)]
pub(super) struct Segment {
    pub(super) number: usize,
    pub(super) total: usize,
}

impl Table<'_> {
    /// Returns `None` if there is no such table.
    pub(super) async fn find(self) -> Result<Option<Description>, SyncError> {
        match self.side.ask("DescribeTable", json!({"TableName": self.name})).await {
            Err(error) if error.code() == "ResourceNotFoundException" => Ok(None),
            reply => {
                let description = Description(reply?.get_mut("Table").map(Value::take).unwrap_or_default());
                if description.key_names().is_empty() {
                    return Err(self.side.bad_reply("DescribeTable"));
                }
                Ok(Some(description).filter(|table| table.status() != "DELETING"))
            }
        }
    }

    pub(super) async fn describe(self) -> Result<Description, SyncError> {
        self.find().await?.ok_or_else(|| SyncError::NoTable { side: self.side.name, table: self.name.to_owned() })
    }

    /// Returns the TTL attribute. Not every key may ask for it, and not every server knows it.
    pub(super) async fn expiry(self) -> Option<String> {
        let reply = self.side.ask("DescribeTimeToLive", json!({"TableName": self.name})).await.ok()?;
        let expiry = &reply["TimeToLiveDescription"];
        expiry["AttributeName"].as_str().filter(|_| expiry["TimeToLiveStatus"] != "DISABLED").map(str::to_owned)
    }

    pub(super) async fn scan(self, segment: Segment, after: Option<Value>) -> Result<Page, SyncError> {
        // Under a low rate the pages are short, so that they do not come in bursts.
        let limit = (self.side.units_per_second() / segment.total as f64).clamp(1.0, PAGE_ITEMS_MAX) as u32;
        let mut request = json!({"TableName": self.name, "ConsistentRead": true, "Limit": limit});
        if segment.total > 1 {
            request["Segment"] = segment.number.into();
            request["TotalSegments"] = segment.total.into();
        }
        if let Some(key) = after {
            request["ExclusiveStartKey"] = key;
        }
        let mut reply = self.side.send(&Call::of_items("Scan", request, Lane::Scan, 1)).await?;
        let keyed = |item| Some(Version { key: Key::of_item(&item, self.keys)?, item: Some(item) });
        let items = take_array(&mut reply, "/Items").and_then(|items| items.into_iter().map(keyed).collect());
        let last_key = reply.get("LastEvaluatedKey").filter(|key| key.as_object().is_some_and(|key| !key.is_empty()));
        Ok(Page { items: items.ok_or_else(|| self.side.bad_reply("Scan"))?, last_key: last_key.cloned() })
    }

    pub(super) async fn is_empty(self) -> Result<bool, SyncError> {
        let mut after = None;
        loop {
            let page = self.scan(Segment { number: 0, total: 1 }, after).await?;
            if !page.items.is_empty() || page.last_key.is_none() {
                return Ok(page.items.is_empty());
            }
            after = page.last_key;
        }
    }

    /// Returns the items of up to [`READ_KEYS_MAX`] different keys. A key that the result lacks is
    /// known to have no item.
    pub(super) async fn get(self, mut keys: Vec<&Key>, lane: Lane) -> Result<BTreeMap<Digest, Value>, SyncError> {
        const OPERATION: &str = "BatchGetItem";
        let bad_reply = || self.side.bad_reply(OPERATION);
        let (mut found, mut stuck_since, mut backoff) = (BTreeMap::new(), Instant::now(), Backoff::new());
        while !keys.is_empty() {
            let asked: Vec<&Value> = keys.iter().map(|key| &key.json).collect();
            let request = json!({"RequestItems": {self.name: {"Keys": asked, "ConsistentRead": true}}});
            let mut reply = self.side.send(&Call::of_items(OPERATION, request, lane, keys.len())).await?;
            if !reply["Responses"].is_object() {
                return Err(bad_reply());
            }
            let ids: BTreeSet<Digest> = keys.iter().map(|key| key.id).collect();
            // If a reply spelled a key in a way that is not recognized, its item would be deleted.
            let id_of = |item: &Value| Key::of_item(item, self.keys).map(|key| key.id).filter(|id| ids.contains(id));
            for item in take_array(&mut reply, &format!("/Responses/{}", self.name)).unwrap_or_default() {
                found.insert(id_of(&item).ok_or_else(bad_reply)?, item);
            }
            let rest = take_array(&mut reply, &format!("/UnprocessedKeys/{}/Keys", self.name)).unwrap_or_default();
            let rest: BTreeSet<Digest> = rest.iter().map(id_of).collect::<Option<_>>().ok_or_else(bad_reply)?;
            keys.retain(|key| rest.contains(&key.id));
            if keys.len() < ids.len() {
                (stuck_since, backoff) = (Instant::now(), Backoff::new());
            }
            if !keys.is_empty() {
                self.side.pause_for_rest(OPERATION, stuck_since, &mut backoff).await?;
            }
        }
        Ok(found)
    }

    /// Returns the keys of those items that this table lacks. With `by_value`, it also returns the
    /// keys that have another item here.
    pub(super) async fn differing(self, items: &[Version], by_value: bool) -> Result<Vec<Key>, SyncError> {
        let mut keys = Vec::new();
        for batch in items.chunks(READ_KEYS_MAX) {
            let here = self.get(batch.iter().map(|version| &version.key).collect(), Lane::Scan).await?;
            for Version { key, item } in batch {
                let own = here.get(&key.id);
                if own.is_none() || by_value && !are_equal(own, item.as_ref()) {
                    keys.push(key.clone());
                }
            }
        }
        Ok(keys)
    }
}
