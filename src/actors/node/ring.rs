//! A `Node` shard's knowledge of the ring: which requests it refuses as stale, which epoch must
//! survive a restart, and which partitions it has handed over.

use std::collections::BTreeMap;
use std::sync::Arc;

use slipring_dynamo::indexes::partition_set::PartitionSet;
use slipring_dynamo::meta_keys;
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::record_key::RecordKey;
use slipring_dynamo::ring::PartitionId;
use slipring_dynamo::ring::topology::{Phase, Topology};
use slipring_dynamo::versions::siblings::Siblings;
use slipring_item::{TableId, TableSchema};
use slipring_messages::batched::ReplyTo;
use slipring_messages::replica::{ReadReplica, ReadReplicaError, StaleEpoch, StorageRefusal};
use slipring_metadata::{ChangedTables, LiveTables};
use slipring_storage::{Batch, ReadError, Space, Storage};

use super::node_parts::StorageKey;
use super::record_store::RecordStore;
use crate::recovery::disk_marks::stored_epoch;

/// The key prefix under which each shard stores the newest epoch that it has used or promised.
const EPOCH_KEY_PREFIX: &[u8] = meta_keys::RING_EPOCHS;

/// The ring, as a shard knows it.
pub(super) struct KnownRing {
    local: NodeId,
    /// `None` until the metadata arrives.
    topology: Option<Arc<Topology>>,
    /// Records of a dropped table are neither accepted nor kept.
    tables: LiveTables,
    /// The epoch of the last change of any table.
    newest_table_fence: u64,
    /// The greatest number of replicas that any table has.
    widest: usize,
    /// How many nodes keep each table's records of a partition. It is empty during a move.
    replicas: BTreeMap<TableId, usize>,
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
pub(super) struct BindingRead {
    /// 0 once the promise is as durable as it will get.
    epoch: u64,
    /// The ticket of the pending write, or 0 if there is none.
    ticket: u64,
    pub(super) key: StorageKey,
    pub(super) reply: ReplyTo<Result<Siblings, ReadReplicaError>>,
}

impl KnownRing {
    /// Loads the newest epoch that any shard has used or promised.
    pub(super) fn load(local: NodeId, storage: &dyn Storage) -> Result<Self, ReadError> {
        let inherited = stored_epoch(storage)?;
        Ok(Self {
            local,
            topology: None,
            tables: LiveTables::default(),
            newest_table_fence: 0,
            widest: 1,
            replicas: BTreeMap::new(),
            inherited,
            on_disk: inherited,
            on_its_way: None,
            promised: BTreeMap::new(),
            bound: Vec::new(),
        })
    }

    fn epoch(&self) -> u64 {
        self.topology.as_ref().map_or(0, |topology| topology.epoch())
    }

    /// Returns the epoch that this shard both uses and has stored, once pending writes are on disk.
    pub(super) fn lasting_epoch(&self) -> u64 {
        self.on_its_way.map_or(self.on_disk, |(_, epoch)| epoch).min(self.epoch())
    }

    /// Returns the epoch whose fences this shard enforces, also after a restart. A full disk is
    /// not waited for, because dropping a table is the way to free it.
    pub(super) fn enforced_epoch(&self) -> u64 {
        if self.on_its_way.is_some() { self.on_disk.min(self.epoch()) } else { self.epoch() }
    }

    /// Returns the epoch that must survive a restart.
    fn epoch_to_persist(&self) -> u64 {
        self.promised.values().copied().fold(self.epoch(), u64::max)
    }

    /// Whether no partition or table refuses a request of this epoch.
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

    /// Returns the required epoch if `epoch` is too old for the table with this storage name.
    pub(super) fn refuses_table(&self, table: &str, epoch: u64) -> Option<StaleEpoch> {
        let needed = match self.up_to_date() {
            None => self.inherited,
            Some(_) if epoch >= self.newest_table_fence => return None,
            Some(_) if self.is_dropped(table) => self.newest_table_fence,
            Some(topology) => topology.table_fences.epoch_of(TableSchema::shown_name(table)),
        };
        (epoch < needed).then_some(StaleEpoch { epoch: needed })
    }

    /// Returns the required epoch if `epoch` is too old for the key's partition or for its table.
    pub(super) fn refuses_key(&self, key: &RecordKey, epoch: u64) -> Option<StaleEpoch> {
        if self.is_current(epoch) {
            return None;
        }
        self.refuses(key.partition(), epoch).or_else(|| self.refuses_table(key.table(), epoch))
    }

    /// Like [`refuses_key`](Self::refuses_key), for a table's keys in any of these partitions.
    pub(super) fn refuses_any(&self, partitions: &PartitionSet, table: &str, epoch: u64) -> Option<StaleEpoch> {
        if self.is_current(epoch) {
            return None;
        }
        let stale = partitions.iter().find_map(|partition| self.refuses(partition, epoch));
        stale.or_else(|| self.refuses_table(table, epoch))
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

    /// Returns how many nodes keep the record. A node that is a replica only for tables with a
    /// greater N gets no writes of the others, so it must not keep their outdated copies.
    pub(super) fn replicas_of(&self, key: &RecordKey) -> usize {
        let known = TableSchema::stored_id(key.table()).and_then(|id| self.replicas.get(&id));
        known.copied().unwrap_or(self.widest)
    }

    /// Whether the partition has been handed over to others for good.
    pub(super) fn has_left(&self, partition: PartitionId) -> bool {
        self.is_beyond(partition, self.widest)
    }

    /// Whether this node is not among that many replicas of a partition, and no move makes it one.
    pub(super) fn is_beyond(&self, partition: PartitionId, replicas: usize) -> bool {
        let Some(topology) = self.up_to_date() else { return false };
        topology.phase(partition) == Phase::Settled && !topology.holds(&self.local, partition, replicas)
    }

    /// Whether the record belongs to a table that was dropped.
    pub(super) fn is_of_dropped_table(&self, key: &RecordKey) -> bool {
        self.is_dropped(key.table())
    }

    /// Whether the table with this storage name was dropped.
    pub(super) fn is_dropped(&self, table: &str) -> bool {
        TableSchema::stored_id(table).is_some_and(|id| self.tables.is_dropped(id))
    }

    /// Whether the record is a leftover: its table was dropped, or its partition was handed over.
    pub(super) fn is_left_over(&self, key: &RecordKey) -> bool {
        self.is_of_dropped_table(key) || self.is_beyond(key.partition(), self.replicas_of(key))
    }

    /// Grows by one with each table that is dropped.
    pub(super) fn dropped_tables(&self) -> u64 {
        self.tables.dropped()
    }

    pub(super) fn follow(&mut self, changed: &ChangedTables<'_>, records: &mut RecordStore) {
        let metadata = changed.metadata;
        self.tables.follow(changed);
        self.newest_table_fence = metadata.topology().table_fences.newest();
        self.widest = metadata.widest();
        let n = metadata.topology().ring().n();
        for table in &changed.former {
            self.replicas.remove(&table.id);
        }
        let settled = changed.present.iter().filter(|_| metadata.topology().transition().is_none());
        self.replicas.extend(settled.map(|table| (table.id, table.n.map_or(n, usize::from).max(n))));
        self.topology = Some(Arc::clone(metadata.topology()));
        let epoch = self.epoch();
        self.promised.retain(|_, promised| *promised > epoch);
        self.remember_epoch(records);
    }

    /// Makes a binding read's promise. Returns whether the read may be answered at once.
    ///
    /// It must wait for a pending write of its key. A former sequencer may still count that write,
    /// and the reader would decide without it.
    pub(super) fn bind(&mut self, read: &ReadReplica, records: &RecordStore) -> bool {
        self.promise(read.key.partition(), read.epoch);
        read.epoch <= self.on_disk && !records.pending().contains(&StorageKey::of(&read.key, &read.slot))
    }

    /// Queues a binding read until [`settle`](Self::settle) returns it.
    pub(super) fn answer_later(
        &mut self,
        read: &ReadReplica,
        reply: ReplyTo<Result<Siblings, ReadReplicaError>>,
        records: &mut RecordStore,
    ) {
        let key = StorageKey::of(&read.key, &read.slot);
        let ticket = records.pending().ticket(&key).unwrap_or(0);
        self.bound.push(BindingRead { epoch: read.epoch, ticket, key, reply });
        self.remember_epoch(records);
    }

    /// Adds the newest used or promised epoch to the open batch, unless it is already stored.
    fn remember_epoch(&mut self, records: &mut RecordStore) {
        let epoch = self.epoch_to_persist();
        if epoch <= self.on_disk || self.on_its_way.is_some() {
            return;
        }
        let key = [EPOCH_KEY_PREFIX, records.shard().to_string().as_bytes()].concat();
        let mut write = Batch::default();
        write.put_into_reserve(Space::Meta, key, epoch.to_be_bytes().to_vec());
        // A promise must survive a crash, whatever `storage.durability` says for records.
        write.demand_sync();
        self.on_its_way = Some((records.append(write), epoch));
    }

    /// Handles the commit or refusal of all writes up to ticket `last`. Returns the binding reads
    /// that may be answered now.
    pub(super) fn settle(
        &mut self,
        last: u64,
        refused: Option<&StorageRefusal>,
        records: &mut RecordStore,
    ) -> Vec<BindingRead> {
        if let Some((_, epoch)) = self.on_its_way.take_if(|(ticket, _)| *ticket <= last) {
            match refused {
                None => {
                    self.on_disk = self.on_disk.max(epoch);
                    // A newer epoch may be waiting by now.
                    self.remember_epoch(records);
                }
                // Reads continue on a full disk. The promise is then kept in memory only, and the
                // next binding read tries to store it again.
                Some(StorageRefusal::DiskFull { .. }) => {
                    for read in &mut self.bound {
                        read.epoch = 0;
                    }
                }
                Some(refused) => {
                    for read in self.bound.drain(..) {
                        read.reply.give(Err(ReadReplicaError::Unreadable { reason: refused.to_string() }));
                    }
                }
            }
        }
        self.bound.extract_if(.., |read| read.epoch <= self.on_disk && read.ticket <= last).collect()
    }
}
