//! The metadata, and how a command changes it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use serde::{Deserialize, Deserializer};
use slipring_dynamo::feature_level::FeatureLevel;
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::purge::Purges;
use slipring_dynamo::replicas::copies::{Quorum, Quorums};
use slipring_dynamo::ring::topology::{CancelError, Level, Topology, Transition, with_shrinking};
use slipring_dynamo::ring::{PartitionId, Ring};
use slipring_dynamo::streams::places::ShardPlaces;
use slipring_item::vector::check_definitions;
use slipring_item::{
    Leadership, Mode, SettingChange, TableBinding, TableId, TableName, TableSchema, VectorIndex, VectorIndexes,
};

use super::backup_state::BackupState;
use super::command::{Alteration, Command, RingChange, StageReport, TableChange};
use super::command_error::{CommandError, TABLES_MAX};
use super::dropped_tables::DroppedTables;
use super::former_members::FormerMembers;
use super::live_tables::LiveTables;
use super::membership::{self, Enrolled, MemberAddress, Plan, StagedChange};
use super::settings::ClusterSettings;
use super::tables::Tables;

/// How many outcomes are kept to detect retries. It exceeds the number of proposals that occur
/// while a proposer retries.
const RECENT_MAX: usize = 256;

/// The revision of a newly founded cluster.
const FIRST_REVISION: u64 = 1;

/// The metadata as of some entry of the log. It is the same on every node.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Metadata {
    /// Counts the changes.
    #[serde(rename = "epoch")]
    pub(super) revision: u64,
    /// The default N, R and W. They also complete a table's own values for validation.
    pub(super) defaults: [u8; 3],
    pub(super) members: BTreeMap<NodeId, Enrolled>,
    #[serde(deserialize_with = "shared")]
    pub(super) topology: Arc<Topology>,
    /// Changes of the members that wait to be committed.
    pub(super) staged: Vec<StagedChange>,
    /// The revision in which a change was last staged.
    pub(super) staged_at: u64,
    /// They include the hidden tables of streams and transactions, and the dropped tables that
    /// still drain.
    pub(super) tables: Tables,
    /// The id of the next table. Ids are never reused.
    pub(super) next_table: u32,
    /// The outcomes of the latest proposals, by number, so that a retried proposal is applied once.
    pub(super) recent: VecDeque<(u64, Result<u64, CommandError>)>,
    #[serde(default)]
    pub(super) feature_level: FeatureLevel,
    #[serde(default)]
    pub vector_indexes: VectorIndexes,
    /// Empty below `FeatureLevel::CLUSTER_SETTINGS`.
    #[serde(default)]
    pub(super) settings: ClusterSettings,
    /// Empty below `FeatureLevel::PLACED_SHARDS`.
    #[serde(default)]
    pub(super) shard_places: ShardPlaces,
    /// Empty below `FeatureLevel::SAFE_DEFAULTS`.
    #[serde(default)]
    pub(super) former: FormerMembers,
    /// Empty below `FeatureLevel::SAFE_DEFAULTS`.
    #[serde(default)]
    pub(super) dropped_tables: DroppedTables,
    /// Empty below `FeatureLevel::SAFE_DEFAULTS`.
    #[serde(default)]
    pub(super) backups: BackupState,
    /// The tables with lower ids were created below `FeatureLevel::SAFE_DEFAULTS`.
    #[serde(default)]
    pub first_table_of_level_7: TableId,
    /// Empty below `FeatureLevel::SAFE_DEFAULTS`.
    #[serde(default)]
    pub(super) purges: Purges,
}

impl Metadata {
    /// Returns the metadata of a newly founded cluster, with only the built-in table. `quorum`
    /// holds the cluster's defaults.
    #[must_use]
    pub fn founded(members: Vec<Enrolled>, ring: Ring, quorum: Quorum) -> Self {
        let members = members.into_iter().map(|member| (member.known.member.id.clone(), member)).collect();
        let number = |count: usize| u8::try_from(count).unwrap_or(u8::MAX);
        let defaults = [number(quorum.n()), number(quorum.r()), number(quorum.w())];
        Self {
            revision: FIRST_REVISION,
            defaults,
            members,
            topology: Arc::new(Topology::settled(ring)),
            staged: Vec::new(),
            staged_at: 0,
            tables: vec![TableSchema::kv()].into(),
            next_table: TableId::BUILT_IN.0 + 1,
            recent: VecDeque::new(),
            feature_level: FeatureLevel::BASE,
            vector_indexes: VectorIndexes::default(),
            settings: ClusterSettings::default(),
            shard_places: ShardPlaces::default(),
            former: FormerMembers::default(),
            dropped_tables: DroppedTables::default(),
            backups: BackupState::default(),
            first_table_of_level_7: TableId::default(),
            purges: Purges::default(),
        }
    }

    /// Returns the N, R and W with which the cluster was founded.
    pub fn default_quorum(&self) -> [u8; 3] {
        self.defaults
    }

    /// Sets the level without a command, for a log that begins with this metadata.
    pub fn with_feature_level(mut self, level: FeatureLevel) -> Self {
        self.set_feature_level(level);
        self
    }

    fn set_feature_level(&mut self, level: FeatureLevel) {
        if self.feature_level < FeatureLevel::SAFE_DEFAULTS && level >= FeatureLevel::SAFE_DEFAULTS {
            self.first_table_of_level_7 = TableId(self.next_table);
        }
        self.feature_level = level;
    }

    /// Returns the recorded feature level. Versions before 0.4.0 record none.
    pub fn feature_level(&self) -> FeatureLevel {
        self.feature_level
    }

    pub fn settings(&self) -> &ClusterSettings {
        &self.settings
    }

    /// Returns the members, and the nodes that are staged to join.
    pub fn members_and_newcomers(&self) -> impl Iterator<Item = &NodeId> {
        let newcomers = self.staged.iter().filter_map(StagedChange::newcomer);
        self.members.keys().chain(newcomers.map(|newcomer| &newcomer.known.member.id))
    }

    /// Whether nothing has been decided since the cluster was founded.
    #[must_use]
    pub fn is_as_founded(&self) -> bool {
        self.revision == FIRST_REVISION && self.recent.is_empty()
    }

    /// Counts the changes so far, from 1.
    #[must_use]
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// Returns all tables, sorted by name.
    #[must_use]
    pub fn tables(&self) -> &Tables {
        &self.tables
    }

    /// Returns all members by name, including leaving ones that have not been dismissed yet.
    #[must_use]
    pub fn members(&self) -> &BTreeMap<NodeId, Enrolled> {
        &self.members
    }

    /// Returns the members without their ids in the log.
    #[must_use]
    pub fn addresses(&self) -> Vec<MemberAddress> {
        self.members.values().map(|member| member.known.clone()).collect()
    }

    /// Returns each member's id in the log.
    #[must_use]
    pub fn log_ids(&self) -> BTreeMap<NodeId, u64> {
        self.members.iter().map(|(node, member)| (node.clone(), member.log_id)).collect()
    }

    /// Returns the ring and the move in progress.
    #[must_use]
    pub fn topology(&self) -> &Arc<Topology> {
        &self.topology
    }

    /// The changes of the members that wait to be committed.
    #[must_use]
    pub fn staged(&self) -> &[StagedChange] {
        &self.staged
    }

    /// What a commit of the staged changes would do, and the command that does it.
    ///
    /// # Errors
    ///
    /// [`CommandError::NothingStaged`], [`CommandError::RingMoves`], [`CommandError::NoRing`].
    pub fn plan(&self) -> Result<(Plan, RingChange), CommandError> {
        self.check_can_commit()?;
        let plan = membership::plan(self.topology.ring(), &self.staged)?;
        let members = plan.ring.members();
        let place = |owner: &NodeId| members.iter().position(|member| member.id == *owner).unwrap_or_default();
        let owner = |partition| u16::try_from(place(plan.ring.owner(partition))).unwrap_or(u16::MAX);
        let owners = plan.ring.partition_ids().map(owner).collect();
        Ok((plan, RingChange::Commit { planned_at: self.staged_at, owners }))
    }

    /// Returns which table ids are in use.
    #[must_use]
    pub fn live_tables(&self) -> LiveTables {
        let ids = self.tables.iter().map(|table| table.id).filter(|id| *id != TableId::TRANSACTIONS).collect();
        LiveTables { ids, next: TableId(self.next_table) }
    }

    /// Applies a proposal and returns the revision from which it holds. A recent proposal with the
    /// same number is not applied again, and returns its first outcome. An error changes only the
    /// record of recent proposals.
    pub fn apply(&mut self, number: u64, command: &Command) -> Result<u64, CommandError> {
        if let Some((_, outcome)) = self.recent.iter().find(|(known, _)| *known == number) {
            return outcome.clone();
        }
        let before = self.counters();
        let outcome = self.change(command).map(|()| self.revision);
        debug_assert_eq!(self.counters().join(before), self.counters(), "no counter goes back");
        debug_assert!(self.revision > before.revision || self.counters() == before, "each change has a revision");
        debug_assert!(self.tables.iter().is_sorted_by(|one, next| one.name.as_str() < next.name.as_str()));
        self.recent.push_back((number, outcome.clone()));
        if self.recent.len() > RECENT_MAX {
            self.recent.pop_front();
        }
        outcome
    }

    fn change(&mut self, command: &Command) -> Result<(), CommandError> {
        let changed = match command {
            Command::Enrol { node, log_id } => self.enrol(node, *log_id)?,
            Command::RaiseFeatureLevel { level, members } => self.raise_feature_level(*level, members),
            Command::ChangeTables(change) => self.change_and_fence(change)?,
            Command::ChangeRing(change) => self.change_ring(change)?,
            Command::ChangeRingAt { change, now_ms } => self.change_ring_at(change, *now_ms)?,
            Command::RecoverDisks(recovery) => self.recover_disks(recovery),
            Command::AnnounceHome => Arc::make_mut(&mut self.topology).announce_home(),
            Command::SetHome { zones } => Arc::make_mut(&mut self.topology).set_home(zones),
            Command::ChangeSetting { name, value } => {
                self.check_level(FeatureLevel::CLUSTER_SETTINGS)?;
                self.settings.change(name, *value)
            }
            Command::RecordBackupSchedule { node, schedule } => self.record_backup_schedule(node, *schedule)?,
            Command::ChangePurge(change) => self.change_purge(change)?,
        };
        if changed {
            self.widen_transaction_table(None);
            self.tidy_backups();
            self.revision += 1;
            self.follow_with_purge();
        }
        Ok(())
    }

    pub(super) fn change_ring(&mut self, change: &RingChange) -> Result<bool, CommandError> {
        Ok(match change {
            RingChange::Dismiss { node } => self.dismiss(node)?,
            RingChange::Readdress { node, address } => self.readdress(node, address)?,
            RingChange::Stage(change) => self.stage(change)?,
            RingChange::Abort => !std::mem::take(&mut self.staged).is_empty(),
            RingChange::Commit { planned_at, owners } => self.commit(*planned_at, owners)?,
            RingChange::Sideline { node, sidelined } => {
                self.topology.ring().member(node).is_some() && self.sideline(node, *sidelined)
            }
            RingChange::SidelineAt { node, sidelined, epoch } => {
                self.topology.epoch() == *epoch && self.sideline(node, *sidelined)
            }
            RingChange::Resign { node, epoch } => {
                let can_spare = self.topology.can_spare(node, self.topology.ring().n());
                self.topology.epoch() == *epoch && can_spare && self.sideline(node, true)
            }
            RingChange::Substitute { substitutes, epoch } => {
                self.topology.epoch() == *epoch && Arc::make_mut(&mut self.topology).substitute(substitutes)
            }
            RingChange::Cancel { began } => self.cancel(*began)?,
            RingChange::DeclareLost { nodes } => self.declare_lost(nodes)?,
            RingChange::Arrived { node, ring_epoch, partitions } => self.arrived(node, *ring_epoch, partitions),
            RingChange::Release { ring_epoch, partitions } => self.release(*ring_epoch, partitions),
        })
    }

    /// Returns the metadata for a log that restarts after losing most of its voters, with `node`
    /// under its new id. The revision and the ring's epoch jump by `leap`, because some nodes may
    /// be using changes that only the lost voters knew.
    #[must_use]
    pub fn anew(&self, node: &NodeId, log_id: u64, leap: u64) -> Self {
        let mut anew = self.clone();
        anew.revision += leap;
        let mut topology = Topology::clone(&self.topology);
        topology.leap(leap);
        anew.topology = Arc::new(topology);
        if let Some(member) = anew.members.get_mut(node) {
            member.log_id = log_id;
        }
        anew
    }

    fn sideline(&mut self, node: &NodeId, sidelined: bool) -> bool {
        let mut topology = Topology::clone(&self.topology);
        let changed = topology.sideline_any(node, sidelined);
        if changed {
            self.set_topology(topology);
        }
        changed
    }

    fn raise_feature_level(&mut self, level: FeatureLevel, members: &[NodeId]) -> bool {
        let rises = level > self.feature_level && self.members_and_newcomers().all(|node| members.contains(node));
        if rises {
            self.set_feature_level(level);
        }
        rises
    }

    /// Refuses a change after which members below this level could not read a snapshot.
    pub fn check_level(&self, needed: FeatureLevel) -> Result<(), CommandError> {
        if self.feature_level < needed {
            return Err(CommandError::UpgradeNeeded { needed: needed.number(), present: self.feature_level.number() });
        }
        Ok(())
    }

    pub(super) fn enrol(&mut self, node: &NodeId, log_id: u64) -> Result<bool, CommandError> {
        let known = self.members.get_mut(node).ok_or_else(|| CommandError::NotAMember { node: node.clone() })?;
        Ok(std::mem::replace(&mut known.log_id, log_id) != log_id)
    }

    fn stage(&mut self, change: &StagedChange) -> Result<bool, CommandError> {
        if self.staged.contains(change) {
            return Ok(false);
        }
        // A later exchange replaces an earlier one.
        let others = |staged: &&StagedChange| !(staged.is_exchange() && change.is_exchange());
        if self.staged.iter().filter(others).any(|staged| staged.is_exchange() || change.is_exchange()) {
            return Err(CommandError::ExchangeAlone);
        }
        if let StagedChange::Exchange { owners, .. } = change {
            membership::exchanged(self.topology.ring(), owners)?;
        }
        if let Some(node) =
            change.nodes().into_iter().find(|node| self.staged.iter().any(|staged| staged.nodes().contains(node)))
        {
            return Err(CommandError::StagedAlready { node: node.clone() });
        }
        if let Some(newcomer) = change.newcomer() {
            self.check_newcomer(newcomer)?;
        }
        if let StagedChange::Leave { node }
        | StagedChange::Replace { dead: node, .. }
        | StagedChange::Remove { dead: node }
        | StagedChange::Reweigh { node, .. } = change
            && self.topology.ring().member(node).is_none()
        {
            return Err(CommandError::NotAMember { node: node.clone() });
        }
        let going: Vec<_> = self.staged.iter().chain([change]).filter(|staged| staged.goes().is_some()).collect();
        let are_all_dead = going.iter().all(|staged| staged.dead().is_some());
        if going.len() > 1 && !(are_all_dead && self.feature_level >= FeatureLevel::FAILURE_RECOVERY) {
            return Err(CommandError::OneGoes);
        }
        if matches!(change, StagedChange::Reweigh { weight: 0, .. }) {
            return Err(CommandError::NoWeight);
        }
        let staged: Vec<StagedChange> = self.staged.iter().filter(others).chain([change]).cloned().collect();
        let (ring, left) =
            (self.topology.ring(), membership::next_members(self.topology.ring().members(), &staged).len());
        // A dead member keeps no copy anyway.
        let fewest = if are_all_dead { 1 } else { ring.n().min(ring.members().len()) };
        if left < fewest {
            return Err(CommandError::TooFewMembers { members: left, n: ring.n() });
        }
        self.staged = staged;
        self.staged_at = self.revision + 1;
        Ok(true)
    }

    fn check_newcomer(&self, Enrolled { known, .. }: &Enrolled) -> Result<(), CommandError> {
        let node = &known.member.id;
        if self.members.contains_key(node) {
            return Err(CommandError::IsAMember { node: node.clone() });
        }
        if known.member.weight == 0 {
            return Err(CommandError::NoWeight);
        }
        let staged = self.staged.iter().filter_map(StagedChange::newcomer);
        if self.members.values().chain(staged).any(|other| other.known.address == known.address) {
            return Err(CommandError::AddressTaken { address: known.address.clone() });
        }
        Ok(())
    }

    fn check_settled(&self) -> Result<(), CommandError> {
        let moves = self.topology.transition().is_some() || self.members.keys().any(|node| self.is_leaving(node));
        if moves { Err(CommandError::RingMoves) } else { Ok(()) }
    }

    fn check_can_commit(&self) -> Result<(), CommandError> {
        self.check_settled()?;
        if self.staged.is_empty() { Err(CommandError::NothingStaged) } else { Ok(()) }
    }

    fn commit(&mut self, planned_at: u64, owners: &[u16]) -> Result<bool, CommandError> {
        self.check_can_commit()?;
        if planned_at != self.staged_at {
            return Err(CommandError::PlanIsOld);
        }
        let present = self.topology.ring();
        let members = membership::next_members(present.members(), &self.staged);
        let refused = |error: &dyn std::fmt::Display| CommandError::NoRing { reason: error.to_string() };
        let ring =
            Ring::new(present.epoch() + 1, present.n(), members, owners.to_vec()).map_err(|error| refused(&error))?;
        let mut topology = Topology::clone(&self.topology);
        let levels = self.levels().into_iter().map(Level::same).collect();
        let levels = with_shrinking(levels, present, &ring, self.feature_level);
        let lost = membership::lost(&self.staged);
        topology.begin_resizing(ring, levels, BTreeMap::new(), lost).map_err(|error| refused(&error))?;
        for newcomer in self.staged.iter().filter_map(StagedChange::newcomer) {
            self.members.insert(newcomer.known.member.id.clone(), newcomer.clone());
        }
        self.weigh(topology.ring());
        self.staged.clear();
        self.set_topology(topology);
        Ok(true)
    }

    /// Copies the members' weights from the ring.
    fn weigh(&mut self, ring: &Ring) {
        for member in ring.members() {
            if let Some(known) = self.members.get_mut(&member.id) {
                known.known.member = member.clone();
            }
        }
    }

    /// Cancels a move. A node that was to be replaced stays a member. A joining node ends up owning
    /// nothing, and leaves.
    fn cancel(&mut self, began: u64) -> Result<bool, CommandError> {
        let mut topology = Topology::clone(&self.topology);
        let refused = |reason: CancelError| CommandError::NotCancelled { began, reason: reason.to_string() };
        let resized: BTreeMap<u32, [u8; 3]> =
            topology.transition().map_or_else(BTreeMap::new, |it| it.resized().clone());
        let is_resized = |table: &TableSchema| resized.contains_key(&table.id.0);
        let now = self.tables.iter().filter(|table| is_resized(table));
        let now = now.map(|table| (table.id.0, self.numbers(table))).collect();
        topology.cancel(self.feature_level, began, now).map_err(refused)?;
        for table in self.tables.chosen_mut(is_resized) {
            if let Some(numbers) = resized.get(&table.id.0) {
                let own = |at: usize| Some(numbers[at]).filter(|number| *number != self.defaults[at]);
                table.n = own(0);
                if !table.has_leader() {
                    (table.r, table.w) = (own(1), own(2));
                }
            }
        }
        self.weigh(topology.ring());
        self.staged.clear();
        self.set_topology(topology);
        Ok(true)
    }

    /// Lets the running move do without these nodes. The caller raises the revision.
    pub fn declare_lost(&mut self, nodes: &BTreeSet<NodeId>) -> Result<bool, CommandError> {
        if let Some(node) = nodes.iter().find(|node| !self.members.contains_key(node)) {
            return Err(CommandError::NotAMember { node: node.clone() });
        }
        if self.topology.transition().is_none() {
            return Err(CommandError::NothingMoves);
        }
        Ok(Arc::make_mut(&mut self.topology).declare_lost(nodes))
    }

    fn arrived(&mut self, node: &NodeId, ring_epoch: u64, partitions: &[PartitionId]) -> bool {
        self.step_on(ring_epoch, |topology| topology.arrived(node, partitions))
    }

    fn release(&mut self, ring_epoch: u64, partitions: &[PartitionId]) -> bool {
        self.step_on(ring_epoch, |topology| topology.release(partitions))
    }

    /// Applies a step of the move. A report about an earlier ring changes nothing.
    fn step_on(&mut self, ring_epoch: u64, step: impl FnOnce(&mut Topology) -> bool) -> bool {
        if self.topology.ring().epoch() != ring_epoch {
            return false;
        }
        let mut topology = Topology::clone(&self.topology);
        let changed = step(&mut topology);
        if changed {
            self.set_topology(topology);
        }
        changed
    }

    /// Installs the topology, and removes lost nodes that own nothing once the move has finished. A
    /// leaving node is dismissed separately, after it has handed over its hints.
    fn set_topology(&mut self, topology: Topology) {
        if let (Some(moving), None) = (self.topology.transition(), topology.transition()) {
            let mut dead = moving.lost().clone();
            dead.retain(|node| topology.ring().member(node).is_none());
            for node in &dead {
                self.remove_member(node);
            }
        }
        self.topology = Arc::new(topology);
    }

    fn dismiss(&mut self, node: &NodeId) -> Result<bool, CommandError> {
        if self.topology.nodes().contains(node) {
            return Err(CommandError::StillOwns { node: node.clone() });
        }
        Ok(self.remove_member(node))
    }

    fn readdress(&mut self, node: &NodeId, address: &str) -> Result<bool, CommandError> {
        let staged = self.staged.iter().filter_map(StagedChange::newcomer);
        let mut others = self.members.values().chain(staged).filter(|other| other.known.member.id != *node);
        if others.any(|other| other.known.address == address) {
            return Err(CommandError::AddressTaken { address: address.to_owned() });
        }
        let known = self.members.get_mut(node).ok_or_else(|| CommandError::NotAMember { node: node.clone() })?;
        Ok(std::mem::replace(&mut known.known.address, address.to_owned()) != address)
    }

    /// Whether the member owns nothing any more, and is about to leave.
    #[must_use]
    pub fn is_leaving(&self, node: &NodeId) -> bool {
        self.members.contains_key(node) && !self.topology.nodes().contains(node)
    }

    /// The greatest number of replicas that any table has.
    #[must_use]
    pub fn widest(&self) -> usize {
        let before = self.topology.transition().map_or(1, Transition::widest);
        self.levels().into_iter().chain([before]).max().unwrap_or(1)
    }

    /// The numbers of replicas that tables have.
    fn levels(&self) -> Vec<usize> {
        let default = [usize::from(self.defaults[0])];
        self.tables.iter().filter_map(|table| table.n).map(usize::from).chain(default).collect()
    }

    pub(super) fn change_tables(&mut self, change: &TableChange) -> Result<bool, CommandError> {
        match change {
            TableChange::Create(schema) => self.create(schema),
            TableChange::Alter(alteration) => self.alter(alteration, false),
            TableChange::RaiseW(alteration) => self.alter(alteration, true),
            TableChange::Configure { table, changes } => self.configure(table, changes),
            TableChange::ConvertToLeader { table } => self.convert(table),
            TableChange::ConversionStageDone(report) => Ok(self.stage_done(report)),
            TableChange::Drop { table } => self.drop_table(table),
            TableChange::Guarded { bindings, changes } => self.change_guarded(bindings, changes),
            TableChange::CreateWithStream(schema, settings) => self.create_with_stream(schema, *settings),
            TableChange::OpenStream { table, settings } => self.open_stream(table, *settings),
            TableChange::CloseStream { table } => self.close_stream(table),
            TableChange::DropClosedStream { stream } => Ok(self.drop_closed_stream(*stream)),
            TableChange::NarrowTransactionTable => Ok(self.narrow_transaction_table()),
            TableChange::DropTransactionTable { table } => Ok(self.drop_transaction_table(*table)),
            TableChange::AddVectorIndex { table, index } => self.add_vector_index(table, index),
            TableChange::DropVectorIndex { table, index } => self.drop_vector_index(table, index),
            TableChange::FinishDrop(table) => Ok(self.finish_drop(table)),
            TableChange::BeginFirstCopy { table } => self.begin_first_copy(table),
            TableChange::EndFirstCopy { archive } => Ok(self.end_first_copy(*archive)),
        }
    }

    fn change_guarded(&mut self, bindings: &[TableBinding], changes: &[TableChange]) -> Result<bool, CommandError> {
        for binding in bindings {
            if !binding.holds_for(&self.tables[self.existing(&binding.name)?]) {
                return Err(CommandError::NoSuchTable { table: binding.name.clone() });
            }
        }
        let (mut next, mut changed) = (self.clone(), false);
        for change in changes {
            changed |= next.change_tables(change)?;
        }
        *self = next;
        Ok(changed)
    }

    pub(super) fn create(&mut self, schema: &TableSchema) -> Result<bool, CommandError> {
        schema.validate()?;
        // A new table has no earlier writes, even if it is restored from one that was converting.
        let schema =
            &self.with_valid_quorum(if schema.has_leader() { schema.clone().with_leader() } else { schema.clone() })?;
        let n = usize::from(schema.n.unwrap_or(self.defaults[0]));
        if self.topology.transition().is_some_and(|moving| !moving.levels().contains(&Level::same(n))) {
            // The move was not planned for this N, so it would not fill the table's replicas.
            return Err(CommandError::RingMoves);
        }
        let is_reserved =
            schema.name.is_reserved_for_transactions() && self.feature_level >= FeatureLevel::FAILURE_RECOVERY;
        if is_reserved || schema.name == TableName::transactions() {
            return Err(CommandError::BuiltIn { table: schema.name.clone() });
        }
        if self.place(&schema.name).is_ok() {
            return Err(CommandError::TableExists { table: schema.name.clone() });
        }
        let counted = || self.tables.iter().filter(|table| self.counts_toward_limit(table)).count();
        if self.tables.len() >= TABLES_MAX && counted() >= TABLES_MAX {
            return Err(CommandError::TooManyTables);
        }
        if !schema.is_hidden() {
            self.widen_transaction_table(Some(schema));
        }
        self.tables.insert(TableSchema { id: TableId(self.next_table), ..schema.clone() });
        self.next_table += 1;
        Ok(true)
    }

    /// The streams of dropped tables do not count, so that a drop always makes room.
    fn counts_toward_limit(&self, table: &TableSchema) -> bool {
        let is_left_behind = table.stream().is_some_and(|stream| self.dropped_tables.contains(TableId(stream.table)));
        table.transaction_generation().is_none() && !is_left_behind
    }

    fn alter(&mut self, alteration: &Alteration, copies_for_w: bool) -> Result<bool, CommandError> {
        let at = self.existing(&alteration.table)?;
        let present = &self.tables[at];
        let n = alteration.n.of(present.n);
        let (r, w) = (alteration.r.of(present.r), alteration.w.of(present.w));
        let altered = self.with_valid_quorum(TableSchema { n, r, w, ..present.clone() })?;
        if altered == *present {
            return Ok(false);
        }
        let [before, now] = [self.numbers(present), self.numbers(&altered)];
        let resizing = self.topology.transition().is_some_and(|moving| moving.resized().contains_key(&present.id.0));
        let raises_w = copies_for_w && before[0] == now[0] && before[2] < now[2];
        let level = Level { before: before[0].into(), now: now[0].into(), raises_w };
        if resizing || level.changes() {
            self.check_settled()?;
        }
        // A stream has as many replicas as its table.
        let ids: Vec<TableId> = self.streams_of(present.id).map(|(stream, _)| stream.id).chain([present.id]).collect();
        self.tables.chosen_mut(|table| ids.contains(&table.id)).for_each(|table| table.n = n);
        self.tables[at] = altered;
        if level.changes() {
            self.resize(&ids, before, level)?;
        }
        Ok(true)
    }

    /// Begins the move that changes a table's N or raises its W. The owners stay the same.
    fn resize(&mut self, ids: &[TableId], before: [u8; 3], own: Level) -> Result<(), CommandError> {
        let levels = self.levels().into_iter().map(Level::same);
        let mut topology = Topology::clone(&self.topology);
        let ring = Ring::clone(topology.ring());
        let resized = ids.iter().map(|id| (id.0, before)).collect();
        let begun = topology.begin_resizing(ring, levels.chain([own]).collect(), resized, BTreeSet::new());
        // The caller has checked that nothing moves.
        begun.map_err(|_| CommandError::RingMoves)?;
        self.set_topology(topology);
        Ok(())
    }

    pub(super) fn default_n(&self) -> u8 {
        self.defaults[0]
    }

    /// N, R and W of a table.
    pub(super) fn numbers(&self, schema: &TableSchema) -> [u8; 3] {
        schema.quorum_numbers(self.defaults)
    }

    /// Returns a table's quorums under the old and the new ring.
    pub fn quorums(&self, table: &TableSchema) -> Option<Quorums> {
        let quorum = |[n, r, w]: [u8; 3]| Quorum::new(n, r, w).ok();
        let now = quorum(self.numbers(table))?;
        let before = self.topology.transition().and_then(|moving| moving.resized().get(&table.id.0));
        Some(Quorums { before: before.copied().and_then(quorum).unwrap_or(now), now })
    }

    fn convert(&mut self, name: &TableName) -> Result<bool, CommandError> {
        let at = self.existing(name)?;
        let table = &self.tables[at];
        if table.has_leader() {
            return Ok(false);
        }
        let refused = |reason: String| Err(CommandError::NotConvertible { table: name.clone(), reason });
        let ([n, _, w], owners) = (self.numbers(table), self.topology.ring().owners());
        if table.mode() == Mode::Siblings {
            return refused("it keeps siblings; export it, and import the file into a new table".to_owned());
        }
        if table.settings.later.is_restoring {
            return refused("it is being restored".to_owned());
        }
        // A majority must meet every earlier write.
        if usize::from(w) + usize::from(n / 2 + 1).min(owners) <= usize::from(n).min(owners) {
            return refused(format!(
                "its writes may be on only w = {w} replicas; run `alter {name} --w {}` first",
                n / 2 + 1
            ));
        }
        self.check_settled()?;
        let (table, former_w) = (&mut self.tables[at], Some(w).filter(|w| *w > n / 2 + 1));
        (table.r, table.w, table.settings.later.leadership) = (None, None, Some(Leadership::converting(former_w)));
        // Replicas refuse the leaderless writes of older epochs, and the log's writes outrank them.
        Arc::make_mut(&mut self.topology).leap(1);
        Ok(true)
    }

    fn stage_done(&mut self, StageReport { tables, stage, node, ring_epoch }: &StageReport) -> bool {
        if self.topology.transition().is_some() || self.topology.ring().epoch() != *ring_epoch {
            return false;
        }
        let reported = self.tables.chosen_mut(|table| tables.contains(&table.id));
        let mut changed = false;
        for leadership in reported.filter_map(|table| table.settings.later.leadership.as_mut()) {
            let before = leadership.clone();
            leadership.report(node.as_str(), (*stage, *ring_epoch), self.members.keys().map(NodeId::as_str));
            changed |= *leadership != before;
            if leadership.former_w() != before.former_w() {
                // A ballot keeps its quorum, so the leaders need new ones.
                Arc::make_mut(&mut self.topology).leap(1);
            }
        }
        changed
    }

    fn configure(&mut self, table: &TableName, changes: &[SettingChange]) -> Result<bool, CommandError> {
        let at = self.existing(table)?;
        let reason = |reason| CommandError::Setting { table: table.clone(), reason };
        let next = self.tables[at].configured(changes).map_err(reason)?;
        let next = TableSchema { settings: next, ..self.tables[at].clone() };
        check_vector_indexes(&next, self.vector_indexes.of(next.id))?;
        let changed = next != self.tables[at];
        self.tables[at] = next;
        Ok(changed)
    }

    /// Checks N, R and W. A leader table does not keep a majority as its own R or W, because that
    /// has to follow its N.
    fn with_valid_quorum(&self, schema: TableSchema) -> Result<TableSchema, CommandError> {
        let [n, r, w] = self.numbers(&schema);
        Quorum::new(n, r, w)?;
        if !schema.has_leader() {
            return Ok(schema);
        }
        let majority = n / 2 + 1;
        match (schema.r.filter(|own| *own != majority), schema.w.filter(|own| *own != majority)) {
            (None, w @ (None | Some(1))) => Ok(TableSchema { r: None, w, ..schema }),
            _ => Err(CommandError::LeaderQuorum { n, majority }),
        }
    }

    /// Returns the place of a table that clients may name.
    pub(super) fn existing(&self, table: &TableName) -> Result<usize, CommandError> {
        let is_visible = |known: &TableSchema| !known.is_hidden() && !self.dropped_tables.contains(known.id);
        let at = self.place(table).ok().filter(|at| is_visible(&self.tables[*at]));
        at.ok_or_else(|| CommandError::NoSuchTable { table: table.clone() })
    }

    pub(super) fn place(&self, table: &TableName) -> Result<usize, usize> {
        self.tables.place(table.as_str())
    }
}

/// Reads an `Arc<T>` as a plain `T`.
fn shared<'de, T: Deserialize<'de>, D: Deserializer<'de>>(deserializer: D) -> Result<Arc<T>, D::Error> {
    T::deserialize(deserializer).map(Arc::new)
}

pub(super) fn check_vector_indexes(table: &TableSchema, indexes: &[VectorIndex]) -> Result<(), CommandError> {
    check_definitions(table, indexes).map_err(|error| CommandError::Schema { reason: error.to_string() })
}
