//! Which changes raise a table's fence, and when such a change may be acknowledged.
//!
//! Requests never ask the metadata log, so the change pays: it is acknowledged only once every
//! majority of replicas has a member that would refuse a request from before the change. A leader
//! decides its writes alone, so it must know of the change too, or have been replaced.

use std::collections::BTreeMap;
use std::sync::Arc;

use slipring_dynamo::feature_level::FeatureLevel;
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::ring::table_fences::TableFence;
use slipring_dynamo::ring::{PartitionId, Ring};
use slipring_item::{SettingChange, TableName, TableSchema};

use super::command::TableChange;
use super::command_error::CommandError;
use super::state::Metadata;

impl TableChange {
    /// Returns the names for which this change alters what a request or a background step does.
    pub fn fenced_names(&self) -> Vec<&TableName> {
        match self {
            Self::Guarded { changes, .. } => changes.iter().flat_map(Self::fenced_names).collect(),
            Self::Create(schema) | Self::CreateWithStream(schema, _) => vec![&schema.name],
            Self::Alter(alteration) | Self::RaiseW(alteration) => vec![&alteration.table],
            Self::Configure { changes, .. } if changes.iter().all(is_only_described) => Vec::new(),
            Self::Configure { table, .. }
            | Self::Drop { table }
            | Self::ConvertToLeader { table }
            | Self::OpenStream { table, .. }
            | Self::AddVectorIndex { table, .. }
            | Self::DropVectorIndex { table, .. } => vec![table],
            Self::FinishDrop(table) => vec![&table.name],
            // A leader that misses the closing of a stream only captures a few more changes.
            Self::CloseStream { .. } => Vec::new(),
            // The change of the archive that comes with it raises the fence.
            Self::BeginFirstCopy { .. } => Vec::new(),
            Self::ConversionStageDone(_)
            | Self::EndFirstCopy { .. }
            | Self::DropClosedStream { .. }
            | Self::NarrowTransactionTable
            | Self::DropTransactionTable { .. } => Vec::new(),
        }
    }
}

/// Whether a setting has no bearing on the table's items.
fn is_only_described(change: &SettingChange) -> bool {
    match change {
        SettingChange::Billing(_)
        | SettingChange::DeletionProtected(_)
        | SettingChange::Infrequent(_)
        | SettingChange::Tag { .. }
        | SettingChange::Untag(_)
        | SettingChange::IndexBilling(..)
        | SettingChange::Echo(_)
        | SettingChange::IndexLimits(..) => true,
        SettingChange::TtlAttribute(_)
        | SettingChange::HideExpired(_)
        | SettingChange::AddIndex(..)
        | SettingChange::DropIndex(_)
        | SettingChange::FurtherKeys(..)
        | SettingChange::Archive(_)
        | SettingChange::Restoring(_)
        | SettingChange::Restored => false,
    }
}

impl Metadata {
    /// Applies a change, and raises the fences of its tables. A new table needs none, because no
    /// node can know a former definition of it.
    pub(super) fn change_and_fence(&mut self, change: &TableChange) -> Result<bool, CommandError> {
        let with_n = |name| Some((name, self.replicas_of(self.named(name)?)));
        let existing: Vec<(&TableName, u8)> = change.fenced_names().into_iter().filter_map(with_n).collect();
        let epoch_before = self.topology.epoch();
        let has_changed = self.change_tables(change)?;
        if !has_changed || existing.is_empty() || self.feature_level() < FeatureLevel::TABLE_FENCES {
            return Ok(has_changed);
        }
        let topology = Arc::make_mut(&mut self.topology);
        if topology.epoch() == epoch_before {
            topology.next_epoch();
        }
        let epoch = topology.epoch();
        for (name, n) in existing {
            topology.table_fences.raise(name.as_str(), TableFence { epoch, n });
        }
        topology.table_fences.trim(self.tables.iter().map(|table| table.name.as_str()));
        Ok(true)
    }

    /// Whether no majority of replicas can serve a request from before the fence of this name.
    /// `epochs` has what each member is known to enforce.
    pub fn is_fence_enforced(&self, name: &TableName, epochs: &BTreeMap<NodeId, u64>) -> bool {
        let topology = &self.topology;
        let Some(fence) = topology.table_fences.get(name.as_str()) else { return true };
        let lacks = |node: &NodeId, epoch: u64| !topology.is_lost(node) && epochs.get(node) < Some(&epoch);
        let majority_lacks = |ring: &Ring, partition: PartitionId, epoch: u64| {
            let replicas = || ring.primaries(partition, fence.n.into());
            replicas().filter(|node| lacks(node, epoch)).count() > replicas().count() / 2
        };
        let leader_table = self.named(name).filter(|table| table.has_leader());
        topology.ring().partition_ids().all(|partition| {
            let leader = leader_table.and_then(|table| topology.sequencer(partition, self.replicas_of(table).into()));
            // A former leader goes on until its followers know of its successor.
            let epoch = if leader.is_some() { fence.epoch.max(topology.leader_epoch(partition)) } else { fence.epoch };
            let rings = topology.rings(partition);
            let mut rings = std::iter::once(rings.reading).chain(rings.writing_too);
            leader.is_none_or(|leader| !lacks(leader, fence.epoch))
                && !rings.any(|ring| majority_lacks(ring, partition, epoch))
        })
    }

    /// The table may be draining.
    fn named(&self, name: &TableName) -> Option<&TableSchema> {
        self.tables.named(name.as_str()).filter(|table| !table.is_hidden())
    }

    fn replicas_of(&self, table: &TableSchema) -> u8 {
        table.n.unwrap_or(self.default_n())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use slipring_dynamo::ring::topology::Substitutes;
    use slipring_item::{Conflict, Distance, VectorIndex};

    use super::*;
    use crate::tests::{command, create, drop_table, founded, founded_by, table};
    use crate::{Command, RingChange};

    const MEMBERS: [&str; 5] = ["a", "b", "c", "d", "e"];

    fn after(metadata: Metadata, commands: &[Command]) -> Metadata {
        let mut metadata = metadata.with_feature_level(FeatureLevel::TABLE_FENCES);
        for command in commands {
            metadata.apply(metadata.revision(), command).unwrap();
        }
        metadata
    }

    fn configure(change: SettingChange) -> Command {
        Command::ChangeTables(TableChange::Configure { table: table("items").name, changes: vec![change] })
    }

    fn create_leader_table() -> Command {
        create(TableSchema { conflict: Conflict::Lww, ..table("items") }.with_leader())
    }

    fn known_to(nodes: &[&str], metadata: &Metadata) -> BTreeMap<NodeId, u64> {
        nodes.iter().map(|node| (NodeId::new(node).unwrap(), metadata.topology.epoch())).collect()
    }

    #[test]
    fn a_new_table_and_a_tag_wait_for_no_replica() {
        let tag = configure(SettingChange::Tag { name: "team".to_owned(), value: "shop".to_owned() });
        let metadata = after(founded(), &[create_leader_table(), tag]);
        assert!(metadata.is_fence_enforced(&table("items").name, &BTreeMap::new()));
    }

    #[test]
    fn a_change_waits_for_a_leader_until_its_followers_know_of_its_successor() {
        let name = table("items").name;
        let expire = configure(SettingChange::TtlAttribute(Some("until".to_owned())));
        let changed = after(founded(), &[create_leader_table(), expire]);
        assert!(changed.is_fence_enforced(&name, &known_to(&["a", "b", "c"], &changed)));
        assert!(!changed.is_fence_enforced(&name, &known_to(&["a", "b"], &changed)));

        let sideline = RingChange::Sideline { node: NodeId::new("c").unwrap(), sidelined: true };
        let replaced = after(changed.clone(), &[Command::ChangeRing(sideline)]);
        assert!(!replaced.is_fence_enforced(&name, &known_to(&["a", "b"], &changed)));
        assert!(replaced.is_fence_enforced(&name, &known_to(&["a", "b"], &replaced)));
    }

    #[test]
    fn a_snapshot_keeps_every_combination_of_the_optional_parts_of_the_topology() {
        for parts in 0..8 {
            let mut metadata = founded();
            let topology = Arc::make_mut(&mut metadata.topology);
            if parts & 1 != 0 {
                topology.substitute(&Substitutes::from([((PartitionId(0), 3), NodeId::new("b").unwrap())]));
            }
            if parts & 2 != 0 {
                topology.timelines.begin(7, 1_000, &[], &BTreeMap::new());
            }
            if parts & 4 != 0 {
                topology.table_fences.raise("items", TableFence { epoch: 1, n: 3 });
            }
            assert_eq!(Metadata::from_bytes(&metadata.to_bytes()), Some(metadata));
        }
    }

    #[test]
    fn a_snapshot_keeps_every_permitted_combination_of_a_feature_level_and_vector_indexes() {
        let index = VectorIndex::new("nearest".to_owned(), "embedding".to_owned(), 2, Distance::Cosine);
        let add_index = Command::ChangeTables(TableChange::AddVectorIndex { table: table("items").name, index });
        for level in [FeatureLevel::BASE, FeatureLevel::CURRENT] {
            let mut metadata = after(founded(), &[create_leader_table()]).with_feature_level(level);
            assert_eq!(Metadata::from_bytes(&metadata.to_bytes()).as_ref(), Some(&metadata));
            assert_eq!(metadata.apply(0, &add_index).is_ok(), !level.is_base());
            assert_eq!(Metadata::from_bytes(&metadata.to_bytes()), Some(metadata));
        }
    }

    proptest! {
        #[test]
        fn exactly_the_tables_that_change_get_a_new_fence(commands in prop::collection::vec(command(), 0..60)) {
            let mut metadata = after(founded(), &[]);
            let mut of_older_members = founded().with_feature_level(FeatureLevel::TIMELINES);
            for (number, command) in (0..).zip(&commands) {
                let before = metadata.clone();
                prop_assert_eq!(metadata.apply(number, command), of_older_members.apply(number, command));
                for table in before.tables() {
                    let fence = metadata.topology.table_fences.epoch_of(table.name.as_str());
                    prop_assert_eq!(fence > before.topology.epoch(), metadata.tables().iter().all(|now| now != table));
                }
            }
            prop_assert!(of_older_members.topology.table_fences.is_empty());
        }

        #[test]
        fn a_table_is_created_again_only_once_every_majority_knows_of_its_drop(
            informed in prop::sample::subsequence(MEMBERS.to_vec(), 0..=5),
        ) {
            let name = table("items").name;
            let wider = TableSchema { n: Some(5), ..table("items") };
            let metadata = after(founded_by(&MEMBERS), &[create(table("items")), drop_table(name.clone()), create(wider)]);
            let ring = metadata.topology.ring();
            let every_pair_knows = ring.partition_ids().all(|partition| {
                let knows: Vec<bool> = ring.primaries(partition, 3).map(|node| informed.contains(&node.as_str())).collect();
                [(0, 1), (0, 2), (1, 2)].iter().all(|&(one, other)| knows[one] || knows[other])
            });
            prop_assert_eq!(metadata.is_fence_enforced(&name, &known_to(&informed, &metadata)), every_pair_knows);
        }
    }
}
