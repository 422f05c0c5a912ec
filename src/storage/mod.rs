//! Where a node's bytes live.
//!
//! ```text
//!  Node actor ── Committer ──┐            point reads, scans
//!  Node actor ── Committer ──┤ GroupCommit     │
//!                            ▼ (one thread)    ▼
//!                        ┌──────── Storage ────────┐
//!                        │ FjallStorage │ MemoryStorage │
//!                        └──────────────┴───────────────┘
//!  DataDirectory: lock, identity, generation, and the engine's own folder
//! ```
//!
//! [`Storage`] is the whole contract: a checksum-verified point read, an ordered scan, an atomic
//! commit, a sync. [`FjallStorage`] keeps it on a disk; [`MemoryStorage`] keeps it in memory and
//! can crash, tear, rot and fill up on demand. Both store every value inside the same [`frame`].
//! [`GroupCommit`] lets many submitters share one disk sync. [`DataDirectory`] makes sure that one
//! process owns the folder and that no two lives of a node share a generation.

mod atomic_file;
mod batch;
mod contract;
mod data_directory;
mod engine;
mod errors;
mod fjall_errors;
mod fjall_options;
mod fjall_storage;
#[cfg(test)]
mod fjall_storage_tests;
#[cfg(test)]
mod fjall_upkeep_tests;
pub mod frame;
mod garbage;
mod group_commit;
mod half_created;
mod identity;
mod journal_tail;
mod machine_memory;
mod memory_journal;
mod memory_storage;
mod merge_down;
mod permissions;
mod reclaim;
mod reclaimer;
mod snapshot;
mod space;
mod space_gate;
mod stored_options;
mod write_buffer_size;

pub use atomic_file::atomic_write;
pub use batch::{Batch, MAX_KEY_BYTES, MAX_VALUE_BYTES, Persist, Write};
pub use contract::{SCAN_PAGE_BYTES, ScanPage, ScanRange, Storage, Usage};
pub use data_directory::{ClaimedDirectory, DataDirectory, StateFile};
pub use errors::{CommitError, OpenError, ReadError, StateFileError};
pub use fjall_errors::EngineOpenError;
pub use fjall_options::EngineOptions;
pub use fjall_storage::FjallStorage;
pub use group_commit::{CommitOutcome, Committer, CommitterSource, Durability, GroupCommit, OutcomeSink, Ticket};
pub use machine_memory::fitting_cache_bytes;
pub use memory_storage::MemoryStorage;
pub use space::Space;
pub use space_gate::{SpaceProbe, SpaceReading};

#[cfg(test)]
mod tests;
