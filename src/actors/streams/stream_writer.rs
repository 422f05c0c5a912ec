//! Takes feeds to the leader of their shard, and runs the shards that this worker leads.
//!
//! Its worker's `Node` hands it all feeds: those of its own logs, and those that other nodes send.
//! It decides nothing about records (`dynamo::streams` does). If it dies, the feeds are repeated.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, AsyncContext as _, Context, Handler, Recipient};
use futures_util::future::join_all;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};

pub(crate) use super::lead_shard::ShardContext;
use super::lead_shard::{Job, lead_shard};
use super::stored_shard::StoredShard;
use crate::actors::bridge::links::LinksChanged;
use crate::actors::coordinator::coordination::ask;
use crate::actors::sequencer::pass_on_modify::next_hop;
use crate::dynamo::leaders::log::LogId;
use crate::dynamo::node_id::NodeId;
use crate::dynamo::ring::PartitionId;
use crate::dynamo::streams::shard::shard_fed_by;
use crate::item::{TableId, TableSchema};
use crate::messages::cluster::{View, ViewChanged};
use crate::messages::streams::{DrainFeed, FeedError, FeedShard};
use crate::messages::together::{Answers, Together};

/// The pace of trimming, and of asking the partitions of a closed stream.
const TICK: Duration = Duration::from_millis(500);

/// A feed reaches its leader directly, or through one other member.
const HOPS_MAX: u8 = 2;

/// The logs of a `Node` shard or of a peer.
#[derive(Clone)]
pub(crate) struct FeedRecipients {
    pub(crate) feed: Recipient<Together<FeedShard>>,
    pub(crate) drain: Recipient<Together<DrainFeed>>,
}

/// One worker's writer of streams.
pub(crate) struct StreamWriter {
    cx: Rc<ShardContext>,
    view: Arc<View>,
    worker: usize,
    /// This node's `Node` shards, in order.
    workers: Vec<FeedRecipients>,
    peers: BTreeMap<NodeId, FeedRecipients>,
    /// The shards that this worker leads, by stream and number.
    led: BTreeMap<(TableId, u16), Led>,
}

/// A shard whose leader runs on this worker.
struct Led {
    jobs: UnboundedSender<Job>,
    ending: Rc<Cell<Ending>>,
}

/// How far the shard of a closed stream is with ending.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Ending {
    Open,
    /// The leaders of its partitions are being asked.
    Draining,
    Ended,
}

impl StreamWriter {
    pub(crate) fn new(cx: ShardContext, view: Arc<View>, worker: usize, workers: Vec<FeedRecipients>) -> Self {
        Self { cx: Rc::new(cx), view, worker, workers, peers: BTreeMap::new(), led: BTreeMap::new() }
    }

    fn recipients(&self, node: &NodeId, partition: PartitionId) -> Option<&FeedRecipients> {
        match *node == self.view.local {
            true => self.workers.get(partition.shard_of(self.workers.len())),
            false => self.peers.get(node),
        }
    }

    /// Starts the shards that the view gives to this worker, and stops the others.
    fn follow_view(&mut self) {
        let mut before = std::mem::take(&mut self.led);
        for (table, stream) in TableSchema::streams_among(&self.view.tables) {
            for stored in (0..stream.settings.shards).map(|number| StoredShard::of(&self.view, table, number)) {
                let is_of_this_worker = stored.log.partition.shard_of(self.workers.len()) == self.worker;
                if is_of_this_worker && stored.leader(&self.view) == Some(&self.view.local) {
                    let id = (table.id, stored.number);
                    let led = before.remove(&id).unwrap_or_else(|| self.lead(stored, stream.settings.shards));
                    self.led.insert(id, led);
                }
            }
        }
    }

    fn lead(&self, stored: StoredShard, shards: u16) -> Led {
        let ((jobs, received), ending) = (unbounded_channel(), Rc::new(Cell::new(Ending::Open)));
        let ended = Rc::clone(&ending);
        actix::spawn(lead_shard(Rc::clone(&self.cx), stored, shards, received, move || ended.set(Ending::Ended)));
        Led { jobs, ending }
    }

    fn deliver(&self, feed: FeedShard, answers: &Answers<Result<(), FeedError>>, at: usize) {
        let Some((table, stream)) = self.view.stream(feed.stream) else {
            return answers.give(at, Err(FeedError::NotReady));
        };
        if let Some(led) = self.led.get(&(feed.stream, shard_fed_by(feed.source, stream.settings.shards))) {
            // The task lives as long as its sender.
            let _ = led.jobs.send(Job::Feed(feed, answers.clone(), at));
            return;
        }
        let leader = self.view.topology.sequencer(feed.target, self.view.quorum_for(Some(table)).n()).cloned();
        let misses = if feed.hops == 0 && leader.as_ref() != Some(&self.view.local) { feed.failures } else { 0 };
        let next = leader.map(|leader| next_hop(&self.view, leader, misses as usize % (2 * self.view.members.len())));
        let Some(next) = next.and_then(|next| self.recipients(&next, feed.target)).filter(|_| feed.hops < HOPS_MAX)
        else {
            return answers.give(at, Err(FeedError::NotReady));
        };
        let answers = answers.clone();
        let answers = Answers::new(move |_, reply| answers.give(at, reply));
        next.feed.do_send(Together { requests: vec![FeedShard { hops: feed.hops + 1, ..feed }], answers });
    }

    fn tick(&self) {
        for (&(id, number), led) in &self.led {
            let _ = led.jobs.send(Job::Tick);
            if led.ending.get() == Ending::Open && self.view.stream(id).is_some_and(|(_, stream)| !stream.is_open) {
                self.drain(id, number, led);
            }
        }
    }

    /// Asks the leaders of all partitions that feed a shard, and ends it if none has more.
    fn drain(&self, id: TableId, number: u16, led: &Led) {
        let Some((_, stream)) = self.view.stream(id) else { return };
        let table = TableId(stream.table);
        let n = self.view.quorum_for(self.view.table_with_id(table)).n();
        let feeds = |partition: &PartitionId| shard_fed_by(*partition, stream.settings.shards) == number;
        let asked = self.view.ring().partition_ids().filter(feeds).map(|partition| {
            let leader = self.view.topology.sequencer(partition, n);
            let drain = leader.and_then(|leader| self.recipients(leader, partition)).map(|logs| logs.drain.clone());
            async move { ask(drain.as_ref(), DrainFeed { log: LogId { partition, table }, stream: id }).await }
        });
        let (asked, jobs, ending) = (join_all(asked), led.jobs.clone(), Rc::clone(&led.ending));
        ending.set(Ending::Draining);
        actix::spawn(async move {
            let are_drained = asked.await.iter().all(Result::is_ok);
            if ending.get() == Ending::Draining {
                ending.set(Ending::Open);
                let _ = are_drained.then(|| jobs.send(Job::End));
            }
        });
    }
}

impl Actor for StreamWriter {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Self::Context) {
        ctx.set_mailbox_capacity(0);
        self.follow_view();
        ctx.run_interval(TICK, |writer, _| writer.tick());
    }
}

impl Handler<Together<FeedShard>> for StreamWriter {
    type Result = ();

    fn handle(&mut self, Together { requests, answers }: Together<FeedShard>, _: &mut Self::Context) {
        requests.into_iter().enumerate().for_each(|(at, feed)| self.deliver(feed, &answers, at));
    }
}

impl Handler<ViewChanged> for StreamWriter {
    type Result = ();

    fn handle(&mut self, ViewChanged(view): ViewChanged, _: &mut Self::Context) {
        self.view = view;
        self.follow_view();
    }
}

impl Handler<LinksChanged<FeedRecipients>> for StreamWriter {
    type Result = ();

    fn handle(&mut self, changed: LinksChanged<FeedRecipients>, _: &mut Self::Context) {
        self.peers = changed.0;
    }
}
