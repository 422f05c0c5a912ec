//! Reads a shard's part of a table's records, or of an index's old entries, slice by slice.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use slipring_dynamo::indexes::entry::{EntryPlace, IndexOwner};
use slipring_dynamo::record_key::RecordKey;
use slipring_dynamo::ring::PartitionId;
use slipring_messages::replica::ReadReplicaError;
use slipring_storage::{ScanRange, Space, Storage};

use super::unreadable;

/// One slice of a clearing reads at most this many pages. It must pass over the entries of other
/// shards faster than those shards add them.
const CLEARING_PAGES_MAX: usize = 64;

/// A position in a walk through the old entries of an index. It is not stored, because a restarted
/// shard can begin again with the entries that remain.
#[derive(Clone, Default, PartialEq, Eq)]
pub(super) struct Clearing {
    after: Option<Bytes>,
}

/// Entries that a shard deletes before it builds their index.
pub(super) struct OldEntries {
    pub(super) keys: Vec<Bytes>,
    /// Where the clearing continues, or `None` at the end.
    pub(super) next: Option<Clearing>,
}

/// A position in a walk through the records of a table.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Cursor {
    pub(super) partition: u32,
    /// The last record seen in that partition.
    after: Option<Bytes>,
}

impl Cursor {
    pub(super) fn at(partition: u32) -> Self {
        Self { partition, after: None }
    }

    /// Encodes the cursor for the indexer, which keeps it between slices.
    pub(super) fn to_bytes(&self) -> Bytes {
        [&self.partition.to_be_bytes()[..], self.after.as_deref().unwrap_or_default()].concat().into()
    }

    /// Decodes the result of `to_bytes`.
    pub(super) fn after(bytes: &Bytes) -> Self {
        let Some((partition, last)) = bytes.split_first_chunk::<4>() else { return Self::default() };
        let after = (!last.is_empty()).then(|| bytes.slice(partition.len()..));
        Self { partition: u32::from_be_bytes(*partition), after }
    }
}

/// Stored keys and values, and the cursor to continue from (`None` at the end).
pub(super) type Walked = (Vec<(Bytes, Bytes)>, Option<Cursor>);

/// The partitions of one shard.
#[derive(Clone, Copy)]
pub(super) struct OwnPartitions {
    pub(super) shard: usize,
    pub(super) shards: usize,
    /// The number of partitions in the ring.
    pub(super) partitions: u32,
}

impl OwnPartitions {
    pub(super) fn contains(self, partition: PartitionId) -> bool {
        partition.shard_of(self.shards) == self.shard
    }

    /// A malformed entry belongs to every shard.
    pub(super) fn contains_entry(self, entry: &Bytes) -> bool {
        EntryPlace::of_entry(entry).is_none_or(|place| self.contains(place.partition()))
    }

    /// Returns about `limit` entries of these partitions, from a position of the index's clearing.
    pub(super) fn old_entries(
        self,
        storage: &dyn Storage,
        index: IndexOwner,
        from: Option<Clearing>,
        limit: usize,
    ) -> Result<OldEntries, ReadReplicaError> {
        let prefix = index.to_bytes();
        let all = ScanRange::prefix(&prefix);
        let mut old = OldEntries { keys: Vec::new(), next: from };
        for _ in 0..CLEARING_PAGES_MAX {
            let Some(Clearing { after }) = &old.next else { break };
            let range = after.as_deref().map_or(all, |last| all.after(last));
            let page = storage.scan(Space::Indexes, range, limit).map_err(unreadable)?;
            let keys = page.entries.into_iter().map(|(key, _)| key).chain(page.corrupt);
            old.keys.extend(keys.filter(|key| self.contains_entry(key)));
            old.next = page.resume_after.map(|last| Clearing { after: Some(last) });
            if old.keys.len() >= limit {
                break;
            }
        }
        Ok(old)
    }

    /// Returns the next records of a table in these partitions. Unreadable records are
    /// skipped, because the write that replaces one adds its entries.
    pub(super) fn walk(
        self,
        storage: &dyn Storage,
        table: &str,
        mut at: Cursor,
        limit: usize,
    ) -> Result<Walked, ReadReplicaError> {
        let (mut records, mut steps) = (Vec::new(), 0);
        while steps < limit {
            if at.partition >= self.partitions {
                return Ok((records, None));
            }
            steps += 1;
            if self.contains(PartitionId(at.partition)) {
                let prefix = RecordKey::new(PartitionId(at.partition), table, &[]);
                let all = ScanRange::prefix(prefix.as_bytes());
                let range = at.after.as_deref().map_or(all, |last| all.after(last));
                let page = storage.scan(Space::Records, range, limit - steps + 1).map_err(unreadable)?;
                steps += page.entries.len();
                records.extend(page.entries);
                if let Some(last) = page.resume_after {
                    at.after = Some(last);
                    continue;
                }
            }
            at = Cursor::at(at.partition + 1);
        }
        Ok((records, Some(at)))
    }
}
