//! What the cluster remembers for its backups and archives.
//!
//! Each member records its schedule here, so that its retention also counts while it is down. An
//! archive is marked during its first copy, which needs the table's records and the nodes' help.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use slipring_dynamo::node_id::NodeId;

/// How often a member takes a backup, and which backups it wants to be kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupSchedule {
    /// One backup is taken in each period of this length, or none for 0. Periods count from the
    /// Unix epoch.
    pub interval_s: u64,
    /// How many of the latest backups are kept.
    pub keep_last: usize,
    /// For how many days the last backup of each day is kept.
    pub keep_daily: usize,
    /// For how many weeks the last backup of each week is kept.
    pub keep_weekly: usize,
}

/// The part of the metadata that concerns backups and archives.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupState {
    /// The entry is `None` if the member has configured neither a schedule nor a retention.
    pub schedules: BTreeMap<NodeId, Option<BackupSchedule>>,
    /// The ids of the archives that have no complete copy of their table yet.
    pub(super) first_copies: BTreeSet<u64>,
}

impl BackupState {
    /// Returns the schedules of these members, or a member that has not recorded its own yet.
    pub fn schedules_of<'a>(
        &self,
        members: impl IntoIterator<Item = &'a NodeId>,
    ) -> Result<Vec<BackupSchedule>, &'a NodeId> {
        let mut schedules = Vec::new();
        for member in members {
            schedules.extend(*self.schedules.get(member).ok_or(member)?);
        }
        Ok(schedules)
    }

    /// Whether a member should record its schedule. In a cluster without any, none does.
    pub fn lacks_schedule(&self, member: &NodeId, schedule: Option<BackupSchedule>) -> bool {
        match self.schedules.get(member) {
            Some(recorded) => *recorded != schedule,
            None => schedule.is_some() || !self.schedules.is_empty(),
        }
    }

    pub fn is_in_first_copy(&self, archive: u64) -> bool {
        self.first_copies.contains(&archive)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.schedules.is_empty() && self.first_copies.is_empty()
    }
}
