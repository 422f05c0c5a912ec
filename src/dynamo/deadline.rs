//! Deadlines that pass from node to node without synchronized clocks.
//!
//! A node that reports a write as failed must know that no other node begins it afterwards. A
//! timeout cannot tell it that, because the request may be held up for any time on its way. So the
//! request names an instant on the clock of its receiver.
//!
//! ```text
//!   receiver   ── "my clock shows 7.0 s" ──▶   sender, at 100.0 s
//!              ◀─ "not after 8.96 s" ───────   with its own deadline at 102.0 s
//! ```
//!
//! The receiver's clock has gone on since it was read, so the sender knows a lower bound of it.
//! Every delay makes the receiver's deadline earlier, and never later.

use std::time::Duration;

/// Clocks are assumed to differ in speed by at most one part in this many.
const DRIFT_DIVISOR: u32 = 50;

/// The time from which a write must not begin, on the boot clock of the node that holds it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Deadline(pub Duration);

/// What the sender on a connection knows of the receiver's clock, which counts from the moment in
/// which the connection was accepted.
#[derive(Clone, Copy, Debug)]
pub struct PeerClock {
    /// The best reading so far.
    shown: Duration,
    /// When that reading had arrived, on this node's clock.
    heard_at: Duration,
}

impl PeerClock {
    /// Begins with the knowledge that the peer has accepted the connection by `now`.
    pub fn accepted_by(now: Duration) -> Self {
        Self { shown: Duration::ZERO, heard_at: now }
    }

    /// Takes a reading that has arrived by `now`, unless an earlier one came faster.
    pub fn heard(&mut self, shown: Duration, now: Duration) {
        if shown > self.translate(Deadline(now)) {
            *self = Self { shown, heard_at: now };
        }
    }

    /// Returns a time that the peer's clock has certainly reached at this node's deadline.
    pub fn translate(&self, Deadline(deadline): Deadline) -> Duration {
        match deadline.checked_sub(self.heard_at) {
            Some(since) => self.shown + since - since / DRIFT_DIVISOR,
            None => Duration::ZERO,
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const MS: Duration = Duration::from_millis(1);

    proptest! {
        #[test]
        fn the_peer_s_deadline_is_never_later_than_the_sender_s(
            speed in 0.981..1.02_f64,
            handshake_ms in 0..3_000_u32,
            pongs in prop::collection::vec((0..60_000_u32, 0..20_000_u32), 0..20),
            deadline_ms in 0..100_000_u32,
        ) {
            let accepted_at = Duration::from_secs(1_000);
            let peer_shows = |at: Duration| (at - accepted_at).mul_f64(speed);
            let mut clock = PeerClock::accepted_by(accepted_at + MS * handshake_ms);
            for (sent_ms, delay_ms) in pongs {
                let sent_at = accepted_at + MS * sent_ms;
                clock.heard(peer_shows(sent_at), sent_at + MS * delay_ms);
            }
            let deadline = accepted_at + MS * deadline_ms;
            prop_assert!(clock.translate(Deadline(deadline)) <= peer_shows(deadline));
        }
    }

    #[test]
    fn a_request_loses_only_the_fastest_trip_and_the_allowance_for_drift() {
        let mut clock = PeerClock::accepted_by(MS * 900);
        clock.heard(MS * 1_000, MS * 1_010);
        clock.heard(MS * 1_500, MS * 2_500);
        assert_eq!(clock.translate(Deadline(MS * 4_010)), MS * (4_010 - 10 - 60));
    }
}
