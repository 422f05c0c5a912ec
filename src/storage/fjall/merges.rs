//! Runs the merges of one keyspace, and keeps those that run at the same time on different levels.
//!
//! lsm-tree lets no other crate choose tables. So a merge is either a `PullDown` of one level, or
//! one step of a `Leveled` strategy whose limits only the wanted level exceeds.
//!
//! Both are correct even if the levels have changed since the merge was planned: the first skips no
//! level, and the second chooses under the tree's lock. A merge that skipped a level could bury new
//! entries below older ones.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use fjall::{AbstractTree, Database, Keyspace};
use lsm_tree::SeqNo;
use lsm_tree::compaction::{Leveled, PullDown};

use super::levels::{LAST, LEVELS, Levels, Merge, Scale};

/// A limit that no level reaches, in bytes.
const UNLIMITED: f64 = 1e18;

/// A keyspace, and the levels of it that are being merged.
pub(crate) struct Merger {
    pub(crate) keyspace: Keyspace,
    pub(crate) scale: Scale,
    is_busy: Mutex<[bool; LEVELS]>,
    /// The size that each level had when a merge of a part found no table that it could take, or 0.
    stuck_at_bytes: [AtomicU64; LEVELS],
}

/// The right to run a merge. Dropping it frees the levels.
pub(crate) struct Claim<'a> {
    merger: &'a Merger,
    pub(crate) merge: Merge,
    levels: Levels,
}

impl Merger {
    pub(crate) fn new(keyspace: Keyspace, scale: Scale) -> Self {
        Self { keyspace, scale, is_busy: Mutex::default(), stuck_at_bytes: Default::default() }
    }

    fn busy(&self) -> MutexGuard<'_, [bool; LEVELS]> {
        self.is_busy.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn is_merging(&self) -> bool {
        self.busy().contains(&true)
    }

    pub(crate) fn levels(&self) -> Levels {
        self.levels_with(*self.busy())
    }

    fn levels_with(&self, is_busy: [bool; LEVELS]) -> Levels {
        let version = self.keyspace.tree.current_version();
        Levels {
            bytes: std::array::from_fn(|level| version.level(level).map_or(0, |tables| tables.size())),
            level_zero_tables: version.l0().table_count(),
            stale_bytes: self.keyspace.tree.stale_blob_bytes(),
            is_busy,
        }
    }

    /// Claims the merge that `choose` returns, unless its levels are busy.
    pub(crate) fn claim(&self, choose: impl FnOnce(&Levels) -> Option<Merge>) -> Option<Claim<'_>> {
        let mut busy = self.busy();
        let levels = self.levels_with(*busy);
        let merge = choose(&levels).filter(|merge| levels.is_free_for(*merge))?;
        busy[merge.levels()].fill(true);
        Some(Claim { merger: self, merge, levels })
    }

    /// Whether only a merge of the whole level can take its tables on. `Leveled` takes no table
    /// that reaches beyond the keys of the next level, or spans more than 50 of its tables.
    pub(crate) fn is_stuck(&self, levels: &Levels, level: usize) -> bool {
        levels.bytes[level] > 0 && self.stuck_at_bytes[level].load(Ordering::Relaxed) == levels.bytes[level]
    }

    /// Returns the merge, or that of its whole level if the level is stuck.
    pub(crate) fn unstuck(&self, levels: &Levels, merge: Merge) -> Merge {
        if self.is_stuck(levels, merge.source()) { Merge::Whole(merge.source()) } else { merge }
    }
}

impl Claim<'_> {
    /// Runs the merge. Returns whether it has taken any table of its source level.
    pub(crate) fn run(self, database: &Database) -> fjall::Result<bool> {
        let Merger { keyspace, scale, stuck_at_bytes, .. } = self.merger;
        let tables_of = |level| keyspace.tree.current_version().level(level).map(|tables| tables.list_ids());
        let source = self.merge.source();
        let before = tables_of(source).unwrap_or_default();
        let oldest_read = oldest_read(database);
        match self.merge {
            Merge::Whole(level) => {
                keyspace.tree.compact(Arc::new(PullDown(level as u8, level as u8 + 1)), oldest_read)?
            }
            Merge::Join(level) => keyspace.tree.compact(Arc::new(joining(&self.levels, level, *scale)), oldest_read)?,
            Merge::Part(level) => {
                let Some(strategy) = passing_on(&self.levels, level, *scale) else { return Ok(false) };
                keyspace.tree.compact(Arc::new(strategy), oldest_read)?;
            }
        }
        let has_taken = !before.is_subset(&tables_of(source).unwrap_or_default());
        // The strategy counts its levels from the first in use, so it misses if that changes. It
        // also misses if it can move a new table of level 0 there, which it does before all else.
        let after = self.merger.levels();
        let first = self.levels.first_in_use();
        let has_hit = after.first_in_use() == first && after.bytes[first] == self.levels.bytes[first];
        let is_part = matches!(self.merge, Merge::Part(_));
        if is_part && has_hit && !has_taken {
            stuck_at_bytes[source].store(self.levels.bytes[source], Ordering::Relaxed);
        }
        Ok(has_taken)
    }
}

impl Drop for Claim<'_> {
    fn drop(&mut self) {
        self.merger.busy()[self.merge.levels()].fill(false);
    }
}

/// Returns a strategy under which only level 0 is full.
fn joining(levels: &Levels, level: usize, scale: Scale) -> Leveled {
    // The first level's limit is the size of a table times the threshold of level 0.
    let table_bytes = scale.table_bytes.max(levels.bytes[level].div_ceil(2));
    with_limits(table_bytes, 2, &[UNLIMITED])
}

/// Returns a strategy under which this level is the fullest. There is none while it is the first in
/// use and has fewer tables than level 0.
fn passing_on(levels: &Levels, level: usize, scale: Scale) -> Option<Leveled> {
    let (bytes, next_bytes) = (levels.bytes[level], levels.bytes[level + 1]);
    let first = levels.first_in_use();
    let table_bytes = scale.table_bytes_in(next_bytes);
    if level > first {
        let limits: Vec<f64> = (first + 1..=LAST).map(|one| if one == level { 1.0 } else { UNLIMITED }).collect();
        return Some(with_limits(table_bytes, u8::MAX, &limits));
    }
    if next_bytes == 0 {
        return Some(with_limits(table_bytes.min(bytes / 2), 1, &[UNLIMITED]));
    }
    let is_fullest = bytes >= table_bytes * levels.level_zero_tables as u64;
    is_fullest.then(|| with_limits(table_bytes, 1, &[UNLIMITED]))
}

/// `limits` are those of the levels below the first in use. The last also holds beyond them.
fn with_limits(table_bytes: u64, level_zero_tables: u8, limits: &[f64]) -> Leveled {
    let mut above = table_bytes as f64 * f64::from(level_zero_tables);
    let mut ratios: Vec<f32> =
        limits.iter().map(|limit| (limit / std::mem::replace(&mut above, *limit)) as f32).collect();
    ratios.push(1.0);
    Leveled::default()
        .with_table_target_size(table_bytes)
        .with_l0_threshold(level_zero_tables)
        .with_level_ratio_policy(ratios)
}

/// Returns the sequence number below which no reader needs old versions.
fn oldest_read(database: &Database) -> SeqNo {
    database.supervisor.snapshot_tracker.get_seqno_safe_to_gc()
}
