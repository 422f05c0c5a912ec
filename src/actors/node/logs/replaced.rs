//! The records that a log's unapplied entries will replace.
//!
//! Applying an entry needs the old record, for the digests and the indexes. It is read while the
//! entry waits for its commit, and kept here because the cache may evict it.

use std::collections::BTreeMap;
use std::rc::Rc;

use slipring_dynamo::leaders::log::PartitionLog;
use slipring_dynamo::record_key::RecordKey;
use slipring_messages::replica::StoredRecord;
use smallvec::SmallVec;

use crate::node::node_parts::Found;

/// The committed records of the keys that one log is about to write.
#[derive(Default)]
pub(super) struct Replaced(BTreeMap<RecordKey, Kept>);

#[derive(Default)]
struct Kept {
    /// The index of the last entry that writes the key.
    needed_until: u64,
    /// `None` while the record is being read.
    record: Option<Found>,
}

impl Replaced {
    /// Returns the keys whose records have not been asked for, each with the size of its entry.
    /// [`found`](Self::found) must follow for each.
    pub(super) fn missing(&mut self, log: &PartitionLog) -> SmallVec<(RecordKey, usize), 1> {
        let mut missing = SmallVec::new();
        for (index, entry) in log.after(log.applied().index) {
            let Some((key, _)) = &entry.write else { continue };
            if let Some(kept) = self.0.get_mut(key) {
                kept.needed_until = index;
            } else {
                self.0.insert(key.clone(), Kept { needed_until: index, record: None });
                missing.push((key.clone(), entry.bytes()));
            }
        }
        missing
    }

    pub(super) fn found(&mut self, key: RecordKey, record: Found) {
        self.0.entry(key).or_default().record = Some(record);
    }

    /// Records that a write of this key has been committed.
    pub(super) fn overtake(&mut self, key: &RecordKey, record: Option<&Rc<StoredRecord>>) {
        if let Some(Kept { record: Some(kept), .. }) = self.0.get_mut(key) {
            *kept = Ok(record.cloned());
        }
    }

    pub(super) fn get(&self, key: &RecordKey) -> Option<&Found> {
        self.0.get(key)?.record.as_ref()
    }

    /// Whether no record is being read.
    pub(super) fn is_complete(&self) -> bool {
        self.0.values().all(|kept| kept.record.is_some())
    }

    /// Drops the records whose entries are applied or discarded.
    pub(super) fn release(&mut self, log: &PartitionLog) {
        let unapplied = log.applied().index + 1..=log.last().index;
        self.0.retain(|_, kept| unapplied.contains(&kept.needed_until));
    }

    /// Frees the last node, which an emptied map keeps.
    pub(super) fn shrink(&mut self) {
        if self.0.is_empty() {
            *self = Self::default();
        }
    }
}
