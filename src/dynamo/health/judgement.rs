//! Judges each node and each link beside its peers.
//!
//! A *suspect* is sick if a delay keeps recurring, is long enough to do harm, and is far longer
//! than any that its peers have had meanwhile. So no node is sick in a cluster that is slow
//! throughout. Where load can cause the delay, some peer must also do about as much work, because
//! the leader of a hot partition would only pass its trouble on.

use std::collections::{BTreeMap, BTreeSet};

use super::diagnosis::{Diagnosis, Link, Symptom};
use super::link_history::LinkHistory;
use super::vitals::{LinkVitals, Reading, Vitals};
use crate::node_id::NodeId;

/// A sync or a read is slow from this time on.
pub const SLOW_DISK_MS: u32 = 200;

/// A stalled disk is nothing special while most disks take this long.
const CRAWLING_DISK_MS: u32 = 1_000;

/// An outage counts as a delay of this length.
const OUTAGE_MS: u32 = 1_000;

/// A suspect's delay must be this many times that of its peers.
const RATIO: u32 = 4;

/// A node falls sick by its links only if this many are, or all. One sick link and another that is
/// slow by chance say nothing about the end that they share.
const SICK_LINKS_MIN: usize = 3;

/// A symptom, and the shortest delay that counts as one.
#[derive(Clone, Copy)]
struct Rule {
    symptom: Symptom,
    floor_ms: u32,
}

/// Causes come before their effects: a process without CPU time also answers its pings late. The
/// floors of the network lie below the 200 ms after which TCP resends a lost packet.
const NODE_RULES: [Rule; 6] = [
    Rule { symptom: Symptom::LittleCpu, floor_ms: 400 },
    Rule { symptom: Symptom::SlowSyncs, floor_ms: SLOW_DISK_MS },
    Rule { symptom: Symptom::SlowReads, floor_ms: SLOW_DISK_MS },
    Rule { symptom: Symptom::SlowNetwork, floor_ms: 150 },
    Rule { symptom: Symptom::Congested, floor_ms: 400 },
    Rule { symptom: Symptom::Flapping, floor_ms: OUTAGE_MS },
];

const LINK_RULES: [Rule; 4] = [
    Rule { symptom: Symptom::Flapping, floor_ms: OUTAGE_MS },
    Rule { symptom: Symptom::Down, floor_ms: OUTAGE_MS },
    Rule { symptom: Symptom::SlowNetwork, floor_ms: 190 },
    Rule { symptom: Symptom::Congested, floor_ms: 400 },
];

/// Whether these vitals have a delay that could make some node or link sick.
pub fn needs_judging(vitals: &Vitals) -> bool {
    let is_met = |rule: &Rule| {
        let of_links = vitals.links.values().filter_map(|link| link_reading(link, rule.symptom));
        of_links.chain(own_reading(vitals, rule.symptom)).any(|reading| reading.peak_ms >= rule.floor_ms)
    };
    vitals.is_stalled || NODE_RULES.iter().chain(&LINK_RULES).any(is_met)
}

/// Returns the diagnosis that follows `before`. `reports` has the recent vitals of any members.
pub fn judge(
    before: &Diagnosis,
    history: &LinkHistory,
    members: &BTreeSet<NodeId>,
    sidelined: &BTreeSet<NodeId>,
    reports: &BTreeMap<NodeId, Vitals>,
) -> Diagnosis {
    let mut diagnosis = Diagnosis { is_shedding_off: before.is_shedding_off, ..Diagnosis::default() };
    if !reports.values().any(needs_judging) {
        return diagnosis;
    }
    let evidence = Evidence { members, reports };
    diagnosis.nodes.extend(evidence.stalled().map(|node| (node.clone(), Symptom::DiskStalled)));

    let minority = members.len().saturating_sub(1) / 2;
    for rule in NODE_RULES {
        for node in members {
            let had_it = before.nodes.get(node) == Some(&rule.symptom);
            let may_be_added = diagnosis.nodes.len() < minority && !diagnosis.is_sick(node);
            if may_be_added && evidence.is_node_sick(node, Trial { rule, had_it }) {
                diagnosis.nodes.insert(node.clone(), rule.symptom);
            }
        }
    }

    let healthy: Vec<&NodeId> = members.iter().filter(|node| !diagnosis.is_sick(node)).collect();
    diagnosis.links = evidence.sick_links(before, &healthy);

    // A node is sick too if most of its links are, even in turn or with different symptoms.
    // A new one does not count yet, because it may be the first sign that its other end is sick.
    for node in healthy {
        let ends_here = |(first, second): &Link| first == node || second == node;
        let own = diagnosis.links.iter().filter(|(link, symptom)| ends_here(link) && **symptom != Symptom::Down);
        let lasting = own.filter(|(link, _)| before.is_sick(node) || before.links.contains_key(*link));
        let symptom = lasting.clone().map(|(_, symptom)| *symptom).min();
        let mut peers: BTreeSet<&NodeId> = history.slow_peers(node).filter(|peer| !diagnosis.is_sick(peer)).collect();
        peers.extend(lasting.map(|((first, second), _)| if first == node { second } else { first }));
        // Others may have found a sidelined peer sick, so its link proves nothing about this end.
        let trusted = peers.iter().filter(|peer| !sidelined.contains(**peer));
        let is_proven = before.is_sick(node) || trusted.count() >= SICK_LINKS_MIN.min(members.len() - 1);
        let has_mostly_sick_links = is_proven && peers.len() > minority;
        if diagnosis.nodes.len() < minority
            && has_mostly_sick_links
            && let Some(symptom) = symptom
        {
            diagnosis.nodes.insert(node.clone(), symptom);
            diagnosis.links.retain(|link, _| !ends_here(link));
        }
    }
    diagnosis.vouched_for = evidence.vouched_for(&diagnosis);
    diagnosis
}

/// The test of one suspect for one symptom. Any doubt leaves the last verdict standing, so that
/// verdicts do not flicker.
#[derive(Clone, Copy)]
struct Trial {
    rule: Rule,
    /// Whether the last diagnosis has found against the suspect.
    had_it: bool,
}

impl Trial {
    fn delay_ms(self, suspect: Reading) -> u32 {
        if self.had_it { suspect.peak_ms } else { suspect.recurring_ms }
    }

    fn is_harmful(self, suspect: Reading) -> bool {
        self.delay_ms(suspect) >= self.rule.floor_ms
    }

    fn is_far_better(self, peer: Reading, suspect: Reading) -> bool {
        let peer_ms = if self.had_it { peer.recurring_ms } else { peer.peak_ms };
        peer_ms < self.rule.floor_ms / 2 || peer_ms <= self.delay_ms(suspect) / RATIO
    }

    /// Whether the peer does at least four fifths of the suspect's work.
    fn is_as_busy(self, peer: Reading, suspect: Reading) -> bool {
        self.had_it || peer.work >= suspect.work - suspect.work / 5
    }
}

struct Evidence<'a> {
    members: &'a BTreeSet<NodeId>,
    reports: &'a BTreeMap<NodeId, Vitals>,
}

impl Evidence<'_> {
    /// Returns the nodes whose disks hang. That needs no peer's word, unless most disks crawl.
    fn stalled(&self) -> impl Iterator<Item = &NodeId> {
        let crawls =
            |vitals: &&Vitals| vitals.is_stalled || vitals.syncs.peak_ms.max(vitals.reads.peak_ms) >= CRAWLING_DISK_MS;
        let crawling = self.reports.values().filter(crawls).count();
        let is_common = crawling > 1 && crawling > self.members.len() / 2;
        self.reports.iter().filter(move |(_, vitals)| vitals.is_stalled && !is_common).map(|(node, _)| node)
    }

    fn is_node_sick(&self, node: &NodeId, trial: Trial) -> bool {
        let symptom = trial.rule.symptom;
        let Some(suspect) = self.of_node(node, node, symptom).filter(|reading| trial.is_harmful(*reading)) else {
            return false;
        };
        let peers = self.members.iter().filter(|peer| *peer != node);
        let readings = peers.filter_map(|peer| self.of_node(peer, node, symptom));
        let (better, alike): (Vec<Reading>, Vec<Reading>) =
            readings.partition(|peer| trial.is_far_better(*peer, suspect));
        // Two nodes of five may be sick at once. Three are more likely to share a hot partition.
        let stands_out = alike.len() <= usize::from(self.members.len() >= 5);
        let is_proven =
            better.len() > self.members.len() / 2 && better.iter().any(|peer| trial.is_as_busy(*peer, suspect));
        stands_out && (trial.had_it || is_proven)
    }

    fn sick_links(&self, before: &Diagnosis, healthy: &[&NodeId]) -> BTreeMap<Link, Symptom> {
        let mut sick = BTreeMap::new();
        for (at, &first) in healthy.iter().enumerate() {
            for &second in &healthy[at + 1..] {
                let had_it = before.avoids(first, second) || before.is_sick(first);
                let is_met = |rule: &Rule| self.is_link_sick([first, second], healthy, Trial { rule: *rule, had_it });
                if let Some(rule) = LINK_RULES.into_iter().find(is_met) {
                    sick.insert((first.clone(), second.clone()), rule.symptom);
                }
            }
        }
        sick
    }

    fn vouched_for(&self, diagnosis: &Diagnosis) -> BTreeSet<NodeId> {
        let (sick, healthy): (Vec<_>, Vec<_>) = self.reports.iter().partition(|(node, _)| diagnosis.is_sick(node));
        let is_lost = |node: &NodeId| sick.iter().any(|(_, vitals)| !vitals.reaches(node));
        let is_reached = |node: &NodeId| healthy.iter().any(|(_, vitals)| vitals.reaches(node));
        let candidates = self.members.iter().filter(|node| !diagnosis.is_sick(node));
        candidates.filter(|node| is_lost(node) && is_reached(node)).cloned().collect()
    }

    /// A link is sick only if the way through some healthy node is far better.
    fn is_link_sick(&self, ends: [&NodeId; 2], healthy: &[&NodeId], trial: Trial) -> bool {
        let symptom = trial.rule.symptom;
        let Some(suspect) = self.of_link(ends[0], ends[1], symptom).filter(|reading| trial.is_harmful(*reading)) else {
            return false;
        };
        healthy.iter().any(|via| {
            let [Some(there), Some(onward)] = ends.map(|end| self.of_link(end, via, symptom)) else { return false };
            let is_better = trial.is_far_better(there, suspect) && trial.is_far_better(onward, suspect);
            is_better && (trial.is_as_busy(there, suspect) || trial.is_as_busy(onward, suspect))
        })
    }

    /// Returns a node's reading, without its link to the suspect. Its network is as good as its
    /// best link, and its CPU is as busy as its busiest one.
    fn of_node(&self, node: &NodeId, suspect: &NodeId, symptom: Symptom) -> Option<Reading> {
        let best_link = |symptom: Symptom| {
            let peers = self.members.iter().filter(|peer| *peer != suspect);
            peers.filter_map(|peer| self.of_link(node, peer, symptom)).reduce(best_of)
        };
        let Some(mut reading) = self.reports.get(node).and_then(|vitals| own_reading(vitals, symptom)) else {
            return best_link(symptom);
        };
        if symptom == Symptom::LittleCpu {
            reading.work = best_link(Symptom::Congested).map_or(0, |link| link.work);
        }
        Some(reading)
    }

    /// Combines what the two ends of a link report.
    fn of_link(&self, one: &NodeId, other: &NodeId, symptom: Symptom) -> Option<Reading> {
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
}

fn own_reading(vitals: &Vitals, symptom: Symptom) -> Option<Reading> {
    match symptom {
        Symptom::LittleCpu => Some(vitals.pauses),
        Symptom::SlowSyncs => Some(vitals.syncs),
        Symptom::SlowReads => Some(vitals.reads),
        _ => None,
    }
}

fn link_reading(link: &LinkVitals, symptom: Symptom) -> Option<Reading> {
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
