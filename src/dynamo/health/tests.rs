//! A node that stands out is found, and no other one is blamed.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use proptest::prelude::*;

use super::diagnosis::{Diagnosis, Symptom};
use super::judgement::{Zones, judge};
use super::link_history::LinkHistory;
use super::link_watch::LinkWatch;
use super::load_samples::LoadSamples;
use super::relapses::Relapses;
use super::vitals::{LinkVitals, Reading, Samples, Vitals};
use crate::node_id::NodeId;

const DELAYS: [Symptom; 5] =
    [Symptom::LittleCpu, Symptom::SlowSyncs, Symptom::SlowReads, Symptom::SlowNetwork, Symptom::Congested];

fn node(at: usize) -> NodeId {
    NodeId::new(&format!("n{at}")).unwrap()
}

fn steady(ms: u32) -> Reading {
    Reading { recurring_ms: ms, peak_ms: ms, work: 0 }
}

struct Cluster {
    members: BTreeSet<NodeId>,
    zones: Zones,
    sidelined: BTreeSet<NodeId>,
    reports: BTreeMap<NodeId, Vitals>,
    diagnosis: Diagnosis,
    history: LinkHistory,
}

impl Cluster {
    fn of(size: usize) -> Self {
        let report = |at: usize| {
            let links = (0..size).filter(|peer| *peer != at).map(|peer| (node(peer), LinkVitals::default()));
            (node(at), Vitals { links: links.collect(), ..Vitals::default() })
        };
        Self {
            zones: Zones::new(),
            sidelined: BTreeSet::new(),
            members: (0..size).map(node).collect(),
            reports: (0..size).map(report).collect(),
            diagnosis: Diagnosis::default(),
            history: LinkHistory::default(),
        }
    }

    /// The zones are `z0`, `z1` and so on, and take the nodes in their order.
    fn in_zones(sizes: &[usize]) -> Self {
        let mut nodes = (0..).map(node);
        let zone = |(at, size): (usize, &usize)| (format!("z{at}"), nodes.by_ref().take(*size).collect());
        Self { zones: sizes.iter().enumerate().map(zone).collect(), ..Self::of(sizes.iter().sum()) }
    }

    fn change_links(&mut self, some: Range<usize>, others: Range<usize>, change: impl Fn(&mut LinkVitals)) {
        for one in some {
            others.clone().for_each(|other| self.change_link(one, other, &change));
        }
    }

    fn vitals(&mut self, at: usize) -> &mut Vitals {
        self.reports.get_mut(&node(at)).unwrap()
    }

    fn change_link(&mut self, one: usize, other: usize, change: impl Fn(&mut LinkVitals)) {
        for (from, to) in [(one, other), (other, one)] {
            self.vitals(from).links.entry(node(to)).and_modify(&change);
        }
    }

    fn afflict(&mut self, at: usize, symptom: Symptom, reading: Reading) {
        let peers = 0..self.members.len();
        match symptom {
            Symptom::DiskStalled => self.vitals(at).is_stalled = true,
            Symptom::LittleCpu => self.vitals(at).pauses = reading,
            Symptom::SlowSyncs => self.vitals(at).syncs = reading,
            Symptom::SlowReads => self.vitals(at).reads = reading,
            Symptom::SlowNetwork => peers.for_each(|peer| self.change_link(at, peer, |link| link.network = reading)),
            Symptom::Congested => peers.for_each(|peer| self.change_link(at, peer, |link| link.queue = reading)),
            Symptom::Flapping => peers.for_each(|peer| self.change_link(at, peer, |link| link.is_flapping = true)),
            Symptom::Down => unreachable!("only links are down"),
        }
    }

    fn judged(&mut self) -> &Diagnosis {
        let diagnosis =
            judge(&self.diagnosis, &self.history, &self.members, &self.zones, &self.sidelined, &self.reports);
        self.history.add(&self.diagnosis, &diagnosis);
        self.diagnosis = diagnosis;
        &self.diagnosis
    }

    /// Congests a link for a few seconds, and returns the nodes that are sick at their end.
    fn burst(&mut self, one: usize, other: usize) -> Vec<NodeId> {
        self.change_link(one, other, |link| link.queue = steady(900));
        self.wait(5);
        self.change_link(one, other, |link| link.queue = steady(0));
        self.diagnosis.nodes.keys().cloned().collect()
    }

    fn wait(&mut self, seconds: usize) {
        for _ in 0..seconds {
            self.judged();
        }
    }
}

fn any_delay() -> impl Strategy<Value = Symptom> {
    prop::sample::select(DELAYS.to_vec())
}

/// Returns the reading of a device that has carried one rate without delay, and then another with
/// this delay.
fn device(before_bytes_per_s: u64, bytes_per_s: u64, delay_ms: u64) -> Reading {
    let mut samples = LoadSamples::default();
    (0..10).for_each(|_| samples.add(Duration::ZERO, before_bytes_per_s));
    (0..10).for_each(|_| samples.add(Duration::from_millis(delay_ms), bytes_per_s));
    samples.reading()
}

fn zone_sizes() -> impl Strategy<Value = Vec<usize>> {
    let sizes = (2..6_usize, prop::collection::vec(1..5_usize, 2..5));
    sizes.prop_map(|(first, others)| [vec![first], others].concat())
}

proptest! {
    #[test]
    fn every_slow_minority_is_found(size in 3..26_usize, share in 0..12_usize, symptom in any_delay()) {
        let slow = 1 + share % ((size - 1) / 2);
        let mut cluster = Cluster::of(size);
        (0..slow).for_each(|at| cluster.afflict(at, symptom, steady(1_500)));
        let expected = Diagnosis { nodes: (0..slow).map(|at| (node(at), symptom)).collect(), ..Diagnosis::default() };
        prop_assert_eq!(cluster.judged(), &expected);
        prop_assert_eq!(cluster.judged(), &expected);
    }

    #[test]
    fn a_zone_with_a_bad_uplink_is_named_until_it_recovers(sizes in zone_sizes(), kind in 0..3_usize) {
        let symptom = [Symptom::SlowNetwork, Symptom::Congested, Symptom::Flapping][kind];
        let mut cluster = Cluster::in_zones(&sizes);
        let (inside, outside) = (0..sizes[0], sizes[0]..cluster.members.len());
        cluster.change_links(inside.clone(), outside.clone(), |link| match symptom {
            Symptom::SlowNetwork => link.network = steady(800),
            Symptom::Congested => link.queue = steady(800),
            _ => link.is_flapping = true,
        });
        let nodes: BTreeMap<NodeId, Symptom> = inside.clone().map(|at| (node(at), symptom)).collect();
        for _ in 0..3 {
            let diagnosis = cluster.judged();
            prop_assert_eq!(&diagnosis.nodes, &nodes);
            prop_assert!(diagnosis.sick_with_zone.keys().eq(nodes.keys()) && diagnosis.links.is_empty());
        }
        cluster.change_links(inside, outside, |link| *link = LinkVitals::default());
        prop_assert!(cluster.judged().is_empty());
    }

    #[test]
    fn a_slow_node_does_not_make_its_zone_sick(sizes in zone_sizes(), symptom in any_delay()) {
        let mut cluster = Cluster::in_zones(&sizes);
        cluster.afflict(0, symptom, steady(800));
        let expected = Diagnosis { nodes: [(node(0), symptom)].into(), ..Diagnosis::default() };
        prop_assert_eq!(cluster.judged(), &expected);
    }

    #[test]
    fn no_zone_is_sick_if_all_are_far_apart(size in 2..5_usize, zones in 2..6_usize) {
        let mut cluster = Cluster::in_zones(&vec![size; zones]);
        for end in (1..zones).map(|zone| zone * size) {
            cluster.change_links(0..end, end..zones * size, |link| link.network = steady(800));
        }
        prop_assert!(cluster.judged().is_empty());
    }

    /// The first node or zone leads everything, so only its own links carry data.
    #[test]
    fn the_busiest_network_is_sick_unless_its_load_has_grown(
        zone_size in 1..4_usize,
        before in 130_000..9_000_000_u64,
        percent in prop_oneof![10..120_u64, 130..900_u64],
    ) {
        let mut cluster = Cluster::in_zones(&[zone_size; 3]);
        let network = device(before, before * percent / 100, 300);
        cluster.change_links(0..zone_size, zone_size..3 * zone_size, |link| link.network = network);
        let diagnosis = cluster.judged();
        prop_assert_eq!(diagnosis.nodes.len(), if percent < 125 { zone_size } else { 0 });
        prop_assert!(diagnosis.links.is_empty());
    }

    #[test]
    fn the_first_that_an_overload_reaches_are_not_sick(
        size in 7..20_usize,
        symptom in any_delay(),
        others_percent in 0..100_u64,
    ) {
        let mut cluster = Cluster::of(size);
        let (full, almost) = (device(0, 2_000_000, 900), device(0, 20_000 * others_percent, 0));
        for (at, reading) in (0..size).rev().map(|at| (at, if at < 3 { full } else { almost })) {
            cluster.afflict(at, symptom, reading);
        }
        if symptom == Symptom::LittleCpu {
            cluster.change_links(0..size, 0..size, |link| link.queue.work = almost.work);
            cluster.change_links(0..3, 0..size, |link| link.queue.work = full.work);
        }
        prop_assert!(cluster.judged().nodes.is_empty());
    }

    #[test]
    fn one_slow_node_is_named_until_it_recovers(size in 3..8_usize, symptom in any_delay(), ms in 400..9_000_u32) {
        let mut cluster = Cluster::of(size);
        cluster.afflict(1, symptom, steady(ms));
        let expected = Diagnosis { nodes: [(node(1), symptom)].into(), ..Diagnosis::default() };
        prop_assert_eq!(cluster.judged(), &expected);
        cluster.afflict(1, symptom, Reading { recurring_ms: 0, ..steady(ms) });
        prop_assert_eq!(cluster.judged(), &expected, "a good moment is no recovery");
        cluster.afflict(1, symptom, steady(0));
        prop_assert!(cluster.judged().is_empty());
    }

    #[test]
    fn nothing_is_sick_in_an_evenly_slow_cluster(
        symptom in any_delay(),
        least_ms in 200..5_000_u32,
        factors in prop::collection::vec(1..4_u32, 2..8),
    ) {
        let mut cluster = Cluster::of(factors.len());
        for (at, factor) in factors.iter().enumerate() {
            cluster.afflict(at, symptom, steady(least_ms * factor));
        }
        prop_assert!(cluster.judged().is_empty());
    }

    #[test]
    fn only_a_minority_is_ever_slow_enough_to_be_sick(
        size in 1..8_usize,
        faults in prop::collection::vec((0..8_usize, any_delay(), 0..3_000_u32), 1..12),
    ) {
        let mut cluster = Cluster::of(size);
        for (at, symptom, ms) in faults {
            cluster.afflict(at % size, symptom, steady(ms));
            prop_assert!(2 * cluster.judged().nodes.len() < size);
        }
    }

    #[test]
    fn a_hiccup_of_three_samples_never_recurs(begins in 0..8_usize) {
        let mut samples = Samples::default();
        for at in 0..16 {
            let is_slow = (begins..begins + 3).contains(&at);
            samples.add(Duration::from_secs(is_slow.into()), 0);
            prop_assert_eq!(samples.reading().recurring_ms, 0);
            prop_assert!(!is_slow || samples.reading().peak_ms == 1_000);
        }
    }
}

#[test]
fn a_slow_link_is_blamed_on_neither_end() {
    let mut cluster = Cluster::of(3);
    cluster.change_link(0, 2, |link| link.network = steady(400));
    let diagnosis = cluster.judged();
    assert!(diagnosis.nodes.is_empty());
    assert!(diagnosis.avoids(&node(2), &node(0)) && diagnosis.avoids(&node(0), &node(2)));
    assert!(!diagnosis.avoids(&node(1), &node(0)));
}

#[test]
fn a_node_is_sick_if_most_of_its_links_are() {
    let mut cluster = Cluster::of(5);
    cluster.change_link(0, 1, |link| link.network = steady(400));
    cluster.change_link(0, 3, |link| link.network = steady(400));
    cluster.change_link(0, 2, |link| link.is_flapping = true);
    assert!(cluster.judged().nodes.is_empty(), "the other links of node 2 may be about to flap too");
    let diagnosis = cluster.judged();
    assert_eq!(diagnosis.nodes, BTreeMap::from([(node(0), Symptom::SlowNetwork)]));
    assert!(diagnosis.links.is_empty());
}

#[test]
fn a_node_is_sick_if_most_of_its_links_are_slow_in_turn() {
    let mut cluster = Cluster::of(5);
    assert!(cluster.burst(1, 0).is_empty());
    assert!(cluster.burst(1, 2).is_empty());
    assert_eq!(cluster.burst(1, 3), [node(1)]);
    assert!(cluster.judged().is_empty());
    cluster.wait(30);
    assert!(cluster.burst(1, 4).is_empty(), "the earlier bursts are forgotten");
}

#[test]
fn a_node_stays_sick_for_a_while_if_only_one_of_its_links_recovers() {
    let mut cluster = Cluster::of(4);
    cluster.burst(1, 3);
    cluster.change_link(1, 0, |link| link.queue = steady(900));
    assert_eq!(cluster.burst(1, 2), [node(1)]);
    assert!(cluster.judged().is_sick(&node(1)));
    cluster.wait(30);
    assert!(cluster.judged().nodes.is_empty());
}

#[test]
fn a_sick_link_and_a_burst_on_another_do_not_make_their_node_sick() {
    let mut cluster = Cluster::of(4);
    cluster.change_link(1, 0, |link| link.is_flapping = true);
    assert!(cluster.burst(1, 2).is_empty());
}

#[test]
fn a_slow_link_to_a_sick_node_is_not_held_against_its_other_end() {
    let mut cluster = Cluster::of(3);
    cluster.burst(1, 0);
    assert_eq!(cluster.burst(1, 2), [node(1)]);
    assert!(cluster.burst(0, 2).is_empty());
}

#[test]
fn a_slow_link_to_a_sidelined_node_is_not_held_against_its_other_end() {
    for (sidelined, sick) in [(BTreeSet::new(), vec![node(1)]), (BTreeSet::from([node(3)]), vec![])] {
        let mut cluster = Cluster { sidelined, ..Cluster::of(5) };
        cluster.burst(1, 0);
        cluster.burst(1, 3);
        assert_eq!(cluster.burst(1, 2), sick);
    }
}

#[test]
fn a_sick_node_learns_whether_a_lost_peer_is_alive() {
    let mut cluster = Cluster::of(3);
    cluster.afflict(0, Symptom::SlowNetwork, steady(2_000));
    cluster.reports.remove(&node(2));
    cluster.vitals(0).links.remove(&node(2));
    assert_eq!(cluster.judged().vouched_for, BTreeSet::from([node(2)]));
    cluster.vitals(1).links.remove(&node(2));
    assert!(cluster.judged().vouched_for.is_empty());
}

#[test]
fn a_lost_link_is_named_only_while_its_peer_is_alive() {
    let reports = |is_alive| {
        let mut link = LinkWatch::default();
        [0, 8_000].map(|at_ms| link.report(is_alive, at_ms))
    };
    assert_eq!(reports(false), [None, None]);
    let [None, Some(lost)] = reports(true) else { panic!("the link counts as down after a while") };
    let mut cluster = Cluster::of(3);
    cluster.change_link(0, 2, |link| *link = lost);
    assert_eq!(cluster.judged().links, BTreeMap::from([((node(0), node(2)), Symptom::Down)]));
}

#[test]
fn the_leader_of_a_hot_partition_is_busy_rather_than_sick() {
    let mut cluster = Cluster::of(3);
    for symptom in [Symptom::LittleCpu, Symptom::SlowReads, Symptom::Congested] {
        cluster.afflict(0, symptom, Reading { work: 1_000, ..steady(900) });
    }
    for follower in [1, 2] {
        cluster.vitals(follower).links.get_mut(&node(0)).unwrap().network = steady(900);
    }
    assert!(cluster.judged().is_empty());
    cluster.change_link(1, 2, |link| link.queue.work = 1_000);
    assert!(cluster.judged().is_sick(&node(0)), "its peers do the same work without delay");
}

#[test]
fn a_load_that_has_grown_excuses_no_device_if_it_is_light_or_a_peer_has_it_too() {
    for (bytes_per_s, peers_bytes_per_s, is_sick) in
        [(2_000_000, 1_900_000, false), (2_000_000, 2_000_000, true), (100_000, 0, true)]
    {
        let mut cluster = Cluster::of(3);
        cluster.vitals(0).syncs = device(0, bytes_per_s, 900);
        cluster.vitals(1).syncs = device(0, peers_bytes_per_s, 0);
        assert_eq!(cluster.judged().is_sick(&node(0)), is_sick, "{bytes_per_s} beside {peers_bytes_per_s}");
    }
}

#[test]
fn a_new_connection_knows_what_its_link_has_carried_without_delay() {
    let work_after = |bytes: u64| {
        let mut link = LinkWatch::default();
        let mut last = None;
        for (delay_ms, bytes) in [(0, 1_000), (900, bytes)] {
            link.connected(0);
            for _ in 0..6 {
                link.control_pinged(Duration::from_millis(delay_ms), false, 0);
                link.worker_pinged(Duration::ZERO, bytes);
                last = link.report(true, 0);
            }
        }
        last.unwrap().network.work
    };
    assert_eq!([work_after(1_000), work_after(2_000)], [0, 12_000]);
}

#[test]
fn a_lossy_zone_is_sick_although_a_few_of_its_links_are_spared() {
    let mut cluster = Cluster::in_zones(&[3, 3, 3]);
    cluster.change_links(0..3, 3..9, |link| link.network = steady(250));
    for (one, other) in [(0, 3), (1, 4), (2, 8)] {
        cluster.change_link(one, other, |link| link.network = steady(0));
    }
    assert_eq!(cluster.judged().sick_with_zone.len(), 3);
}

#[test]
fn a_slow_way_between_two_zones_is_blamed_on_neither() {
    let mut cluster = Cluster::in_zones(&[2, 2, 2]);
    cluster.change_links(0..2, 2..4, |link| link.network = steady(800));
    cluster.wait(5);
    assert_eq!((cluster.diagnosis.nodes.len(), cluster.diagnosis.links.len()), (0, 4));
}

#[test]
fn a_node_stays_sick_when_its_peers_can_no_longer_be_compared() {
    let mut cluster = Cluster::of(3);
    cluster.afflict(0, Symptom::SlowNetwork, steady(400));
    let before = cluster.judged().clone();
    cluster.reports.remove(&node(2));
    for at in [0, 1] {
        cluster.vitals(at).links.remove(&node(2));
    }
    assert!(before.is_sick(&node(0)));
    assert_eq!(cluster.judged(), &before);
}

#[test]
fn a_stalled_disk_counts_unless_most_disks_crawl() {
    for (size, crawling, is_sick) in [(1, 0, true), (3, 0, true), (3, 1, false), (5, 1, true)] {
        let mut cluster = Cluster::of(size);
        cluster.afflict(0, Symptom::DiskStalled, steady(0));
        for at in 1..=crawling {
            cluster.afflict(at, Symptom::SlowSyncs, steady(4_000));
        }
        assert_eq!(cluster.judged().is_sick(&node(0)), is_sick, "{crawling} more of {size}");
    }
}

#[test]
fn a_link_that_has_always_been_long_is_not_slow() {
    let delay_after = |first_ms: u64| {
        let mut link = LinkWatch::default();
        link.connected(0);
        for took_ms in [first_ms, 180] {
            link.control_pinged(Duration::from_millis(took_ms), false, 0);
        }
        link.report(true, 0).unwrap().network.peak_ms
    };
    assert_eq!([delay_after(180), delay_after(1)], [0, 179]);
}

#[test]
fn a_link_flaps_from_its_second_unplanned_outage_until_it_is_steady() {
    for is_planned in [false, true] {
        let mut link = LinkWatch::default();
        link.connected(0);
        let flaps = [5_000, 15_000].map(|at_ms| {
            link.disconnected(is_planned, at_ms);
            link.connected(at_ms + 3_000);
            link.report(true, at_ms + 3_000).unwrap().is_flapping
        });
        assert_eq!(flaps, [false, !is_planned]);
        assert_eq!([47_999, 48_000].map(|at_ms| link.report(true, at_ms).unwrap().is_flapping), [!is_planned, false]);
    }
}

#[test]
fn the_wait_grows_with_each_relapse_until_they_are_forgotten() {
    let mut relapses = Relapses::default();
    let waits_s = [0, 60, 120, 180, 240, 300, 600].map(|at_s| {
        relapses.failed(at_s * 1_000);
        let wait_ms = relapses.wait_ms();
        relapses.trusted(at_s * 1_000);
        wait_ms / 1_000
    });
    assert_eq!(waits_s, [10, 30, 90, 270, 300, 300, 10]);
}

#[test]
fn a_node_is_not_congested_beside_peers_that_have_queues_too() {
    let is_sick_beside = |peers_ms| {
        let mut cluster = Cluster::of(3);
        cluster.change_link(1, 2, |link| link.queue = steady(peers_ms));
        cluster.afflict(0, Symptom::Congested, steady(900));
        cluster.judged().is_sick(&node(0))
    };
    assert_eq!([20, 180].map(is_sick_beside), [true, false]);
}
