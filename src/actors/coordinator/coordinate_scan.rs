//! Coordinates scans and queries. Both fill a page from a sequence of key ranges.
//!
//! The reads grow with what they pass in vain: the more tombstones, the longer the next slice, and
//! the emptier the ranges, the more are read at once. A page ends early when half its time is up.

use std::rc::Rc;

use bytes::Bytes;
use slipring_dynamo::key_range::KeyRange;
use slipring_dynamo::record_key::RecordKey;
use slipring_dynamo::ring::PartitionId;
use slipring_dynamo::versions::siblings::Version;
use slipring_messages::client::{GetError, Query, QueryRanges, QueryReply, Scan, ScanCursor, ScanReply};
use slipring_wire::budget::PageBudget;
use tokio::time::Instant;

use super::coordination::Coordination;
use super::range_reads::{Merged, Range, RangePeers, RangeReader};
use super::settle_intents::{holds_intent, settle};

/// The most records requested from a replica at once.
const SLICE_MAX: usize = 2_000;

/// A slice has room for this many tombstones for each one that the page has passed.
const SLICE_GROWTH: usize = 4;

/// If a slice ends with this many tombstones, the replicas pass the following ones by themselves.
const SEEK_AFTER: usize = 6;

/// The most ranges that are read at once.
const RANGES_MAX: usize = 256;

/// The ranges that are read at once should hold at least this many records.
const RECORDS_AHEAD_MIN: usize = 16;

/// What all scans and queries of a worker share.
#[derive(Clone, Default)]
pub(super) struct Pager {
    pub(super) budget: PageBudget,
    pub(super) peers: RangePeers,
}

impl Pager {
    pub(super) async fn scan(self, cx: Rc<Coordination>, scan: Scan, is_eventual: bool) -> Result<ScanReply, GetError> {
        let end = scan.until.map_or(u32::MAX, |until| until.0).min(cx.view.ring().partitions());
        let mut reader = RangeReader::new(cx, self.peers, scan.trace, &scan.table, scan.r)?;
        if is_eventual && reader.cx.view.keeps_reads_in_zone() {
            reader.trust_current_replicas();
        }
        let start = scan.cursor.unwrap_or(ScanCursor { partition: PartitionId(0), after: None });
        let mut after = start.after.as_ref().map(item_key);
        let mut ranges = (start.partition.0..end).map(|partition| {
            (PartitionId(partition), after.take().into_iter().fold(KeyRange::default(), KeyRange::after))
        });
        let page = Page::fill(reader, &mut ranges, scan.limit, self.budget).await?;
        let partition = PartitionId(start.partition.0 + page.range_ends.len() as u32);
        let next = (partition.0 < end).then_some(ScanCursor { partition, after: page.last });
        Ok(ScanReply { items: page.items, next })
    }

    pub(super) async fn query(
        self,
        cx: Rc<Coordination>,
        query: Query,
        is_eventual: bool,
    ) -> Result<QueryReply, GetError> {
        let partition = cx.view.ring().partition_of(&query.partition_key);
        let mut reader = RangeReader::new(cx, self.peers, query.trace, &query.table, query.r)?;
        if !query.range.prefix.starts_with(&query.partition_key) {
            let reason = "the range of a query must lie within its partition key".to_owned();
            return Err(GetError::InvalidKey { reason });
        }
        if is_eventual {
            reader.trust_current_replicas();
        }
        let page = Page::fill(reader, &mut std::iter::once((partition, query.range)), query.limit, self.budget).await?;
        Ok(QueryReply { items: page.items, next: page.last.as_ref().map(item_key) })
    }

    pub(super) async fn query_ranges(
        self,
        cx: Rc<Coordination>,
        query: QueryRanges,
    ) -> Result<Vec<QueryReply>, GetError> {
        let mut reader = RangeReader::new(cx, self.peers, query.trace, &query.table, query.r)?;
        if query.is_eventual {
            reader.terms = reader.terms.without_awaiting_leader();
        }
        if query.is_eventual && reader.cx.view.keeps_reads_in_zone() {
            reader.trust_current_replicas();
        }
        let page = Page::fill(reader, &mut query.ranges.into_iter(), query.limit, self.budget).await?;
        let mut items = page.items.into_iter();
        let mut replies = Vec::new();
        let mut begin = 0;
        for end in page.range_ends {
            replies.push(QueryReply { items: items.by_ref().take(end - begin).collect(), next: None });
            begin = end;
        }
        replies.extend(page.last.map(|last| QueryReply { items: items.collect(), next: Some(item_key(&last)) }));
        Ok(replies)
    }
}

fn item_key(key: &RecordKey) -> Bytes {
    Bytes::copy_from_slice(key.key())
}

/// The visible items of the first ranges.
#[derive(Default)]
struct Page {
    items: Vec<Vec<Version>>,
    /// The number of items at the end of each finished range.
    range_ends: Vec<usize>,
    /// The last key that is covered in the next range, if that is begun.
    last: Option<RecordKey>,
    /// How many records were deleted or expired.
    passed: usize,
    /// How many of those came since the last item or the beginning of the range.
    passed_in_a_row: usize,
    limit: usize,
    budget: PageBudget,
    has_left_out: bool,
}

impl Page {
    /// The page always gets beyond the beginning of the first range.
    async fn fill(
        mut reader: RangeReader,
        ranges: &mut dyn Iterator<Item = Range>,
        limit: u32,
        budget: PageBudget,
    ) -> Result<Self, GetError> {
        let mut page = Self { limit: limit.max(1) as usize, budget, ..Self::default() };
        let half_time = reader.half_time();
        // A seek takes two rounds, for which a slow disk leaves no time later on.
        let seek_until = half_time - half_time.saturating_duration_since(Instant::now()) / 2;
        let now_ms = (reader.cx.wall)();
        let mut ahead = Vec::new();
        loop {
            let width = page.ranges_at_once();
            ahead.extend((&mut *ranges).take(width.saturating_sub(ahead.len())));
            if ahead.is_empty() {
                return Ok(page);
            }
            let finished_before = page.range_ends.len();
            let slices = if page.passed_in_a_row >= SEEK_AFTER && Instant::now() < seek_until {
                vec![Box::pin(reader.read_past_tombstones(&ahead[0], page.limit_after_seek())).await?]
            } else {
                reader.read(&ahead[..width.min(ahead.len())], page.slice_limit(), page.budget).await?
            };
            for merged in slices {
                page.take(&reader, merged, now_ms).await?;
                if page.last.is_some() || page.is_full() {
                    break;
                }
            }
            // A page without items would look like the end of the range to a stream's leader.
            let may_end_early = !(reader.stores_stream && page.items.is_empty());
            if page.is_full() || (may_end_early && Instant::now() >= half_time) {
                return Ok(page);
            }
            ahead.drain(..page.range_ends.len() - finished_before);
            if let Some(last) = &page.last {
                let (_, range) = &mut ahead[0];
                *range = range.clone().after(item_key(last));
            }
        }
    }

    fn is_full(&self) -> bool {
        self.has_left_out || self.items.len() == self.limit || self.budget.is_mostly_used()
    }

    fn slice_limit(&self) -> u32 {
        let room = self.limit - self.items.len();
        (room + self.passed * SLICE_GROWTH).min(SLICE_MAX) as u32
    }

    /// The tombstones at a queue's head say nothing about the records behind them.
    fn limit_after_seek(&self) -> u32 {
        let most = if self.items.is_empty() { self.limit + SEEK_AFTER * SLICE_GROWTH } else { SLICE_MAX };
        (self.slice_limit() as usize).min(most) as u32
    }

    /// Returns how many ranges should hold the next slice, judging by those so far.
    fn ranges_at_once(&self) -> usize {
        let wanted = RECORDS_AHEAD_MIN.max(self.slice_limit() as usize);
        let records = self.items.len() + self.passed;
        (wanted * self.range_ends.len() / (records + 1)).clamp(1, RANGES_MAX)
    }

    /// Adds the visible versions of the records that fit, with intents resolved.
    async fn take(&mut self, reader: &RangeReader, merged: Merged, now_ms: u64) -> Result<(), GetError> {
        for (key, siblings) in merged.records {
            let mut visible: Vec<Version> = siblings.visible(now_ms).cloned().collect();
            let has_room = self.items.len() < self.limit;
            if has_room && holds_intent(&visible) {
                visible = settle(&reader.cx, reader.trace, &key, visible).await?;
            }
            if visible.is_empty() {
                self.passed += 1;
                self.passed_in_a_row += 1;
            } else if has_room && self.budget.admit_record(key.key(), &siblings) {
                self.items.push(visible);
                self.passed_in_a_row = 0;
            } else {
                self.has_left_out = true;
                return Ok(());
            }
            self.last = Some(key);
        }
        self.last = merged.covers_up_to;
        if self.last.is_none() {
            self.range_ends.push(self.items.len());
            self.passed_in_a_row = 0;
        }
        Ok(())
    }
}
