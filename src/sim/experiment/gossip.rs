//! Compares a fixed gossip interval with one that shortens while a node is suspected.

use std::time::Duration;

use rand::RngExt as _;
use serde::Serialize;
use slipring_config::Config;
use slipring_dynamo::failure_detection::swim::DetectionSpeed;
use tokio::time::sleep;

use super::plan::Detection;
use super::progress::{Progress, in_parallel};
use super::statistics::Sample;
use crate::detection::{SETTLING, false_alarms, until_noticed};
use crate::observed::{Cast, ObservedCluster, observe};
use crate::world::cluster::SimError;
use crate::world::delay::Delay;

/// The traffic of a healthy cluster is counted over this time.
const IDLE: Duration = Duration::from_secs(10);

/// The time in which a restarted node is up everywhere, and the news of that has died down.
const RETURN: Duration = Duration::from_secs(2);

/// The cost and the benefit of one gossip interval. Traffic is that of one node.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Detected {
    pub interval_ms: u64,
    /// Whether the interval shortens while a node is suspected.
    pub shortens: bool,
    pub idle_messages_per_s: f64,
    /// Between a node's death and the verdict.
    pub failure_messages_per_s: f64,
    /// The mean time from a node's death until all others consider it down.
    pub detected_mean_ms: f64,
    /// The standard error of that mean.
    pub detected_error_ms: f64,
    /// Running nodes that were declared down under 30 % packet loss, per hour and node.
    pub false_downs_per_hour: f64,
}

pub(super) fn measure(plan: &Detection, seed: u64, progress: &Progress) -> Result<Vec<Detected>, SimError> {
    let of_kind = |shortens| plan.intervals_ms.iter().map(move |interval_ms| (*interval_ms, shortens));
    let cases: Vec<(u64, bool)> = of_kind(false).chain(of_kind(true)).collect();
    progress.expect(cases.len() * plan.deaths);
    let defaults = Config::default().failure_detection;
    let measured = in_parallel(&cases, |&(interval_ms, shortens)| {
        let speed = DetectionSpeed {
            probe_interval: Duration::from_millis(interval_ms),
            probe_timeout: Duration::from_millis(defaults.probe_timeout_ms),
            suspicion: Duration::from_millis(defaults.suspicion_ms),
            suspect_probe_interval: shortens.then(|| Duration::from_millis(plan.suspect_interval_ms)),
        };
        let cast = Cast { nodes: plan.nodes, delay: Delay { min_ms: 1, max_ms: 5 }, speed };
        observe(seed, &cast, async |cluster| measure_case(cluster, plan, (interval_ms, shortens), progress).await)
    });
    measured.into_iter().collect()
}

async fn measure_case(
    cluster: &mut ObservedCluster,
    plan: &Detection,
    (interval_ms, shortens): (u64, bool),
    progress: &Progress,
) -> Detected {
    sleep(SETTLING).await;
    let before = messages(cluster, plan.nodes, None).await;
    sleep(IDLE).await;
    let idle_messages_per_s = (messages(cluster, plan.nodes, None).await - before) / IDLE.as_secs_f64();
    // This comes before the deaths, whose true verdicts would be counted too.
    let [_, false_downs_per_hour] = false_alarms(cluster, plan.nodes, plan.lossy_s as f64 / 3_600.0).await;
    let (mut detected_ms, mut failure_messages) = (Vec::new(), 0.0);
    for victim in (0..plan.nodes).cycle().take(plan.deaths) {
        // Each death falls into another phase of the probes.
        sleep(Duration::from_millis(cluster.rng().random_range(0..interval_ms))).await;
        let before = messages(cluster, plan.nodes, Some(victim)).await;
        cluster.crash(victim, true).await;
        detected_ms.push(until_noticed(cluster, plan.nodes, victim).await.as_secs_f64() * 1_000.0);
        failure_messages += messages(cluster, plan.nodes, Some(victim)).await - before;
        cluster.start(victim);
        sleep(RETURN).await;
        progress.advance();
    }
    let failure_messages_per_s = failure_messages * 1_000.0 / detected_ms.iter().sum::<f64>().max(1.0);
    let detected = Sample::of(detected_ms).summary();
    Detected {
        interval_ms,
        shortens,
        idle_messages_per_s,
        failure_messages_per_s,
        detected_mean_ms: detected.mean,
        detected_error_ms: detected.deviation / (detected.count.max(1) as f64).sqrt(),
        false_downs_per_hour,
    }
}

/// Returns the mean number of gossip messages that the nodes other than the victim have sent.
async fn messages(cluster: &mut ObservedCluster, nodes: usize, victim: Option<usize>) -> f64 {
    let mut counts = Vec::new();
    for node in (0..nodes).filter(|node| Some(*node) != victim) {
        counts.push(cluster.metric(node, "slipring_gossip_messages_total").await);
    }
    Sample::of(counts).mean()
}
