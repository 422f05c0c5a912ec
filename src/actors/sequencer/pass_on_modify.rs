//! Forwards a change to the sequencer of its key's partition.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use actix::Recipient;
use tokio::time::{Instant, sleep, timeout_at};

use crate::actors::coordinator::coordination::ask;
use crate::actors::views::Views;
use crate::dynamo::node_id::NodeId;
use crate::dynamo::record_key::RecordKey;
use crate::dynamo::ring::PartitionId;
use crate::item::{Key, Mode, TableSchema};
use crate::messages::LinkError;
use crate::messages::client::PutError;
use crate::messages::cluster::View;
use crate::messages::metadata::HeardOfRing;
use crate::messages::modify::{Modified, Modify, ModifyError, SequenceModify};
use crate::messages::replica::StaleEpoch;
use crate::messages::together::Together;

/// The pause before retrying a node that was unreachable or that sees another node as the
/// sequencer. Views differ only briefly.
const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// How the sequencers of the cluster are reached.
#[derive(Clone, Default)]
pub(crate) struct Sequencers {
    /// This node's sequencers, one per shard.
    pub(crate) here: Vec<Recipient<Together<SequenceModify>>>,
    pub(crate) peers: BTreeMap<NodeId, Recipient<Together<SequenceModify>>>,
    /// Notified of rings newer than this node's. `None` until this node's worker runs.
    pub(crate) rings: Option<Recipient<HeardOfRing>>,
}

/// What one change needs to find its sequencer.
pub(crate) struct SequencerPaths {
    pub(crate) views: Views,
    pub(crate) sequencers: Rc<Sequencers>,
    pub(crate) overdue_at: Instant,
}

/// Sends a change to its sequencer until there is a final answer. It retries only if the change was
/// certainly not applied. `NoSuchTable` always means that this node does not know the table.
pub(crate) async fn pass_on(paths: SequencerPaths, modify: Modify) -> Result<Modified, ModifyError> {
    let mut misses = 0;
    loop {
        let view = paths.views.now();
        let key = record_key(&view, &modify)?;
        if awaits_a_sequencer(&view, table(&view, &modify)?, key.partition()) && Instant::now() < paths.overdue_at {
            sleep(RETRY_PAUSE).await;
            continue;
        }
        let first = sequencer(&view, &modify, &key)?;
        let sequence = SequenceModify {
            epoch: view.topology.epoch(),
            partition: key.partition(),
            forwarded: false,
            modify: modify.clone(),
        };
        let answer = paths.ask(&view, next_hop(&view, first, misses), sequence).await;
        misses += usize::from(answer == Err(ModifyError::Link(LinkError::Unreachable)));
        let refused = match answer {
            Err(ModifyError::Stale(stale)) => {
                paths.catch_up(stale).await;
                ModifyError::Stale(stale)
            }
            Err(
                again @ (ModifyError::NotFirst
                | ModifyError::Link(LinkError::Unreachable | LinkError::Overloaded(_))
                | ModifyError::Write(PutError::RingMoved)),
            ) => {
                sleep(RETRY_PAUSE).await;
                again
            }
            // This node knows the table. Either the sequencer has not heard of it yet, or this node
            // will soon hear that it is dropped.
            Err(ModifyError::NoSuchTable { .. }) => {
                sleep(RETRY_PAUSE).await;
                ModifyError::NotFirst
            }
            done => return done,
        };
        if Instant::now() >= paths.overdue_at {
            return Err(refused);
        }
    }
}

/// Whether all replicas are sidelined although one runs, as after a restart of the whole cluster.
/// That one soon returns as the sequencer.
fn awaits_a_sequencer(view: &View, table: &TableSchema, partition: PartitionId) -> bool {
    let is_replica = |node| view.topology.holds(node, partition, view.declared(Some(table)).n());
    view.sequencer(partition, Some(table)).is_none() && view.reachable.iter().any(is_replica)
}

/// Returns the node to ask after this many attempts have not reached the sequencer. Every second
/// attempt goes through another member, which may have the link that this node lacks.
pub(crate) fn next_hop(view: &View, sequencer: NodeId, misses: usize) -> NodeId {
    if misses.is_multiple_of(2) {
        return sequencer;
    }
    let relays = view.reachable.iter().filter(|node| **node != view.local && **node != sequencer);
    relays.cycle().nth(misses / 2).cloned().unwrap_or(sequencer)
}

/// Forwards a change to `first`, without retries. Used when the sender takes this node for the
/// sequencer, but this node sees `first` in that role.
pub(crate) async fn pass_on_once(
    paths: &SequencerPaths,
    first: NodeId,
    epoch: u64,
    modify: Modify,
) -> Result<Modified, ModifyError> {
    let view = paths.views.now();
    let key = record_key(&view, &modify)?;
    let partition = key.partition();
    paths.ask(&view, first, SequenceModify { epoch, partition, forwarded: true, modify }).await
}

impl SequencerPaths {
    async fn ask(&self, view: &View, first: NodeId, sequence: SequenceModify) -> Result<Modified, ModifyError> {
        let Sequencers { here, peers, .. } = &*self.sequencers;
        let recipient = match first == view.local {
            true if here.is_empty() => None,
            true => here.get(sequence.partition.shard_of(here.len())),
            false => peers.get(&first),
        };
        let late = Err(ModifyError::Link(LinkError::TimedOut));
        timeout_at(self.overdue_at, ask(recipient, sequence)).await.unwrap_or(late)
    }

    async fn catch_up(&self, StaleEpoch { epoch }: StaleEpoch) {
        if let Some(rings) = &self.sequencers.rings {
            rings.do_send(HeardOfRing { epoch });
        }
        // A timeout needs no handling, because the caller checks the deadline next.
        let _ = timeout_at(self.overdue_at, self.views.of_epoch(epoch)).await;
    }
}

/// Validates a change's table and key, and returns the key of its record.
pub(crate) fn record_key(view: &View, modify: &Modify) -> Result<RecordKey, ModifyError> {
    let table = table(view, modify)?;
    if table.mode() == Mode::Siblings {
        return Err(ModifyError::KeepsSiblings { table: modify.table.clone() });
    }
    let invalid = |reason: String| ModifyError::InvalidKey { reason };
    let key = Key::from_bytes(&modify.key).map_err(|error| invalid(error.to_string()))?;
    table.check_key(&key).map_err(|error| invalid(error.to_string()))?;
    let partition = view.ring().partition_of(&key.partition_bytes());
    Ok(RecordKey::new(partition, &table.storage_name(), &modify.key))
}

/// Returns the sequencer of a key.
pub(crate) fn sequencer(view: &View, modify: &Modify, key: &RecordKey) -> Result<NodeId, ModifyError> {
    let node = view.sequencer(key.partition(), Some(table(view, modify)?));
    node.cloned().ok_or(ModifyError::Link(LinkError::Unreachable))
}

fn table<'a>(view: &'a View, modify: &Modify) -> Result<&'a TableSchema, ModifyError> {
    let by_binding = || view.served_table(&modify.table).ok();
    view.table(&modify.table)
        .or_else(by_binding)
        .ok_or_else(|| ModifyError::NoSuchTable { table: modify.table.clone() })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::next_hop;
    use crate::dynamo::node_id::NodeId;
    use crate::dynamo::replicas::copies::Quorum;
    use crate::dynamo::ring::Member;
    use crate::dynamo::ring::claim::claim;
    use crate::dynamo::ring::topology::Topology;
    use crate::messages::cluster::View;

    fn node(name: &str) -> NodeId {
        NodeId::new(name).unwrap()
    }

    /// Returns the nodes that `a` asks in six attempts to reach the sequencer `b`.
    fn hops(reachable: &[&str]) -> String {
        let members = ["a", "b", "c", "d"].map(|name| Member { id: node(name), zone: None, weight: 1 });
        let view = View {
            local: node("a"),
            topology: Arc::new(Topology::settled(claim(None, &members, 16, 3).unwrap())),
            members: Arc::default(),
            quorum: Quorum::new(3, 2, 2).unwrap(),
            sloppy: true,
            feature_level: Default::default(),
            vector_indexes: Default::default(),
            reachable: reachable.iter().copied().map(node).collect(),
            tables: Arc::default(),
        };
        (0..6).map(|misses| next_hop(&view, node("b"), misses).to_string()).collect()
    }

    #[test]
    fn every_second_attempt_goes_through_the_next_reachable_member() {
        assert_eq!(hops(&["a", "b", "c", "d"]), "bcbdbc");
        assert_eq!(hops(&["a", "d"]), "bdbdbd");
    }

    #[test]
    fn without_another_member_every_attempt_goes_to_the_sequencer() {
        assert_eq!(hops(&["a"]), "bbbbbb");
    }
}
