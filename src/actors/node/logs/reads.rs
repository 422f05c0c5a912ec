//! Holds a read back until the entries that it could miss are in the records.

use std::time::Duration;

use actix::{Handler, ResponseFuture};
use futures_util::future::join_all;
use tokio::time::Instant;

use super::Node;
use super::replica::{Until, Waiter};
use crate::actors::node::node_parts::StorageKey;
use crate::dynamo::leaders::log::{LogId, Position};
use crate::dynamo::record_key::RecordKey;
use crate::item::TableSchema;
use crate::messages::LinkError;
use crate::messages::leaders::DrainLogs;
use crate::messages::replica::{ReadReplicaError, ScanReplica, Slot};
use crate::messages::together::Answers;

/// An eventually consistent read waits this long, which is enough for a healthy leader.
const BRIEF_WAIT: Duration = Duration::from_millis(100);

/// A consistent read waits this long. Its coordinator has a deadline of its own.
const LONG_WAIT: Duration = Duration::from_secs(2);

/// An entry that a read has to wait for.
#[derive(Clone, Copy)]
pub(in crate::actors::node) struct Awaited {
    id: LogId,
    position: Position,
}

/// What a read does if its entry stays undecided.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::actors::node) enum Patience {
    /// It fails, because it could miss an acknowledged write.
    Consistent,
    /// It soon returns the records as they are.
    Eventual,
}

impl Patience {
    pub(in crate::actors::node) fn of(is_consistent: bool) -> Self {
        if is_consistent { Self::Consistent } else { Self::Eventual }
    }
}

impl Node {
    /// Returns the last write of this key that is in its log, but not yet in the records on disk.
    pub(in crate::actors::node) fn awaited_by_read(&self, key: &RecordKey) -> Option<Awaited> {
        let id = LogId::of(key).filter(|_| !self.logs.all.is_empty())?;
        let log = self.logs.all.get(&id)?;
        let written = log.state.last_write(log.readable.index, |written| written == key).map(|(position, _)| position);
        // The batch that is being written may have trimmed the entry already.
        let is_being_applied =
            || log.state.applied() != log.readable && self.pending.contains(&StorageKey::of(key, &Slot::Own));
        let position = written.or_else(|| is_being_applied().then(|| log.state.applied()))?;
        Some(Awaited { id, position })
    }

    /// Like [`awaited_by_read`](Self::awaited_by_read), for all keys that a scan may return.
    pub(in crate::actors::node) fn awaited_by_scan(&self, scan: &ScanReplica) -> Option<Awaited> {
        let id = LogId { partition: scan.partition, table: TableSchema::stored_id(&scan.table)? };
        self.awaited(id, |key| key.key().starts_with(&scan.range.prefix))
    }

    fn awaited(&self, id: LogId, wanted: impl Fn(&RecordKey) -> bool) -> Option<Awaited> {
        let log = self.logs.all.get(&id)?;
        let written = log.state.last_write(log.readable.index, wanted).map(|(position, _)| position);
        let applied = Some(log.state.applied()).filter(|applied| *applied != log.readable);
        Some(Awaited { id, position: written.max(applied)? })
    }

    /// Runs `read` once the entry, if any, is in the records, discarded or stalled.
    pub(in crate::actors::node) fn read_after(
        &mut self,
        awaited: Option<Awaited>,
        patience: Patience,
        read: impl FnOnce(&mut Self, Result<(), ReadReplicaError>) + 'static,
    ) {
        let Some(awaited) = awaited else { return read(self, Ok(())) };
        self.metrics.leaders.waiting_reads.inc();
        let wait = if patience == Patience::Consistent { LONG_WAIT } else { BRIEF_WAIT };
        self.logs.last_read += 1;
        let until = Until::Harmless { position: awaited.position, read: self.logs.last_read };
        self.wait_for(awaited.id, until, wait, move |node, is_decided| {
            let may_read = is_decided || patience == Patience::Eventual;
            read(node, if may_read { Ok(()) } else { Err(LinkError::TimedOut.into()) });
        });
    }

    fn wait_for(&mut self, id: LogId, until: Until, wait: Duration, then: impl FnOnce(&mut Self, bool) + 'static) {
        let waiter = Waiter::new(until, Instant::now() + wait, |node, outcome| then(node, outcome.is_ok()));
        self.logs.all.entry(id).or_default().waiters.push(waiter);
        self.prod(id);
    }
}

impl Handler<DrainLogs> for Node {
    type Result = ResponseFuture<bool>;

    fn handle(&mut self, DrainLogs(wait): DrainLogs, _: &mut Self::Context) -> Self::Result {
        let awaited: Vec<Awaited> = self.logs.all.keys().filter_map(|id| self.awaited(*id, |_| true)).collect();
        let drain = |Awaited { id, position }| {
            let (answers, drained) = Answers::to_one();
            self.wait_for(id, Until::Readable(position), wait, move |_, is_decided| answers.give(0, is_decided));
            drained
        };
        let drained = join_all(awaited.into_iter().map(drain));
        Box::pin(async move { drained.await.into_iter().all(|drained| drained.unwrap_or(false)) })
    }
}
