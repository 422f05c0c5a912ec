//! The scans of a job: the first copy, and the two halves of a repair. The stream is followed
//! meanwhile, and brings every change that a scan has missed.

use futures_util::future::try_join_all;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use serde_json::Value;

use super::claims::Watch;
use super::error::SyncError;
use super::items::{Key, Version};
use super::mirror::{BATCHES_AT_ONCE, Mirror, WRITE_ITEMS_MAX};
use super::rate::Lane;
use super::state::{Pass, Progress, Scan};
use super::table::Segment;

/// Goes on with the table's scans until none is left.
pub(super) async fn scan(mirror: &Mirror<'_>) -> Result<(), SyncError> {
    loop {
        let Some(Scan { pass, segments }) = mirror.state.borrow().scan.clone() else { return Ok(()) };
        let total = segments.len();
        let parts = segments.into_iter().enumerate();
        try_join_all(parts.map(|(number, progress)| scan_segment(mirror, pass, Segment { number, total }, progress)))
            .await?;
        // The scan is only complete if it has read and written the same tables throughout.
        mirror.check_tables().await?;
        mirror.state.borrow_mut().scan = (pass == Pass::CheckSource).then(|| Scan::new(Pass::CheckTarget, total));
    }
}

async fn scan_segment(
    mirror: &Mirror<'_>,
    pass: Pass,
    segment: Segment,
    mut progress: Progress,
) -> Result<(), SyncError> {
    loop {
        let after = match progress {
            Progress::NotBegun => None,
            Progress::After(key) => Some(key),
            Progress::Done => return Ok(()),
        };
        mirror.keep_doubts_few().await;
        let last_key = match pass {
            Pass::Copy => copy_page(mirror, segment, after).await?,
            Pass::CheckSource | Pass::CheckTarget => repair_page(mirror, pass, segment, after).await?,
        };
        progress = last_key.map_or(Progress::Done, Progress::After);
        if let Some(scan) = &mut mirror.state.borrow_mut().scan {
            scan.segments[segment.number] = progress.clone();
        }
    }
}

/// Returns the page's last key, unless it is the last page.
async fn copy_page(mirror: &Mirror<'_>, segment: Segment, after: Option<Value>) -> Result<Option<Value>, SyncError> {
    let watch = mirror.claims.watch();
    let page = mirror.source().scan(segment, after).await?;
    let batches = stream::iter(page.items.chunks(WRITE_ITEMS_MAX)).map(|batch| copy_batch(mirror, &watch, batch));
    let overtaken = batches.buffer_unordered(BATCHES_AT_ONCE).try_concat().await?;
    mirror.refresh(overtaken, Lane::Scan).await?;
    mirror.state.borrow_mut().counts.copied += page.items.len() as u64;
    Ok(page.last_key)
}

/// Returns the keys that it has left out, because a refresh may have written newer items.
async fn copy_batch(mirror: &Mirror<'_>, watch: &Watch<'_>, batch: &[Version]) -> Result<Vec<Key>, SyncError> {
    let _claim = mirror.claims.claim(batch.iter().map(|version| version.key.id).collect()).await;
    let (overtaken, current): (Vec<&Version>, _) = batch.iter().partition(|version| watch.has_seen(version.key.id));
    mirror.write(current, Lane::Scan).await?;
    Ok(overtaken.into_iter().map(|version| version.key.clone()).collect())
}

async fn repair_page(
    mirror: &Mirror<'_>,
    pass: Pass,
    segment: Segment,
    after: Option<Value>,
) -> Result<Option<Value>, SyncError> {
    let is_of_source = pass == Pass::CheckSource;
    let (scanned, other) =
        if is_of_source { (mirror.source(), mirror.target()) } else { (mirror.target(), mirror.source()) };
    let page = scanned.scan(segment, after).await?;
    let keys = other.differing(&page.items, is_of_source).await?;
    let repaired = keys.len() as u64;
    mirror.refresh(keys, Lane::Scan).await?;
    let counts = &mut mirror.state.borrow_mut().counts;
    counts.compared += page.items.len() as u64;
    counts.repaired += repaired;
    Ok(page.last_key)
}
