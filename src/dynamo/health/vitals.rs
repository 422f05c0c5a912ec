//! What a node measures of itself and of its links.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use slipring_util::calendar::millis_u32;

use crate::node_id::NodeId;

/// Each sample covers this much time.
pub const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);

/// A reading covers this many periods. One hiccup does not reach into all of them.
const PERIODS: usize = 3;

/// A period has this many samples, so that it catches a delay that only some packets have.
const SAMPLES_PER_PERIOD: usize = 2;

/// The seconds, and so the samples, that a reading covers.
pub(super) const READING_S: u64 = (PERIODS * SAMPLES_PER_PERIOD) as u64;

/// One node's report.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Vitals {
    /// The time in each second for which the process was kept from running.
    pub pauses: Reading,
    pub syncs: Reading,
    /// The reads of single records, which take about as long on every sound disk.
    pub reads: Reading,
    /// Whether a read or a write of the disk hangs.
    pub is_stalled: bool,
    /// The links to the peers that are alive or flapping.
    pub links: BTreeMap<NodeId, LinkVitals>,
}

impl Vitals {
    /// Whether the node has a steady link to this peer.
    pub(super) fn reaches(&self, peer: &NodeId) -> bool {
        self.links.get(peer).is_some_and(|link| !link.is_down && !link.is_flapping)
    }
}

/// One end's report on a link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinkVitals {
    /// How much longer than usual the pings of the control thread take.
    pub(crate) network: Reading,
    /// The same for the pings of the workers, which queue behind their requests.
    pub(crate) queue: Reading,
    pub(crate) is_flapping: bool,
    /// Whether the link has been down for some seconds, although the peer is alive.
    pub(crate) is_down: bool,
    /// The shortest round trip, if it is known. It stays on the node that has measured it.
    #[serde(skip)]
    pub distance: Option<Duration>,
}

/// A delay over the last few seconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reading {
    /// The delay that was reached in every period.
    pub(crate) recurring_ms: u32,
    /// The longest delay of any period.
    pub(crate) peak_ms: u32,
    /// The reads or bytes that were served meanwhile, if load can cause this delay.
    pub(crate) work: u64,
}

/// The last samples of a delay, the newest first.
#[derive(Clone, Debug, Default)]
pub struct Samples {
    delays_ms: [u32; PERIODS * SAMPLES_PER_PERIOD],
    work: [u64; PERIODS * SAMPLES_PER_PERIOD],
}

impl Samples {
    pub fn add(&mut self, delay: Duration, work: u64) {
        self.delays_ms.rotate_right(1);
        self.delays_ms[0] = millis_u32(delay);
        self.work.rotate_right(1);
        self.work[0] = work;
    }

    pub fn reading(&self) -> Reading {
        let peaks = self.delays_ms.chunks(SAMPLES_PER_PERIOD).filter_map(|period| period.iter().copied().max());
        Reading {
            recurring_ms: peaks.clone().min().unwrap_or(0),
            peak_ms: peaks.max().unwrap_or(0),
            work: self.work.iter().sum(),
        }
    }
}
