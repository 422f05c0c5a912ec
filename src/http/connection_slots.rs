//! Decides which connections are served when there are more than `limits.connections`.
//!
//! A new connection takes the place of an idle one that has never made a valid request. Otherwise
//! it gets a *spare* slot, where probes are answered and other requests are told of the overload.
//! The oldest spare connection makes way for a new one, so a probe always gets through.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use tokio::sync::Notify;

const SPARES: usize = 32;

/// A connection has this long for its first request before it can be displaced.
const GRACE: Duration = Duration::from_secs(1);

/// An open connection, as its worker and the acceptor share it.
pub(super) struct Occupant {
    number: u64,
    pub(super) is_spare: bool,
    opened: Instant,
    /// Set during a request, and for good after a valid one.
    pub(super) is_in_use: AtomicBool,
    pub(super) displaced: Notify,
}

/// The open connections, in the order of their arrival.
#[derive(Default)]
pub(super) struct Slots {
    served: BTreeMap<u64, Arc<Occupant>>,
    spare: BTreeMap<u64, Arc<Occupant>>,
    last_number: u64,
}

impl Slots {
    pub(super) fn enter(&mut self, max: usize, now: Instant) -> Arc<Occupant> {
        if self.served.len() >= max {
            let is_idle =
                |other: &&Arc<Occupant>| !other.is_in_use.load(Ordering::Relaxed) && now - other.opened >= GRACE;
            let oldest_spare = self.spare.values().next().filter(|_| self.spare.len() >= SPARES);
            if let Some(other) = self.served.values().find(is_idle).or(oldest_spare).cloned() {
                self.leave(&other);
                other.displaced.notify_one();
            }
        }
        self.last_number += 1;
        let occupant = Arc::new(Occupant {
            number: self.last_number,
            is_spare: self.served.len() >= max,
            opened: now,
            is_in_use: AtomicBool::new(false),
            displaced: Notify::new(),
        });
        let slots = if occupant.is_spare { &mut self.spare } else { &mut self.served };
        slots.insert(occupant.number, Arc::clone(&occupant));
        occupant
    }

    pub(super) fn leave(&mut self, occupant: &Occupant) {
        self.served.remove(&occupant.number);
        self.spare.remove(&occupant.number);
    }

    pub(super) fn len(&self) -> usize {
        self.served.len() + self.spare.len()
    }
}

tokio::task_local! {
    /// The connection that the current task serves.
    pub(super) static OCCUPANT: Arc<Occupant>;
}

/// Closes the connection of the current request without a reply, which also drops its handler.
pub(super) async fn hang_up<T>() -> T {
    OCCUPANT.with(|occupant| occupant.displaced.notify_one());
    std::future::pending().await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_connection_without_a_valid_request_is_displaced() {
        let mut slots = Slots::default();
        let start = Instant::now();
        let client = slots.enter(2, start);
        client.is_in_use.store(true, Ordering::Relaxed);
        let idle = slots.enter(2, start);
        assert!(slots.enter(2, start).is_spare);
        assert!(!slots.enter(2, start + GRACE).is_spare);
        assert!(slots.served.contains_key(&client.number) && !slots.served.contains_key(&idle.number));
    }
}
