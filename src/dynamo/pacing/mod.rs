//! Decides how fast the background work of a node goes.
//!
//! All such work runs in *slices*, and pays for each one with a pause. Three limits set its length:
//!
//! ```text
//!   a share of the time    while the node has clients; it halves when they suffer   time_share.rs
//!   a ceiling in bytes     one for all jobs, which divide it and the time           pace.rs
//!   the job's own rates    if an operator has set any                               rates.rs
//! ```

pub mod batch_size;
pub mod pace;
pub mod rates;
pub mod time_share;

use std::time::Duration;

/// A kind of background work.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Job {
    /// Fetches data that this node has lost, or that one of its logs waits for.
    Refill,
    /// Fetches partitions that move to this node.
    Move,
    Hints,
    Repair,
    /// Copies tables into backups and archives.
    Backup,
    Restore,
    /// Builds and checks indexes, and recounts items.
    Index,
    /// Removes tombstones, dropped tables and indexes, and moved partitions.
    Cleanup,
    Audit,
}

impl Job {
    /// Returns the label of the job's metrics.
    pub fn name(self) -> &'static str {
        match self {
            Self::Refill => "refill",
            Self::Move => "move",
            Self::Hints => "hints",
            Self::Repair => "repair",
            Self::Backup => "backup",
            Self::Restore => "restore",
            Self::Index => "index",
            Self::Cleanup => "cleanup",
            Self::Audit => "audit",
        }
    }

    /// Data that lacks a replica comes first, and the audit last.
    fn weight(self) -> u32 {
        match self {
            Self::Refill | Self::Move | Self::Hints => 8,
            Self::Repair | Self::Backup | Self::Restore | Self::Index | Self::Cleanup => 2,
            Self::Audit => 1,
        }
    }
}

/// An amount of work.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Spent {
    pub records: u64,
    pub bytes: u64,
}

/// A finished piece of a job. Its times count from any fixed instant.
#[derive(Clone, Copy, Debug)]
pub struct Slice {
    pub job: Job,
    pub began: Duration,
    pub ended: Duration,
    pub spent: Spent,
}

impl Slice {
    pub fn took(&self) -> Duration {
        self.ended.saturating_sub(self.began)
    }
}

/// Returns how long an amount takes at a rate.
fn time_for(amount: u64, per_s: u64) -> Duration {
    Duration::from_secs_f64(amount as f64 / per_s.max(1) as f64)
}
