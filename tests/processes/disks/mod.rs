//! Disks that are full, slow, failing or rolled back.

mod alone;
mod rolled_back_disk;
#[cfg(target_os = "linux")]
mod slow_disk;
