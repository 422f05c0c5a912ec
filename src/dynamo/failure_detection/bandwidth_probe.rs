//! Makes a narrow link show in the time of its pings.
//!
//! Pings are tiny, and so are most requests. A link with hardly any bandwidth therefore looks sound
//! until the first large reply blocks it, and by then requests have failed. So a ping now and then
//! follows some *padding*, which the peer sends back.

use std::time::Duration;

/// This much takes 150 ms there and back at 55 kB/s, which counts as a slow network.
const PADDING_BYTES_MAX: usize = 4 << 10;

const PADDING_BYTES_MIN: usize = 64;

/// A probe is judged by the slowest of this many pings. A suspect link is probed as often, so that
/// every period of a reading has a probe.
const PINGS_PER_PROBE: u32 = 3;

/// Every link is probed at each multiple of this time. So if the whole network turns narrow, all
/// links show it at once, and no node stands out.
const ROUND_MS: u64 = 10_000;

/// A link is suspect while a probe adds this much to its shortest round trip.
const SUSPECT: Duration = Duration::from_millis(100);

/// The padding shrinks to what adds this much. That is enough to count as slow, and leaves most of
/// a narrow link to its other traffic.
const ADDED_MAX: Duration = Duration::from_millis(300);

/// The probes of one connection.
#[derive(Clone, Debug)]
pub struct BandwidthProbe {
    padding_bytes: usize,
    /// The pings since the last padding.
    pings: u32,
    /// The longest wait among the first of them.
    slowest: Duration,
    shortest: Duration,
    round: Option<u64>,
}

impl Default for BandwidthProbe {
    fn default() -> Self {
        Self {
            padding_bytes: PADDING_BYTES_MAX,
            pings: 0,
            slowest: Duration::ZERO,
            shortest: Duration::MAX,
            round: None,
        }
    }
}

impl BandwidthProbe {
    /// Takes the longest wait of a ping interval, and the cluster's time. Returns the padding that
    /// goes before the next ping.
    pub fn next(&mut self, waited: Duration, now_ms: u64) -> Option<usize> {
        self.shortest = self.shortest.min(waited);
        self.pings += 1;
        if self.pings <= PINGS_PER_PROBE {
            self.slowest = self.slowest.max(waited);
        }
        let added = self.slowest.saturating_sub(self.shortest);
        let round = now_ms / ROUND_MS;
        let is_due = added >= SUSPECT || *self.round.get_or_insert(round) != round;
        if !is_due || self.pings < PINGS_PER_PROBE {
            return None;
        }
        let scaled = self.padding_bytes as u128 * ADDED_MAX.as_millis() / added.as_millis().max(1);
        self.padding_bytes = usize::try_from(scaled).unwrap_or(usize::MAX).clamp(PADDING_BYTES_MIN, PADDING_BYTES_MAX);
        (self.pings, self.slowest, self.round) = (0, Duration::ZERO, Some(round));
        Some(self.padding_bytes)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Returns the time that each of 60 pings spends behind its padding.
    fn added_times(round_trip: Duration, bytes_per_s: u32) -> Vec<Duration> {
        let (mut probe, mut added) = (BandwidthProbe::default(), Duration::ZERO);
        let ping = |number: u64| {
            let padding = probe.next(round_trip + added, 500 * number).unwrap_or(0);
            added = Duration::from_secs(2 * padding as u64) / bytes_per_s;
            added
        };
        (0..60).map(ping).collect()
    }

    #[test]
    fn a_sound_link_is_probed_rarely_however_long_it_is() {
        let added = added_times(Duration::from_millis(180), 10_000_000);
        assert_eq!(added.iter().filter(|added| !added.is_zero()).count(), 2);
    }

    proptest! {
        #[test]
        fn a_narrow_link_is_slow_in_every_period_and_is_not_flooded(
            round_trip_ms in 0..200_u64,
            bytes_per_s in 1_000..40_000_u32,
        ) {
            let added = added_times(Duration::from_millis(round_trip_ms), bytes_per_s);
            for period in added[24..].windows(4) {
                let slowest = period.iter().max().copied().unwrap_or_default();
                prop_assert!((190..=310).contains(&slowest.as_millis()), "{added:?}");
            }
        }
    }
}
