//! Membership, reachability and ownership. These messages flow from `Peer` to `RingManager`, and
//! from there to all other actors.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use actix::Message;
use serde::{Deserialize, Serialize};
use slipring_dynamo::feature_level::FeatureLevel;
use slipring_dynamo::health::Diagnosis;
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::purge::Purges;
use slipring_dynamo::replicas::copies::{Quorum, Quorums};
use slipring_dynamo::ring::topology::{Topology, Transition};
use slipring_dynamo::ring::{PartitionId, Ring, RingError};
use slipring_dynamo::streams::places::ShardPlaces;
use slipring_item::capacity::BilledTable;
use slipring_item::{
    IndexId, IndexKeyRules, Stream, TableBinding, TableDefinition, TableId, TableName, TableSchema, TransactionTables,
    VectorIndexes,
};
use slipring_metadata::{
    BackupState, ClusterSettings, Definitions, DroppedTables, Enrolled, Metadata, Setting, Tables,
};
use thiserror::Error;
use uuid::Uuid;

use super::client::TableRefusal;

pub use slipring_metadata::MemberAddress;

/// The wall clock, in ms since the Unix epoch. It is injected so that a simulation can skew it.
pub type WallClock = Arc<dyn Fn() -> u64 + Send + Sync>;

/// The identity of a cluster, which is fixed when the cluster is founded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterIdentity {
    /// Drawn at random by the founder.
    pub uuid: Uuid,
    /// The configured name.
    pub name: String,
}

/// A founded cluster: its identity, its members and the shape of its ring. Each member keeps it in
/// its data directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FoundedCluster {
    pub identity: ClusterIdentity,
    /// The members, by name.
    pub members: Vec<MemberAddress>,
    /// Q, the number of partitions.
    pub partitions: u32,
    /// The owner of each partition, as an index into `members`.
    pub owners: Vec<u16>,
    /// Each founding member's id in the metadata log, which is the id of its data directory at the
    /// founding.
    pub log_ids: BTreeMap<NodeId, u64>,
    /// Set for a node that joined later, to the metadata at the time of the join.
    pub joined: Option<Box<Metadata>>,
    /// This node is a member that has lost its disk. It serves no reads of a partition until it has
    /// fetched that partition from the other replicas.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub replaces_lost_disk: bool,
}

impl FoundedCluster {
    /// Returns the members at the time of the join, or else the founding members.
    pub fn present(&self) -> Vec<MemberAddress> {
        self.joined.as_ref().map_or_else(|| self.members.clone(), |joined| joined.addresses())
    }

    /// Returns the initial metadata for a member that knows nothing newer.
    ///
    /// # Errors
    ///
    /// [`RingError`] if the stored members and owners do not form a valid ring.
    pub fn metadata(&self, quorum: Quorum) -> Result<Metadata, RingError> {
        if let Some(joined) = &self.joined {
            return Ok(Metadata::clone(joined));
        }
        let members = self.members.iter().map(|known| known.member.clone()).collect();
        let ring = Ring::new(1, quorum.n(), members, self.owners.clone())?;
        let log_id = |node: &NodeId| self.log_ids.get(node).copied().unwrap_or_default();
        let enrolled = |known: &MemberAddress| Enrolled { known: known.clone(), log_id: log_id(&known.member.id) };
        Ok(Metadata::founded(self.members.iter().map(enrolled).collect(), ring, quorum))
    }
}

/// An immutable snapshot of the cluster state that a coordinator needs for a request. It is
/// replaced as a whole on any change.
#[derive(Clone, Debug)]
pub struct View {
    /// This node.
    pub local: NodeId,
    /// The owners of the partitions, and the move in progress.
    pub topology: Arc<Topology>,
    /// All members of the cluster, sorted by name, including those that own no partitions.
    pub members: Arc<Vec<MemberAddress>>,
    /// The cluster's N, R and W, which tables may override.
    pub quorum: Quorum,
    /// Whether fallbacks may stand in.
    pub sloppy: bool,
    /// What all members understand. They understand the floor even while this is lower.
    pub feature_level: FeatureLevel,
    /// The nodes that can be reached now, this one included.
    pub reachable: BTreeSet<NodeId>,
    /// The tables, in the order of their names. They include the hidden ones, and the dropped ones
    /// that still drain.
    pub tables: Tables,
    pub dropped_tables: Arc<DroppedTables>,
    pub vector_indexes: Arc<VectorIndexes>,
    pub shard_places: Arc<ShardPlaces>,
    pub settings: Arc<ClusterSettings>,
    pub backups: Arc<BackupState>,
    pub purges: Arc<Purges>,
    /// The tables with lower ids were created below `FeatureLevel::SAFE_DEFAULTS`.
    pub first_table_of_level_7: TableId,
    /// The sick nodes and links.
    pub diagnosis: Arc<Diagnosis>,
}

impl View {
    /// The newest ring.
    pub fn ring(&self) -> &Ring {
        self.topology.ring()
    }

    /// The greatest number of replicas that any table has.
    pub fn widest(&self) -> usize {
        let before = self.topology.transition().map_or(1, Transition::widest);
        self.tables
            .iter()
            .filter_map(|table| table.n)
            .map(usize::from)
            .chain([self.quorum.n(), before])
            .max()
            .unwrap_or(1)
    }

    /// Returns all nodes that must hold the partition for any table. These are the nodes that serve
    /// reads and, during a move, also those that take writes.
    pub fn holders(&self, partition: PartitionId) -> Vec<&NodeId> {
        self.topology.holders(partition, self.widest())
    }

    /// Returns the partition that stores a shard of a stream.
    pub fn partition_of_shard(&self, stream: TableId, shard: u16) -> PartitionId {
        self.shard_places.of(stream, shard).partition(self.ring())
    }

    /// Whether a parallel scan divides the global indexes of a table by a hash of their partition
    /// keys, and not by the ring's partitions. The answer never changes while the table exists,
    /// because a scan whose segments changed would miss some items and repeat others.
    pub fn hashes_index_segments(&self, table: TableId) -> bool {
        self.feature_level >= FeatureLevel::SAFE_DEFAULTS && table >= self.first_table_of_level_7
    }

    /// Returns what holds for one of [`Setting::RETENTIONS`]: the value that an operator has set,
    /// or else the greatest of all members. `own` is that of this node's configuration.
    pub fn retention(&self, setting: &Setting, own: u64) -> u64 {
        self.settings.get_or(setting, self.longest(setting, own))
    }

    /// Like [`retention`](Self::retention), without what an operator has set.
    pub fn longest(&self, setting: &Setting, own: u64) -> u64 {
        // Earlier versions declare nothing, whatever their values are.
        let peers = if self.feature_level >= FeatureLevel::SAFE_DEFAULTS { &self.members[..] } else { &[] };
        let peers = peers.iter().map(|known| &known.member.id).filter(|node| **node != self.local);
        self.settings.longest(setting, own, peers)
    }

    /// Returns the names of the members, in order.
    pub fn member_ids(&self) -> impl Iterator<Item = &NodeId> + Clone {
        self.members.iter().map(|known| &known.member.id)
    }

    /// Returns whether `node` belongs to the cluster.
    pub fn is_member(&self, node: &NodeId) -> bool {
        self.members.binary_search_by(|known| known.member.id.cmp(node)).is_ok()
    }

    fn recorded_zone(&self, node: &NodeId) -> Option<&str> {
        let at = self.members.binary_search_by(|known| known.member.id.cmp(node)).ok()?;
        self.members[at].member.zone.as_deref()
    }

    /// Whether this node has a zone, and `node` is in it.
    pub fn is_in_own_zone(&self, node: &NodeId) -> bool {
        self.recorded_zone(&self.local).is_some_and(|own| self.recorded_zone(node) == Some(own))
    }

    /// Whether this node has a zone, and `node` is outside it.
    pub fn is_in_other_zone(&self, node: &NodeId) -> bool {
        self.recorded_zone(&self.local).is_some_and(|own| self.recorded_zone(node) != Some(own))
    }

    /// Whether this node polls all logs, so that its eventually consistent reads avoid other zones.
    pub fn keeps_reads_in_zone(&self) -> bool {
        let Some(own) = self.recorded_zone(&self.local) else { return false };
        self.members.iter().any(|known| known.member.zone.as_deref() != Some(own))
    }

    /// Whether work should go to `node` only if no other node can do it, because that node or the
    /// link to it is sick. It may be this node.
    pub fn avoids(&self, node: &NodeId) -> bool {
        self.diagnosis.avoids(&self.local, node)
    }

    /// Whether `node` is this node, or a reachable one that it does not avoid.
    pub fn is_prompt(&self, node: &NodeId) -> bool {
        *node == self.local || (self.reachable.contains(node) && !self.avoids(node))
    }

    /// Returns the members that can pass a message on to `target`, those with a healthy way first.
    pub fn relays_to(&self, target: &NodeId) -> Vec<&NodeId> {
        let mut relays: Vec<_> = self.reachable.iter().filter(|node| **node != self.local && *node != target).collect();
        relays.sort_by_key(|relay| (self.avoids(relay), self.diagnosis.avoids(relay, target)));
        relays
    }

    /// Returns a member with a healthy way to `target`, if this node's own link to it is sick.
    pub fn detour_to(&self, target: &NodeId) -> Option<&NodeId> {
        if !self.avoids(target) {
            return None;
        }
        let best = self.relays_to(target).first().copied();
        best.filter(|relay| !self.avoids(relay) && !self.diagnosis.avoids(relay, target))
    }

    /// Whether this node reaches more than half of the members, itself included.
    pub fn reaches_a_majority(&self) -> bool {
        2 * self.reachable.len() > self.members.len()
    }

    /// Whether the members that are reachable and not sick are a majority.
    pub fn has_healthy_majority(&self) -> bool {
        let healthy = self.reachable.iter().filter(|node| !self.diagnosis.is_sick(node));
        healthy.count() > self.members.len() / 2
    }

    /// The table with this name, unless it stores a stream or is dropped.
    pub fn table(&self, name: &str) -> Option<&TableSchema> {
        self.any_table(name).filter(|table| table.stream().is_none() && !self.dropped_tables.contains(table.id))
    }

    /// Returns the tables that clients see.
    pub fn listed_tables(&self) -> impl Iterator<Item = &TableSchema> {
        self.tables.iter().filter(|table| !table.is_hidden() && !self.dropped_tables.contains(table.id))
    }

    pub fn definition(&self, table: &TableSchema) -> TableDefinition {
        TableDefinition { schema: table.clone(), vector_indexes: self.vector_indexes.of(table.id).to_vec() }
    }

    pub fn definitions(&self) -> Definitions<'_> {
        Definitions { tables: &self.tables, vector_indexes: &self.vector_indexes, dropped: &self.dropped_tables }
    }

    pub fn billed<'a>(&'a self, schema: &'a TableSchema) -> BilledTable<'a> {
        BilledTable { schema, vector_indexes: self.vector_indexes.of(schema.id) }
    }

    /// Returns what all indexes of a table require of its items.
    pub fn index_rules(&self, table: &TableSchema) -> IndexKeyRules {
        table.index_key_rules().with_vector_indexes(self.vector_indexes.of(table.id))
    }

    /// Returns the name and the id of each index of a table, of whatever kind.
    pub fn indexes_of<'a>(&'a self, table: &'a TableSchema) -> impl Iterator<Item = (&'a str, IndexId)> {
        let ordered = table.settings.local_indexes.iter().chain(&table.settings.global_indexes);
        let ordered = ordered.filter_map(|index| Some((index.name.as_str(), table.index_keys(index)?.id())));
        ordered.chain(self.vector_indexes.of(table.id).iter().map(|index| (index.name.as_str(), index.layout().id())))
    }

    pub fn transaction_tables(&self) -> TransactionTables<'_> {
        self.tables.of_transactions()
    }

    /// Returns the sequencer of a table's partition. `None` stands for a table with the default N.
    pub fn sequencer(&self, partition: PartitionId, table: Option<&TableSchema>) -> Option<&NodeId> {
        self.topology.sequencer(partition, self.declared(table).n())
    }

    pub fn table_with_id(&self, id: TableId) -> Option<&TableSchema> {
        self.tables.iter().find(|known| known.id == id)
    }

    /// Returns the stream with this id, and the table that stores it.
    pub fn stream(&self, id: TableId) -> Option<(&TableSchema, &Stream)> {
        let table = self.any_table(TableName::of_stream(id.0).as_str())?;
        Some((table, table.stream()?))
    }

    /// Returns the streams of a table with their ids, the oldest first.
    pub fn streams_of(&self, table: TableId) -> Vec<(TableId, Stream)> {
        self.streams_where(|stream| stream.table == table.0)
    }

    /// Returns the table whose changes a stream shows. Of a dropped one, only its name and its keys
    /// are known.
    pub fn source_of(&self, stream: &Stream) -> Option<&TableSchema> {
        let id = TableId(stream.table);
        self.dropped_tables.get(id).map(|dropped| &dropped.schema).or_else(|| self.table_with_id(id))
    }

    /// Returns the streams of the table with this name and of its dropped namesakes, the oldest
    /// first.
    pub fn streams_named(&self, name: &str) -> Vec<(TableId, Stream)> {
        let dropped = self.dropped_tables.iter().map(|dropped| &dropped.schema);
        let namesakes = dropped.filter(|table| table.name.as_str() == name).chain(self.table(name));
        let tables: BTreeSet<u32> = namesakes.map(|table| table.id.0).collect();
        self.streams_where(|stream| tables.contains(&stream.table))
    }

    fn streams_where(&self, is_wanted: impl Fn(&Stream) -> bool) -> Vec<(TableId, Stream)> {
        let wanted = TableSchema::streams_among(&self.tables).filter(|(_, stream)| is_wanted(stream));
        let mut streams: Vec<_> = wanted.map(|(stored, stream)| (stored.id, *stream)).collect();
        streams.sort_unstable_by_key(|(id, _)| *id);
        streams
    }

    /// Returns the dropped table that keeps this name until its streams have all its changes.
    pub fn draining_table(&self, name: &str) -> Option<&TableSchema> {
        self.any_table(name).filter(|table| self.dropped_tables.contains(table.id))
    }

    fn any_table(&self, name: &str) -> Option<&TableSchema> {
        self.tables
            .named(name)
            .or_else(|| Some(TableSchema::transactions()).filter(|table| table.name.as_str() == name))
    }

    /// Returns the table that serves a request. `asked` is a table name or a [`TableBinding`]. A
    /// table that is being restored serves only the task that restores it, and one that stores a
    /// stream or drains is served only by its binding.
    pub fn served_table(&self, asked: &str) -> Result<&TableSchema, TableRefusal> {
        let (table, binding) = match self.table(asked) {
            Some(table) if !table.settings.later.is_restoring => return Ok(table),
            Some(table) => (Some(table), None),
            None => {
                let binding = TableBinding::parse(asked);
                let bound = |binding: &TableBinding| {
                    self.any_table(binding.name.as_str()).filter(|table| table.id == binding.id)
                };
                (binding.as_ref().and_then(bound), binding)
            }
        };
        match table {
            Some(table) if binding.is_some_and(|binding| binding.holds_for(table)) => Ok(table),
            Some(table) if table.settings.later.is_restoring => Err(TableRefusal::Restoring(table.name.to_string())),
            _ => Err(TableRefusal::Missing(asked.to_owned())),
        }
    }

    /// The table whose items are stored under this name.
    pub fn stored_table(&self, storage_name: &str) -> Option<&TableSchema> {
        let known = self.any_table(TableSchema::shown_name(storage_name));
        known.filter(|table| TableSchema::stored_id(storage_name) == Some(table.id))
    }

    /// Returns a table's N, R and W, adjusted to the size of the cluster. `None` gives the
    /// cluster's defaults.
    pub fn quorum_for(&self, known: Option<&TableSchema>) -> Quorum {
        self.declared(known).in_cluster_of(self.ring().owners())
    }

    /// Returns the quorums under the old and the new ring, for a request with an optional R and W
    /// of its own. While the table's N is changing, an explicit R is raised for the old replicas so
    /// that it overlaps every write to them.
    pub fn quorums(&self, storage_name: &str, r: Option<u8>, w: Option<u8>) -> Quorums {
        let known = self.stored_table(storage_name);
        let now = self.declared(known).wanting(r, w);
        let resized =
            self.topology.transition().zip(known).and_then(|(moving, table)| moving.resized().get(&table.id.0));
        let before = resized.and_then(|&[n, r, w]| Quorum::new(n, r, w).ok());
        let before = before.map(|before| before.wanting(r.map(|r| r.max(before.meeting())), w));
        Quorums { before: before.unwrap_or(now), now }
    }

    /// Returns the table's N, R and W, with the cluster's defaults for those that it does not set.
    pub fn declared(&self, known: Option<&TableSchema>) -> Quorum {
        let own = known.map(|table| {
            let [n, r, w] = table.quorum_numbers(self.quorum.numbers());
            Quorum::new(n, r, w)
        });
        own.and_then(Result::ok).unwrap_or(self.quorum)
    }

    /// Whether any table is a leader table.
    pub fn has_leader_tables(&self) -> bool {
        self.tables.iter().any(TableSchema::has_leader)
    }
}

/// The view has changed.
#[derive(Clone, Debug, Message)]
#[rtype(result = "()")]
pub struct ViewChanged(pub Arc<View>);

/// A link to a peer is ready.
#[derive(Clone, Debug, Message)]
#[rtype(result = "()")]
pub struct PeerUp {
    pub node: NodeId,
    /// The worker that owns the link.
    pub worker: usize,
}

/// A link to a peer is lost.
#[derive(Clone, Debug, Message)]
#[rtype(result = "()")]
pub struct PeerDown {
    pub node: NodeId,
    /// The worker that owned the link.
    pub worker: usize,
    /// Whether one of the two nodes has closed the link on purpose.
    pub is_planned: bool,
}

/// Subscribes a recipient to the view. It gets the current view at once, and every later one.
#[derive(Message)]
#[rtype(result = "()")]
pub struct Subscribe(pub actix::Recipient<ViewChanged>);

/// A member has connected with its own disk, but from an address other than the one in the
/// metadata. It is reachable at the new address from now on.
#[derive(Clone, Debug, Message)]
#[rtype(result = "()")]
pub struct MemberMoved(pub MemberAddress);

/// This node has left the cluster, so its process has nothing more to do.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "()")]
pub struct LeftCluster;

/// The node at this address has refused this one as a stranger, or this one has refused it.
#[derive(Clone, Debug, Message)]
#[rtype(result = "()")]
pub struct SettleDoubt {
    pub address: String,
}

/// This node must stop serving at once, because its cluster would lack the writes that it takes.
#[derive(Clone, Debug, PartialEq, Eq, Error, Message, Serialize, Deserialize)]
#[rtype(result = "()")]
pub enum Expelled {
    #[error(
        "this node is no longer a member: `{said_by}` says that it was replaced or removed while it was offline. \
         To join it again, start it with an empty node.data_dir and with cluster.seeds"
    )]
    Removed { said_by: NodeId },
    #[error(
        "this node belongs to a second cluster: `{said_by}` at {address} belongs to another one, which knows \
         this node's name and address as those of a member. That happens when a member starts with an empty disk and \
         without cluster.seeds. To join the other cluster, move node.data_dir away, and start with \
         cluster.seeds = [\"{address}\"]. The writes that this node has taken meanwhile stay in the moved directory"
    )]
    SecondCluster { said_by: NodeId, address: String },
    #[error(
        "two clusters have the same members: `{said_by}` at {address} belongs to the other one, and this node reaches \
         no majority of its own. Stop the nodes of the cluster that you give up, and move their data directories \
         away. If its volumes were missing at a start, that is the cluster whose `tables` lacks your tables"
    )]
    TwoClusters { said_by: NodeId, address: String },
}

impl Expelled {
    /// Whether the verdict holds for later starts, at which the other node may be away.
    pub fn is_final(&self) -> bool {
        !matches!(self, Self::TwoClusters { .. })
    }
}

/// Notifies the other end of each connection that this process is about to exit. The reply comes
/// once these connections have closed.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "()")]
pub struct TakeLeave {
    /// `true` closes the connections of other nodes. `false` closes those of clients and admins,
    /// and stops accepting new connections.
    pub of_peers: bool,
}

/// Requests the current view.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "Arc<View>")]
pub struct ReadView;

impl View {
    /// For tests: the first member's view of a settled ring with `n` replicas and majorities as
    /// quorums. All members are reachable, and only the built-in table exists.
    pub fn of_members(names: &[&str], n: u8) -> Self {
        use slipring_dynamo::ring::{Member, claim::claim};

        let member = |name: &&str| Member { id: NodeId::new(name).expect("a valid name"), zone: None, weight: 1 };
        let members: Vec<Member> = names.iter().map(member).collect();
        let address = |member: &Member| MemberAddress { member: member.clone(), address: format!("{}:1", member.id) };
        Self {
            local: members[0].id.clone(),
            topology: Arc::new(Topology::settled(claim(None, &members, 8, n.into()).expect("enough members"))),
            members: Arc::new(members.iter().map(address).collect()),
            quorum: Quorum::new(n, n / 2 + 1, n / 2 + 1).expect("a valid N"),
            sloppy: true,
            feature_level: FeatureLevel::FLOOR,
            reachable: members.iter().map(|member| member.id.clone()).collect(),
            tables: vec![TableSchema::kv()].into(),
            vector_indexes: Arc::default(),
            shard_places: Arc::default(),
            dropped_tables: Arc::default(),
            settings: Arc::default(),
            backups: Arc::default(),
            purges: Arc::default(),
            first_table_of_level_7: TableId::default(),
            diagnosis: Arc::default(),
        }
    }
}
