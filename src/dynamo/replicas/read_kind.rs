//! The kinds of reads whose latencies are comparable.
//!
//! A search that takes a second on every node says nothing about gets, and the credit of cheap gets
//! must not pay for hedges of searches. So each kind has its own ranking, latency and budget.

use super::hedge_budget::HedgeBudget;
use crate::quantile::Quantile;

/// Hedges per read in the long run. This bounds the load that hedging adds to replicas.
const HEDGE_SHARE: f64 = 0.05;

/// The highest limit of a short page, in records.
const SHORT_PAGE_MAX: u32 = 100;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadKind {
    Item,
    ShortPage,
    LongPage,
    VectorSearch,
    /// A question about partitions, which needs no disk.
    Survey,
}

impl ReadKind {
    pub const ALL: [Self; 5] = [Self::Item, Self::ShortPage, Self::LongPage, Self::VectorSearch, Self::Survey];

    /// Returns the kind of a read of at most `limit` records from a table, an index or a stream.
    pub fn page(limit: u32) -> Self {
        if limit <= SHORT_PAGE_MAX { Self::ShortPage } else { Self::LongPage }
    }

    /// Returns the first estimate of the seconds after which a read is late. Pages and searches are
    /// rarer than gets and differ far more, so each slow one about doubles their estimate.
    pub fn latency(self) -> Quantile {
        match self {
            Self::Item => Quantile::new(0.95, 0.02, 0.002),
            _ => Quantile::new(0.99, 0.05, 0.01).with_step(1.0),
        }
    }

    /// Returns a full budget. Its savings cover the reads that meet a replica which has just hung.
    pub fn budget(self) -> HedgeBudget {
        let saved = match self {
            Self::Item => 1_000.0,
            Self::ShortPage | Self::LongPage | Self::Survey => 100.0,
            Self::VectorSearch => 20.0,
        };
        HedgeBudget::new(HEDGE_SHARE, saved)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::ReadKind;

    proptest! {
        #[test]
        fn large_pages_among_small_ones_soon_count_as_usual(large_s in 0.05..2.0_f64, small_between in 0..10_usize) {
            let mut latency = ReadKind::LongPage.latency();
            let mut late = 0;
            for _ in 0..100 {
                late += usize::from(large_s > latency.estimate());
                latency.record(large_s);
                (0..small_between).for_each(|_| latency.record(0.001));
            }
            prop_assert!(late <= 8 + 2 * small_between, "{late} of 100 are late");
        }
    }
}
