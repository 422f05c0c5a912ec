//! The role and the tables that each command needs in the console.

use thiserror::Error;

use crate::admin::archive_command::ArchiveCommand;
use crate::admin::command::{
    BackupCommand, ClusterCommand, Command, IndexCommand, RepairCommand, TableAs, TaskCommand,
};
use crate::config::{Role, Scope};

/// The node holds a command's whole output in memory, so a command lists at most this many items.
const ITEMS_MAX: u32 = 100;

/// Why the console runs a command for no role.
#[derive(Debug, PartialEq, Eq, Error)]
pub(crate) enum NotOffered {
    #[error("the console opens no file on the node: import and export a table on the page Items")]
    Files,
    #[error("a sync job runs in `slipring-admin`, which holds its credentials and its state file")]
    Sync,
    #[error("the pages of the console refresh by themselves: leave `watch` out")]
    Watch,
    #[error("a command lists at most {ITEMS_MAX} items here: the page Items goes through all of them")]
    TooManyItems,
    #[error("the console shows the last {ITEMS_MAX} records at most, and refreshes them on the table's page Stream")]
    TooManyRecords,
}

/// No arm is a wildcard, so that a new command does not compile without a rule.
pub(crate) fn needs(command: &Command) -> Result<(Role, Scope<'_>), NotOffered> {
    Ok(match command {
        Command::Import(_) | Command::Export(_) => return Err(NotOffered::Files),
        Command::Sync(_) => return Err(NotOffered::Sync),
        Command::Watch(_) => return Err(NotOffered::Watch),
        Command::Scan(scan) if scan.limit > ITEMS_MAX => return Err(NotOffered::TooManyItems),
        Command::Query(query) | Command::Explain(query) if query.limit > ITEMS_MAX => {
            return Err(NotOffered::TooManyItems);
        }
        Command::Sql(sql) if sql.limit > ITEMS_MAX => return Err(NotOffered::TooManyItems),
        Command::Sql(sql) => {
            let statement = &sql.statement.parsed;
            (if statement.is_read() { Role::Read } else { Role::Write }, only(&statement.table))
        }
        Command::Stream(stream) if stream.is_unbounded() || stream.last > ITEMS_MAX => {
            return Err(NotOffered::TooManyRecords);
        }
        // The session hides the tables that the key does not have.
        Command::Tables => (Role::Read, Scope::Tables(Vec::new())),
        Command::Streams { table } | Command::Triggers { table } => {
            (Role::Read, Scope::Tables(Vec::from_iter(table.as_deref())))
        }
        Command::Stream(stream) => (Role::Read, only(&stream.table)),
        Command::Describe { table } => (Role::Read, only(table)),
        Command::Scan(scan) => (Role::Read, only(&scan.table)),
        Command::Query(query) | Command::Explain(query) => (Role::Read, only(&query.table)),
        Command::Count(count) => (Role::Read, only(&count.table)),
        Command::Get(get) => (Role::Read, only(&get.key.table)),
        Command::Where(key) => (Role::Read, only(&key.table)),
        Command::Put(put) => (Role::Write, only(&put.key.table)),
        Command::Delete(delete) => (Role::Write, only(&delete.key.table)),
        Command::Create(create) => (Role::Admin, only(&create.table)),
        Command::Alter(alter) => (Role::Admin, only(&alter.table)),
        Command::Drop(drop) | Command::Truncate(drop) => (Role::Admin, only(&drop.table)),
        Command::Restore(restore) => (Role::Admin, Scope::Tables(vec![&restore.table, &restore.target])),
        Command::Index(IndexCommand::List { table }) => (Role::Read, Scope::Tables(Vec::from_iter(table.as_deref()))),
        Command::Index(IndexCommand::Create(create)) => (Role::Admin, only(&create.name.table)),
        Command::Index(IndexCommand::CreateVector(create)) => (Role::Admin, only(&create.name.table)),
        Command::Index(IndexCommand::Search(search)) => (Role::Read, only(&search.name.table)),
        Command::Index(IndexCommand::Drop(name) | IndexCommand::Verify(name) | IndexCommand::Repair(name)) => {
            (Role::Admin, only(&name.table))
        }
        Command::Archive(
            ArchiveCommand::On { table, .. } | ArchiveCommand::Off { table } | ArchiveCommand::Verify { table },
        ) => (Role::Admin, only(table)),
        Command::Backup(BackupCommand::Create { table, .. }) => (Role::Admin, named_or_all(table.iter())),
        Command::Backup(BackupCommand::Restore { table, .. }) => {
            (Role::Admin, named_or_all(table.iter().flat_map(|TableAs(names)| names)))
        }
        Command::Cluster(ClusterCommand::Home(home)) if home.changes_home() => (Role::Admin, Scope::AllTables),
        Command::Status
        | Command::Nodes
        | Command::Links
        | Command::Security
        | Command::Ring { .. }
        | Command::Leaders { .. }
        | Command::Metadata
        | Command::Tasks
        | Command::Hints
        | Command::Tombstones
        | Command::Top(_)
        | Command::History(_)
        | Command::Events(_)
        | Command::Metrics { .. }
        | Command::Task(TaskCommand::Show { .. })
        | Command::Cluster(ClusterCommand::Plan | ClusterCommand::Home(_))
        | Command::Repair(RepairCommand::Status)
        | Command::Archive(ArchiveCommand::List)
        | Command::Backup(BackupCommand::List | BackupCommand::Show { .. }) => (Role::Read, Scope::AllTables),
        Command::Task(TaskCommand::Cancel { .. } | TaskCommand::Retry { .. })
        | Command::Repair(RepairCommand::Run { .. } | RepairCommand::Pause | RepairCommand::Resume)
        | Command::Backup(BackupCommand::Verify { .. } | BackupCommand::Delete { .. })
        | Command::Cluster(
            ClusterCommand::Join { .. }
            | ClusterCommand::Leave { .. }
            | ClusterCommand::Replace(_)
            | ClusterCommand::Remove { .. }
            | ClusterCommand::DeclareLost { .. }
            | ClusterCommand::Weight { .. }
            | ClusterCommand::Rebalance
            | ClusterCommand::Commit
            | ClusterCommand::Abort
            | ClusterCommand::Recover(_),
        ) => (Role::Admin, Scope::AllTables),
    })
}

fn only(table: &str) -> Scope<'_> {
    Scope::Tables(vec![table])
}

fn named_or_all<'a>(tables: impl Iterator<Item = &'a String>) -> Scope<'a> {
    let tables: Vec<&str> = tables.map(String::as_str).collect();
    if tables.is_empty() { Scope::AllTables } else { Scope::Tables(tables) }
}
