//! Accounts for the acknowledged writes of one customer.
//!
//! Each write takes an order one step further, and none takes it back. So an order that is stored
//! at step 2 proves its first two writes.

use std::collections::BTreeMap;

/// The step of each order, by its sort key.
pub(super) type Steps = BTreeMap<String, u64>;

#[derive(Clone, Default)]
pub(super) struct Ledger {
    pub(super) acknowledged: Steps,
    /// How many writes the latest audit has found, and how many it has missed.
    pub(super) found: u64,
    pub(super) missing: u64,
}

impl Ledger {
    pub(super) fn writes(&self) -> u64 {
        self.acknowledged.values().sum()
    }

    /// `due` are the writes that had been acknowledged when the read of `stored` began.
    pub(super) fn audit(&mut self, due: &Steps, stored: &Steps) {
        self.found = due.iter().map(|(order, step)| stored.get(order).map_or(0, |stored| *stored.min(step))).sum();
        self.missing = due.values().sum::<u64>() - self.found;
    }
}

#[cfg(test)]
mod tests {
    use super::{Ledger, Steps};

    #[test]
    fn a_write_that_was_not_acknowledged_makes_up_for_no_lost_one() {
        let steps =
            |orders: &[(&str, u64)]| Steps::from_iter(orders.iter().map(|(order, step)| (order.to_string(), *step)));
        let mut ledger = Ledger::default();
        ledger.audit(
            &steps(&[("ahead", 1), ("behind", 3), ("gone", 2)]),
            &steps(&[("ahead", 2), ("behind", 2), ("new", 3)]),
        );
        assert_eq!((ledger.found, ledger.missing), (3, 3));
    }
}
