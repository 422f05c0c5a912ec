//! Rebuilds an archived table as it was at a point in time.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use slipring_dynamo::record_key::RecordKey;
use slipring_dynamo::versions::siblings::Siblings;
use slipring_item::{Conflict, TableSchema};
use slipring_messages::archive::LoggedChange;
use slipring_util::calendar::utc;
use xxhash_rust::xxh3::xxh3_64;

use super::chain::{Chain, Head};
use super::cut::Cut;
use super::rewind::Rewind;
use super::spill::{Spill, bins_for};
use super::timeline::CAUSES_WITHIN_MS;
use crate::entries::{Entries, Layout};
use crate::entry::Entry;
use crate::folder::FolderError;
use crate::visible::{Decisions, visible_entry};

/// Roughly how many bytes of changes are in memory at once.
const MEMORY_BYTES: u64 = 32 * 1024 * 1024;

/// Yields the entries that a table had at a point in time.
#[derive(Debug)]
pub struct Replay {
    conflict: Conflict,
    at_ms: u64,
    decisions: Decisions,
    spill: Spill,
    next_bin: usize,
    layout: Layout,
}

impl Replay {
    /// Reads and checks all segments that `at_ms` needs. A large table spills to `scratch`.
    ///
    /// # Errors
    ///
    /// Fails if the archive does not cover that time, or is damaged.
    pub fn of(chain: &Chain, head: &Head, at_ms: u64, scratch: &Path) -> Result<Self, FolderError> {
        Self::like(None, chain, head, at_ms, scratch)
    }

    /// Like [`of`](Self::of), with as many parts as an `earlier` replay of that time had. Their
    /// number would otherwise grow with the archive.
    pub fn like(
        earlier: Option<Layout>,
        chain: &Chain,
        head: &Head,
        at_ms: u64,
        scratch: &Path,
    ) -> Result<Self, FolderError> {
        Self::within(earlier, chain, head, at_ms, scratch, MEMORY_BYTES)
    }

    pub fn layout(&self) -> Layout {
        self.layout
    }

    pub(super) fn within(
        earlier: Option<Layout>,
        chain: &Chain,
        head: &Head,
        at_ms: u64,
        scratch: &Path,
        memory_bytes: u64,
    ) -> Result<Self, FolderError> {
        let lacking = || chain.folder.invalid("", &format!("the archive does not cover {}", utc(at_ms)));
        let in_scratch = |error: io::Error| FolderError::Io { path: scratch.to_owned(), error };
        let (first, bytes) = head.heading.timeline.base_for(at_ms).ok_or_else(lacking)?;
        let bins = earlier.map_or_else(|| bins_for(bytes, memory_bytes), |layout| layout.parts);
        let mut spill = Spill::new(scratch, bins, memory_bytes);
        let mut cut = Cut::default();
        let needs_rewind = head.heading.timeline.needs_rewind(at_ms);
        let mut rewind = needs_rewind.then(|| Rewind::new(at_ms, Spill::new(scratch, bins, memory_bytes)));
        let mut take = |change: LoggedChange, is_in_time: bool| {
            // A first copy may take hours, and the cut holds its later changes in memory.
            let is_remote = needs_rewind && change.at_ms > at_ms + CAUSES_WITHIN_MS;
            if TableSchema::stores_transactions(change.key.table()) {
                cut.add_record(&change, is_in_time);
            } else if is_in_time {
                spill.add(change)?;
            } else if !is_remote {
                cut.add_later(change);
            }
            Ok(())
        };
        let mut before = None;
        for number in first.. {
            let segment = chain.read_next(number, &mut before)?;
            for change in segment.changes {
                let is_in_time = change.at_ms <= at_ms;
                match &mut rewind {
                    Some(rewind) if !is_in_time => rewind.add(change).map_err(in_scratch)?,
                    _ => take(change, is_in_time).map_err(in_scratch)?,
                }
            }
            if segment.heading.timeline.base_for(at_ms).is_some_and(|(base, _)| base == first) {
                break;
            }
        }
        if let Some(rewind) = rewind {
            rewind.finish(take).map_err(in_scratch)?;
        }
        if cut.has_doubts() {
            for bin in 0..spill.bins() {
                spill.read(bin, |change| cut.see_intent(change)).map_err(in_scratch)?;
                spill.read(bin, |change| cut.see_item(change)).map_err(in_scratch)?;
            }
        }
        let (decisions, intents) = cut.close();
        intents.into_iter().try_for_each(|change| spill.add(change)).map_err(in_scratch)?;
        // The hash of the last segment covers all earlier ones.
        let inputs = [&before.unwrap_or_default()[..], &first.to_le_bytes(), &at_ms.to_le_bytes()].concat();
        let layout = Layout { digest: xxh3_64(&inputs), parts: spill.bins() };
        Ok(Self { conflict: head.heading.table.conflict, at_ms, decisions, spill, next_bin: 0, layout })
    }
}

impl Entries for Replay {
    fn next_entries(&mut self) -> Result<Option<Vec<Entry>>, FolderError> {
        if self.next_bin >= self.spill.bins() {
            return Ok(None);
        }
        let mut records = BTreeMap::<RecordKey, Siblings>::new();
        let merged = self.spill.read(self.next_bin, |change| {
            let record = records.entry(change.key.clone()).or_default();
            record.merge(&change.siblings);
            if self.conflict == Conflict::Lww {
                record.keep_latest();
            }
        });
        merged.map_err(|error| FolderError::Io { path: self.spill.folder().to_owned(), error })?;
        self.next_bin += 1;
        let entry = |(key, siblings)| visible_entry(self.conflict, &key, siblings, &self.decisions, self.at_ms);
        Ok(Some(records.into_iter().filter_map(entry).collect()))
    }

    fn parts(&self) -> [usize; 2] {
        [self.next_bin, self.spill.bins()]
    }

    fn skip_to_part(&mut self, part: usize) {
        self.next_bin = part;
    }
}
