//! Divides a node's memory among its uses.

const MIB: u64 = 1 << 20;

/// The budget of a node that cannot find out how much memory it has, or that is simulated.
const UNKNOWN_BYTES: u64 = 4_096 * MIB;

/// The default record cache grows no further, because the page cache serves the rest.
const RECORD_CACHE_MAX: u64 = 96 * MIB;

/// The engine has up to four write buffers for records, and as many for logs.
const WRITE_BUFFERS: u64 = 8;

/// Larger write buffers would slow a start down.
const WRITE_BUFFER_MAX: u64 = 64 * MIB;

/// More values in flight than this on one worker would not raise its throughput. They would time
/// out with an unknown outcome, whereas a request that waits for a permit can still be refused.
const VALUES_PER_WORKER_MAX: u64 = 32 * MIB;

/// Likewise for the number of items, however small they are.
const ITEMS_PER_WORKER_MAX: u64 = 2_048;

/// What the tasks and messages for one item in flight may take.
const ITEM_MIN: u64 = 32 << 10;

/// Each worker needs about this much work in flight to fill its messages and syncs.
const FLOOD_PER_WORKER: u64 = 96 << 10;

/// The most bytes of each use. The rest is for the program, for replication and background work,
/// and for the item that each thread is decoding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shares {
    pub total: u64,
    pub record_cache: u64,
    pub engine_cache: u64,
    pub vector_cache: u64,
    pub(crate) write_buffers: u64,
    /// The logs that this node leads. It follows about twice as much.
    pub logs: usize,
    /// The unsent frames of one link. Each worker has its own link to a slow peer.
    pub link: usize,
    /// The writes that wait for the disk. It exceeds what the clients of three nodes have in
    /// flight, so only a replica that the others leave behind gets there.
    pub(crate) unsynced: usize,
    /// The answered writes that wait for their last replicas.
    pub(crate) trailing: usize,
    pub console: usize,
    pub(crate) bodies: usize,
    pub(crate) values: usize,
    pub(crate) replies: usize,
    /// What a request reserves of `replies` for each item, beside its size.
    pub(crate) item_min: usize,
    /// The work that a flood may always have in flight beside a modest key. It is no memory.
    pub(crate) flood: usize,
    pub(crate) forwarded: usize,
    pub(crate) replica_reads: usize,
    /// The values of one request. One that exceeds its pool runs without other large ones.
    pub(crate) request_max: usize,
}

impl Default for Shares {
    fn default() -> Self {
        Self::of(0, 1, 0, 0, 0)
    }
}

impl Shares {
    /// A size of 0 is chosen here. Caches that the operator has sized keep their size.
    pub fn of(total: u64, workers: usize, record_cache: u64, engine_cache: u64, vector_cache: u64) -> Self {
        let or_else = |bytes: u64, default: u64| if bytes == 0 { default } else { bytes };
        let total = or_else(total, UNKNOWN_BYTES);
        let record_cache = or_else(record_cache, RECORD_CACHE_MAX.min(total / 16));
        let engine_cache = or_else(engine_cache, total / 16);
        let rest = total.saturating_sub(record_cache + engine_cache + vector_cache).max(total / 4);
        let bytes = |bytes: u64| usize::try_from(bytes).unwrap_or(usize::MAX);
        let values = (rest / 12).min(VALUES_PER_WORKER_MAX * workers as u64);
        let replies = rest / 8;
        Self {
            total,
            record_cache,
            engine_cache,
            // Most nodes never fill this cache, so by default it does not shrink the pools.
            vector_cache: or_else(vector_cache, rest / 32),
            write_buffers: (rest / 12).min(WRITE_BUFFER_MAX * WRITE_BUFFERS),
            logs: bytes(rest / 48),
            link: bytes(rest / 12 / workers.max(2) as u64),
            unsynced: bytes(rest / 16),
            trailing: bytes(rest / 24),
            console: bytes(rest / 16),
            bodies: bytes(rest / 16),
            values: bytes(values),
            replies: bytes(replies),
            item_min: bytes(ITEM_MIN.max(replies / ITEMS_PER_WORKER_MAX / workers.max(1) as u64)),
            flood: bytes(FLOOD_PER_WORKER * workers.max(1) as u64),
            forwarded: bytes(values),
            replica_reads: bytes(rest / 16),
            request_max: bytes(rest / 5),
        }
    }

    /// The size at which the engine flushes one write buffer.
    pub fn write_buffer(&self) -> u64 {
        self.write_buffers / WRITE_BUFFERS
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn the_shares_leave_a_reserve(total in 256 * MIB..1 << 40, workers in 1..64_usize, cache_percent in 0..60_u64) {
            let it = Shares::of(total, workers, total * cache_percent / 100, 0, 0);
            let pools = it.console + it.bodies + it.values + it.replies + it.forwarded + it.replica_reads;
            let work = it.write_buffers + it.vector_cache + (pools + 3 * it.logs) as u64;
            prop_assert!(work < (total - it.record_cache - it.engine_cache) * 2 / 3);
        }
    }

    #[test]
    fn a_cache_that_the_operator_has_sized_keeps_its_size() {
        assert_eq!(Shares::of(512 * MIB, 1, 0, 0, 0).record_cache, 32 * MIB);
        assert_eq!(Shares::of(512 * MIB, 1, 200 * MIB, 0, 0).record_cache, 200 * MIB);
    }
}
