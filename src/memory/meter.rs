//! Counts the memory of replication, which cannot wait for a permit.
//!
//! Work that finds its meter full is left to hints instead.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The bytes that all threads hold for one use. Clones share the count.
#[derive(Clone, Debug)]
pub struct Meter {
    used: Arc<AtomicUsize>,
    limit: usize,
}

/// One holder's part of a [`Meter`]. It is given back on drop.
#[derive(Debug)]
pub struct Holding {
    meter: Meter,
    bytes: usize,
}

impl Meter {
    pub(crate) fn new(limit: usize) -> Self {
        Self { used: Arc::default(), limit }
    }

    pub fn unlimited() -> Self {
        Self::new(usize::MAX)
    }

    pub fn used(&self) -> usize {
        self.used.load(Ordering::Relaxed)
    }

    pub fn limit(&self) -> usize {
        self.limit
    }

    pub fn is_full(&self) -> bool {
        self.used() >= self.limit
    }

    /// Counts the bytes even if they exceed the limit.
    pub fn hold(&self, bytes: usize) -> Holding {
        let mut holding = Holding { meter: self.clone(), bytes: 0 };
        holding.resize(bytes);
        holding
    }
}

impl Holding {
    pub fn meter(&self) -> &Meter {
        &self.meter
    }

    pub fn grow(&mut self, bytes: usize) {
        self.resize(self.bytes + bytes);
    }

    pub fn shrink_to(&mut self, bytes: usize) {
        self.resize(self.bytes.min(bytes));
    }

    pub fn resize(&mut self, bytes: usize) {
        let before = std::mem::replace(&mut self.bytes, bytes);
        if bytes != before {
            // The addition wraps too, so it subtracts if the holding has shrunk.
            self.meter.used.fetch_add(bytes.wrapping_sub(before), Ordering::Relaxed);
        }
    }
}

impl Drop for Holding {
    fn drop(&mut self) {
        self.resize(0);
    }
}
