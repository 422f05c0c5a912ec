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

#[cfg(test)]
#[path = "turn_tests.rs"]
mod tests;
