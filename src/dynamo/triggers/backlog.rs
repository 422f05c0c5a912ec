//! The records of one page that are not done yet, in lanes of batches.
//!
//! It holds only their numbers, so that the page can be dropped during a pause and read again.

use std::collections::VecDeque;

use super::verdict::Verdict;
use crate::streams::page::PAGE_RECORDS_MAX;

/// The records of a call take at most this many bytes, as in Lambda.
const BATCH_BYTES_MAX: usize = 6_000_000;

/// How a trigger forms its batches, and when it gives one up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Policy {
    pub batch_size: u32,
    /// The number of lanes.
    pub parallel: u32,
    pub retries: Option<u32>,
    pub max_age_ms: Option<u64>,
    /// Whether a batch that fails is halved.
    pub bisects: bool,
}

impl Default for Policy {
    fn default() -> Self {
        Self { batch_size: 100, parallel: 1, retries: None, max_age_ms: None, bisects: false }
    }
}

impl Policy {
    /// Returns how many records are delivered between two checkpoints.
    pub fn page_records(&self) -> u32 {
        PAGE_RECORDS_MAX.min(self.batch_size * self.parallel)
    }

    /// Returns how many records to read for the next page, if the filters pass as many as they
    /// have of the last one.
    pub fn records_to_read(&self, examined: usize, passed: usize) -> u32 {
        let needed = (self.page_records() as usize * examined).checked_div(passed).unwrap_or(usize::MAX);
        u32::try_from(needed).unwrap_or(u32::MAX).clamp(self.page_records(), PAGE_RECORDS_MAX)
    }
}

/// A record that has passed the filters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pending {
    pub number: u64,
    pub at_ms: u64,
    /// The size of its JSON.
    pub bytes: usize,
    /// A hash of its partition key.
    pub key_hash: u64,
}

#[derive(Debug)]
pub struct Backlog {
    pub lanes: Vec<Lane>,
    /// The number after the page's last record.
    pub end: u64,
}

impl Backlog {
    pub fn new(records: impl IntoIterator<Item = Pending>, end: u64, policy: Policy) -> Self {
        let mut lanes = Vec::from_iter((0..policy.parallel).map(|_| Lane::new(policy)));
        for record in records {
            lanes[(record.key_hash % u64::from(policy.parallel)) as usize].push(record);
        }
        Self { lanes, end }
    }

    /// Whether it is what remains of this page. A rollback may have given its numbers to others.
    pub fn is_rest_of(&self, page: &[Pending], end: u64) -> bool {
        let mut records = self.lanes.iter().flat_map(|lane| &lane.batches).flat_map(|batch| &batch.records);
        let is_in_page = |record: &Pending| {
            page.binary_search_by_key(&record.number, |read| read.number).is_ok_and(|at| page[at] == *record)
        };
        self.end == end && records.all(is_in_page)
    }

    pub fn oldest(&self) -> Option<Pending> {
        self.lanes.iter().filter_map(|lane| lane.batch().first().copied()).min_by_key(|record| record.number)
    }

    /// Returns the number before which all records are done.
    pub fn place(&self) -> u64 {
        self.oldest().map_or(self.end, |record| record.number)
    }

    /// Whether the lanes must take turns. A crash may break the calls of all lanes, and only the
    /// one that has caused it should lose a retry.
    pub fn suspects_crash(&self) -> bool {
        self.lanes.iter().any(|lane| lane.suspicion != Suspicion::None && !lane.batches.is_empty())
    }

    /// Returns the next time at which a record becomes too old. A pause must end then, or the
    /// records behind that one would grow too old without a call.
    pub fn next_expiry_ms(&self, now_ms: u64) -> Option<u64> {
        let expiry_of = |lane: &Lane| Some(lane.batch().first()?.at_ms + lane.policy.max_age_ms? + 1);
        self.lanes.iter().filter_map(expiry_of).filter(|expiry_ms| *expiry_ms > now_ms).min()
    }
}

/// What happens next to the first batch of a lane.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    Call,
    /// A call without records, which shows whether a server answers at all.
    Probe,
    /// The text is Lambda's name for the reason.
    GiveUp(&'static str),
}

/// Batches that are sent one after the other. None is empty.
#[derive(Debug)]
pub struct Lane {
    batches: VecDeque<Batch>,
    policy: Policy,
    suspicion: Suspicion,
    /// While this is unset, the lane repeats its batches whatever the policy says.
    pub may_give_up: bool,
}

/// Whether the lane's calls may be crashing the handler.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Suspicion {
    None,
    /// A call has ended without the handler's answer.
    Raised,
    /// A probe has just been answered, so the records are to blame if the next call is not.
    Probed,
}

#[derive(Debug, Default)]
struct Batch {
    records: Vec<Pending>,
    failures: u32,
}

impl Lane {
    fn new(policy: Policy) -> Self {
        Self { batches: VecDeque::new(), policy, suspicion: Suspicion::None, may_give_up: true }
    }

    fn push(&mut self, record: Pending) {
        let has_room = |batch: &&mut Batch| {
            let bytes: usize = batch.records.iter().map(|record| record.bytes).sum();
            batch.records.len() < self.policy.batch_size as usize && bytes + record.bytes <= BATCH_BYTES_MAX
        };
        match self.batches.back_mut().filter(has_room) {
            Some(batch) => batch.records.push(record),
            None => self.batches.push_back(Batch { records: vec![record], failures: 0 }),
        }
    }

    /// Returns the records that the next step concerns.
    pub fn batch(&self) -> &[Pending] {
        self.batches.front().map_or(&[], |batch| &batch.records)
    }

    /// Returns `None` if the lane is done.
    pub fn next_step(&mut self, now_ms: u64) -> Option<Step> {
        let is_too_old = |record: &&Pending| {
            self.policy.max_age_ms.is_some_and(|max_age_ms| now_ms.saturating_sub(record.at_ms) > max_age_ms)
        };
        let too_old = self.batches.front()?.records.iter().take_while(is_too_old).count();
        if too_old > 0 && self.may_give_up {
            self.split(too_old);
            return Some(Step::GiveUp("RecordAgeExceeded"));
        }
        if self.is_exhausted() {
            return Some(Step::GiveUp("RetryAttemptsExhausted"));
        }
        Some(if self.suspicion == Suspicion::Raised { Step::Probe } else { Step::Call })
    }

    /// Ends a [`Step::Probe`] that was answered.
    pub fn probed(&mut self) {
        self.suspicion = Suspicion::Probed;
    }

    /// Takes the verdict on a [`Step::Call`]. Returns whether the next step needs no pause.
    pub fn settle(&mut self, verdict: &Verdict) -> bool {
        let was_probed = self.suspicion == Suspicion::Probed;
        let is_unanswered = matches!(verdict, Verdict::BrokenOff(_) | Verdict::GatewayTimeout);
        self.suspicion = if is_unanswered { Suspicion::Raised } else { Suspicion::None };
        let accepted = match verdict {
            Verdict::Accepted => return self.batches.pop_front().is_some(),
            Verdict::Failed { accepted, .. } => *accepted,
            Verdict::TooLarge if self.batch().len() > 1 => return self.halve(),
            Verdict::TooLarge => 0,
            Verdict::BrokenOff(_) | Verdict::GatewayTimeout if was_probed => 0,
            Verdict::BrokenOff(_) | Verdict::GatewayTimeout | Verdict::NotReached(_) | Verdict::NoConnection(_) => {
                return false;
            }
        };
        let batch = self.batches.front_mut().expect("a call has a batch");
        assert!(accepted < batch.records.len(), "a failed batch has a failed record");
        if accepted > 0 {
            // The earlier failures were those of other records.
            *batch = Batch { records: batch.records.split_off(accepted), failures: 0 };
        }
        if self.policy.bisects && batch.records.len() > 1 {
            return self.halve();
        }
        batch.failures = batch.failures.saturating_add(1);
        self.is_exhausted()
    }

    /// Ends a [`Step::GiveUp`].
    pub fn skip(&mut self) {
        self.batches.pop_front();
    }

    /// Splits the first batch. Returns `false` if it has only one record.
    pub fn halve(&mut self) -> bool {
        let records = self.batch().len();
        self.split((records / 2).max(1));
        records > 1
    }

    fn is_exhausted(&self) -> bool {
        let retries = self.policy.retries.filter(|_| self.may_give_up);
        self.batches.front().zip(retries).is_some_and(|(batch, retries)| batch.failures > retries)
    }

    /// Leaves only this many records in the first batch.
    fn split(&mut self, records: usize) {
        let Some(batch) = self.batches.front_mut().filter(|batch| records < batch.records.len()) else { return };
        let rest = Batch { records: batch.records.split_off(records), failures: batch.failures };
        self.batches.insert(1, rest);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::collection::{btree_set, vec};
    use proptest::prelude::*;

    use super::*;

    fn record(number: u64) -> Pending {
        Pending { number, at_ms: number, bytes: 1, key_hash: number }
    }

    fn numbers(lane: &Lane) -> Vec<u64> {
        lane.batch().iter().map(|record| record.number).collect()
    }

    fn lane(records: u64, policy: Policy) -> Lane {
        Backlog::new((0..records).map(record), records, policy).lanes.remove(0)
    }

    #[test]
    fn only_errors_of_the_handler_use_up_retries() {
        let mut lane = lane(3, Policy { retries: Some(1), ..Policy::default() });
        let partial = Verdict::Failed { accepted: 1, reason: String::new() };
        for verdict in [Verdict::failed(""), partial, Verdict::NotReached(String::new())] {
            assert!(!lane.settle(&verdict));
            assert_eq!(lane.next_step(0), Some(Step::Call));
        }
        assert!(lane.settle(&Verdict::failed("")));
        assert_eq!((lane.next_step(0), numbers(&lane)), (Some(Step::GiveUp("RetryAttemptsExhausted")), vec![1, 2]));
    }

    #[test]
    fn only_the_records_beyond_the_age_are_given_up() {
        let mut lane = lane(4, Policy { max_age_ms: Some(10), ..Policy::default() });
        assert_eq!((lane.next_step(12), numbers(&lane)), (Some(Step::GiveUp("RecordAgeExceeded")), vec![0, 1]));
        lane.skip();
        assert_eq!((lane.next_step(12), numbers(&lane)), (Some(Step::Call), vec![2, 3]));
    }

    #[test]
    fn a_pause_ends_when_the_oldest_record_expires() {
        let backlog = Backlog::new((5..8).map(record), 8, Policy { max_age_ms: Some(10), ..Policy::default() });
        assert_eq!([backlog.next_expiry_ms(9), backlog.next_expiry_ms(16)], [Some(16), None]);
    }

    #[test]
    fn a_broken_call_uses_up_a_retry_only_after_an_answered_probe() {
        for unanswered in [Verdict::BrokenOff(String::new()), Verdict::GatewayTimeout] {
            let mut lane = lane(3, Policy { retries: Some(0), ..Policy::default() });
            assert!(!lane.settle(&unanswered));
            assert_eq!(lane.next_step(0), Some(Step::Probe));
            lane.probed();
            assert_eq!(lane.next_step(0), Some(Step::Call));
            assert!(lane.settle(&unanswered));
            assert_eq!(lane.next_step(0), Some(Step::GiveUp("RetryAttemptsExhausted")));
        }
    }

    #[test]
    fn a_call_that_is_too_large_is_halved_until_one_record_is_left() {
        let mut lane = lane(4, Policy { retries: Some(0), ..Policy::default() });
        for rest in [vec![0, 1], vec![0]] {
            assert!(lane.settle(&Verdict::TooLarge));
            assert_eq!((lane.next_step(0), numbers(&lane)), (Some(Step::Call), rest));
        }
        assert!(lane.settle(&Verdict::TooLarge));
        assert_eq!((lane.next_step(0), numbers(&lane)), (Some(Step::GiveUp("RetryAttemptsExhausted")), vec![0]));
    }

    #[test]
    fn a_lane_that_may_not_give_up_repeats_its_batch_after_a_pause() {
        let mut lane = lane(2, Policy { retries: Some(0), max_age_ms: Some(1), ..Policy::default() });
        lane.may_give_up = false;
        assert!(!lane.settle(&Verdict::failed("")));
        assert_eq!(lane.next_step(100), Some(Step::Call));
        lane.may_give_up = true;
        assert_eq!(lane.next_step(0), Some(Step::GiveUp("RetryAttemptsExhausted")));
    }

    #[test]
    fn more_records_are_read_the_fewer_pass() {
        let policy = Policy { batch_size: 2, ..Policy::default() };
        let reads = [(2, 2), (40, 2), (2, 0)].map(|(examined, passed)| policy.records_to_read(examined, passed));
        assert_eq!(reads, [2, 40, PAGE_RECORDS_MAX]);
    }

    #[test]
    fn a_batch_stays_within_six_megabytes() {
        let large = (0..3).map(|number| Pending { bytes: 2_500_000, ..record(number) });
        assert_eq!(numbers(&Backlog::new(large, 3, Policy::default()).lanes[0]), [0, 1]);
    }

    proptest! {
        #[test]
        fn bisecting_skips_only_bad_records_and_keeps_the_order_of_each_key(
            keys in vec(0..5_u64, 0..40),
            bad in btree_set(0..40_u64, 0..6),
            (batch_size, parallel, retries) in (1..20_u32, 1..4_u32, 0..3_u32),
            reports_partially: bool,
        ) {
            let policy = Policy { batch_size, parallel, retries: Some(retries), bisects: true, max_age_ms: None };
            let end = keys.len() as u64;
            let records = (0..).zip(&keys).map(|(number, key_hash)| Pending { key_hash: *key_hash, ..record(number) });
            let mut backlog = Backlog::new(records, end, policy);
            let (mut done, mut skipped) = (Vec::new(), BTreeSet::new());
            for at in (0..parallel as usize).cycle() {
                prop_assert_eq!(backlog.place(), (0..=end).find(|number| !done.contains(number)).unwrap());
                if backlog.place() == end {
                    break;
                }
                let lane = &mut backlog.lanes[at];
                let Some(step) = lane.next_step(0) else { continue };
                let batch = numbers(lane);
                prop_assert!(batch.len() <= batch_size as usize);
                let accepted = match (step, batch.iter().position(|number| bad.contains(number))) {
                    (Step::GiveUp(_), _) => {
                        skipped.extend(&batch);
                        lane.skip();
                        batch.len()
                    }
                    (Step::Probe, _) => unreachable!("every call is answered"),
                    (Step::Call, None) => {
                        lane.settle(&Verdict::Accepted);
                        batch.len()
                    }
                    (Step::Call, Some(first_bad)) => {
                        let accepted = if reports_partially { first_bad } else { 0 };
                        lane.settle(&Verdict::Failed { accepted, reason: String::new() });
                        accepted
                    }
                };
                done.extend(&batch[..accepted]);
            }
            prop_assert_eq!(skipped, BTreeSet::from_iter(bad.range(..end).copied()));
            prop_assert_eq!(done.len(), keys.len());
            for key in 0..5 {
                prop_assert!(done.iter().filter(|number| keys[**number as usize] == key).is_sorted());
            }
        }
    }
}
