//! Starts and ends the faults of an experiment. Faults may overlap, so the state of a node or a
//! link is always derived from all that are active.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::IteratorRandom as _;
use slipring_util::calendar::millis;
use tokio::time::Instant;

use super::plan::{Failures, FaultKind, PlannedFault, SICK_DELAY_MS, Setup};
use crate::world::cluster::Cluster;
use crate::world::network::{Impairment, Network};

/// No run lasts this long.
const FOREVER_MS: u64 = 365 * 86_400_000;

pub(super) struct Schedule {
    /// By their time, and by the number of their fault.
    events: BTreeMap<(Instant, usize), Event>,
    active: BTreeMap<usize, PlannedFault>,
    added: usize,
    failures: Failures,
    nodes: usize,
    rng: StdRng,
}

enum Event {
    Begins(PlannedFault),
    /// A random failure begins, and the next one is drawn.
    Drawn(PlannedFault),
    Ends,
}

/// A fault that has just begun or ended.
pub(super) struct Struck {
    pub(super) fault: PlannedFault,
    pub(super) begins: bool,
}

impl Schedule {
    pub(super) fn new(setup: &Setup, began: Instant, mut rng: StdRng) -> Self {
        let (failures, nodes) = (setup.failures, setup.cluster.nodes);
        let down = (0..nodes).sample(&mut rng, failures.down);
        let down = down.into_iter().map(|node| failure(failures.kind, node, FOREVER_MS));
        let mut schedule = Self { events: BTreeMap::new(), active: BTreeMap::new(), added: 0, failures, nodes, rng };
        for fault in setup.faults.iter().cloned().chain(down) {
            schedule.add(began + Duration::from_millis(fault.at_ms), Event::Begins(fault));
        }
        schedule.draw(began);
        schedule
    }

    fn add(&mut self, due: Instant, event: Event) {
        self.added += 1;
        self.events.insert((due, self.added), event);
    }

    /// Random failures are a Poisson process.
    fn draw(&mut self, after: Instant) {
        let Failures { kind, per_second, for_ms, .. } = self.failures;
        if per_second > 0.0 {
            let pause_s = (-(1.0 - self.rng.random::<f64>()).ln() / per_second).min(FOREVER_MS as f64 / 1_000.0);
            let fault = failure(kind, self.rng.random_range(0..self.nodes), for_ms);
            self.add(after + Duration::from_secs_f64(pause_s), Event::Drawn(fault));
        }
    }

    pub(super) fn next_due(&self) -> Option<Instant> {
        self.events.first_key_value().map(|((due, _), _)| *due)
    }

    /// Drops the faults that would begin after `deadline`, and ends the others by then.
    pub(super) fn wind_up(&mut self, deadline: Instant) {
        for ((due, number), mut event) in std::mem::take(&mut self.events) {
            match &mut event {
                Event::Begins(fault) if due < deadline => {
                    fault.for_ms = fault.for_ms.min(millis(deadline - due));
                }
                Event::Ends => {}
                Event::Begins(_) | Event::Drawn(_) => continue,
            }
            self.events.insert((due.min(deadline), number), event);
        }
    }

    /// Returns the active faults of a node.
    pub(super) fn faults_of(&self, node: usize) -> impl Iterator<Item = &PlannedFault> {
        self.active.values().filter(move |fault| fault.nodes().any(|at| at == node))
    }

    pub(super) fn faulty(&self) -> BTreeSet<usize> {
        self.active.values().flat_map(PlannedFault::nodes).collect()
    }

    /// Starts or ends the next fault.
    pub(super) async fn strike(&mut self, cluster: &mut Cluster, network: &Network) -> Option<Struck> {
        let ((due, number), event) = self.events.pop_first()?;
        if matches!(event, Event::Drawn(_)) {
            self.draw(due);
        }
        let struck = match event {
            Event::Begins(fault) | Event::Drawn(fault) => {
                self.events.insert((due + Duration::from_millis(fault.for_ms), number), Event::Ends);
                self.active.insert(number, fault.clone());
                Struck { fault, begins: true }
            }
            Event::Ends => Struck { fault: self.active.remove(&number)?, begins: false },
        };
        for node in struck.fault.nodes() {
            match struck.fault.kind {
                FaultKind::Crash | FaultKind::Pause => self.set_process(node, cluster).await,
                FaultKind::Cut | FaultKind::Slow | FaultKind::Sick => {
                    self.set_links(node, &cluster.addresses(), network)
                }
                FaultKind::Clock => {
                    cluster.clock(node).jump(self.of_kind(node, FaultKind::Clock).map(|it| it.by_ms).sum())
                }
            }
        }
        Some(struck)
    }

    fn of_kind(&self, node: usize, kind: FaultKind) -> impl Iterator<Item = &PlannedFault> {
        self.faults_of(node).filter(move |fault| fault.kind == kind)
    }

    fn has(&self, node: usize, kind: FaultKind) -> bool {
        self.of_kind(node, kind).next().is_some()
    }

    async fn set_process(&self, node: usize, cluster: &mut Cluster) {
        if self.has(node, FaultKind::Crash) {
            cluster.crash(&[node], false).await;
        } else {
            cluster.start(node);
            cluster.pause(node, self.has(node, FaultKind::Pause));
        }
    }

    fn set_links(&self, node: usize, addresses: &[String], network: &Network) {
        let is_cut_from = |one, other| self.of_kind(one, FaultKind::Cut).any(|cut| cut.nodes().all(|at| at != other));
        let others = (0..self.nodes).filter(|other| *other != node);
        for (from, to) in others.flat_map(|other| [(node, other), (other, node)]) {
            network.heal(&addresses[from], &addresses[to]);
            if is_cut_from(from, to) || is_cut_from(to, from) {
                network.cut(&addresses[from], &addresses[to]);
            }
            if self.has(from, FaultKind::Slow) {
                network.slow(&addresses[from], &addresses[to]);
            }
            if self.has(from, FaultKind::Sick) || self.has(to, FaultKind::Sick) {
                let added_delay = Duration::from_millis(SICK_DELAY_MS);
                network.impair(&addresses[from], &addresses[to], Impairment { added_delay, ..Impairment::default() });
            }
        }
    }
}

fn failure(kind: FaultKind, node: usize, for_ms: u64) -> PlannedFault {
    PlannedFault { kind, node, at_ms: 0, for_ms, with: Vec::new(), by_ms: 0, note: String::new() }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::SICK_DELAY_MS;
    use crate::experiment::{Experiment, Findings};

    #[test]
    fn a_sick_leader_slows_puts_until_it_is_shed() {
        let lesson = include_str!("../../../config/lessons/sick-node.toml");
        let outcome = Experiment::from_toml(Path::new("sick-node.toml"), lesson).unwrap().run(1).unwrap();
        let Findings::Trials(trials) = &outcome.findings else { panic!("the lesson has a cluster") };
        let steps = &trials[0].timeline.as_ref().unwrap().steps;
        let times = |text: &'static str| steps.iter().filter(move |it| it.text.contains(text)).map(|it| it.at_ms);
        let puts = times("asks n1 to put").zip(times("the put is acknowledged"));
        let slow_crossings: Vec<u64> = puts.map(|(sent_ms, done_ms)| (done_ms - sent_ms) / SICK_DELAY_MS).collect();
        assert_eq!(slow_crossings, [0, 4, 0], "{}", outcome.to_text());
    }
}
