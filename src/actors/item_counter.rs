//! Adds up the counts of a table from one replica of each partition. It reads no record, except
//! that it has its worker's shard recount whatever that lacks.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, AsyncContext as _, Context, Handler, Recipient, ResponseFuture, WrapFuture as _};
use bytes::Bytes;
use futures_util::future::join_all;
use slipring_dynamo::feature_level::FeatureLevel;
use slipring_dynamo::leaders::log::LogId;
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::pacing::Job;
use slipring_dynamo::ring::PartitionId;
use slipring_item::TableSchema;
use slipring_messages::admin::AdminError;
use slipring_messages::cluster::{LinksChanged, View};
use slipring_messages::counts::{CountItems, ItemCounts, PartialCounts, ReadCounts, RecountRecords};
use slipring_messages::leaders::{DrainLogs, Drained};
use slipring_messages::together::Together;
use slipring_system::boxed_task::spawn_boxed;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tracing::debug;

use super::coordinator::coordination::ask;
use crate::load::client_load::ClientLoad;
use crate::load::throttle::pause_after_slice;

/// How long a count waits for the writes in the logs, and for a peer.
const DRAIN_PATIENCE: Duration = Duration::from_millis(200);
const PEER_PATIENCE: Duration = Duration::from_secs(1);

/// How often the shard is asked whether it has anything to recount.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);

type Peer = Recipient<Together<ReadCounts>>;

pub(crate) struct CountedShard {
    pub(crate) drain: Recipient<DrainLogs>,
    pub(crate) read: Recipient<ReadCounts>,
}

/// One worker's counter.
#[derive(Clone)]
pub(crate) struct ItemCounter {
    views: watch::Receiver<Arc<View>>,
    shards: Rc<[CountedShard]>,
    own_shard: Recipient<RecountRecords>,
    peers: Rc<BTreeMap<NodeId, Peer>>,
    client_load: ClientLoad,
}

impl ItemCounter {
    pub(crate) fn new(
        views: watch::Receiver<Arc<View>>,
        shards: Rc<[CountedShard]>,
        own_shard: Recipient<RecountRecords>,
        client_load: ClientLoad,
    ) -> Self {
        Self { views, shards, own_shard, peers: Rc::default(), client_load }
    }

    async fn keep_recounting(self) {
        let mut first = 0_u32;
        loop {
            let began = Instant::now();
            match self.own_shard.send(RecountRecords { first }).await {
                Ok(Ok(Some(0))) => {}
                Ok(Ok(Some(_))) => pause_after_slice(&self.client_load, Job::Index, began, 0, Duration::ZERO).await,
                Ok(Ok(None)) => sleep(LOOK_INTERVAL).await,
                Ok(Err(error)) => {
                    debug!(%error, "a recount was broken off");
                    first = first.wrapping_add(1);
                    sleep(LOOK_INTERVAL + began.elapsed()).await;
                }
                Err(_) => return,
            }
        }
    }

    async fn count(self, CountItems { table, awaits_logs }: CountItems) -> ItemCounts {
        let view = Arc::clone(&self.views.borrow());
        let Some(table) = view.table_with_id(table).map(TableSchema::storage_name) else {
            return ItemCounts::default();
        };
        let quorums = view.quorums(&table, None, None);
        let n = quorums.before.n().min(quorums.now.n());
        let mut uncounted: BTreeSet<PartitionId> = view.ring().partition_ids().collect();
        let mut sum = ItemCounts::default();
        for attempt in 0..n {
            let mut shares: BTreeMap<&NodeId, Vec<PartitionId>> = BTreeMap::new();
            for &partition in &uncounted {
                if let Some(node) = replicas(&view, partition, n).get(attempt) {
                    shares.entry(node).or_default().push(partition);
                }
            }
            let requests = shares.into_iter().map(async |(node, partitions)| {
                let read = ReadCounts { table: table.to_string(), partitions, awaits_logs };
                if *node == view.local {
                    return Some(self.count_here(read).await);
                }
                timeout(PEER_PATIENCE, ask(self.peers.get(node), read)).await.ok()?.ok()
            });
            for part in join_all(requests).await.into_iter().flatten() {
                sum.counts.add(&part.counts);
                part.partitions.iter().for_each(|partition| _ = uncounted.remove(partition));
            }
        }
        ItemCounts { is_complete: uncounted.is_empty(), ..sum }
    }

    async fn count_here(&self, read: ReadCounts) -> PartialCounts {
        let table = TableSchema::stored_id(&read.table).unwrap_or_default();
        let logs = read.partitions.iter().map(|&partition| LogId { partition, table });
        let ranges = logs.map(|log| (log, Bytes::new())).collect();
        let entries = Drained::Ranges { ranges, may_lag: false };
        let requests = self.shards.iter().map(async |shard| {
            if read.awaits_logs {
                shard.drain.send(DrainLogs { entries: entries.clone(), patience: DRAIN_PATIENCE }).await.ok()?;
            }
            shard.read.send(read.clone()).await.ok()?.ok()
        });
        let mut sum = PartialCounts::default();
        for part in join_all(requests).await.into_iter().flatten() {
            sum.counts.add(&part.counts);
            sum.partitions.extend(part.partitions);
        }
        sum
    }
}

/// Returns the replicas that can be asked, with this node first and sick peers last.
fn replicas(view: &View, partition: PartitionId, n: usize) -> Vec<&NodeId> {
    let do_peers_count = view.feature_level >= FeatureLevel::BATCHED_READS;
    let mut replicas: Vec<&NodeId> = view.topology.rings(partition).reading.primaries(partition, n).collect();
    replicas.retain(|node| **node == view.local || (do_peers_count && view.reachable.contains(*node)));
    replicas.sort_by_key(|node| (**node != view.local, view.avoids(node)));
    replicas
}

impl Actor for ItemCounter {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Self::Context) {
        ctx.set_mailbox_capacity(0);
        ctx.spawn(self.clone().keep_recounting().into_actor(self));
    }
}

impl Handler<CountItems> for ItemCounter {
    type Result = ResponseFuture<Result<ItemCounts, AdminError>>;

    fn handle(&mut self, count: CountItems, _: &mut Self::Context) -> Self::Result {
        let counter = self.clone();
        Box::pin(async move { Ok(counter.count(count).await) })
    }
}

impl Handler<Together<ReadCounts>> for ItemCounter {
    type Result = ();

    fn handle(&mut self, Together { requests, answers }: Together<ReadCounts>, _: &mut Self::Context) {
        for (at, read) in requests.into_iter().enumerate() {
            let (counter, reply) = (self.clone(), answers.to(at));
            spawn_boxed(async move { reply.give(Ok(counter.count_here(read).await)) });
        }
    }
}

impl Handler<LinksChanged<Peer>> for ItemCounter {
    type Result = ();

    fn handle(&mut self, LinksChanged(peers): LinksChanged<Peer>, _: &mut Self::Context) {
        self.peers = Rc::new(peers);
    }
}
