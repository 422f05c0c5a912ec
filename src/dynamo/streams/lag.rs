//! Finds the shards that take changes, but more slowly than their table makes them.
//!
//! A write waits for its commit, and then for its shard, which needs another commit and a hop. So
//! a healthy shard has at most twice as many writes waiting for it as their own logs have, however
//! slow or busy the whole cluster is.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use slipring_item::TableId;

/// A shard is judged by this many samples, and must be late in two thirds of them.
const SAMPLES: usize = 15;
const LATE_SAMPLES_MIN: usize = 10;

/// A shard is late if a log has waited for it for this long.
const LATE_AFTER: Duration = Duration::from_millis(200);

/// A slow shard has more than this many writes waiting for it, for each that waits for its commit.
const WAITING_RATIO_MAX: u64 = 3;

/// A stream, and the number of one of its shards.
pub type ShardId = (TableId, u16);

/// The writes that are on their way to a shard, at one moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Backlog {
    pub uncommitted: u64,
    pub committed: u64,
    /// The longest time for which a log has been waiting for the shard.
    pub waited: Duration,
}

/// Follows the samples that a node takes of the logs that it leads.
#[derive(Debug, Default)]
pub struct ShardLags {
    /// The oldest comes first.
    samples: VecDeque<BTreeMap<ShardId, Backlog>>,
}

impl ShardLags {
    /// Takes the backlog of each log that has one.
    pub fn sample(&mut self, logs: impl IntoIterator<Item = (ShardId, Backlog)>) {
        let mut sample: BTreeMap<ShardId, Backlog> = BTreeMap::new();
        for (shard, backlog) in logs {
            let sum = sample.entry(shard).or_default();
            sum.uncommitted += backlog.uncommitted;
            sum.committed += backlog.committed;
            sum.waited = sum.waited.max(backlog.waited);
        }
        if self.samples.len() == SAMPLES {
            self.samples.pop_front();
        }
        self.samples.push_back(sample);
    }

    pub fn slow_shards(&self) -> Vec<ShardId> {
        let mut by_shard: BTreeMap<ShardId, Vec<Backlog>> = BTreeMap::new();
        for (shard, backlog) in self.samples.iter().flatten() {
            by_shard.entry(*shard).or_default().push(*backlog);
        }
        by_shard.into_iter().filter(|(_, samples)| is_slow(samples)).map(|(shard, _)| shard).collect()
    }
}

fn is_slow(samples: &[Backlog]) -> bool {
    let late = samples.iter().filter(|sample| sample.waited >= LATE_AFTER).count();
    let uncommitted: u64 = samples.iter().map(|sample| sample.uncommitted).sum();
    let committed: u64 = samples.iter().map(|sample| sample.committed).sum();
    late >= LATE_SAMPLES_MIN && committed > WAITING_RATIO_MAX * uncommitted
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shard_is_slow_only_while_writes_wait_long_and_mostly_for_it() {
        let mut lags = ShardLags::default();
        let mut slow_at = Vec::new();
        let log = |shard, uncommitted, waited_ms| {
            ((TableId(2), shard), Backlog { uncommitted, committed: 100, waited: Duration::from_millis(waited_ms) })
        };
        for second in 1..40 {
            let (quick, in_a_slow_cluster) = (log(0, 1, 100), log(1, 50, 900));
            lags.sample([quick, in_a_slow_cluster, log(2, 1, if second < 20 { 300 } else { 0 })]);
            slow_at.extend(lags.slow_shards().into_iter().map(|(_, shard)| (shard, second)));
        }
        assert_eq!(slow_at, Vec::from_iter((10..25).map(|second| (2, second))));
    }
}
