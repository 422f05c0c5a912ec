//! Shows in `status`, in `tasks` and in the metrics when backups or archives fail.

use std::rc::Rc;
use std::time::Duration;

use slipring_item::TableSchema;
use slipring_messages::admin::BACKUP_WARNING;
use slipring_util::calendar::utc;
use tokio::time::timeout;

use super::archives::is_open;
use super::context::{Backups, KnownArchive};
use super::lost_archives::unattended_for;
use crate::background::Reporter;

/// A scheduled backup is overdue after two intervals plus this time for taking it.
const BACKUP_ALLOWANCE_S: u64 = 3_600;

/// An archive is behind after three intervals and this time. A table without writes gets a segment
/// every five minutes.
const LAG_ALLOWANCE: Duration = Duration::from_secs(600);

/// How long `status` mentions a gap in an archive.
const GAP_SHOWN_MS: u64 = 86_400_000;

/// Runs for as long as the node does. It never accesses the location, because that may hang.
pub(super) async fn monitor(backups: Rc<Backups>) {
    let reporter = Reporter::new(&backups.cluster, "archives");
    loop {
        publish(&backups);
        match failing_archives(&backups).as_slice() {
            [] => reporter.succeeded(),
            problems => reporter.failed(problems.join("; ")),
        }
        let _ = timeout(backups.settings.archive_interval, backups.health_due.notified()).await;
    }
}

/// Brings the warnings and the gauges up to date.
pub(super) fn publish(backups: &Backups) {
    let (view, metrics) = (backups.view(), &backups.cluster.metrics().backups);
    let (of_backups, of_archives) = (failing_backups(backups), failing_archives(backups));
    metrics.backups_failing.set(u64::from(!of_backups.is_empty()));
    metrics.archives_failing.set(of_archives.len() as u64);
    let lags = view.tables.iter().filter_map(|table| lag(backups, table.archive_id()?));
    metrics.archive_lag.set(lags.max().unwrap_or_default().as_secs());
    let problems = of_backups.into_iter().chain(of_archives).chain(recent_gaps(backups));
    metrics.set_warnings(problems.map(|problem| format!("{BACKUP_WARNING}{}: {problem}", view.local)).collect());
}

fn failing_backups(backups: &Backups) -> Vec<String> {
    let (view, mut failures) = (backups.view(), backups.failed_backups.borrow_mut());
    failures.retain(|tables, _| tables.iter().all(|name| view.table(name).is_some()));
    let failed = failures.iter().map(|(tables, failure)| {
        let of = if tables.is_empty() { String::new() } else { format!(" of `{}`", tables.join("`, `")) };
        format!("the last backup{of} failed at {}: {}", utc(failure.at_ms), failure.reason)
    });
    let last_s = backups.cluster.metrics().backups.last_taken_s();
    let waited_s = (backups.now_ms() / 1_000).saturating_sub(last_s).min(backups.started.elapsed().as_secs());
    let schedule = backups.settings.schedule.as_ref();
    let overdue =
        schedule.filter(|schedule| waited_s > schedule.interval_s.saturating_mul(2).saturating_add(BACKUP_ALLOWANCE_S));
    let overdue = overdue.map(|schedule| {
        format!("no backup has been finished for {waited_s} s, and backup.interval_s is {}", schedule.interval_s)
    });
    failed.chain(overdue).collect()
}

/// One sentence for each archive that does not advance. The archive of a dropped table counts until
/// it has the last changes.
fn failing_archives(backups: &Backups) -> Vec<String> {
    let view = backups.view();
    let of_tables = view.tables.iter().filter_map(|table| failing_archive(backups, table));
    let of_dropped = |known: &Rc<KnownArchive>| {
        let head = known.head.borrow();
        let heading = head.as_ref().map(|head| &head.heading).filter(|heading| is_open(backups, heading))?;
        let is_dropped = view.tables.iter().all(|table| table.id != heading.table.id);
        let failure = known.failure.borrow().clone().filter(|_| is_dropped)?;
        Some(format!("the last changes of the dropped table `{}` are not archived yet: {failure}", heading.table.name))
    };
    of_tables.chain(backups.archives.borrow().values().filter_map(of_dropped)).collect()
}

fn failing_archive(backups: &Backups, table: &TableSchema) -> Option<String> {
    let (id, name) = (table.archive_id()?, &table.name);
    let (unattended, known) = (unattended_for(backups, id), backups.archives.borrow().get(&id).cloned());
    if let Some(failure) = known.as_ref().and_then(|known| known.failure.borrow().clone()) {
        return Some(format!("the changes of `{name}` cannot be archived: {failure}"));
    }
    if let Some(time) = unattended {
        return Some(format!("no node has archived `{name}` for {} s: see `nodes` and `archive list`", time.as_secs()));
    }
    if let Some(problem) = known.as_ref().and_then(|known| known.describe_missing_keys()) {
        return Some(format!("the archive of `{name}` cannot be restored in full: {problem}"));
    }
    let lag = lag(backups, id).filter(|lag| *lag > backups.settings.archive_interval * 3 + LAG_ALLOWANCE)?;
    let problem = known.and_then(|known| known.problem.borrow().clone());
    let cause = problem.unwrap_or_else(|| "see `archive list`".to_owned());
    Some(format!("the archive of `{name}` is {} s behind: {cause}", lag.as_secs()))
}

/// The age of the latest time that can be restored. A node that does not see the archive knows only
/// for how long its log has not been read.
fn lag(backups: &Backups, archive: u64) -> Option<Duration> {
    let latest_ms = backups.archives.borrow().get(&archive).and_then(|known| known.latest_ms.get());
    let seen = latest_ms.map(|latest_ms| Duration::from_millis(backups.now_ms().saturating_sub(latest_ms)));
    seen.max(unattended_for(backups, archive))
}

fn recent_gaps(backups: &Backups) -> Vec<String> {
    let mut gaps = backups.gaps.borrow_mut();
    gaps.retain(|_, at_ms| backups.now_ms().abs_diff(*at_ms) < GAP_SHOWN_MS);
    let sentence = |(table, at_ms): (_, &u64)| {
        format!("the archive of `{table}` has a gap, found at {}: `archive list` shows what it holds", utc(*at_ms))
    };
    gaps.iter().map(sentence).collect()
}
