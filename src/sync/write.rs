//! Writes batches to the target, and keeps track of the items that it refuses or leaves in doubt.

use std::collections::BTreeSet;

use bytes::Bytes;
use slipring_item::Raw;
use slipring_util::backoff::Backoff;
use tokio::time::Instant;

use super::error::SyncError;
use super::items::{Digest, Key, Version};
use super::mirror::Mirror;
use super::rate::Lane;
use super::side::Call;
use super::state::Refusal;

/// DynamoDB's limit on the items of one `BatchWriteItem`.
pub(super) const WRITE_ITEMS_MAX: usize = 25;

/// The job stops if the target refuses more items of a table than this.
const REFUSED_MAX: usize = 1_000;

/// How often a batch is sent again after an index was dropped for it. A table has at most 25, and
/// another node may know a dropped one for a moment longer.
const POSTPONEMENTS_MAX: usize = 50;

/// A write takes a unit for each KiB of an item, whose JSON is seldom more than twice as long.
const JSON_BYTES_PER_UNIT: usize = 2_048;

/// A write that is under way. If it ends in doubt, even by being dropped, so do its keys.
struct Writing<'a> {
    mirror: &'a Mirror<'a>,
    versions: &'a [&'a Version],
    call: Call,
}

impl Drop for Writing<'_> {
    fn drop(&mut self) {
        self.mirror.writes_under_way.update(|count| count - 1);
        if self.call.is_in_doubt.get() {
            self.versions.iter().for_each(|version| self.mirror.doubt(version.key.clone()));
        }
    }
}

impl Mirror<'_> {
    /// Writes one batch of claimed keys. Items that the target refuses are noted.
    pub(super) async fn write(&self, batch: &[&Version], lane: Lane) -> Result<(), SyncError> {
        for _ in 0..POSTPONEMENTS_MAX {
            let Some(reason) = self.write_unless_refused(batch.to_vec(), lane).await? else { return Ok(()) };
            if !self.postpone_index(&reason).await? {
                break;
            }
        }
        // One bad item makes the whole batch fail.
        for &version in batch {
            let Some(reason) = self.write_unless_refused(vec![version], lane).await? else { continue };
            // The target may have got the item before the index that it does not fit.
            match self.target().differing(std::slice::from_ref(version), true).await {
                Ok(keys) if keys.is_empty() => _ = self.refused.borrow_mut().remove(&version.key.id),
                Err(error) if error.code() != "ValidationException" => return Err(error),
                _ => self.note_refusal(&version.key, reason)?,
            }
        }
        Ok(())
    }

    fn note_refusal(&self, key: &Key, reason: String) -> Result<(), SyncError> {
        let refusal = Refusal { key: key.json.to_value(), reason };
        let mut refused = self.refused.borrow_mut();
        if refused.insert(key.id, refusal.clone()).is_none() {
            self.say(&format!("the target refuses the item {}: {}", refusal.key, refusal.reason));
        }
        if refused.len() > REFUSED_MAX {
            let reason = format!("the target refuses more than {REFUSED_MAX} items of `{}`", self.name);
            return Err(SyncError::Conflict(reason));
        }
        Ok(())
    }

    /// Returns the reason if the target refuses the batch for its content.
    async fn write_unless_refused(&self, mut batch: Vec<&Version>, lane: Lane) -> Result<Option<String>, SyncError> {
        let mut stuck_since = Instant::now();
        let mut backoff = Backoff::default();
        while !batch.is_empty() {
            let unprocessed = match self.send_batch(&batch, lane).await {
                Err(SyncError::Request { fault, .. }) if fault.blames_items() => return Ok(Some(fault.to_string())),
                sent => sent?,
            };
            if unprocessed.len() < batch.len() {
                stuck_since = Instant::now();
                backoff.succeeded();
            }
            for Version { key, .. } in &batch {
                if unprocessed.contains(&key.id) {
                    // A write that has timed out within the server is also returned as unprocessed.
                    self.doubt(key.clone());
                } else {
                    self.refused.borrow_mut().remove(&key.id);
                }
            }
            batch.retain(|version| unprocessed.contains(&version.key.id));
            if !batch.is_empty() {
                self.shared.target.throttled();
                self.shared.target.pause_for_rest("BatchWriteItem", stuck_since, &mut backoff).await?;
            }
        }
        Ok(None)
    }

    /// Returns the keys that the target has left unprocessed.
    async fn send_batch(&self, versions: &[&Version], lane: Lane) -> Result<BTreeSet<Digest>, SyncError> {
        if self.is_stopping.get() {
            return std::future::pending().await;
        }
        let target = self.target();
        let request = batch_request(target.name, versions);
        let units = versions.len().max(request.len() / JSON_BYTES_PER_UNIT);
        let call = Call { units: Some((lane, units as f64)), ..Call::encoded("BatchWriteItem", request) };
        self.writes_under_way.update(|count| count + 1);
        let writing = Writing { mirror: self, versions, call };
        let reply = target.side.send(&writing.call).await?;
        let id_of = |request: Raw| {
            let item = request.at(&["PutRequest", "Item"]).or_else(|| request.at(&["DeleteRequest", "Key"]))?;
            let key = Key::of_item(&item, target.keys)?;
            versions.iter().any(|version| version.key.id == key.id).then_some(key.id)
        };
        let unprocessed = reply.elements_at(&["UnprocessedItems", target.name]).into_iter().flatten();
        unprocessed.map(id_of).collect::<Option<_>>().ok_or_else(|| target.side.bad_reply("BatchWriteItem"))
    }
}

/// The name of a table needs no escapes.
fn batch_request(table: &str, versions: &[&Version]) -> Bytes {
    let head = format!(r#"{{"ReturnConsumedCapacity":"TOTAL","RequestItems":{{"{table}":["#);
    let mut parts = vec![head.as_bytes()];
    for (number, Version { key, item }) in versions.iter().enumerate() {
        if number > 0 {
            parts.push(b",");
        }
        match item {
            Some(item) => parts.extend([br#"{"PutRequest":{"Item":"#, item.as_bytes(), b"}}"]),
            None => parts.extend([br#"{"DeleteRequest":{"Key":"#, key.json.as_bytes(), b"}}"]),
        }
    }
    parts.push(b"]}}");
    parts.concat().into()
}
