//! Which tables differ between two revisions, so that their followers need not derive all anew.
//!
//! The revisions are compared, and no command is looked at. So it does not matter whether the later
//! one came from the log, from a snapshot or from a peer, nor how many lie between them.

use std::collections::BTreeSet;
use std::sync::Arc;

use slipring_item::{TableId, TableSchema, VectorIndexes};

use super::dropped_tables::DroppedTables;
use super::live_tables::LiveTables;
use super::state::Metadata;
use super::tables::{Tables, unequal};

/// All that defines the tables of one revision.
#[derive(Clone, Copy)]
pub struct Definitions<'a> {
    pub tables: &'a Tables,
    pub vector_indexes: &'a VectorIndexes,
    pub dropped: &'a DroppedTables,
}

impl<'a> Definitions<'a> {
    /// Returns the names of the tables whose schema, streams, vector indexes or drop differ.
    pub fn changed_since(self, before: Self) -> BTreeSet<&'a str> {
        let mut changed = self.tables.differences(before.tables).concat();
        let sources: BTreeSet<u32> = changed.iter().filter_map(|table| Some(table.stream()?.table)).collect();
        if !sources.is_empty() || self.vector_indexes != before.vector_indexes || self.dropped != before.dropped {
            let differs = |id: TableId| {
                sources.contains(&id.0)
                    || self.vector_indexes.of(id) != before.vector_indexes.of(id)
                    || self.dropped.get(id) != before.dropped.get(id)
            };
            changed.extend(self.tables.iter().filter(|table| differs(table.id)));
        }
        changed.into_iter().map(|table| table.name.as_str()).collect()
    }
}

/// The step from one revision to a later one. A table that is not listed has kept its definition,
/// its fence and its quorums.
pub struct ChangedTables<'a> {
    /// The later revision.
    pub metadata: &'a Metadata,
    /// The tables that have changed or gone, as they were.
    pub former: Vec<&'a TableSchema>,
    /// The tables that have changed or are new, as they are. They include those of transactions,
    /// which depend on all others.
    pub present: Vec<&'a TableSchema>,
}

impl<'a> ChangedTables<'a> {
    /// All tables are new if there is nothing `before`.
    pub fn between(before: Option<&'a Metadata>, metadata: &'a Metadata) -> Self {
        let Some(before) = before.filter(|before| metadata.has_same_rules(before)) else {
            let former = before.into_iter().flat_map(Metadata::tables).collect();
            return Self { metadata, former, present: metadata.tables.iter().collect() };
        };
        let mut names = metadata.definitions().changed_since(before.definitions());
        names.extend(metadata.tables.of_transactions().all().map(|table| table.name.as_str()));
        if !Arc::ptr_eq(&before.topology, &metadata.topology) {
            let [earlier, later] = [before, metadata].map(|revision| revision.topology.table_fences.iter());
            names.extend(unequal(earlier, later, |(name, _)| name).concat().into_iter().map(|(name, _)| name));
        }
        let named_in = |tables: &'a Tables| names.iter().filter_map(|name| tables.named(name)).collect();
        Self { metadata, former: named_in(&before.tables), present: named_in(&metadata.tables) }
    }

    /// Returns the former tables that no longer exist.
    pub fn gone(&self) -> impl Iterator<Item = &'a TableSchema> {
        self.former.iter().copied().filter(|table| !self.metadata.tables.has(table))
    }

    /// Returns the ids of the former and of the present tables.
    pub fn ids(&self) -> BTreeSet<TableId> {
        self.former.iter().chain(&self.present).map(|table| table.id).collect()
    }
}

impl LiveTables {
    pub fn follow(&mut self, changed: &ChangedTables<'_>) {
        for table in &changed.former {
            self.ids.remove(&table.id);
        }
        self.ids.extend(changed.present.iter().map(|table| table.id).filter(|id| *id != TableId::TRANSACTIONS));
        self.next = TableId(changed.metadata.next_table);
    }
}

impl Metadata {
    fn definitions(&self) -> Definitions<'_> {
        Definitions { tables: &self.tables, vector_indexes: &self.vector_indexes, dropped: &self.dropped_tables }
    }

    /// Whether all that bears on every table is the same. A move may change the quorums of any.
    fn has_same_rules(&self, other: &Self) -> bool {
        let rules = |it: &Self| (it.feature_level, it.defaults, it.topology.ring().n());
        rules(self) == rules(other) && self.topology.transition().is_none() && other.topology.transition().is_none()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use slipring_dynamo::feature_level::FeatureLevel;
    use slipring_item::vector::Distance;
    use slipring_item::{StreamSettings, StreamView, TableBinding, VectorIndex};

    use super::*;
    use crate::tests::{create, drop_table, founded, table};
    use crate::{Alteration, Command, QuorumChoice, TableChange};

    const STREAM: StreamSettings = StreamSettings { view: StreamView::KeysOnly, shards: 1, created_ms: 7 };

    /// Returns one of the commands that can change this table, or its stream.
    fn command(metadata: &Metadata, name: &str, kind: u8) -> Command {
        let schema = metadata.tables.named(name).cloned().unwrap_or_else(|| table(name).with_leader());
        let table = schema.name.clone();
        let index = VectorIndex::new("near".to_owned(), "v".to_owned(), 2, Distance::Cosine);
        let stream = metadata.streams_of(schema.id).next().map_or(schema.id, |(stored, _)| stored.id);
        let (r, w) = (QuorumChoice::Keep, QuorumChoice::Keep);
        Command::ChangeTables(match kind {
            0 => return drop_table(table),
            1 => TableChange::FinishDrop(TableBinding::of(&schema)),
            2 => TableChange::OpenStream { table, settings: STREAM },
            3 => TableChange::CloseStream { table },
            4 => TableChange::DropClosedStream { stream },
            5 => TableChange::AddVectorIndex { table, index },
            6 => TableChange::DropVectorIndex { table, index: index.name },
            7 if name == "table-0" => TableChange::Alter(Alteration { table, n: QuorumChoice::Exactly(1), r, w }),
            _ => return create(schema),
        })
    }

    /// Returns all that the metadata says about the table with this name.
    fn facts(metadata: &Metadata, name: &str) -> Option<String> {
        let table = metadata.tables.named(name)?;
        let streams = Vec::from_iter(metadata.streams_of(table.id));
        let (indexes, dropped) = (metadata.vector_indexes.of(table.id), metadata.dropped_tables.get(table.id));
        let fence = metadata.topology.table_fences.get(name);
        Some(format!("{:?}", (table, streams, indexes, dropped, fence, metadata.quorums(table))))
    }

    proptest! {
        /// The follower skips some revisions, and gets others from a snapshot.
        #[test]
        fn a_table_that_is_not_listed_has_not_changed(
            steps in prop::collection::vec((0..4_u8, 0..10_u8, 0..3_u8), 0..60),
        ) {
            let mut metadata = founded().with_feature_level(FeatureLevel::CURRENT);
            let mut before = metadata.clone();
            let mut live = LiveTables::default();
            live.follow(&ChangedTables::between(None, &before));
            for (number, (table, kind, delivery)) in (0..).zip(steps) {
                let _ = metadata.apply(number, &command(&metadata, &format!("table-{table}"), kind));
                let now = match delivery {
                    0 => continue,
                    1 => Metadata::from_bytes(&metadata.to_bytes()).unwrap(),
                    _ => metadata.clone(),
                };
                let changed = ChangedTables::between(Some(&before), &now);
                for (revision, listed) in [(&before, &changed.former), (&now, &changed.present)] {
                    for table in revision.tables.iter().filter(|table| !listed.contains(table)) {
                        prop_assert_eq!(facts(&before, table.name.as_str()), facts(&now, table.name.as_str()));
                    }
                }
                live.follow(&changed);
                prop_assert_eq!(&live, &now.live_tables());
                before = now;
            }
        }
    }

    #[test]
    fn a_change_of_one_table_lists_no_other_and_copies_no_other() {
        let mut before = founded().with_feature_level(FeatureLevel::CURRENT);
        for (number, name) in (0..).zip(["first", "second", "third"]) {
            before.apply(number, &create(table(name))).unwrap();
        }
        let mut now = before.clone();
        now.apply(9, &drop_table(table("second").name)).unwrap();

        let ChangedTables { former, present, .. } = ChangedTables::between(Some(&before), &now);
        assert_eq!((former, present), (vec![before.tables.named("second").unwrap()], Vec::new()));
        assert!(now.tables.iter().all(|table| std::ptr::eq(table, before.tables.named(table.name.as_str()).unwrap())));
    }
}
