//! Serves the queries and scans that this replica answers alone, and applies their pushdowns.
//!
//! One shard reads all ranges of a request, in one job. It first has the other shards wait for
//! their logs.

use actix::{AsyncContext as _, Message};
use slipring_dynamo::key_range::KeyRange;
use slipring_dynamo::leaders::log::LogId;
use slipring_dynamo::ring::PartitionId;
use slipring_item::TableSchema;
use slipring_messages::LinkError;
use slipring_messages::batched::Batched;
use slipring_messages::filtered::FilterRanges;
use slipring_messages::leaders::Drained;
use slipring_messages::pushdown::Filtered;
use slipring_messages::replica::{ReadReplicaError, ScanRanges, ScanSlice};
use slipring_storage::Storage;
use slipring_system::boxed_task::spawn_boxed;

use super::disk_reads::page_priority;
use super::logs::ReadReply;
use super::slices::{FilteredRecords, Scanned, SliceReader};
use super::{Node, ShardHandler};
use crate::cluster::receives;

/// A request that has waited for the logs.
#[derive(Message)]
#[rtype(result = "()")]
struct DrainedRanges {
    request: FilterRanges,
    reply: ReadReply<Vec<ScanSlice<Filtered>>>,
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
    fn entries_of_ranges(&self, FilterRanges { scan, terms }: &FilterRanges) -> Vec<(usize, Drained)> {
        if !terms.log_ends.is_empty() {
            return self.entries_through(&scan.table, terms);
        }
        let ranges = scan.ranges.iter().map(|(partition, range)| (*partition, range));
        self.entries_in_ranges(&scan.table, ranges, scan.is_consistent)
    }

    /// Returns the entries of this node's logs that lie in these ranges, by their shard.
    pub(super) fn entries_in_ranges<'a>(
        &self,
        table: &str,
        ranges: impl Iterator<Item = (PartitionId, &'a KeyRange)>,
        is_consistent: bool,
    ) -> Vec<(usize, Drained)> {
        let table = TableSchema::stored_id(table).filter(|_| self.logs.are_kept_for(table));
        let Some(table) = table else { return Vec::new() };
        let ranges = ranges.map(|(partition, range)| (LogId { partition, table }, range.prefix.clone()));
        self.by_shard(ranges, |ranges| Drained::Ranges { ranges, may_lag: !is_consistent })
    }

    fn filter(&mut self, DrainedRanges { request, reply }: DrainedRanges) {
        let priority = page_priority(request.scan.trace, Some(&request.terms.bounded.pushdown));
        let budget = self.limits.page_budget().at_most(request.scan.max_bytes);
        let read = move |storage: &dyn Storage, due_at| {
            let FilterRanges { scan, terms } = request;
            let reader = SliceReader::new(storage, FilteredRecords::new(&terms), scan.limit, budget, due_at);
            Ok((reader.read_all(&scan.table, &scan.ranges)?, scan))
        };
        self.read_page(priority, read, move |node, read| {
            reply.give(read.and_then(|(ranges, scan)| node.finish_filter(&scan, ranges)));
        });
    }

    /// Checks the ranges again after their read, because a partition may have moved away meanwhile.
    fn finish_filter(
        &mut self,
        scan: &ScanRanges,
        ranges: Vec<Scanned<Filtered>>,
    ) -> Result<Vec<ScanSlice<Filtered>>, ReadReplicaError> {
        let mut slices = Vec::with_capacity(ranges.len());
        for (&(partition, _), Scanned { slice, damaged, stored, stored_bytes }) in scan.ranges.iter().zip(ranges) {
            self.records.note_damaged(partition, damaged);
            self.records.load().count_slice(partition, stored_bytes);
            self.metrics.reads.filtered.inc_by(stored as u64);
            slices.push(ScanSlice { has_gaps: self.has_gaps(partition, &scan.table, damaged), ..slice });
        }
        slices.truncate(self.servable_ranges(scan)?);
        Ok(slices)
    }
}

receives! { part of Node:
    Batched<FilterRanges> => by_partition(FilterRanges::first_partition),
}

impl ShardHandler<Batched<FilterRanges>> for Node {
    type Result = ();

    fn handle(&mut self, Batched { requests, answers }: Batched<FilterRanges>, ctx: &mut Self::Context) {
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
            let Some(drained) = self.drain_logs(self.entries_of_ranges(&request), self.logs.range_timeout(&request))
            else {
                self.filter(DrainedRanges { request, reply });
                continue;
            };
            let node = ctx.address();
            spawn_boxed(async move {
                if drained.await || !request.scan.is_consistent {
                    node.do_send(DrainedRanges { request, reply });
                } else if request.terms.log_ends.is_empty() {
                    reply.give(Err(LinkError::TimedOut.into()));
                } else {
                    reply.give(Err(ReadReplicaError::Unfilled));
                }
            });
        }
    }
}

impl ShardHandler<DrainedRanges> for Node {
    type Result = ();

    fn handle(&mut self, mut drained: DrainedRanges, _: &mut Self::Context) {
        // A log that has skipped ahead has dropped the entries instead of applying them.
        match self.servable_ranges(&drained.request.scan) {
            Ok(servable) => drained.request.scan.ranges.truncate(servable),
            Err(refused) => return drained.reply.give(Err(refused)),
        }
        self.filter(drained);
    }
}
