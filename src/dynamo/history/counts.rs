//! Counts of client requests. They add up across workers, intervals and nodes.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::AddAssign;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::latency::{LatencyCounts, bucket_of};

/// Stands for the tables and operations beyond a limit. No table can have this name.
pub const OTHER: &str = "(other)";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Ending {
    Ok,
    /// The request was invalid or not allowed, or its condition did not hold.
    Rejected,
    /// The cluster could not serve the request, or has throttled it.
    Failed,
}

/// An operation, and how it has ended.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RequestKind {
    pub operation: Cow<'static, str>,
    pub is_read: bool,
    pub ending: Ending,
    /// The name of the error, as its client has got it. It is empty after a success.
    pub error: Cow<'static, str>,
}

/// The requests that are counted together.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Series {
    /// Empty if the requests name no table.
    pub table: String,
    pub kind: RequestKind,
}

impl Series {
    /// Returns the series that takes these requests if there are too many series.
    pub(crate) fn folded(&self) -> Self {
        Self { table: OTHER.to_owned(), kind: RequestKind { operation: OTHER.into(), ..self.kind.clone() } }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Count {
    pub requests: u64,
    /// How many of them have a latency. A long poll has none.
    timed: u64,
    total_us: u64,
    slowest_us: u64,
}

impl Count {
    pub fn of_one(took: Option<Duration>) -> Self {
        let took_us = took.map_or(0, |took| u64::try_from(took.as_micros()).unwrap_or(u64::MAX));
        Self { requests: 1, timed: took.is_some().into(), total_us: took_us, slowest_us: took_us }
    }

    pub fn mean_ms(&self) -> Option<f64> {
        Some(self.total_us.checked_div(self.timed)? as f64 / 1000.0)
    }

    pub fn slowest_ms(&self) -> Option<f64> {
        (self.timed > 0).then_some(self.slowest_us as f64 / 1000.0)
    }
}

impl AddAssign for Count {
    fn add_assign(&mut self, other: Self) {
        self.requests += other.requests;
        self.timed += other.timed;
        self.total_us = self.total_us.saturating_add(other.total_us);
        self.slowest_us = self.slowest_us.max(other.slowest_us);
    }
}

/// The buckets of `latency` that are not empty. Unlike percentiles, buckets can be added up.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Histogram(BTreeMap<usize, u64>);

impl Histogram {
    pub fn count(&mut self, took: Duration) {
        *self.0.entry(bucket_of(took)).or_default() += 1;
    }

    pub fn add(&mut self, other: &Self) {
        for (bucket, count) in &other.0 {
            *self.0.entry(*bucket).or_default() += count;
        }
    }

    /// Counts the requests in the buckets above that of `time`.
    pub fn longer_than(&self, time: Duration) -> u64 {
        self.0.range(bucket_of(time) + 1..).map(|(_, count)| count).sum()
    }

    pub fn quantile_ms(&self, quantile: f64) -> Option<f64> {
        let counts = LatencyCounts::read(|bucket| self.0.get(&bucket).copied().unwrap_or(0));
        Some((counts.quantile_s(quantile)? * 1e6).round() / 1000.0)
    }
}
