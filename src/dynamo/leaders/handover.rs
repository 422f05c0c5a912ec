//! Decides which idle logs are carried to their new replicas next.
//!
//! A moving partition waits for a takeover of each of its logs, and a cluster can have hundreds of
//! thousands. So only a few run at a time. All nodes take them in the same order, which finishes
//! one partition after the other. A log that a request needs does not wait for its turn.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use super::log::LogId;

/// How many logs of one shard have their turn at once.
pub(crate) const RUNNING_MAX: usize = 64;

/// How many turns may begin in a tick while the node serves clients.
const BEGUN_WHILE_SERVING: usize = 8;

/// A log that is stuck, perhaps without a majority, makes room after this many ticks.
const TURN_TICKS: u32 = 40;

/// A log behind its partition's place in the move.
type Ranked = (u32, LogId);

fn ranked(id: LogId) -> Ranked {
    (id.partition.move_rank(), id)
}

/// The logs of one shard that a move waits for.
#[derive(Default)]
pub struct Handover {
    waiting: BTreeSet<Ranked>,
    /// Each with the ticks that it has left.
    running: BTreeMap<LogId, u32>,
    last_begun: Option<Ranked>,
}

impl Handover {
    pub fn add(&mut self, id: LogId) {
        if !self.has_turn(id) {
            self.waiting.insert(ranked(id));
        }
    }

    pub fn has_turn(&self, id: LogId) -> bool {
        self.running.contains_key(&id)
    }

    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty() && self.running.is_empty()
    }

    /// Ends the turns that are over, and returns the logs whose turn begins. A takeover costs as
    /// much as a write, so fewer begin while the node serves clients.
    pub fn tick(&mut self, serves_clients: bool, is_awaited: impl Fn(LogId) -> bool) -> Vec<LogId> {
        self.running.retain(|id, _| is_awaited(*id));
        self.running.values_mut().for_each(|ticks| *ticks -= 1);
        self.waiting.extend(self.running.extract_if(.., |_, ticks| *ticks == 0).map(|(id, _)| ranked(id)));
        let begun_max = if serves_clients { BEGUN_WHILE_SERVING } else { RUNNING_MAX };
        let mut begun = Vec::new();
        while self.running.len() < RUNNING_MAX
            && begun.len() < begun_max
            && let Some(id) = self.take_next()
        {
            if is_awaited(id) {
                self.running.insert(id, TURN_TICKS);
                begun.push(id);
            }
        }
        begun
    }

    fn take_next(&mut self) -> Option<LogId> {
        let after = self.last_begun.map_or(Bound::Unbounded, Bound::Excluded);
        let next = self.waiting.range((after, Bound::Unbounded)).next();
        self.last_begun = next.or(self.waiting.first()).copied();
        self.waiting.take(&self.last_begun?).map(|(_, id)| id)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use slipring_item::TableId;

    use super::*;
    use crate::ring::PartitionId;

    #[test]
    fn fewer_turns_begin_while_clients_are_served() {
        let begun_at = |serves_clients| {
            let mut handover = Handover::default();
            for table in 0..100 {
                handover.add(LogId { partition: PartitionId(0), table: TableId(table) });
            }
            handover.tick(serves_clients, |_| true).len()
        };
        assert_eq!([true, false].map(begun_at), [BEGUN_WHILE_SERVING, RUNNING_MAX]);
    }

    proptest! {
        #[test]
        fn few_logs_run_at_once_and_stuck_ones_hold_up_no_other(is_stuck in prop::collection::vec(any::<bool>(), 0..300)) {
            let mut handover = Handover::default();
            let mut turns = vec![0; is_stuck.len()];
            for table in 0..is_stuck.len() as u32 {
                handover.add(LogId { partition: PartitionId(table % 7), table: TableId(table) });
            }
            for _ in 0..10 * TURN_TICKS {
                for id in handover.tick(false, |id| is_stuck[id.table.0 as usize] || turns[id.table.0 as usize] == 0) {
                    turns[id.table.0 as usize] += 1;
                }
                prop_assert!(handover.running.len() <= RUNNING_MAX);
            }
            for (is_stuck, turns) in is_stuck.into_iter().zip(turns) {
                prop_assert_eq!(turns.min(2), 1 + u32::from(is_stuck));
            }
        }
    }
}
