//! The pace at which expired items are deleted. It is slow, to leave room for requests, unless
//! items expire faster than they are deleted.

use std::time::Duration;

/// A round through all tables that takes longer than this is falling behind.
const ROUND_MAX: Duration = Duration::from_secs(3_600);

/// The shortest pause, so that a table in which nothing expires does not keep the disk busy.
const PAUSE_MIN: Duration = Duration::from_millis(50);

/// How the expired items of a slice of a table are deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Pace {
    /// The number of deletes between two pauses.
    pub(super) burst: usize,
    /// The number of concurrent deletes.
    pub(super) together: usize,
}

impl Pace {
    /// Returns the pace for a round that has been running for `round`.
    pub(super) fn after(round: Duration) -> Self {
        if round < ROUND_MAX { Self { burst: 64, together: 1 } } else { Self { burst: 256, together: 16 } }
    }

    /// Returns the pause after deletes that took this long. It leaves half of the time to requests.
    pub(super) fn pause(deletes: Duration) -> Duration {
        deletes.max(PAUSE_MIN)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_round_that_falls_behind_goes_faster_and_still_leaves_half_of_the_time() {
        let [calm, late] = [3_599, 3_600].map(|seconds| Pace::after(Duration::from_secs(seconds)));
        assert_eq!(calm, Pace::after(Duration::ZERO));
        assert!(late.together > calm.together && late.burst > calm.burst);
        let ms = Duration::from_millis;
        assert_eq!([ms(0), ms(400)].map(Pace::pause), [ms(50), ms(400)]);
    }
}
