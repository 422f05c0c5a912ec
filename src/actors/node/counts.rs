//! Serves a shard's census, and recounts the records that it lacks.

use std::collections::BTreeMap;

use actix::{Handler, ResponseFuture};
use slipring_dynamo::record_key::RecordKey;
use slipring_dynamo::ring::PartitionId;
use slipring_dynamo::versions::siblings::Siblings;
use slipring_messages::LinkError;
use slipring_messages::counts::{CountStoredItems, PartialCounts, ReadCounts, RecountRecords};
use slipring_messages::replica::{ReadReplicaError, StoredRecord};
use slipring_storage::{ScanPage, Storage};

use super::disk_reads::Reply;
use super::{Node, unreadable, walk};

/// How many records are recounted at once.
const SLICE: usize = 256;

fn decoded(page: &ScanPage) -> BTreeMap<RecordKey, Siblings> {
    let records = page.entries.iter().filter_map(|(key, value)| {
        Some((RecordKey::try_from(key.clone()).ok()?, StoredRecord::from_bytes(value)?.siblings))
    });
    records.collect()
}

impl Node {
    fn recount(&mut self, first: u32, reply: Reply<Option<usize>>) {
        let partitions = self.ring.up_to_date().map_or(0, |topology| topology.ring().partitions());
        let mut in_turn = (0..partitions).map(|offset| PartitionId(first.wrapping_add(offset) % partitions));
        let uncounted = in_turn.find(|partition| self.records.owns(*partition) && !self.records.is_counted(*partition));
        let Some((prefix, after)) = self.records.begin_recount(uncounted) else { return reply.send(Ok(None)) };
        let read = move |storage: &dyn Storage| {
            let page = walk::read_records(storage, &[prefix], after.as_deref(), SLICE, None);
            page.map(|page| (decoded(&page), page.resume_after))
        };
        self.read_in_background(read, move |node, read, _| match read {
            Ok((records, last)) => {
                node.metrics.reads.recounted.inc_by(records.len() as u64);
                reply.send(Ok(Some(records.len())));
                node.records.recounted(records, last);
            }
            Err(error) => {
                node.records.abandon_recount();
                reply.send(Err(unreadable(error)));
            }
        });
    }
}

impl Handler<RecountRecords> for Node {
    type Result = ResponseFuture<Result<Option<usize>, ReadReplicaError>>;

    fn handle(&mut self, RecountRecords { first }: RecountRecords, _: &mut Self::Context) -> Self::Result {
        Reply::of(|reply| self.recount(first, reply))
    }
}

impl Handler<ReadCounts> for Node {
    type Result = Result<PartialCounts, LinkError>;

    fn handle(&mut self, ReadCounts { table, mut partitions, .. }: ReadCounts, _: &mut Self::Context) -> Self::Result {
        partitions.retain(|&partition| {
            let is_here = self.records.owns(partition) && !self.ring.has_left(partition);
            is_here && self.records.is_counted(partition) && self.records.votes().check_partition(partition).is_ok()
        });
        let mut sum = PartialCounts { partitions, ..PartialCounts::default() };
        for tally in sum.partitions.iter().filter_map(|partition| self.records.census().tally(*partition, &table)) {
            sum.counts.add(&tally.counts);
        }
        Ok(sum)
    }
}

impl Handler<CountStoredItems> for Node {
    type Result = u64;

    fn handle(&mut self, _: CountStoredItems, _: &mut Self::Context) -> u64 {
        let tallies = self.records.census().starting_at(&[]);
        let counted = tallies.filter(|(prefix, _)| self.records.is_counted(prefix.partition()));
        counted.map(|(_, tally)| tally.counts.table.items).fold(0, u64::wrapping_add)
    }
}
