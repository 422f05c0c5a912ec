//! Times the hedges of a read: it asks one more replica when the others are slower than usual.

use futures_util::{Stream, StreamExt};
use tokio::time::{Instant, timeout_at};

use super::coordination::Coordination;

/// What a waiting read does next.
pub(super) enum Next<T> {
    Record(T),
    AskAnother,
    GiveUp,
}

/// The timer of reads that ask the same replicas.
pub(super) struct Hedging<'a> {
    cx: &'a Coordination,
    hedge_at: Instant,
}

impl<'a> Hedging<'a> {
    /// Starts the timer. Each read adds to the budget for hedges.
    pub(super) fn begin(cx: &'a Coordination, reads: usize) -> Self {
        cx.hedges.borrow_mut().earn(reads);
        Self { cx, hedge_at: Instant::now() + cx.hedge_after() }
    }

    /// Waits for a reply, a hedge or the deadline. `hedgeable` reads have a replica left to ask.
    pub(super) async fn next<T>(&mut self, replies: &mut (impl Stream<Item = T> + Unpin), hedgeable: usize) -> Next<T> {
        let deadline = self.cx.deadline;
        loop {
            let until = if hedgeable == 0 { deadline } else { self.hedge_at.min(deadline) };
            if let Ok(reply) = timeout_at(until, replies.next()).await {
                return reply.map_or(Next::GiveUp, Next::Record);
            }
            if until == deadline {
                return Next::GiveUp;
            }
            self.hedge_at = Instant::now() + self.cx.hedge_after();
            if self.cx.may_hedge(hedgeable) {
                return Next::AskAnother;
            }
        }
    }
}
