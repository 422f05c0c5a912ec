//! Bounds the items that one command keeps decoded. Only the console needs that, because its
//! commands run inside a node.

use std::sync::atomic::{AtomicUsize, Ordering};

use slipring_item::footprint::Footprint;

use crate::failure::Failure;

pub struct ItemRoom {
    max_bytes: usize,
    used_bytes: AtomicUsize,
}

impl ItemRoom {
    pub fn of(max_bytes: usize) -> Self {
        Self { max_bytes, used_bytes: AtomicUsize::new(0) }
    }

    pub fn is_full(&self) -> bool {
        self.used_bytes.load(Ordering::Relaxed) > self.max_bytes
    }

    /// Counts an encoded item that will be kept. The first one always fits.
    pub fn take(&self, item: &[u8]) -> Result<(), Failure> {
        if self.is_full() {
            return Err(Failure::TooManyItems);
        }
        self.used_bytes.fetch_add(Footprint::of_encoded(item).in_flight(), Ordering::Relaxed);
        Ok(())
    }
}
