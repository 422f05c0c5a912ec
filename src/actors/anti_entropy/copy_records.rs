//! Copies the records of a partition that differ between this node and a peer. Repair, moves and
//! refills all do it this way.
//!
//! ```text
//!   list a batch of keys on both sides ──▶ read those that differ ──▶ store them ──▶ pause
//!                                          list the next batch meanwhile
//! ```

use std::collections::BTreeMap;

use actix::Recipient;
use futures_util::future::{OptionFuture, join};
use slipring_dynamo::anti_entropy::batch_size::BatchSize;
use slipring_dynamo::anti_entropy::exchange::{Differences, Listed, differences};
use slipring_dynamo::anti_entropy::merkle::LeafSet;
use slipring_dynamo::feature_level::FeatureLevel;
use slipring_dynamo::record_key::RecordKey;
use slipring_dynamo::ring::PartitionId;
use slipring_dynamo::versions::precedence::Insistence;
use slipring_dynamo::versions::siblings::Siblings;
use slipring_item::TableSchema;
use slipring_messages::TraceId;
use slipring_messages::repair::{BucketSlice, ListBuckets, ReadTableDigests, RepairError};
use slipring_messages::replica::{ReadReplica, ReadReplicaError, Slot, WriteReplica, WriteReplicaError};
use slipring_messages::together::Together;
use tokio::time::Instant;

use super::ComparisonState;
use super::repair_recipients::RepairRecipients;
use crate::coordinator::coordination::{ask, ask_all};

/// Listing this many records costs about as much as transferring one.
const LOOKS_PER_MOVE: u64 = 8;

/// The last batch of a range counts as this many listed records, because its size is unknown.
const LAST_LOOKS: u64 = 32;

/// The most tables that one message names.
const TABLES_AT_ONCE: usize = 128;

/// The size of a record beyond its key and payload, in bytes.
const RECORD_OVERHEAD_BYTES: usize = 64;

/// Why a comparison was aborted. Records that were already transferred stay.
#[derive(Debug, thiserror::Error)]
pub(super) enum ExchangeError {
    #[error(transparent)]
    Ask(#[from] RepairError),
    #[error(transparent)]
    Read(#[from] ReadReplicaError),
    #[error(transparent)]
    Write(#[from] WriteReplicaError),
    #[error("anti-entropy is paused, or the node is stopping")]
    Paused,
    #[error("the Merkle trees differ although their records match: checking both trees")]
    TreesDoNotFit,
}

/// The records that were transferred.
#[derive(Clone, Copy, Default)]
pub(super) struct Copied {
    pub(super) pulled: u64,
    pub(super) pushed: u64,
    bytes: u64,
}

/// Which of the differing records are copied.
#[derive(Clone, Copy)]
enum Direction<'a> {
    BothWays,
    Pull(&'a dyn Fn(&RecordKey) -> bool),
}

/// The keys of one batch.
struct Batch {
    differences: Differences,
    /// How many records each side has read.
    looks: u64,
    /// The fraction of full speed that the peer allows itself. The peer may have clients to protect
    /// even when this node has none.
    peer_speed: f64,
}

/// One partition and one peer.
#[derive(Clone, Copy)]
pub(super) struct Copier<'a> {
    pub(super) state: &'a ComparisonState,
    pub(super) peer: &'a RepairRecipients,
    pub(super) partition: PartitionId,
}

impl Copier<'_> {
    /// Gives each side the records under these leaves that it lacks.
    pub(super) async fn exchange(self, leaves: LeafSet) -> Result<Copied, ExchangeError> {
        let tables = self.differing_tables(Vec::new()).await;
        self.copy(leaves, tables, Direction::BothWays).await
    }

    /// Fetches the `wanted` records that the peer holds and this node lacks. It needs no trees, and
    /// writes nothing to the peer.
    pub(super) async fn fetch_partition(self, wanted: &dyn Fn(&RecordKey) -> bool) -> Result<(), ExchangeError> {
        self.copy((0..=u8::MAX).collect(), None, Direction::Pull(wanted)).await?;
        self.check_peer_is_replica().await
    }

    /// Like [`fetch_partition`](Self::fetch_partition), for the tables with these storage names.
    pub(super) async fn fetch_tables(self, tables: Vec<String>) -> Result<(), ExchangeError> {
        let differing = self.differing_tables(tables.clone()).await.unwrap_or_else(|| tables.clone());
        let is_wanted = |key: &RecordKey| tables.iter().any(|table| table == key.table());
        self.copy((0..=u8::MAX).collect(), Some(differing), Direction::Pull(&is_wanted)).await?;
        self.check_peer_is_replica().await
    }

    /// Merges the peer's copy of one record into this node's. A peer whose copy is damaged too has
    /// nothing to add.
    pub(super) async fn fetch_record(self, key: &RecordKey) -> Result<(), ExchangeError> {
        match self.transfer(std::slice::from_ref(key), &[]).await {
            Ok(copied) => self.state.spend(copied.pulled, copied.bytes, 1.0).await,
            Err(ExchangeError::Read(ReadReplicaError::Corrupt)) => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Listing keys ignores the ring epoch, but this read does not. A peer that has handed the
    /// partition over refuses it, so its empty list is not mistaken for an empty partition.
    async fn check_peer_is_replica(self) -> Result<(), ExchangeError> {
        let any_key = RecordKey::new(self.partition, TableSchema::kv().name.as_str(), &[0]);
        read(&self.peer.read, self.state.epoch(), &[any_key]).await.map(drop)
    }

    fn does_peer_know_tables(self) -> bool {
        self.state.view.borrow().feature_level >= FeatureLevel::BATCHED_READS
    }

    /// Compares these tables, or all if there are none. Returns `None` if a side cannot tell.
    async fn differing_tables(self, tables: Vec<String>) -> Option<Vec<String>> {
        if !self.does_peer_know_tables() {
            return None;
        }
        let read = ReadTableDigests { partition: self.partition, tables };
        let local = &self.state.shard(self.partition).tables;
        let (ours, theirs) = join(ask(Some(local), read.clone()), ask(Some(&self.peer.tables), read)).await;
        let (mut ours, mut theirs) = (ours.ok()??, theirs.ok()??);
        ours.retain(|table, digest| theirs.remove(table) != Some(*digest));
        Some(ours.into_keys().chain(theirs.into_keys()).collect())
    }

    /// `None` stands for all tables.
    async fn copy(
        self,
        leaves: LeafSet,
        tables: Option<Vec<String>>,
        direction: Direction<'_>,
    ) -> Result<Copied, ExchangeError> {
        let groups = tables.map_or(vec![Vec::new()], |mut tables| {
            tables.sort_unstable();
            tables.chunks(TABLES_AT_ONCE).map(<[String]>::to_vec).collect()
        });
        let mut total = Copied::default();
        for tables in groups {
            let copied = self.copy_batches(leaves, &tables, direction, &mut total).await;
            copied.inspect_err(|_| self.state.batch_size.update(BatchSize::after_failure))?;
        }
        Ok(total)
    }

    async fn copy_batches(
        self,
        leaves: LeafSet,
        tables: &[String],
        direction: Direction<'_>,
        total: &mut Copied,
    ) -> Result<(), ExchangeError> {
        // An older peer lists all tables, so the batches begin and end where these do.
        let start = tables.first().map(|table| RecordKey::new(self.partition, table, &[]));
        let is_within = |key: &RecordKey| tables.last().is_none_or(|last| key.table() <= last.as_str());
        let mut next = Some(self.list(leaves, tables, start).await);
        while let Some(Batch { differences, looks, peer_speed }) = next.transpose()? {
            if !self.state.works() {
                return Err(ExchangeError::Paused);
            }
            let Differences { mut push, mut pull, compared_up_to } = differences;
            if let Direction::Pull(wanted) = direction {
                pull.retain(wanted);
                push.clear();
            }
            let began = Instant::now();
            let listing = compared_up_to.filter(is_within).map(|last| self.list(leaves, tables, Some(last)));
            let (copied, listed) = join(self.transfer(&pull, &push), OptionFuture::from(listing)).await;
            let Copied { pulled, pushed, bytes } = copied?;
            total.pulled += pulled;
            total.pushed += pushed;
            let [records_per_s, bytes_per_s] = self.state.pace.borrow().rates(peer_speed);
            let records_per_s = records_per_s.min(bytes_per_s / (bytes / looks + 1) as f64);
            self.state.batch_size.update(|size| size.after(began.elapsed(), records_per_s));
            self.state.spend(pulled + pushed + looks / LOOKS_PER_MOVE, bytes, peer_speed).await;
            next = listed;
        }
        Ok(())
    }

    async fn list(self, leaves: LeafSet, tables: &[String], after: Option<RecordKey>) -> Result<Batch, RepairError> {
        let BatchSize(limit) = self.state.batch_size.get();
        let tables = if self.does_peer_know_tables() { tables.to_vec() } else { Vec::new() };
        let list = ListBuckets { partition: self.partition, leaves, after, limit, tables };
        let local = &self.state.shard(self.partition).list;
        let (ours, theirs) = join(ask(Some(local), list.clone()), ask(Some(&self.peer.list), list)).await;
        let (ours, theirs) = (ours?, theirs?);
        let peer_speed = f64::from(theirs.speed_percent) / 100.0;
        let listed = |slice: BucketSlice| Listed { records: slice.records, covers_up_to: slice.covers_up_to };
        let differences = differences(&listed(ours), &listed(theirs));
        let looks = if differences.compared_up_to.is_some() { limit.into() } else { LAST_LOOKS };
        Ok(Batch { differences, looks, peer_speed })
    }

    /// Merges the peer's copies into this node's, and then this node's into the peer's.
    async fn transfer(self, pull: &[RecordKey], push: &[RecordKey]) -> Result<Copied, ExchangeError> {
        let local = self.state.shard(self.partition);
        let pulled = read(&self.peer.read, self.state.epoch(), pull).await?;
        let mut bytes = self.store(&local.write, &pulled).await?;
        let mut pushed = read(&local.read, self.state.epoch(), push).await?;
        pushed.retain(|key, siblings| pulled.get(key) != Some(siblings));
        bytes += self.store(&self.peer.write, &pushed).await?;
        Ok(Copied { pulled: pulled.len() as u64, pushed: pushed.len() as u64, bytes })
    }

    /// Returns the size of the records.
    async fn store(
        self,
        to: &Recipient<Together<WriteReplica>>,
        records: &BTreeMap<RecordKey, Siblings>,
    ) -> Result<u64, ExchangeError> {
        let writes = records.iter().map(|(key, siblings)| WriteReplica {
            trace: TraceId::BACKGROUND,
            epoch: self.state.epoch(),
            key: key.clone(),
            slot: Slot::Own,
            siblings: siblings.clone(),
            conflict: self.state.conflict(key.table()),
            insists: Insistence::Nothing,
        });
        let outcomes = ask_all(Some(to), writes.collect()).await;
        let sizes =
            records.iter().map(|(key, copy)| key.as_bytes().len() + copy.payload_bytes() + RECORD_OVERHEAD_BYTES);
        let bytes = sizes.sum::<usize>() as u64;
        let metrics = &self.state.metrics.repair;
        metrics.keys_repaired.inc_by(outcomes.iter().flatten().count() as u64);
        metrics.bytes_repaired.inc_by(bytes);
        outcomes.into_iter().collect::<Result<(), _>>()?;
        Ok(bytes)
    }
}

/// Reads the copies of these keys, and leaves out the empty ones.
async fn read(
    from: &Recipient<Together<ReadReplica>>,
    epoch: u64,
    keys: &[RecordKey],
) -> Result<BTreeMap<RecordKey, Siblings>, ExchangeError> {
    let ask_for_all = |is_for_repair: bool| {
        let (trace, binds) = (TraceId::BACKGROUND, false);
        let read =
            |key: &RecordKey| ReadReplica { trace, epoch, key: key.clone(), slot: Slot::Own, binds, is_for_repair };
        ask_all(Some(from), keys.iter().map(read).collect())
    };
    // Released nodes cannot decode `is_for_repair`, so it is sent only where it is needed.
    let mut copies = ask_for_all(false).await;
    if copies.contains(&Err(ReadReplicaError::Unfilled)) {
        copies = ask_for_all(true).await;
    }
    let mut records = BTreeMap::new();
    for (key, copy) in keys.iter().zip(copies) {
        let siblings = copy?;
        if !siblings.is_empty() {
            records.insert(key.clone(), siblings);
        }
    }
    Ok(records)
}
