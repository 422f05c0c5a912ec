//! Chooses the size at which a write buffer is flushed.
//!
//! Replicas take the same writes. With one fixed size they would all flush at the same moment, and
//! a put that needs two of three disks would wait for a busy one. So each buffer gets a random
//! size.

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

    /// Draws the size of the next buffer.
    pub(crate) fn draw(&self) {
        // Without a random number the buffer is as large as it may be.
        let random = getrandom::u64().unwrap_or(u64::MAX);
        self.now.store(between_half_and_all(self.largest, random), Ordering::Relaxed);
    }
}

fn between_half_and_all(largest: u64, random: u64) -> u64 {
    let part = random as f64 / u64::MAX as f64;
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
        fn a_buffer_is_neither_small_nor_too_large(largest in 1_u64 << 20..1 << 40, random: u64) {
            let size = between_half_and_all(largest, random);
            prop_assert!((largest / 2..=largest).contains(&size), "{size} of {largest}");
        }
    }
}
