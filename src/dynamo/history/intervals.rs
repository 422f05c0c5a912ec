//! A node's requests over time. Each reading goes into three rows of intervals, one for each
//! [`Period`], and each row has a fixed length.
//!
//! Intervals begin at multiples of their length on the wall clock, so those of different nodes line
//! up. Rates divide by the time that was really measured, so a wrong clock does not distort them.
//!
//! Nodes exchange copies of intervals. An interval knows its first and its last reading, so no
//! reading counts twice, however often and in whatever order the copies arrive.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::counts::{Count, Ending, Histogram, Series};
use crate::alarm::Fates;

/// An interval keeps this many series of successes apart, and as many series of errors.
const SERIES_MAX: usize = 48;

/// The totals of a period must fit into the smallest frame.
const TOTALS_MAX: usize = 500;

const HOUR_MS: u64 = 3_600_000;

/// The load of a shorter time says nothing about the size of a cluster.
const BUSY_MS_MIN: u64 = 20_000;

/// How far a history reaches back.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Period {
    #[default]
    FiveMinutes,
    Hour,
    Day,
}

impl Period {
    pub const ALL: [Self; 3] = [Self::FiveMinutes, Self::Hour, Self::Day];

    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|period| period.name() == name)
    }

    pub const fn name(self) -> &'static str {
        ["5m", "1h", "24h"][self as usize]
    }

    pub const fn in_words(self) -> &'static str {
        ["5 minutes", "hour", "24 hours"][self as usize]
    }

    pub const fn length_ms(self) -> u64 {
        [300_000, HOUR_MS, 24 * HOUR_MS][self as usize]
    }

    pub const fn interval_ms(self) -> u64 {
        [2_000, 20_000, 300_000][self as usize]
    }

    const fn intervals(self) -> usize {
        (self.length_ms() / self.interval_ms()) as usize
    }
}

/// What a node has measured since its previous reading.
#[derive(Debug, Default)]
pub struct Reading {
    /// A time of the wall clock within the measurement.
    pub at_ms: u64,
    pub measured_ms: u64,
    pub counts: BTreeMap<Series, Count>,
    pub latencies: Histogram,
    pub fates: Fates,
    /// The processor time of the process, divided by the number of its workers.
    pub busy_ms: u64,
    pub disk_used_bytes: u64,
}

#[derive(Default)]
struct Interval {
    measured_ms: u64,
    counts: BTreeMap<Arc<Series>, Count>,
    latencies: Histogram,
    /// The times of the first and the last reading.
    span_ms: Option<(u64, u64)>,
    /// A copy has none, so it tells only about this process.
    usage: Option<Usage>,
}

/// What the process has used during an interval.
#[derive(Clone, Copy, Default)]
struct Usage {
    measured_ms: u64,
    busy_ms: u64,
    /// At the latest reading.
    disk_used_bytes: u64,
}

/// The requests of one interval, on their way to another node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IntervalCopy {
    period: Period,
    span_ms: (u64, u64),
    measured_ms: u64,
    counts: Vec<(Series, Count)>,
    latencies: Histogram,
}

impl Interval {
    fn overlaps(&self, (first_ms, last_ms): (u64, u64)) -> bool {
        self.span_ms.is_some_and(|(from_ms, to_ms)| from_ms <= last_ms && first_ms <= to_ms)
    }

    fn add(&mut self, span_ms: (u64, u64), measured_ms: u64, counts: &[(Arc<Series>, Count)], latencies: &Histogram) {
        let (first_ms, last_ms) = self.span_ms.unwrap_or(span_ms);
        self.span_ms = Some((first_ms.min(span_ms.0), last_ms.max(span_ms.1)));
        self.measured_ms += measured_ms;
        self.latencies.add(latencies);
        for (series, count) in counts {
            self.count(series, *count);
        }
    }

    fn count(&mut self, series: &Arc<Series>, count: Count) {
        let is_alike = |known: &&Arc<Series>| known.kind.error.is_empty() == series.kind.error.is_empty();
        let has_room = self.counts.contains_key(series) || self.counts.keys().filter(is_alike).count() < SERIES_MAX;
        let series = if has_room { Arc::clone(series) } else { Arc::new(series.folded()) };
        *self.counts.entry(series).or_default() += count;
    }

    fn counts_of(&self, table: Option<&str>) -> impl Iterator<Item = (&Series, Count)> {
        let all = self.counts.iter().map(|(series, count)| (&**series, *count));
        all.filter(move |(series, _)| table.is_none_or(|table| series.table == table))
    }
}

/// The requests of one interval, on one node or on several.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Point {
    pub reads_per_s: f64,
    pub writes_per_s: f64,
    pub rejected_per_s: f64,
    pub failed_per_s: f64,
    pub count: Count,
    /// Empty for a single table.
    pub latencies: Histogram,
}

impl Point {
    fn of(interval: &Interval, table: Option<&str>) -> Self {
        let mut point = Self::default();
        for (Series { kind, .. }, count) in interval.counts_of(table) {
            let per_s = count.requests as f64 * 1000.0 / interval.measured_ms.max(1) as f64;
            match kind.is_read {
                true => point.reads_per_s += per_s,
                false => point.writes_per_s += per_s,
            }
            match kind.ending {
                Ending::Ok => {}
                Ending::Rejected => point.rejected_per_s += per_s,
                Ending::Failed => point.failed_per_s += per_s,
            }
            point.count += count;
        }
        if table.is_none() {
            point.latencies.add(&interval.latencies);
        }
        point
    }

    /// Adds the same interval of another node.
    pub fn add(&mut self, other: &Self) {
        self.reads_per_s += other.reads_per_s;
        self.writes_per_s += other.writes_per_s;
        self.rejected_per_s += other.rejected_per_s;
        self.failed_per_s += other.failed_per_s;
        self.count += other.count;
        self.latencies.add(&other.latencies);
    }
}

/// For each period, the intervals by their beginning.
#[derive(Default)]
pub struct Intervals([BTreeMap<u64, Interval>; Period::ALL.len()]);

impl Intervals {
    /// Adds a reading of this process.
    pub fn record(&mut self, reading: Reading) {
        self.add(reading, true);
    }

    /// Adds a reading of another node, unless a copy has brought it already.
    pub fn keep(&mut self, reading: Reading) {
        self.add(reading, false);
    }

    fn add(&mut self, reading: Reading, is_own: bool) {
        let counts = self.shared(reading.counts);
        let span_ms = (reading.at_ms, reading.at_ms);
        for (period, row) in Period::ALL.into_iter().zip(&mut self.0) {
            let begins_ms = reading.at_ms - reading.at_ms % period.interval_ms();
            let interval = row.entry(begins_ms).or_default();
            if is_own || !interval.overlaps(span_ms) {
                interval.add(span_ms, reading.measured_ms, &counts, &reading.latencies);
            }
            if is_own {
                let usage = interval.usage.get_or_insert_default();
                usage.measured_ms += reading.measured_ms;
                usage.busy_ms += reading.busy_ms;
                usage.disk_used_bytes = reading.disk_used_bytes;
            }
            if row.len() > period.intervals() {
                // Intervals from the future are left over from a wrong clock.
                match row.last_key_value().is_some_and(|(last_ms, _)| *last_ms > begins_ms) {
                    true => row.pop_last(),
                    false => row.pop_first(),
                };
            }
        }
    }

    /// Returns a copy of each interval, those of the longest period first.
    pub fn copies(&self, now_ms: u64) -> Vec<IntervalCopy> {
        let copy = |period: Period, interval: &Interval| {
            Some(IntervalCopy {
                period,
                span_ms: interval.span_ms?,
                measured_ms: interval.measured_ms,
                counts: interval.counts_of(None).map(|(series, count)| (series.clone(), count)).collect(),
                latencies: interval.latencies.clone(),
            })
        };
        let of_period = |period| self.within(period, now_ms).rev().filter_map(move |(_, it)| copy(period, it));
        Period::ALL.into_iter().rev().flat_map(of_period).collect()
    }

    /// Adds a copy to its interval. If the two may have a reading in common, the fuller one stays.
    pub fn merge(&mut self, copy: IntervalCopy) {
        let IntervalCopy { period, span_ms, measured_ms, counts, latencies } = copy;
        let counts = self.shared(counts);
        let row = &mut self.0[period as usize];
        let interval = row.entry(span_ms.0 - span_ms.0 % period.interval_ms()).or_default();
        if interval.overlaps(span_ms) {
            if interval.measured_ms >= measured_ms {
                return;
            }
            *interval = Interval { usage: interval.usage, ..Interval::default() };
        }
        interval.add(span_ms, measured_ms, &counts, &latencies);
        if row.len() > period.intervals() {
            row.pop_first();
        }
    }

    /// Puts the most frequent series first. Intervals share the names of a series that goes on.
    fn shared(&self, counts: impl IntoIterator<Item = (Series, Count)>) -> Vec<(Arc<Series>, Count)> {
        let latest = self.0[Period::Day as usize].values().next_back();
        let shared = |series: Series| match latest.and_then(|latest| latest.counts.get_key_value(&series)) {
            Some((known, _)) => Arc::clone(known),
            None => Arc::new(series),
        };
        let mut counts = Vec::from_iter(counts.into_iter().map(|(series, count)| (shared(series), count)));
        counts.sort_by_key(|(_, count)| Reverse(count.requests));
        counts
    }

    fn usage(&self, period: Period, now_ms: u64) -> Vec<Usage> {
        self.within(period, now_ms).filter_map(|(_, interval)| interval.usage).collect()
    }

    fn within(&self, period: Period, now_ms: u64) -> impl DoubleEndedIterator<Item = (&u64, &Interval)> {
        self.0[period as usize].range(now_ms.saturating_sub(period.length_ms())..=now_ms)
    }

    /// Returns a point for each interval that was measured, by its beginning.
    pub fn points(&self, period: Period, table: Option<&str>, now_ms: u64) -> BTreeMap<u64, Point> {
        self.within(period, now_ms).map(|(begins_ms, interval)| (*begins_ms, Point::of(interval, table))).collect()
    }

    pub fn totals(&self, period: Period, table: Option<&str>, now_ms: u64) -> Vec<(Series, Count)> {
        let mut totals: BTreeMap<Series, Count> = BTreeMap::new();
        for (series, count) in self.within(period, now_ms).rev().flat_map(|(_, interval)| interval.counts_of(table)) {
            if let Some(total) = totals.get_mut(series) {
                *total += count;
            } else {
                let series = if totals.len() < TOTALS_MAX { series.clone() } else { series.folded() };
                *totals.entry(series).or_default() += count;
            }
        }
        totals.into_iter().collect()
    }

    /// Returns the use of the processor in the last five minutes. 100 is one core for each worker.
    pub fn busy_percent(&self, now_ms: u64) -> Option<u64> {
        let recent = self.usage(Period::FiveMinutes, now_ms);
        let measured_ms: u64 = recent.iter().map(|usage| usage.measured_ms).sum();
        let busy_ms: u64 = recent.iter().map(|usage| usage.busy_ms).sum();
        (measured_ms >= BUSY_MS_MIN).then(|| busy_ms * 100 / measured_ms)
    }

    /// Returns the lesser growth of the two halves of the history, so that a single import does not
    /// count as a trend. Each half must have an hour.
    pub fn disk_growth_per_hour(&self, now_ms: u64) -> Option<u64> {
        let day = self.usage(Period::Day, now_ms);
        let growth = |half: &[Usage]| {
            let (first, rest) = half.split_first()?;
            let bytes = rest.last()?.disk_used_bytes.saturating_sub(first.disk_used_bytes);
            let hours = rest.iter().map(|usage| usage.measured_ms).sum::<u64>() as f64 / HOUR_MS as f64;
            (hours >= 1.0).then(|| (bytes as f64 / hours).round() as u64)
        };
        let (earlier, later) = day.split_at(day.len() / 2);
        Some(growth(earlier)?.min(growth(later)?))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::{Count, Ending, HOUR_MS, Intervals, Period, Reading, SERIES_MAX, Series};
    use crate::history::counts::RequestKind;

    const START_MS: u64 = 1_000 * HOUR_MS;

    /// Two seconds with one put to each table. Those to a table whose number ends in 0 fail.
    fn reading(at_ms: u64, tables: impl IntoIterator<Item = u64>) -> Reading {
        let put = |table: u64| {
            let (ending, error) = if table.is_multiple_of(10) { (Ending::Failed, "Timeout") } else { (Ending::Ok, "") };
            let kind = RequestKind { operation: "PutItem".into(), is_read: false, ending, error: error.into() };
            (Series { table: format!("t{table}"), kind }, Count::of_one(None))
        };
        Reading { at_ms, measured_ms: 2_000, counts: tables.into_iter().map(put).collect(), ..Reading::default() }
    }

    #[test]
    fn two_days_of_new_tables_leave_one_day_of_bounded_intervals() {
        let mut intervals = Intervals::default();
        for step in 0..2 * 288 {
            intervals.record(reading(START_MS + step * 300_000, step * 600..(step + 1) * 600));
        }
        assert_eq!(intervals.0.each_ref().map(|row| row.len()), [150, 180, 288]);
        assert!(intervals.0.iter().flatten().all(|(_, interval)| interval.counts.len() == 2 * SERIES_MAX + 2));
        let totals = intervals.totals(Period::Day, None, START_MS + 48 * HOUR_MS);
        assert_eq!(totals.iter().map(|(_, count)| count.requests).sum::<u64>(), 288 * 600);
    }

    #[test]
    fn a_clock_that_was_ahead_does_not_crowd_out_the_present() {
        let mut intervals = Intervals::default();
        for at_ms in (0..200).map(|step| 2 * START_MS + step * 2_000).chain([START_MS, START_MS + 2_000]) {
            intervals.record(reading(at_ms, [1, 10]));
        }
        let points = intervals.points(Period::FiveMinutes, Some("t10"), START_MS + 4_000);
        let rates: Vec<_> = points.values().map(|point| (point.writes_per_s, point.failed_per_s)).collect();
        assert_eq!(rates, [(0.5, 0.5); 2]);
    }

    #[test]
    fn steady_growth_of_the_disk_is_a_trend_and_one_import_is_not() {
        let growth = |steps: u64, used: fn(u64) -> u64| {
            let mut intervals = Intervals::default();
            for step in 0..steps {
                let idle = reading(START_MS + step * 300_000, []);
                intervals.record(Reading { measured_ms: 300_000, disk_used_bytes: used(step), ..idle });
            }
            intervals.disk_growth_per_hour(START_MS + steps * 300_000)
        };
        assert_eq!(growth(36, |step| step * 100), Some(1_200));
        assert_eq!(growth(36, |step| if step < 30 { 0 } else { 1 << 30 }), Some(0));
        assert_eq!(growth(12, |step| step * 100), None);
    }

    fn recorded(steps: std::ops::Range<u64>) -> Intervals {
        let mut intervals = Intervals::default();
        steps.for_each(|step| intervals.record(Reading { busy_ms: 1_000, ..reading(START_MS + step * 2_000, [1]) }));
        intervals
    }

    fn merge(into: &mut Intervals, from: &Intervals) {
        from.copies(START_MS + 100_000).into_iter().for_each(|copy| into.merge(copy));
    }

    fn requests(intervals: &Intervals) -> [u64; 3] {
        Period::ALL.map(|period| intervals.totals(period, None, START_MS + 100_000)[0].1.requests)
    }

    #[test]
    fn the_past_is_added_once_to_the_intervals_that_a_restart_has_divided() {
        let (past, mut own) = (recorded(0..13), recorded(15..30));
        merge(&mut own, &past);
        merge(&mut own, &past);
        assert_eq!(requests(&own), [28; 3]);
        assert_eq!(own.busy_percent(START_MS + 100_000), Some(50));
    }

    #[test]
    fn a_keeper_takes_the_fuller_copy_and_no_reading_twice() {
        let mut kept = recorded(5..8);
        merge(&mut kept, &recorded(0..9));
        merge(&mut kept, &recorded(0..4));
        (8..10).for_each(|step| kept.keep(reading(START_MS + step * 2_000, [1])));
        assert_eq!(requests(&kept), [10; 3]);
    }

    proptest! {
        #[test]
        fn each_period_counts_every_request_and_every_error(
            readings in prop::collection::vec(prop::collection::btree_set(0..2_000_u64, 0..150), 1..12),
        ) {
            let mut intervals = Intervals::default();
            for (step, tables) in (0..).zip(&readings) {
                intervals.record(reading(START_MS + step * 2_000, tables.iter().copied()));
            }
            let all = readings.iter().flatten().count() as u64;
            let failed = readings.iter().flatten().filter(|table| table.is_multiple_of(10)).count() as u64;
            for period in Period::ALL {
                let totals = intervals.totals(period, None, START_MS + 60_000);
                let of = |ending| totals.iter().filter(|it| it.0.kind.ending == ending).map(|it| it.1.requests).sum::<u64>();
                prop_assert_eq!([of(Ending::Ok), of(Ending::Failed)], [all - failed, failed]);
            }
        }
    }
}
