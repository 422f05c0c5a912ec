//! Serves queries by index: it waits for the logs, and has a reader fill an `index_slice`.

use actix::{AsyncContext as _, Context, Message};
use slipring_dynamo::indexes::entry::{EntryPlace, IndexOwner};
use slipring_dynamo::leaders::log::LogId;
use slipring_item::TableSchema;
use slipring_messages::batched::{Batched, ReplyTo};
use slipring_messages::filtered::{FilterIndex, FilterTerms};
use slipring_messages::index::{IndexSlice, ReadIndex, ReadIndexError};
use slipring_messages::leaders::Drained;
use slipring_messages::pushdown::Filtered;
use slipring_messages::replica::ReadReplicaError;
use slipring_storage::Storage;
use slipring_system::boxed_task::spawn_boxed;

use super::disk_reads::page_priority;
use super::index_slice::{SliceTerms, Sliced, read_slice};
use super::shard_index::ShardIndex;
use super::{Node, ShardHandler};
use crate::cluster::receives;
use crate::node::any_shard;

/// A slice is smaller than a reply, because the coordinator merges the slices of many nodes.
const SLICE_MAX_BYTES: usize = 1024 * 1024;

/// Where a slice goes. Only a read that has terms is filtered.
enum IndexReply {
    Records(ReplyTo<Result<IndexSlice, ReadIndexError>>),
    Filtered(ReplyTo<Result<IndexSlice<Filtered>, ReadIndexError>>),
}

impl IndexReply {
    fn give(self, slice: Result<IndexSlice<Filtered>, ReadIndexError>) {
        let records = |IndexSlice { found, covers_up_to, is_behind }| {
            let whole = |(place, record): (EntryPlace, Filtered)| Some((place, record.into_whole()?));
            IndexSlice { found: found.into_iter().filter_map(whole).collect(), covers_up_to, is_behind }
        };
        match self {
            Self::Records(reply) => reply.give(slice.map(records)),
            Self::Filtered(reply) => reply.give(slice),
        }
    }
}

/// A read that has waited for the logs, in vain if it `is_behind`.
#[derive(Message)]
#[rtype(result = "()")]
struct IndexRead {
    read: ReadIndex,
    terms: Option<FilterTerms>,
    is_behind: bool,
    reply: IndexReply,
}

impl Node {
    /// Returns the entries that a read could miss, by the number of their shard.
    fn awaited_entries(&self, read: &ReadIndex) -> Option<Vec<(usize, Drained)>> {
        let table = TableSchema::stored_id(&read.table)?;
        let partition_key = self.logs.indexed_partition_key(table)?;
        let indexes = self.records.indexes();
        let index = indexes.index(IndexOwner { table: table.0, index: read.index.0 })?;
        let prefix = index.keys.fixed_value(partition_key, &read.range.prefix).unwrap_or_default();
        // Only a read of one partition can be consistent, and announcements may come late.
        let partitions = match read.partitions.len() {
            1 => read.partitions.clone(),
            _ => indexes.upcoming().partitions(index.owner, &read.range).shared_with(&read.partitions),
        };
        let ranges = partitions.iter().map(|partition| (LogId { partition, table }, prefix.clone()));
        Some(self.by_shard(ranges, |ranges| Drained::Ranges { ranges, may_lag: read.may_lag }))
    }

    /// Returns the wait for the entries that a read could miss, if there are any. It yields whether
    /// all have been applied.
    pub(super) fn drain_logs_for(&self, read: &ReadIndex) -> Option<impl Future<Output = bool> + use<>> {
        self.drain_logs(self.awaited_entries(read)?, self.logs.index_timeout(read.may_lag))
    }

    fn read_index_after_logs(&mut self, mut asked: IndexRead, ctx: &Context<Self>) {
        let IndexRead { read, terms, .. } = &asked;
        self.metrics.load.count_replica_operation(read.trace);
        if let Err(refused) = self.check_epochs(read) {
            return asked.reply.give(Err(refused));
        }
        let awaited = match terms.as_ref().filter(|terms| !terms.log_ends.is_empty()) {
            Some(terms) => self.entries_through(&read.table, terms),
            None => self.awaited_entries(read).unwrap_or_default(),
        };
        if awaited.is_empty() {
            return self.read_index(asked);
        }
        let Some(drained) = self.drain_logs(awaited, self.logs.index_timeout(read.may_lag)) else {
            return self.read_drained_index(asked);
        };
        let node = ctx.address();
        spawn_boxed(async move {
            asked.is_behind = !drained.await;
            node.do_send(asked);
        });
    }

    fn read_drained_index(&mut self, mut waited: IndexRead) {
        let ReadIndex { partitions, table, .. } = &waited.read;
        // A log that has skipped ahead has dropped the entries instead of applying them.
        waited.is_behind |= partitions.iter().any(|partition| self.records.votes().lacks_a_record(partition, table));
        self.read_index(waited);
    }

    /// The entries of a moved partition or a dropped index may have been deleted during a read.
    pub(super) fn check_still_readable(&self, read: &ReadIndex, index: &ShardIndex) -> Result<(), ReadIndexError> {
        self.check_epochs(read)?;
        self.records.indexes().still(index).map(drop).ok_or(ReadIndexError::Building)
    }

    fn check_epochs(&self, read: &ReadIndex) -> Result<(), ReadIndexError> {
        let stale = self.ring.refuses_any(&read.partitions, &read.table, read.epoch);
        stale.map_or(Ok(()), |stale| Err(stale.into()))
    }

    pub(super) fn readable_index(&self, read: &ReadIndex) -> Result<ShardIndex, ReadIndexError> {
        self.check_epochs(read)?;
        self.records.votes().check_partitions(&read.partitions)?;
        let table = TableSchema::stored_id(&read.table).unwrap_or_default();
        self.records
            .indexes()
            .built(IndexOwner { table: table.0, index: read.index.0 })
            .cloned()
            .ok_or(ReadIndexError::Building)
    }

    fn read_index(&mut self, IndexRead { read, terms, is_behind, reply }: IndexRead) {
        let index = match self.readable_index(&read) {
            Ok(index) => index,
            Err(refused) => return reply.give(Err(refused)),
        };
        let priority = page_priority(read.trace, terms.as_ref().map(|terms| &*terms.bounded.pushdown));
        let (is_filtered, budget) = (terms.is_some(), self.limits.page_budget().at_most(SLICE_MAX_BYTES));
        let register = self.records.indexes().register();
        let read = move |storage: &dyn Storage, due_at| {
            let terms = SliceTerms { index: &index, read: &read, filter: terms.as_ref(), budget, due_at };
            Ok((read_slice(storage, &register, terms)?, index, read))
        };
        self.read_page(priority, read, move |node, found| {
            let checked = found.map_err(ReadIndexError::from).and_then(|(sliced, index, read)| {
                node.check_still_readable(&read, &index)?;
                match sliced {
                    Sliced::Whole { slice, records } => {
                        node.metrics.indexes.records_read.inc_by(records);
                        node.metrics.reads.filtered.inc_by(if is_filtered { slice.found.len() as u64 } else { 0 });
                        Ok(IndexSlice { is_behind, ..slice })
                    }
                    Sliced::Damaged(partition) => {
                        node.records.note_damaged(partition, 1);
                        Err(ReadReplicaError::Corrupt.into())
                    }
                }
            });
            reply.give(checked);
        });
    }
}

receives! { part of Node:
    Batched<ReadIndex> => by_partition(|request| any_shard(request.trace)),
    Batched<FilterIndex> => by_partition(|request| any_shard(request.read.trace)),
}

impl ShardHandler<Batched<ReadIndex>> for Node {
    type Result = ();

    fn handle(&mut self, Batched { requests, answers }: Batched<ReadIndex>, ctx: &mut Self::Context) {
        for (at, read) in requests.into_iter().enumerate() {
            let reply = IndexReply::Records(answers.to(at));
            self.read_index_after_logs(IndexRead { read, terms: None, is_behind: false, reply }, ctx);
        }
    }
}

impl ShardHandler<Batched<FilterIndex>> for Node {
    type Result = ();

    fn handle(&mut self, Batched { requests, answers }: Batched<FilterIndex>, ctx: &mut Self::Context) {
        for (at, FilterIndex { read, terms }) in requests.into_iter().enumerate() {
            let reply = IndexReply::Filtered(answers.to(at));
            self.read_index_after_logs(IndexRead { read, terms: Some(terms), is_behind: false, reply }, ctx);
        }
    }
}

impl ShardHandler<IndexRead> for Node {
    type Result = ();

    fn handle(&mut self, waited: IndexRead, _: &mut Self::Context) {
        self.read_drained_index(waited);
    }
}
