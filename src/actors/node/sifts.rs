//! Serves the queries and scans that this replica answers alone. A reader puts each stored record
//! through the request's sieve, and copies only what the client will see.
//!
//! One shard reads all ranges of a request, in one job. It first has the other shards wait for
//! their logs.

use std::ops::ControlFlow;

use actix::{AsyncContext as _, Handler, Message};
use bytes::{Bytes, BytesMut};
use slipring_dynamo::key_range::KeyRange;
use slipring_dynamo::leaders::log::LogId;
use slipring_dynamo::record_key::RecordKey;
use slipring_dynamo::ring::PartitionId;
use slipring_item::TableSchema;
use slipring_messages::LinkError;
use slipring_messages::leaders::Drained;
use slipring_messages::replica::{ReadReplicaError, ScanRanges, ScanSlice};
use slipring_messages::sieve::{Sifted, Sifter};
use slipring_messages::sift::{SiftOrder, SiftRanges};
use slipring_messages::together::Together;
use slipring_storage::{ScanRange, Space, Storage};
use slipring_system::boxed_task::spawn_boxed;
use slipring_wire::budget::PageBudget;
use tokio::time::Instant;

use super::disk_reads::page_priority;
use super::logs::ReadReply;
use super::slices::is_due;
use super::{Node, unreadable};

/// A slice ends after this many deleted or expired items in a row, so that the coordinator can have
/// the replicas seek past them.
const GONE_IN_A_ROW_MAX: usize = 300;

/// How many bytes of records are read between two looks at the clock.
const STEP_BYTES: usize = 16 << 10;

/// Keys and items are copied into blocks of this size, which spares an allocation for each.
const BLOCK_BYTES: usize = 16 << 10;

#[derive(Default)]
struct Blocks(BytesMut);

impl Blocks {
    fn copy(&mut self, bytes: &[u8]) -> Bytes {
        if self.0.capacity() < bytes.len() {
            self.0 = BytesMut::with_capacity(bytes.len().max(BLOCK_BYTES));
        }
        self.0.extend_from_slice(bytes);
        self.0.split().freeze()
    }
}

/// The beginning of one range.
#[derive(Default)]
struct SiftedRange {
    slice: ScanSlice<Sifted>,
    damaged: usize,
    stored_bytes: usize,
}

/// The state of a reader's job.
struct RangeSifter<'a> {
    order: &'a SiftOrder,
    sifter: Sifter<'a>,
    blocks: Blocks,
    /// How many more records may be read.
    room: usize,
    /// Counts the stored bytes, so that it bounds the work too.
    budget: PageBudget,
    size: usize,
    gone_in_a_row: usize,
    due_at: Option<Instant>,
    bytes_since_look: usize,
}

impl RangeSifter<'_> {
    /// Returns `None` if not even the range's first record fits.
    fn read(
        &mut self,
        storage: &dyn Storage,
        table: &str,
        (partition, range): &(PartitionId, KeyRange),
    ) -> Result<Option<SiftedRange>, ReadReplicaError> {
        let stored = range.in_storage(*partition, table);
        let up = ScanRange::within(&stored);
        let keys = if range.descends { up.descending() } else { up };
        let mut read = SiftedRange::default();
        let mut has_left_out = false;
        let room = self.room;
        let mut visitor = |key: &[u8], record: Option<&[u8]>| {
            has_left_out = !self.take(&mut read, key, record);
            if has_left_out || self.is_done() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        };
        let has_more = storage.visit(Space::Records, keys, room, &mut visitor).map_err(unreadable)?;
        if has_more || has_left_out {
            let Some((last, _)) = read.slice.records.last() else { return Ok(None) };
            read.slice.covers_up_to = Some(last.clone());
        }
        Ok(Some(read))
    }

    /// Adds a record to the range, if it fits.
    fn take(&mut self, read: &mut SiftedRange, key: &[u8], record: Option<&[u8]>) -> bool {
        let bytes = key.len() + record.map_or(0, <[u8]>::len);
        if !self.budget.admit(bytes) {
            return false;
        }
        let key = RecordKey::try_from(self.blocks.copy(key)).expect("it begins with a table's prefix");
        let keep = |item: &[u8]| self.blocks.copy(item);
        let sifted = record.and_then(|record| self.sifter.sift(record, self.order.now_ms, keep));
        read.damaged += usize::from(sifted.is_none());
        let sifted = sifted.unwrap_or(Sifted::Gone);
        if let Sifted::Judged(verdict) = &sifted {
            self.size += verdict.size();
        }
        self.gone_in_a_row = if matches!(sifted, Sifted::Gone) { self.gone_in_a_row + 1 } else { 0 };
        self.room -= 1;
        self.bytes_since_look += bytes;
        read.stored_bytes += bytes;
        read.slice.records.push((key, sifted));
        true
    }

    fn is_done(&mut self) -> bool {
        let is_full = self.room == 0 || self.size > self.order.sifting.max_size || self.budget.is_mostly_used();
        if is_full || self.gone_in_a_row >= GONE_IN_A_ROW_MAX {
            return true;
        }
        if self.bytes_since_look < STEP_BYTES {
            return false;
        }
        self.bytes_since_look = 0;
        is_due(self.due_at)
    }
}

/// Returns the beginning of the first range, and of those that follow within the limits.
fn sift_ranges(
    storage: &dyn Storage,
    SiftRanges { scan, order }: &SiftRanges,
    budget: PageBudget,
    due_at: Option<Instant>,
) -> Result<Vec<SiftedRange>, ReadReplicaError> {
    let mut sifter = RangeSifter {
        order,
        sifter: order.sifting.sieve.sifter(),
        blocks: Blocks::default(),
        room: scan.limit.max(1) as usize,
        budget: budget.at_most(scan.max_bytes),
        size: 0,
        gone_in_a_row: 0,
        due_at,
        bytes_since_look: 0,
    };
    let mut ranges = Vec::new();
    for range in &scan.ranges {
        let Some(read) = sifter.read(storage, &scan.table, range)? else { break };
        let is_last = read.slice.covers_up_to.is_some() || sifter.is_done() || is_due(due_at);
        ranges.push(read);
        if is_last {
            break;
        }
    }
    Ok(ranges)
}

/// A request that has waited for the logs.
#[derive(Message)]
#[rtype(result = "()")]
struct DrainedRanges {
    request: SiftRanges,
    reply: ReadReply<Vec<ScanSlice<Sifted>>>,
}

impl Node {
    /// Returns how many of the first ranges this replica may serve. It fails if that is none.
    fn servable_ranges(&self, scan: &ScanRanges) -> Result<usize, ReadReplicaError> {
        for (at, (partition, _)) in scan.ranges.iter().enumerate() {
            match self.check_range(*partition, &scan.table, scan.epoch, scan.is_consistent) {
                Ok(()) => {}
                Err(refused) if at == 0 => return Err(refused),
                Err(_) => return Ok(at),
            }
        }
        Ok(scan.ranges.len())
    }

    /// Returns the entries that the ranges could miss, by the number of their shard.
    fn entries_of_ranges(&self, SiftRanges { scan, order }: &SiftRanges) -> Vec<(usize, Drained)> {
        if !order.log_ends.is_empty() {
            return self.entries_through(&scan.table, order);
        }
        let table = TableSchema::stored_id(&scan.table).filter(|_| self.logs.are_kept_for(&scan.table));
        let Some(table) = table else { return Vec::new() };
        let ranges =
            scan.ranges.iter().map(|&(partition, ref range)| (LogId { partition, table }, range.prefix.clone()));
        self.by_shard(ranges, |ranges| Drained::Ranges { ranges, may_lag: !scan.is_consistent })
    }

    fn sift(&mut self, DrainedRanges { request, reply }: DrainedRanges) {
        let priority = page_priority(request.scan.trace, Some(&request.order.sifting.sieve));
        let budget = self.limits.page_budget();
        let read = move |storage: &dyn Storage, due_at| Ok((sift_ranges(storage, &request, budget, due_at)?, request));
        self.read_page(priority, read, move |node, read| {
            reply.give(read.and_then(|(ranges, request)| node.finish_sift(&request.scan, ranges)));
        });
    }

    /// Checks the ranges again after their read, because a partition may have moved away meanwhile.
    fn finish_sift(
        &mut self,
        scan: &ScanRanges,
        ranges: Vec<SiftedRange>,
    ) -> Result<Vec<ScanSlice<Sifted>>, ReadReplicaError> {
        let mut slices = Vec::with_capacity(ranges.len());
        for (&(partition, _), SiftedRange { slice, damaged, stored_bytes }) in scan.ranges.iter().zip(ranges) {
            self.records.note_damaged(partition, damaged);
            self.records.load().count_slice(partition, stored_bytes);
            self.metrics.reads.sifted.inc_by(slice.records.len() as u64);
            slices.push(ScanSlice { has_gaps: self.has_gaps(partition, &scan.table, damaged), ..slice });
        }
        slices.truncate(self.servable_ranges(scan)?);
        Ok(slices)
    }
}

impl Handler<Together<SiftRanges>> for Node {
    type Result = ();

    fn handle(&mut self, Together { requests, answers }: Together<SiftRanges>, ctx: &mut Self::Context) {
        for (at, mut request) in requests.into_iter().enumerate() {
            self.metrics.load.count_replica_operation(request.scan.trace);
            let reply = answers.to(at);
            match self.servable_ranges(&request.scan) {
                Ok(servable) => request.scan.ranges.truncate(servable),
                Err(refused) => {
                    reply.give(Err(refused));
                    continue;
                }
            }
            let Some(drained) = self.drain_logs(self.entries_of_ranges(&request), self.logs.range_patience(&request))
            else {
                self.sift(DrainedRanges { request, reply });
                continue;
            };
            let node = ctx.address();
            spawn_boxed(async move {
                if drained.await || !request.scan.is_consistent {
                    node.do_send(DrainedRanges { request, reply });
                } else if request.order.log_ends.is_empty() {
                    reply.give(Err(LinkError::TimedOut.into()));
                } else {
                    reply.give(Err(ReadReplicaError::Unfilled));
                }
            });
        }
        self.finish();
    }
}

impl Handler<DrainedRanges> for Node {
    type Result = ();

    fn handle(&mut self, mut drained: DrainedRanges, _: &mut Self::Context) {
        // A log that has skipped ahead has dropped the entries instead of applying them.
        match self.servable_ranges(&drained.request.scan) {
            Ok(servable) => drained.request.scan.ranges.truncate(servable),
            Err(refused) => return drained.reply.give(Err(refused)),
        }
        self.sift(drained);
        self.finish();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use proptest::prelude::*;
    use slipring_dynamo::versions::hlc::HlcTime;
    use slipring_dynamo::versions::siblings::Siblings;
    use slipring_messages::TraceId;
    use slipring_messages::replica::StoredRecord;
    use slipring_messages::sieve::{Shows, Sieve};
    use slipring_messages::sift::Sifting;
    use slipring_storage::{Batch, MemoryStorage, Persist};

    use super::*;

    proptest! {
        #[test]
        fn slices_return_each_record_once_however_early_they_end(
            keys in prop::collection::btree_set((0..6_u32, any::<u8>()), 0..200),
            limit in 0..300_u32,
            max_bytes in 1..4_000_usize,
            is_late: bool,
        ) {
            let (storage, mut batch) = (MemoryStorage::new(), Batch::default());
            let keys: Vec<RecordKey> =
                keys.into_iter().map(|(partition, key)| RecordKey::new(PartitionId(partition), "t", &[key])).collect();
            let record = StoredRecord { born: HlcTime::default(), siblings: Siblings::default() }.to_bytes();
            keys.iter().for_each(|key| batch.put(Space::Records, key.as_bytes().clone(), record.clone()));
            storage.commit(&batch, Persist::Sync).unwrap();

            let ranges = (0..6).map(|partition| (PartitionId(partition), KeyRange::default())).collect();
            let table = "t".to_owned();
            let scan = ScanRanges { trace: TraceId(1), epoch: 0, table, ranges, limit, max_bytes, is_consistent: false };
            let sieve = Arc::new(Sieve { filter: None, shows: Shows::Whole, index: None });
            let order = SiftOrder { sifting: Sifting { sieve, max_size: 0 }, now_ms: 0, log_ends: Vec::new() };
            let (mut request, mut found) = (SiftRanges { scan, order }, Vec::new());
            while !request.scan.ranges.is_empty() {
                let read = sift_ranges(&storage, &request, PageBudget::default(), is_late.then(Instant::now)).unwrap();
                prop_assert!(read.len() == 1 || (read.len() > 1 && !is_late));
                prop_assert!(read.iter().map(|range| range.slice.records.len()).sum::<usize>() <= limit.max(1) as usize);
                for SiftedRange { slice, .. } in read {
                    found.extend(slice.records.into_iter().map(|(key, _)| key));
                    let (partition, range) = request.scan.ranges.remove(0);
                    let rest = slice.covers_up_to.map(|last| (partition, range.after(last.item_key())));
                    request.scan.ranges.splice(..0, rest);
                }
            }
            prop_assert_eq!(found, keys);
        }
    }
}
