//! The arguments of `backup`.

use std::str::FromStr;

use clap::Subcommand;

/// What to do with backups.
#[derive(Clone, Debug, PartialEq, Subcommand)]
pub enum BackupCommand {
    /// List the backups in the node's `backup.directory`
    List,
    /// Show a backup's tables and item counts
    Show {
        /// The backup
        name: String,
    },
    /// Back up a consistent snapshot of all tables while the cluster serves
    Create {
        /// The backup's name: 1 to 64 characters from a-z, 0-9 and `-`
        name: String,
        /// Only this table; may be repeated
        #[arg(long, value_name = "TABLE")]
        table: Vec<String>,
        /// Write all items, and reuse no file of an earlier backup
        #[arg(long)]
        full: bool,
    },
    /// Read a whole backup and check every hash and count
    Verify {
        /// The backup
        name: String,
    },
    /// Restore a backup's tables; existing data is never overwritten
    Restore {
        /// The backup
        name: String,
        /// Restore only this table, optionally under a new name; may be repeated
        #[arg(long, value_name = "TABLE[=NEW]")]
        table: Vec<TableAs>,
    },
    /// Delete a backup; files that other backups need are kept
    Delete {
        /// The backup
        name: String,
        /// Repeat the backup's name to confirm
        #[arg(long, value_name = "NAME")]
        confirm: String,
    },
}

/// A table, and the name that it is restored under.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TableAs(pub [String; 2]);

impl FromStr for TableAs {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (from, to) = text.split_once('=').unwrap_or((text, text));
        if from.is_empty() || to.is_empty() {
            return Err("write TABLE, or TABLE=NEW to restore it under another name".to_owned());
        }
        Ok(Self([from.to_owned(), to.to_owned()]))
    }
}
