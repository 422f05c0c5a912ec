//! Each shard's progress in building each index. An index is readable once all shards are done.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use slipring_dynamo::indexes::entry::IndexOwner;
use slipring_dynamo::indexes::partition_set::PartitionSet;
use slipring_dynamo::ring::PartitionId;
use slipring_item::{IndexId, TableId};
use slipring_messages::index::IndexState;
use tokio::time::Instant;

use super::upcoming::UpcomingEntries;

/// The build progress that all shards of a node share.
#[derive(Default)]
pub struct IndexRegister {
    shards_by_index: Mutex<BTreeMap<IndexOwner, Vec<Option<Progress>>>>,
    /// The age of each table's oldest hint on this node, in seconds.
    lags: Mutex<BTreeMap<TableId, u64>>,
    /// The partitions whose entries queries must check against their records.
    doubted: Mutex<PartitionSet>,
    pub(crate) upcoming: Arc<UpcomingEntries>,
}

/// One shard's progress in building an index.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Progress {
    /// The partitions processed so far, including those that this node does not hold.
    pub(crate) done: u32,
    /// The number of partitions that belong to the shard.
    pub(crate) total: u32,
    /// When the build began or resumed, and the value of `done` then.
    pub(crate) since: Option<(Instant, u32)>,
}

impl IndexRegister {
    fn shards_by_index(&self) -> MutexGuard<'_, BTreeMap<IndexOwner, Vec<Option<Progress>>>> {
        self.shards_by_index.lock()
    }

    /// Records a shard's progress.
    pub(crate) fn note(&self, index: IndexOwner, [shard, shards]: [usize; 2], progress: Progress) {
        let mut by_index = self.shards_by_index();
        let known = by_index.entry(index).or_default();
        known.resize(shards, None);
        let before = known[shard].and_then(|before| before.since);
        known[shard] = Some(Progress { since: before.or(progress.since), ..progress });
    }

    /// Forgets a dropped index.
    pub(crate) fn forget(&self, index: IndexOwner) {
        self.shards_by_index().remove(&index);
    }

    /// Whether all records of this node are in the index.
    pub(crate) fn is_built(&self, index: IndexOwner) -> bool {
        let is_done = |progress: &Option<Progress>| progress.is_some_and(|progress| progress.done >= progress.total);
        self.shards_by_index().get(&index).is_some_and(|shards| shards.iter().all(is_done))
    }

    pub(crate) fn doubt(&self, partition: PartitionId) {
        self.doubted.lock().insert(partition);
    }

    pub(crate) fn doubted(&self) -> PartitionSet {
        self.doubted.lock().clone()
    }

    /// Records the age of the oldest hint of each table that has any, in seconds.
    pub(crate) fn note_lags(&self, lags: BTreeMap<TableId, u64>) {
        *self.lags.lock() = lags;
    }

    /// Returns this node's progress with each index that all of its shards know.
    pub(crate) fn states(&self) -> Vec<IndexState> {
        let lags = self.lags.lock().clone();
        let state = |(owner, shards): (&IndexOwner, &Vec<Option<Progress>>)| {
            let shards: Vec<Progress> = shards.iter().copied().collect::<Option<_>>()?;
            let begun = shards.iter().filter_map(|shard| Some((shard.since?, shard.done)));
            let lately = begun.clone().map(|((_, then), now)| now.saturating_sub(then)).sum();
            Some(IndexState {
                table: TableId(owner.table),
                index: IndexId(owner.index),
                done: shards.iter().map(|shard| shard.done.min(shard.total)).sum(),
                total: shards.iter().map(|shard| shard.total).sum(),
                for_s: begun.map(|((since, _), _)| since.elapsed().as_secs_f64()).fold(0.0, f64::max),
                lately,
                lag_s: lags.get(&TableId(owner.table)).copied().unwrap_or(0),
            })
        };
        self.shards_by_index().iter().filter_map(state).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::{IndexOwner, IndexRegister, Progress};

    const INDEX: IndexOwner = IndexOwner { table: 3, index: 9 };

    fn progress(done: u32) -> Progress {
        Progress { done, total: 4, since: None }
    }

    #[test]
    fn an_index_is_built_once_all_shards_have_it() {
        let register = IndexRegister::default();
        assert!(!register.is_built(INDEX));
        register.note(INDEX, [0, 2], progress(4));
        assert!(!register.is_built(INDEX), "the other shard has not heard of it");
        assert!(register.states().is_empty());
        register.note(INDEX, [1, 2], progress(1));
        assert!(!register.is_built(INDEX));
        assert_eq!(register.states().iter().map(|state| (state.done, state.total)).collect::<Vec<_>>(), [(5, 8)]);
        register.note(INDEX, [1, 2], progress(4));
        assert!(register.is_built(INDEX));
        register.forget(INDEX);
        assert!(!register.is_built(INDEX));
    }
}
