//! The steps of `finish` for one table.

use std::time::Duration;

use serde_json::Value;
use slipring_messages::streams::TRANSACTIONS_SETTLED;
use tokio::time::sleep;

use super::catch_up::{alongside, catch_up};
use super::copy::scan;
use super::error::SyncError;
use super::lineage::Lineage;
use super::mirror::Mirror;
use super::prepare::switch_stream;
use super::state::{CutOver, Scan, TableState};
use super::state_file::Neighbour;
use super::stream::Stream;
use super::table::Table;
use super::verify::{Findings, verify};

/// The stream must be quiet for this long. It gets a second chance, because the last records of
/// writers that have stopped can be late.
const QUIET: Duration = Duration::from_secs(2);

/// How often a drain checks that the stream is still off.
const STILL_OFF_EVERY: Duration = Duration::from_secs(10);

/// How `finish` makes sure that the target has everything.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// It turns the stream off, and reads each shard to its end.
    Drain,
    /// It compares all items.
    Verify,
    /// It cannot, and does not ask the source.
    SourceLost,
}

/// Fails if another job needs the stream that `finish` would turn off.
pub(super) fn refuse_if_followed(name: &str, table: &TableState, neighbours: &[Neighbour]) -> Result<(), SyncError> {
    let follows = |other: &TableState| {
        other.source_identity == table.source_identity && other.stream.is_some() && other.cut_over == CutOver::NotBegun
    };
    match neighbours.iter().find(|neighbour| neighbour.state.tables.get(name).is_some_and(follows)) {
        None => Ok(()),
        Some(Neighbour { path, .. }) => Err(SyncError::Conflict(format!(
            "`{name}` cannot be finished: the job of {} follows its stream too, so add --keep-stream",
            path.display()
        ))),
    }
}

pub(super) async fn refuse_if_written(source: Table<'_>, arn: &str) -> Result<(), SyncError> {
    let stream = Stream { side: source.side, arn };
    if stream.is_written_within(QUIET).await? && stream.is_written_within(2 * QUIET).await? {
        let reason = format!("`{}` cannot be finished: something still writes to it at the source", source.name);
        return Err(SyncError::Conflict(reason));
    }
    Ok(())
}

/// Fails if another client has turned the stream off. The stream then lacks all later changes.
pub(super) async fn check_cut_over(mirror: &Mirror<'_>, ending: Ending) -> Result<(), SyncError> {
    mirror.check_tables().await?;
    let source = mirror.source().describe().await?;
    let state = mirror.state.borrow();
    let needs_stream = ending == Ending::Drain && state.cut_over == CutOver::NotBegun && state.stream.is_some();
    if needs_stream && source.open_stream().is_none() {
        return Err(SyncError::StreamChanged { table: mirror.name.clone() });
    }
    Ok(())
}

pub(super) fn refuse_if_refused(table: &str, refused: usize) -> Result<(), SyncError> {
    if refused == 0 {
        return Ok(());
    }
    Err(SyncError::Conflict(format!(
        "`{table}` cannot be finished: the target refuses {refused} of its items, which `sync status` lists"
    )))
}

/// Returns the source's reply, unless that was lost or the stream was off already.
pub(super) async fn turn_stream_off(mirror: &Mirror<'_>) -> Result<Option<Value>, SyncError> {
    if mirror.source().describe().await?.open_stream().is_none() {
        return Ok(None);
    }
    let switched = switch_stream(mirror.source(), false).await;
    match &switched {
        Ok(_) => mirror.say("turned the source's stream off"),
        Err(error) if error.is_about_access() => {
            mirror.state.borrow_mut().cut_over = CutOver::NotBegun;
            mirror.say("its stream cannot be turned off, and --keep-stream finishes without that");
        }
        Err(_) => {}
    }
    switched
}

/// Slipring before 0.8.0 turns a stream off even if committed transactions are not settled yet. So
/// its stream is trusted only if the reply says that there were none.
pub(super) async fn repair_unless_settled(mirror: &Mirror<'_>, reply: Option<&Value>) -> Result<(), SyncError> {
    let are_settled = reply.is_some_and(|reply| reply[TRANSACTIONS_SETTLED] == true);
    // If the stream was gone, the drain has repaired already.
    let is_repaired = mirror.state.borrow().stream.is_none();
    if are_settled || is_repaired || !mirror.state.borrow().shards.is_of_slipring() {
        return Ok(());
    }
    mirror.say("the stream may lack the last transactions, so the job compares all items and repairs");
    mirror.state.borrow_mut().scan = Some(Scan::guarded_repair(mirror.shared.segments));
    scan(mirror).await?;
    mirror.settled().await;
    Ok(())
}

/// Reads a stream that is turned off to its end.
pub(super) async fn drain(mirror: &Mirror<'_>) -> Result<(), SyncError> {
    match alongside(stays_off(mirror), catch_up(mirror)).await {
        // A server may delete a stream as soon as it is off and has no records.
        Err(SyncError::StreamChanged { .. }) => {
            mirror.say("the stream is gone, so the job compares all items and repairs");
            let repair = Scan::guarded_repair(mirror.shared.segments);
            let state =
                TableState { stream: None, shards: Lineage::default(), scan: Some(repair), ..mirror.state.take() };
            mirror.state.replace(state);
            scan(mirror).await?;
        }
        drained => drained?,
    }
    mirror.check_tables().await?;
    mirror.settled().await;
    Ok(())
}

/// A source that has gone back in time has its stream on again, and that would never end.
async fn stays_off(mirror: &Mirror<'_>) -> Result<!, SyncError> {
    loop {
        sleep(STILL_OFF_EVERY).await;
        if mirror.source().describe().await?.open_stream().is_some() {
            let reason = format!("`{}` at the source has a stream again: run `sync finish` once more", mirror.name);
            return Err(SyncError::Conflict(reason));
        }
    }
}

/// Compares all items. Returns the findings unless they are equal.
pub(super) async fn compare(mirror: &Mirror<'_>) -> Result<Option<Findings>, SyncError> {
    mirror.say("comparing all items");
    let findings = verify(mirror.source(), mirror.target(), mirror.shared.segments).await?;
    mirror.check_tables().await?;
    mirror.settled().await;
    Ok(Some(findings).filter(|findings| findings.differences() + findings.undecided > 0))
}

pub(super) async fn compare_while_following(mirror: &Mirror<'_>) -> Result<Option<Findings>, SyncError> {
    if mirror.state.borrow().stream.is_none() {
        scan(mirror).await?;
    }
    let following = async {
        catch_up(mirror).await?;
        std::future::pending().await
    };
    alongside(following, compare(mirror)).await
}
