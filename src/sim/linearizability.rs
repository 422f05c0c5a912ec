//! Checks that the history of one item is linearizable: that each operation can be given an instant
//! between its call and its return, so that together they behave like a single copy of the item.
//!
//! A write without an answer may take effect once, at any instant after its call, or never.
//!
//! Reads can see a write that is not committed yet, so [`check`] tolerates two anomalies. Both
//! concern only a read that shows a write which was unacknowledged when the read began:
//!
//! ```text
//!   reads disagree      one read shows the write, and a later read does not show it yet
//!   shown, then undone  a read shows a write that is never acknowledged and never takes effect
//! ```
//!
//! The search is Wing and Gong's, with Lowe's memory of the configurations that it has tried.

use std::collections::BTreeSet;

/// The longest history that can be checked: a set of operations is one `u128`.
pub(super) const OPERATIONS_MAX: usize = u128::BITS as usize;

/// The attributes of an item. No two writes leave the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Value {
    /// The number of the operation that wrote the item last.
    pub(super) writer: usize,
    /// How many additions followed the last put.
    pub(super) count: u64,
}

/// An item, or `None` if there is no item.
pub(super) type State = Option<Value>;

/// The state that an operation needs in order to take effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Precondition {
    Any,
    /// The operation has this state as its condition, or has returned it.
    Is(State),
}

/// What an operation does to the item.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Effect {
    /// The item stays as it is: a read, a condition check, or a write whose condition failed.
    Keep,
    Put,
    Delete,
    /// The count grows by one.
    Add,
}

/// An operation as its client saw it. Instants are distinct, and only their order matters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Operation {
    /// Names the operation, and the value that it writes.
    pub(super) number: usize,
    pub(super) called: u64,
    /// `None` if the outcome is unknown.
    pub(super) returned: Option<u64>,
    pub(super) precondition: Precondition,
    pub(super) effect: Effect,
}

impl Operation {
    fn is_possible_in(&self, state: State) -> bool {
        [Precondition::Any, Precondition::Is(state)].contains(&self.precondition)
    }

    /// The state that the operation makes of `state`.
    pub(super) fn applied_to(&self, state: State) -> State {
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
pub(super) struct NotLinearizable {
    /// The number of the operation at which the longest valid order ends.
    pub(super) stuck_at: usize,
}

/// Checks a history and the read that followed it once all faults were healed. No anomaly is
/// tolerated of that last read. Together they are at most [`OPERATIONS_MAX`] operations.
pub(super) fn check(history: &[Operation], last_read: Operation) -> Result<(), NotLinearizable> {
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
            let (taken, state) = (self.taken | (1 << position), one.applied_to(self.state));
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
#[path = "linearizability_tests.rs"]
mod tests;
