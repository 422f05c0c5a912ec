//! Decides whether a node has clients to which its background work must yield.

/// Fewer operations than this between two observations are no load worth protecting.
const OPERATIONS_MIN: u64 = 15;

/// Clients count as present until this many observations in a row have missed them.
const QUIET_OBSERVATIONS: u32 = 2;

#[derive(Debug, Default)]
pub struct ClientPresence {
    operations: u64,
    /// For how many more observations the clients count as present.
    lasts: u32,
}

impl ClientPresence {
    /// Takes the number of operations so far, about once a second. Returns whether clients are
    /// present.
    pub fn observe(&mut self, operations: u64) -> bool {
        let added = operations.saturating_sub(self.operations);
        self.operations = operations;
        self.lasts = if added >= OPERATIONS_MIN { QUIET_OBSERVATIONS } else { self.lasts.saturating_sub(1) };
        self.lasts > 0
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn clients_are_present_if_one_of_the_last_two_seconds_was_busy(
            seconds in prop::collection::vec(0..2 * OPERATIONS_MIN, 1..30),
        ) {
            let mut presence = ClientPresence::default();
            for now in 1..=seconds.len() {
                let so_far = &seconds[..now];
                let was_busy = so_far.iter().rev().take(2).any(|operations| *operations >= OPERATIONS_MIN);
                prop_assert_eq!(presence.observe(so_far.iter().sum()), was_busy);
            }
        }
    }
}
