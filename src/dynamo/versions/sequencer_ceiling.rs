//! Keeps a sequencer's clock from going back across a restart, even behind writes that it sent but
//! never stored.
//!
//! ```text
//!   time stamp ──▶ below the ceiling on the disk? ── yes ──▶ the write goes to the replicas
//!                        └─ no ──▶ it waits until a higher ceiling is on the disk
//! ```
//!
//! A failed write may remain on another replica. After a restart the sequencer starts above the
//! ceiling, so its writes outrank that one, whatever the wall clock shows. The ceiling is raised
//! ahead of need, so only the first write after a pause waits for it.

use super::hlc::HlcTime;

/// How far a new ceiling lies beyond the time stamp that triggers it. A node that restarts at once
/// runs ahead by this much, so it is well below the default of `limits.max_clock_skew_ms`.
const STEP_MS: u64 = 200;

/// The ceiling is raised once time stamps are closer to it than this, in ms.
const MARGIN_MS: u64 = 100;

/// The ceiling of one shard since the process started.
#[derive(Clone, Copy, Debug, Default)]
pub struct SequencerCeiling {
    on_disk: HlcTime,
}

impl SequencerCeiling {
    /// Whether a write with this time stamp may leave the node.
    #[must_use]
    pub fn covers(self, time: HlcTime) -> bool {
        time <= self.on_disk
    }

    /// A higher ceiling to store, if this time stamp is close to the present one or beyond it.
    #[must_use]
    pub fn raised_for(self, time: HlcTime) -> Option<HlcTime> {
        let later = |ms: u64| HlcTime::from_u64(time.as_u64().saturating_add(HlcTime::from_unix_ms(ms).as_u64()));
        (!self.covers(later(MARGIN_MS))).then(|| later(STEP_MS))
    }

    /// Records that this ceiling is durable.
    pub fn stored(&mut self, ceiling: HlcTime) {
        self.on_disk = self.on_disk.max(ceiling);
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        /// Each ceiling is durable before the next write, as it is under a steady load.
        #[test]
        fn only_a_write_after_a_pause_waits(pauses_ms in prop::collection::vec(0_u64..400, 1..50)) {
            let (mut ceiling, mut now_ms) = (SequencerCeiling::default(), 1_000_000);
            for (number, pause_ms) in pauses_ms.into_iter().enumerate() {
                now_ms += pause_ms;
                let time = HlcTime::from_unix_ms(now_ms);
                if number == 0 || pause_ms > STEP_MS {
                    prop_assert!(!ceiling.covers(time));
                } else if pause_ms <= MARGIN_MS {
                    prop_assert!(ceiling.covers(time));
                }
                ceiling.raised_for(time).into_iter().for_each(|raised| ceiling.stored(raised));
                prop_assert!(ceiling.covers(time));
            }
        }
    }
}
