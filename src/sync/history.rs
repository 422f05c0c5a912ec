//! Notices a source that has gone back in time. Slipring refuses a place in another history by
//! itself. Any other server is asked again for the last record that the job has read.

use futures_util::{StreamExt as _, TryStreamExt as _, stream};

use super::error::SyncError;
use super::lineage::{Place, Shard};
use super::mirror::Mirror;
use super::stream::Stream;

/// These errors say that a place in a shard no longer exists.
pub(super) const PLACE_IS_GONE: [&str; 2] = ["TrimmedDataAccessException", "ResourceNotFoundException"];

const CHECKS_AT_ONCE: usize = 8;

/// Records and replies carry whole seconds, and a crash loses the time since the last checkpoint.
const TIME_ERROR_MS: u64 = 2_000;

impl Mirror<'_> {
    /// Fails if the shard has not reached the job's place, or has another record there.
    pub(super) async fn check_place(&self, stream: Stream<'_>, id: &str, shard: &Shard) -> Result<(), SyncError> {
        let found = match (stream.iterator(id, &shard.place).await, &shard.place) {
            (Ok(_), Place::After(number)) => stream.record(id, number).await,
            (iterator, _) => iterator.map(|_| None),
        };
        match found {
            Ok(Some(record)) if Some(record.witness()) != shard.witness => Err(self.source_went_back()),
            Err(error) if !PLACE_IS_GONE.contains(&error.code()) => Err(self.about_place(error)),
            _ => Ok(()),
        }
    }

    /// Explains the refusal of a place that the source itself has once named.
    pub(super) fn about_place(&self, error: SyncError) -> SyncError {
        if error.code() == "ValidationException" { self.source_went_back() } else { error }
    }

    /// Checks all the job's places, unless the source has not been away since the last time.
    pub(super) async fn confirm_history(&self) -> Result<(), SyncError> {
        let interruptions = Some(self.shared.source.interruptions());
        let mut confirmed = self.confirmed.lock().await;
        let Some(arn) = self.state.borrow().stream.clone().filter(|_| *confirmed < interruptions) else {
            return Ok(());
        };
        let shards = self.state.borrow().shards.clone();
        let stream = Stream { side: &self.shared.source, arn: &arn };
        let checks = stream::iter(shards.front()).map(|(id, shard)| self.check_place(stream, id, shard));
        checks.buffer_unordered(CHECKS_AT_ONCE).try_collect::<()>().await?;
        *confirmed = interruptions;
        Ok(())
    }

    /// Whether the job or the source has been away since this time of the source's clock.
    ///
    /// The job reads a key's latest item, so the target can be ahead of the job's place in the
    /// stream. No check notices a rollback to a time in between.
    pub(super) fn was_interrupted_since(&self, time_ms: u64) -> bool {
        let last_ms = self.state.borrow().source_ms.max(self.shared.source.interruptions().last_ms);
        last_ms.is_some_and(|last_ms| time_ms <= last_ms + TIME_ERROR_MS)
    }
}
