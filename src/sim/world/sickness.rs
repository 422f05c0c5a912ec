//! Faults that last. A node or a link keeps working, but badly.

use std::fmt;
use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::StdRng;
use slipring_system::boxed_task::spawn_boxed;
use tokio::task::JoinHandle;
use tokio::time::sleep;

use super::cluster::Cluster;
use super::network::{Impairment, Network};

/// A process with little CPU runs for this long between its pauses.
const TIME_SLICE_MS: u64 = 10;

/// A kind of fault, with its severity.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ailment {
    Delay { round_trip_ms: u64 },
    Loss { percent: u32 },
    Bandwidth { bytes_per_s: u32 },
    Flapping { down_ms: u64, up_ms: u64 },
    Cut,
    SlowSyncs { added_ms: u64 },
    SlowReads { added_ms: u64 },
    LittleCpu { pause_ms: u64 },
}

impl Ailment {
    /// Draws a kind, and a severity between harmless and total.
    pub(crate) fn draw(rng: &mut StdRng) -> Self {
        match rng.random_range(0..20) {
            0..4 => Self::Delay { round_trip_ms: log_uniform(rng, 30, 8_000).into() },
            4..7 => Self::Loss { percent: log_uniform(rng, 2, 80) },
            7..10 => Self::Bandwidth { bytes_per_s: log_uniform(rng, 300, 100_000) },
            10..13 => {
                let down_ms = log_uniform(rng, 300, 6_000).into();
                Self::Flapping { down_ms, up_ms: log_uniform(rng, 1_000, 12_000).into() }
            }
            13 => Self::Cut,
            14..16 => Self::SlowSyncs { added_ms: log_uniform(rng, 30, 30_000).into() },
            16..18 => Self::SlowReads { added_ms: log_uniform(rng, 30, 30_000).into() },
            _ => Self::LittleCpu { pause_ms: log_uniform(rng, 10, 5_000).into() },
        }
    }

    pub(crate) const fn concerns_network(self) -> bool {
        !matches!(self, Self::SlowSyncs { .. } | Self::SlowReads { .. } | Self::LittleCpu { .. })
    }

    /// Whether the fault stands out even among the slowest links and disks that a seed can draw.
    pub(crate) const fn is_severe(self) -> bool {
        match self {
            Self::Delay { round_trip_ms } => round_trip_ms >= 800,
            Self::Loss { percent } => percent >= 40,
            Self::Bandwidth { bytes_per_s } => bytes_per_s <= 1_000,
            Self::Flapping { down_ms, .. } => down_ms >= 3_000,
            Self::Cut => true,
            Self::SlowSyncs { added_ms } | Self::SlowReads { added_ms } => added_ms >= 600,
            Self::LittleCpu { pause_ms } => pause_ms >= 300,
        }
    }
}

/// Draws a number so that each order of magnitude is equally likely.
fn log_uniform(rng: &mut StdRng, min: u32, max: u32) -> u32 {
    let exponent = rng.random_range(f64::from(min).ln()..f64::from(max).ln());
    exponent.exp().round() as u32
}

/// An ailment, and where it strikes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Sickness {
    pub(crate) ailment: Ailment,
    pub(crate) node: usize,
    /// If this is set, the node is healthy, and only its link with this peer is sick.
    pub(crate) peer: Option<usize>,
}

impl Sickness {
    pub(crate) fn spares(self, node: usize) -> bool {
        node != self.node || self.peer.is_some()
    }

    /// Begins the fault.
    pub(crate) fn strike(self, cluster: &Cluster, network: &Network) -> Affliction {
        let links = self.links(cluster, network);
        let healthy = Impairment::default();
        let mut cycle = None;
        match self.ailment {
            Ailment::Delay { round_trip_ms } => {
                links.impair(Impairment { added_delay: Duration::from_millis(round_trip_ms / 2), ..healthy });
            }
            Ailment::Loss { percent } => links.impair(Impairment { loss_percent: percent, ..healthy }),
            Ailment::Bandwidth { bytes_per_s } => {
                links.impair(Impairment { bytes_per_s: Some(bytes_per_s), ..healthy })
            }
            Ailment::Flapping { down_ms, up_ms } => {
                let links = links.clone();
                cycle = Some(alternate(move |is_cut| links.set_cut(is_cut), down_ms, up_ms));
            }
            Ailment::Cut => links.set_cut(true),
            Ailment::SlowSyncs { added_ms } => cluster.disk(self.node).delay_syncs(added_ms),
            Ailment::SlowReads { added_ms } => cluster.disk(self.node).delay_reads(added_ms),
            Ailment::LittleCpu { pause_ms } => {
                let process = cluster.process(self.node);
                cycle = process.map(|process| alternate(process.pause_switch(), pause_ms, TIME_SLICE_MS));
            }
        }
        Affliction { node: self.node, links, cycle }
    }

    fn links(self, cluster: &Cluster, network: &Network) -> Links {
        let addresses = cluster.addresses();
        let is_far_end = |other: &usize| *other != self.node && self.peer.is_none_or(|peer| peer == *other);
        let mut ends = Vec::new();
        for other in (0..addresses.len()).filter(is_far_end) {
            ends.push((addresses[self.node].clone(), addresses[other].clone()));
            ends.push((addresses[other].clone(), addresses[self.node].clone()));
        }
        Links { network: network.clone(), ends }
    }
}

impl fmt::Display for Sickness {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.peer {
            Some(peer) => write!(f, "the link between n{} and n{peer} ", self.node)?,
            None => write!(f, "n{} ", self.node)?,
        }
        match self.ailment {
            Ailment::Delay { round_trip_ms } => write!(f, "adds {round_trip_ms} ms to each round trip"),
            Ailment::Loss { percent } => write!(f, "loses {percent} % of its packets"),
            Ailment::Bandwidth { bytes_per_s } => write!(f, "carries {bytes_per_s} bytes/s on each connection"),
            Ailment::Flapping { down_ms, up_ms } => {
                write!(f, "is cut off for {down_ms} ms in every {}", down_ms + up_ms)
            }
            Ailment::Cut => write!(f, "is cut off"),
            Ailment::SlowSyncs { added_ms } => write!(f, "adds {added_ms} ms to each sync"),
            Ailment::SlowReads { added_ms } => write!(f, "adds {added_ms} ms to each disk read"),
            Ailment::LittleCpu { pause_ms } => {
                write!(f, "runs for {TIME_SLICE_MS} ms in every {}", pause_ms + TIME_SLICE_MS)
            }
        }
    }
}

/// A sickness that has struck.
pub(crate) struct Affliction {
    node: usize,
    links: Links,
    /// The task that turns a periodic fault on and off.
    cycle: Option<JoinHandle<()>>,
}

impl Affliction {
    /// Ends the fault. Bytes and disk accesses that are under way stay late.
    pub(crate) fn cure(self, cluster: &Cluster) {
        if let Some(cycle) = self.cycle {
            cycle.abort();
        }
        self.links.set_cut(false);
        cluster.disk(self.node).delay_syncs(0);
        cluster.disk(self.node).delay_reads(0);
        cluster.pause(self.node, false);
    }
}

/// Some directed links.
#[derive(Clone)]
struct Links {
    network: Network,
    ends: Vec<(String, String)>,
}

impl Links {
    fn impair(&self, impairment: Impairment) {
        for (from, to) in &self.ends {
            self.network.impair(from, to, impairment);
        }
    }

    /// Cuts the links, or heals all their faults.
    fn set_cut(&self, is_cut: bool) {
        for (from, to) in &self.ends {
            if is_cut { self.network.cut(from, to) } else { self.network.heal(from, to) }
        }
    }
}

fn alternate(switch: impl Fn(bool) + 'static, on_ms: u64, off_ms: u64) -> JoinHandle<()> {
    spawn_boxed(async move {
        loop {
            switch(true);
            sleep(Duration::from_millis(on_ms)).await;
            switch(false);
            sleep(Duration::from_millis(off_ms)).await;
        }
    })
}
