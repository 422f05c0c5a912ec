//! What the programs need of their machine: a log that may be stuck, a limit on open files, the
//! clock, and the authorities for HTTPS.

pub mod boxed_task;
pub mod https_client;
pub mod log_queue;
pub mod open_files;
pub mod tasks;

use std::time::{SystemTime, UNIX_EPOCH};

/// The target of the log lines about administrative actions and refused keys.
pub const AUDIT: &str = "slipring::audit";

/// Returns the wall clock, in ms since the Unix epoch.
pub fn now_ms() -> u64 {
    slipring_util::calendar::millis(SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default())
}

/// Returns the memory that this process occupies, without files that the system can drop.
pub fn resident_bytes() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let kibibytes = status.lines().find_map(|line| line.strip_prefix("RssAnon:")?.trim().strip_suffix(" kB"))?;
    Some(kibibytes.parse::<u64>().ok()? << 10)
}
