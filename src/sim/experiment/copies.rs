//! What the disks of a cluster hold of a key, and when they agree.

use std::time::Duration;

use slipring_actors::node::hint_key;
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::record_key::RecordKey;
use slipring_dynamo::versions::siblings::Siblings;
use slipring_messages::replica::StoredRecord;
use slipring_storage::{MemoryStorage, Space, Storage as _};
use slipring_util::calendar::millis;
use tokio::time::{Instant, sleep};

use super::known_key::KnownKey;
use super::value;
use crate::world::cluster::Cluster;

/// Hints and logs are delivered within this time. Whatever differs then needs anti-entropy.
pub(super) const AGREEMENT_MAX: Duration = Duration::from_secs(30);

/// What became of the writes after the last request and the last fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize)]
pub struct Convergence {
    /// The time until all replicas held the same. `None` if they still differed at the end.
    pub agreed_after_ms: Option<u64>,
    /// Acknowledged writes that no replica and no hint accounts for.
    pub lost_writes: usize,
}

/// The disks of all nodes, which can be read whether or not their nodes run.
#[derive(Clone)]
pub(super) struct Disks(Vec<(NodeId, MemoryStorage)>);

impl Disks {
    pub(super) fn of(cluster: &Cluster) -> Self {
        Self((0..cluster.count()).map(|at| (cluster.roster().name(at), cluster.disk(at).storage.clone())).collect())
    }

    pub(super) fn record(&self, at: usize, key: &RecordKey) -> Siblings {
        self.read(at, Space::Records, key.as_bytes()).unwrap_or_default()
    }

    pub(super) fn hint(&self, at: usize, target: usize, key: &RecordKey) -> Option<Siblings> {
        self.read(at, Space::Hints, &hint_key(&self.0[target].0, key))
    }

    fn read(&self, at: usize, space: Space, key: &[u8]) -> Option<Siblings> {
        StoredRecord::from_bytes(&self.0[at].1.get(space, key).ok()??).map(|stored| stored.siblings)
    }

    /// Waits until the replicas of every key agree and lack no write, or for [`AGREEMENT_MAX`].
    pub(super) async fn converge(&self, keys: &[KnownKey]) -> Convergence {
        let (began, mut agreed_after_ms) = (Instant::now(), 0);
        for key in keys {
            // Replicas that agree may all lack a write which is still in a hint or in a log.
            let mut agrees_since_ms = None;
            while began.elapsed() < AGREEMENT_MAX {
                agrees_since_ms = self.agree(key).then(|| agrees_since_ms.unwrap_or(millis(began.elapsed())));
                if agrees_since_ms.is_some() && self.lost(key) == 0 && self.hints(key).next().is_none() {
                    break;
                }
                sleep(Duration::from_millis(1).max(began.elapsed() / 100)).await;
            }
            agreed_after_ms = agreed_after_ms.max(agrees_since_ms.unwrap_or(0));
        }
        Convergence {
            agreed_after_ms: keys.iter().all(|key| self.agree(key)).then_some(agreed_after_ms),
            lost_writes: keys.iter().map(|key| self.lost(key)).sum(),
        }
    }

    fn records<'a>(&'a self, key: &'a KnownKey) -> impl Iterator<Item = Siblings> + 'a {
        key.primaries.iter().map(|at| self.record(*at, &key.record))
    }

    fn hints<'a>(&'a self, key: &'a KnownKey) -> impl Iterator<Item = Siblings> + 'a {
        let places = (0..self.0.len()).flat_map(|at| key.primaries.iter().map(move |target| (at, *target)));
        places.filter_map(|(at, target)| self.hint(at, target, &key.record))
    }

    fn agree(&self, key: &KnownKey) -> bool {
        let records: Vec<Siblings> = self.records(key).collect();
        records.windows(2).all(|pair| pair[0].versions() == pair[1].versions())
    }

    fn lost(&self, key: &KnownKey) -> usize {
        let copies = self.records(key).chain(self.hints(key));
        key.ledger.borrow().lost(&copies.flat_map(|copy| value::writes(copy.versions())).collect::<Vec<_>>())
    }
}
