use proptest::prelude::{Strategy, any, prop_assert_eq, proptest};
use proptest::sample::{Index, select};

use super::Effect::{Add, Delete, Keep, Put};
use super::Precondition::{Any, Is};
use super::{Effect, NotLinearizable, OPERATIONS_MAX, Operation, Precondition, State, Value, check, linearize};

/// An operation's number is the instant of its call.
fn operation(called: u64, returned: Option<u64>, precondition: Precondition, effect: Effect) -> Operation {
    Operation { number: called as usize, called, returned, precondition, effect }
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
    let history = [done(0, 1, Any, Put), done(2, 9, Any, Delete), done(3, 4, Is(None), Put), done(5, 6, Is(None), Put)];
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

/// What clients see of a single copy, to which operation `i` happens at the instant `10 * (i + 4)`.
fn true_histories(length_max: usize) -> impl Strategy<Value = Vec<Operation>> {
    let step = (select(vec![Keep, Keep, Put, Delete, Add]), any::<bool>(), 0..12, 0..20_u64, 0..20_u64);
    proptest::collection::vec(step, 1..=length_max).prop_map(|steps| {
        let mut state = None;
        let observe = |(number, (effect, is_blind, fate, before, after)): (usize, (Effect, bool, i32, u64, u64))| {
            let instant = 10 * (number as u64 + 4);
            let (is_unknown, is_lost) = (effect != Keep && fate < 2, effect != Keep && fate == 0);
            let precondition = if is_blind && effect != Keep { Any } else { Is(state) };
            let (called, returned) = (instant - 2 * before, (!is_unknown).then_some(instant + 2 * after + 1));
            let one = Operation { number, called, returned, precondition, effect };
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
