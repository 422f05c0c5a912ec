//! A leader sends the changes of its committed entries to their stream. `dynamo::leaders::feed`
//! says which ones.

use std::collections::BTreeSet;

use actix::{Handler, Message};
use tracing::warn;

use super::Node;
use super::replica::{Log, Role};
use crate::dynamo::leaders::log::{LogId, Position};
use crate::dynamo::record_key::RecordKey;
use crate::dynamo::streams::shard::shard_fed_by;
use crate::item::{Action, Modification, Step, TableId, shard_key};
use crate::messages::TraceId;
use crate::messages::modify::Modify;
use crate::messages::streams::{DrainFeed, FeedError, FeedShard};
use crate::messages::together::{Answers, Together};

/// A shard's reply to the entries up to `last`.
#[derive(Message)]
#[rtype(result = "()")]
struct Fed {
    id: LogId,
    last: Position,
    reply: Result<(), FeedError>,
}

impl Node {
    /// Hands what these logs have for their streams to this worker's stream writer.
    pub(super) fn send_feeds(&mut self, ids: &BTreeSet<LogId>) {
        let (sent, requests): (Vec<_>, Vec<_>) = ids.iter().filter_map(|id| self.due_feed(*id)).unzip();
        let (Some(attached), Some(address), false) = (&self.logs.attached, &self.logs.address, sent.is_empty()) else {
            return;
        };
        let address = address.clone();
        let answers = Answers::new(move |at: usize, reply| {
            if let Some(node) = address.upgrade() {
                let (id, last) = sent[at];
                node.do_send(Fed { id, last, reply });
            }
        });
        attached.streams.do_send(Together { requests, answers });
    }

    fn due_feed(&mut self, id: LogId) -> Option<((LogId, Position), FeedShard)> {
        let ring = self.ring.up_to_date()?.ring();
        let Log { role: Role::Leader(leader), state, feed, readable, .. } = self.logs.all.get_mut(&id)? else {
            return None;
        };
        // A single replica commits its entries while they are on their way to its disk.
        let decided = if leader.is_alone() { readable.index } else { state.committed() };
        let (stream, entries) = feed.due(state, decided)?;
        let last = entries.last()?.position;
        let Some(settings) = self.logs.streams.get(&stream) else {
            if self.tables.is_dropped(stream) {
                feed.acknowledged(state, last);
            } else {
                feed.failed();
            }
            return None;
        };
        let shard = shard_key(stream.0, shard_fed_by(id.partition, settings.shards), 0);
        let (source, target) = (id.partition, ring.partition_of(&shard.partition_bytes()));
        Some(((id, last), FeedShard { stream, source, target, entries, failures: feed.failures(), hops: 0 }))
    }

    /// Makes room in a table's logs at the expense of the streams that have been turned off.
    pub(super) fn abandon_closed_streams(&mut self, table: TableId) {
        let open = self.logs.tables.get(&table).and_then(|table| table.stream).map(|(open, _)| open);
        let mut writes = 0;
        for id in self.logs.backlog.logs_of(table) {
            if let Some(log) = self.logs.all.get_mut(&id) {
                writes += log.feed.abandon(&log.state, |stream| Some(stream) != open);
            }
        }
        if writes > 0 {
            self.metrics.streams.abandoned.inc_by(writes);
            warn!(
                table = table.0,
                writes,
                "a stream that was turned off will lack its last changes: its shard is down, and they blocked the table"
            );
        }
    }

    /// A ballot that has committed an entry holds all entries that will ever be committed before
    /// it, and a leader that knows the stream to be closed adds none for it.
    fn drain(&mut self, DrainFeed { log: id, stream }: DrainFeed) -> Result<(), FeedError> {
        let open = self.logs.tables.get(&id.table).ok_or(FeedError::NotReady)?.stream;
        if !self.logs.streams.contains_key(&stream) || open.is_some_and(|(open, _)| open == stream) {
            return Err(FeedError::NotReady);
        }
        self.take_over(id);
        let is_drained = |Log { role, state, feed, .. }: &Log| {
            let has_committed = state.position(state.committed()).map(|committed| committed.ballot) == role.ballot();
            matches!(role, Role::Leader(_)) && has_committed && feed.is_drained(state, stream)
        };
        self.logs.all.get(&id).is_some_and(is_drained).then_some(()).ok_or(FeedError::NotReady)
    }

    /// Has the leader delete an item whose time to live has ended, if its table has a stream. The
    /// stream then gets a record with the old image. Returns whether the payload must stay for it.
    pub(in crate::actors::node) fn expire_through_log(&self, key: &RecordKey) -> bool {
        let has_stream = |table: TableId| self.logs.tables.get(&table).is_some_and(|table| table.stream.is_some());
        let Some(id) = LogId::of(key).filter(|id| has_stream(id.table)) else { return false };
        if let Some(attached) = &self.logs.attached
            && self.appointed(id).is_some_and(|(leader, _)| leader == *self.ring.local())
        {
            // Any turn deletes an expired item. The next walk repeats a turn that fails.
            let step = Step::Change(Modification { condition: None, action: Action::Keep });
            let (table, key) = (key.table().to_owned(), key.as_bytes().slice_ref(key.key()));
            attached.modify.do_send(Modify { trace: TraceId::default(), table, key, step, timeout_ms: None });
        }
        true
    }
}

impl Handler<Fed> for Node {
    type Result = ();

    fn handle(&mut self, Fed { id, last, reply }: Fed, _: &mut Self::Context) {
        let Some(log) = self.logs.all.get_mut(&id) else { return };
        match reply {
            Ok(()) => log.feed.acknowledged(&log.state, last),
            Err(_) => log.feed.failed(),
        }
        self.logs.touch(id);
    }
}

/// A feed finds its worker through the shard of its partition.
impl Handler<Together<FeedShard>> for Node {
    type Result = ();

    fn handle(&mut self, feeds: Together<FeedShard>, _: &mut Self::Context) {
        match &self.logs.attached {
            Some(attached) => attached.streams.do_send(feeds),
            None => (0..feeds.requests.len()).for_each(|at| feeds.answers.give(at, Err(FeedError::NotReady))),
        }
    }
}

impl Handler<Together<DrainFeed>> for Node {
    type Result = ();

    fn handle(&mut self, Together { requests, answers }: Together<DrainFeed>, _: &mut Self::Context) {
        requests.into_iter().enumerate().for_each(|(at, drain)| answers.give(at, self.drain(drain)));
    }
}
