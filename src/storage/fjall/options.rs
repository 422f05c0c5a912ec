//! How the fjall engine is set up, and why with these numbers.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use fjall::compaction::Leveled;
use fjall::config::{PartitioningPolicy, PinningPolicy};
use fjall::{CompressionType, Database, DatabaseBuilder, KeyspaceCreateOptions, KvSeparationOptions};

use super::reclaim::{MIN_STALE_PART, REWRITTEN_PART};
use crate::storage::Space;

const MIB: u64 = 1024 * 1024;

/// A write buffer is sealed only while fewer than this many sealed ones wait to be flushed. At
/// four, fjall would sleep inside a commit in steps of 100 ms, and for ever if its workers have
/// failed.
pub(crate) const MAX_SEALED_BUFFERS: usize = 3;

/// Background threads of the engine. The first only flushes: it puts a compaction that it meets
/// back into the queue, again and again, until another thread takes it. Each flush asks for as many
/// compactions as there are threads, of which one has work to do. So with two threads the first
/// spins for as long as the second compacts; the third thread takes the rest.
const WORKER_THREADS: usize = 3;

/// Files that the engine keeps open for reads, at most.
const OPEN_FILES: usize = 400;

/// Whether filters and indexes of tables stay in memory: 1.6 bytes for each item. Otherwise a read
/// fetches and checks whole blocks of them, which grow with the table, and a read of ten million
/// items takes 14 times as long.
pub(crate) const KEEP_ALL: bool = true;

/// Whether filters and indexes are divided. What stays in memory needs no division.
pub(crate) const NEVER: bool = false;

/// Size of a table. Tables hold keys and where their values lie: a write buffer becomes a table of
/// about a thirteenth of its size. The first level holds four tables of this size, so it is about
/// as large as what is merged into it; a much larger one would be written anew for a few keys.
pub(crate) const TABLE_BYTES: u64 = 4 * MIB;

/// The smallest journal limit that fjall accepts, in bytes.
const MIN_JOURNAL_BYTES: u64 = 64 * MIB;

/// What the engine may take of memory and disk.
///
/// With the defaults it takes, beside its indexes and filters (about 2 bytes for each item), at
/// most the cache (32 MiB) and four write buffers of 16 MiB of a keyspace under load. Beside the
/// items, journals and what waits for compaction take up to about 300 MiB of the device: do not run
/// it on less than 1 GiB.
#[derive(Clone, Debug)]
pub struct EngineOptions {
    /// Bytes of blocks and values kept in memory for reads. The operating system's page cache
    /// stands behind it, so a small one costs little.
    pub cache_bytes: u64,
    /// A keyspace's write buffer is flushed to a table when it is larger than a size between half
    /// of this and all of it, in bytes. Smaller means less memory and a faster start, and more
    /// compaction.
    pub write_buffer_bytes: u64,
    /// Journals on disk, in bytes, before the keyspaces that hold them back are flushed. At least
    /// 64 MiB. It bounds what a start has to replay.
    pub journal_bytes: u64,
    /// Files that are kept open for reads. Compaction opens some more for a while.
    pub open_files: usize,
    /// Bytes of the device that writes leave free, for compaction and recovery. `None`: a tenth of
    /// the device, at most 512 MiB.
    pub reserve_bytes: Option<u64>,
    /// A commit that has waited this long for flushes is refused with
    /// [`CommitError::Stalled`](crate::storage::CommitError::Stalled).
    pub stall_limit: Duration,
    /// Open also when the newest journal is damaged before its last batch, and drop what follows.
    /// Right with [`Durability::Interval`](crate::storage::Durability::Interval), where a power loss can
    /// leave several torn batches; wrong with `Always`, where it hides that acknowledged puts are
    /// lost.
    pub cut_rotten_tail: bool,
}

impl Default for EngineOptions {
    fn default() -> Self {
        Self {
            cache_bytes: 32 * MIB,
            write_buffer_bytes: 16 * MIB,
            journal_bytes: 128 * MIB,
            open_files: OPEN_FILES,
            reserve_bytes: None,
            stall_limit: Duration::from_secs(10),
            cut_rotten_tail: false,
        }
    }
}

impl EngineOptions {
    pub(crate) fn database(&self, path: &Path) -> DatabaseBuilder<Database> {
        Database::builder(path)
            // fjall counts the bytes of values and blocks only. The allocator rounds them up and
            // keeps those of each thread apart, so that what one thread reads and another drops
            // leaves holes: with 2 to 16 threads that makes 1.8 to 2.6 times as much.
            .cache_size(self.cache_bytes / 5 * 2)
            .worker_threads(WORKER_THREADS)
            .max_cached_files(Some(self.open_files))
            // To check a journal, fjall packs its values again. Another release of the packer may
            // pack them otherwise, and what a killed node has acknowledged would count as damaged.
            .journal_compression(CompressionType::None)
            .max_journaling_size(self.journal_bytes.max(MIN_JOURNAL_BYTES))
    }
}

/// Records are separated from their keys (from 1 KiB up), which halves the write amplification.
/// Hints, metadata and index entries are small or short-lived: a plain tree suits them.
///
/// What is changed here must be added to `stored_options`, or keyspaces that exist keep what they
/// have.
///
/// fjall never rotates a write buffer by itself here: `FjallStorage` does so on the committing
/// thread. fjall's own way queues a rotation with every commit past the limit; when that queue is
/// full, its workers wait for room in the queue that only they drain, and nothing is ever flushed
/// again.
pub(crate) fn keyspace_options(space: Space) -> KeyspaceCreateOptions {
    let options = KeyspaceCreateOptions::default()
        .max_memtable_size(u64::MAX)
        .filter_block_pinning_policy(PinningPolicy::all(KEEP_ALL))
        .index_block_pinning_policy(PinningPolicy::all(KEEP_ALL))
        .filter_block_partitioning_policy(PartitioningPolicy::all(NEVER))
        .index_block_partitioning_policy(PartitioningPolicy::all(NEVER))
        .compaction_strategy(Arc::new(Leveled::default().with_table_target_size(TABLE_BYTES)));
    match space {
        Space::Records => {
            let separation = KvSeparationOptions::default();
            let separation = separation.staleness_threshold(MIN_STALE_PART).age_cutoff(REWRITTEN_PART);
            options.with_kv_separation(Some(separation))
        }
        Space::Hints | Space::Meta | Space::Indexes => options,
    }
}
