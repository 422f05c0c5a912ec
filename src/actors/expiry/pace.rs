//! The pace at which expired items are deleted. It is gentle while there are few, and rises until
//! it keeps up with the writers.

use std::time::Duration;

const BURST_MIN: usize = 8;
const BURST_MAX: usize = 256;

/// The burst doubles each time that a round has run for this much longer.
const DOUBLING: Duration = Duration::from_millis(500);

/// Returns how many items are deleted at once, in a round that has run for this long.
pub(super) fn burst(round: Duration) -> usize {
    let doublings = round.div_duration_f64(DOUBLING) as u32;
    BURST_MIN << doublings.min((BURST_MAX / BURST_MIN).ilog2())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_round_that_falls_behind_goes_faster() {
        let bursts = [Duration::ZERO, DOUBLING, Duration::MAX].map(burst);
        assert_eq!(bursts, [BURST_MIN, 2 * BURST_MIN, BURST_MAX]);
    }
}
