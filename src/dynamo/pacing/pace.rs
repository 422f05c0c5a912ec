//! Divides a node's share of the time, and its ceiling in bytes, among the jobs that are running.
//!
//! A job that runs alone gets all of both. Several jobs get parts by their weights, so none of
//! them starves.

use std::collections::BTreeMap;
use std::time::Duration;

use super::rates::Rates;
use super::{Job, Slice, Spent, time_for};

/// The time of a slice never costs more than this, because a slice that took very long has mostly
/// waited.
const TIME_COST_MAX: Duration = Duration::from_secs(5);

/// About how long a copy between two nodes takes without pauses, for each record and each byte.
const COPY_RECORDS_PER_S: u64 = 100_000;
const COPY_BYTES_PER_S: u64 = 200_000_000;

#[derive(Clone, Debug)]
pub struct Pace {
    ceiling_bytes_per_s: u64,
    /// When the bytes of all jobs so far are paid for.
    bytes_paid_at: Duration,
    accounts: BTreeMap<Job, Account>,
}

/// What one job owes.
#[derive(Clone, Copy, Debug, Default)]
struct Account {
    paid_at: Duration,
    /// When its next slice will have ended, if the job goes on.
    runs_until: Duration,
}

impl Default for Pace {
    /// Returns a pace without a ceiling.
    fn default() -> Self {
        Self { ceiling_bytes_per_s: u64::MAX, bytes_paid_at: Duration::ZERO, accounts: BTreeMap::new() }
    }
}

impl Pace {
    pub fn ceiling_bytes_per_s(&self) -> u64 {
        self.ceiling_bytes_per_s
    }

    pub fn set_ceiling(&mut self, bytes_per_s: u64) {
        self.ceiling_bytes_per_s = bytes_per_s;
    }

    /// Returns the pause that must follow this slice. With a `share` of 1, time costs nothing, so
    /// that many slices can run at once.
    pub fn charge(&mut self, slice: &Slice, share: f64, rates: Rates) -> Duration {
        let part = self.part_of(slice.job, slice.ended);
        let time_cost = if share < 1.0 { slice.took().div_f64(share * part) } else { Duration::ZERO };
        let longest = rates.longest_time_for(slice.spent).unwrap_or(Duration::MAX);
        let time_cost = time_cost.min(longest).min(TIME_COST_MAX);
        let bytes_cost = time_for(slice.spent.bytes, self.ceiling_bytes_per_s);

        let account = self.accounts.entry(slice.job).or_default();
        account.paid_at = account.paid_at.max(slice.began) + time_cost.max(bytes_cost.div_f64(part));
        let mut resume_at = account.paid_at.max(slice.ended);
        // The parts overlap when jobs begin and end, so the sum of the bytes has its own account.
        if slice.spent.bytes > 0 {
            self.bytes_paid_at = self.bytes_paid_at.max(slice.began) + bytes_cost;
            resume_at = resume_at.max(self.bytes_paid_at);
        }
        account.runs_until = resume_at + slice.took();
        resume_at - slice.ended
    }

    /// Returns the job's part among those that are running, from 0 to 1.
    fn part_of(&self, job: Job, now: Duration) -> f64 {
        let others = self.accounts.iter().filter(|(other, account)| **other != job && account.runs_until >= now);
        let others_weight: u32 = others.map(|(other, _)| other.weight()).sum();
        f64::from(job.weight()) / f64::from(job.weight() + others_weight)
    }

    /// Estimates how long this node would take to fetch this much from its peers.
    pub fn estimate(&self, spent: Spent, share: f64, rates: Rates) -> Duration {
        let working = time_for(spent.records, COPY_RECORDS_PER_S) + time_for(spent.bytes, COPY_BYTES_PER_S);
        let by_rates = rates.below(self.ceiling_bytes_per_s).time_for(spent);
        working.div_f64(share).max(by_rates)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const RUN: Duration = Duration::from_secs(300);
    const MB: u64 = 1_000_000;

    /// A loop that does equal slices as fast as it may.
    #[derive(Clone, Copy, Debug)]
    struct Worker {
        job: Job,
        took: Duration,
        spent: Spent,
        rates: Rates,
    }

    fn worker(job: Job, took_ms: u64, bytes: u64) -> Worker {
        let spent = Spent { records: 10, bytes };
        Worker { job, took: Duration::from_millis(took_ms), spent, rates: Rates::UNLIMITED }
    }

    fn any_worker() -> impl Strategy<Value = Worker> {
        let job = prop::sample::select(vec![Job::Refill, Job::Hints, Job::Backup, Job::Cleanup, Job::Audit]);
        (job, 5_u64..15, 0..MB).prop_map(|(job, took_ms, bytes)| worker(job, took_ms, bytes))
    }

    /// Returns how many slices each worker finishes in a run.
    fn slices(workers: &[Worker], share: f64, ceiling: u64) -> Vec<u32> {
        let mut pace = Pace::default();
        pace.set_ceiling(ceiling);
        let mut ends: Vec<Duration> = workers.iter().map(|worker| worker.took).collect();
        let mut counts = vec![0; workers.len()];
        loop {
            let next = (0..workers.len()).min_by_key(|number| ends[*number]).unwrap();
            let Worker { job, took, spent, rates } = workers[next];
            let ended = ends[next];
            if ended > RUN {
                return counts;
            }
            let pause = pace.charge(&Slice { job, began: ended - took, ended, spent }, share, rates);
            ends[next] = ended + pause + took;
            counts[next] += 1;
        }
    }

    /// Returns the sum of an amount over all slices, for each second of the run.
    fn per_s(workers: &[Worker], counts: &[u32], amount: impl Fn(&Worker) -> f64) -> f64 {
        let totals = workers.iter().zip(counts).map(|(worker, count)| amount(worker) * f64::from(*count));
        totals.sum::<f64>() / RUN.as_secs_f64()
    }

    #[test]
    fn without_clients_or_a_ceiling_no_slice_is_followed_by_a_pause() {
        let workers = [worker(Job::Refill, 10, MB), worker(Job::Refill, 10, MB), worker(Job::Audit, 10, MB)];
        assert_eq!(slices(&workers, 1.0, u64::MAX), [30_000; 3]);
    }

    #[test]
    fn a_refill_comes_before_a_backup_and_the_audit_comes_last() {
        let workers = [Job::Refill, Job::Backup, Job::Audit].map(|job| worker(job, 10, MB));
        for (share, ceiling) in [(0.25, u64::MAX), (1.0, 20 * MB)] {
            let [refill, backup, audit] = slices(&workers, share, ceiling)[..] else { unreachable!() };
            assert!(refill > 2 * backup && 2 * backup > 3 * audit && audit > 100, "{refill}, {backup}, {audit}");
        }
    }

    #[test]
    fn a_job_keeps_its_least_rate_at_any_share() {
        let rates = Rates { least_records_per_s: 200, ..Rates::UNLIMITED };
        let workers = [Worker { rates, ..worker(Job::Hints, 10, 0) }, worker(Job::Refill, 10, 0)];
        let counts = slices(&workers, 0.01, u64::MAX);
        assert_eq!(u64::from(counts[0]) * workers[0].spent.records / RUN.as_secs(), 200);
    }

    #[test]
    fn a_slice_that_has_hung_does_not_hold_its_job_up_afterwards() {
        let hung = Slice { job: Job::Move, began: Duration::ZERO, ended: TIME_COST_MAX, spent: Spent::default() };
        assert_eq!(Pace::default().charge(&hung, 0.1, Rates::UNLIMITED), Duration::ZERO);
    }

    #[test]
    fn an_estimate_follows_the_share_the_ceiling_and_the_rates() {
        let mut pace = Pace::default();
        let spent = Spent { records: 1_000_000, bytes: 1_000 * MB };
        let alone = pace.estimate(spent, 1.0, Rates::UNLIMITED);
        assert_eq!(pace.estimate(spent, 0.25, Rates::UNLIMITED), 4 * alone);
        assert_eq!(pace.estimate(spent, 1.0, Rates::at_most(500, u64::MAX)).as_secs(), 2_000);
        pace.set_ceiling(MB);
        assert_eq!(pace.estimate(spent, 1.0, Rates::UNLIMITED).as_secs(), 1_000);
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn all_jobs_together_use_about_the_share_of_the_time(
            workers in prop::collection::vec(any_worker(), 1..8),
            share in 0.06_f64..0.75,
        ) {
            let counts = slices(&workers, share, u64::MAX);
            let used = per_s(&workers, &counts, |worker| worker.took.as_secs_f64());
            prop_assert!((0.8 * share..1.2 * share).contains(&used), "{used}");
            prop_assert!(counts.iter().all(|count| *count > 10), "{counts:?}");
        }

        #[test]
        fn all_jobs_together_stay_below_the_ceiling(
            workers in prop::collection::vec(any_worker(), 1..8),
            share in prop_oneof![0.06_f64..0.75, Just(1.0)],
            ceiling in MB..100 * MB,
        ) {
            let counts = slices(&workers, share, ceiling);
            // The last slice of each worker is not paid for yet.
            let paid: Vec<u32> = counts.iter().map(|count| count - 1).collect();
            let bytes_per_s = per_s(&workers, &paid, |worker| worker.spent.bytes as f64);
            prop_assert!(bytes_per_s <= ceiling as f64, "{bytes_per_s}");
        }

        #[test]
        fn one_job_reaches_the_ceiling(lanes in 1_usize..5, ceiling in MB..90 * MB) {
            let workers = vec![worker(Job::Move, 10, MB); lanes];
            let counts = slices(&workers, 1.0, ceiling);
            let bytes_per_s = per_s(&workers, &counts, |worker| worker.spent.bytes as f64);
            prop_assert!(bytes_per_s > 0.99 * ceiling as f64, "{bytes_per_s}");
        }
    }
}
