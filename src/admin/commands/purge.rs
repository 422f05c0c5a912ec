//! `purge`: has the members erase deleted data, waits for them, and lists the copies that stay.

use std::collections::BTreeMap;
use std::time::Duration;

use slipring_client::CallError;
use slipring_dynamo::feature_level::FeatureLevel;
use slipring_messages::admin::ReadMetrics;
use slipring_messages::archive::{ListArchives, ListUnreadableArchives};
use slipring_messages::backup::ListBackups;
use slipring_messages::metadata::ChangeError;
use slipring_messages::purge::{ControlPurge, DescribePurge, ListExports, PurgeReport};
use slipring_messages::settings::DescribeSettings;
use slipring_messages::streams::DescribeStreams;
use slipring_metadata::{CommandError, Setting};

use crate::answer::{Answer, Format};
use crate::cli::purge_command::{PurgeArguments, PurgeCommand};
use crate::connection::retry;
use crate::connection::session::Session;
use crate::exit::Exit;
use crate::failure::Failure;
use crate::view::purge::{CopyView, PurgeView, PurgedView, RunningView};

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// A member's wait is mentioned once it has lasted for this many polls.
const QUIET_POLLS: u32 = 10;

pub(crate) async fn run(session: &Session, arguments: &PurgeArguments, format: Format) -> Result<Answer, Failure> {
    let (needed, present) = (FeatureLevel::SAFE_DEFAULTS.number(), feature_level(session).await?);
    if present < needed && arguments.only_shows() {
        return Ok(Answer::of(&PurgeView::from(PurgeReport::default()), format));
    }
    if present < needed {
        let refusal = ChangeError::from(CommandError::UpgradeNeeded { needed, present });
        return Err(CallError::Refused(refusal).into());
    }
    match arguments.command {
        Some(PurgeCommand::Status) => session.confirm_tables_or_warn().await,
        Some(PurgeCommand::Cancel) => _ = session.link.change(&ControlPurge::Cancel).await?,
        None => {
            let number = session.link.change(&ControlPurge::Request).await?;
            if !arguments.detach {
                return conclude(session, number, format).await;
            }
        }
    }
    Ok(Answer::of(&PurgeView::from(session.link.ask(&DescribePurge).await?), format))
}

/// A node of an earlier version hangs up on the requests of a purge, but has this metric.
async fn feature_level(session: &Session) -> Result<u16, Failure> {
    let metrics = session.link.ask(&ReadMetrics).await?;
    Ok(metrics.lines().find_map(|line| line.strip_prefix("slipring_feature_level ")?.parse().ok()).unwrap_or(0))
}

async fn conclude(session: &Session, number: u64, format: Format) -> Result<Answer, Failure> {
    let mut view = PurgedView::new(wait(session, number).await?);
    list_streams(session, &mut view).await.unwrap_or_else(|failure| view.unlisted.push(format!("streams: {failure}")));
    if let Err(failure) = list_stored_copies(session, &mut view).await {
        view.unlisted.push(format!("backups, archives and exports: {failure}"));
    }
    Ok(Answer::of(&view, format).exit(if view.unlisted.is_empty() { Exit::Ok } else { Exit::Partial }))
}

/// Returns when the purge was requested that has carried out this request. The node may be down in
/// between, like any other member.
async fn wait(session: &Session, number: u64) -> Result<u64, Failure> {
    let mut polls_of = BTreeMap::<String, u32>::new();
    loop {
        let waits = match retry::send(&session.link, &DescribePurge).await {
            Ok(PurgeReport { finished, purged_before_ms: Some(began_ms), .. }) if finished >= number => {
                return Ok(began_ms);
            }
            Ok(PurgeReport { running: Some(running), .. }) => show(session, &RunningView::from(running)),
            Ok(PurgeReport { requested, .. }) if requested >= number => return Err(Failure::PurgeCancelled),
            Ok(_) => vec!["waiting for this node to learn of the purge".to_owned()],
            Err(failure) if failure.is_transient() => vec![format!("waiting for this node: {failure}")],
            Err(failure) => return Err(failure),
        };
        polls_of.retain(|wait, _| waits.contains(wait));
        for wait in waits {
            let polls = polls_of.entry(wait.clone()).or_default();
            *polls = polls.saturating_add(1);
            if *polls == QUIET_POLLS {
                session.say(&wait);
            }
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Returns the waits that are worth a line. The console shows them all as the progress.
fn show(session: &Session, running: &RunningView) -> Vec<String> {
    let waits = running.waits();
    let Some(report) = &session.report else {
        return waits.iter().map(|wait| format!("{}: {wait}", running.stage)).collect();
    };
    report
        .advance(format!("{}: {}", running.stage, waits.join("; ")), Some((running.done.into(), running.total.into())));
    Vec::new()
}

async fn list_streams(session: &Session, view: &mut PurgedView) -> Result<(), Failure> {
    let settings = session.link.ask(&DescribeSettings).await?;
    let retention = settings.iter().find(|row| row.name == Setting::STREAM_RETENTION_S.name);
    let until_ms = retention.map(|row| view.began_ms + row.value.number * 1_000);
    let streams = session.link.ask(&DescribeStreams { table: None, stream: None }).await?;
    view.copies.extend(streams.iter().map(|stream| CopyView::of_stream(stream, until_ms)));
    if session.link.ask(&DescribePurge).await?.streams > streams.len() {
        view.unlisted.push("the streams of the tables that this access key may not describe".to_owned());
    }
    Ok(())
}

async fn list_stored_copies(session: &Session, view: &mut PurgedView) -> Result<(), Failure> {
    let archives = session.link.ask(&ListArchives::default()).await?.map_err(|reason| Failure::Backup { reason })?;
    let began_ms = view.began_ms;
    view.copies.extend(archives.iter().map(|archive| CopyView::of_archive(archive, began_ms)));
    let Some(exports) = session.link.ask(&ListExports).await? else { return Ok(()) };
    view.copies.extend(session.link.ask(&ListBackups).await?.iter().map(CopyView::of_backup));
    view.copies.extend(exports.into_iter().map(CopyView::of_export));
    let unreadable = session.link.ask(&ListUnreadableArchives).await?;
    view.unlisted.extend(unreadable.iter().map(|reason| format!("an archive: {reason}")));
    Ok(())
}
