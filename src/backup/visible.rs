//! The values of a record that a read would have returned at a given time.

use std::collections::BTreeMap;

use bytes::Bytes;
use slipring_dynamo::record_key::RecordKey;
use slipring_dynamo::versions::siblings::{Siblings, Version};
use slipring_item::{Conflict, Decision, Intent, Item, Standing, TransactionId, TransactionRecord};

use super::entry::{Entry, SavedValue};

/// The transactions that were decided by a given time.
pub type Decisions = BTreeMap<TransactionId, Decision>;

/// Returns the values that a key had at `at_ms`, or `None` if it had none.
#[must_use]
pub fn visible_entry(
    conflict: Conflict,
    key: &RecordKey,
    mut siblings: Siblings,
    decisions: &Decisions,
    at_ms: u64,
) -> Option<Entry> {
    if conflict == Conflict::Lww {
        siblings.keep_latest();
    }
    let mut versions = siblings.versions().to_vec();
    // A restore turns expiry off, and brings back the expired items that were not deleted yet.
    for stamped in versions.iter_mut().filter(|version| conflict == Conflict::Lww && version.is_stamped()) {
        stamped.expires_at_ms = None;
    }
    versions.retain(|version| version.is_visible(at_ms));
    let value = |Version { value, expires_at_ms, .. }: Version| {
        let bytes = value?;
        if !Intent::is_one(&bytes) {
            return Some(SavedValue { item: bytes, expires_at_ms });
        }
        // An undecodable intent is dropped. No version of Slipring writes one.
        let intent = Intent::from_bytes(&bytes).ok()?;
        // A transaction that was undecided at that time counts as aborted.
        let decision = decisions.get(&intent.transaction).copied().unwrap_or(Decision::Aborted);
        Some(SavedValue { item: intent.settled(decision)?, expires_at_ms })
    };
    let values: Vec<SavedValue> = versions.into_iter().filter_map(value).collect();
    (!values.is_empty()).then(|| Entry::new(Bytes::copy_from_slice(key.key()), values))
}

/// Decodes a record of the transactions table, if it holds a decision.
#[must_use]
pub fn decided(siblings: &Siblings) -> Option<(TransactionRecord, Decision)> {
    let version = siblings.versions().iter().max_by_key(|version| version.rank())?;
    let record = TransactionRecord::of_item(&Item::from_bytes(version.value.as_ref()?).ok()?)?;
    match record.standing {
        Standing::Decided(decision) => Some((record, decision)),
        Standing::Pending => None,
    }
}
