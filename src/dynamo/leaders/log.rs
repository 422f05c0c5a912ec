//! One replica's copy of a log, and the rules by which it promises, accepts, applies and trims.

use std::collections::VecDeque;
use std::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use slipring_item::{TableId, TableSchema};
use smallvec::SmallVec;

use super::packed_change::PackedChange;
use crate::record_key::RecordKey;
use crate::ring::PartitionId;
use crate::versions::siblings::Siblings;

/// An upper bound on the size of an entry without its key and its item, in bytes.
const ENTRY_OVERHEAD_BYTES: usize = 128;

/// Names the log of one partition of one table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LogId {
    pub partition: PartitionId,
    pub table: TableId,
}

impl LogId {
    /// Returns the log that a record would belong to, if its table had logs.
    pub fn of(key: &RecordKey) -> Option<Self> {
        Some(Self { partition: key.partition(), table: TableSchema::stored_id(key.table())? })
    }
}

/// One attempt to lead a log. Raft calls it a term.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Ballot {
    /// The partition's fence, which determines the leader and the replicas.
    pub fence: u64,
    /// Counts the takeovers under that fence.
    pub attempt: u64,
}

impl fmt::Display for Ballot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.fence, self.attempt)
    }
}

/// Identifies an entry. Of two logs, the one whose last position is greater is more recent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Position {
    pub ballot: Ballot,
    pub index: u64,
}

/// One entry of a log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    pub ballot: Ballot,
    /// The key and its new version. `None` in an entry that only confirms the leader.
    pub write: Option<(RecordKey, Siblings)>,
    /// What the write adds to its table's stream.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub captured: Option<Box<Captured>>,
}

/// The changes that one write makes for a stream.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Captured {
    /// The id of the table that stores the stream.
    pub stream: TableId,
    /// There is at least one.
    pub changes: Vec<PackedChange>,
    /// Whether the last new image is left out, because it is the entry's own value.
    pub ends_in_value: bool,
}

impl Captured {
    /// Returns `None` if there are no changes. `value` is what the entry writes.
    pub fn new(stream: TableId, mut changes: Vec<PackedChange>, value: Option<&Bytes>) -> Option<Box<Self>> {
        let ends_in_value = changes.last_mut()?.new.take_if(|new| Some(&*new) == value).is_some();
        Some(Box::new(Self { stream, changes, ends_in_value }))
    }
}

impl Entry {
    /// Returns an entry that only confirms the leader.
    pub fn empty(ballot: Ballot) -> Self {
        Self { ballot, write: None, captured: None }
    }

    /// Returns the stream for which the entry has changes.
    pub fn stream(&self) -> Option<TableId> {
        self.write.as_ref().and(self.captured.as_ref()).map(|captured| captured.stream)
    }

    /// Returns those changes, with all their images.
    pub(crate) fn changes(&self) -> Vec<PackedChange> {
        let (Some((_, written)), Some(captured)) = (&self.write, &self.captured) else { return Vec::new() };
        let mut changes = captured.changes.clone();
        if let Some(last) = changes.last_mut().filter(|_| captured.ends_in_value) {
            last.new = written.versions().first().and_then(|version| version.value.clone());
        }
        changes
    }

    /// Returns about how many bytes the entry takes in a message.
    pub fn bytes(&self) -> usize {
        let write = |(key, siblings): &(RecordKey, Siblings)| {
            key.as_bytes().len() + siblings.payload_bytes() + size_of_val(siblings.context().spans())
        };
        let changes = self.captured.iter().flat_map(|captured| &captured.changes).map(PackedChange::bytes);
        ENTRY_OVERHEAD_BYTES + self.write.as_ref().map_or(0, write) + changes.sum::<usize>()
    }
}

/// All entries that a replica holds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tail {
    /// The last entry that was trimmed.
    pub base: Position,
    pub entries: Vec<Entry>,
}

impl Tail {
    pub fn last(&self) -> Position {
        let index = self.base.index.saturating_add(self.entries.len() as u64);
        self.entries.last().map_or(self.base, |entry| Position { ballot: entry.ballot, index })
    }
}

/// What a leader sends to a follower. Without entries, it only reports progress.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Append {
    pub ballot: Ballot,
    /// The entry before the first of `entries`.
    pub previous: Position,
    pub entries: Vec<Entry>,
    /// The leader's commit index.
    pub committed: u64,
    /// The index of the leader's base.
    pub trimmed: u64,
}

/// Why a replica refuses a leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum Rejection {
    /// The leader needs a ballot above this one.
    #[error("the replica has promised ballot {0}")]
    Promised(Ballot),
    /// The leader must send its log from the base.
    #[error("the replica lacks the preceding entry")]
    Mismatch,
}

/// The result of taking over another replica's entries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Accepted {
    /// The log equals the sender's up to this index.
    pub matched: u64,
    /// Set if the replica skipped ahead, to the keys of the entries that it dropped unapplied. Some
    /// may have been committed with its vote, so it must fetch these keys before it serves them.
    pub skipped: Option<Vec<RecordKey>>,
    /// Whether the sender contradicted a committed entry, so that acknowledged writes may be lost.
    pub contradicts: bool,
}

/// What has become of a proposed entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    Undecided,
    Committed,
    /// Another entry was committed in its place, so it never will be.
    Discarded,
    /// It was decided while this replica was away.
    Unknown,
}

/// The part of a replica's state that changes with its records, and is stored in the same batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    pub(crate) base: Position,
    pub(crate) applied: u64,
    /// Whether the records include every entry up to `applied`.
    pub(crate) is_complete: bool,
}

impl Default for Head {
    fn default() -> Self {
        Self { base: Position::default(), applied: 0, is_complete: true }
    }
}

/// Entries with their indexes. A batch usually has one entry of each log.
pub(crate) type Entries = SmallVec<(u64, Entry), 1>;
pub type Indexes = SmallVec<u64, 2>;

/// What must be written, in one batch, for the disk to equal the log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Changes {
    pub promised: Option<Ballot>,
    pub head: Option<Head>,
    pub added: Entries,
    pub removed: Indexes,
    /// Before these changes, the disk held no entry after this index.
    pub previous_last: u64,
}

/// The state of the disk once all [`Changes`] so far are written.
#[derive(Clone, Copy, Debug, Default)]
struct Saved {
    promised: Ballot,
    head: Head,
    last: u64,
    /// The stored entries up to this index are still those of the log.
    intact: u64,
}

/// One replica's copy of a log.
#[derive(Clone, Debug, Default)]
pub struct PartitionLog {
    promised: Ballot,
    head: Head,
    /// The entries after the base.
    entries: VecDeque<Entry>,
    bytes: usize,
    committed: u64,
    /// The entries up to this index may be trimmed once they are applied.
    released: u64,
    /// No skip has gone beyond this position.
    skipped_to: Position,
    saved: Saved,
}

impl PartitionLog {
    /// Rebuilds a log from its disk. Returns `None` if the parts do not fit together.
    pub fn load(promised: Ballot, head: Head, entries: Vec<(u64, Entry)>) -> Option<Self> {
        let last = head.base.index + entries.len() as u64;
        let is_contiguous = entries.iter().map(|(index, _)| *index).eq(head.base.index + 1..=last);
        (is_contiguous && (head.base.index..=last).contains(&head.applied)).then(|| Self {
            promised,
            head,
            bytes: entries.iter().map(|(_, entry)| entry.bytes()).sum(),
            entries: entries.into_iter().map(|(_, entry)| entry).collect(),
            committed: head.applied,
            released: head.base.index,
            skipped_to: head.base,
            saved: Saved { promised, head, last, intact: last },
        })
    }

    /// Returns the log of a replica that has lost it, and so knows nothing about its records.
    pub fn lost() -> Self {
        Self { head: Head { is_complete: false, ..Head::default() }, ..Self::default() }
    }

    /// Returns the changes that make a stored log apply its entries again. A replica that has lost
    /// records may be the only one to have applied them.
    pub fn rewound(&self) -> Changes {
        Changes { head: Some(Head { applied: self.head.base.index, ..self.head }), ..Changes::default() }
    }

    pub fn promised(&self) -> Ballot {
        self.promised
    }

    pub fn base(&self) -> Position {
        self.head.base
    }

    pub fn applied(&self) -> Position {
        self.position(self.head.applied).expect("the applied entry is in the log")
    }

    pub fn committed(&self) -> u64 {
        self.committed
    }

    pub fn last(&self) -> Position {
        self.position(self.head.base.index + self.entries.len() as u64).expect("the last entry is in the log")
    }

    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the last entry up to which the records include every write, or `None` if the
    /// replica has skipped entries and not fetched their records since.
    pub fn complete_through(&self) -> Option<Position> {
        self.head.is_complete.then(|| self.applied())
    }

    /// Records that the replica has fetched the records of a majority. It began at `base`, so they
    /// do not cover a later skip.
    pub fn fetched(&mut self, base: Position) {
        self.head.is_complete |= self.skipped_to <= base;
    }

    /// Returns the position with this index, if it is the base or an entry of the log.
    pub fn position(&self, index: u64) -> Option<Position> {
        match usize::try_from(index.checked_sub(self.head.base.index)?).ok()? {
            0 => Some(self.head.base),
            place => self.entries.get(place - 1).map(|entry| Position { ballot: entry.ballot, index }),
        }
    }

    /// Whether the log has this entry at this index, or has trimmed that index.
    pub fn holds(&self, index: u64, entry: &Entry) -> bool {
        index <= self.head.base.index || self.position(index).is_some_and(|own| own.ballot == entry.ballot)
    }

    /// Returns the entries after `index`, each with its own index.
    pub fn after(&self, index: u64) -> impl DoubleEndedIterator<Item = (u64, &Entry)> {
        let (base, count) = (self.head.base.index, self.entries.len());
        let skipped = usize::try_from(index.saturating_sub(base)).map_or(count, |skipped| skipped.min(count));
        (skipped..count).map(move |place| (base + 1 + place as u64, &self.entries[place]))
    }

    /// Returns the last write after `index` whose key is `wanted`.
    pub fn last_write(&self, index: u64, wanted: impl Fn(&RecordKey) -> bool) -> Option<(Position, &Siblings)> {
        self.after(index).rev().find_map(|(index, entry)| {
            let (_, siblings) = entry.write.as_ref().filter(|(key, _)| wanted(key))?;
            Some((Position { ballot: entry.ballot, index }, siblings))
        })
    }

    pub fn tail(&self) -> Tail {
        Tail { base: self.head.base, entries: self.entries.iter().cloned().collect() }
    }

    /// Grants a ballot, unless it or a higher one has been granted before.
    pub fn promise(&mut self, ballot: Ballot) -> Result<(), Rejection> {
        if ballot <= self.promised {
            return Err(Rejection::Promised(self.promised));
        }
        self.promised = ballot;
        Ok(())
    }

    /// Refuses all ballots below this one from now on.
    pub fn observe(&mut self, ballot: Ballot) {
        self.promised = self.promised.max(ballot);
    }

    /// Follows a leader.
    pub fn accept(&mut self, append: Append) -> Result<Accepted, Rejection> {
        let Append { ballot, previous, entries, committed, trimmed } = append;
        if ballot < self.promised {
            return Err(Rejection::Promised(self.promised));
        }
        self.promised = ballot;
        // A replica may skip only to a base, because a majority has applied everything before it.
        let is_in_range = previous.index.checked_add(entries.len() as u64 + 1).is_some();
        if !is_in_range || (previous.index != trimmed && !self.continues(previous, &entries)) {
            return Err(Rejection::Mismatch);
        }
        let accepted = self.splice(previous, entries);
        self.commit(committed.min(accepted.matched));
        self.release(trimmed);
        Ok(accepted)
    }

    /// Takes over another replica's log, if that is more recent.
    pub fn adopt(&mut self, tail: Tail) -> Accepted {
        if tail.last() <= self.last() {
            return Accepted::default();
        }
        let accepted = self.splice(tail.base, tail.entries);
        self.commit(tail.base.index);
        accepted
    }

    /// Whether these entries can follow this log. A sender that contradicts a committed entry can
    /// exist only after a disk was rolled back. The replica then starts over from that sender's
    /// base, so that the log stays writable.
    fn continues(&self, previous: Position, entries: &[Entry]) -> bool {
        let agrees = |offered: Position| match self.position(offered.index) {
            Some(own) => own == offered,
            None => offered.index < self.head.base.index && offered.ballot <= self.head.base.ballot,
        };
        let offered = (previous.index..self.committed).zip(entries);
        let mut decided = offered.map(|(before, entry)| Position { ballot: entry.ballot, index: before + 1 });
        agrees(previous) && decided.all(agrees)
    }

    fn splice(&mut self, previous: Position, entries: Vec<Entry>) -> Accepted {
        let skips = !self.continues(previous, &entries);
        let contradicts = skips && previous.index <= self.committed;
        let skipped = skips.then(|| self.skip_to(previous));
        let mut matched = previous.index;
        for entry in entries {
            matched += 1;
            if !self.holds(matched, &entry) {
                assert!(matched > self.committed, "a committed entry is never replaced");
                self.cut_after(matched - 1);
                self.push(entry);
            }
        }
        self.assert_order();
        Accepted { matched, skipped, contradicts }
    }

    /// Checks the order of the indexes that the diagram in `dynamo::leaders` shows.
    fn assert_order(&self) {
        let Head { base, applied, .. } = self.head;
        let applying = [base.index, applied, self.committed, self.last().index];
        assert!(applying.is_sorted(), "the base, applied, committed and last entries are in order: {applying:?}");
        let trimming = [base.index, self.released, self.committed];
        assert!(trimming.is_sorted(), "the base, released and committed entries are in order: {trimming:?}");
    }

    fn skip_to(&mut self, base: Position) -> Vec<RecordKey> {
        let unapplied = self.after(self.head.applied).take_while(|(index, _)| *index <= base.index);
        let dropped = unapplied.filter_map(|(_, entry)| Some(entry.write.as_ref()?.0.clone())).collect();
        self.cut_after(0);
        self.head = Head { base, applied: base.index, is_complete: false };
        (self.committed, self.released) = (base.index, base.index);
        self.skipped_to = base;
        dropped
    }

    fn cut_after(&mut self, index: u64) {
        while self.last().index > index
            && let Some(cut) = self.entries.pop_back()
        {
            self.bytes -= cut.bytes();
        }
        self.saved.intact = self.saved.intact.min(index);
    }

    /// Appends an entry.
    pub fn push(&mut self, entry: Entry) -> Position {
        self.bytes += entry.bytes();
        self.entries.push_back(entry);
        self.last()
    }

    /// Records that the entries up to `index` are committed.
    pub fn commit(&mut self, index: u64) {
        self.committed = self.committed.max(index.min(self.last().index));
    }

    /// Allows the entries up to `index` to be trimmed. A majority must have applied them.
    pub fn release(&mut self, index: u64) {
        self.released = self.released.max(index.min(self.committed));
    }

    /// Returns what has become of the entry that was proposed at this position.
    pub fn fate(&self, proposed: Position) -> Fate {
        let decided = self.position(self.committed).expect("the committed entry is in the log");
        if proposed.index > decided.index {
            // Ballots never fall along a log.
            return if decided.ballot > proposed.ballot { Fate::Discarded } else { Fate::Undecided };
        }
        match self.position(proposed.index) {
            Some(own) if own == proposed => Fate::Committed,
            Some(_) => Fate::Discarded,
            None if self.head.base.ballot == proposed.ballot => Fate::Committed,
            None => Fate::Unknown,
        }
    }

    /// Passes the committed writes that are not applied yet to `merge`, until that returns `false`.
    /// They must be merged into the records in the same batch as the next [`Changes`].
    pub fn apply(&mut self, mut merge: impl FnMut(&RecordKey, &Siblings) -> bool) {
        let mut applied = self.head.applied;
        for (index, entry) in self.after(applied).take_while(|(index, _)| *index <= self.committed) {
            if entry.write.as_ref().is_some_and(|(key, written)| !merge(key, written)) {
                break;
            }
            applied = index;
        }
        self.head.applied = applied;
    }

    /// Removes the entries that are applied and released, and returns them with their indexes.
    pub fn trim(&mut self) -> Entries {
        let mut trimmed = Entries::new();
        while self.head.base.index < self.released.min(self.head.applied)
            && let Some(entry) = self.entries.pop_front()
        {
            self.bytes -= entry.bytes();
            self.head.base = Position { ballot: entry.ballot, index: self.head.base.index + 1 };
            trimmed.push((self.head.base.index, entry));
        }
        if self.entries.is_empty() {
            self.entries.shrink_to(1);
        }
        trimmed
    }

    /// Returns the indexes of the entries that are on the disk or on their way there.
    pub fn saved_indexes(&self) -> impl Iterator<Item = u64> + use<> {
        self.saved.head.base.index + 1..=self.saved.last
    }

    /// Returns the entries that are not on their way to the disk yet.
    pub fn unsaved(&self) -> impl Iterator<Item = &Entry> {
        self.after(self.saved.intact).map(|(_, entry)| entry)
    }

    /// Returns what has changed since the last call. If the disk refuses it, the log must be loaded
    /// again.
    pub fn take_changes(&mut self) -> Changes {
        self.assert_order();
        assert!(self.promised >= self.saved.promised, "a promise is never taken back");
        assert_eq!(self.bytes == 0, self.entries.is_empty(), "the size follows the entries");
        let (promised, head, last) = (self.promised, self.head, self.last().index);
        let changes = Changes {
            promised: Some(promised).filter(|promised| *promised != self.saved.promised),
            head: Some(head).filter(|head| *head != self.saved.head),
            added: self.after(self.saved.intact).map(|(index, entry)| (index, entry.clone())).collect(),
            removed: self.saved_indexes().filter(|index| *index <= head.base.index || *index > last).collect(),
            previous_last: self.saved.last,
        };
        self.saved = Saved { promised, head, last, intact: last };
        changes
    }
}
