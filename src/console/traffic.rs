//! The recent request rates and latencies of the whole cluster, from the counters of its members.
//!
//! Nodes keep no history, so there are points only for the time in which a page was open.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use tokio::time::Instant;

use crate::admin::view::metrics::Sample;

/// How far the history reaches.
pub(crate) const WINDOW: Duration = Duration::from_secs(120);

/// Readings that are further apart give no point, because their mean would hide what happened.
pub(crate) const GAP: Duration = Duration::from_secs(8);

/// The requests of one node since its start, or of several nodes in an interval.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Counters {
    reads: u64,
    writes: u64,
    /// Requests without a quorum, or refused for overload.
    failed: u64,
    /// Requests that were invalid, or whose condition did not hold.
    rejected: u64,
    /// How many requests took at most so many microseconds. The last bound is `u64::MAX`.
    at_most: BTreeMap<u64, u64>,
}

impl Counters {
    pub(crate) fn of(samples: &[Sample]) -> Self {
        let mut counters = Self::default();
        for sample in samples {
            let label = |name| sample.labels.get(name).map_or("", String::as_str);
            let Ok(count) = sample.value.parse::<u64>() else { continue };
            if sample.name == "slipring_requests_total" {
                let is_read = matches!(label("op"), "get" | "scan" | "query");
                *(if is_read { &mut counters.reads } else { &mut counters.writes }) += count;
                match label("outcome") {
                    "ok" => {}
                    "invalid" => counters.rejected += count,
                    _ => counters.failed += count,
                }
            } else if let ("slipring_request_duration_seconds_bucket", Ok(bound_s)) =
                (&*sample.name, label("le").parse::<f64>())
            {
                *counters.at_most.entry((bound_s * 1e6).round() as u64).or_default() += count;
            }
        }
        counters
    }

    /// Adds what one node has counted between two readings. A node that has restarted adds nothing.
    fn add(&mut self, earlier: &Self, later: &Self) {
        if later.reads < earlier.reads || later.writes < earlier.writes {
            return;
        }
        self.reads += later.reads - earlier.reads;
        self.writes += later.writes - earlier.writes;
        self.failed += later.failed.saturating_sub(earlier.failed);
        self.rejected += later.rejected.saturating_sub(earlier.rejected);
        for (bound, count) in &later.at_most {
            *self.at_most.entry(*bound).or_default() += count.saturating_sub(*earlier.at_most.get(bound).unwrap_or(&0));
        }
    }

    /// Interpolates within a bucket, as Prometheus does. Returns `None` without requests.
    fn quantile_ms(&self, quantile: f64) -> Option<f64> {
        let rank = quantile * *self.at_most.values().last().filter(|total| **total > 0)? as f64;
        let (mut lower_us, mut below) = (0.0, 0.0);
        for (&bound_us, &count) in self.at_most.iter().filter(|(bound_us, _)| **bound_us < u64::MAX) {
            let (bound_us, count) = (bound_us as f64, count as f64);
            if count >= rank {
                return Some((lower_us + (bound_us - lower_us) * (rank - below) / (count - below)) / 1000.0);
            }
            (lower_us, below) = (bound_us, count);
        }
        Some(lower_us / 1000.0)
    }
}

/// The cluster's traffic between two readings. The rates are per second.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Point {
    pub(crate) at: Instant,
    pub(crate) reads: f64,
    pub(crate) writes: f64,
    pub(crate) failed: f64,
    pub(crate) rejected: f64,
    pub(crate) p50_ms: Option<f64>,
    pub(crate) p99_ms: Option<f64>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Traffic {
    /// The oldest first.
    pub(crate) points: VecDeque<Point>,
    last: Option<(Instant, BTreeMap<String, Counters>)>,
}

impl Traffic {
    /// Returns the history with one more reading of the members' counters.
    pub(crate) fn after(mut self, by_node: BTreeMap<String, Counters>, at: Instant) -> Self {
        self.points.retain(|point| at - point.at <= WINDOW);
        if let Some((before, earlier)) = self.last.filter(|(before, _)| at > *before && at - *before <= GAP) {
            // Percentiles cannot be averaged, so the buckets of all nodes are added up first.
            let mut sum = Counters::default();
            by_node
                .iter()
                .filter_map(|(node, later)| Some((earlier.get(node)?, later)))
                .for_each(|(a, b)| sum.add(a, b));
            let [reads, writes, failed, rejected] = [sum.reads, sum.writes, sum.failed, sum.rejected]
                .map(|count| count as f64 / (at - before).as_secs_f64());
            let [p50_ms, p99_ms] = [0.5, 0.99].map(|quantile| sum.quantile_ms(quantile));
            self.points.push_back(Point { at, reads, writes, failed, rejected, p50_ms, p99_ms });
        }
        Self { points: self.points, last: Some((at, by_node)) }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::{BTreeMap, Counters, Duration, GAP, Instant, Traffic};
    use crate::admin::view::metrics::MetricsView;
    use crate::metrics::{Metrics, Outcome};

    /// The counters of a node whose reads took these times.
    fn node(took_us: &[u64]) -> Counters {
        let bounds = (0..17).map(|doubling| 100 << doubling).chain([u64::MAX]);
        let at_most = bounds.map(|bound| (bound, took_us.iter().filter(|took| **took <= bound).count() as u64));
        Counters { reads: took_us.len() as u64, at_most: at_most.collect(), ..Counters::default() }
    }

    fn cluster(a: &[u64], b: &[u64]) -> BTreeMap<String, Counters> {
        [("a".to_owned(), node(a)), ("b".to_owned(), node(b))].into()
    }

    #[test]
    fn the_counters_are_those_of_the_nodes_metrics() {
        let metrics = Metrics::new();
        let requests = [("get", Outcome::Ok), ("put", Outcome::QuorumNotReached), ("modify", Outcome::Invalid)];
        requests.into_iter().for_each(|(operation, outcome)| metrics.request(operation).finish(outcome));
        let counters = Counters::of(&MetricsView::new(&metrics.render(), None).samples);
        assert_eq!([counters.reads, counters.writes, counters.failed, counters.rejected], [1, 2, 1, 1]);
        assert!(counters.at_most.keys().eq(node(&[]).at_most.keys()));
        assert_eq!(counters.at_most[&u64::MAX], 3);
    }

    #[test]
    fn a_restart_and_a_gap_invent_no_traffic() {
        let (start, second) = (Instant::now(), Duration::from_secs(1));
        let traffic =
            Traffic::default().after(cluster(&[1; 50], &[]), start).after(cluster(&[1], &[1; 3]), start + second);
        assert_eq!(traffic.points.iter().map(|point| point.reads).collect::<Vec<_>>(), [3.0]);
        assert_eq!(traffic.after(cluster(&[1; 9], &[1; 9]), start + GAP + 2 * second).points.len(), 1);
    }

    proptest! {
        #[test]
        fn a_percentile_is_within_a_bucket_of_that_of_all_requests(
            a in prop::collection::vec(101_u64..3_000, 1..200),
            b in prop::collection::vec(101_u64..3_000_000, 0..20),
        ) {
            let start = Instant::now();
            let traffic = Traffic::default().after(cluster(&[], &[]), start).after(cluster(&a, &b), start + GAP);
            let mut all = [a, b].concat();
            all.sort_unstable();
            for (quantile, shown_ms) in [(0.5, traffic.points[0].p50_ms), (0.99, traffic.points[0].p99_ms)] {
                let exact_ms = all[(all.len() as f64 * quantile).ceil() as usize - 1] as f64 / 1000.0;
                prop_assert!((0.5..=2.0).contains(&(shown_ms.unwrap() / exact_ms)), "{shown_ms:?} for {exact_ms}");
            }
        }
    }
}
