//! Where a restored or imported table comes from, and which task fills it.
//!
//! The record is part of the table's schema, so every node knows it, and it outlives the node that
//! does the work.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::table_name::TableName;

/// The restore that fills a table, or has filled it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restore {
    /// Tables that are restored by the same request share this id.
    pub id: u64,
    /// The number of the only task that may write to the table. Each resumption changes it.
    pub run: u64,
    /// The name of the node that runs that task.
    pub node: String,
    /// What the table is filled with.
    pub origin: RestoreOrigin,
    /// The TTL attribute of the original table. A restore turns expiry off.
    pub ttl_attribute: Option<String>,
    /// Why the last try has failed, while the restore is unfinished.
    pub last_error: Option<String>,
    /// How many keys the table has received, once the restore is finished.
    pub items: Option<u64>,
}

/// A table as it was at one time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreOrigin {
    /// Where its items are kept.
    pub source: RestoreSource,
    /// The name of the original table.
    pub table: TableName,
    /// The time of the items, or the start of an import, in ms since the Unix epoch.
    pub at_ms: u64,
}

/// Where the items of a restore are kept.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RestoreSource {
    /// The backup with this name.
    Backup(String),
    /// The archive with this id.
    Archive(u64),
    /// The files of the import with this id.
    Import(u64),
}

impl fmt::Display for RestoreOrigin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.source {
            RestoreSource::Backup(name) => write!(f, "`{}` in the backup {name}", self.table),
            RestoreSource::Archive(_) => write!(f, "the archive of `{}`", self.table),
            RestoreSource::Import(id) => write!(f, "the files of the import {id:016x}"),
        }
    }
}
