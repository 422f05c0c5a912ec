//! Coordinates scans and queries. Both fill a page from a sequence of key ranges.
//!
//! The reads grow while they find little. The more tombstones a page has skipped, the longer its
//! next slice is. The emptier the ranges were, the more of them are read at once. A page ends early
//! when half its time is up.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use slipring_dynamo::key_range::KeyRange;
use slipring_dynamo::record_key::RecordKey;
use slipring_dynamo::replicas::read_kind::ReadKind;
use slipring_dynamo::replicas::read_plan::Outlook;
use slipring_dynamo::ring::PartitionId;
use slipring_dynamo::versions::siblings::{Siblings, Version};
use slipring_item::{TableId, TableSchema};
use slipring_memory::SLICE_ITEMS;
use slipring_messages::client::{GetError, Query, Scan, ScanCursor};
use slipring_messages::filtered::{BoundedPushdown, FilteredRead, FilteredReads, RowPlace, Rows};
use slipring_messages::index::QueryIndexError;
use slipring_messages::pushdown::Filtered;
use slipring_messages::search::{SearchPlace, Slice};
use slipring_storage::Readers;
use slipring_wire::budget::PageBudget;
use tokio::time::Instant;

use super::collector::Collector;
use super::coordinate_index::coordinate_index;
use super::coordination::Coordination;
use super::merge_slices::Merged;
use super::range_reads::{Consistency, Quota, Range, RangeReader};
use super::replicas::resolved;
use super::settle_intents::{holds_intent, settle};

/// The most records that a replica sends whole at once.
const SLICE_MAX: usize = 2_000;

/// A slice has room for this many tombstones for each one that the page has skipped.
const SLICE_GROWTH: usize = 4;

/// If a slice ends with this many tombstones, the replicas skip the following ones by themselves.
const SEEK_AFTER: usize = 6;

/// A scan asks which partitions are vacant if it would otherwise read this many that are.
const VACANCIES_MIN: usize = 16;

/// The ranges that are read at once should hold at least this many records.
const RECORDS_AHEAD_MIN: usize = 16;

/// What all scans and queries of a worker share.
#[derive(Clone, Default)]
pub(super) struct Pager {
    pub(super) budget: PageBudget,
    pub(super) readers: Option<Arc<dyn Readers>>,
    /// The tables in which the last query that asked for many items has found them. A limit alone
    /// says little about the size of a collection.
    pub(super) with_long_queries: Rc<RefCell<BTreeSet<TableId>>>,
}

/// How a request wants its range to be read.
#[derive(Clone, Copy, Default)]
pub(super) struct Reading<'a> {
    pub(super) bounded: Option<&'a BoundedPushdown>,
    pub(super) is_eventual: bool,
}

impl Pager {
    pub(super) fn collector<'a>(&self, limit: u32, bounded: Option<&'a BoundedPushdown>) -> Collector<'a> {
        Collector::new(limit, self.budget, bounded, self.readers.clone())
    }

    pub(super) async fn filtered(self, cx: Rc<Coordination>, filtered: FilteredRead) -> Result<Rows, QueryIndexError> {
        let reading = Reading { bounded: Some(&filtered.bounded), is_eventual: filtered.is_eventual };
        Ok(match filtered.slice {
            Slice::Key(query) => self.query(cx, query, reading).await?.map_next(SearchPlace::After),
            Slice::Scan(scan) => self.scan(cx, scan, reading).await?.map_next(SearchPlace::Scanned),
            Slice::Index(query) => {
                let rows = self.collector(query.limit, reading.bounded);
                let (rows, _) = Box::pin(coordinate_index(cx, query, reading.is_eventual, rows)).await?;
                rows.map_next(SearchPlace::After)
            }
        })
    }

    pub(super) async fn scan(
        self,
        cx: Rc<Coordination>,
        scan: Scan,
        reading: Reading<'_>,
    ) -> Result<Rows<ScanCursor>, GetError> {
        let end = scan.until.map_or(u32::MAX, |until| until.0).min(cx.view.ring().partitions());
        let mut page = Page::new(self.collector(scan.limit, reading.bounded));
        let first = scan.cursor.as_ref().map_or(0, |cursor| cursor.partition.0);
        page.partitions = end.saturating_sub(first) as usize;
        page.is_long = ReadKind::page(scan.limit) == ReadKind::LongPage;
        let stays_in_zone = reading.is_eventual && cx.view.keeps_reads_in_zone();
        let consistency = if stays_in_zone { Consistency::Eventual } else { Consistency::Strong };
        let reader = RangeReader::new(cx, scan.trace, &scan.table, scan.r, consistency)?;
        let start = scan.cursor.unwrap_or(ScanCursor { partition: PartitionId(0), after: None });
        let mut after = start.after.as_ref().map(RecordKey::item_key);
        let mut ranges = (start.partition.0..end).map(|partition| {
            let range = match after.take() {
                Some(last) => KeyRange::default().after(last),
                None => KeyRange::default(),
            };
            (PartitionId(partition), range)
        });
        page.fill(reader, &mut ranges).await?;
        let partition = PartitionId(start.partition.0 + page.range_ends.len() as u32);
        let next = (partition.0 < end).then_some(ScanCursor { partition, after: page.last });
        Ok(Rows { rows: page.found.rows, next })
    }

    pub(super) async fn query(
        self,
        cx: Rc<Coordination>,
        query: Query,
        reading: Reading<'_>,
    ) -> Result<Rows<Bytes>, GetError> {
        let partition = cx.view.ring().partition_of(&query.partition_key);
        let mut page = Page::new(self.collector(query.limit, reading.bounded));
        let consistency = if reading.is_eventual { Consistency::Eventual } else { Consistency::Strong };
        let mut reader = RangeReader::new(cx, query.trace, &query.table, query.r, consistency)?;
        if !query.range.prefix.starts_with(&query.partition_key) {
            let reason = "the range of a query must lie within its partition key".to_owned();
            return Err(GetError::InvalidKey { reason });
        }
        let table = TableSchema::stored_id(&reader.table).filter(|_| query.limit > SLICE_ITEMS);
        page.is_long = table.is_some_and(|table| self.with_long_queries.borrow().contains(&table));
        if page.is_long {
            reader.survey_unless_current(partition);
        }
        page.fill(reader, &mut std::iter::once((partition, query.range))).await?;
        if let Some(table) = table {
            let mut tables = self.with_long_queries.borrow_mut();
            if page.found.items() >= SLICE_ITEMS as usize {
                tables.insert(table)
            } else {
                tables.remove(&table)
            };
        }
        Ok(Rows { rows: page.found.rows, next: page.last.as_ref().map(RecordKey::item_key) })
    }

    pub(super) async fn filtered_reads(
        self,
        cx: Rc<Coordination>,
        FilteredReads { query, bounded }: FilteredReads,
    ) -> Result<Vec<Rows<Bytes>>, GetError> {
        let mut page = Page::new(self.collector(query.limit, Some(&bounded)));
        let consistency = match query.is_eventual {
            true if cx.view.keeps_reads_in_zone() => Consistency::Eventual,
            true => Consistency::Committed,
            false => Consistency::Strong,
        };
        let reader = RangeReader::new(cx, query.trace, &query.table, query.r, consistency)?;
        page.fill(reader, &mut query.ranges.into_iter()).await?;
        let mut rows = page.found.rows.into_iter();
        let mut replies = Vec::new();
        let mut begin = 0;
        for end in page.range_ends {
            replies.push(Rows { rows: rows.by_ref().take(end - begin).collect(), next: None });
            begin = end;
        }
        replies.extend(page.last.map(|last| Rows { rows: rows.collect(), next: Some(last.item_key()) }));
        Ok(replies)
    }
}

/// The visible items of the first ranges.
struct Page<'a> {
    found: Collector<'a>,
    /// The number of rows at the end of each finished range.
    range_ends: Vec<usize>,
    /// The last key that is covered in the next range, if that is begun.
    last: Option<RecordKey>,
    /// How many records were deleted or expired.
    skipped: usize,
    /// How many of those came since the last item or the beginning of the range.
    skipped_in_a_row: usize,
    /// Whether many records are known to follow.
    is_long: bool,
    /// How many partitions a scan may read. It is 0 for a query.
    partitions: usize,
}

impl<'a> Page<'a> {
    fn new(found: Collector<'a>) -> Self {
        Self {
            found,
            range_ends: Vec::new(),
            last: None,
            skipped: 0,
            skipped_in_a_row: 0,
            is_long: false,
            partitions: 0,
        }
    }

    /// Reads the ranges in order until the page is full or half its time is up. It always makes
    /// some progress in the first range.
    async fn fill(&mut self, mut reader: RangeReader, ranges: &mut dyn Iterator<Item = Range>) -> Result<(), GetError> {
        let half_time = reader.half_time();
        // A seek takes two rounds, for which a slow disk leaves no time later on.
        let seek_until = half_time - half_time.saturating_duration_since(Instant::now()) / 2;
        let now_ms = reader.cx.cluster.now_ms();
        let mut ahead = Vec::new();
        loop {
            let quota = self.quota();
            let width = self.ranges_for(reader.records_max(&quota) as usize).clamp(1, reader.ranges_max(&quota));
            ahead.extend((&mut *ranges).take(width.saturating_sub(ahead.len())));
            if ahead.is_empty() {
                return Ok(());
            }
            let finished_before = self.range_ends.len();
            let slices = if self.skipped_in_a_row >= SEEK_AFTER && Instant::now() < seek_until {
                vec![Box::pin(reader.read_past_tombstones(&ahead[0], &self.after_seek(quota))).await?]
            } else {
                reader.read(&ahead[..width.min(ahead.len())], &quota).await?
            };
            for merged in slices {
                self.take(&reader, merged, now_ms).await?;
                if self.last.is_some() || self.found.is_full() {
                    break;
                }
            }
            // A page without items would look like the end of the range to a stream's leader.
            let may_end_early = !(reader.stores_stream && self.found.rows.is_empty());
            if self.found.is_full() || (may_end_early && Instant::now() >= half_time) {
                return Ok(());
            }
            self.is_long |= self.found.items() >= SLICE_ITEMS as usize;
            ahead.drain(..self.range_ends.len() - finished_before);
            if let Some(last) = &self.last {
                let (_, range) = &mut ahead[0];
                *range = range.clone().after(last.item_key());
            }
        }
    }

    fn quota(&self) -> Quota {
        let (room, bounded) = (self.found.room(), self.found.bounded());
        let for_tombstones = self.skipped * SLICE_GROWTH;
        // A replica that filters knows where the page is full. Whole records might not fit into it.
        let copies = if bounded.is_some() { room.min(SLICE_ITEMS as usize) } else { room };
        Quota {
            copies: (copies + for_tombstones).min(SLICE_MAX) as u32,
            filtered: (room + for_tombstones).min(room.max(SLICE_MAX)) as u32,
            outlook: Outlook { has_filter: bounded.is_some(), is_long: self.is_long, is_sparse: self.is_sparse() },
            bounded,
            budget: self.found.budget,
        }
    }

    /// Limits the quota of a page that has skipped only tombstones, as at the head of a queue.
    /// Those say nothing about the records behind them.
    fn after_seek(&self, quota: Quota) -> Quota {
        if !self.found.rows.is_empty() {
            return quota;
        }
        let most = u32::try_from(self.found.limit() + SEEK_AFTER * SLICE_GROWTH).unwrap_or(u32::MAX);
        Quota { copies: quota.copies.min(most), filtered: quota.filtered.min(most), ..quota }
    }

    /// Returns how many ranges should hold this many records, judging by those so far.
    fn ranges_for(&self, records: usize) -> usize {
        RECORDS_AHEAD_MIN.max(records) * self.range_ends.len() / (self.records_so_far() + 1)
    }

    fn records_so_far(&self) -> usize {
        self.found.items() + self.skipped
    }

    /// Whether the partitions so far had fewer records than one each, and many more are to be read.
    fn is_sparse(&self) -> bool {
        let left = self.partitions.saturating_sub(self.range_ends.len());
        self.records_so_far() < self.range_ends.len() && left.min(self.ranges_for(self.found.room())) >= VACANCIES_MIN
    }

    /// Adds the rows of the records that fit.
    async fn take(&mut self, reader: &RangeReader, merged: Merged, now_ms: u64) -> Result<(), GetError> {
        self.found.rows.reserve(merged.records.len());
        let rows_before = self.found.rows.len();
        let mut last_skipped = None;
        for (key, record) in merged.records {
            let taken = match record {
                Filtered::Gone => Taken::Skipped(key),
                Filtered::Judged(verdict) => Taken::of(self.found.add(RowPlace::Table(key), verdict)),
                Filtered::Whole(siblings) => self.take_whole(reader, key, *siblings, now_ms).await?,
            };
            match taken {
                Taken::Skipped(key) => {
                    self.skipped += 1;
                    self.skipped_in_a_row += 1;
                    last_skipped = Some(key);
                }
                Taken::Added => {
                    self.skipped_in_a_row = 0;
                    last_skipped = None;
                }
                Taken::LeftOut => {
                    let last_added = self.found.rows[rows_before..].last().and_then(|row| row.place.record());
                    self.last = last_skipped.or(last_added.cloned()).or(self.last.take());
                    return Ok(());
                }
            }
        }
        self.last = merged.covers_up_to;
        if self.last.is_none() {
            self.range_ends.push(self.found.rows.len());
            self.skipped_in_a_row = 0;
        }
        Ok(())
    }

    /// Adds the visible versions of a record, with intents resolved.
    async fn take_whole(
        &mut self,
        reader: &RangeReader,
        key: RecordKey,
        siblings: Siblings,
        now_ms: u64,
    ) -> Result<Taken, GetError> {
        let siblings = reader.cx.readable(key.table(), resolved(siblings, reader.conflict));
        let mut visible: Vec<Version> = siblings.visible(now_ms).cloned().collect();
        if self.found.has_room() && holds_intent(&visible) {
            visible = Box::pin(settle(&reader.cx, reader.trace, &key, visible)).await?;
        }
        if visible.is_empty() {
            return Ok(Taken::Skipped(key));
        }
        Ok(Taken::of(self.found.add_record(RowPlace::Table(key), &siblings, visible).await?))
    }
}

/// What a page has done with a record.
enum Taken {
    Added,
    /// Its item is deleted or expired.
    Skipped(RecordKey),
    /// The page has no room for it.
    LeftOut,
}

impl Taken {
    fn of(fits: bool) -> Self {
        if fits { Self::Added } else { Self::LeftOut }
    }
}
