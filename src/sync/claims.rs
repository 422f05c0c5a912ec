//! Lets one piece of work at a time write a key. So a value that was read earlier never overwrites
//! one that was read later.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use tokio::sync::Notify;

use super::items::Digest;

/// The keys of one table that are being written.
#[derive(Default)]
pub(super) struct Claims {
    claimed: RefCell<BTreeSet<Digest>>,
    /// For each watch, the keys that have been refreshed since it began.
    refreshed: RefCell<BTreeMap<u64, BTreeSet<Digest>>>,
    released: Notify,
}

/// The right to write some keys, until it is dropped.
pub(super) struct Claim<'a> {
    claims: &'a Claims,
    keys: Vec<Digest>,
}

/// Notes the keys that are refreshed while a page of a scan is on its way.
pub(super) struct Watch<'a> {
    claims: &'a Claims,
    number: u64,
}

impl Claims {
    /// Waits until all the keys are free. It never holds only some, so claims cannot deadlock.
    pub(super) async fn claim(&self, keys: Vec<Digest>) -> Claim<'_> {
        while keys.iter().any(|key| self.claimed.borrow().contains(key)) {
            self.released.notified().await;
        }
        self.claimed.borrow_mut().extend(&keys);
        Claim { claims: self, keys }
    }

    pub(super) fn is_idle(&self) -> bool {
        self.claimed.borrow().is_empty()
    }

    pub(super) fn watch(&self) -> Watch<'_> {
        let mut watches = self.refreshed.borrow_mut();
        let number = watches.last_key_value().map_or(0, |(last, _)| last + 1);
        watches.insert(number, BTreeSet::new());
        Watch { claims: self, number }
    }
}

impl Claim<'_> {
    /// Ends the claim of a refresh, and tells the watches.
    pub(super) fn refreshed(self) {
        for refreshed in self.claims.refreshed.borrow_mut().values_mut() {
            refreshed.extend(&self.keys);
        }
    }
}

impl Drop for Claim<'_> {
    fn drop(&mut self) {
        let mut claimed = self.claims.claimed.borrow_mut();
        for key in &self.keys {
            claimed.remove(key);
        }
        self.claims.released.notify_waiters();
    }
}

impl Watch<'_> {
    pub(super) fn has_seen(&self, key: Digest) -> bool {
        self.claims.refreshed.borrow().get(&self.number).is_some_and(|refreshed| refreshed.contains(&key))
    }
}

impl Drop for Watch<'_> {
    fn drop(&mut self) {
        self.claims.refreshed.borrow_mut().remove(&self.number);
    }
}
