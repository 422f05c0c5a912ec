//! The node's allocator.
//!
//! The other programs use mimalloc. That keeps up to a hundred blocks for each thread which other
//! threads have freed, and the reader threads pass on all that they allocate.

use tikv_jemalloc_ctl::{Access as _, AsName as _};

use super::log::complain;

/// Freed memory returns to the system within this time. jemalloc's default of ten seconds lets the
/// bursts of several threads add up to more than `node.memory_bytes`.
const DECAY_MS: isize = 500;

#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// Keeps the size of the process close to the memory that it uses. Call it before any thread
/// starts, even the log's, because a new thread's arena copies the setting only once.
pub fn return_freed_memory() {
    for setting in ["arena.0.dirty_decay_ms\0", "arenas.dirty_decay_ms\0"] {
        if let Err(error) = setting.name().write(DECAY_MS) {
            warn("freed memory will return to the system only after ten seconds", &error);
        }
    }
    #[cfg(target_os = "linux")]
    if let Err(error) = tikv_jemalloc_ctl::background_thread::write(true) {
        warn("idle threads will keep the memory that they have freed", &error);
    }
    // One live block would keep a whole huge page.
    #[cfg(target_os = "linux")]
    if let Err(error) = rustix::thread::disable_transparent_huge_pages(true) {
        warn("transparent huge pages stay on, so the node may use more memory", &error);
    }
}

fn warn(consequence: &str, error: &impl std::fmt::Display) {
    complain(&format!("slipring-node: warning: {consequence}: {error}"));
}
