//! Applies a batch of serialized steps to one item. A read-modify-write yields the outcome of each
//! step, and the value to store after the last one.
//!
//! ```text
//!   stored bytes ──▶ ReadModifyWrite ── take(step) ──▶ Done | ConditionFailed | Refused
//!                     │                                | InTransaction | TooLate | Waits
//!                     └── to_write ──▶ the bytes to store, if any step has changed them
//! ```

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::codec::CodecError;
use super::expiry::is_stamp;
use super::index_key_rules::IndexKeyRules;
use super::modification::{Action, Modification, Refused};
use super::stream::{ChangeKind, ItemChange, StreamView};
use super::transaction::{Decision, Intent, TransactionId};
use super::value::Item;
use super::vector::VectorError;

/// A read-modify-write takes no more steps once its changes for a stream have this many bytes,
/// because they must fit into one entry of the log.
const CHANGES_BYTES: usize = 64 << 10;

/// A read-modify-write also ends once the replies to its steps hold this many bytes of items.
const OUTCOMES_BYTES: usize = 4 << 20;

/// One operation that the sequencer applies to an item.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Step {
    /// Changes the item.
    Change(Modification),
    /// Prepares the item for a transaction, by storing the new value beside the current one. The
    /// item keeps its current value until the transaction is decided.
    Prepare {
        /// The transaction that prepares the item.
        transaction: TransactionId,
        /// The transaction's deadline, in ms since the Unix epoch. From then on the item is not
        /// prepared, and a blocked request may abort the transaction.
        deadline_ms: u64,
        /// The change that takes effect if the transaction commits.
        modification: Modification,
    },
    /// Resolves the item's intent, if it belongs to this decided transaction.
    Settle {
        /// The transaction that was decided.
        transaction: TransactionId,
        /// Whether the transaction was committed or aborted.
        decision: Decision,
    },
    /// Changes the item and gives it a new time to live.
    ChangeWithTtl {
        /// The change to apply.
        modification: Modification,
        /// The time from the change until the item is hidden, in ms.
        ttl_ms: u64,
    },
    /// Deletes an expired item. Unlike a client's delete, this one does not supersede a concurrent
    /// write that bypasses the sequencer.
    Expire(Modification),
}

impl Step {
    /// The `ttl_ms` of an item that never expires.
    pub const ENDLESS_TTL_MS: u64 = u64::MAX;

    /// Returns the change that the step makes or prepares.
    fn modification(&self) -> Option<&Modification> {
        match self {
            Self::Change(modification)
            | Self::ChangeWithTtl { modification, .. }
            | Self::Prepare { modification, .. }
            | Self::Expire(modification) => Some(modification),
            Self::Settle { .. } => None,
        }
    }

    /// Whether the step is an update. No other step needs the key attributes of its
    /// [`ReadModifyWrite`].
    #[doc(hidden)]
    pub fn may_create_item_from_key(&self) -> bool {
        self.modification().is_some_and(|modification| matches!(modification.action, Action::Update(_)))
    }
}

/// The outcome of a step. No outcome is final until the result of the read-modify-write has been
/// written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StepOutcome {
    /// The step was applied.
    Done {
        /// The encoded item before the step, or `None` if it did not exist.
        old: Option<Bytes>,
        /// The encoded item after the step, or after the commit for a prepare. `None` if no item
        /// remains.
        new: Option<Bytes>,
    },
    /// The item does not meet the condition.
    ConditionFailed {
        /// The current item, encoded.
        present: Option<Bytes>,
    },
    /// The change cannot be applied to the item.
    Refused(Refused),
    /// Another transaction has prepared the item, and this one may not wait for it.
    InTransaction,
    /// The transaction's deadline has passed.
    TooLate,
    /// A transaction has prepared the item. The step can be retried once that transaction is
    /// decided.
    Waits,
}

/// The value that is stored under a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Held {
    /// An encoded item, or `None` if there is no item.
    Item(Option<Bytes>),
    /// An item that a transaction has prepared.
    Intent(Intent),
}

impl Held {
    /// Classifies stored bytes as an item or an intent.
    ///
    /// # Errors
    ///
    /// [`CodecError`] for a damaged intent. Items are not decoded.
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

/// The state of one item while a batch of steps is applied to it.
#[derive(Clone, Debug)]
pub struct ReadModifyWrite {
    held: Held,
    outcomes_bytes: usize,
    /// The key attributes.
    key: Item,
    index_keys: IndexKeyRules,
    now_ms: u64,
    /// The end of the item's own time to live, in ms since the Unix epoch.
    expires_at_ms: Option<u64>,
    changed: Changed,
    /// The view of the table's stream, if it has one.
    view: Option<StreamView>,
    changes: Vec<ItemChange>,
}

/// What has changed the item in this read-modify-write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Changed {
    No,
    OnlyByExpiry,
    Yes,
}

impl ReadModifyWrite {
    /// Starts a turn on the stored bytes of an item. `key` holds the key attributes, and `now_ms`
    /// is the wall clock.
    ///
    /// # Errors
    ///
    /// [`CodecError`] if the stored value is damaged.
    pub fn new(stored: Option<Bytes>, key: Item, now_ms: u64) -> Result<Self, CodecError> {
        let held = Held::of(stored)?;
        if let Held::Item(Some(item)) = &held {
            Item::size_of_encoded(item)?;
        }
        Ok(Self {
            held,
            outcomes_bytes: 0,
            key,
            index_keys: IndexKeyRules::default(),
            now_ms,
            expires_at_ms: None,
            changed: Changed::No,
            view: None,
            changes: Vec::new(),
        })
    }

    /// From now on the read-modify-write refuses steps that break these rules.
    pub fn enforce(&mut self, index_keys: IndexKeyRules) {
        self.index_keys = index_keys;
    }

    /// From now on the read-modify-write notes each change for a stream. `expired` is the stored
    /// item if its time to live has ended. The read-modify-write then begins by deleting it.
    #[doc(hidden)]
    pub fn capture(&mut self, view: StreamView, expired: Option<&Bytes>) {
        self.view = Some(view);
        if expired.is_some() {
            self.note(expired, None);
            self.mark_as_expiry(0);
            self.changed = Changed::OnlyByExpiry;
        }
    }

    fn note(&mut self, old: Option<&Bytes>, new: Option<&Bytes>) {
        self.changes.extend(self.view.and_then(|view| ItemChange::between(old, new, view)));
    }

    fn mark_as_expiry(&mut self, from: usize) {
        let removals = self.changes[from..].iter_mut().filter(|change| change.kind == ChangeKind::Remove);
        removals.for_each(|removal| removal.kind = ChangeKind::Expire);
    }

    /// Returns the changes for the table's stream, in order.
    #[doc(hidden)]
    pub fn changes(&self) -> &[ItemChange] {
        &self.changes
    }

    /// Whether further steps must be left to the next read-modify-write.
    #[doc(hidden)]
    pub fn is_full(&self) -> bool {
        self.outcomes_bytes >= OUTCOMES_BYTES
            || self.changes.iter().map(ItemChange::bytes).sum::<usize>() >= CHANGES_BYTES
    }

    /// Records that the stored item is hidden from `at_ms` on.
    ///
    /// Updates and conditional puts keep a time to live that a put gave the item. A time that comes
    /// from a TTL attribute is not kept, because the attribute may change.
    #[must_use]
    pub fn hidden_from(self, at_ms: Option<u64>) -> Self {
        let is_own = |at_ms: &u64| matches!(&self.held, Held::Item(Some(item)) if !is_stamp(item, *at_ms));
        Self { expires_at_ms: at_ms.filter(is_own), ..self }
    }

    /// Returns the item's intent, if a transaction has prepared it.
    #[must_use]
    pub fn intent(&self) -> Option<&Intent> {
        match &self.held {
            Held::Intent(intent) => Some(intent),
            Held::Item(_) => None,
        }
    }

    /// Returns whether the item's intent blocks `step` until its transaction is decided.
    #[must_use]
    pub fn is_in_the_way_of(&self, step: &Step) -> bool {
        let Held::Intent(intent) = &self.held else { return false };
        match step {
            Step::Change(_) | Step::ChangeWithTtl { .. } | Step::Expire(_) => true,
            Step::Prepare { transaction, .. } => *transaction != intent.transaction,
            Step::Settle { .. } => false,
        }
    }

    /// Resolves the item's intent, if it has one, with the decision of its transaction.
    ///
    /// # Errors
    ///
    /// [`CodecError`] if the resulting item is damaged.
    pub fn settle(&mut self, decision: Decision) -> Result<(), CodecError> {
        if let Held::Intent(intent) = &self.held {
            let (before, settled) = (intent.before.clone(), intent.clone().settled(decision));
            if let Some(item) = &settled {
                Item::size_of_encoded(item)?;
            }
            self.note(before.as_ref(), settled.as_ref());
            self.held = Held::Item(settled);
            self.changed = Changed::Yes;
        }
        Ok(())
    }

    /// Checks the vectors that a step would write. It must precede [`take`](Self::take).
    #[doc(hidden)]
    pub fn check_vectors(&self, step: &Step) -> Result<(), VectorError> {
        let modification = match step {
            Step::Change(modification)
            | Step::ChangeWithTtl { modification, .. }
            | Step::Prepare { modification, .. } => modification,
            Step::Settle { .. } | Step::Expire(_) => return Ok(()),
        };
        match &modification.action {
            Action::Put(item) => self.index_keys.check_vectors(None, item),
            Action::Update(update) if update.paths().any(|path| self.index_keys.is_vector(path.root())) => {
                // An item with an intent takes no new change, so the step is checked again later.
                let Held::Item(old) = &self.held else { return Ok(()) };
                let new = modification.decide_encoded(&IndexKeyRules::default(), old.as_ref(), &self.key);
                let vectors = |item: &Bytes| self.index_keys.vectors_of(item).ok();
                let Some(new) = new.ok().and_then(Result::ok).flatten().as_ref().and_then(vectors) else {
                    return Ok(());
                };
                self.index_keys.check_vectors(old.as_ref().and_then(vectors).as_ref(), &new)
            }
            Action::Update(_) | Action::Delete | Action::Keep => Ok(()),
        }
    }

    /// Applies a step.
    ///
    /// # Errors
    ///
    /// [`CodecError`] if the stored value is damaged.
    pub fn take(&mut self, step: &Step) -> Result<StepOutcome, CodecError> {
        Ok(match step {
            Step::Change(modification) => self.change(modification)?,
            Step::ChangeWithTtl { modification, ttl_ms } => {
                let outcome = self.change(modification)?;
                if matches!(outcome, StepOutcome::Done { new: Some(_), .. }) {
                    let ends = *ttl_ms != Step::ENDLESS_TTL_MS;
                    self.expires_at_ms = ends.then(|| self.now_ms.saturating_add(*ttl_ms));
                }
                outcome
            }
            Step::Expire(modification) => {
                let (was_changed, noted) = (self.is_changed(), self.changes.len());
                let outcome = self.change(modification)?;
                self.mark_as_expiry(noted);
                if !was_changed && self.is_changed() && self.held == Held::Item(None) {
                    self.changed = Changed::OnlyByExpiry;
                }
                outcome
            }
            Step::Prepare { transaction, deadline_ms, modification } => {
                self.prepare(*transaction, *deadline_ms, modification)?
            }
            Step::Settle { transaction, decision } => {
                if self.intent().is_some_and(|intent| intent.transaction == *transaction) {
                    self.settle(*decision)?;
                }
                StepOutcome::Done { old: None, new: None }
            }
        })
    }

    fn change(&mut self, modification: &Modification) -> Result<StepOutcome, CodecError> {
        let Held::Item(present) = &self.held else { return Ok(StepOutcome::Waits) };
        let old = present.clone();
        self.outcomes_bytes += old.as_ref().map_or(0, Bytes::len);
        Ok(match modification.decide_encoded(&self.index_keys, old.as_ref(), &self.key)? {
            Ok(new) => {
                // A delete leaves a tombstone even where the read found no item. The read may have
                // seen a delete that failed and that the next read will not see.
                if old.is_some() || new.is_some() || modification.action == Action::Delete {
                    self.changed = Changed::Yes;
                }
                let is_plain_put = modification.condition.is_none() && matches!(modification.action, Action::Put(_));
                if is_plain_put || new.is_none() {
                    self.expires_at_ms = None;
                }
                self.note(old.as_ref(), new.as_ref());
                self.held = Held::Item(new.clone());
                StepOutcome::Done { old, new }
            }
            Err(Refused::ConditionFailed) => StepOutcome::ConditionFailed { present: old },
            Err(refused) => StepOutcome::Refused(refused),
        })
    }

    fn prepare(
        &mut self,
        transaction: TransactionId,
        deadline_ms: u64,
        modification: &Modification,
    ) -> Result<StepOutcome, CodecError> {
        let before = match &self.held {
            Held::Item(present) => present.clone(),
            Held::Intent(intent) if intent.transaction == transaction => {
                return Ok(StepOutcome::Done { old: intent.before.clone(), new: intent.after.clone() });
            }
            // An older transaction waits for a younger one, never the reverse (wait-die). So there
            // is no deadlock, and the oldest transaction always makes progress.
            Held::Intent(intent) if transaction < intent.transaction && self.now_ms < deadline_ms => {
                return Ok(StepOutcome::Waits);
            }
            Held::Intent(_) => return Ok(StepOutcome::InTransaction),
        };
        if self.now_ms >= deadline_ms {
            return Ok(StepOutcome::TooLate);
        }
        Ok(match modification.decide_encoded(&self.index_keys, before.as_ref(), &self.key)? {
            Ok(after) => {
                self.held =
                    Held::Intent(Intent { transaction, deadline_ms, before: before.clone(), after: after.clone() });
                // Clear the time to live, because hiding the intent would lose the value that its
                // transaction commits.
                self.expires_at_ms = None;
                self.changed = Changed::Yes;
                StepOutcome::Done { old: before, new: after }
            }
            Err(Refused::ConditionFailed) => StepOutcome::ConditionFailed { present: before },
            Err(refused) => StepOutcome::Refused(refused),
        })
    }

    /// Returns the value to store, if a step has changed it. `Some(None)` means that the item is
    /// deleted.
    #[must_use]
    pub fn to_write(&self) -> Option<Option<Bytes>> {
        self.is_changed().then(|| self.held.to_bytes())
    }

    /// Whether there is anything to write so far.
    #[must_use]
    pub fn is_changed(&self) -> bool {
        self.changed != Changed::No
    }

    /// Returns whether the only change is the deletion of an expired item.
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

/// Tests turns against a model, in which an item changes only by a plain change or by a committed
/// transaction.
#[cfg(test)]
mod tests {
    use std::assert_matches;

    use bytes::Bytes;
    use proptest::prelude::*;

    use super::{Held, ReadModifyWrite, Step, StepOutcome};
    use crate::expression::{Condition, ExpressionKind, Placeholders};
    use crate::{Action, AttributeValue, Decision, Item, Modification, TransactionId};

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

    /// A reference model of a read-modify-write, with a current value and at most one prepared
    /// value.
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

        /// Applies the step, and returns whether it succeeded.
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
        fn a_read_modify_write_agrees_with_the_model(rmws in proptest::collection::vec(proptest::collection::vec(step(), 0..6), 1..6)) {
            let key = Item::from_iter([("key", AttributeValue::S("k".to_owned()))]);
            let (mut stored, mut model) = (None, Model::default());
            for steps in rmws {
                let mut rmw = ReadModifyWrite::new(stored.clone(), key.clone(), NOW_MS).expect("what a turn has stored");
                for step in steps {
                    let outcome = rmw.take(&step).expect("what a turn has stored");
                    let is_taken = model.take(&step);
                    prop_assert_eq!(matches!(outcome, StepOutcome::Done { .. }), is_taken, "{:?}: {:?}", step, outcome);
                }
                stored = rmw.to_write().unwrap_or(stored);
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
        let mut rmw = ReadModifyWrite::new(None, key, NOW_MS).expect("nothing");
        let prepare =
            |id| Step::Prepare { transaction: TransactionId(id), deadline_ms: 99, modification: put(1, true) };
        assert_matches!(rmw.take(&prepare(1)), Ok(StepOutcome::Done { old: None, new: Some(_) }));
        assert_eq!(rmw.take(&Step::Change(put(2, false))), Ok(StepOutcome::Waits));
        assert_eq!(rmw.take(&prepare(2)), Ok(StepOutcome::InTransaction));
        assert_eq!(rmw.take(&prepare(0)), Ok(StepOutcome::Waits), "the older one waits");
        assert!(rmw.is_in_the_way_of(&prepare(2)) && !rmw.is_in_the_way_of(&prepare(1)));
        rmw.settle(Decision::Committed).expect("an item");
        assert_eq!(rmw.to_write(), Some(Some(item(1).to_bytes())));
    }

    fn rmw_of(stored: Option<Item>) -> ReadModifyWrite {
        let key = Item::from_iter([("key", AttributeValue::S("k".to_owned()))]);
        ReadModifyWrite::new(stored.as_ref().map(Item::to_bytes), key, NOW_MS).expect("an item")
    }

    fn after(mut rmw: ReadModifyWrite, steps: &[Step]) -> ReadModifyWrite {
        steps.iter().for_each(|step| drop(rmw.take(step).expect("an item")));
        rmw
    }

    const DELETE: Modification = Modification { condition: None, action: Action::Delete };

    #[test]
    fn a_delete_leaves_a_tombstone_where_no_item_was_found() {
        assert_eq!(after(rmw_of(None), &[Step::Change(DELETE)]).to_write(), Some(None));
    }

    #[test]
    fn only_expires_is_false_if_a_client_has_changed_the_item() {
        let only_expires = |steps: &[Step]| after(rmw_of(Some(item(1))), steps).only_expires();
        let (expire, failing) = (Step::Expire(DELETE), Step::Change(put(2, true)));
        assert!(only_expires(&[failing, expire.clone()]));
        assert!(!only_expires(&[Step::Change(put(2, false)), expire.clone()]));
        assert!(!only_expires(&[expire, Step::Change(DELETE)]));
    }

    #[test]
    fn a_conditional_put_keeps_the_time_to_live_and_a_plain_one_ends_it() {
        let condition = Condition::parse(ExpressionKind::Condition, "attribute_exists(n)", &mut Placeholders::none());
        let if_there = Modification { condition: Some(condition.expect("a condition")), action: Action::Put(item(2)) };
        let expiry = |at_ms, step: Step| after(rmw_of(Some(item(7))).hidden_from(Some(at_ms)), &[step]).expires_at_ms();
        assert_eq!(expiry(500, Step::Change(if_there.clone())), Some(500));
        assert_eq!(expiry(500, Step::ChangeWithTtl { modification: if_there.clone(), ttl_ms: 90 }), Some(NOW_MS + 90));
        assert_eq!(expiry(500, Step::ChangeWithTtl { modification: put(2, true), ttl_ms: 90 }), Some(500), "it fails");
        assert_eq!(expiry(500, Step::Change(put(2, false))), None);
        assert_eq!(expiry(500, Step::Change(DELETE)), None);
        assert_eq!(expiry(8_000, Step::Change(if_there)), None, "that instant follows from n = 7");
    }
}
