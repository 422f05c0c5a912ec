//! The scans of a job: the first copy, and the passes of a repair. The stream is followed
//! meanwhile, and brings every change that a scan has missed.

use futures_util::future::try_join_all;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use serde_json::Value;

use super::claims::Watch;
use super::error::SyncError;
use super::items::{Key, Version};
use super::mirror::Mirror;
use super::rate::Lane;
use super::refresh::{BATCHES_AT_ONCE, Cause};
use super::state::{Pass, Progress, Scan};
use super::table::Segment;
use super::write::WRITE_ITEMS_MAX;

/// Goes on with the table's scans until none is left.
pub(super) async fn scan(mirror: &Mirror<'_>) -> Result<(), SyncError> {
    loop {
        let Some(Scan { pass, segments, .. }) = mirror.state.borrow().scan.clone() else { return Ok(()) };
        let total = segments.len();
        let parts = segments.into_iter().enumerate();
        try_join_all(parts.map(|(number, progress)| scan_segment(mirror, pass, Segment { number, total }, progress)))
            .await?;
        // The scan is only complete if it has read and written the same tables throughout.
        mirror.check_tables().await?;
        check_surplus(mirror)?;
        let next = mirror.state.borrow().scan.as_ref().and_then(Scan::next);
        if next.is_none() {
            mirror.add_postponed_indexes().await?;
            mirror.compare_definitions().await?;
            // A later repair gets a file of its own.
            mirror.files.take();
        }
        mirror.state.borrow_mut().scan = next;
    }
}

/// Fails if a guarded repair would delete a large share of the target.
fn check_surplus(mirror: &Mirror<'_>) -> Result<(), SyncError> {
    let Some(Scan { surplus: Some(surplus), .. }) = mirror.state.borrow().scan else { return Ok(()) };
    if surplus.is_large() {
        return Err(SyncError::LargeSurplus {
            table: mirror.name.clone(),
            missing: surplus.missing,
            items: surplus.items,
        });
    }
    Ok(())
}

fn count_surplus(mirror: &Mirror<'_>, items: usize, missing: usize) {
    if let Some(Scan { surplus: Some(surplus), .. }) = &mut mirror.state.borrow_mut().scan {
        surplus.items += items as u64;
        surplus.missing += missing as u64;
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
            Pass::Count => count_page(mirror, segment, after).await?,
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
    let began_ms = mirror.shared.source.time_ms();
    let page = mirror.source().scan(segment, after).await?;
    let batches = stream::iter(page.items.chunks(WRITE_ITEMS_MAX)).map(|batch| copy_batch(mirror, &watch, batch));
    let overtaken = batches.buffer_unordered(BATCHES_AT_ONCE).try_concat().await?;
    mirror.refresh(overtaken, Cause::ChangedSince(began_ms), Lane::Scan).await?;
    mirror.state.borrow_mut().counts.copied += page.items.len() as u64;
    Ok(page.last_key)
}

/// Returns the keys that it has left out, because a refresh may have written newer items.
async fn copy_batch(mirror: &Mirror<'_>, watch: &Watch<'_>, batch: &[Version]) -> Result<Vec<Key>, SyncError> {
    let _claim = mirror.claims.claim(batch.iter().map(|version| version.key.id).collect()).await;
    let (overtaken, current): (Vec<&Version>, _) = batch.iter().partition(|version| watch.has_seen(version.key.id));
    mirror.save_replaced(&current, Cause::CHANGED, Lane::Scan).await?;
    mirror.write(&current, Lane::Scan).await?;
    Ok(overtaken.into_iter().map(|version| version.key.clone()).collect())
}

async fn count_page(mirror: &Mirror<'_>, segment: Segment, after: Option<Value>) -> Result<Option<Value>, SyncError> {
    let page = mirror.target().scan(segment, after).await?;
    let missing = mirror.source().differing(&page.items, false).await?;
    count_surplus(mirror, page.items.len(), missing.len());
    mirror.state.borrow_mut().counts.compared += page.items.len() as u64;
    Ok(page.last_key)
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
    if !is_of_source {
        // The source may have lost items since they were counted.
        count_surplus(mirror, 0, keys.len());
        check_surplus(mirror)?;
    }
    mirror.refresh(keys, Cause::Repair, Lane::Scan).await?;
    let counts = &mut mirror.state.borrow_mut().counts;
    counts.compared += page.items.len() as u64;
    counts.repaired += repaired;
    Ok(page.last_key)
}
