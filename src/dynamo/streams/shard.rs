//! What the leader of a shard decides: which entries go into the next block, and which blocks are
//! trimmed.

use super::block::{Block, Head, Taken};
use super::periods::Division;
use super::retention::Retention;
use crate::leaders::feed::FedEntry;
use crate::ring::PartitionId;

/// A block takes entries up to this size, or one larger entry.
const BLOCK_BYTES: usize = 256 << 10;

/// The head is stored after this many blocks or bytes, which bounds the work of loading a shard.
const CHECKPOINT_BLOCKS: usize = 64;
const CHECKPOINT_BYTES: usize = 2 << 20;

/// A shard that is too large is trimmed by this fraction more than necessary, so that not every
/// block causes a trim.
const SLACK_DIVISOR: u64 = 16;

/// A shard as its leader knows it. If a write fails, it must be loaded again.
#[derive(Clone, Debug)]
pub struct Shard {
    head: Head,
    /// The number and the size of the blocks since the stored head.
    unsaved: (usize, usize),
}

impl Shard {
    /// Rebuilds a shard from its stored head and the blocks after it.
    pub fn load<'a>(head: Head, blocks: impl IntoIterator<Item = &'a Block>) -> Self {
        let mut shard = Self { head, unsaved: (0, 0) };
        blocks.into_iter().for_each(|block| shard.follow(block));
        shard
    }

    pub fn head(&self) -> &Head {
        &self.head
    }

    fn follow(&mut self, block: &Block) {
        self.head.follow(block);
        self.unsaved = (self.unsaved.0 + 1, self.unsaved.1 + block.bytes());
    }

    /// Numbers the changes of those entries that are new, as far as they fit into one block.
    /// Returns `None` if the shard has taken all of them.
    pub fn next_block<'a>(
        &mut self,
        entries: impl IntoIterator<Item = (PartitionId, &'a FedEntry)>,
        now_ms: u64,
    ) -> Option<Block> {
        let (mut taken, mut records, mut bytes) = (Taken::new(), Vec::new(), 0);
        for (partition, entry) in entries {
            if taken.get(&partition).or(self.head.taken.get(&partition)) >= Some(&entry.position) {
                continue;
            }
            bytes += entry.bytes();
            if bytes > BLOCK_BYTES && !records.is_empty() {
                break;
            }
            taken.insert(partition, entry.position);
            records.extend(entry.changes.iter().map(|change| (entry.key.clone(), change.clone())));
        }
        let (first, offset) = (self.head.next, self.head.next_offset);
        let block = (!records.is_empty()).then_some(Block { first, offset, at_ms: now_ms, taken, records })?;
        self.follow(&block);
        assert_eq!(self.head.next, block.end(), "no number is skipped or used twice");
        Some(block)
    }

    /// Goes on with the numbers of this timeline. Returns whether they leap. The head must then be
    /// stored before any further block.
    pub fn enter_timeline(&mut self, timeline: u64, division: Division, now_ms: u64) -> bool {
        let head = &mut self.head;
        if head.next >= timeline {
            return false;
        }
        // The open period may have closed in the undone history, and its readers do not come back.
        if division.lifetime_ms.is_some() && head.ended_ms.is_none() {
            head.periods.close_at_once(head.end(), timeline, division.created_ms, now_ms);
        }
        head.gaps.add_leap(head.next..timeline);
        head.next = timeline;
        true
    }

    /// Records that all replicas lack the record before this number. Returns whether that is news.
    pub fn note_loss(&mut self, before: u64) -> bool {
        let is_news = self.head.gaps.lost_before < before && before <= self.head.next;
        if is_news {
            self.head.gaps.lost_before = before;
        }
        is_news
    }

    pub fn needs_checkpoint(&self) -> bool {
        self.unsaved.0 >= CHECKPOINT_BLOCKS || self.unsaved.1 >= CHECKPOINT_BYTES
    }

    /// Returns the head to store.
    pub fn checkpoint(&mut self) -> Head {
        self.unsaved = (0, 0);
        self.head.clone()
    }

    /// Whether the shard has outgrown its bound.
    pub fn is_too_large(&self, retention: Retention) -> bool {
        self.head.bytes() > retention.max_bytes
    }

    /// Whether there may be blocks to trim or to delete.
    pub fn needs_trim(&self, retention: Retention, now_ms: u64) -> bool {
        let has_expired = self.head.oldest_ms.is_some_and(|oldest_ms| retention.has_expired(oldest_ms, now_ms));
        has_expired || self.is_too_large(retention) || self.head.swept < self.head.first
    }

    /// Trims the oldest blocks, which are those from `swept` on. Returns how many of them are to be
    /// deleted once the head is stored. [`swept`](Self::swept) must follow.
    pub fn trim(&mut self, oldest: &[Block], retention: Retention, now_ms: u64) -> usize {
        let slack = if self.is_too_large(retention) { retention.max_bytes / SLACK_DIVISOR } else { 0 };
        let head = &mut self.head;
        let is_due = |block: &&Block| {
            let is_over = head.next_offset.saturating_sub(block.offset) > retention.max_bytes - slack;
            block.end() <= head.first || is_over || retention.has_expired(block.at_ms, now_ms)
        };
        let due = oldest.iter().take_while(is_due).count();
        // This also steps over blocks that were lost with their disks.
        let kept_from = match (oldest.get(due), oldest.last()) {
            (Some(kept), _) => (kept.first, kept.offset),
            (None, Some(last)) => (last.end(), last.end_offset()),
            (None, None) => (head.next, head.next_offset),
        };
        (head.first, head.first_offset) = kept_from.max((head.first, head.first_offset));
        let first_kept = oldest.get(due).or(oldest.last());
        head.oldest_ms = first_kept.map(|block| block.at_ms).filter(|_| head.first < head.next);
        due
    }

    /// Records that the blocks which [`trim`](Self::trim) has counted are deleted.
    pub fn swept(&mut self, deleted: &[Block]) {
        // A block from a disk that was rolled back can overlap the first one that is kept.
        self.head.swept = deleted.last().map_or(self.head.first, |last| last.end().min(self.head.first));
    }

    /// Closes the open period if it is due. The head must then be stored before any further block.
    pub fn close_period(&mut self, division: Division, now_ms: u64) -> bool {
        let (end, timeline) = (self.head.end(), self.head.gaps.timeline());
        self.head.ended_ms.is_none() && self.head.periods.close(end, timeline, division, now_ms)
    }

    /// Forgets the periods that have expired, and returns whether there were any.
    pub fn forget_periods(&mut self, retention: Retention, now_ms: u64) -> bool {
        self.head.periods.forget(self.head.first, retention, now_ms)
    }

    /// Records that all partitions have fed their last change.
    pub fn end(&mut self, now_ms: u64) {
        self.head.ended_ms.get_or_insert(now_ms);
    }
}

/// Returns the shard that a partition feeds.
pub fn shard_fed_by(partition: PartitionId, shards: u16) -> u16 {
    u16::try_from(partition.0 % u32::from(shards.max(1))).unwrap_or_default()
}
