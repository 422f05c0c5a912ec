//! Decides what a restore does with each of its tables, and builds the metadata changes for it.
//!
//! ```text
//!   no table ── claim ──▶ restoring, run 1 ── conclude ──▶ served
//!                              │    ▲
//!                              └────┘ claim, as run 2, after a failure or a restart
//! ```
//!
//! Every change is guarded by the table's binding. So a task that has lost its table, to a `drop`
//! or to a later run, changes nothing, however old its view is.

use std::collections::BTreeSet;

use slipring_item::{Restore, RestoreOrigin, SettingChange, TableBinding, TableDefinition, TableId, TableSchema};
use slipring_metadata::{TableChange, Tables};

use super::error::RestoreError;

/// A table to restore.
pub(super) struct Target {
    /// It has the new name, and the expiry settings of the original.
    pub(super) table: TableDefinition,
    pub(super) origin: RestoreOrigin,
}

/// The task that is about to fill tables.
pub(super) struct Run {
    pub(super) number: u64,
    pub(super) node: String,
}

/// The state in which a run finds a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Found {
    Missing,
    /// `kv` always exists. It is restored in place if it is empty.
    BuiltIn,
    /// An earlier run may have written some of its items.
    Unfinished,
    /// An earlier run of the same restore has finished it.
    Finished,
}

/// What a run does with one table.
#[derive(Clone, Debug)]
pub(super) struct PlannedTable {
    /// The schema that was found, or the definition from which a missing table is created.
    pub(super) table: TableDefinition,
    pub(super) found: Found,
    /// The record that the table has once the run has claimed it.
    pub(super) restore: Restore,
}

/// The ids of the restores that are not finished.
pub(super) fn unfinished(tables: &Tables) -> BTreeSet<u64> {
    tables.iter().filter_map(TableSchema::unfinished_restore).map(|restore| restore.id).collect()
}

impl Run {
    /// Plans one table. `present` is the existing table with the target's name. A request repeats
    /// an earlier restore, instead of colliding with it, if that restore was `unfinished` when the
    /// request arrived.
    pub(super) fn plan(
        &self,
        Target { table: mut wanted, origin }: Target,
        present: Option<&TableSchema>,
        unfinished: &BTreeSet<u64>,
    ) -> Result<PlannedTable, RestoreError> {
        let schema = &mut wanted.schema;
        // Expiry would delete the items that the restore is meant to bring back.
        let ttl_attribute = schema.settings.ttl_attribute.take();
        schema.settings.later.hides_expired = false;
        let (id, node) = (self.number, self.node.clone());
        let restore = Restore { id, run: id, node, origin, ttl_attribute, last_error: None, items: None };
        let Some(present) = present else {
            return Ok(PlannedTable { table: wanted, found: Found::Missing, restore });
        };
        let (later, table) = (&present.settings.later, present.name.clone());
        let has_same_key = (&present.partition_key, &present.sort_key) == (&schema.partition_key, &schema.sort_key);
        let repeated = later.restore.as_deref().filter(|earlier| earlier.origin == restore.origin);
        let (found, restore) = match (repeated, later.is_restoring) {
            (Some(earlier), true) => return Ok(self.resume(present, earlier)),
            (Some(earlier), false) if unfinished.contains(&earlier.id) => (Found::Finished, earlier.clone()),
            // Released versions did not record the origin, so the request is trusted.
            (None, true) if later.restore.is_none() && has_same_key => (Found::Unfinished, restore),
            (None, true) => return Err(RestoreError::OtherRestore { table }),
            (_, false) if present.id == TableId::BUILT_IN && has_same_key => (Found::BuiltIn, restore),
            (Some(_), false) => return Err(RestoreError::RestoredAlready { table }),
            (None, false) => return Err(RestoreError::TableExists { table }),
        };
        Ok(PlannedTable { table: TableDefinition::of_schema(present.clone()), found, restore })
    }

    /// Takes over a table from an `earlier` run.
    pub(super) fn resume(&self, table: &TableSchema, earlier: &Restore) -> PlannedTable {
        let restore = Restore { run: self.number, node: self.node.clone(), ..earlier.clone() };
        PlannedTable { table: TableDefinition::of_schema(table.clone()), found: Found::Unfinished, restore }
    }
}

/// Claims all tables in one step, so that a node that dies leaves a record of all or of none.
pub(super) fn claim(tables: &[PlannedTable]) -> TableChange {
    let (mut bindings, mut changes) = (Vec::new(), Vec::new());
    for PlannedTable { table, found, restore } in tables {
        let restore = Box::new(restore.clone());
        match found {
            Found::Missing => {
                let mut table = table.clone();
                table.schema.settings.later.is_restoring = true;
                table.schema.settings.later.restore = Some(restore);
                changes.extend(TableChange::creating(table, None));
            }
            Found::BuiltIn | Found::Unfinished => {
                bindings.push(TableBinding::of(&table.schema));
                let settings = vec![
                    SettingChange::Restoring(Some(restore)),
                    SettingChange::TtlAttribute(None),
                    SettingChange::HideExpired(false),
                ];
                changes.push(TableChange::Configure { table: table.schema.name.clone(), changes: settings });
            }
            Found::Finished => {}
        }
    }
    TableChange::Guarded { bindings, changes }
}

/// Returns the change that puts a claimed table into service, once it holds all `items`.
pub(super) fn conclude(table: &TableSchema, items: u64) -> TableChange {
    let record = amended(table, |restore| (restore.items, restore.last_error) = (Some(items), None));
    TableChange::configure_bound(table, vec![record, SettingChange::Restored])
}

pub(super) fn record_error(table: &TableSchema, error: String) -> TableChange {
    TableChange::configure_bound(table, vec![amended(table, |restore| restore.last_error = Some(error))])
}

/// Drops a claimed table. `kv` cannot be dropped, so it is served again.
pub(super) fn take_back(table: &TableSchema) -> TableChange {
    if table.id == TableId::BUILT_IN {
        return TableChange::configure_bound(table, vec![SettingChange::Restoring(None)]);
    }
    TableChange::drop_bound(table)
}

fn amended(table: &TableSchema, amend: impl FnOnce(&mut Restore)) -> SettingChange {
    let mut restore = table.settings.later.restore.clone();
    if let Some(restore) = &mut restore {
        amend(restore);
    }
    SettingChange::Restoring(restore)
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use slipring_dynamo::node_id::NodeId;
    use slipring_dynamo::replicas::copies::Quorum;
    use slipring_dynamo::ring::{self, Member};
    use slipring_item::{RestoreSource, TableName};
    use slipring_metadata::{Command, CommandError, Enrolled, MemberAddress, Metadata};

    use super::*;

    /// The metadata of a cluster, and the number of its last proposal.
    struct Log(Metadata, u64);

    impl Log {
        fn new() -> Self {
            let member = Member { id: NodeId::new("a").unwrap(), zone: None, weight: 1 };
            let ring = ring::claim::claim(None, std::slice::from_ref(&member), 8, 1).unwrap();
            let enrolled = Enrolled { known: MemberAddress { member, address: "a:1".to_owned() }, log_id: 1 };
            Self(Metadata::founded(vec![enrolled], ring, Quorum::new(1, 1, 1).unwrap()), 0)
        }

        fn apply(&mut self, change: TableChange) -> Result<u64, CommandError> {
            self.1 += 1;
            self.0.apply(self.1, &Command::ChangeTables(change))
        }

        fn find(&self, name: &str) -> Option<TableSchema> {
            self.0.tables().iter().find(|table| table.name.as_str() == name).cloned()
        }

        fn plan(&self, number: u64, backup: &str, name: &str) -> Result<PlannedTable, RestoreError> {
            let run = Run { number, node: "a".to_owned() };
            run.plan(target(backup, name), self.find(name).as_ref(), &unfinished(self.0.tables()))
        }

        fn begin(&mut self, number: u64, names: &[&str]) {
            let planned: Vec<_> = names.iter().map(|name| self.plan(number, "nightly", name).unwrap()).collect();
            self.apply(claim(&planned)).unwrap();
        }
    }

    fn target(backup: &str, name: &str) -> Target {
        let mut schema = TableSchema { name: TableName::new(name).unwrap(), ..TableSchema::kv() };
        schema.settings.ttl_attribute = Some("until".to_owned());
        schema.settings.later.hides_expired = true;
        let source = RestoreSource::Backup(backup.to_owned());
        let origin = RestoreOrigin { source, table: schema.name.clone(), at_ms: 1 };
        Target { table: TableDefinition::of_schema(schema), origin }
    }

    #[test]
    fn a_restore_turns_expiry_off_and_remembers_it() {
        let mut log = Log::new();
        log.begin(1, &["orders"]);
        let settings = log.find("orders").unwrap().settings;
        assert_eq!((settings.ttl_attribute, settings.later.hides_expired), (None, false));
        assert_eq!(settings.later.restore.unwrap().ttl_attribute.as_deref(), Some("until"));
    }

    #[test]
    fn a_task_changes_no_later_table_of_the_same_name() {
        let mut log = Log::new();
        log.begin(1, &["orders"]);
        let (first, resumption) = (log.find("orders").unwrap(), log.plan(2, "nightly", "orders").unwrap());
        log.apply(TableChange::Drop { table: first.name.clone() }).unwrap();
        log.begin(1, &["orders"]);
        let second = log.find("orders");
        for change in [conclude(&first, 1), take_back(&first), claim(&[resumption])] {
            assert_eq!(log.apply(change), Err(CommandError::NoSuchTable { table: first.name.clone() }));
        }
        assert_eq!(log.find("orders"), second);
    }

    #[test]
    fn a_node_with_an_old_view_does_not_resume_a_finished_restore() {
        let mut log = Log::new();
        log.begin(1, &["kv"]);
        let resumption = log.plan(2, "nightly", "kv").unwrap();
        log.apply(conclude(&log.find("kv").unwrap(), 5)).unwrap();
        assert!(log.apply(claim(&[resumption])).is_err());
        assert!(!log.find("kv").unwrap().settings.later.is_restoring);
    }

    #[test]
    fn a_later_run_locks_the_earlier_one_out() {
        let mut log = Log::new();
        log.begin(1, &["orders"]);
        let earlier = log.find("orders").unwrap();
        log.begin(2, &["orders"]);
        assert!(log.apply(conclude(&earlier, 1)).is_err());
    }

    #[test]
    fn tables_are_claimed_all_or_none() {
        let mut log = Log::new();
        let planned = ["customers", "orders"].map(|name| log.plan(1, "nightly", name).unwrap());
        log.apply(TableChange::Create(target("", "orders").table.schema)).unwrap();
        assert!(log.apply(claim(&planned)).is_err());
        assert_eq!(log.find("customers"), None);
    }

    #[test]
    fn only_the_same_request_repeats_an_unfinished_restore() {
        let mut log = Log::new();
        log.begin(1, &["customers", "orders"]);
        log.apply(conclude(&log.find("customers").unwrap(), 1)).unwrap();
        assert_eq!(log.plan(2, "nightly", "customers").unwrap().found, Found::Finished);
        assert_eq!(log.plan(2, "nightly", "orders").unwrap().found, Found::Unfinished);
        assert_matches!(log.plan(2, "weekly", "customers"), Err(RestoreError::TableExists { .. }));
        assert_matches!(log.plan(2, "weekly", "orders"), Err(RestoreError::OtherRestore { .. }));
        log.apply(conclude(&log.find("orders").unwrap(), 1)).unwrap();
        assert_matches!(log.plan(2, "nightly", "orders"), Err(RestoreError::RestoredAlready { .. }));
    }

    #[test]
    fn a_restore_that_a_released_version_has_left_is_taken_over() {
        let (mut log, mut left) = (Log::new(), target("", "orders").table.schema);
        left.settings.later.is_restoring = true;
        log.apply(TableChange::Create(left)).unwrap();
        log.begin(2, &["orders"]);
        let table = log.find("orders").unwrap();
        assert_eq!((TableBinding::of(&table).restore_run, table.settings.ttl_attribute), (Some(2), None));
    }
}
