//! Reads the sizes of partitions from the census of this node, and from that of other replicas.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use actix::Recipient;
use futures_util::future::join_all;
use slipring_dynamo::census::Count;
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::ring::PartitionId;
use slipring_messages::cluster::View;
use slipring_messages::progress::{PartitionSize, ReadSizes};
use slipring_messages::together::Together;
use tokio::time::timeout;

use super::fetches::sources;
use crate::coordinator::coordination::ask;

/// How long a peer has to answer. It reads only its memory.
pub(super) const PEER_PATIENCE: Duration = Duration::from_secs(1);

pub(crate) async fn own_sizes(shards: &[Recipient<ReadSizes>], partitions: Vec<PartitionId>) -> Vec<PartitionSize> {
    let read = ReadSizes { partitions };
    let replies = join_all(shards.iter().map(|shard| shard.send(read.clone()))).await;
    // A stopped shard is left out, because the process is ending.
    replies.into_iter().filter_map(|reply| reply.ok()?.ok()).flatten().collect()
}

/// Returns the sizes that complete replicas report. Each peer gets one request for all its
/// partitions, and a further one only if another replica could not answer.
pub(super) async fn source_sizes<'a>(
    view: &View,
    link_to: impl Fn(&NodeId) -> Option<&'a Recipient<Together<ReadSizes>>>,
    partitions: &BTreeSet<PartitionId>,
) -> BTreeMap<PartitionId, Count> {
    let widest = view.widest();
    let mut sizes = BTreeMap::new();
    for attempt in 0..widest {
        let mut shares: BTreeMap<&NodeId, Vec<PartitionId>> = BTreeMap::new();
        for &partition in partitions.iter().filter(|partition| !sizes.contains_key(*partition)) {
            let mut sources = sources(view, partition, widest);
            sources.retain(|source| view.reachable.contains(*source));
            sources.sort_by_key(|source| view.avoids(source));
            if let Some(source) = sources.get(attempt) {
                shares.entry(source).or_default().push(partition);
            }
        }
        let requests = shares.into_iter().map(async |(source, partitions)| {
            timeout(PEER_PATIENCE, ask(link_to(source), ReadSizes { partitions })).await.ok()?.ok()
        });
        let reported = join_all(requests).await.into_iter().flatten().flatten();
        sizes.extend(reported.filter(|size| size.is_complete).map(|size| (size.partition, size.count)));
    }
    sizes
}
