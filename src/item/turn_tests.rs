//! A turn against a model: whatever steps come, an item changes only by what is not in a
//! transaction, or by what one decided.

use bytes::Bytes;
use proptest::prelude::*;

use super::{Held, Step, StepOutcome, Turn};
use crate::item::expression::{Condition, ExpressionKind, Placeholders};
use crate::item::{Action, AttributeValue, Decision, Item, Modification, TransactionId};

fn item(n: i64) -> Item {
    Item::from_iter([("key", AttributeValue::S("k".to_owned())), ("n", AttributeValue::N(n.into()))])
}

fn put(n: i64, if_absent: bool) -> Modification {
    let parse =
        |text| Condition::parse(ExpressionKind::Condition, text, &mut Placeholders::none()).expect("a condition");
    let condition = if_absent.then(|| parse("attribute_not_exists(n)"));
    Modification { condition, action: Action::Put(item(n)) }
}

fn modification() -> impl Strategy<Value = Modification> {
    prop_oneof![
        (0..5_i64, any::<bool>()).prop_map(|(n, if_absent)| put(n, if_absent)),
        Just(Modification { condition: None, action: Action::Delete }),
        Just(Modification { condition: None, action: Action::Keep }),
    ]
}

fn step() -> impl Strategy<Value = Step> {
    let transaction = (1..3_u128).prop_map(TransactionId);
    let decision = prop_oneof![Just(Decision::Committed), Just(Decision::Aborted)];
    prop_oneof![
        modification().prop_map(Step::Change),
        modification().prop_map(Step::Expire),
        modification().prop_map(|modification| Step::ChangeWithTtl { modification, ttl_ms: 5 }),
        (transaction.clone(), 0..20_u64, modification()).prop_map(|(transaction, deadline_ms, modification)| {
            Step::Prepare { transaction, deadline_ms, modification }
        }),
        (transaction, decision).prop_map(|(transaction, decision)| Step::Settle { transaction, decision }),
    ]
}

/// What a turn should do, said in another way: a value and at most one value beside it.
#[derive(Clone, Debug, Default)]
struct Model {
    value: Option<Bytes>,
    beside: Option<(TransactionId, Option<Bytes>)>,
}

const NOW_MS: u64 = 10;

impl Model {
    fn next(&self, modification: &Modification) -> Option<Option<Bytes>> {
        let present = self.value.as_deref().map(|bytes| Item::from_bytes(bytes).expect("an item"));
        let next =
            modification.decide(present.as_ref(), &Item::from_iter([("key", AttributeValue::S("k".to_owned()))]));
        next.ok().map(|next| next.as_ref().map(Item::to_bytes))
    }

    /// Whether the step is taken.
    fn take(&mut self, step: &Step) -> bool {
        match step {
            Step::Change(_) | Step::Expire(_) | Step::ChangeWithTtl { .. } if self.beside.is_some() => false,
            Step::Change(modification) | Step::Expire(modification) | Step::ChangeWithTtl { modification, .. } => {
                let next = self.next(modification);
                self.value = next.clone().unwrap_or_else(|| self.value.clone());
                next.is_some()
            }
            Step::Prepare { transaction, .. } if self.beside.is_some() => {
                self.beside.as_ref().is_some_and(|(holder, _)| holder == transaction)
            }
            Step::Prepare { deadline_ms, .. } if *deadline_ms <= NOW_MS => false,
            Step::Prepare { transaction, modification, .. } => {
                self.beside = self.next(modification).map(|next| (*transaction, next));
                self.beside.is_some()
            }
            Step::Settle { transaction, decision } => {
                if let Some((_, next)) = self.beside.take_if(|(holder, _)| holder == transaction)
                    && *decision == Decision::Committed
                {
                    self.value = next;
                }
                true
            }
        }
    }
}

proptest! {
    #[test]
    fn a_turn_is_as_its_model(turns in proptest::collection::vec(proptest::collection::vec(step(), 0..6), 1..6)) {
        let key = Item::from_iter([("key", AttributeValue::S("k".to_owned()))]);
        let (mut stored, mut model) = (None, Model::default());
        for steps in turns {
            let mut turn = Turn::new(stored.clone(), key.clone(), NOW_MS).expect("what a turn has stored");
            for step in steps {
                let outcome = turn.take(&step).expect("what a turn has stored");
                let is_taken = model.take(&step);
                prop_assert_eq!(matches!(outcome, StepOutcome::Done { .. }), is_taken, "{:?}: {:?}", step, outcome);
            }
            stored = turn.to_write().unwrap_or(stored);
            let held = Held::of(stored.clone()).expect("what a turn has stored");
            let (value, beside) = match held {
                Held::Item(value) => (value, None),
                Held::Intent(intent) => (intent.before, Some((intent.transaction, intent.after))),
            };
            prop_assert_eq!((value, beside), (model.value.clone(), model.beside.clone()));
        }
    }
}

#[test]
fn changes_and_older_transactions_wait_and_younger_ones_do_not() {
    let key = Item::from_iter([("key", AttributeValue::S("k".to_owned()))]);
    let mut turn = Turn::new(None, key, NOW_MS).expect("nothing");
    let prepare = |id| Step::Prepare { transaction: TransactionId(id), deadline_ms: 99, modification: put(1, true) };
    assert!(matches!(turn.take(&prepare(1)), Ok(StepOutcome::Done { old: None, new: Some(_) })));
    assert_eq!(turn.take(&Step::Change(put(2, false))), Ok(StepOutcome::Waits));
    assert_eq!(turn.take(&prepare(2)), Ok(StepOutcome::InTransaction));
    assert_eq!(turn.take(&prepare(0)), Ok(StepOutcome::Waits), "the older one waits");
    assert!(turn.is_in_the_way_of(&prepare(2)) && !turn.is_in_the_way_of(&prepare(1)));
    turn.settle(Decision::Committed).expect("an item");
    assert_eq!(turn.to_write(), Some(Some(item(1).to_bytes())));
}

fn turn_of(stored: Option<Item>) -> Turn {
    let key = Item::from_iter([("key", AttributeValue::S("k".to_owned()))]);
    Turn::new(stored.as_ref().map(Item::to_bytes), key, NOW_MS).expect("an item")
}

fn after(mut turn: Turn, steps: &[Step]) -> Turn {
    steps.iter().for_each(|step| drop(turn.take(step).expect("an item")));
    turn
}

const DELETE: Modification = Modification { condition: None, action: Action::Delete };

#[test]
fn a_delete_leaves_a_tombstone_where_no_item_was_found() {
    assert_eq!(after(turn_of(None), &[Step::Change(DELETE)]).to_write(), Some(None));
}

#[test]
fn expiry_counts_as_such_only_where_no_client_has_changed_the_item() {
    let only_expires = |steps: &[Step]| after(turn_of(Some(item(1))), steps).only_expires();
    let (expire, failing) = (Step::Expire(DELETE), Step::Change(put(2, true)));
    assert!(only_expires(&[failing, expire.clone()]));
    assert!(!only_expires(&[Step::Change(put(2, false)), expire.clone()]));
    assert!(!only_expires(&[expire, Step::Change(DELETE)]));
}

#[test]
fn a_conditional_put_keeps_the_time_to_live_and_a_plain_one_ends_it() {
    let condition = Condition::parse(ExpressionKind::Condition, "attribute_exists(n)", &mut Placeholders::none());
    let if_there = Modification { condition: Some(condition.expect("a condition")), action: Action::Put(item(2)) };
    let expiry = |at_ms, step: Step| after(turn_of(Some(item(7))).hidden_from(Some(at_ms)), &[step]).expires_at_ms();
    assert_eq!(expiry(500, Step::Change(if_there.clone())), Some(500));
    assert_eq!(expiry(500, Step::ChangeWithTtl { modification: if_there.clone(), ttl_ms: 90 }), Some(NOW_MS + 90));
    assert_eq!(expiry(500, Step::ChangeWithTtl { modification: put(2, true), ttl_ms: 90 }), Some(500), "it fails");
    assert_eq!(expiry(500, Step::Change(put(2, false))), None);
    assert_eq!(expiry(500, Step::Change(DELETE)), None);
    assert_eq!(expiry(8_000, Step::Change(if_there)), None, "that instant follows from n = 7");
}
