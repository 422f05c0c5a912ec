//! Limits hedged reads, which ask one replica more than they need.
//!
//! ```text
//!   each read ── earns a share ──▶ credit (bounded) ──▶ a hedge spends one per read, or is refused
//! ```
//!
//! Hedges help against one slow replica. When all replicas are slow from overload, hedges make it
//! worse. So the budget limits them to a share of the reads, whatever the latencies are. A batch of
//! reads is hedged as a whole and may overdraw the budget, which later reads pay back.

/// A token bucket that limits hedges to a share of the reads, and allows bursts.
#[derive(Clone, Copy, Debug)]
pub struct HedgeBudget {
    share: f64,
    most: f64,
    credit: f64,
}

impl HedgeBudget {
    /// Grants `share` hedges per read in the long run. The credit starts at its maximum, `most`.
    pub fn new(share: f64, most: f64) -> Self {
        Self { share, most, credit: most }
    }

    /// Earns credit for reads that have begun.
    pub fn earn(&mut self, reads: usize) {
        self.credit = (self.credit + self.share * reads as f64).min(self.most);
    }

    /// Returns whether these reads may be hedged now, and if so spends the credit.
    pub fn spend(&mut self, reads: usize) -> bool {
        let granted = self.credit >= 1.0;
        if granted {
            self.credit -= reads as f64;
        }
        granted
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::HedgeBudget;

    proptest! {
        #[test]
        fn hedges_are_never_more_than_their_share_and_what_was_saved_and_one_group(
            share in 0.0_f64..0.5, most in 0.0_f64..50.0, group_max in 1_usize..30,
            steps in prop::collection::vec((0_usize..30, 1_usize..30), 0..200),
        ) {
            let mut budget = HedgeBudget::new(share, most);
            let (mut reads, mut hedges) = (0, 0);
            for (begun, wanted) in steps {
                budget.earn(begun);
                reads += begun;
                let wanted = wanted.min(group_max);
                if budget.spend(wanted) {
                    hedges += wanted;
                }
                prop_assert!(hedges as f64 <= most + share * reads as f64 + group_max as f64);
            }
        }

        /// Earns slightly more than it spends, because the share may not be exact in binary.
        #[test]
        fn hedges_within_the_share_are_granted(share in 0.01_f64..0.5, group in 1_usize..20, rounds in 1_usize..100) {
            let mut budget = HedgeBudget::new(share, 10.0);
            let between = (group as f64 / share).ceil() as usize + 1;
            for _ in 0..rounds {
                prop_assert!(budget.spend(group));
                budget.earn(between);
            }
        }
    }

    #[test]
    fn an_overdraft_is_paid_back_first() {
        let mut budget = HedgeBudget::new(0.5, 2.0);
        assert!(budget.spend(5), "2 - 5 = -3");
        budget.earn(7);
        assert!(!budget.spend(1), "0.5 is not one");
        budget.earn(1);
        assert!(budget.spend(1));
        assert!(!budget.spend(1));
    }
}
