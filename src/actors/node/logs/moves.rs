//! Lets the logs follow the metadata: they give up old ballots, go to new replicas, and are deleted
//! with their table or partition.

use std::sync::Arc;

use slipring_dynamo::leaders::log::LogId;
use slipring_dynamo::leaders::voters::Voters;
use slipring_dynamo::ring::PartitionId;
use slipring_dynamo::ring::topology::{Phase, Topology};
use slipring_messages::replica::StorageRefusal;
use slipring_metadata::ChangedTables;
use slipring_storage::Storage;

use super::replica::{Log, Role, Waiter};
use super::{LeaderTable, Logs};
use crate::node::record_store::RecordStore;

/// About this many idle logs follow a new ring at once. A shard can have hundreds of thousands, and
/// its worker answers neither requests nor probes meanwhile.
pub(super) const REVIEWED_AT_ONCE: usize = 1_024;

impl Logs {
    /// Takes new metadata. Only the logs of changed partitions and tables follow it.
    pub(crate) fn follow(
        &mut self,
        changed: &ChangedTables<'_>,
        topology: Option<Arc<Topology>>,
        records: &RecordStore,
    ) {
        let before = std::mem::replace(&mut self.topology, topology.clone());
        let dropped_before = self.catalog.live_tables.dropped();
        let tables_before = self.catalog.follow(changed);
        let Some(topology) = topology else { return };
        let mut concerned = self.all.busy();
        for &id in &concerned {
            let table = tables_before.get(&id.table).map_or(self.catalog.tables.get(&id.table), Option::as_ref);
            let fence_before = table.map(|table| table.fence);
            self.doubt_outdated_writes(id, fence_before);
        }
        if dropped_before != self.catalog.live_tables.dropped() {
            concerned.extend(self.all.ids().filter(|id| self.catalog.live_tables.is_dropped(id.table)));
        }
        for partition in topology.ring().partition_ids() {
            let step = |topology: &Topology| (topology.fence(partition), topology.phase(partition));
            if before.as_deref().map(step) == Some(step(&topology)) {
                concerned.extend(tables_before.keys().map(|&table| LogId { partition, table }));
                continue;
            }
            self.unreviewed.insert(partition.move_rank(), partition);
            let fence = topology.fence(partition);
            for (id, log) in self.all.of_partition_mut(partition) {
                if log.role.ballot().is_some_and(|ballot| ballot.fence != fence) {
                    log.role = Role::Follower;
                }
                if log.is_busy() {
                    concerned.push(id);
                }
            }
        }
        for id in concerned {
            self.follow_with(id, &topology, records.storage());
        }
        self.review_partitions(records.storage());
    }

    /// A change of a table is acknowledged without a leader that has been replaced. That leader may
    /// have decided later writes by the former definition, so it must not acknowledge them, even if
    /// its successor commits them.
    fn doubt_outdated_writes(&mut self, id: LogId, fence_before: Option<u64>) {
        let has_changed = self.catalog.tables.get(&id.table).map(|table| table.fence) != fence_before;
        let is_appointed = self.is_appointed(id);
        let Some(log) = self.all.get_mut(id) else { return };
        if has_changed {
            log.predates_change = log.state.last();
        }
        if is_appointed {
            return;
        }
        let last = log.predates_change;
        let is_outdated = |waiter: &mut Waiter| waiter.proposed().is_some_and(|position| position <= last);
        let outdated: Vec<Waiter> = log.waiters.extract_if(.., is_outdated).collect();
        for waiter in outdated {
            self.give_up(id, waiter);
        }
    }

    /// Finds the idle logs of the next few changed partitions that must move or go.
    pub(super) fn review_partitions(&mut self, storage: &dyn Storage) {
        let Some(topology) = self.topology.clone() else { return };
        let mut logs = Vec::new();
        while logs.len() < REVIEWED_AT_ONCE
            && let Some((_, partition)) = self.unreviewed.pop_first()
        {
            logs.extend(self.all.of_partition(partition).map(|(id, _)| id));
        }
        for id in logs {
            self.follow_with(id, &topology, storage);
        }
    }

    fn follow_with(&mut self, id: LogId, topology: &Topology, storage: &dyn Storage) {
        let Some(log) = self.all.get(id) else { return };
        let fence = topology.fence(id.partition);
        debug_assert!(log.role.ballot().is_none_or(|ballot| ballot.fence == fence), "a ballot ends with its fence");
        let has_moved = |table: &LeaderTable| {
            let is_replica = || Voters::of(topology, id.partition, table.quorums).number(&self.local).is_some();
            (log.state.promised().fence < fence || log.is_busy()) && !is_replica()
        };
        if self.catalog.live_tables.is_dropped(id.table) || self.catalog.tables.get(&id.table).is_some_and(has_moved) {
            self.delete_log(id, storage);
        } else if log.is_busy() {
            self.prod(id);
        } else if self.holds_up_move(id) {
            self.handover.add(id);
        }
    }

    fn delete_log(&mut self, id: LogId, storage: &dyn Storage) {
        let Some(log) = self.all.remove(id) else { return };
        self.resize_backlog(id.table, log.backlog_bytes, 0);
        let in_flight = self.writer.delete(id, &log, storage);
        self.is_due = true;
        // A stopping node waits until it has answered every request.
        for reply in in_flight.into_iter().chain(log.replies) {
            reply.send(Err(StorageRefusal::Failed { reason: "the log was deleted".to_owned() }));
        }
        for waiter in log.waiters {
            self.give_up(id, waiter);
        }
    }

    pub(super) fn tick_handover(&mut self) {
        let mut handover = std::mem::take(&mut self.handover);
        let begun = handover.tick(self.client_load.serves_clients(), |id| self.holds_up_move(id));
        self.handover = handover;
        for id in begun {
            self.prod(id);
        }
    }

    /// Returns the epoch that this shard vouches for in a comparison. A move takes it as proof that
    /// all writes of older epochs are in the records, so it stays below the fence until they are.
    pub(crate) fn vouched_epoch(&self, partition: PartitionId, epoch: u64) -> u64 {
        let Some(topology) = self.topology_if_copying(partition) else { return epoch };
        let is_held_up = self.all.of_partition(partition).any(|(id, log)| self.is_awaited(topology, id, log));
        if is_held_up { epoch.min(topology.fence(partition).saturating_sub(1)) } else { epoch }
    }

    fn topology_if_copying(&self, partition: PartitionId) -> Option<&Topology> {
        self.topology.as_deref().filter(|topology| topology.phase(partition) == Phase::Copying)
    }

    /// Whether a move waits for this log to commit an entry under the partition's present fence.
    /// If all its old replicas are lost, it has no leader until the partition has switched.
    pub(super) fn holds_up_move(&self, id: LogId) -> bool {
        let Some(topology) = self.topology_if_copying(id.partition) else { return false };
        self.all.get(id).is_some_and(|log| self.is_awaited(topology, id, log))
    }

    fn is_awaited(&self, topology: &Topology, id: LogId, log: &Log) -> bool {
        let has_survivor = |table: &LeaderTable| {
            let mut replicas = topology.rings(id.partition).reading.primaries(id.partition, table.quorums.before.n());
            replicas.any(|node| !topology.is_lost(node))
        };
        log.state.last().index > 0
            && log.state.applied().ballot.fence < topology.fence(id.partition)
            && self.catalog.tables.get(&id.table).is_none_or(has_survivor)
    }
}
