//! Decides how many records share a round trip and a sync. A batch is sized by the time that it
//! takes, because requests wait behind it. The replica that reads the records bounds their bytes.

use std::time::Duration;

/// Only failures and low rates make a batch smaller than this.
const RECORDS_MIN: u32 = 16;

/// How long the work on the records of a batch should take.
const TIME_WITH_CLIENTS: Duration = Duration::from_millis(10);
const TIME_WITHOUT_CLIENTS: Duration = Duration::from_millis(100);

/// A batch that takes longer comes too close to the timeout of its messages.
const TIME_MAX: Duration = Duration::from_millis(500);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchSize {
    records: u32,
    /// What a batch takes whatever its size: its round trips and its sync.
    overhead: Duration,
}

impl Default for BatchSize {
    fn default() -> Self {
        Self { records: RECORDS_MIN, overhead: Duration::MAX }
    }
}

impl BatchSize {
    pub fn records(self) -> u32 {
        self.records
    }

    /// Lowers the size to a limit of the caller's.
    #[must_use]
    pub fn at_most(self, records: u32) -> Self {
        Self { records: self.records.min(records), ..self }
    }

    /// Returns the size that follows a batch of this duration, at this share of the time. Over a
    /// long distance, a batch grows until its records take as long as its round trips.
    #[must_use]
    pub fn after(self, took: Duration, share: f64) -> Self {
        // The smallest batches measure the overhead anew, because a link or a disk can get slower.
        let overhead = if self.records <= RECORDS_MIN { took } else { self.overhead.min(took) };
        let wanted = if share < 1.0 { TIME_WITH_CLIENTS } else { TIME_WITHOUT_CLIENTS };
        let wanted = wanted.max(overhead);
        let working = took - overhead;
        let records = if working > wanted || took > TIME_MAX {
            (self.records / 2).max(self.records.min(RECORDS_MIN))
        } else if 2 * working <= wanted {
            self.records.saturating_mul(2)
        } else {
            self.records
        };
        Self { records, overhead }
    }

    /// Shrinks down to one record, because large items can be too much for a slow link.
    #[must_use]
    pub fn after_failure(self) -> Self {
        Self { records: (self.records / 4).clamp(1, RECORDS_MIN), ..self }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const MS: Duration = Duration::from_millis(1);

    /// Returns the size at which batches settle.
    fn settled(mut size: BatchSize, overhead: Duration, per_record: Duration, share: f64) -> BatchSize {
        for _ in 0..40 {
            size = size.after(overhead + per_record * size.records(), share);
        }
        size
    }

    #[test]
    fn batches_are_shorter_while_the_node_has_clients() {
        let records = |share| settled(BatchSize::default(), MS, MS / 100, share).records();
        assert_eq!([records(0.5), records(1.0)], [1_024, 8_192]);
    }

    #[test]
    fn batches_grow_again_on_a_link_that_has_become_longer() {
        let near = settled(BatchSize::default(), MS, MS / 100, 0.5);
        assert_eq!(settled(near, 80 * MS, MS / 100, 0.5).records(), 4_096);
    }

    #[test]
    fn failures_shrink_a_batch_to_one_record_which_stays_while_it_is_slow() {
        let large = settled(BatchSize::default(), MS, MS / 100, 1.0);
        let least = large.after_failure().after_failure().after_failure();
        let sizes = [least, least.after_failure(), least.after(2 * TIME_MAX, 1.0)];
        assert_eq!(sizes.map(BatchSize::records), [1; 3]);
    }

    proptest! {
        #[test]
        fn the_records_of_a_batch_take_about_the_wanted_time(overhead_ms in 0_u32..150, per_record_us in 1_u32..100) {
            let overhead = overhead_ms * MS;
            let per_record = per_record_us * MS / 1_000;
            let working = per_record * settled(BatchSize::default(), overhead, per_record, 0.5).records();
            let wanted = TIME_WITH_CLIENTS.max(overhead);
            prop_assert!((wanted / 3..wanted * 3 / 2).contains(&working), "{working:?}");
        }
    }
}
