//! Anti-entropy's services for leader tables. It completes the records of a leader or of a
//! conversion, and copies the logs that this node has lost.

use std::collections::BTreeMap;
use std::sync::Arc;

use actix::Recipient;
use futures_util::future::{join, join_all};
use slipring_dynamo::feature_level::FeatureLevel;
use slipring_dynamo::leaders::log::LogId;
use slipring_dynamo::leaders::voters::Voters;
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::pacing::Job;
use slipring_dynamo::record_key::RecordKey;
use slipring_dynamo::ring::PartitionId;
use slipring_messages::cluster::View;
use slipring_messages::leaders::{CopyLogs, FetchRecords, LogCopy, LogError, RestoreLog};
use slipring_messages::repair::{ReadRoot, RepairError};
use slipring_messages::together::Together;
use tracing::debug;

use super::ComparisonState;
use super::copy_records::Copier;
use crate::bridge::peer_register::PeerRegister;
use crate::coordinator::coordination::ask;

/// Where logs are copied from and to.
#[derive(Default)]
pub(super) struct LogSources {
    /// This node's shards, in order.
    pub(super) shards: Vec<Recipient<RestoreLog>>,
    pub(super) peers: BTreeMap<NodeId, Recipient<Together<CopyLogs>>>,
    /// Knows which peers run a version that has logs.
    pub(super) register: Arc<PeerRegister>,
}

/// Returns the sources whose records this node now has. Fetches run one at a time.
pub(super) async fn fetch_records(state: &ComparisonState, fetch: FetchRecords) -> Vec<NodeId> {
    let _one_at_a_time = state.fetching.lock().await;
    let mut fetched = Vec::new();
    for source in &fetch.sources {
        if fetch_from(state, source, &fetch).await {
            fetched.push(source.clone());
        }
    }
    fetched
}

async fn fetch_from(state: &ComparisonState, source: &NodeId, fetch: &FetchRecords) -> bool {
    let (partition, root) = (fetch.partition, ReadRoot { partition: fetch.partition });
    let is_due = state.works() && state.view.borrow().reachable.contains(source);
    let Some(peer) = state.peers.borrow().get(source).cloned().filter(|_| is_due) else { return false };
    match join(ask(Some(&state.shard(partition).root), root.clone()), ask(Some(&peer.root), root)).await {
        (Ok(ours), Ok(theirs)) if ours.trusted && theirs.trusted && ours.root == theirs.root => return true,
        (_, Ok(_) | Err(RepairError::Disabled)) => {}
        // Above all, an unfilled replica is no source.
        (_, Err(_)) => return false,
    }
    let storage_name = |id: &_| Some(state.view.borrow().table_with_id(*id)?.storage_name().into_owned());
    let Some(tables) = fetch.tables.iter().map(storage_name).collect() else { return false };
    let copier = Copier { state, job: Job::Refill, peer_id: source, peer: &peer, partition };
    let fetched = copier.fetch_tables(tables).await;
    fetched.inspect_err(|error| debug!(%source, %partition, %error, "records could not be fetched")).is_ok()
}

/// Fetches a record from its reachable replicas. Returns whether these and this node are a
/// majority.
///
/// This node refuses to read the record meanwhile, so it waits for a sick replica only if the
/// others are too few.
pub(super) async fn fetch_from_majority(state: &ComparisonState, key: &RecordKey) -> bool {
    let view = Arc::clone(&state.view.borrow());
    let voters = Voters::of(&view.topology, key.partition(), view.quorums(key.table(), None, None));
    let nodes = voters.nodes();
    let is_majority = |fetched: &[&NodeId]| voters.is_majority(|voter| fetched.contains(&&nodes[voter]));
    let mut sources: Vec<_> =
        nodes.iter().filter(|node| **node != view.local && view.reachable.contains(*node)).collect();
    sources.sort_by_key(|source| view.avoids(source));
    let mut fetched = vec![&view.local];
    for source in sources {
        if view.avoids(source) && is_majority(&fetched) {
            break;
        }
        let Some(peer) = state.peers.borrow().get(source).cloned() else { continue };
        let copier = Copier { state, job: Job::Refill, peer_id: source, peer: &peer, partition: key.partition() };
        if copier.fetch_record(key).await.is_ok() {
            fetched.push(source);
        }
    }
    is_majority(&fetched)
}

/// Replaces the lost logs of a partition with the most recent ones of the sources. Returns whether
/// this node may vote in them again.
///
/// All sources are needed, because any of them may be a leader that still counts a lost vote.
pub(super) async fn restore_logs(
    state: &ComparisonState,
    view: &View,
    partition: PartitionId,
    sources: Vec<&NodeId>,
) -> bool {
    if !sources.iter().all(|source| view.reachable.contains(*source)) {
        return false;
    }
    let mut best = BTreeMap::new();
    for source in sources {
        if let Err(error) = copy_logs(state, source, partition, &mut best).await {
            debug!(%source, %partition, %error, "logs could not be copied");
            return false;
        }
    }
    let shards = state.logs.borrow().shards.clone();
    let restore = |copy| shards[partition.shard_of(shards.len())].send(RestoreLog(copy));
    let restored = join_all(best.into_values().map(restore)).await;
    let has_same_replicas = state.view.borrow().topology.fence(partition) == view.topology.fence(partition);
    has_same_replicas && restored.iter().all(|restored| matches!(restored, Ok(Ok(()))))
}

/// Merges the source's logs into `best`.
async fn copy_logs(
    state: &ComparisonState,
    source: &NodeId,
    partition: PartitionId,
    best: &mut BTreeMap<LogId, LogCopy>,
) -> Result<(), LogError> {
    if state.logs.borrow().register.level_of(source) < Some(FeatureLevel::LEADER_TABLES) {
        return Ok(());
    }
    let (peer, mut after) = (state.logs.borrow().peers.get(source).cloned(), None);
    loop {
        let page = ask(peer.as_ref(), CopyLogs { epoch: state.epoch(), partition, after }).await?;
        let Some(last) = page.last() else { return Ok(()) };
        after = Some(last.log.table);
        for copy in page {
            let known = best.entry(copy.log).or_insert_with(|| copy.clone());
            known.promised = known.promised.max(copy.promised);
            if copy.tail.last() > known.tail.last() {
                known.tail = copy.tail;
            }
        }
    }
}
