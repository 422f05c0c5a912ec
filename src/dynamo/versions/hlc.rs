//! A hybrid logical clock: time stamps that follow the wall clock and never run backwards.
//!
//! ```text
//!   63                    16 15        0
//!  +------------------------+-----------+
//!  | wall clock, ms (48 bit)|  counter  |      compared as one number
//!  +------------------------+-----------+
//! ```
//!
//! After Kulkarni et al., "Logical Physical Clocks" (2014). The wall clock is an argument, so a
//! clock that jumps, freezes or runs backwards is an ordinary test case. The
//! `ceiling` must survive a restart, so the owner stores it durably and starts the
//! next clock above it. `minter` handles a wall clock that was ahead and is set back.

use std::fmt;

use serde::{Deserialize, Serialize};
use thiserror::Error;

const COUNTER_BITS: u32 = 16;

/// How far a new ceiling lies beyond the last time stamp. A restarted clock may run ahead by this
/// much. So it must be far below any `limits.max_clock_skew_ms`, or other replicas would refuse a
/// restarted replica's dots.
const CEILING_STEP_MS: u64 = 4;

/// The ceiling is raised once the clock is closer to it than this.
const CEILING_MARGIN_MS: u64 = 2;

/// Wall clock readings are capped at this many ms since 1970, the year 6429. Half of all time
/// stamps lie beyond it, so no wall clock can exhaust them.
const LATEST_WALL_MS: u64 = 1 << 47;

/// One reading of an `Hlc`: milliseconds since the Unix epoch and a counter, compared as one
/// number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct HlcTime(u64);

impl HlcTime {
    /// The first instant of a wall clock millisecond.
    pub const fn from_unix_ms(unix_ms: u64) -> Self {
        Self(unix_ms << COUNTER_BITS)
    }

    /// The wall clock part, in ms since the Unix epoch.
    pub const fn unix_ms(self) -> u64 {
        self.0 >> COUNTER_BITS
    }

    /// The number that is compared and stored.
    pub const fn as_u64(self) -> u64 {
        self.0
    }

    /// The inverse of [`as_u64`](Self::as_u64).
    pub const fn from_u64(bits: u64) -> Self {
        Self(bits)
    }

    /// Returns the later of this time stamp and the wall clock.
    #[must_use]
    pub fn at_least(self, now_ms: u64) -> Self {
        self.max(Self::from_unix_ms(now_ms.min(LATEST_WALL_MS)))
    }

    /// The least time stamp that is greater.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}

impl fmt::Display for HlcTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let counter = self.0 & ((1 << COUNTER_BITS) - 1);
        write!(f, "{}.{counter}", self.unix_ms())
    }
}

/// A remote time stamp lies further ahead of the local wall clock than the configured bound.
///
/// It was not observed: the local clock is unchanged. One of the two wall clocks is wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error, Serialize, Deserialize)]
#[error("a time stamp {ahead_ms} ms ahead of this node's clock was refused (limits.max_clock_skew_ms = {max_skew_ms})")]
pub struct TooFarAhead {
    /// Distance from the local wall clock, in ms.
    pub ahead_ms: u64,
    /// The bound it exceeds, in ms.
    pub max_skew_ms: u64,
}

/// The clock of one replica. Every time stamp it gives is greater than any it gave or observed
/// before.
#[derive(Clone, Debug)]
pub(crate) struct Hlc {
    last: HlcTime,
    ceiling: HlcTime,
}

impl Hlc {
    /// Returns a clock that starts above `floor`, the stored ceiling of this replica's last clock.
    pub(crate) fn starting_above(floor: HlcTime) -> Self {
        Self { last: floor, ceiling: floor }
    }

    /// Returns the next time stamp, which is the wall clock or, if that is not later, the last time
    /// stamp plus one.
    pub(crate) fn tick(&mut self, now_ms: u64) -> HlcTime {
        self.last = self.last.next().at_least(now_ms);
        self.last
    }

    /// Moves the clock past a time stamp that this replica already holds, because the next write
    /// must exceed every time stamp stored here.
    pub(crate) fn advance_past(&mut self, stored: HlcTime) {
        self.last = self.last.max(stored);
    }

    /// Returns a new ceiling if the clock is close to the old one. Store it durably with the
    /// current write, so that a later clock starts above every time stamp of this one.
    pub(crate) fn raise_ceiling(&mut self) -> Option<HlcTime> {
        if self.last.unix_ms() + CEILING_MARGIN_MS < self.ceiling.unix_ms() {
            return None;
        }
        self.ceiling = HlcTime::from_unix_ms(self.last.unix_ms() + CEILING_STEP_MS);
        Some(self.ceiling)
    }

    /// The greatest time stamp given or observed.
    pub(crate) fn last(&self) -> HlcTime {
        self.last
    }

    /// Returns the ceiling that [`raise_ceiling`](Self::raise_ceiling) last set.
    pub(crate) fn ceiling(&self) -> HlcTime {
        self.ceiling
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::{CEILING_STEP_MS, Hlc, HlcTime};

    proptest! {
        #[test]
        fn never_runs_backwards_whatever_the_wall_clock_does(walls in prop::collection::vec(0_u64..1 << 40, 1..50)) {
            let mut clock = Hlc::starting_above(HlcTime::default());
            let mut last = HlcTime::default();
            for wall in walls {
                let time = clock.tick(wall);
                prop_assert!(time > last);
                last = time;
            }
        }

        #[test]
        fn a_restart_with_an_older_wall_clock_exceeds_everything_given_before(
            walls in prop::collection::vec(0_u64..1 << 40, 1..50), wall_after in 0_u64..1 << 40,
        ) {
            let mut clock = Hlc::starting_above(HlcTime::default());
            let mut stored = HlcTime::default();
            for wall in walls {
                clock.tick(wall);
                stored = clock.raise_ceiling().unwrap_or(stored);
            }
            prop_assert!(Hlc::starting_above(stored).tick(wall_after) > clock.last());
        }

        #[test]
        fn a_restart_does_not_run_ahead(walls in prop::collection::vec(0_u64..1 << 40, 1..50), passed_ms in 0_u64..2_000) {
            let mut clock = Hlc::starting_above(HlcTime::default());
            let mut stored = HlcTime::default();
            for wall in walls {
                clock.tick(wall);
                stored = clock.raise_ceiling().unwrap_or(stored);
            }
            let now_ms = clock.last().unix_ms() + passed_ms;
            let first = Hlc::starting_above(stored).tick(now_ms);
            prop_assert!(first.unix_ms() <= now_ms.max(clock.last().unix_ms() + CEILING_STEP_MS));
        }
    }
}
