//! Steps of one item, taken one after the other: what each comes to, and what is to be stored after
//! the last.
//!
//! ```text
//!   stored bytes ──▶ Turn ── take(step) ──▶ Done | ConditionFailed | Refused
//!                     │                     | InTransaction | TooLate | Waits
//!                     └── to_write ──▶ the bytes to store, if any step has changed them
//! ```

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::codec::CodecError;
use super::expiry::follows_from_an_attribute;
use super::index_key_rules::IndexKeyRules;
use super::modification::{Action, Modification, Refused};
use super::transaction::{Decision, Intent, TransactionId};
use super::value::Item;

/// What is done to an item when it is its turn.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Step {
    /// It changes.
    Change(Modification),
    /// It gets ready to change: what a transaction will make of it is stored beside it. It stays as
    /// it is until that is decided.
    Prepare {
        /// For which transaction.
        transaction: TransactionId,
        /// From this instant on (ms since the Unix epoch) a request that it blocks may abort it.
        /// Later than that nothing is prepared.
        deadline_ms: u64,
        /// The change.
        modification: Modification,
    },
    /// A transaction is decided: an item that was prepared for it becomes what that says.
    Settle {
        /// Which transaction.
        transaction: TransactionId,
        /// What became of it.
        decision: Decision,
    },
    /// It changes, and gets a new time to live.
    ChangeWithTtl {
        /// The change.
        modification: Modification,
        /// The item is hidden so many milliseconds after the change.
        ttl_ms: u64,
    },
    /// Expiry deletes it. Unlike a client's delete, this one does not supersede a write that
    /// bypasses the sequencer at the same time.
    Expire(Modification),
}

/// What a step comes to. Whatever it is, it counts only once what the turn has to write is written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StepOutcome {
    /// The step is taken.
    Done {
        /// The encoded item before; `None`: there was none.
        old: Option<Bytes>,
        /// The encoded item after it, or once the transaction is committed; `None`: there is none.
        new: Option<Bytes>,
    },
    /// The item is not as the condition says.
    ConditionFailed {
        /// The encoded item as it is.
        present: Option<Bytes>,
    },
    /// The change cannot be made of the item.
    Refused(Refused),
    /// An older transaction has prepared the item.
    InTransaction,
    /// It is too late to prepare for this transaction.
    TooLate,
    /// A transaction has prepared the item: the step can be taken once that is decided.
    Waits,
}

/// What is stored under a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Held {
    /// An item, encoded, or none.
    Item(Option<Bytes>),
    /// One that a transaction has prepared.
    Intent(Intent),
}

impl Held {
    /// What these bytes are.
    ///
    /// # Errors
    ///
    /// [`CodecError`] for a damaged intent. Items are not looked into.
    pub fn of(stored: Option<Bytes>) -> Result<Self, CodecError> {
        match stored {
            Some(bytes) if Intent::is_one(&bytes) => Intent::from_bytes(&bytes).map(Self::Intent),
            item => Ok(Self::Item(item)),
        }
    }

    fn to_bytes(&self) -> Option<Bytes> {
        match self {
            Self::Item(item) => item.clone(),
            Self::Intent(intent) => Some(intent.to_bytes()),
        }
    }
}

/// One item while steps are taken.
#[derive(Clone, Debug)]
pub struct Turn {
    held: Held,
    /// The item of `held`, decoded.
    item: Option<Item>,
    /// The key attributes.
    key: Item,
    index_keys: IndexKeyRules,
    now_ms: u64,
    /// The end of the item's own time to live, in ms since the Unix epoch.
    expires_at_ms: Option<u64>,
    changed: Changed,
}

/// What has changed the item in this turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Changed {
    No,
    OnlyByExpiry,
    Yes,
}

impl Turn {
    /// Of an item as it is stored. `key` holds the key attributes, `now_ms` is the wall clock.
    ///
    /// # Errors
    ///
    /// [`CodecError`]: it is damaged.
    pub fn new(stored: Option<Bytes>, key: Item, now_ms: u64) -> Result<Self, CodecError> {
        let held = Held::of(stored)?;
        let item = match &held {
            Held::Item(item) => item.as_deref().map(Item::from_bytes).transpose()?,
            Held::Intent(_) => None,
        };
        Ok(Self {
            held,
            item,
            key,
            index_keys: IndexKeyRules::default(),
            now_ms,
            expires_at_ms: None,
            changed: Changed::No,
        })
    }

    /// From now on the turn refuses steps that break these rules.
    pub fn enforce(&mut self, index_keys: IndexKeyRules) {
        self.index_keys = index_keys;
    }

    /// The same turn, of an item that is stored as hidden from this instant on.
    ///
    /// Updates and conditional puts keep a time to live that the item was given with a put. An
    /// instant that follows from a TTL attribute is not kept, because the attribute may change.
    #[must_use]
    pub fn hidden_from(self, at_ms: Option<u64>) -> Self {
        let is_own = |at_ms: &u64| self.item.as_ref().is_some_and(|item| !follows_from_an_attribute(item, *at_ms));
        Self { expires_at_ms: at_ms.filter(is_own), ..self }
    }

    /// The intent that is in the way, if there is one.
    #[must_use]
    pub fn intent(&self) -> Option<&Intent> {
        match &self.held {
            Held::Intent(intent) => Some(intent),
            Held::Item(_) => None,
        }
    }

    /// Whether this step cannot be decided before the transaction is that has prepared the item.
    #[must_use]
    pub fn is_in_the_way_of(&self, step: &Step) -> bool {
        let Held::Intent(intent) = &self.held else { return false };
        match step {
            Step::Change(_) | Step::ChangeWithTtl { .. } | Step::Expire(_) => true,
            Step::Prepare { transaction, .. } => *transaction != intent.transaction,
            Step::Settle { .. } => false,
        }
    }

    /// The transaction that has prepared the item is decided.
    ///
    /// # Errors
    ///
    /// [`CodecError`]: what it makes of the item is damaged.
    pub fn settle(&mut self, decision: Decision) -> Result<(), CodecError> {
        if let Held::Intent(intent) = &self.held {
            let settled = intent.clone().settled(decision);
            self.item = settled.as_deref().map(Item::from_bytes).transpose()?;
            self.held = Held::Item(settled);
            self.changed = Changed::Yes;
        }
        Ok(())
    }

    /// Takes a step.
    ///
    /// # Errors
    ///
    /// [`CodecError`]: what is stored is damaged.
    pub fn take(&mut self, step: &Step) -> Result<StepOutcome, CodecError> {
        Ok(match step {
            Step::Change(modification) => self.change(modification),
            Step::ChangeWithTtl { modification, ttl_ms } => {
                let outcome = self.change(modification);
                if matches!(outcome, StepOutcome::Done { new: Some(_), .. }) {
                    self.expires_at_ms = Some(self.now_ms.saturating_add(*ttl_ms));
                }
                outcome
            }
            Step::Expire(modification) => {
                let was_changed = self.is_changed();
                let outcome = self.change(modification);
                if !was_changed && self.is_changed() && self.item.is_none() {
                    self.changed = Changed::OnlyByExpiry;
                }
                outcome
            }
            Step::Prepare { transaction, deadline_ms, modification } => {
                self.prepare(*transaction, *deadline_ms, modification)
            }
            Step::Settle { transaction, decision } => {
                if self.intent().is_some_and(|intent| intent.transaction == *transaction) {
                    self.settle(*decision)?;
                }
                StepOutcome::Done { old: None, new: None }
            }
        })
    }

    fn change(&mut self, modification: &Modification) -> StepOutcome {
        let Held::Item(present) = &self.held else { return StepOutcome::Waits };
        let old = present.clone();
        match modification.decide_under(&self.index_keys, self.item.as_ref(), &self.key) {
            Ok(next) => {
                let new = next.as_ref().map(Item::to_bytes);
                // A delete leaves a tombstone even where the read found no item. The read may have
                // seen a delete that failed and that the next read will not see.
                if old.is_some() || new.is_some() || modification.action == Action::Delete {
                    self.changed = Changed::Yes;
                }
                let is_plain_put = modification.condition.is_none() && matches!(modification.action, Action::Put(_));
                if is_plain_put || new.is_none() {
                    self.expires_at_ms = None;
                }
                self.item = next;
                self.held = Held::Item(new.clone());
                StepOutcome::Done { old, new }
            }
            Err(Refused::ConditionFailed) => StepOutcome::ConditionFailed { present: old },
            Err(refused) => StepOutcome::Refused(refused),
        }
    }

    fn prepare(&mut self, transaction: TransactionId, deadline_ms: u64, modification: &Modification) -> StepOutcome {
        let before = match &self.held {
            Held::Item(present) => present.clone(),
            Held::Intent(intent) if intent.transaction == transaction => {
                return StepOutcome::Done { old: intent.before.clone(), new: intent.after.clone() };
            }
            // The older one waits for the younger one, and never the other way round. So there is
            // no circle, and the oldest of all gets through.
            Held::Intent(intent) if transaction < intent.transaction && self.now_ms < deadline_ms => {
                return StepOutcome::Waits;
            }
            Held::Intent(_) => return StepOutcome::InTransaction,
        };
        if self.now_ms >= deadline_ms {
            return StepOutcome::TooLate;
        }
        match modification.decide_under(&self.index_keys, self.item.as_ref(), &self.key) {
            Ok(next) => {
                let after = next.as_ref().map(Item::to_bytes);
                self.held =
                    Held::Intent(Intent { transaction, deadline_ms, before: before.clone(), after: after.clone() });
                // A hidden intent would lose what its transaction commits.
                self.expires_at_ms = None;
                self.changed = Changed::Yes;
                StepOutcome::Done { old: before, new: after }
            }
            Err(Refused::ConditionFailed) => StepOutcome::ConditionFailed { present: before },
            Err(refused) => StepOutcome::Refused(refused),
        }
    }

    /// What is to be stored, if a step has changed it; `Some(None)`: the item is deleted.
    #[must_use]
    pub fn to_write(&self) -> Option<Option<Bytes>> {
        self.is_changed().then(|| self.held.to_bytes())
    }

    /// Whether there is anything to write so far.
    #[must_use]
    pub fn is_changed(&self) -> bool {
        self.changed != Changed::No
    }

    /// Whether all that is to be written is the delete of an item that has expired.
    #[must_use]
    pub fn only_expires(&self) -> bool {
        self.changed == Changed::OnlyByExpiry
    }

    /// The end of the item's own time to live, in ms since the Unix epoch.
    #[must_use]
    pub fn expires_at_ms(&self) -> Option<u64> {
        self.expires_at_ms
    }
}

/// A turn against a model: whatever steps come, an item changes only by what is not in a
/// transaction, or by what one decided.
#[cfg(test)]
mod tests {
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
        let prepare =
            |id| Step::Prepare { transaction: TransactionId(id), deadline_ms: 99, modification: put(1, true) };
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
        let expiry =
            |at_ms, step: Step| after(turn_of(Some(item(7))).hidden_from(Some(at_ms)), &[step]).expires_at_ms();
        assert_eq!(expiry(500, Step::Change(if_there.clone())), Some(500));
        assert_eq!(expiry(500, Step::ChangeWithTtl { modification: if_there.clone(), ttl_ms: 90 }), Some(NOW_MS + 90));
        assert_eq!(expiry(500, Step::ChangeWithTtl { modification: put(2, true), ttl_ms: 90 }), Some(500), "it fails");
        assert_eq!(expiry(500, Step::Change(put(2, false))), None);
        assert_eq!(expiry(500, Step::Change(DELETE)), None);
        assert_eq!(expiry(8_000, Step::Change(if_there)), None, "that instant follows from n = 7");
    }
}
