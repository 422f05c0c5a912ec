//! Bounds the writes that wait for this node's disk.
//!
//! Clients go on once a quorum has their writes, so nothing slows them down for a replica with a
//! slow disk. That replica refuses what it has no memory for, and gets it later as hints.

use slipring_memory::Meter;
use slipring_messages::{LinkError, Overloaded};

use super::Node;

impl Node {
    /// Makes the shard share this bound with the others.
    pub(crate) fn with_unsynced(mut self, meter: &Meter) -> Self {
        self.unsynced = meter.hold(0);
        self
    }

    pub(super) fn count_unsynced(&mut self) {
        self.unsynced.resize(self.records.pending().bytes() + self.logs.unsynced_bytes());
    }

    /// Fails if the disk is too far behind for another write.
    pub(super) fn check_unsynced(&mut self) -> Result<(), LinkError> {
        self.count_unsynced();
        let meter = self.unsynced.meter();
        if !meter.is_full() {
            return Ok(());
        }
        let limit = "the writes that wait for a replica's disk, in bytes".to_owned();
        Err(Overloaded { limit, max: meter.limit() as u64 }.into())
    }
}
