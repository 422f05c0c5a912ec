//! Decides when a waiting read considers a hedge, and when it may exceed the budget.
//!
//! ```text
//!   0 ── usual latency ── hedges within the budget ── a quarter ── also rescues ── deadline
//! ```
//!
//! A *rescue* is a hedge beyond the budget. It cannot double an overload, because it goes only to a
//! replica that is idle, or that answers far sooner than this read has waited.

use std::time::Duration;

/// The times of one read. All count from its beginning.
#[derive(Clone, Copy, Debug)]
pub struct HedgeSchedule {
    /// Nearly all reads of this kind are answered within this time.
    pub usual: Duration,
    /// The time until the deadline.
    pub allowed: Duration,
}

impl HedgeSchedule {
    /// Returns when a read that has `waited` is late again. The intervals grow, because reads in an
    /// overload should not wake often.
    pub fn next_after(self, waited: Duration) -> Duration {
        let shortest = self.usual.min(self.allowed / 2);
        let grown = waited.min(self.allowed / 8);
        waited + shortest.max(grown)
    }

    /// Whether a spare replica is asked although the budget is empty. Its `backlog` is the time
    /// that it takes to answer, or zero if it is idle.
    pub fn rescues(self, waited: Duration, backlog: Duration) -> bool {
        waited >= self.allowed / 4 && backlog < waited / 2
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn schedules() -> impl Strategy<Value = HedgeSchedule> {
        (1..30_000_u64, 10..20_000_u64).prop_map(|(usual_us, allowed_ms)| HedgeSchedule {
            usual: Duration::from_micros(1_000 + usual_us * usual_us / 100),
            allowed: Duration::from_millis(allowed_ms),
        })
    }

    fn wakings(schedule: HedgeSchedule) -> impl Iterator<Item = Duration> {
        let times = std::iter::successors(Some(Duration::ZERO), move |waited| Some(schedule.next_after(*waited)));
        times.skip(1).take_while(move |waited| *waited < schedule.allowed)
    }

    proptest! {
        #[test]
        fn a_quick_spare_is_asked_by_half_time_without_any_budget(schedule in schedules()) {
            let rescue = wakings(schedule).find(|waited| schedule.rescues(*waited, schedule.allowed / 10));
            prop_assert!(rescue.is_some_and(|waited| waited <= schedule.allowed / 2));
        }

        #[test]
        fn an_even_overload_causes_no_rescue_and_few_wakings(schedule in schedules(), latency_ms in 1..30_000_u64) {
            let latency = Duration::from_millis(latency_ms);
            let mut before_the_answer = wakings(schedule).take_while(|waited| *waited <= latency);
            prop_assert!(!before_the_answer.any(|waited| schedule.rescues(waited, latency)));
            prop_assert!(wakings(schedule).count() <= 20);
        }
    }
}
