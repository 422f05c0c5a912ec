//! Where a shard keeps its logs, and which of them have work to do.
//!
//! A busy shard looks at hundreds of logs in each advance. So a log is found by the number of its
//! partition, and a flag says whether it is in a queue already.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use slipring_dynamo::leaders::log::LogId;
use slipring_dynamo::ring::PartitionId;
use slipring_item::TableId;

use super::replica::Log;

/// No ring has more partitions. A greater number, as from a damaged key, shares a row.
const ROWS_MAX: usize = 16_384;

/// What a log waits for.
#[derive(Clone, Copy)]
pub(super) enum Queue {
    /// The next advance.
    Touched,
    /// The next tick.
    Active,
    /// The next batch.
    Unsaved,
}

const QUEUES: usize = 3;

/// All logs of a shard.
#[derive(Default)]
pub(super) struct Slots {
    /// One row for each partition.
    rows: Vec<BTreeMap<LogId, Box<Slot>>>,
    /// Each has a log at most once, in the order of arrival.
    queues: [Vec<LogId>; QUEUES],
    /// The logs that were lent out for a change, or removed. `None` until a poll asks for them.
    changed: Option<Vec<LogId>>,
}

/// A log in an advance.
pub(super) struct Visit {
    pub(super) id: LogId,
    pub(super) joins_batch: bool,
}

#[derive(Default)]
struct Slot {
    is_queued: [bool; QUEUES],
    /// Whether the log is as `take_changed` last returned it.
    is_reported: bool,
    log: Log,
}

impl Slot {
    fn lend(&mut self, id: LogId, changed: Option<&mut Vec<LogId>>) -> &mut Log {
        if std::mem::take(&mut self.is_reported)
            && let Some(changed) = changed
        {
            changed.push(id);
        }
        &mut self.log
    }
}

fn row_of(partition: PartitionId) -> usize {
    partition.0 as usize % ROWS_MAX
}

fn logs_of(partition: PartitionId) -> RangeInclusive<LogId> {
    LogId { partition, table: TableId(0) }..=LogId { partition, table: TableId(u32::MAX) }
}

impl Slots {
    pub(super) fn get(&self, id: LogId) -> Option<&Log> {
        Some(&self.rows.get(row_of(id.partition))?.get(&id)?.log)
    }

    pub(super) fn get_mut(&mut self, id: LogId) -> Option<&mut Log> {
        let slot = self.rows.get_mut(row_of(id.partition))?.get_mut(&id)?;
        Some(slot.lend(id, self.changed.as_mut()))
    }

    fn slot(&mut self, id: LogId) -> Option<&mut Slot> {
        Some(self.rows.get_mut(row_of(id.partition))?.get_mut(&id)?)
    }

    /// Returns the log, which is new and empty if the shard has not had it.
    pub(super) fn get_or_create(&mut self, id: LogId) -> &mut Log {
        let row = row_of(id.partition);
        if self.rows.len() <= row {
            self.rows.resize_with(row + 1, BTreeMap::new);
        }
        // A missing log is known as an empty one.
        let slot = self.rows[row].entry(id).or_insert_with(|| Box::new(Slot { is_reported: true, ..Slot::default() }));
        slot.lend(id, self.changed.as_mut())
    }

    pub(super) fn remove(&mut self, id: LogId) -> Option<Log> {
        let mut slot = self.rows.get_mut(row_of(id.partition))?.remove(&id)?;
        slot.lend(id, self.changed.as_mut());
        for (queue, is_queued) in self.queues.iter_mut().zip(slot.is_queued) {
            if is_queued {
                queue.retain(|queued| *queued != id);
            }
        }
        Some(slot.log)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (LogId, &Log)> {
        self.rows.iter().flatten().map(|(id, slot)| (*id, &slot.log))
    }

    pub(super) fn ids(&self) -> impl Iterator<Item = LogId> {
        self.rows.iter().flat_map(BTreeMap::keys).copied()
    }

    /// Returns the logs of a partition, in the order of their tables.
    pub(super) fn of_partition(&self, partition: PartitionId) -> impl Iterator<Item = (LogId, &Log)> {
        let row = self.rows.get(row_of(partition)).into_iter();
        row.flat_map(move |row| row.range(logs_of(partition))).map(|(id, slot)| (*id, &slot.log))
    }

    /// The caller must leave the entries alone, because these logs do not count as changed.
    pub(super) fn of_partition_mut(&mut self, partition: PartitionId) -> impl Iterator<Item = (LogId, &mut Log)> {
        let row = self.rows.get_mut(row_of(partition)).into_iter();
        row.flat_map(move |row| row.range_mut(logs_of(partition))).map(|(id, slot)| (*id, &mut slot.log))
    }

    /// Takes at most `limit` logs that may have changed since they were last taken.
    pub(super) fn take_changed(&mut self, limit: usize) -> Vec<LogId> {
        let mut changed = self.changed.take().unwrap_or_else(|| self.ids().collect());
        let taken = changed.split_off(changed.len().saturating_sub(limit));
        self.changed = Some(changed);
        for &id in &taken {
            if let Some(slot) = self.slot(id) {
                slot.is_reported = true;
            }
        }
        taken
    }

    /// Whether `take_changed` has left any logs for its next call.
    pub(super) fn has_changed(&self) -> bool {
        self.changed.as_ref().is_some_and(|changed| !changed.is_empty())
    }

    /// Adds a log to a queue, unless it is in it already or does not exist.
    pub(super) fn enqueue(&mut self, queue: Queue, id: LogId) {
        let Some(slot) = self.slot(id) else { return };
        if !std::mem::replace(&mut slot.is_queued[queue as usize], true) {
            self.queues[queue as usize].push(id);
        }
    }

    pub(super) fn queued(&self, queue: Queue) -> &[LogId] {
        &self.queues[queue as usize]
    }

    /// Empties a queue, and returns its logs.
    pub(super) fn take(&mut self, queue: Queue) -> Vec<LogId> {
        let room = Vec::with_capacity(self.queued(queue).len());
        let ids = std::mem::replace(&mut self.queues[queue as usize], room);
        for &id in &ids {
            self.slot(id).expect("a queue has only existing logs").is_queued[queue as usize] = false;
        }
        ids
    }

    /// Takes the touched logs, and for a batch the unsaved ones too. They become active.
    pub(super) fn begin_advance(&mut self, has_batch: bool) -> Vec<Visit> {
        let unsaved = if has_batch { self.take(Queue::Unsaved) } else { Vec::new() };
        let mut touched = std::mem::take(&mut self.queues[Queue::Touched as usize]);
        let mut visits = Vec::with_capacity(unsaved.len() + touched.len());
        for (ids, joins_batch) in [(&unsaved, true), (&touched, false)] {
            for &id in ids {
                let slot = self.slot(id).expect("a queue has only existing logs");
                let is_touched = std::mem::take(&mut slot.is_queued[Queue::Touched as usize]);
                if is_touched || joins_batch {
                    visits.push(Visit { id, joins_batch });
                    self.enqueue(Queue::Active, id);
                }
            }
        }
        touched.clear();
        self.queues[Queue::Touched as usize] = touched;
        visits
    }

    /// Returns the logs that the next advance or the next tick looks at. All others are idle.
    pub(super) fn busy(&self) -> Vec<LogId> {
        let mut ids = [self.queued(Queue::Active), self.queued(Queue::Touched)].concat();
        ids.sort_unstable();
        ids.dedup();
        ids
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn exactly_the_logs_that_were_lent_or_removed_count_as_changed(
            steps in prop::collection::vec((0..4, 0..4_u32), 0..60),
        ) {
            let log = |partition| LogId { partition: PartitionId(partition), table: TableId(1) };
            let mut slots = Slots::default();
            slots.get_or_create(log(0));
            prop_assert!(slots.take_changed(0).is_empty() && slots.has_changed());
            let mut changed = BTreeSet::from([log(0)]);
            for (step, partition) in steps {
                let id = log(partition);
                match step {
                    0 => {
                        slots.get_or_create(id);
                        changed.insert(id);
                    }
                    1 => changed.extend(slots.get_mut(id).map(|_| id)),
                    2 => changed.extend(slots.remove(id).map(|_| id)),
                    _ => prop_assert_eq!(BTreeSet::from_iter(slots.take_changed(99)), std::mem::take(&mut changed)),
                }
            }
        }

        #[test]
        fn a_queue_has_each_existing_log_once(
            steps in prop::collection::vec((0..5, prop::sample::select(&[0, 1, 16_384, u32::MAX][..]), 0..2_u32), 0..60),
        ) {
            let mut slots = Slots::default();
            let mut existing = BTreeSet::new();
            let mut queued = Vec::new();
            for (step, partition, table) in steps {
                let id = LogId { partition: PartitionId(partition), table: TableId(table) };
                match step {
                    0 => {
                        slots.get_or_create(id);
                        existing.insert(id);
                    }
                    1 => {
                        prop_assert_eq!(slots.remove(id).is_some(), existing.remove(&id));
                        queued.retain(|other| *other != id);
                    }
                    2 => prop_assert_eq!(slots.take(Queue::Unsaved), std::mem::take(&mut queued)),
                    _ => {
                        slots.enqueue(Queue::Unsaved, id);
                        queued.extend(Some(id).filter(|id| existing.contains(id) && !queued.contains(id)));
                    }
                }
                prop_assert_eq!(slots.queued(Queue::Unsaved), &queued);
                prop_assert!(slots.of_partition(id.partition).map(|(id, _)| id).eq(existing.range(logs_of(id.partition)).copied()));
            }
            prop_assert_eq!(&slots.ids().collect::<BTreeSet<_>>(), &existing);

            existing.iter().for_each(|id| slots.enqueue(Queue::Touched, *id));
            let mut visits = Vec::from_iter(slots.begin_advance(true).iter().map(|visit| (visit.id, visit.joins_batch)));
            visits.sort();
            prop_assert_eq!(visits, Vec::from_iter(existing.iter().map(|id| (*id, queued.contains(id)))));
            prop_assert_eq!(slots.busy(), Vec::from_iter(existing));
        }
    }
}
