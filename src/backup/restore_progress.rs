//! How far a restore has filled and verified one table. Its node saves this, and resumes from it.
//!
//! ```text
//!   source   ├── stored ──┼── in flight ──┼── unread ──┤
//!                         └ the position, with the count and the digest of all entries before it
//!   table    ├── verified partitions ──┼── the others ──┤
//!                                      └ with the count and the digest of all items before it
//! ```
//!
//! The position passes a batch only once that batch and all earlier ones are acknowledged. Each
//! entry is counted once, however often it was written. So the comparison at the end covers the
//! work of all runs.

use serde::{Deserialize, Serialize};
use slipring_item::{RestoreOrigin, TableId, TableSchema};

use super::batches::Position;
use super::entries::Layout;
use super::entry::{ContentDigest, Entry};

/// The key count and the digest of some items.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Content {
    pub keys: u64,
    /// Values that expire are not compared, because they may be gone by then.
    pub lasting_keys: u64,
    digest: ContentDigest,
}

impl Content {
    pub fn add(&mut self, entry: &Entry) {
        self.keys += 1;
        let mut lasting = entry.values().to_vec();
        lasting.retain(|value| value.expires_at_ms.is_none());
        // A put that failed on most replicas and was repeated can be its own sibling.
        lasting.dedup();
        if !lasting.is_empty() {
            self.lasting_keys += 1;
            self.digest.add(&Entry::new(entry.key.clone(), lasting));
        }
    }

    pub fn merge(&mut self, other: Self) {
        self.keys += other.keys;
        self.lasting_keys += other.lasting_keys;
        self.digest.merge(other.digest);
    }
}

/// One restore of one table. All its runs have the same identity.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreIdentity {
    table: TableId,
    uuid: u128,
    restore: u64,
    origin: RestoreOrigin,
    /// A table begins a new timeline when it may have lost acknowledged writes.
    timeline: u64,
}

impl RestoreIdentity {
    /// Returns `None` unless the table is being restored.
    pub fn of(table: &TableSchema, timeline: u64) -> Option<Self> {
        let restore = table.unfinished_restore()?;
        let origin = restore.origin.clone();
        Some(Self { table: table.id, uuid: table.settings.uuid, restore: restore.id, origin, timeline })
    }
}

/// How far a restore has filled and verified one table.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreProgress {
    identity: RestoreIdentity,
    /// The order to which the position refers. It is set once the source has been checked.
    layout: Option<Layout>,
    position: Position,
    stored: Content,
    verified_partitions: u32,
    verified: Content,
    has_differed: bool,
}

impl RestoreProgress {
    /// Returns the `saved` progress if it is readable and belongs to this restore, and otherwise
    /// the beginning.
    pub fn resumed(identity: RestoreIdentity, saved: Option<&[u8]>) -> Self {
        let saved = saved.and_then(|bytes| rmp_serde::from_slice::<Self>(bytes).ok());
        saved.filter(|saved| saved.identity == identity).unwrap_or_else(|| Self::beginning(identity))
    }

    fn beginning(identity: RestoreIdentity) -> Self {
        Self {
            identity,
            layout: None,
            position: Position::default(),
            stored: Content::default(),
            verified_partitions: 0,
            verified: Content::default(),
            has_differed: false,
        }
    }

    pub fn to_bytes(&self) -> Vec<u8> {
        rmp_serde::to_vec(self).expect("the progress is plain data")
    }

    pub fn identity(&self) -> &RestoreIdentity {
        &self.identity
    }

    pub fn layout(&self) -> Option<Layout> {
        self.layout
    }

    pub fn position(&self) -> Position {
        self.position
    }

    pub fn stored(&self) -> Content {
        self.stored
    }

    pub fn verified_partitions(&self) -> u32 {
        self.verified_partitions
    }

    pub fn verified(&self) -> Content {
        self.verified
    }

    /// Whether the table has failed a comparison, so that it may hold wrong values.
    pub fn has_differed(&self) -> bool {
        self.has_differed
    }

    /// Takes the source of this run. A position in another layout means nothing, and is dropped.
    pub fn read_from(&mut self, layout: Layout) {
        if self.layout != Some(layout) {
            let beginning = Self::beginning(self.identity.clone());
            *self = Self { layout: Some(layout), has_differed: self.has_differed, ..beginning };
        }
    }

    /// Records that the next entries of the source, up to `end`, are acknowledged.
    pub fn store(&mut self, end: Position, content: Content) {
        assert!(end > self.position, "batches are recorded once, and in their order");
        self.position = end;
        self.stored.merge(content);
    }

    /// Records what the table holds in the next partitions, up to `end`.
    pub fn verify(&mut self, end: u32, content: Content) {
        assert!(end > self.verified_partitions, "partitions are recorded once, and in their order");
        self.verified_partitions = end;
        self.verified.merge(content);
    }

    /// Whether the verified partitions hold exactly what was stored.
    pub fn is_confirmed(&self) -> bool {
        self.verified.lasting_keys == self.stored.lasting_keys && self.verified.digest == self.stored.digest
    }

    /// Goes back to the beginning after a failed comparison.
    pub fn start_over(&mut self) {
        *self = Self { has_differed: true, ..Self::beginning(self.identity.clone()) };
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;
    use slipring_item::{Restore, RestoreSource};

    use super::*;
    use crate::entry::tests::entry;
    use crate::{Batches, Entries, FolderError};

    /// A source whose parts consist of runs of entries.
    #[derive(Clone)]
    struct Source {
        runs: std::vec::IntoIter<(usize, Vec<Entry>)>,
        begun: usize,
    }

    impl Source {
        fn of(run_lengths: &[Vec<usize>]) -> Self {
            let mut keys = (0..).map(|number| entry(&format!("key {number}"), "value"));
            let mut runs = Vec::new();
            for (part, lengths) in run_lengths.iter().enumerate() {
                runs.extend(lengths.iter().map(|length| (part, keys.by_ref().take(*length).collect())));
            }
            Self { runs: runs.into_iter(), begun: 0 }
        }
    }

    impl Entries for Source {
        fn next_entries(&mut self) -> Result<Option<Vec<Entry>>, FolderError> {
            let Some((part, run)) = self.runs.next() else { return Ok(None) };
            self.begun = part + 1;
            Ok(Some(run))
        }

        fn parts(&self) -> [usize; 2] {
            [self.begun, usize::MAX]
        }
    }

    const LAYOUT: Layout = Layout { digest: 1, parts: 1 };

    fn table() -> TableSchema {
        let mut table = TableSchema::kv();
        let source = RestoreSource::Backup("nightly".to_owned());
        let origin = RestoreOrigin { source, table: table.name.clone(), at_ms: 1 };
        let node = "a".to_owned();
        let restore = Restore { id: 1, run: 1, node, origin, ttl_attribute: None, last_error: None, items: None };
        table.settings.later.restore = Some(Box::new(restore));
        table.settings.later.is_restoring = true;
        table
    }

    fn resumed(table: &TableSchema, timeline: u64, saved: Option<&[u8]>) -> RestoreProgress {
        RestoreProgress::resumed(RestoreIdentity::of(table, timeline).unwrap(), saved)
    }

    fn content_of<'a>(entries: impl IntoIterator<Item = &'a Entry>) -> Content {
        let mut content = Content::default();
        entries.into_iter().for_each(|entry| content.add(entry));
        content
    }

    fn restore_of(table: &mut TableSchema) -> &mut Restore {
        table.settings.later.restore.as_mut().unwrap()
    }

    proptest! {
        /// Each run has its own batch size. It is killed after it has saved some batches, and has
        /// written a few more.
        #[test]
        fn interrupted_runs_store_and_count_every_entry_and_repeat_only_what_was_not_saved(
            run_lengths in prop::collection::vec(prop::collection::vec(0..6_usize, 0..4), 0..6),
            kills in prop::collection::vec((1..1_000_usize, 0..4_usize, 0..3_usize), 0..6),
        ) {
            let source = Source::of(&run_lengths);
            let all: Vec<Entry> = source.runs.clone().flat_map(|(_, run)| run).collect();
            let mut written = BTreeMap::new();
            let mut saved: Option<Vec<u8>> = None;
            for (batch_bytes, acknowledged, in_flight) in kills.into_iter().chain([(300, all.len(), 0)]) {
                let mut progress = resumed(&table(), 0, saved.as_deref());
                progress.read_from(LAYOUT);
                let mut expected = all.iter().skip(progress.stored().keys as usize);
                let mut batches = Batches::new(Box::new(source.clone()), progress.position());
                for number in 0..acknowledged + in_flight {
                    let Some(batch) = batches.next_batch(batch_bytes).unwrap() else { break };
                    for entry in &batch.entries {
                        prop_assert_eq!(Some(entry), expected.next());
                        written.insert(entry.key.clone(), entry.clone());
                    }
                    if number < acknowledged {
                        progress.store(batch.end, content_of(&batch.entries));
                        saved = Some(progress.to_bytes());
                    }
                }
            }
            let mut progress = resumed(&table(), 0, saved.as_deref());
            prop_assert_eq!(progress.stored(), content_of(&all));
            progress.verify(1, content_of(written.values().skip(1)));
            prop_assert_eq!(progress.is_confirmed(), all.is_empty());
            progress.verify(2, content_of(written.values().take(1)));
            prop_assert!(progress.is_confirmed());
        }
    }

    #[test]
    fn progress_serves_only_later_runs_of_the_same_restore() {
        let mut progress = resumed(&table(), 0, None);
        progress.read_from(LAYOUT);
        progress.store(Position { part: 3, entries: 1 }, content_of([&entry("key", "value")]));
        let saved = progress.to_bytes();
        let is_used = |timeline, change: fn(&mut TableSchema)| {
            let mut table = table();
            change(&mut table);
            resumed(&table, timeline, Some(&saved)).position() == progress.position()
        };
        assert!(is_used(0, |table| restore_of(table).run += 1));
        assert!(!is_used(1, |_| {}));
        assert!(!is_used(0, |table| table.id.0 += 1));
        assert!(!is_used(0, |table| table.settings.uuid += 1));
        assert!(!is_used(0, |table| restore_of(table).id += 1));
        assert!(!is_used(0, |table| restore_of(table).origin.at_ms += 1));
        assert_eq!(resumed(&table(), 0, Some(&saved[1..])), resumed(&table(), 0, None));

        progress.read_from(Layout { digest: 2, ..LAYOUT });
        assert_eq!((progress.position(), progress.stored()), Default::default());
    }
}
