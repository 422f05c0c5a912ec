//! When a write buffer is written to a table.
//!
//! Replicas take the same writes. If all buffers had one size, the replicas would write theirs at
//! the same instant, and a put that waits for two of three disks would wait for a busy one. So each
//! buffer has a size of its own, drawn by chance.

use std::sync::atomic::{AtomicU64, Ordering};

/// The size of the buffer that is being filled.
#[derive(Debug)]
pub(crate) struct WriteBufferSize {
    largest: u64,
    now: AtomicU64,
}

impl WriteBufferSize {
    /// Sizes up to `largest`, in bytes.
    pub(crate) fn new(largest: u64) -> Self {
        let size = Self { largest, now: AtomicU64::new(largest) };
        size.draw();
        size
    }

    pub(crate) fn is_exceeded_by(&self, bytes: u64) -> bool {
        bytes > self.now.load(Ordering::Relaxed)
    }

    /// A new buffer begins.
    pub(crate) fn draw(&self) {
        // Without a random number the buffer is as large as it may be.
        let chance = getrandom::u64().unwrap_or(u64::MAX);
        self.now.store(between_half_and_all(self.largest, chance), Ordering::Relaxed);
    }
}

fn between_half_and_all(largest: u64, chance: u64) -> u64 {
    let part = chance as f64 / u64::MAX as f64;
    (largest as f64 * (0.5 + part / 2.0)) as u64
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn replicas_write_their_buffers_at_different_times() {
        let sizes = [(); 2].map(|()| WriteBufferSize::new(16 << 20));
        let filled = |size: &WriteBufferSize| {
            (0..20).map(|_| (size.draw(), size.now.load(Ordering::Relaxed)).1).collect::<Vec<u64>>()
        };
        assert_ne!(filled(&sizes[0]), filled(&sizes[1]));
    }

    proptest! {
        #[test]
        fn a_buffer_is_neither_small_nor_too_large(largest in 1_u64 << 20..1 << 40, chance: u64) {
            let size = between_half_and_all(largest, chance);
            prop_assert!((largest / 2..=largest).contains(&size), "{size} of {largest}");
        }
    }
}
