//! Knows which calls of a trigger are under way, so that it can stop without an overlap.

use std::cell::Cell;
use std::time::Duration;

use tokio::time::Instant;

#[derive(Default)]
pub(super) struct Calls {
    is_closed: Cell<bool>,
    under_way: Cell<usize>,
    /// When the latest call times out.
    deadline: Cell<Option<Instant>>,
}

/// A call counts as under way until this is dropped.
pub(super) struct Call<'a> {
    calls: &'a Calls,
    pub(super) deadline: Instant,
}

impl Calls {
    /// Returns `None` if the trigger is stopping.
    pub(super) fn begin(&self, timeout: Duration) -> Option<Call<'_>> {
        if self.is_closed.get() {
            return None;
        }
        let deadline = Instant::now() + timeout;
        self.deadline.set(Some(deadline));
        self.under_way.update(|calls| calls + 1);
        Some(Call { calls: self, deadline })
    }

    /// Lets no further call begin.
    pub(super) fn close(&self) {
        self.is_closed.set(true);
    }

    pub(super) fn is_closed(&self) -> bool {
        self.is_closed.get()
    }

    /// Returns how long the calls may still take, if any are under way.
    pub(super) fn time_left(&self) -> Option<Duration> {
        let deadline = self.deadline.get().filter(|_| self.under_way.get() > 0)?;
        Some(deadline.saturating_duration_since(Instant::now()))
    }
}

impl Drop for Call<'_> {
    fn drop(&mut self) {
        self.calls.under_way.update(|calls| calls - 1);
    }
}
