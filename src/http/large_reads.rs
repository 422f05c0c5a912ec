//! Limits how many queries, scans, batch gets and vector searches a worker runs at once.
//!
//! Each of them can take megabytes until its reply is written, whereas one that waits for its turn
//! takes almost nothing. Access keys take turns, and so do the tables of one key. A table that has
//! few turns gets a few more than the limit, because another table may be slow to end its turns.

use std::sync::Arc;
use std::time::Duration;

use slipring_config::Config;
use slipring_memory::{Permit, Pool};
use slipring_messages::Overloaded;
use slipring_messages::client::GetError;
use slipring_metrics::Metrics;

use super::request_scope;

/// Each kind has its own queue, so that a parallel scan does not hold up an application's queries.
#[derive(Clone, Copy)]
pub(super) enum LargeRead {
    Query,
    Scan,
    BatchGet,
    Search,
}

/// The queues of one worker.
#[derive(Clone)]
pub struct LargeReads {
    queues: Arc<[Pool; 4]>,
    metrics: Metrics,
}

impl LargeReads {
    /// Creates queues that enforce `limits.large_reads`.
    pub fn new(config: &Config, metrics: Metrics) -> Self {
        let (running_max, wait_max) =
            (config.limits.large_reads, Duration::from_millis(config.limits.request_timeout_ms));
        let refusal = Overloaded { limit: "limits.large_reads".to_owned(), max: running_max as u64 };
        let queues = std::array::from_fn(|_| Pool::of_turns(running_max, wait_max, refusal.clone()));
        Self { queues: Arc::new(queues), metrics }
    }

    /// Waits for a turn of the current request, which lasts until the permit is dropped.
    pub(super) async fn admit(&self, kind: LargeRead) -> Result<Permit, GetError> {
        let (queue, tenant) = (&self.queues[kind as usize], request_scope::tenant());
        if let Some(permit) = queue.try_take(tenant, 1) {
            return Ok(permit);
        }
        self.metrics.reads.large_queued.inc();
        queue.take(tenant, 1).await.map_err(|limit| {
            self.metrics.shed.inc();
            limit.into()
        })
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures_util::future::join_all;
    use tokio::time::{Instant, sleep};

    use super::{Config, LargeRead, LargeReads, Metrics};

    #[tokio::test(start_paused = true)]
    async fn reads_of_one_kind_take_turns_until_their_timeout() {
        let mut config = Config::default();
        (config.limits.large_reads, config.limits.request_timeout_ms) = (2, 1_500);
        let (reads, start) = (LargeReads::new(&config, Metrics::new()), Instant::now());
        let read_for_a_second = async |kind| {
            let _turn = reads.admit(kind).await.map_err(|refused| refused.to_string())?;
            sleep(Duration::from_secs(1)).await;
            Ok(start.elapsed().as_secs())
        };
        let kinds = [LargeRead::Scan; 5].into_iter().chain([LargeRead::Query, LargeRead::BatchGet]);
        let refused = Err("overloaded: limits.large_reads = 2 is reached".to_owned());
        assert_eq!(join_all(kinds.map(read_for_a_second)).await, [Ok(1), Ok(1), Ok(2), Ok(2), refused, Ok(1), Ok(1)]);
    }
}
