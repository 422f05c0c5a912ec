//! Owns this node's view of the cluster: the members, the owners of partitions, and which nodes are
//! reachable.
//!
//! `FailureDetector` reports the state of each peer, and `MetadataLog` the members, owners, tables
//! and settings. Subscribers such as the coordinators and hinted handoff receive each new view. It
//! decides nothing about requests or about which nodes are up. The view is rebuilt at every start.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use actix::{Actor, Addr, Context, Handler};
use slipring_dynamo::failure_detection::standing::Standing;
use slipring_dynamo::failure_detection::swim::PeerState;
use slipring_dynamo::node_id::NodeId;
use slipring_messages::admin::{AdminError, DescribeNodes, DescribeRing, NodeRow, RingDescription};
use slipring_messages::cluster::{LeftCluster, MemberAddress, MemberMoved, ReadView, Subscribe, View};
use slipring_messages::detection::{DiagnosisChanged, StandingChanged};
use slipring_messages::metadata::MetadataChanged;
use tracing::{info, warn};

use crate::cluster::{Cluster, receives};

/// The actor that owns and publishes the view.
pub(crate) struct RingManager {
    cluster: Cluster,
    view: Arc<View>,
    /// The state of each peer. A peer without an entry has not been heard from yet.
    standings: BTreeMap<NodeId, Standing>,
    /// Members that have connected with a different address than the metadata has.
    moved: BTreeMap<NodeId, String>,
}

receives! { RingManager:
    Subscribe,
    ReadView,
    StandingChanged,
    DiagnosisChanged,
    MemberMoved,
    DescribeNodes => each(),
    DescribeRing => each(),
}

/// Returns the actor, for the metadata log to follow.
pub(crate) fn start(cluster: &Cluster) -> Addr<RingManager> {
    cluster.start(RingManager::new(cluster))
}

impl RingManager {
    /// All peers are unreachable until the failure detector reports otherwise.
    fn new(cluster: &Cluster) -> Self {
        Self { cluster: cluster.clone(), view: cluster.view(), standings: BTreeMap::new(), moved: BTreeMap::new() }
    }

    /// Sends a new view to the subscribers, and forgets the nodes that are not members in it.
    fn publish(&mut self, mut view: View) {
        let members: BTreeSet<&NodeId> = view.members.iter().map(|known| &known.member.id).collect();
        self.standings.retain(|node, _| members.contains(node));
        view.reachable.retain(|node| members.contains(node) || *node == view.local);
        for MemberAddress { member, .. } in self.view.members.iter().filter(|old| !members.contains(&old.member.id)) {
            self.cluster.metrics().forget_peer(&member.id);
        }
        for MemberAddress { member, .. } in view.members.iter().filter(|known| !self.view.is_member(&known.member.id)) {
            self.cluster.metrics().peer_up(&member.id, view.reachable.contains(&member.id));
        }
        self.view = Arc::new(view);
        self.cluster.publish(Arc::clone(&self.view));
    }

    fn set_reachable(&mut self, node: &NodeId, reachable: bool) {
        let mut view = View::clone(&self.view);
        if reachable {
            view.reachable.insert(node.clone());
        } else {
            view.reachable.remove(node);
        }
        info!(peer = %node, reachable, of_members = view.reachable.len(), "the reachability of a peer has changed");
        self.publish(view);
        // Set the gauge last, so that a request made after reading it sees the new view.
        self.cluster.metrics().peer_up(node, reachable);
    }

    /// Returns the status label of a member that is up.
    fn stage(&self, node: &NodeId) -> &'static str {
        let topology = &self.view.topology;
        match (topology.ring().member(node), topology.transition()) {
            (None, _) => "leaving",
            (Some(_), Some(moving)) if moving.from().member(node).is_none() => "joining",
            (Some(_), _) => PeerState::Up.label(),
        }
    }

    fn row(&self, known: &MemberAddress) -> NodeRow {
        let ring = self.view.ring();
        let partitions = ring.owned_by(&known.member.id).count();
        let this_node = known.member.id == self.view.local;
        let standing = self.standings.get(&known.member.id).copied().unwrap_or(Standing::UNKNOWN);
        let state = if this_node { PeerState::Up } else { standing.state };
        NodeRow {
            name: known.member.id.clone(),
            address: known.address.clone(),
            state: if state == PeerState::Up { self.stage(&known.member.id) } else { state.label() }.to_owned(),
            zone: known.member.zone.clone(),
            weight: known.member.weight,
            partitions: u32::try_from(partitions).unwrap_or(u32::MAX),
            share_percent: 100.0 * partitions as f64 / f64::from(ring.partitions()),
            this_node,
            reachable: this_node || standing.reachable,
        }
    }
}

impl Actor for RingManager {
    type Context = Context<Self>;

    fn started(&mut self, _: &mut Self::Context) {
        for known in self.view.members.iter() {
            self.cluster.metrics().peer_up(&known.member.id, self.view.reachable.contains(&known.member.id));
        }
    }
}

impl Handler<Subscribe> for RingManager {
    type Result = ();

    fn handle(&mut self, Subscribe(subscriber): Subscribe, _: &mut Self::Context) {
        self.cluster.subscribe(subscriber);
    }
}

impl Handler<StandingChanged> for RingManager {
    type Result = ();

    fn handle(&mut self, StandingChanged { node, standing }: StandingChanged, _: &mut Self::Context) {
        // Ignore a late report about a node that has left.
        if !self.view.is_member(&node) {
            return;
        }
        self.standings.insert(node.clone(), standing);
        if standing.reachable != self.view.reachable.contains(&node) {
            self.set_reachable(&node, standing.reachable);
        }
    }
}

impl Handler<DiagnosisChanged> for RingManager {
    type Result = ();

    fn handle(&mut self, DiagnosisChanged(diagnosis): DiagnosisChanged, _: &mut Self::Context) {
        self.publish(View { diagnosis: Arc::new(diagnosis), ..View::clone(&self.view) });
    }
}

impl Handler<MetadataChanged> for RingManager {
    type Result = ();

    fn handle(&mut self, MetadataChanged(metadata): MetadataChanged, _: &mut Self::Context) {
        self.moved.retain(|node, address| {
            metadata.members().get(node).is_some_and(|agreed| agreed.known.address != *address)
        });
        let mut members = metadata.addresses();
        for known in &mut members {
            if let Some(address) = self.moved.get(&known.member.id) {
                known.address.clone_from(address);
            }
        }
        let same_tables =
            *metadata.tables() == self.view.tables && metadata.vector_indexes == *self.view.vector_indexes;
        let same_members = members == *self.view.members;
        let topology = metadata.topology();
        self.cluster.metrics().ring.knows(topology.epoch());
        let feature_level = metadata.feature_level();
        let same_level = feature_level == self.view.feature_level;
        let same_settings = *metadata.settings() == *self.view.settings && *metadata.backups() == *self.view.backups;
        let same_epoch = topology.epoch() == self.view.topology.epoch();
        let same_purges = *metadata.purges() == *self.view.purges;
        if same_tables && same_members && same_level && same_settings && same_epoch && same_purges {
            return;
        }
        if !same_tables {
            info!(epoch = metadata.revision(), tables = metadata.tables().len(), "the tables have changed");
        }
        if !same_members {
            info!(epoch = metadata.revision(), members = members.len(), "the members have changed");
        }
        if !metadata.members().contains_key(&self.view.local) {
            self.cluster.context().left.do_send(LeftCluster);
        }
        self.publish(View {
            tables: metadata.tables().clone(),
            vector_indexes: Arc::new(metadata.vector_indexes.clone()),
            dropped_tables: Arc::new(metadata.dropped_tables().clone()),
            shard_places: Arc::new(metadata.shard_places().clone()),
            settings: Arc::new(metadata.settings().clone()),
            backups: Arc::new(metadata.backups().clone()),
            purges: Arc::new(metadata.purges().clone()),
            first_table_of_level_7: metadata.first_table_of_level_7,
            members: Arc::new(members),
            feature_level,
            topology: Arc::clone(topology),
            ..View::clone(&self.view)
        });
    }
}

/// Uses a member's new address before the metadata has it, because otherwise too few members might
/// be connected to agree on the change.
impl Handler<MemberMoved> for RingManager {
    type Result = ();

    fn handle(&mut self, MemberMoved(moved): MemberMoved, _: &mut Self::Context) {
        let mut members = self.view.members.to_vec();
        let Some(known) = members.iter_mut().find(|known| known.member.id == moved.member.id) else { return };
        if known.address == moved.address {
            return;
        }
        warn!(node = %moved.member.id, before = known.address, now = moved.address, "a member's address has changed");
        known.address.clone_from(&moved.address);
        self.moved.insert(moved.member.id, moved.address);
        self.publish(View { members: Arc::new(members), ..View::clone(&self.view) });
    }
}

impl Handler<ReadView> for RingManager {
    type Result = Arc<View>;

    fn handle(&mut self, _: ReadView, _: &mut Self::Context) -> Self::Result {
        Arc::clone(&self.view)
    }
}

impl Handler<DescribeNodes> for RingManager {
    type Result = Result<Vec<NodeRow>, AdminError>;

    fn handle(&mut self, _: DescribeNodes, _: &mut Self::Context) -> Self::Result {
        Ok(self.view.members.iter().map(|known| self.row(known)).collect())
    }
}

impl Handler<DescribeRing> for RingManager {
    type Result = Result<RingDescription, AdminError>;

    fn handle(&mut self, _: DescribeRing, _: &mut Self::Context) -> Self::Result {
        let ring = self.view.ring();
        let owners = ring.partition_ids().map(|partition| ring.owner(partition).clone()).collect();
        Ok(RingDescription { epoch: self.view.topology.epoch(), owners, balance: ring.balance() })
    }
}

#[cfg(test)]
mod tests {
    use slipring_dynamo::ring::Member;

    use super::*;

    fn node(name: &str) -> NodeId {
        NodeId::new(name).unwrap()
    }

    fn members(names: &[&str]) -> Vec<MemberAddress> {
        let member = |name: &&str| Member { id: node(name), zone: None, weight: 1 };
        names.iter().map(|name| MemberAddress { member: member(name), address: format!("{name}:1") }).collect()
    }

    fn rows(manager: &mut RingManager) -> Vec<(String, bool)> {
        let rows = manager.handle(DescribeNodes, &mut Context::new()).unwrap();
        rows.into_iter().map(|row| (row.name.to_string(), row.reachable)).collect()
    }

    #[actix::test]
    async fn a_former_member_is_forgotten_and_a_new_one_starts_unreachable() {
        let view = View { reachable: [node("a")].into(), ..View::of_members(&["a", "b"], 2) };
        let cluster = Cluster::for_tests(view);
        let mut manager = RingManager::new(&cluster);
        let up = Standing { state: PeerState::Up, reachable: true };
        let said = |manager: &mut RingManager, name: &str| {
            manager.handle(StandingChanged { node: node(name), standing: up }, &mut Context::new());
        };
        said(&mut manager, "b");
        let row = |name: &str, reachable| (name.to_owned(), reachable);
        assert_eq!(rows(&mut manager), [row("a", true), row("b", true)]);

        let change = |manager: &mut RingManager, names: &[&str]| {
            manager.publish(View { members: Arc::new(members(names)), ..View::clone(&manager.view) });
        };
        change(&mut manager, &["a", "c"]);
        said(&mut manager, "b");
        assert_eq!(rows(&mut manager), [row("a", true), row("c", false)]);
        assert_eq!(manager.view.reachable, [node("a")].into());
        let text = cluster.metrics().render();
        assert!(!text.contains("peer_up{peer=\"b\"}") && text.contains("peer_up{peer=\"c\"} 0"), "{text}");

        change(&mut manager, &["a", "b", "c"]);
        assert_eq!(rows(&mut manager), [row("a", true), row("b", false), row("c", false)]);
        said(&mut manager, "c");
        assert_eq!(rows(&mut manager), [row("a", true), row("b", false), row("c", true)]);
    }
}
