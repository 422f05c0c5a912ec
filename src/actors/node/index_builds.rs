//! Builds new indexes and deletes dropped ones, one slice for each message of the indexer.

use actix::ResponseFuture;
use slipring_messages::index::{BuildIndexes, BuiltSlice, SweepIndexes, SweptEntries};
use slipring_messages::replica::ReadReplicaError;
use slipring_storage::{ScanRange, Space, Storage};

use super::disk_reads::Reply;
use super::index_walk::{Cursor, Walked};
use super::indexes::BuildStep;
use super::node_parts::StorageKey;
use super::record_store::RecordStore;
use super::shard_index::ShardIndex;
use super::{Node, ShardHandler, unreadable};
use crate::cluster::receives;

impl Node {
    /// Deletes the next entries that a dropped index with the same keys has left behind.
    fn clear_index(&mut self, index: ShardIndex, limit: usize, reply: Reply<BuiltSlice>) {
        let own = self.records.indexes().own_partitions();
        let read =
            move |storage: &dyn Storage| (own.old_entries(storage, index.owner, index.clearing.clone(), limit), index);
        self.read_in_background(read, move |node, (old, index), _| match old {
            Ok(old) => {
                node.records.clear_entries(&index, old);
                reply.send(Ok(BuiltSlice::default()));
            }
            Err(error) => reply.send(Err(error)),
        });
    }

    /// Adds the next records to the first unfinished index.
    fn build(&mut self, limit: usize, reply: Reply<BuiltSlice>) {
        match self.records.indexes().next_step(self.records.pending()) {
            BuildStep::Done => reply.send(Ok(BuiltSlice { is_done: true, ..BuiltSlice::default() })),
            BuildStep::Wait => reply.send(Ok(BuiltSlice::default())),
            BuildStep::Clear(index) => self.clear_index(*index, limit, reply),
            BuildStep::Read { index, from, end } => {
                self.index_records(*index, from, limit, reply, |store, index, (records, next)| {
                    store.add_to_index(index, (records, next.or(end)))
                });
            }
            BuildStep::Rewrite { index, from } => {
                self.index_records(*index, from, limit, reply, RecordStore::rewrite_entries);
            }
        }
    }

    /// Reads the next records of an index's table, and has `store` write their entries.
    fn index_records(
        &mut self,
        index: ShardIndex,
        from: Cursor,
        limit: usize,
        reply: Reply<BuiltSlice>,
        store: impl FnOnce(&mut RecordStore, &ShardIndex, Walked) -> BuiltSlice + Send + 'static,
    ) {
        let own = self.records.indexes().own_partitions();
        let read = move |storage: &dyn Storage| (own.walk(storage, &index.table, from, limit), index);
        self.read_in_background(read, move |node, (walked, index), overtaken| {
            reply.send(walked.map(|(mut records, next)| {
                // A newer write adds its own entries.
                records.retain(|(key, _)| {
                    !node.is_outdated(&StorageKey { space: Space::Records, key: key.clone() }, overtaken)
                });
                store(&mut node.records, &index, (records, next))
            }));
        });
    }
}

receives! { part of Node:
    BuildIndexes,
    SweepIndexes,
}

impl ShardHandler<BuildIndexes> for Node {
    type Result = ResponseFuture<Result<BuiltSlice, ReadReplicaError>>;

    fn handle(&mut self, BuildIndexes { limit }: BuildIndexes, _: &mut Self::Context) -> Self::Result {
        Reply::of(|reply| self.build(limit, reply))
    }
}

impl ShardHandler<SweepIndexes> for Node {
    type Result = ResponseFuture<Result<SweptEntries, ReadReplicaError>>;

    fn handle(&mut self, SweepIndexes { after, limit }: SweepIndexes, _: &mut Self::Context) -> Self::Result {
        let read = move |storage: &dyn Storage| {
            let range = after.as_deref().map_or(ScanRange::all(), |last| ScanRange::all().after(last));
            storage.scan(Space::Indexes, range, limit).map_err(unreadable)
        };
        Reply::of(|reply| {
            self.read_in_background(read, move |node, page, _| {
                reply.send(page.map(|page| node.records.sweep_entries(page)))
            });
        })
    }
}
