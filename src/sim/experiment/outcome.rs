//! The results of an experiment, and their JSON.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::availability::Tolerance;
use super::balance::{Efficiency, Imbalance};
use super::copies::Convergence;
use super::freshness::Freshness;
use super::gossip::Detected;
use super::movement::Moved;
use super::plan::{Case, Panel};
use super::statistics::Sample;
use super::timeline::Timeline;

/// The results of an experiment.
#[derive(Clone, Debug)]
pub struct Outcome {
    pub title: String,
    pub seed: u64,
    pub findings: Findings,
}

/// The measurements, by kind of experiment.
#[derive(Clone, Debug)]
pub enum Findings {
    /// One trial for each simulated cluster.
    Trials(Vec<Trial>),
    /// How evenly rings spread load.
    Balance {
        /// By the number of partitions and nodes.
        efficiencies: Vec<Efficiency>,
        /// By the number of partitions and the load.
        imbalances: Vec<Imbalance>,
    },
    /// The data movement of each join and leave.
    Movement(Vec<Moved>),
    /// The failures that each ring survives.
    Availability(Vec<Tolerance>),
    /// The cost and the benefit of each gossip interval.
    Detection(Vec<Detected>),
}

/// The results of one case.
#[derive(Clone, Debug)]
pub struct Trial {
    pub case: Case,
    pub get: Figures,
    pub put: Figures,
    /// How many gets were hedged, that is, sent to one more replica than R.
    pub hedged: u64,
    /// How many hedged gets were completed by the additional replica.
    pub hedges_won: u64,
    /// How many messages each node received during the measurement.
    pub messages: Vec<u64>,
    /// A hash of all events, in order.
    pub trace_hash: u64,
    /// The virtual time from the first request to the last answer.
    pub duration_ms: u64,
    /// What the last successful get returned.
    pub last_answer: Option<String>,
    /// The gets that missed a put which was acknowledged before they were sent.
    pub stale_gets: usize,
    /// The most values that a get returned.
    pub most_siblings: usize,
    /// `None` unless the file asks for it.
    pub convergence: Option<Convergence>,
    /// Empty unless the workload consists of pairs.
    pub freshness: Vec<Freshness>,
    /// `None` unless the file asks for it.
    pub timeline: Option<Timeline>,
}

/// The results of one kind of request.
#[derive(Clone, Debug)]
pub struct Figures {
    /// The latencies of the successful requests, in ms.
    pub sample: Sample,
    /// How many requests failed.
    pub failed: usize,
    /// How many succeeded per virtual second.
    pub per_second: f64,
    /// The mean of the requests' lower bounds.
    pub floor_ms: f64,
    /// How many requests failed for each cause.
    pub errors: BTreeMap<String, usize>,
}

impl Figures {
    /// Returns how far the mean is above the floor, or `None` if the floor is zero.
    #[must_use]
    pub fn over_floor_percent(&self) -> Option<f64> {
        (self.floor_ms > 0.0).then(|| (self.sample.mean() / self.floor_ms - 1.0) * 100.0)
    }

    fn to_json(&self, published_mean_ms: Option<f64>) -> Value {
        json!({
            "latency_ms": self.sample.summary(),
            "failed": self.failed,
            "errors": self.errors,
            "per_second": self.per_second,
            "floor_ms": self.floor_ms,
            "over_floor_percent": self.over_floor_percent(),
            "published_mean_ms": published_mean_ms,
        })
    }
}

impl Trial {
    /// Returns the message count of the busiest node divided by the mean.
    #[must_use]
    pub fn busiest(&self) -> f64 {
        let most = self.messages.iter().max().copied().unwrap_or_default() as f64;
        let sum = self.messages.iter().sum::<u64>() as f64;
        if sum > 0.0 { most * self.messages.len() as f64 / sum } else { 1.0 }
    }

    /// The quantity that a panel shows.
    #[must_use]
    pub fn quantity(&self, panel: Panel) -> f64 {
        match panel {
            Panel::GetMean => self.get.sample.mean(),
            Panel::PutMean => self.put.sample.mean(),
            Panel::GetP99 => self.get.sample.quantile(0.99),
            Panel::PutP99 => self.put.sample.quantile(0.99),
            Panel::GetRate => self.get.per_second,
            Panel::PutRate => self.put.per_second,
            Panel::Busiest => self.busiest(),
            Panel::Stale => self.stale_gets as f64 * 100.0 / self.get.sample.sorted().len().max(1) as f64,
            Panel::Failed => {
                let failed = self.get.failed + self.put.failed;
                let all = failed + self.get.sample.sorted().len() + self.put.sample.sorted().len();
                failed as f64 * 100.0 / all.max(1) as f64
            }
        }
    }

    fn to_json(&self) -> Value {
        let Case { name, series, x, published, setup } = &self.case;
        json!({
            "case": name,
            "series": series,
            "x": x,
            "setup": setup,
            "get": self.get.to_json(published.get_mean_ms),
            "put": self.put.to_json(published.put_mean_ms),
            "hedged": self.hedged,
            "hedges_won": self.hedges_won,
            "messages_per_node": self.messages,
            "busiest_node_over_mean": self.busiest(),
            "trace_hash": format!("{:016x}", self.trace_hash),
            "duration_ms": self.duration_ms,
            "last_answer": self.last_answer,
            "stale_gets": self.stale_gets,
            "most_siblings": self.most_siblings,
            "convergence": self.convergence,
            "freshness": self.freshness,
            "timeline": self.timeline,
        })
    }
}

impl Outcome {
    /// Returns all results as JSON.
    #[must_use]
    pub fn to_json(&self) -> Value {
        let mut whole = json!({ "title": self.title, "seed": self.seed });
        match &self.findings {
            Findings::Trials(trials) => whole["cases"] = trials.iter().map(Trial::to_json).collect(),
            Findings::Balance { efficiencies, imbalances } => {
                whole["efficiency"] = json!(efficiencies);
                whole["imbalance"] = json!(imbalances);
            }
            Findings::Movement(moved) => whole["changes"] = json!(moved),
            Findings::Availability(tolerances) => whole["rings"] = json!(tolerances),
            Findings::Detection(detected) => whole["intervals"] = json!(detected),
        }
        whole
    }
}
