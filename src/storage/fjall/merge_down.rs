//! Collects the garbage of a keyspace, by merging each level into the next while writes go on.
//!
//! A large level goes a few tables at a time. So a collection needs little free space, and a
//! restart loses one step of it at most. Only a merge of the whole last level frees the values that
//! are kept apart from their keys, because all tables may refer to each of their files.

use fjall::AbstractTree as _;

use super::levels::{LAST, Merge};
use super::merges::Merger;

/// A merge of a whole large level is worth its cost if it can free this fraction of the keyspace.
const WORTHWHILE_PART: f64 = 0.05;

/// What has become of a step.
pub(crate) enum Step {
    Merged,
    /// The merge has taken no table.
    Fruitless,
    /// There is too little space, or the engine is closing.
    Refused,
}

/// Takes the keyspace's present tables to its last level. `run` waits until it can run the merge.
/// Returns whether the collection has finished.
pub(crate) fn merge_down(merger: &Merger, mut run: impl FnMut(Merge) -> fjall::Result<Step>) -> fjall::Result<bool> {
    let mut has_merged_whole = false;
    for level in 0..LAST {
        // New tables keep coming, and must not keep the collection going.
        for _ in 0..merger.keyspace.tree.level_table_count(level).unwrap_or(0) {
            let levels = merger.levels();
            if levels.bytes[level] == 0 {
                break;
            }
            let merge = levels.merge_from(level, merger.scale);
            match run(merge)? {
                Step::Refused => return Ok(false),
                Step::Merged if merge == Merge::Part(level) => {}
                Step::Merged | Step::Fruitless => {
                    has_merged_whole = merge == Merge::Whole(LAST - 1);
                    break;
                }
            }
        }
        let frees_values = level + 1 == LAST && !has_merged_whole && has_many_stale_values(merger);
        let needs_whole = frees_values || hides_much_for_good(merger, level);
        if needs_whole && matches!(run(Merge::Whole(level))?, Step::Refused) {
            return Ok(false);
        }
    }
    Ok(true)
}

fn has_many_stale_values(merger: &Merger) -> bool {
    let levels = merger.levels();
    let is_cheap = levels.bytes[LAST] <= merger.scale.whole_max_bytes();
    let least_stale_bytes = if is_cheap { 0.0 } else { merger.keyspace.disk_space() as f64 * WORTHWHILE_PART };
    levels.stale_bytes as f64 > least_stale_bytes
}

/// Whether the tables that small steps have left in a level may hide many entries.
fn hides_much_for_good(merger: &Merger, level: usize) -> bool {
    let version = merger.keyspace.tree.current_version();
    let entries_in = |level| -> u64 {
        let tables = version.level(level).into_iter().flat_map(|level| level.iter()).flat_map(|run| run.iter());
        tables.map(|table| table.metadata.item_count).sum()
    };
    merger.is_stuck(&merger.levels(), level) && entries_in(level) as f64 > entries_in(LAST) as f64 * WORTHWHILE_PART
}
