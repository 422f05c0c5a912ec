//! Runs a table's scans beside its stream, and begins a repair when the stream has a gap.

use std::time::Duration;

use futures_util::future::try_join;
use tokio::time::sleep;

use super::consent::Consent;
use super::copy::scan;
use super::error::SyncError;
use super::follow::follow;
use super::lineage::Lineage;
use super::mirror::Mirror;
use super::state::{Pass, Scan};
use super::stream::{Iterators, Stream};

/// The pause after a gap, so that a stream which keeps failing does not make the job spin.
const GAP_PAUSE: Duration = Duration::from_secs(1);

/// Scans what is left, and follows the stream to its end. If unread records were trimmed, it
/// reopens the stream and compares all items.
pub(super) async fn catch_up(mirror: &Mirror<'_>) -> Result<(), SyncError> {
    let stream = mirror.state.borrow().stream.clone();
    let Some(arn) = stream else { return scan(mirror).await };
    loop {
        let reason = match try_join(follow(mirror, &arn), scan(mirror)).await {
            Err(SyncError::Gap(reason)) => reason,
            // A table that was dropped explains this better.
            Err(error) if error.code() == "ResourceNotFoundException" => {
                return mirror.check_tables().await.and(Err(error));
            }
            outcome => return outcome.map(drop),
        };
        sleep(GAP_PAUSE).await;
        mirror.check_tables().await?;
        let (shards, iterators) = match begin_anew(mirror, &arn).await {
            Err(error) if error.code() == "ResourceNotFoundException" => {
                return Err(SyncError::StreamChanged { table: mirror.name.clone() });
            }
            begun => begun?,
        };
        mirror.say(&format!(
            "the stream was trimmed before it was read, so the job compares all items and repairs: {reason}"
        ));
        mirror.iterators.replace(iterators);
        let mut state = mirror.state.borrow_mut();
        state.counts.gaps += 1;
        state.shards = shards;
        state.scan = Some(match state.scan {
            // The repair that this command has asked for begins again. A guard would ask anew.
            Some(Scan { surplus: None, .. }) if mirror.consent == Consent::Full => {
                Scan::new(Pass::CheckSource, mirror.shared.segments)
            }
            _ => Scan::guarded_repair(mirror.shared.segments),
        });
    }
}

/// Returns new places after a gap. Fails if the source has lost the records that are gone.
async fn begin_anew(mirror: &Mirror<'_>, arn: &str) -> Result<(Lineage, Iterators), SyncError> {
    let stream = Stream { side: &mirror.shared.source, arn };
    let (shards, iterators) = stream.begin().await?;
    let afterwards = stream.list().await?;
    mirror.confirm_history().await?;
    if mirror.state.borrow().shards.is_undone_in(&shards, &afterwards.shards) {
        return Err(mirror.source_went_back());
    }
    Ok((shards, iterators))
}

/// Runs `work`, and `background` for as long as that takes. Fails as soon as either does.
pub(super) async fn alongside<T>(
    background: impl Future<Output = Result<!, SyncError>>,
    work: impl Future<Output = Result<T, SyncError>>,
) -> Result<T, SyncError> {
    tokio::select! {
        biased;
        outcome = work => outcome,
        Err(error) = background => Err(error),
    }
}
