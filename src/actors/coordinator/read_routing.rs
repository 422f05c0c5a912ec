//! Chooses the replicas that a coordinator's reads ask, and tracks their latency.
//!
//! This is not an actor: the coordinator shares it with its read tasks. The order comes from
//! [`ReplicaRanking`], or is random if so configured. The measurements are kept in memory only.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use rand::SeedableRng as _;
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use tokio::time::Instant;
use tracing::debug;

use crate::config::ReadOrder;
use crate::dynamo::node_id::NodeId;
use crate::dynamo::replicas::replica_ranking::{Ending, ReplicaRanking};
use crate::dynamo::ring::preference_list::Replica;
use crate::messages::cluster::View;
use crate::messages::replica::ReadReplicaError;
use crate::metrics::{Metrics, PeerRouting};

/// The routing state that a coordinator's reads share.
pub struct ReadRouting {
    reads: ReadOrder,
    /// The ranking's times count from here.
    epoch: Instant,
    learned: RefCell<Learned>,
    metrics: Metrics,
}

struct Learned {
    ranking: ReplicaRanking,
    rng: StdRng,
    /// The metrics of each peer that has been asked.
    peers: BTreeMap<NodeId, PeerRouting>,
}

impl ReadRouting {
    /// Starts without any measurements.
    pub fn new(reads: ReadOrder, seed: u64, metrics: Metrics) -> Self {
        let learned =
            Learned { ranking: ReplicaRanking::default(), rng: StdRng::seed_from_u64(seed), peers: BTreeMap::new() };
        Self { reads, epoch: Instant::now(), learned: RefCell::new(learned), metrics }
    }

    fn now(&self) -> Duration {
        self.epoch.elapsed()
    }

    /// Sorts remote replicas into the order in which they are asked. The first `needed` are asked
    /// at once, and the rest are for hedges and retries.
    pub(crate) fn arrange(&self, replicas: &mut [Replica], needed: usize) {
        if replicas.len() < 2 || needed == 0 {
            return;
        }
        let now = self.now();
        let Learned { ranking, rng, peers } = &mut *self.learned.borrow_mut();
        let nearest = replicas[0].node.clone();
        match self.reads {
            ReadOrder::Fastest => ranking.rank(replicas, needed, now, rng),
            ReadOrder::Random => replicas.shuffle(rng),
        }
        let counters = &self.metrics.routing;
        let first = if replicas[0].node == nearest { &counters.nearest_first } else { &counters.other_first };
        first.inc();
        let (asked, others) = replicas.split_at(needed.min(replicas.len()));
        let Some(last) = asked.last() else { return };
        let slower = others.iter().filter(|other| ranking.is_slower(&other.node, &last.node, now));
        for peer in slower.filter_map(|other| peers.get(&other.node)) {
            peer.passed_over.inc();
        }
    }

    /// Records that `count` reads are being sent to a peer.
    pub(crate) fn ask(self: &Rc<Self>, node: &NodeId, count: usize) -> PeerReads {
        let Learned { ranking, peers, .. } = &mut *self.learned.borrow_mut();
        peers.entry(node.clone()).or_insert_with(|| self.metrics.routing.of_peer(node));
        ranking.begin(node, count, self.now());
        let (routing, node) = (Rc::clone(self), node.clone());
        PeerReads { routing, node, count, since: Instant::now(), ending: Ending::Unheard }
    }

    fn end(&self, asked: &PeerReads) {
        let Learned { ranking, peers, .. } = &mut *self.learned.borrow_mut();
        let now = self.now();
        ranking.end(&asked.node, asked.count, asked.since.elapsed(), asked.ending, now);
        if let Some((peer, expected_s)) = peers.get(&asked.node).zip(ranking.expected_s(&asked.node, now)) {
            peer.expected_s.set(expected_s);
        }
    }

    /// Forgets the nodes that have left the cluster.
    pub(crate) fn view_changed(&self, view: &View) {
        let (Learned { ranking, peers, .. }, members) = (&mut *self.learned.borrow_mut(), view.topology.nodes());
        ranking.keep_members(|node| members.contains(node));
        peers.retain(|node, _| members.contains(node));
    }
}

/// Reads in flight to a peer. If dropped before the replies arrive, they count as unheard.
pub(crate) struct PeerReads {
    routing: Rc<ReadRouting>,
    node: NodeId,
    count: usize,
    since: Instant,
    ending: Ending,
}

impl PeerReads {
    /// Notes one of the replies.
    pub(crate) fn hear<T>(&mut self, outcome: &Result<T, ReadReplicaError>) {
        if let Some(error) = outcome.as_ref().err().filter(|error| is_failure(error)) {
            debug!(peer = %self.node, %error, "a peer did not answer a read, and counts as slow");
            self.ending = Ending::Failed;
        }
    }

    /// Ends the reads, once all replies have been heard.
    pub(crate) fn answered(mut self) {
        if self.ending != Ending::Failed {
            self.ending = Ending::Answered;
        }
    }
}

impl Drop for PeerReads {
    fn drop(&mut self) {
        self.routing.end(self);
    }
}

/// A damaged copy does not count against the peer. It says nothing about other keys, and the read
/// that finds it repairs it.
fn is_failure(error: &ReadReplicaError) -> bool {
    !matches!(error, ReadReplicaError::Corrupt)
}
