//! What "the latest time" of a name means, when a restore names no time.
//!
//! The restore is refused unless one table is meant, because the latest time of a name may be that
//! of a dropped table's empty successor. It is reported as incomplete if it lacks the last changes.

use std::collections::BTreeSet;

use slipring_item::TableSchema;

use super::archives::{OpenArchive, gap_before_drop, is_open};
use super::context::Backups;
use super::error::{ArchiveError, LastTime};

/// Fails unless the latest time of these archives, which share a name, can mean only one thing.
pub(super) fn check_unambiguous(backups: &Backups, name: &str, archives: &[OpenArchive]) -> Result<(), ArchiveError> {
    let Some(newest) = archives.last().map(|archive| &archive.head.heading) else { return Ok(()) };
    let view = backups.view();
    // This cluster cannot know what became of the tables of another one.
    let present = view.table(newest.table.name.as_str()).filter(|_| newest.cluster == backups.parts.cluster);
    let present = present.filter(|table| !table.settings.later.is_restoring);

    let mut tables = BTreeSet::from_iter(present.map(|table| table.id));
    let mut times = Vec::new();
    for heading in archives.iter().map(|archive| &archive.head.heading) {
        let Some([_, at_ms]) = heading.spans().pop() else { continue };
        tables.insert(heading.table.id);
        times.push(LastTime { at_ms, is_of_present: present.is_some_and(|table| table.id == heading.table.id) });
    }
    let table = name.to_owned();
    if tables.len() > 1 {
        return Err(ArchiveError::Ambiguous { table, times });
    }
    let has_ended = |present: &TableSchema| archives.iter().all(|archive| present.archive_id() != Some(archive.id));
    match times.last() {
        Some(last) if present.is_some_and(has_ended) => Err(ArchiveError::Ended { table, until_ms: last.at_ms }),
        _ => Ok(()),
    }
}

/// Says why `latest_ms` lacks changes that the table had at `asked_ms`, if it does.
pub(super) fn shortfall(backups: &Backups, archive: &OpenArchive, latest_ms: u64, asked_ms: u64) -> Option<String> {
    let heading = &archive.head.heading;
    if latest_ms >= asked_ms || !is_open(backups, heading) {
        return gap_before_drop(heading);
    }
    Some(backups.archive(archive.id).obstacle().unwrap_or_else(|| "the archive is behind".to_owned()))
}
