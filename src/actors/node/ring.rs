//! A `Node` shard's knowledge of the ring: which requests it refuses as stale, which epoch must
//! survive a restart, and which partitions it has handed over.

use std::collections::BTreeMap;
use std::sync::Arc;

use actix::Handler;
use bytes::Bytes;

use super::Node;
use super::lookups::Demand;
use super::node_parts::StorageKey;
use crate::dynamo::node_id::NodeId;
use crate::dynamo::ring::PartitionId;
use crate::dynamo::ring::topology::{Phase, Topology};
use crate::dynamo::versions::siblings::Siblings;
use crate::messages::metadata::MetadataChanged;
use crate::messages::replica::{ReadReplica, ReadReplicaError, StaleEpoch, StorageRefusal};
use crate::messages::together::Answers;
use crate::storage::{ReadError, ScanRange, Space, Storage};

/// The key prefix under which each shard stores the newest epoch that it has used or promised.
const EPOCH_KEY_PREFIX: &[u8] = b"ring_epoch/";

/// The ring, as a shard knows it.
pub(super) struct KnownRing {
    local: NodeId,
    /// `None` until the metadata arrives.
    topology: Option<Arc<Topology>>,
    /// The greatest number of replicas that any table has.
    widest: usize,
    /// The newest epoch that was used or promised before this process started. Older requests are
    /// refused, even while this shard itself knows only an older ring.
    inherited: u64,
    /// The epoch on disk, which the next start inherits.
    on_disk: u64,
    /// The ticket and the epoch of the pending write, if any.
    on_its_way: Option<(u64, u64)>,
    /// The epoch promised for each partition to a sender that knows a newer ring than this shard.
    promised: BTreeMap<PartitionId, u64>,
    /// Binding reads that wait for the disk.
    bound: Vec<BindingRead>,
}

/// A binding read that waits for its promise, and for the key's pending write, to reach the disk.
struct BindingRead {
    /// 0 once the promise is as durable as it will get.
    epoch: u64,
    /// The ticket of the pending write, or 0 if there is none.
    ticket: u64,
    key: StorageKey,
    answers: Answers<Result<Siblings, ReadReplicaError>>,
    at: usize,
}

impl KnownRing {
    /// Loads the newest epoch that any shard has used or promised.
    pub(super) fn load(local: NodeId, storage: &dyn Storage) -> Result<Self, ReadError> {
        let page = storage.scan(Space::Meta, ScanRange::prefix(EPOCH_KEY_PREFIX), usize::MAX)?;
        let epoch = |value: &Bytes| <[u8; 8]>::try_from(value.as_ref()).ok().map(u64::from_be_bytes);
        let inherited = page.entries.iter().filter_map(|(_, value)| epoch(value)).max().unwrap_or(0);
        Ok(Self {
            local,
            topology: None,
            widest: 1,
            inherited,
            on_disk: inherited,
            on_its_way: None,
            promised: BTreeMap::new(),
            bound: Vec::new(),
        })
    }

    pub(super) fn local(&self) -> &NodeId {
        &self.local
    }

    /// Returns the ring's partition count, or 0 until the metadata arrives.
    pub(super) fn partitions(&self) -> u32 {
        self.topology.as_ref().map_or(0, |topology| topology.ring().partitions())
    }

    fn epoch(&self) -> u64 {
        self.topology.as_ref().map_or(0, |topology| topology.epoch())
    }

    /// Returns the epoch that this shard both uses and has stored, once pending writes are on disk.
    pub(super) fn lasting_epoch(&self) -> u64 {
        self.on_its_way.map_or(self.on_disk, |(_, epoch)| epoch).min(self.epoch())
    }

    /// Returns the epoch that must survive a restart.
    fn epoch_to_persist(&self) -> u64 {
        self.promised.values().copied().fold(self.epoch(), u64::max)
    }

    /// Whether no partition refuses a request of this epoch.
    pub(super) fn is_current(&self, epoch: u64) -> bool {
        epoch >= self.epoch_to_persist().max(self.inherited)
    }

    /// Returns the required epoch if `epoch` is too old for a request to this partition.
    pub(super) fn refuses(&self, partition: PartitionId, epoch: u64) -> Option<StaleEpoch> {
        let known = self.topology.as_ref().map_or(0, |topology| topology.fence(partition));
        let known = known.max(self.promised.get(&partition).copied().unwrap_or(0));
        let needed = if self.epoch() < self.inherited { self.inherited.max(known) } else { known };
        (epoch < needed).then_some(StaleEpoch { epoch: needed })
    }

    /// Promises to refuse requests to the partition with an older epoch from now on.
    fn promise(&mut self, partition: PartitionId, epoch: u64) {
        if epoch > self.epoch() {
            let promised = self.promised.entry(partition).or_default();
            *promised = epoch.max(*promised);
        }
    }

    /// Returns the topology, unless it is unknown or older than the inherited epoch.
    pub(super) fn up_to_date(&self) -> Option<&Arc<Topology>> {
        self.topology.as_ref().filter(|known| known.epoch() >= self.inherited)
    }

    /// Returns the epoch on which [`has_left`](Self::has_left) bases its answers.
    pub(super) fn certain_epoch(&self) -> Option<u64> {
        self.up_to_date().map(|topology| topology.epoch())
    }

    /// Whether the partition has been handed over to others for good.
    pub(super) fn has_left(&self, partition: PartitionId) -> bool {
        let Some(topology) = self.up_to_date() else { return false };
        topology.phase(partition) == Phase::Settled && !topology.holds(&self.local, partition, self.widest)
    }
}

impl Node {
    /// Makes a binding read's promise. Returns whether the read may be answered at once.
    ///
    /// It must wait for a pending write of its key. A former sequencer may still count that write,
    /// and the reader would decide without it.
    pub(super) fn bind(&mut self, read: &ReadReplica) -> bool {
        self.ring.promise(read.key.partition(), read.epoch);
        read.epoch <= self.ring.on_disk && !self.pending.contains(&StorageKey::of(&read.key, &read.slot))
    }

    /// Queues a binding read. [`send_off`](Self::send_off) must follow.
    pub(super) fn answer_later(
        &mut self,
        read: &ReadReplica,
        answers: &Answers<Result<Siblings, ReadReplicaError>>,
        at: usize,
    ) {
        let key = StorageKey::of(&read.key, &read.slot);
        let ticket = self.pending.ticket(&key).unwrap_or(0);
        self.ring.bound.push(BindingRead { epoch: read.epoch, ticket, key, answers: answers.clone(), at });
        self.remember_epoch();
    }

    /// Answers the binding reads that waited for the writes up to ticket `last`.
    pub(super) fn answer_binding_reads(&mut self, last: u64) {
        let on_disk = self.ring.on_disk;
        let is_due = |read: &mut BindingRead| read.epoch <= on_disk && read.ticket <= last;
        for BindingRead { key, answers, at, .. } in self.ring.bound.extract_if(.., is_due).collect::<Vec<_>>() {
            self.with_committed(key, Demand::accepted(0), move |_, found| {
                answers.give(at, found.map(|record| record.map(|record| record.siblings.clone()).unwrap_or_default()));
            });
        }
    }

    /// Adds the newest used or promised epoch to the current batch, unless it is already stored.
    pub(super) fn remember_epoch(&mut self) {
        let epoch = self.ring.epoch_to_persist();
        if epoch <= self.ring.on_disk || self.ring.on_its_way.is_some() {
            return;
        }
        let key = Bytes::from([EPOCH_KEY_PREFIX, self.shard.to_string().as_bytes()].concat());
        self.gathered.put_into_reserve(Space::Meta, key.clone(), Bytes::copy_from_slice(&epoch.to_be_bytes()));
        // A promise must survive a crash, whatever `storage.durability` says for records.
        self.gathered.demand_sync();
        let ticket = self.pending.add(StorageKey { space: Space::Meta, key }, None);
        self.ring.on_its_way = Some((ticket, epoch));
    }

    /// Handles the commit or refusal of all writes up to ticket `last`.
    pub(super) fn epoch_settled(&mut self, last: u64, refused: Option<&StorageRefusal>) {
        let Some((_, epoch)) = self.ring.on_its_way.take_if(|(ticket, _)| *ticket <= last) else { return };
        match refused {
            None => {
                self.ring.on_disk = self.ring.on_disk.max(epoch);
                // A newer epoch may be waiting by now.
                self.remember_epoch();
            }
            // Reads continue on a full disk. The promise is then kept in memory only, and the next
            // binding read tries to store it again.
            Some(StorageRefusal::DiskFull { .. }) => self.ring.bound.iter_mut().for_each(|read| read.epoch = 0),
            Some(refused) => {
                for BindingRead { answers, at, .. } in self.ring.bound.drain(..) {
                    answers.give(at, Err(ReadReplicaError::Unreadable { reason: refused.to_string() }));
                }
            }
        }
    }
}

impl Handler<MetadataChanged> for Node {
    type Result = ();

    fn handle(&mut self, MetadataChanged(metadata): MetadataChanged, _: &mut Self::Context) {
        let known = std::mem::replace(&mut self.tables, metadata.live_tables());
        self.ring.widest = metadata.widest();
        self.ring.topology = Some(Arc::clone(metadata.topology()));
        let epoch = self.ring.epoch();
        self.ring.promised.retain(|_, promised| *promised > epoch);
        self.follow_indexes(&metadata, &known);
        self.follow_archives(&metadata);
        self.remember_epoch();
        self.follow_logs(&metadata);
        self.send_off();
    }
}
