//! The route map: which nodes store a key, and their addresses.
//!
//! ```text
//!   DescribeNodes ── names, addresses, zones ──┐
//!   DescribeRing  ── epoch, owners ────────────┼──▶ RouteMap
//!   ListTables    ── key attributes ───────────┘
//!
//!   table and key ──▶ partition ──▶ walk: owner, next, ...
//! ```
//!
//! The walk is the one that the nodes use ([`Ring::walk`]). Its first N nodes are the primaries for
//! any N, and the rest are fallbacks. A map is immutable, and one of an older epoch never replaces
//! a newer one.

use std::collections::{BTreeMap, BTreeSet};

use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::ring::{Member, PartitionId, Ring, RingError};
use slipring_item::{Item, Key, TableSchema};
use slipring_messages::admin::{NodeRow, RingDescription};
use thiserror::Error;

/// A node's replies about its cluster.
#[derive(Clone, Debug, PartialEq)]
pub struct Description {
    /// The members, with their addresses.
    pub nodes: Vec<NodeRow>,
    /// The owner of each partition.
    pub ring: RingDescription,
    /// The schemas of all tables.
    pub tables: Vec<TableSchema>,
}

/// Maps each key to the nodes that store it.
#[derive(Clone, Debug, PartialEq)]
pub struct RouteMap {
    ring: Ring,
    /// The bridge address of each member.
    addresses: BTreeMap<NodeId, String>,
    tables: BTreeMap<String, TableSchema>,
    /// The sick nodes that the cluster has shed.
    pub(super) shed: BTreeSet<NodeId>,
    /// The leader of each partition. It is empty unless the cluster has a home.
    pub(super) leaders: Vec<Option<NodeId>>,
}

/// Why a node's replies do not form a route map. Nothing was changed, so fetch them again.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum RouteMapError {
    /// The ring changed between the two answers.
    #[error("the ring names the owner {owner}, who is not among the members")]
    UnknownOwner {
        /// The owner that is not a member.
        owner: NodeId,
    },
    /// The members and owners do not form a valid ring.
    #[error(transparent)]
    Ring(#[from] RingError),
}

impl RouteMap {
    /// Builds the map from one node's replies.
    ///
    /// # Errors
    ///
    /// Fails if the members and the ring are inconsistent.
    pub fn of(description: Description) -> Result<Self, RouteMapError> {
        let Description { mut nodes, ring, tables } = description;
        nodes.sort_by(|a, b| a.name.cmp(&b.name));
        let member = |row: &NodeRow| Member { id: row.name.clone(), zone: row.zone.clone(), weight: row.weight };
        let members: Vec<Member> = nodes.iter().map(member).collect();
        let place = |owner: &NodeId| {
            let at = members.binary_search_by(|member| member.id.cmp(owner)).ok();
            // An index beyond 16 bits belongs to a cluster that `Ring::new` refuses.
            at.and_then(|at| u16::try_from(at).ok()).ok_or_else(|| RouteMapError::UnknownOwner { owner: owner.clone() })
        };
        let owners = ring.owners.iter().map(place).collect::<Result<Vec<u16>, _>>()?;
        Ok(Self {
            // The order of a walk is the same for every N, and only the order matters here.
            ring: Ring::new(ring.epoch, 1, members, owners)?,
            addresses: nodes.into_iter().map(|row| (row.name, row.address)).collect(),
            tables: tables.into_iter().map(|table| (table.name.to_string(), table)).collect(),
            shed: BTreeSet::new(),
            leaders: Vec::new(),
        })
    }

    /// The epoch of the ring.
    pub fn epoch(&self) -> u64 {
        self.ring.epoch()
    }

    /// The members and their bridge addresses, by name.
    pub fn addresses(&self) -> &BTreeMap<NodeId, String> {
        &self.addresses
    }

    /// Whether this map may take the place of `other`.
    pub fn supersedes(&self, other: &Self) -> bool {
        self.epoch() >= other.epoch()
    }

    /// Returns the partition of a key encoded by `Key::to_bytes`, or `None` for invalid bytes.
    pub fn partition_of_key(&self, key: &[u8]) -> Option<PartitionId> {
        let key = Key::from_bytes(key).ok()?;
        Some(self.ring.partition_of(&key.partition_bytes()))
    }

    /// Returns the partition of an item encoded by `Item::to_bytes`. Returns `None` if the table is
    /// unknown or the item has no valid key for it.
    pub fn partition_of_item(&self, table: &str, item: &[u8]) -> Option<PartitionId> {
        let key = self.tables.get(table)?.key_of(&Item::from_bytes(item).ok()?).ok()?;
        Some(self.ring.partition_of(&key.partition_bytes()))
    }

    /// Every owner once, in the order in which a request for the partition should go to them.
    pub fn walk(&self, partition: PartitionId) -> impl ExactSizeIterator<Item = &NodeId> + Clone + use<'_> {
        self.ring.walk(partition)
    }

    /// Like [`walk`](Self::walk), but with a known leader first and the shed nodes last.
    pub(super) fn healthy_first(&self, partition: PartitionId) -> impl Iterator<Item = &NodeId> {
        let leader = self.leaders.get(partition.0 as usize).and_then(Option::as_ref);
        let others = self.walk(partition).filter(move |node| Some(*node) != leader);
        let all = leader.into_iter().chain(others);
        let healthy = all.clone().filter(|node| !self.shed.contains(*node));
        healthy.chain(all.filter(|node| self.shed.contains(*node)))
    }

    /// The node that a request for the partition should go to.
    pub fn owner(&self, partition: PartitionId) -> &NodeId {
        self.ring.owner(partition)
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use proptest::prelude::*;
    use slipring_dynamo::node_id::NodeId;
    use slipring_dynamo::record_key::RecordKey;
    use slipring_dynamo::ring::{Member, Ring, RingError};
    use slipring_item::{AttributeValue, Item, Key, KeyValue, TableSchema};
    use slipring_messages::admin::{NodeRow, RingDescription};

    use super::{Description, RouteMap, RouteMapError};

    /// The ring as a node has it, for the N of its cluster.
    fn any_ring() -> impl Strategy<Value = Ring> {
        (1..9_usize, 0..7_u32, 1..5_usize, any::<u64>()).prop_flat_map(|(count, bits, n, epoch)| {
            let owners = prop::collection::vec(0..count as u16, 1_usize << bits);
            let zones = prop::collection::vec(prop::option::of(0..3_u8), count);
            (owners, zones).prop_map(move |(owners, zones)| {
                let member = |(number, zone): (usize, &Option<u8>)| Member {
                    id: NodeId::new(&format!("n{number}")).unwrap(),
                    zone: zone.map(|zone| format!("z{zone}")),
                    weight: 1,
                };
                Ring::new(epoch, n, zones.iter().enumerate().map(member).collect(), owners).unwrap()
            })
        })
    }

    fn row(member: &Member) -> NodeRow {
        NodeRow {
            name: member.id.clone(),
            address: format!("{}.example:7400", member.id),
            state: "up".to_owned(),
            zone: member.zone.clone(),
            weight: member.weight,
            partitions: 0,
            share_percent: 0.0,
            this_node: false,
            reachable: true,
        }
    }

    /// What a node with this ring answers, with the members in some order.
    fn description(ring: &Ring, turn: usize) -> Description {
        let mut nodes: Vec<NodeRow> = ring.members().iter().map(row).collect();
        let by = turn % nodes.len();
        nodes.rotate_left(by);
        let owners = ring.partition_ids().map(|partition| ring.owner(partition).clone()).collect();
        let ring = RingDescription { epoch: ring.epoch(), owners, balance: 1.0 };
        Description { nodes, ring, tables: vec![TableSchema::kv()] }
    }

    fn item(key: &str) -> Item {
        [("key".to_owned(), AttributeValue::S(key.to_owned())), ("v".to_owned(), AttributeValue::Bool(true))]
            .into_iter()
            .collect()
    }

    proptest! {
        #[test]
        fn a_known_leader_is_asked_first_unless_it_is_shed(ring in any_ring()) {
            let partition = ring.partition_ids().next().unwrap();
            let mut map = RouteMap::of(description(&ring, 0)).unwrap();
            let mut expected: Vec<&NodeId> = ring.walk(partition).collect();
            expected.rotate_right(1);
            map.leaders = vec![Some(expected[0].clone())];
            prop_assert!(map.healthy_first(partition).eq(expected.iter().copied()));
            map.shed.insert(expected[0].clone());
            prop_assert!(map.healthy_first(partition).eq(ring.walk(partition)));
        }

        /// The client must place keys as the nodes do, or every request would silently take an
        /// extra hop.
        #[test]
        fn a_key_is_placed_and_walked_as_its_nodes_do(ring in any_ring(), turn in 0..9_usize, key in "\\PC{1,20}") {
            let map = RouteMap::of(description(&ring, turn)).unwrap();
            let whole = Key { partition: KeyValue::S(key.clone()), sort: None };
            // As the coordinator does it.
            let record = RecordKey::placed("kv", 0, |bytes| whole.append_to(bytes), |bytes| ring.partition_of(bytes));
            let partition = map.partition_of_key(&whole.to_bytes()).unwrap();
            prop_assert_eq!(partition, record.partition());
            prop_assert_eq!(map.partition_of_item("kv", &item(&key).to_bytes()), Some(partition));
            prop_assert_eq!(map.walk(partition).collect::<Vec<_>>(), ring.walk(partition).collect::<Vec<_>>());
            prop_assert_eq!(map.owner(partition), ring.primaries(partition, ring.n()).next().unwrap());
            prop_assert_eq!(map.epoch(), ring.epoch());
        }

        #[test]
        fn the_sort_key_does_not_place(ring in any_ring(), key in "[a-z]{1,9}", sort in "[a-z]{1,9}") {
            let map = RouteMap::of(description(&ring, 0)).unwrap();
            let with = |sort: Option<&String>| {
                let (partition, sort) = (KeyValue::S(key.clone()), sort.map(|sort| KeyValue::S(sort.clone())));
                map.partition_of_key(&Key { partition, sort }.to_bytes())
            };
            prop_assert_eq!(with(Some(&sort)), with(None));
        }

        #[test]
        fn every_member_has_its_address(ring in any_ring(), turn in 0..9_usize) {
            let map = RouteMap::of(description(&ring, turn)).unwrap();
            let expected: Vec<(NodeId, String)> =
                ring.members().iter().map(|member| (member.id.clone(), format!("{}.example:7400", member.id))).collect();
            prop_assert_eq!(map.addresses().clone().into_iter().collect::<Vec<_>>(), expected);
        }

        #[test]
        fn an_older_map_never_replaces_a_newer_one(ring in any_ring(), one in any::<u64>(), other in any::<u64>()) {
            let of_epoch = |epoch| {
                let mut description = description(&ring, 0);
                description.ring.epoch = epoch;
                RouteMap::of(description).unwrap()
            };
            prop_assert_eq!(of_epoch(one).supersedes(&of_epoch(other)), one >= other);
        }
    }

    fn three() -> Description {
        let member = |name: &str| Member { id: NodeId::new(name).unwrap(), zone: None, weight: 1 };
        description(&Ring::new(1, 3, ["a", "b", "c"].map(member).to_vec(), vec![0, 1, 2, 0]).unwrap(), 0)
    }

    #[test]
    fn answers_that_straddle_a_change_are_no_map() {
        let mut description = three();
        description.nodes.pop();
        let owner = NodeId::new("c").unwrap();
        assert_eq!(RouteMap::of(description), Err(RouteMapError::UnknownOwner { owner }));
        let mut description = three();
        description.ring.owners.pop();
        assert_matches!(RouteMap::of(description), Err(RouteMapError::Ring(RingError::Partitions { .. })));
        let mut description = three();
        description.nodes.extend(description.nodes.clone());
        assert_matches!(RouteMap::of(description), Err(RouteMapError::Ring(RingError::MemberOrder { .. })));
    }

    #[test]
    fn an_unknown_table_or_invalid_key_has_no_partition() {
        let map = RouteMap::of(three()).unwrap();
        assert_eq!(map.partition_of_item("unknown", &item("k").to_bytes()), None);
        assert_eq!(map.partition_of_item("kv", b"not an item"), None);
        assert_eq!(map.partition_of_item("kv", &Item::new().to_bytes()), None);
        assert_eq!(map.partition_of_key(b"\xffnot a key"), None);
    }
}
