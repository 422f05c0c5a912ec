//! A log's feed to the stream of its table: which entries to send next, and how far the log may be
//! trimmed. `dynamo::streams` has the argument.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use slipring_item::TableId;

use super::log::{Entry, PartitionLog, Position};
use super::packed_change::PackedChange;

/// A feed takes entries up to this size, or one larger entry.
const FEED_BYTES: usize = 256 << 10;

/// Each failure lengthens the pause before the next attempt by a tick, up to this many.
const PAUSE_TICKS_MAX: u32 = 10;

/// A new stream or a new leader may cause this many failures. More mean that the shard is down.
const PASSING_FAILURES: u32 = 2;

/// The changes of one committed entry, on their way to a shard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FedEntry {
    /// Positions grow along a log, even across the loss of its tail.
    pub position: Position,
    /// The item's key, as `Key::to_bytes` encodes it.
    pub key: Bytes,
    pub changes: Vec<PackedChange>,
}

impl FedEntry {
    fn of(index: u64, entry: &Entry) -> Option<Self> {
        let (key, _) = entry.write.as_ref()?;
        let (position, key) = (Position { ballot: entry.ballot, index }, key.item_key());
        Some(Self { position, key, changes: entry.changes() })
    }

    pub fn bytes(&self) -> usize {
        self.changes.iter().map(|change| self.key.len() + change.bytes()).sum()
    }
}

/// What a replica knows of its log's feed. It is not stored: after a restart, the leader sends all
/// entries again that its log still holds.
#[derive(Clone, Debug, Default)]
pub struct Feed {
    /// No entry up to this index has changes that its shard lacks.
    taken: u64,
    state: State,
    /// The attempts that have failed since the last success.
    failures: u32,
    /// The ticks for which the shard has taken nothing although entries were due.
    waited_ticks: u32,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum State {
    #[default]
    Idle,
    Sending,
    /// The next attempt follows after this many ticks.
    Paused(u32),
}

impl Feed {
    /// Returns the entries whose changes the shard may lack, each with its index and its stream.
    fn open<'a>(&self, log: &'a PartitionLog) -> impl Iterator<Item = (u64, &'a Entry, TableId)> + use<'a> {
        log.after(self.taken).filter_map(|(index, entry)| Some((index, entry, entry.stream()?)))
    }

    /// Returns the last index that may be trimmed.
    pub fn trimmable(&mut self, log: &PartitionLog) -> u64 {
        let first_open = self.first_open(log).map_or(u64::MAX, |(index, _)| index);
        self.taken = self.taken.max(log.committed().min(first_open - 1));
        self.taken
    }

    /// Returns the next entries for one stream, unless others are under way. `decided` is the last
    /// index whose entry can never be undone.
    pub fn due(&mut self, log: &PartitionLog, decided: u64) -> Option<(TableId, Vec<FedEntry>)> {
        assert!(decided <= log.committed(), "a stream shows only committed writes");
        if self.state != State::Idle {
            return None;
        }
        let mut due = self.open(log).take_while(|(index, ..)| *index <= decided).peekable();
        let stream = due.peek()?.2;
        let (mut entries, mut bytes) = (Vec::new(), 0);
        for (index, entry, _) in due.take_while(|(.., other)| *other == stream) {
            bytes += entry.bytes();
            if bytes > FEED_BYTES && !entries.is_empty() {
                break;
            }
            entries.extend(FedEntry::of(index, entry));
        }
        self.state = State::Sending;
        Some((stream, entries))
    }

    /// Records that the shard has stored all changes up to `last`.
    pub fn acknowledged(&mut self, log: &PartitionLog, last: Position) {
        let is_of_this_log = log.position(last.index) == Some(last);
        let taken = if is_of_this_log { self.taken.max(last.index) } else { self.taken };
        *self = Self { taken, ..Self::default() };
    }

    pub fn failed(&mut self) {
        self.failures = self.failures.saturating_add(1);
        self.state = State::Paused(self.failures.min(PAUSE_TICKS_MAX));
    }

    /// Takes back the entries that were due, because their shard has too much in flight.
    pub fn postpone(&mut self) {
        self.state = State::Paused(1);
    }

    pub fn failures(&self) -> u32 {
        self.failures
    }

    pub fn waited_ticks(&self) -> u32 {
        self.waited_ticks
    }

    pub fn tick(&mut self) {
        self.waited_ticks = if self.state == State::Idle { 0 } else { self.waited_ticks.saturating_add(1) };
        if let State::Paused(ticks) = self.state {
            self.state = if ticks > 1 { State::Paused(ticks - 1) } else { State::Idle };
        }
    }

    /// Whether a write should still wait for the entry with this index to reach the shard.
    pub fn is_worth_waiting_for(&self, index: u64) -> bool {
        index > self.taken && self.failures <= PASSING_FAILURES
    }

    /// Counts the entries whose changes may be missing from their stream.
    pub fn backlog(&self, log: &PartitionLog) -> usize {
        self.open(log).count()
    }

    /// Returns the index and the stream of the first such entry.
    pub fn first_open(&self, log: &PartitionLog) -> Option<(u64, TableId)> {
        self.open(log).next().map(|(index, _, stream)| (index, stream))
    }

    /// Whether the log holds no change that this stream lacks.
    pub fn is_drained(&self, log: &PartitionLog, stream: TableId) -> bool {
        self.open(log).all(|(.., other)| other != stream)
    }
}
