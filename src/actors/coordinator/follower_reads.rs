//! Tracks the logs for which one replica may answer an eventually consistent read.
//!
//! This is not an actor: the coordinator shares it with its reads. `dynamo::leaders::freshness`
//! decides, and this node's shards carry the polls. Each view of the cluster gets a new one.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use actix::Recipient;
use tokio::time::Instant;

use crate::dynamo::leaders::freshness::Freshness;
use crate::dynamo::leaders::log::LogId;
use crate::messages::leaders::PollReplicas;

pub(crate) struct FollowerReads {
    /// This node's shards, in order.
    shards: Vec<Recipient<PollReplicas>>,
    logs: RefCell<BTreeMap<LogId, Freshness>>,
    began: Instant,
}

impl FollowerReads {
    pub(super) fn new(shards: Vec<Recipient<PollReplicas>>) -> Rc<Self> {
        Rc::new(Self { shards, logs: RefCell::default(), began: Instant::now() })
    }

    /// Returns one that knows nothing yet, because the replicas may have changed.
    pub(super) fn for_next_view(&self) -> Rc<Self> {
        Self::new(self.shards.clone())
    }

    /// Counts a read, and returns whether any one replica may answer it.
    pub(super) fn allows_single_replica(self: &Rc<Self>, log: LogId, fence: u64) -> bool {
        let now = self.began.elapsed();
        let mut logs = self.logs.borrow_mut();
        let freshness = logs.entry(log).or_default();
        if let Some(expected) = freshness.count_read(now) {
            let shard = &self.shards[log.partition.shard_of(self.shards.len())];
            let poll = shard.send(PollReplicas { log, fence, expected });
            let reads = Rc::clone(self);
            actix::spawn(async move {
                if let Ok(Some(replicas)) = poll.await {
                    reads.logs.borrow_mut().entry(log).or_default().polled(now, &replicas);
                }
            });
        }
        freshness.allows_single_replica(now)
    }
}
