//! Looks after the archives in this node's place for backups.
//!
//! The node that has written an archive's last segment writes the next one. Others that share the
//! place step in when the archive stands still. Two that write at once do no harm.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use super::archive_name::ArchiveName;
use super::archive_round::run_round;
use super::context::{Backups, KnownArchive};
use super::error::BackupError;
use super::own_log;
use crate::backup::archive::{Chain, Head, Heading};
use crate::backup::{Folder, FolderError};
use crate::item::{TableId, TableSchema};
use crate::messages::archive::{ArchiveSummary, ListArchives};

/// The time between two looks for what has ended. The last changes of a dropped table are fetched
/// within it.
const TIDY_INTERVAL: Duration = Duration::from_secs(600);

/// Another node steps in after so many intervals.
const TAKEOVER_INTERVALS: u32 = 3;

/// A request waits so long for an archive to reach its time, and longer while long logs are read.
const CATCH_UP_MAX: Duration = Duration::from_secs(5);

/// An archive that can be read.
pub(super) struct OpenArchive {
    pub(super) id: u64,
    pub(super) chain: Arc<Chain>,
    pub(super) head: Head,
}

/// Works for as long as the node runs.
pub(super) async fn keep_archives(backups: Rc<Backups>) {
    let mut tidied = Instant::now();
    loop {
        sleep(backups.parts.archive_interval).await;
        let is_tidying = tidied.elapsed() >= TIDY_INTERVAL;
        let is_used = !backups.archives.borrow().is_empty()
            || backups.view().tables.iter().any(|table| table.archive_id().is_some());
        if is_tidying {
            tidied = Instant::now();
        }
        if backups.parts.place.is_some()
            && (is_used || is_tidying)
            && let Err(error) = look(&backups).await
            && is_used
        {
            warn!(%error, "changes cannot be archived: the members keep them meanwhile");
        }
    }
}

/// Keeps this node's log and the metrics right, also while the place for backups does not answer.
pub(super) async fn keep_log(backups: Rc<Backups>) {
    let (mut ended, mut due) = (BTreeSet::new(), Instant::now());
    loop {
        if Instant::now() >= due {
            due = Instant::now() + TIDY_INTERVAL;
            match own_log::tidy_up(&backups, &ended).await {
                Ok(found) => ended = found,
                Err(error) => warn!(%error, "the log of changes cannot be tidied up"),
            }
        }
        let lag_ms = |table: &TableSchema| {
            let latest_ms = backups.archives.borrow().get(&table.archive_id()?)?.latest_ms.get()?;
            Some(backups.now_ms().saturating_sub(latest_ms))
        };
        let lag_ms = backups.view().tables.iter().filter_map(lag_ms).max().unwrap_or(0);
        backups.parts.metrics.backups.archive_lag.set(lag_ms / 1_000);
        sleep(backups.parts.archive_interval).await;
    }
}

async fn look(backups: &Backups) -> Result<(), BackupError> {
    loop {
        let (began, mut has_more) = (Instant::now(), false);
        let (place, ids) = open_place(backups).await?;
        for id in ids {
            // Why one has failed was said where it did.
            has_more |= attend(backups, &place, id, false).await.unwrap_or(false);
        }
        if !has_more {
            return Ok(());
        }
        // Requests get their share, but the archive has to keep up with them.
        sleep(began.elapsed() / 4).await;
    }
}

/// The place, and the archives in it.
pub(super) async fn open_place(backups: &Backups) -> Result<(Arc<Folder>, Vec<u64>), BackupError> {
    let place = backups.location()?;
    let opened = backups.blocking(move || {
        let place = place.open()?;
        Chain::ids(&place).map(|ids| (Arc::new(place), ids))
    });
    opened.await?.map_err(BackupError::from)
}

/// Finds out where an archive ends now; `None`: it has no segment.
pub(super) async fn open(backups: &Backups, place: &Arc<Folder>, id: u64) -> Result<Option<OpenArchive>, BackupError> {
    let (place, known) = (Arc::clone(place), backups.archive(id).head.borrow().clone());
    let opened = backups.blocking(move || {
        let chain = Chain::open(&place, id)?;
        Ok::<_, FolderError>(chain.head(known)?.map(|head| OpenArchive { id, chain: Arc::new(chain), head }))
    });
    opened.await?.map_err(BackupError::from)
}

/// Does what is due for one archive. Returns whether more is due at once.
pub(super) async fn attend(
    backups: &Backups,
    place: &Arc<Folder>,
    id: u64,
    is_waiting: bool,
) -> Result<bool, BackupError> {
    let known = backups.archive(id);
    let _turn = known.turn.lock().await;
    let attended = attend_in_turn(backups, place, (id, &known), is_waiting).await;
    if let Err(error) = &attended
        && known.problem.replace(Some(error.to_string())) != Some(error.to_string())
    {
        warn!(%error, "changes cannot be archived: the members keep them meanwhile");
    }
    attended
}

async fn attend_in_turn(
    backups: &Backups,
    place: &Arc<Folder>,
    (id, known): (u64, &KnownArchive),
    is_waiting: bool,
) -> Result<bool, BackupError> {
    let Some(OpenArchive { chain, head, .. }) = open(backups, place, id).await? else { return Ok(false) };
    known.learn(Some(head.clone()));
    if head.heading.cluster != backups.parts.cluster {
        return Ok(false);
    }
    let Some(heading) = next_heading(backups, &head.heading) else {
        return delete_if_outlived(backups, place, (id, known), &head.heading).await.map(|()| false);
    };
    let stands_still = known.moved.get().elapsed() >= backups.parts.archive_interval * TAKEOVER_INTERVALS;
    if !(is_waiting || stands_still || head.heading.writer == heading.writer) {
        return Ok(false);
    }
    let is_waiting = is_waiting || heading.dropped_ms.is_some();
    let outcome = run_round(backups, (&chain, head), heading, is_waiting).await?;
    known.learn(outcome.head);
    known.problem.replace(outcome.problem.map(|problem| problem.to_string()));
    Ok(outcome.has_more)
}

/// What the next segment says; `None`: the archive has ended.
fn next_heading(backups: &Backups, last: &Heading) -> Option<Heading> {
    let (view, now_ms) = (backups.view(), backups.now_ms());
    let next = Heading { writer: view.local.clone(), ..last.clone() };
    if let Some(table) = view.tables.iter().find(|table| table.id == last.table.id) {
        let is_on = table.archive_id() == last.table.archive_id();
        return is_on.then(|| Heading { table: table.clone(), dropped_ms: None, ..next });
    }
    let dropped_ms = last.dropped_ms.unwrap_or(now_ms);
    let is_recent = Duration::from_millis(now_ms.abs_diff(dropped_ms)) < TIDY_INTERVAL;
    (is_recent && last.timeline.latest_ms()? < dropped_ms).then_some(Heading { dropped_ms: Some(dropped_ms), ..next })
}

/// An archive that has ended stays for its days. A node that has just started deletes none, because
/// it may know neither the tables nor the time.
async fn delete_if_outlived(
    backups: &Backups,
    place: &Arc<Folder>,
    (id, known): (u64, &KnownArchive),
    last: &Heading,
) -> Result<(), BackupError> {
    let kept_ms = last.table.settings.later.archive.map_or(0, |archive| u64::from(archive.days) * 86_400_000);
    if backups.now_ms().saturating_sub(last.timeline.written_ms) <= kept_ms
        || known.moved.get().elapsed() < TIDY_INTERVAL
    {
        return Ok(());
    }
    let place = Arc::clone(place);
    backups.blocking(move || Chain::open(&place, id)?.delete(&place)).await??;
    backups.archives.borrow_mut().remove(&id);
    info!(table = %last.table.name, "an archive that has ended is deleted, because its days are over");
    Ok(())
}

/// The archives that are asked for, those that are on last. One that cannot be read is an error
/// only where no other one is found.
pub(super) async fn find(backups: &Backups, asked: &ListArchives) -> Result<Vec<OpenArchive>, BackupError> {
    let (place, ids) = open_place(backups).await?;
    let (mut found, mut failure) = (Vec::new(), None);
    let name = asked.table.as_deref().map(ArchiveName::parse);
    let is_meant = |table: &str| name.as_ref().is_none_or(|name| name.table == table);
    for id in ids {
        if backups.archive(id).head.borrow().as_ref().is_some_and(|head| !is_meant(head.heading.table.name.as_str())) {
            continue;
        }
        match open(backups, &place, id).await {
            Ok(Some(archive)) if is_meant(archive.head.heading.table.name.as_str()) => {
                found.push(catch_up(backups, &place, archive, asked.up_to_ms).await?);
            }
            Ok(_) => {}
            Err(BackupError::Location(error)) if error.is_outage() => return Err(error.into()),
            // An older archive must not stand in for the present one.
            Err(error)
                if backups
                    .view()
                    .tables
                    .iter()
                    .any(|table| table.archive_id() == Some(id) && is_meant(table.name.as_str())) =>
            {
                return Err(error);
            }
            Err(error) => failure = Some(error),
        }
    }
    if let Some(name) = &name {
        keep_one_cluster(backups, name, &mut found);
    }
    found.sort_by_key(|archive| (is_on(backups, archive.id), archive.head.heading.timeline.written_ms));
    failure.filter(|_| found.is_empty()).map_or(Ok(found), Err)
}

fn keep_one_cluster(backups: &Backups, name: &ArchiveName<'_>, found: &mut Vec<OpenArchive>) {
    // Every cluster has `kv`, and a table that is being restored may be the target of this archive.
    let counts = |table: &TableSchema| table.id != TableId::BUILT_IN && !table.settings.later.is_restoring;
    let has_table = backups.view().table(name.table).is_some_and(counts);
    let owners: Vec<&str> = found.iter().map(|archive| archive.head.heading.cluster.as_str()).collect();
    let cluster = name.cluster(&backups.parts.cluster, has_table, &owners);
    found.retain(|archive| archive.head.heading.cluster == cluster);
}

/// The ids of the archives that other clusters have written, each with its cluster.
pub(super) async fn list_foreign(backups: &Backups) -> Result<BTreeMap<u64, String>, BackupError> {
    let mut foreign = BTreeMap::new();
    if backups.parts.place.is_some() {
        let (place, ids) = open_place(backups).await?;
        for id in ids {
            // `list` reports an archive that cannot be read.
            let cluster = open(backups, &place, id).await.ok().flatten().map(|archive| archive.head.heading.cluster);
            foreign.extend(cluster.filter(|cluster| *cluster != backups.parts.cluster).map(|cluster| (id, cluster)));
        }
    }
    Ok(foreign)
}

async fn catch_up(
    backups: &Backups,
    place: &Arc<Folder>,
    mut archive: OpenArchive,
    up_to_ms: Option<u64>,
) -> Result<OpenArchive, BackupError> {
    let (mut began, mut pause) = (Instant::now(), Duration::from_millis(2));
    let is_near = |at_ms: &u64| Duration::from_millis(at_ms.saturating_sub(backups.now_ms())) < CATCH_UP_MAX;
    while let heading = &archive.head.heading
        && heading.timeline.latest_ms() < up_to_ms.filter(is_near)
        && heading.cluster == backups.parts.cluster
        && next_heading(backups, heading).is_some()
        && began.elapsed() + pause < CATCH_UP_MAX
    {
        sleep(pause).await;
        // What is there can be restored from a place that is full, too.
        let Ok(has_more) = attend(backups, place, archive.id, true).await else { break };
        pause *= if has_more { 1 } else { 2 };
        let before_ms = heading.timeline.complete_ms;
        archive = open(backups, place, archive.id).await?.unwrap_or(archive);
        if has_more && Some(before_ms) < up_to_ms && archive.head.heading.timeline.complete_ms > before_ms {
            began = Instant::now();
        }
    }
    Ok(archive)
}

pub(super) fn is_on(backups: &Backups, id: u64) -> bool {
    backups.view().tables.iter().any(|table| table.archive_id() == Some(id))
}

/// Tables whose archive is not in this node's place are listed too.
pub(super) async fn list(backups: &Backups, asked: &ListArchives) -> Result<Vec<ArchiveSummary>, BackupError> {
    let found = if backups.parts.place.is_some() { find(backups, asked).await? } else { Vec::new() };
    let view = backups.view();
    let is_elsewhere = |table: &&TableSchema| {
        asked.table.as_ref().is_none_or(|name| name == table.name.as_str())
            && table.archive_id().is_some_and(|id| found.iter().all(|archive| archive.id != id))
    };
    let elsewhere = view.tables.iter().filter(is_elsewhere).map(|table| ArchiveSummary {
        table: table.clone(),
        is_on: true,
        spans: Vec::new(),
        problem: Some("its archive is not in backup.directory of this node".to_owned()),
    });
    let here = found.iter().map(|OpenArchive { id, head, .. }| {
        let present = view.tables.iter().find(|table| table.archive_id() == Some(*id));
        let problem = backups.archive(*id).problem.borrow().clone().filter(|_| present.is_some());
        ArchiveSummary {
            table: present.unwrap_or(&head.heading.table).clone(),
            is_on: present.is_some(),
            spans: head.heading.timeline.spans(),
            problem: head.damage.clone().or(problem),
        }
    });
    Ok(here.chain(elsewhere).collect())
}
