//! The time that all parts of a node go by: its wall clock, or the middle of all nodes' clocks
//! where that one is wrong.
//!
//! The links of all threads tell it what peers' clocks show, and actors read the time from it
//! without a message. It decides nothing: `wall_clocks` does. What it knows is learnt again with
//! the first pings after a start.
//!
//! What goes by which clock:
//!
//! | what | clock |
//! |---|---|
//! | dots | `dynamo::versions::minter`, which no wrong wall clock can block |
//! | expiry, signatures, transactions, ages of tombstones and hints | this one |
//! | time-outs, tenures, elections, failure detection, load | the monotonic clock |
//! | logs, the header `Date` | the machine's wall clock, as other programs of the machine |

use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;
use tracing::{info, warn};

use super::node::WallClock;
use crate::calendar::millis;
use crate::dynamo::node_id::NodeId;
use crate::dynamo::versions::wall_clocks::{ClockError, WallClocks, corrected};
use crate::metrics::Metrics;

/// No other clock is known.
const ALONE: i64 = i64::MIN;

/// One node's time, shared by all of its threads.
pub struct ClusterTime {
    own: WallClock,
    began: Instant,
    tolerance_ms: u64,
    clocks: Mutex<WallClocks>,
    /// How far the middle of all clocks is ahead of the monotonic one, in ms, or [`ALONE`].
    middle: AtomicI64,
    is_wrong: AtomicBool,
    metrics: Metrics,
}

impl ClusterTime {
    /// Goes by `own` until it hears of other clocks. Honest clocks are at most `tolerance_ms`
    /// apart.
    pub fn new(local: NodeId, own: WallClock, tolerance_ms: u64, metrics: Metrics) -> Arc<Self> {
        Arc::new(Self {
            own,
            began: Instant::now(),
            tolerance_ms,
            clocks: Mutex::new(WallClocks::new(local, tolerance_ms)),
            middle: AtomicI64::new(ALONE),
            is_wrong: AtomicBool::new(false),
            metrics,
        })
    }

    /// What the node's own clock shows, in ms since the Unix epoch. Peers are told this and not the
    /// corrected time, or errors would go round in circles.
    pub fn own_ms(&self) -> u64 {
        (self.own)()
    }

    /// The time to go by, in ms since the Unix epoch.
    pub fn now_ms(&self) -> u64 {
        match self.middle.load(Ordering::Relaxed) {
            ALONE => self.own_ms(),
            middle => corrected(self.own_ms(), middle, self.monotonic_ms(), self.tolerance_ms),
        }
    }

    /// The same, as actors read it.
    pub fn wall(self: &Arc<Self>) -> WallClock {
        let time = Arc::clone(self);
        Arc::new(move || time.now_ms())
    }

    /// A peer has answered a ping, and its clock showed this.
    pub fn heard(&self, peer: &NodeId, shown_ms: u64, round_trip: Duration) {
        let round_trip_ms = millis(round_trip);
        self.clocks().heard(peer, shown_ms, round_trip_ms, self.monotonic_ms());
        self.look();
    }

    /// Compares all clocks anew.
    pub fn look(&self) {
        let (own_ms, now_ms) = (self.own_ms(), self.monotonic_ms());
        let (middle, errors) = {
            let clocks = self.clocks();
            (clocks.middle(own_ms, now_ms), clocks.errors(own_ms, now_ms))
        };
        self.middle.store(middle.unwrap_or(ALONE), Ordering::Relaxed);
        self.metrics.clocks.show(&errors);
        if let Some(own) = errors.first() {
            self.tell(own);
        }
    }

    /// The clock of each node that is known, this one's first.
    pub fn errors(&self) -> Vec<ClockError> {
        self.clocks().errors(self.own_ms(), self.monotonic_ms())
    }

    /// Logs once that the own clock is wrong, and once that it is right again.
    fn tell(&self, own: &ClockError) {
        if self.is_wrong.swap(own.is_wrong, Ordering::Relaxed) == own.is_wrong {
            return;
        }
        let ahead_ms = own.ahead_ms;
        if own.is_wrong {
            warn!(
                ahead_ms,
                "this node's clock differs from the other nodes' clocks: the node goes by theirs until it is set right"
            );
        } else {
            info!(ahead_ms, "this node's clock agrees with the other nodes' clocks again");
        }
    }

    fn monotonic_ms(&self) -> u64 {
        millis(self.began.elapsed())
    }

    fn clocks(&self) -> MutexGuard<'_, WallClocks> {
        self.clocks.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
