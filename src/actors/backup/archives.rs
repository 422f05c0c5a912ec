//! Maintains the archives in this node's backup location.
//!
//! The node that wrote an archive's last segment writes the next one. Other nodes that share the
//! location take over when the archive stalls. Two concurrent writers do no harm.
//!
//! A cluster that comes back from snapshots is a later *branch*, and goes on with the archives of
//! its tables. If its original still runs, that one leaves them alone and begins new ones.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use slipring_backup::archive::{Chain, Head, Heading, KeysInUse, Timeline};
use slipring_backup::{BackupName, Folder, FolderError};
use slipring_dynamo::feature_level::FeatureLevel;
use slipring_item::{Archiving, RestoreSource, SettingChange, TableId, TableSchema};
use slipring_messages::archive::{ArchiveSummary, ListArchives};
use slipring_messages::metadata::ChangeTables;
use slipring_metadata::TableChange;
use slipring_util::calendar::utc;
use tokio::time::{Instant, sleep, timeout};
use tracing::{info, warn};

use super::archive_name::ArchiveName;
use super::archive_round::run_round;
use super::context::{Backups, KnownArchive};
use super::error::{ArchiveError, BackupError};
use super::mount_guard::open_to_write;
use super::own_log;
use crate::background::Reporter;

/// The interval between two checks for archives that have ended.
const TIDY_INTERVAL: Duration = Duration::from_secs(600);

/// The first round follows a start after this time at most, which lets the peers connect. A node
/// that keeps restarting would otherwise archive nothing.
const FIRST_PAUSE_MAX: Duration = Duration::from_secs(8);

/// Another node takes over after this many archive intervals without progress.
const TAKEOVER_INTERVALS: u32 = 3;

/// How long a request waits for an archive to reach its time. Progress on a backlog extends the
/// wait.
const CATCH_UP_MAX: Duration = Duration::from_secs(5);

/// A round that another node has under way may take the place of an archive's last segment.
const END_ATTEMPTS: usize = 3;

/// The interval between two checks for other keys.
const KEYS_INTERVAL: Duration = Duration::from_secs(1);

/// An archive that can be read.
pub(super) struct OpenArchive {
    pub(super) id: u64,
    pub(super) chain: Arc<Chain>,
    pub(super) head: Head,
}

/// Advances the archives for as long as the node runs.
pub(super) async fn keep_archives(backups: Rc<Backups>) {
    let mut tidied = Instant::now();
    let mut pause = backups.settings.archive_interval.min(FIRST_PAUSE_MAX);
    loop {
        let _ = timeout(pause, backups.archives_due.notified()).await;
        pause = backups.settings.archive_interval;
        let is_tidying = tidied.elapsed() >= TIDY_INTERVAL;
        let is_used = !backups.archives.borrow().is_empty()
            || backups.cluster.context().archive_backlog.bytes() > 0
            || backups.view().tables.iter().any(|table| table.archive_id().is_some());
        if is_tidying {
            tidied = Instant::now();
        }
        if backups.settings.place.is_some()
            && (is_used || is_tidying)
            && let Err(error) = look(&backups).await
        {
            fail_unseen(&backups, &[], &error);
        }
    }
}

/// Has the archives looked at whenever the keys change, because that may mend or harm them.
pub(super) async fn follow_keys(backups: Rc<Backups>) {
    let keys = &backups.cluster.context().backup_keys;
    let mut known = keys.ids();
    while !known.is_empty() {
        sleep(KEYS_INTERVAL).await;
        if std::mem::replace(&mut known, keys.ids()) != known {
            backups.archives_due.notify_one();
        }
    }
}

/// Deletes the log entries that no archive will fetch, even while the location is unreachable.
pub(super) async fn keep_log(backups: Rc<Backups>) {
    let is_finished = |id: u64| {
        let known = backups.archives.borrow().get(&id).cloned();
        known.is_some_and(|known| known.head.borrow().as_ref().is_some_and(|head| !is_open(&backups, &head.heading)))
    };
    let mut orphaned = BTreeSet::new();
    let reporter = Reporter::new(&backups.cluster, "change-log");
    loop {
        match own_log::tidy_up(&backups, &orphaned, is_finished).await {
            Ok(found) => {
                orphaned = found;
                reporter.succeeded();
            }
            Err(error) => {
                warn!(%error, "archived entries could not be deleted from the change log");
                reporter.failed(error);
            }
        }
        sleep(TIDY_INTERVAL).await;
    }
}

/// Records an error for each open archive that this node has seen before, except those in `seen`.
fn fail_unseen(backups: &Backups, seen: &[u64], error: &BackupError) {
    for (_, known) in backups.archives.borrow().iter().filter(|(id, _)| !seen.contains(id)) {
        if known.head.borrow().as_ref().is_some_and(|head| is_open(backups, &head.heading)) {
            known.fail(error);
        }
    }
}

async fn look(backups: &Backups) -> Result<(), BackupError> {
    loop {
        let (began, mut has_more) = (Instant::now(), false);
        let (place, ids) = open_place(backups).await?;
        fail_unseen(backups, &ids, &ArchiveError::Vanished.into());
        for id in ids {
            // `maintain_archive` has already recorded the error.
            has_more |= maintain_archive(backups, &place, id, false).await.unwrap_or(false);
        }
        if !has_more {
            return Ok(());
        }
        // Pause in favour of client requests, but briefly, because the archive must keep up.
        sleep(began.elapsed() / 4).await;
    }
}

/// Begins a new archive of the table in this node's location, and returns its id.
pub(super) async fn begin_archive(backups: &Backups, table: &TableSchema, days: u16) -> Result<u64, BackupError> {
    let (place, id) = (open_to_write(backups).await?, backups.draw());
    let (view, archive) = (backups.view(), Some(Archiving { id, days }));
    let mut archived = view.definition(table);
    archived.schema.settings.later.archive = archive;
    let mut heading = Heading::new(backups.settings.cluster.clone(), archived, view.local.clone(), Timeline::default());
    heading.timeline.note_branch(view.backups.branch);
    backups.blocking(move || Chain::create(&place, id, heading)).await??;
    let mut changes = vec![set_archive_of(table, archive)];
    if view.feature_level >= FeatureLevel::SAFE_DEFAULTS {
        changes.push(TableChange::BeginFirstCopy { table: table.name.clone() });
    }
    change_unless_replaced(backups, table, changes).await?;
    Ok(id)
}

/// Changes the retention of the table's archive, or turns the archive off.
pub(super) async fn configure(
    backups: &Backups,
    table: &TableSchema,
    archive: Option<Archiving>,
) -> Result<(), BackupError> {
    change_unless_replaced(backups, table, vec![set_archive_of(table, archive)]).await
}

/// Records in an archive that it was turned off, so that no cluster takes its end for the table's.
pub(super) async fn record_end(backups: &Backups, id: u64) -> Result<(), BackupError> {
    let (place, _) = open_place(backups).await?;
    let known = backups.archive(id);
    let _turn = known.turn.lock().await;
    for _ in 0..END_ATTEMPTS {
        let Some(OpenArchive { chain, head, .. }) = open(backups, &place, id).await? else { break };
        let mut heading = head.heading.clone();
        if head.damage.is_some() || heading.timeline.latest_ms().is_none() || is_taken_over(backups, &heading) {
            break;
        }
        heading.timeline.note_branch(backups.view().backups.branch);
        heading.timeline.end();
        backups.blocking(move || chain.append(&head, heading, Vec::new())).await??;
    }
    Ok(())
}

fn set_archive_of(table: &TableSchema, archive: Option<Archiving>) -> TableChange {
    TableChange::Configure { table: table.name.clone(), changes: vec![SettingChange::Archive(archive)] }
}

/// Makes the changes, unless the table or its archive was replaced meanwhile.
async fn change_unless_replaced(
    backups: &Backups,
    table: &TableSchema,
    changes: Vec<TableChange>,
) -> Result<(), BackupError> {
    let view = backups.confirmed_view().await?;
    if !view.tables.iter().any(|now| (now.id, now.archive_id()) == (table.id, table.archive_id())) {
        return Err(ArchiveError::ChangedMeanwhile { table: table.name.clone() }.into());
    }
    let changed = backups.cluster.send(ChangeTables { change: TableChange::bound(table, changes) }).await?;
    changed.map(|_| ()).map_err(|error| BackupError::TableNotChanged { table: table.name.clone(), error })
}

/// Opens the backup location, and returns it with the ids of its archives.
pub(super) async fn open_place(backups: &Backups) -> Result<(Arc<Folder>, Vec<u64>), BackupError> {
    let place = backups.location()?;
    let opened = backups.blocking(move || {
        let place = place.open()?;
        Chain::ids(&place).map(|ids| (Arc::new(place), ids))
    });
    opened.await?.map_err(BackupError::from)
}

/// Opens an archive at its current head. Returns `None` if it has no segment.
pub(super) async fn open(backups: &Backups, place: &Arc<Folder>, id: u64) -> Result<Option<OpenArchive>, BackupError> {
    let (place, known) = (Arc::clone(place), backups.archive(id).head.borrow().clone());
    let opened = backups.blocking(move || {
        let chain = Chain::open(&place, id)?;
        Ok::<_, FolderError>(chain.head(known)?.map(|head| OpenArchive { id, chain: Arc::new(chain), head }))
    });
    opened.await?.map_err(BackupError::from)
}

/// Runs a round for one archive, or deletes it, if either is due. Returns whether another round
/// should follow at once.
pub(super) async fn maintain_archive(
    backups: &Backups,
    place: &Arc<Folder>,
    id: u64,
    is_waiting: bool,
) -> Result<bool, BackupError> {
    let known = backups.archive(id);
    let turn = known.turn.lock().await;
    let trouble = || (known.failure.borrow().is_some(), known.describe_missing_keys());
    let trouble_before = trouble();
    let attended = maintain_locked(backups, place, (id, &known), is_waiting).await;
    match &attended {
        Ok(_) => drop(known.failure.take()),
        Err(error) => known.fail(error),
    }
    if trouble() != trouble_before {
        backups.health_due.notify_one();
    }
    drop(turn);
    let is_restorable = known.head.borrow().as_ref().is_some_and(|head| !head.heading.spans().is_empty());
    if is_restorable && backups.view().backups.is_in_first_copy(id) {
        // The next round repeats a change that fails.
        let _ = backups.cluster.send(ChangeTables { change: TableChange::EndFirstCopy { archive: id } }).await;
    }
    attended
}

async fn maintain_locked(
    backups: &Backups,
    place: &Arc<Folder>,
    (id, known): (u64, &KnownArchive),
    is_waiting: bool,
) -> Result<bool, BackupError> {
    let Some(OpenArchive { chain, head, .. }) = open(backups, place, id).await? else { return Ok(false) };
    known.learn(Some(head.clone()));
    // A restored node would take the tables that it does not know yet for dropped.
    if head.heading.cluster != backups.settings.cluster || backups.cluster.context().unfilled.awaits_admission() {
        return Ok(false);
    }
    let Some(heading) = next_heading(backups, &head.heading) else {
        return delete_if_outlived(backups, place, (id, known), &head.heading).await.map(|()| false);
    };
    known.keys.replace(keys_in_use(backups, &chain, &head).await?);
    let stands_still = known.moved.get().elapsed() >= backups.settings.archive_interval * TAKEOVER_INTERVALS;
    if !(is_waiting || stands_still || head.heading.writer == heading.writer) {
        return Ok(false);
    }
    // The archive may know more than this node, and a table that it lacks may be a new one.
    if heading.table != head.heading.table || heading.dropped_ms != head.heading.dropped_ms {
        let assumed = backups.view();
        if backups.confirmed_view().await?.tables != assumed.tables {
            return Ok(true);
        }
    }
    let is_just_dropped = |dropped_ms| Duration::from_millis(backups.now_ms().abs_diff(dropped_ms)) < TIDY_INTERVAL;
    let is_waiting = is_waiting || heading.dropped_ms.is_some_and(is_just_dropped);
    let outcome = run_round(backups, (&chain, head), heading, is_waiting).await?;
    known.learn(outcome.head);
    known.problem.replace(outcome.problem.map(|problem| problem.to_string()));
    Ok(outcome.has_more)
}

async fn keys_in_use(backups: &Backups, chain: &Arc<Chain>, head: &Head) -> Result<KeysInUse, BackupError> {
    let (chain, head) = (Arc::clone(chain), head.clone());
    backups.blocking(move || chain.keys_in_use(&head)).await
}

/// Whether this cluster still adds to the archive that ends with this heading.
pub(super) fn is_open(backups: &Backups, last: &Heading) -> bool {
    last.cluster == backups.settings.cluster && next_heading(backups, last).is_some()
}

/// Whether a later branch of this cluster writes the archive that ends with this heading.
pub(super) fn is_taken_over(backups: &Backups, last: &Heading) -> bool {
    last.cluster == backups.settings.cluster && last.timeline.branch() > backups.view().backups.branch
}

/// Returns the heading of the next segment, or `None` if the archive has ended. The archive of a
/// dropped table continues until it has the last changes, at most for its retention period.
fn next_heading(backups: &Backups, last: &Heading) -> Option<Heading> {
    if is_taken_over(backups, last) {
        return None;
    }
    let (view, now_ms) = (backups.view(), backups.now_ms());
    let mut next = Heading { writer: view.local.clone(), ..last.clone() };
    next.timeline.note_branch(view.backups.branch);
    if let Some(table) = view.tables.iter().find(|table| table.id == last.table.id) {
        let is_on = table.archive_id() == last.table.archive_id();
        return is_on.then(|| Heading::new(next.cluster, view.definition(table), next.writer, next.timeline));
    }
    let heard_ms = last.table.archive_id().and_then(|id| backups.drops.borrow().get(&id).copied());
    // An earlier branch may still run, and have tables that this one has never known.
    if last.timeline.branch() < view.backups.branch && heard_ms.is_none() {
        return None;
    }
    let dropped_ms = last.dropped_ms.or(heard_ms).unwrap_or(now_ms);
    let is_recent = now_ms.abs_diff(dropped_ms) < kept_ms(last);
    (is_recent && last.timeline.latest_ms()? < dropped_ms).then_some(Heading { dropped_ms: Some(dropped_ms), ..next })
}

fn kept_ms(heading: &Heading) -> u64 {
    heading.table.settings.later.archive.map_or(0, |archive| u64::from(archive.days) * 86_400_000)
}

/// Deletes an ended archive after its retention period. A node that has just started deletes none,
/// because its clock may be out of date.
async fn delete_if_outlived(
    backups: &Backups,
    place: &Arc<Folder>,
    (id, known): (u64, &KnownArchive),
    last: &Heading,
) -> Result<(), BackupError> {
    if backups.now_ms().saturating_sub(last.timeline.written_ms) <= kept_ms(last)
        || known.moved.get().elapsed() < TIDY_INTERVAL
    {
        return Ok(());
    }
    backups.confirmed_view().await?;
    if is_open(backups, last) {
        return Ok(());
    }
    let place = Arc::clone(place);
    backups.blocking(move || Chain::open(&place, id)?.delete(&place)).await??;
    backups.archives.borrow_mut().remove(&id);
    backups.drops.borrow_mut().remove(&id);
    info!(table = %last.table.name, "deleting a closed archive because its retention period has ended");
    Ok(())
}

/// The archives that a request may mean.
pub(super) struct Found {
    /// The active ones are last.
    pub(super) archives: Vec<OpenArchive>,
    /// Why others cannot be read. Their tables are unknown.
    pub(super) unreadable: Vec<BackupError>,
}

/// An unreadable archive is an error only if it is active or no other one is found.
pub(super) async fn find(backups: &Backups, asked: &ListArchives) -> Result<Found, BackupError> {
    let (place, ids) = open_place(backups).await?;
    let (mut found, mut unreadable) = (Vec::new(), Vec::new());
    let name = asked.table.as_deref().map(ArchiveName::parse);
    let is_meant = |table: &str| name.as_ref().is_none_or(|name| name.table == table);
    for id in ids {
        if backups.archive(id).head.borrow().as_ref().is_some_and(|head| !is_meant(head.heading.table.name.as_str())) {
            continue;
        }
        match open(backups, &place, id).await {
            Ok(Some(archive)) if is_meant(archive.head.heading.table.name.as_str()) => {
                let archive = catch_up(backups, &place, archive, asked.up_to_ms).await?;
                found.extend(without_later_branches(backups, archive));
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
            Err(error) => unreadable.push(error),
        }
    }
    if let Some(name) = &name {
        keep_one_cluster(backups, name, &mut found).await;
    }
    found.sort_by_key(|archive| (is_on(backups, archive.id), end_ms(&archive.head.heading)));
    match unreadable.pop_if(|_| found.is_empty()) {
        Some(error) => Err(error),
        None => Ok(Found { archives: found, unreadable }),
    }
}

/// Returns the part of an archive that this branch has in common with its writer, if there is any.
fn without_later_branches(backups: &Backups, mut archive: OpenArchive) -> Option<OpenArchive> {
    let heading = &mut archive.head.heading;
    if !is_taken_over(backups, heading) {
        return Some(archive);
    }
    heading.timeline.limit_to_branch(backups.view().backups.branch);
    heading.dropped_ms = None;
    let has_times = !heading.spans().is_empty();
    has_times.then_some(archive)
}

/// The time of the last segment does not order archives, because one that was turned off long ago
/// may get a segment when its table is dropped.
fn end_ms(heading: &Heading) -> u64 {
    heading.spans().pop().map_or(heading.timeline.written_ms, |[_, until_ms]| until_ms)
}

async fn keep_one_cluster(backups: &Backups, name: &ArchiveName<'_>, found: &mut Vec<OpenArchive>) {
    // Every cluster has `kv`, and a table that is being restored may be the target of this archive.
    let counts = |table: &TableSchema| table.id != TableId::BUILT_IN && !table.settings.later.is_restoring;
    let has_table = backups.view().table(name.table).is_some_and(counts);
    let owners: Vec<&str> = found.iter().map(|archive| archive.head.heading.cluster.as_str()).collect();
    let mut home = backups.settings.cluster.clone();
    if !owners.is_empty() && !owners.contains(&home.as_str()) {
        home = restored_from(backups, name.table, found).await.unwrap_or(home);
    }
    let cluster = name.cluster(&home, has_table, &owners);
    found.retain(|archive| archive.head.heading.cluster == cluster);
}

/// Returns the cluster from whose table of the same name this table was restored.
async fn restored_from(backups: &Backups, table: &str, archives: &[OpenArchive]) -> Option<String> {
    let origin = backups.view().table(table)?.settings.later.restore.as_ref()?.origin.clone();
    match origin.source {
        _ if origin.table.as_str() != table => None,
        RestoreSource::Backup(name) => {
            let name: BackupName = name.parse().ok()?;
            let location = backups.location().ok()?;
            let manifest = backups.blocking(move || location.open()?.manifest(&name)).await;
            Some(manifest.ok()?.ok()?.cluster)
        }
        RestoreSource::Archive(id) => {
            archives.iter().find(|archive| archive.id == id).map(|archive| archive.head.heading.cluster.clone())
        }
        RestoreSource::Import(_) => None,
    }
}

/// The ids of the archives that other clusters have written, each with its cluster.
pub(super) async fn list_foreign(backups: &Backups) -> Result<BTreeMap<u64, String>, BackupError> {
    let mut foreign = BTreeMap::new();
    if backups.settings.place.is_some() {
        let (place, ids) = open_place(backups).await?;
        for id in ids {
            // `list` reports an archive that cannot be read.
            let cluster = open(backups, &place, id).await.ok().flatten().map(|archive| archive.head.heading.cluster);
            foreign.extend(cluster.filter(|cluster| *cluster != backups.settings.cluster).map(|cluster| (id, cluster)));
        }
    }
    Ok(foreign)
}

/// Says why each archive that `list` leaves out cannot be read.
pub(super) async fn list_unreadable(backups: &Backups) -> Result<Vec<String>, BackupError> {
    let mut reasons = Vec::new();
    if backups.settings.place.is_some() {
        let (place, ids) = open_place(backups).await?;
        for id in ids {
            reasons.extend(open(backups, &place, id).await.err().map(|error| error.to_string()));
        }
    }
    Ok(reasons)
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
        && is_open(backups, heading)
        && began.elapsed() + pause < CATCH_UP_MAX
    {
        sleep(pause).await;
        // A round that is under way may wait for a sick member, so its time does not count.
        let queued = Instant::now();
        drop(backups.archive(archive.id).turn.lock().await);
        began += queued.elapsed();
        // Ignore the error, because the existing segments can be restored from a full location.
        let Ok(has_more) = maintain_archive(backups, place, archive.id, true).await else { break };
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

/// Lists the archives, including those of tables that are archived in another node's location.
pub(super) async fn list(backups: &Backups, asked: &ListArchives) -> Result<Vec<ArchiveSummary>, BackupError> {
    let found = if backups.settings.place.is_some() { find(backups, asked).await?.archives } else { Vec::new() };
    let view = backups.view();
    let is_elsewhere = |table: &&TableSchema| {
        asked.table.as_ref().is_none_or(|name| name == table.name.as_str())
            && table.archive_id().is_some_and(|id| found.iter().all(|archive| archive.id != id))
    };
    let elsewhere = view.tables.iter().filter(is_elsewhere).map(|table| {
        let problem = "its archive is not in backup.directory of this node".to_owned();
        ArchiveSummary::new(view.definition(table), true, Vec::new(), Some(problem))
    });
    let mut listed = Vec::new();
    for archive in &found {
        listed.push(summarize(backups, archive).await?);
    }
    listed.extend(elsewhere);
    Ok(listed)
}

async fn summarize(backups: &Backups, archive: &OpenArchive) -> Result<ArchiveSummary, BackupError> {
    let OpenArchive { id, chain, head } = archive;
    let missing_keys = keys_in_use(backups, chain, head).await?.describe_missing();
    let problem = backups.archive(*id).obstacle().or_else(|| describe_first_copy(&head.heading.timeline));
    let problem = problem.filter(|_| is_open(backups, &head.heading));
    let problem = head.damage.clone().or(problem).or_else(|| flaw(&head.heading));
    let problem = problem.into_iter().chain(missing_keys).reduce(|first, second| format!("{first}; {second}"));

    let view = backups.view();
    let present = view.tables.iter().find(|table| table.archive_id() == Some(*id));
    let table = present.map_or_else(|| head.heading.definition(), |table| view.definition(table));
    let awaits_start = head.heading.timeline.protected_since_ms().is_none();
    Ok(ArchiveSummary { awaits_start, ..ArchiveSummary::new(table, present.is_some(), head.heading.spans(), problem) })
}

fn describe_first_copy(timeline: &Timeline) -> Option<String> {
    let since_ms = timeline.protected_since_ms().filter(|_| timeline.spans().is_empty())?;
    Some(format!("the table is still being copied; afterwards, every time since {} can be restored", utc(since_ms)))
}

/// Describes a permanent loss in an archive.
fn flaw(heading: &Heading) -> Option<String> {
    if let Some(segment) = heading.timeline.damaged_segment() {
        return Some(format!(
            "segment {segment} was found damaged, so some times cannot be restored: see `archive verify`"
        ));
    }
    gap_before_drop(heading)
}

pub(super) fn gap_before_drop(Heading { dropped_ms, timeline, .. }: &Heading) -> Option<String> {
    let [_, until_ms] = timeline.spans().pop().filter(|_| dropped_ms.is_some() && timeline.latest_ms().is_none())?;
    Some(format!("a gap: the changes between {} and the drop of the table were lost", utc(until_ms)))
}

/// Tests of a single node's archive, with a manual clock.
#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::path::Path;
    use std::sync::atomic::{AtomicU64, Ordering};

    use slipring_backup::archive::log_entry;
    use slipring_dynamo::record_key::RecordKey;
    use slipring_dynamo::ring::PartitionId;
    use slipring_dynamo::versions::siblings::Siblings;
    use slipring_messages::cluster::View;
    use slipring_storage::{Batch, Space};

    use super::super::archive_tasks::holding;
    use super::super::latest_time::shortfall;
    use super::super::lost_archives::is_lost;
    use super::super::scheduled::tests::node;
    use super::*;

    const ARCHIVE: u64 = 7;
    const DAY_MS: u64 = 86_400_000;

    fn set_tables(backups: &Backups, tables: Vec<TableSchema>) {
        backups.view.replace(Arc::new(View { tables: tables.into(), ..(*backups.view()).clone() }));
    }

    /// Turns on the archive of the node's only table.
    async fn archive_table(backups: &Backups) {
        let mut table = TableSchema::kv();
        table.settings.later.archive = Some(Archiving { id: ARCHIVE, days: 35 });
        set_tables(backups, vec![table.clone()]);
        let (cluster, writer) = (backups.settings.cluster.clone(), backups.view().local.clone());
        let heading = Heading {
            cluster,
            table,
            writer,
            dropped_ms: None,
            timeline: Timeline::default(),
            vector_indexes: Vec::new(),
        };
        Chain::create(&open_place(backups).await.unwrap().0, ARCHIVE, heading).unwrap();
    }

    async fn run_rounds(backups: &Backups, now_ms: &AtomicU64) -> ArchiveSummary {
        for _ in 0..3 {
            now_ms.fetch_add(1_000, Ordering::Relaxed);
            look(backups).await.unwrap();
        }
        list(backups, &ListArchives::default()).await.unwrap().remove(0)
    }

    #[actix::test]
    async fn an_unfilled_replica_does_not_count_for_a_base() {
        let (folder, now_ms) = (tempfile::tempdir().unwrap(), Arc::new(AtomicU64::new(DAY_MS)));
        let backups = node(folder.path(), &now_ms, 1);
        backups.cluster.context().unfilled.add_partitions([PartitionId(1)].into_iter());
        archive_table(&backups).await;
        let archive = run_rounds(&backups, &now_ms).await;
        assert!(archive.spans.is_empty() && archive.problem.unwrap().contains("not been refilled"));
        backups.cluster.context().unfilled.remove_partition(PartitionId(1));
        assert_eq!(run_rounds(&backups, &now_ms).await.spans.len(), 1);
    }

    /// Archives a table, logs `entry`, and drops the table. The location comes back after
    /// `away_ms`.
    async fn drop_while_away(entry: [bytes::Bytes; 2], away_ms: u64) -> (ArchiveSummary, u64) {
        let (folder, now_ms) = (tempfile::tempdir().unwrap(), Arc::new(AtomicU64::new(DAY_MS)));
        let backups = node(folder.path(), &now_ms, 1);
        archive_table(&backups).await;
        run_rounds(&backups, &now_ms).await;
        let ([key, value], mut batch) = (entry, Batch::default());
        batch.put(Space::Meta, key, value);
        backups.commit(batch).await.unwrap();
        set_tables(&backups, Vec::new());
        now_ms.fetch_add(away_ms, Ordering::Relaxed);
        own_log::tidy_up(&backups, &[ARCHIVE].into(), |_| false).await.unwrap();
        (run_rounds(&backups, &now_ms).await, backups.cluster.metrics().backups.gaps.get())
    }

    const CHANGED_MS: u64 = DAY_MS + 10_000;

    fn change() -> [bytes::Bytes; 2] {
        let key = RecordKey::new(PartitionId(0), "kv", b"a");
        log_entry::of_change(ARCHIVE, CHANGED_MS, [1, 0, 1], (&key, &Siblings::default()))
    }

    #[actix::test]
    async fn the_last_changes_of_a_dropped_table_are_archived_days_later() {
        let (archive, gaps) = drop_while_away(change(), 3 * DAY_MS).await;
        assert!(archive.spans[0][1] > CHANGED_MS, "{archive:?}");
        assert_eq!((archive.problem, gaps), (None, 0));
    }

    #[actix::test]
    async fn no_time_after_the_drop_of_a_table_can_be_restored() {
        let (folder, now_ms) = (tempfile::tempdir().unwrap(), Arc::new(AtomicU64::new(DAY_MS)));
        let backups = node(folder.path(), &now_ms, 1);
        archive_table(&backups).await;
        run_rounds(&backups, &now_ms).await;
        let ([key, value], mut batch) = (change(), Batch::default());
        batch.put(Space::Meta, key, value);
        backups.commit(batch).await.unwrap();
        set_tables(&backups, Vec::new());
        now_ms.store(CHANGED_MS, Ordering::Relaxed);
        // The first of these rounds finds the table dropped, and the second completes the archive.
        let (listed, dropped_ms) = (run_rounds(&backups, &now_ms).await, CHANGED_MS + 1_000);
        assert_eq!(listed.spans[0][1], dropped_ms);
        let (archive, latest_ms) = holding(&backups, "kv", None).await.unwrap();
        assert_eq!(latest_ms, dropped_ms);
        assert!(archive.head.heading.replayed_until(dropped_ms) > dropped_ms);
        let refused = holding(&backups, "kv", Some(dropped_ms + 1)).await.err();
        assert_matches!(refused, Some(BackupError::Archive(ArchiveError::TimeNotHeld { .. })));
    }

    #[actix::test]
    async fn a_gap_is_shown_if_the_last_changes_had_to_be_deleted() {
        let (archive, gaps) = drop_while_away(change(), 36 * DAY_MS).await;
        assert!(archive.spans[0][1] < CHANGED_MS, "{archive:?}");
        assert!(archive.problem.unwrap().contains("a gap"));
        assert_eq!(gaps, 1);
    }

    #[actix::test]
    async fn the_latest_time_is_incomplete_while_the_archive_cannot_advance() {
        let (folder, now_ms) = (tempfile::tempdir().unwrap(), Arc::new(AtomicU64::new(DAY_MS)));
        let backups = node(folder.path(), &now_ms, 1);
        archive_table(&backups).await;
        run_rounds(&backups, &now_ms).await;
        let (archive, latest_ms) = holding(&backups, "kv", None).await.unwrap();
        assert_eq!(shortfall(&backups, &archive, latest_ms, backups.now_ms()), None);

        tokio::time::pause();
        backups.cluster.context().unfilled.add_partitions([PartitionId(1)].into_iter());
        now_ms.fetch_add(1_000, Ordering::Relaxed);
        let (archive, latest_ms) = holding(&backups, "kv", None).await.unwrap();
        assert!(shortfall(&backups, &archive, latest_ms, backups.now_ms()).unwrap().contains("not been refilled"));
    }

    #[actix::test]
    async fn an_archive_that_was_turned_off_before_the_drop_has_no_gap() {
        let (archive, gaps) = drop_while_away([log_entry::end_key(ARCHIVE), bytes::Bytes::new()], DAY_MS).await;
        assert!(archive.spans[0][1] < CHANGED_MS, "{archive:?}");
        assert_eq!((archive.problem, gaps), (None, 0));
    }

    /// Earlier versions have not recorded an archive's end, so only the members' logs show it.
    #[actix::test]
    async fn an_archive_that_was_turned_off_before_the_drop_has_no_latest_time() {
        let (folder, now_ms) = (tempfile::tempdir().unwrap(), Arc::new(AtomicU64::new(DAY_MS)));
        let backups = node(folder.path(), &now_ms, 1);
        archive_table(&backups).await;
        let [_, last_ms] = run_rounds(&backups, &now_ms).await.spans[0];
        let mut batch = Batch::default();
        batch.put(Space::Meta, log_entry::end_key(ARCHIVE), bytes::Bytes::new());
        backups.commit(batch).await.unwrap();
        set_tables(&backups, Vec::new());
        now_ms.fetch_add(1_000, Ordering::Relaxed);
        let refused = holding(&backups, "kv", None).await.err();
        assert_matches!(refused, Some(BackupError::Archive(ArchiveError::Ended { .. })));
        assert!(holding(&backups, "kv", Some(last_ms)).await.is_ok());
    }

    /// Returns a node that was started from a snapshot of `original`, while that still runs.
    fn copy_of(original: &Backups, folder: &Path, now_ms: &Arc<AtomicU64>) -> Backups {
        let (copy, mut view) = (node(folder, now_ms, 2), (*original.view()).clone());
        Arc::make_mut(&mut view.backups).branch = 9;
        copy.view.replace(Arc::new(view));
        copy
    }

    #[actix::test]
    async fn a_cluster_neither_restores_nor_continues_what_its_copy_has_archived() {
        let (folder, now_ms) = (tempfile::tempdir().unwrap(), Arc::new(AtomicU64::new(DAY_MS)));
        let original = node(folder.path(), &now_ms, 1);
        archive_table(&original).await;
        let common = run_rounds(&original, &now_ms).await.spans;
        let copy = copy_of(&original, folder.path(), &now_ms);
        now_ms.fetch_add(DAY_MS, Ordering::Relaxed);
        let of_copy = run_rounds(&copy, &now_ms).await.spans;
        let [_, last_ms] = *of_copy.last().unwrap();
        assert!(last_ms > 2 * DAY_MS, "{of_copy:?}");

        now_ms.fetch_add(DAY_MS, Ordering::Relaxed);
        assert_eq!(run_rounds(&original, &now_ms).await.spans, common);
        assert_eq!(list(&copy, &ListArchives::default()).await.unwrap()[0].spans, of_copy);
        let refused = holding(&original, "kv", Some(last_ms)).await.err();
        assert_matches!(refused, Some(BackupError::Archive(ArchiveError::TimeNotHeld { .. })));
        assert!(is_lost(&original, ARCHIVE).await && !is_lost(&copy, ARCHIVE).await);
    }

    #[actix::test]
    async fn a_copy_of_a_cluster_leaves_the_archives_of_unknown_tables_alone() {
        let (folder, now_ms) = (tempfile::tempdir().unwrap(), Arc::new(AtomicU64::new(DAY_MS)));
        let original = node(folder.path(), &now_ms, 1);
        let copy = copy_of(&original, folder.path(), &now_ms);
        set_tables(&copy, Vec::new());
        archive_table(&original).await;
        run_rounds(&original, &now_ms).await;
        run_rounds(&copy, &now_ms).await;
        let (archive, _) = holding(&copy, "kv", None).await.unwrap();
        assert_eq!((archive.head.heading.dropped_ms, archive.head.heading.timeline.branch()), (None, 0));
    }

    #[actix::test]
    async fn another_cluster_sees_that_an_archive_was_turned_off() {
        let (folder, now_ms) = (tempfile::tempdir().unwrap(), Arc::new(AtomicU64::new(DAY_MS)));
        let (backups, mut successor) = (node(folder.path(), &now_ms, 1), node(folder.path(), &now_ms, 2));
        successor.settings.cluster = "successor".to_owned();
        archive_table(&backups).await;
        run_rounds(&backups, &now_ms).await;
        let (_, last_ms) = holding(&successor, "kv", None).await.unwrap();

        record_end(&backups, ARCHIVE).await.unwrap();
        let refused = holding(&successor, "kv", None).await.err();
        assert_matches!(refused, Some(BackupError::Archive(ArchiveError::Ended { .. })));
        let (archive, _) = holding(&successor, "kv", Some(last_ms)).await.unwrap();
        assert_eq!(archive.chain.check(&archive.head).1, [""; 0]);
    }
}
