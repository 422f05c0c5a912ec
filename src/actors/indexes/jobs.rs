//! The jobs that build a shard's new indexes, and delete the entries of its dropped ones.

use std::time::Duration;

use bytes::Bytes;
use slipring_dynamo::pacing::Job;
use slipring_item::TableSchema;
use slipring_item::due_list::DueList;
use slipring_messages::cluster::View;
use slipring_messages::index::{BuildIndexes, SweepIndexes};
use slipring_util::backoff::Backoff;
use slipring_util::calendar::millis;
use tokio::time::Instant;
use tracing::info;

use crate::background::{self, BackgroundJob, JobError, Outcome};
use crate::cluster::Cluster;

/// How many records are processed at once. They block a shard for about a millisecond.
pub(super) const SLICE: usize = 64;

/// The shortest pause between slices.
pub(super) const SLICE_PAUSE: Duration = Duration::from_millis(2);

/// How often a shard is asked for unfinished builds, besides whenever the tables change.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);

/// A shard may learn of a table slightly later than this thread does.
const TABLE_PROPAGATION_WAIT: Duration = Duration::from_millis(20);

/// How often entries of dropped indexes are looked for.
const SWEEP_INTERVAL: Duration = Duration::from_secs(60);

pub(super) fn start(cluster: &Cluster) {
    for shard in 0..cluster.shards() {
        background::start_after(LOOK_INTERVAL, cluster, Build { cluster: cluster.clone(), shard, run: None });
        background::start_after(
            SWEEP_INTERVAL,
            cluster,
            Sweep { cluster: cluster.clone(), shard, after: None, deleted: 0 },
        );
    }
}

/// Whether a table has lost an index or a due list, or is gone with one.
fn has_lost_an_index(before: &View, now: &View) -> bool {
    let keys_of = |table: &TableSchema| {
        let lists = DueList::ALL.into_iter().filter_map(|list| list.keys_in(table));
        Vec::from_iter(table.keys_of_indexes().into_iter().chain(lists))
    };
    let has_lost = |former: &TableSchema| {
        let present = now.tables.named(former.name.as_str()).filter(|table| table.id == former.id);
        let kept = present.map(keys_of).unwrap_or_default();
        keys_of(former).iter().any(|keys| !kept.contains(keys))
    };
    let [former, _] = now.tables.differences(&before.tables);
    before.vector_indexes != now.vector_indexes || former.into_iter().any(has_lost)
}

struct Build {
    cluster: Cluster,
    shard: usize,
    /// When the current build began, and how many records it has read.
    run: Option<(Instant, u64)>,
}

impl BackgroundJob for Build {
    const NAME: &str = "index-build";
    const AFTER_NEWS: Duration = TABLE_PROPAGATION_WAIT;

    async fn step(&mut self) -> Result<Outcome, JobError> {
        let (began, records) = self.run.get_or_insert((Instant::now(), 0));
        let slice = self.cluster.send_to(self.shard, BuildIndexes { limit: SLICE }).await??;
        if !slice.is_done {
            *records += slice.records;
            self.cluster.metrics().indexes.records_built.inc_by(slice.records);
            return Ok(Outcome::Worked { kind: Job::Index, bytes: slice.bytes, rest: SLICE_PAUSE });
        }
        if *records > 0 {
            info!(shard = self.shard, records, took_ms = millis(began.elapsed()), "indexes have been built");
        }
        self.run = None;
        Ok(Outcome::Idle(LOOK_INTERVAL))
    }

    /// A new feature level may change what entries hold.
    fn is_news(before: &View, now: &View) -> bool {
        before.tables != now.tables
            || before.vector_indexes != now.vector_indexes
            || before.feature_level != now.feature_level
    }
}

struct Sweep {
    cluster: Cluster,
    shard: usize,
    after: Option<Bytes>,
    /// How many entries the current sweep has deleted.
    deleted: u64,
}

impl BackgroundJob for Sweep {
    const NAME: &str = "index-sweep";
    const AFTER_NEWS: Duration = TABLE_PROPAGATION_WAIT;

    fn backoff(&self) -> Backoff {
        Backoff::between(SWEEP_INTERVAL, SWEEP_INTERVAL)
    }

    async fn step(&mut self) -> Result<Outcome, JobError> {
        let slice = self.cluster.send_to(self.shard, SweepIndexes { after: self.after.take(), limit: SLICE }).await??;
        self.deleted += slice.deleted;
        self.after = slice.resume_after;
        if self.after.is_some() {
            return Ok(Outcome::Worked { kind: Job::Cleanup, bytes: 0, rest: SLICE_PAUSE });
        }
        if self.deleted == 0 {
            return Ok(Outcome::Idle(SWEEP_INTERVAL));
        }
        let entries = std::mem::take(&mut self.deleted);
        info!(shard = self.shard, entries, "entries of dropped indexes are deleted");
        // A full disk may have refused some deletions, so sweeps repeat until one finds nothing.
        Ok(Outcome::Idle(LOOK_INTERVAL))
    }

    /// No other change wakes the sweep, because it takes a step for each index that exists.
    fn is_news(before: &View, now: &View) -> bool {
        has_lost_an_index(before, now)
    }
}

#[cfg(test)]
mod tests {
    use slipring_messages::LinkError;
    use slipring_messages::index::BuiltSlice;
    use tokio::task::LocalSet;
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_build_goes_on_slice_by_slice_and_resumes_after_a_failed_read() {
        let slice = Ok(BuiltSlice { records: 64, bytes: 6_400, is_done: false });
        let mut replies = [slice.clone(), slice.clone(), Err(LinkError::TimedOut.into()), slice].into_iter();
        let done = Ok(BuiltSlice { is_done: true, ..BuiltSlice::default() });
        let cluster = Cluster::for_tests(View::of_members(&["a"], 1));
        let build = async {
            cluster.answer(move |_: BuildIndexes| replies.next().unwrap_or(done.clone()));
            start(&cluster);
            sleep(LOOK_INTERVAL * 3 / 2).await;
            assert_eq!(cluster.metrics().indexes.records_built.get(), 128);
            sleep(LOOK_INTERVAL).await;
            assert_eq!(cluster.metrics().indexes.records_built.get(), 192);
        };
        LocalSet::new().run_until(build).await;
    }
}
