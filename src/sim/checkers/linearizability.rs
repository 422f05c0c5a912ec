//! Checks that the history of one item is linearizable: that each operation can be given an instant
//! between its call and its return, so that together they behave like a single copy of the item.
//!
//! A write without an answer may take effect once, at any instant after its call, or never. If a
//! node has reported it as failed, it must come before every acknowledged write that began later.
//!
//! On a leader table, [`check_strictly`] tolerates nothing else. On an `lww` table, reads can see a
//! write that is not committed yet, so [`check`] tolerates two anomalies. Both concern only a read
//! that shows a write which was unacknowledged when the read began:
//!
//! ```text
//!   reads disagree      one read shows the write, and a later read does not show it yet
//!   shown, then undone  a read shows a write that is never acknowledged and never takes effect
//! ```
//!
//! The search is Wing and Gong's, with Lowe's memory of the configurations that it has tried.

use std::collections::BTreeSet;

/// The longest history that can be checked: a set of operations is one `u128`.
pub(crate) const OPERATIONS_MAX: usize = u128::BITS as usize;

/// The attributes of an item. No two writes leave the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Value {
    /// The number of the operation that wrote the item last.
    pub(crate) writer: usize,
    /// How many additions followed the last put.
    pub(crate) count: u64,
}

/// An item, or `None` if there is no item.
pub(crate) type State = Option<Value>;

/// The state that an operation needs in order to take effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Precondition {
    Any,
    /// The operation has this state as its condition, or has returned it.
    Is(State),
}

/// What an operation does to the item.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    /// The item stays as it is: a read, a condition check, or a write whose condition failed.
    Keep,
    Put,
    Delete,
    /// The count grows by one.
    Add,
}

/// An operation as its client saw it. Instants are distinct, and only their order matters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Operation {
    /// Names the operation, and the value that it writes.
    pub(crate) number: usize,
    pub(crate) called: u64,
    /// `None` if the outcome is unknown.
    pub(crate) returned: Option<u64>,
    /// When a node has answered that the outcome is unknown.
    pub(crate) failed: Option<u64>,
    pub(crate) precondition: Precondition,
    pub(crate) effect: Effect,
}

impl Operation {
    fn is_possible_in(&self, state: State) -> bool {
        [Precondition::Any, Precondition::Is(state)].contains(&self.precondition)
    }

    /// Returns the state after the operation is applied to `state`.
    pub(crate) fn applied_to(&self, state: State) -> State {
        let writer = self.number;
        match self.effect {
            Effect::Keep => state,
            Effect::Put => Some(Value { writer, count: 0 }),
            Effect::Delete => None,
            Effect::Add => Some(Value { writer, count: state.map_or(0, |value| value.count) + 1 }),
        }
    }

    fn ignores_the_state(&self) -> bool {
        self.precondition == Precondition::Any && matches!(self.effect, Effect::Put | Effect::Delete)
    }

    /// Whether this is a read that may show `write`, which was unacknowledged when the read began.
    fn may_show_early(&self, write: &Self) -> bool {
        let shows_it = match (self.precondition, write.effect) {
            (Precondition::Is(None), Effect::Delete) => true,
            (Precondition::Is(Some(value)), Effect::Put | Effect::Add) => value.writer == write.number,
            _ => false,
        };
        let overlaps = self.returned.is_some_and(|returned| write.called < returned)
            && write.returned.is_none_or(|returned| self.called < returned);
        self.effect == Effect::Keep && shows_it && overlaps
    }
}

/// No order of the operations explains what their clients saw.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct NotLinearizable {
    /// The number of the operation at which the longest valid order ends.
    pub(crate) stuck_at: usize,
}

/// Checks a history and the read that followed it once all faults were healed. No anomaly is
/// tolerated of that last read. Together they are at most [`OPERATIONS_MAX`] operations.
pub(crate) fn check(history: &[Operation], last_read: Operation) -> Result<(), NotLinearizable> {
    let writes: Vec<Operation> = history.iter().copied().filter(|one| one.effect != Effect::Keep).collect();
    let (early_reads, mut others): (Vec<Operation>, Vec<Operation>) =
        history.iter().partition(|one| writes.iter().any(|write| one.may_show_early(write)));
    others.push(last_read);
    linearize(&others)?;
    // An early read need not agree with other reads, but it must agree with the writes.
    let may_be_undone =
        |read: &Operation| writes.iter().any(|write| write.returned.is_none() && read.may_show_early(write));
    let mut lasting = early_reads.into_iter().filter(|read| !may_be_undone(read));
    lasting.try_for_each(|read| linearize(&[writes.as_slice(), &[read, last_read]].concat()))
}

/// Like [`check`], but tolerates no anomaly of any read.
pub(crate) fn check_strictly(history: &[Operation], last_read: Operation) -> Result<(), NotLinearizable> {
    linearize(&[history, &[last_read]].concat())
}

/// Searches depth first for an order that has all operations whose outcome is known.
fn linearize(history: &[Operation]) -> Result<(), NotLinearizable> {
    let mut longest = Prefix::default();
    let (mut stack, mut tried) = (vec![longest], BTreeSet::new());
    while let Some(prefix) = stack.pop() {
        let Some((deadline, _)) = prefix.next_return(history) else { return Ok(()) };
        if longest.next_return(history).is_some_and(|(reached, _)| reached < deadline) {
            longest = prefix;
        }
        stack.extend(prefix.extensions(history, deadline).into_iter().filter(|next| tried.insert(*next)));
    }
    longest.next_return(history).map_or(Ok(()), |(_, stuck_at)| Err(NotLinearizable { stuck_at }))
}

/// The beginning of an order, reduced to what decides how it can go on.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Prefix {
    /// One bit for each position in the history.
    taken: u128,
    state: State,
    ends_with_unknown_write: bool,
}

impl Prefix {
    fn remaining(self, history: &[Operation]) -> impl Iterator<Item = (usize, &Operation)> {
        history.iter().enumerate().filter(move |(position, _)| self.taken & (1 << position) == 0)
    }

    /// The instant and the number of the remaining operation that returned first.
    fn next_return(self, history: &[Operation]) -> Option<(u64, usize)> {
        self.remaining(history).filter_map(|(_, one)| Some((one.returned?, one.number))).min()
    }

    /// Returns the failed writes that can no longer take effect once `next` has.
    fn ruled_out_by(self, next: &Operation, history: &[Operation]) -> u128 {
        if next.returned.is_none() || next.effect == Effect::Keep {
            return 0;
        }
        let has_failed_before = |one: &Operation| one.failed.is_some_and(|failed| failed < next.called);
        self.remaining(history).filter(|(_, one)| has_failed_before(one)).map(|(position, _)| 1 << position).sum()
    }

    /// The prefixes that are longer by an operation called before `deadline`, the likeliest last.
    fn extensions(self, history: &[Operation], deadline: u64) -> Vec<Self> {
        let mut extensions = Vec::new();
        for (position, one) in self.remaining(history) {
            // An unknown write that is overwritten unseen might as well not have happened. Without
            // this rule the search would try every subset of such writes.
            let is_pointless = self.ends_with_unknown_write && one.ignores_the_state();
            if one.called > deadline || !one.is_possible_in(self.state) || is_pointless {
                continue;
            }
            let taken = self.taken | (1 << position) | self.ruled_out_by(one, history);
            let state = one.applied_to(self.state);
            let next = Self { taken, state, ends_with_unknown_write: one.returned.is_none() };
            // A read that fits now loses nothing by going first.
            if one.effect == Effect::Keep {
                return vec![next];
            }
            extensions.push(next);
        }
        extensions.sort_by_key(|next| !next.ends_with_unknown_write);
        extensions
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::{Strategy, any, prop_assert_eq, proptest};
    use proptest::sample::{Index, select};

    use super::Effect::{Add, Delete, Keep, Put};
    use super::Precondition::{Any, Is};
    use super::{
        Effect, NotLinearizable, OPERATIONS_MAX, Operation, Precondition, State, Value, check, check_strictly,
        linearize,
    };

    /// An operation's number is the instant of its call.
    fn operation(called: u64, returned: Option<u64>, precondition: Precondition, effect: Effect) -> Operation {
        Operation { number: called as usize, called, returned, failed: None, precondition, effect }
    }

    fn done(called: u64, returned: u64, precondition: Precondition, effect: Effect) -> Operation {
        operation(called, Some(returned), precondition, effect)
    }

    fn unknown(called: u64, precondition: Precondition, effect: Effect) -> Operation {
        operation(called, None, precondition, effect)
    }

    fn read(called: u64, returned: u64, state: State) -> Operation {
        done(called, returned, Is(state), Keep)
    }

    fn put_by(writer: usize) -> State {
        Some(Value { writer, count: 0 })
    }

    /// The number of the operation that is blamed, if the history ends in this state.
    fn blamed(history: &[Operation], last: State) -> Option<usize> {
        check(history, read(LAST_READ as u64, LAST_READ as u64 + 1, last))
            .err()
            .map(|NotLinearizable { stuck_at }| stuck_at)
    }

    const LAST_READ: usize = 100_000;

    #[test]
    fn a_read_must_show_an_acknowledged_write() {
        assert_eq!(blamed(&[done(0, 1, Any, Put), done(2, 3, Any, Put), read(4, 5, put_by(2))], put_by(2)), None);
        assert_eq!(blamed(&[done(0, 1, Any, Put), done(2, 3, Any, Put), read(4, 5, put_by(0))], put_by(2)), Some(4));
        assert_eq!(blamed(&[done(0, 1, Any, Put), read(2, 3, None)], put_by(0)), Some(2));
    }

    #[test]
    fn a_read_must_not_show_a_write_before_its_call() {
        assert_eq!(blamed(&[read(0, 1, put_by(2)), unknown(2, Any, Put)], put_by(2)), Some(0));
    }

    #[test]
    fn a_conditional_write_must_not_undo_a_plain_put() {
        let history = [done(0, 1, Any, Put), done(2, 6, Is(put_by(0)), Put), done(3, 4, Any, Put)];
        assert_eq!(blamed(&history, put_by(3)), None);
        assert_eq!(blamed(&history, put_by(2)), Some(LAST_READ));
    }

    #[test]
    fn a_delete_must_not_take_effect_twice() {
        let history =
            [done(0, 1, Any, Put), done(2, 9, Any, Delete), done(3, 4, Is(None), Put), done(5, 6, Is(None), Put)];
        assert_eq!(blamed(&history, put_by(5)), Some(5));
    }

    #[test]
    fn an_unknown_write_takes_effect_late_or_never_but_not_twice() {
        let history = [unknown(0, Any, Add), done(1, 2, Any, Put), read(3, 4, put_by(1))];
        assert_eq!(blamed(&history, put_by(1)), None);
        assert_eq!(blamed(&history, Some(Value { writer: 0, count: 1 })), None);
        assert_eq!(blamed(&history, Some(Value { writer: 0, count: 2 })), Some(LAST_READ));
    }

    #[test]
    fn a_write_that_has_failed_may_follow_a_later_read_but_no_later_write() {
        let failed = Operation { failed: Some(3), ..unknown(0, Any, Put) };
        assert_eq!(blamed(&[failed, read(4, 5, None)], put_by(0)), None);
        assert_eq!(blamed(&[failed, done(2, 5, Any, Put)], put_by(0)), None);
        assert_eq!(blamed(&[failed, done(4, 5, Any, Put)], put_by(4)), None);
        assert_eq!(blamed(&[failed, done(4, 5, Any, Put)], put_by(0)), Some(LAST_READ));
    }

    #[test]
    fn reads_may_disagree_about_a_write_only_until_it_is_acknowledged() {
        let reads = [read(5, 6, put_by(2)), read(7, 8, put_by(0))];
        let during = [done(0, 1, Any, Put), done(2, 9, Any, Put)];
        assert_eq!(blamed(&[during, reads].concat(), put_by(2)), None);
        // Each of these reads alone would fit, because the two puts may come in either order.
        let after = [done(0, 3, Any, Put), done(2, 4, Any, Put), done(10, 11, Any, Delete)];
        assert_eq!(blamed(&[&after[..], &reads].concat(), None), Some(7));
    }

    #[test]
    fn an_early_read_must_agree_with_the_writes() {
        let history = [done(0, 9, Any, Put), done(1, 2, Is(put_by(0)), Put), read(3, 4, put_by(0))];
        assert_eq!(blamed(&history, put_by(1)), Some(3));
    }

    #[test]
    fn an_unknown_write_may_be_shown_and_undone() {
        for (effect, shown) in [(Put, put_by(2)), (Delete, None)] {
            let undone = unknown(2, Is(put_by(0)), effect);
            let history = [done(0, 1, Any, Put), undone, read(3, 4, shown), done(5, 6, Is(put_by(0)), Put)];
            assert_eq!(blamed(&history, put_by(5)), None);
            assert_eq!(blamed(&history, shown), Some(LAST_READ), "it must not replace the acknowledged write");
        }
    }

    #[test]
    fn the_strict_check_tolerates_neither_anomaly() {
        let disagreeing = [done(0, 1, Any, Put), done(2, 9, Any, Put), read(5, 6, put_by(2)), read(7, 8, put_by(0))];
        let undone = [done(0, 1, Any, Put), unknown(2, Any, Put), read(3, 4, put_by(2)), read(7, 8, put_by(0))];
        for (history, last) in [(disagreeing, put_by(2)), (undone, put_by(0))] {
            assert_eq!(check(&history, read(10, 11, last)), Ok(()));
            assert_eq!(check_strictly(&history, read(10, 11, last)), Err(NotLinearizable { stuck_at: 7 }));
            assert_eq!(check_strictly(&history[..3], read(10, 11, put_by(2))), Ok(()));
        }
    }

    #[test]
    fn many_unknown_puts_do_not_make_the_search_explode() {
        let mut history: Vec<Operation> = (0..40).map(|called| unknown(called, Any, Put)).collect();
        history.extend((40..OPERATIONS_MAX as u64 - 1).map(|step| done(2 * step, 2 * step + 1, Any, Put)));
        assert_eq!(blamed(&history, None), Some(LAST_READ));
    }

    /// Tries every order, straight from the definition.
    fn has_an_order(remaining: &[Operation], state: State) -> bool {
        let may_go_first = |one: &&Operation| {
            one.is_possible_in(state) && remaining.iter().all(|other| other.returned.is_none_or(|at| one.called < at))
        };
        remaining.iter().all(|one| one.returned.is_none())
            || remaining.iter().filter(may_go_first).any(|first| {
                let rest: Vec<Operation> = remaining.iter().copied().filter(|one| one != first).collect();
                has_an_order(&rest, first.applied_to(state))
            })
    }

    /// Generates histories of a single copy, in which operation `i` takes effect at the instant `10
    /// * (i + 4)`.
    fn true_histories(length_max: usize) -> impl Strategy<Value = Vec<Operation>> {
        let step = (select(vec![Keep, Keep, Put, Delete, Add]), any::<bool>(), 0..12, 0..20_u64, 0..20_u64);
        proptest::collection::vec(step, 1..=length_max).prop_map(|steps| {
            let mut state = None;
            let observe =
                |(number, (effect, is_blind, fate, before, after)): (usize, (Effect, bool, i32, u64, u64))| {
                    let instant = 10 * (number as u64 + 4);
                    let (is_unknown, is_lost) = (effect != Keep && fate < 2, effect != Keep && fate == 0);
                    let precondition = if is_blind && effect != Keep { Any } else { Is(state) };
                    let (called, returned) = (instant - 2 * before, (!is_unknown).then_some(instant + 2 * after + 1));
                    let one = Operation { number, called, returned, failed: None, precondition, effect };
                    if !is_lost {
                        state = one.applied_to(state);
                    }
                    one
                };
            steps.into_iter().enumerate().map(observe).collect()
        })
    }

    proptest! {
        #[test]
        fn the_history_of_a_single_copy_is_linearizable(history in true_histories(60)) {
            prop_assert_eq!(linearize(&history), Ok(()));
        }

        #[test]
        fn the_search_agrees_with_trying_every_order(
            mut history in true_histories(8),
            falsified in any::<Index>(),
            source in any::<Index>(),
        ) {
            let state = source.get(&history).applied_to(None);
            falsified.get_mut(&mut history).precondition = Is(state);
            prop_assert_eq!(linearize(&history).is_ok(), has_an_order(&history, None));
        }
    }
}
