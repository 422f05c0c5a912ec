//! Combines the members' reports into one reading for each link, node and zone.

use std::collections::{BTreeMap, BTreeSet};

use super::diagnosis::Symptom;
use super::trial::OUTAGE_MS;
use super::vitals::{LinkVitals, Reading, Vitals};
use crate::node_id::NodeId;

pub(super) struct Evidence<'a> {
    pub(super) members: &'a BTreeSet<NodeId>,
    pub(super) reports: &'a BTreeMap<NodeId, Vitals>,
}

impl Evidence<'_> {
    /// Combines what the two ends of a link report.
    pub(super) fn of_link(&self, one: &NodeId, other: &NodeId, symptom: Symptom) -> Option<Reading> {
        let seen = |from: &NodeId, to: &NodeId| link_reading(self.reports.get(from)?.links.get(to)?, symptom);
        let (there, back) = match (seen(one, other), seen(other, one)) {
            (Some(there), Some(back)) => (there, back),
            (there, back) => return there.or(back),
        };
        let mut worst = worst_of(there, back);
        // A worker answers the pings, so a delay that only one end sees may be due to load.
        if symptom == Symptom::SlowNetwork {
            worst.recurring_ms = worst.recurring_ms.min(there.peak_ms).min(back.peak_ms);
        }
        Some(worst)
    }

    /// Returns a node's reading. Its network is as good as its best link, other than that to the
    /// suspect.
    pub(super) fn of_node(&self, node: &NodeId, suspect: &NodeId, symptom: Symptom) -> Option<Reading> {
        let links = |symptom: Symptom| {
            let peers = self.members.iter().filter(|peer| *peer != suspect);
            peers.filter_map(move |peer| self.of_link(node, peer, symptom))
        };
        let own = self.reports.get(node).and_then(|vitals| own_reading(vitals, symptom));
        let reading = own.or_else(|| links(symptom).reduce(best_of))?;
        let work = match symptom {
            // A node is as busy as its links are on average.
            Symptom::LittleCpu | Symptom::Congested => mean_work(&Vec::from_iter(links(Symptom::Congested))),
            // All its links share its network card.
            Symptom::SlowNetwork => self.work_across_border(&[node], symptom),
            _ => reading.work,
        };
        Some(Reading { work, ..reading })
    }

    /// Returns a zone's reading, which is that of its best way to one of the `others`. The links
    /// inside a zone say nothing about its uplink, which all other links share.
    pub(super) fn of_zone(&self, zone: &[&NodeId], others: &[&[&NodeId]], symptom: Symptom) -> Option<Reading> {
        let ways = others.iter().filter_map(|other| self.between(zone, other, symptom));
        let best = ways.reduce(best_of)?;
        Some(Reading { work: self.work_across_border(zone, symptom), ..best })
    }

    /// Returns the delay of most links between two zones. Their best link would not do, because one
    /// of many is always spared by chance when packets are lost.
    fn between(&self, zone: &[&NodeId], other: &[&NodeId], symptom: Symptom) -> Option<Reading> {
        let mut links = Vec::new();
        for node in zone {
            links.extend(other.iter().filter_map(|peer| self.of_link(node, peer, symptom)));
        }
        let recurring_ms = lower_quartile(links.iter().map(|link| link.recurring_ms))?;
        let peak_ms = lower_quartile(links.iter().map(|link| link.peak_ms))?;
        Some(Reading { recurring_ms, peak_ms, work: 0 })
    }

    /// Adds up the work of all links between these nodes and the other members.
    fn work_across_border(&self, inside: &[&NodeId], symptom: Symptom) -> u64 {
        let outside = self.members.iter().filter(|member| !inside.contains(member));
        let links = outside.flat_map(|peer| inside.iter().filter_map(move |node| self.of_link(node, peer, symptom)));
        links.map(|link| link.work).fold(0, u64::saturating_add)
    }
}

pub(super) fn own_reading(vitals: &Vitals, symptom: Symptom) -> Option<Reading> {
    match symptom {
        Symptom::LittleCpu => Some(vitals.pauses),
        Symptom::SlowSyncs => Some(vitals.syncs),
        Symptom::SlowReads => Some(vitals.reads),
        _ => None,
    }
}

pub(super) fn link_reading(link: &LinkVitals, symptom: Symptom) -> Option<Reading> {
    let outage = Reading { recurring_ms: OUTAGE_MS, peak_ms: OUTAGE_MS, work: 0 };
    match symptom {
        Symptom::Flapping if link.is_flapping => Some(outage),
        Symptom::Down if link.is_down => Some(outage),
        _ if link.is_down => None,
        Symptom::Flapping | Symptom::Down => Some(Reading::default()),
        Symptom::SlowNetwork => Some(link.network),
        Symptom::Congested => Some(link.queue),
        _ => None,
    }
}

/// Returns the longest delay that at least three quarters of these reach.
fn lower_quartile(delays_ms: impl Iterator<Item = u32>) -> Option<u32> {
    let mut sorted: Vec<u32> = delays_ms.collect();
    sorted.sort_unstable();
    sorted.get(sorted.len() / 4).copied()
}

fn mean_work(links: &[Reading]) -> u64 {
    let total = links.iter().map(|link| link.work).fold(0, u64::saturating_add);
    total.checked_div(links.len() as u64).unwrap_or(0)
}

fn best_of(one: Reading, other: Reading) -> Reading {
    Reading {
        recurring_ms: one.recurring_ms.min(other.recurring_ms),
        peak_ms: one.peak_ms.min(other.peak_ms),
        work: one.work.max(other.work),
    }
}

fn worst_of(one: Reading, other: Reading) -> Reading {
    Reading {
        recurring_ms: one.recurring_ms.max(other.recurring_ms),
        peak_ms: one.peak_ms.max(other.peak_ms),
        work: one.work.max(other.work),
    }
}
