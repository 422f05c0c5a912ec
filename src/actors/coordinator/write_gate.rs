//! Keeps the writes of clients from beginning for a moment, so that all members can keep one
//! instant.

use std::sync::atomic::{AtomicBool, Ordering};

use tokio::sync::Notify;

/// Each write passes it, whether this node coordinates it or a peer sends it. It is nearly always
/// open.
#[derive(Debug, Default)]
pub struct WriteGate {
    is_closed: AtomicBool,
    opened: Notify,
}

impl WriteGate {
    pub(crate) fn close(&self) {
        self.is_closed.store(true, Ordering::SeqCst);
    }

    pub(crate) fn open(&self) {
        self.is_closed.store(false, Ordering::SeqCst);
        self.opened.notify_waiters();
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.is_closed.load(Ordering::SeqCst)
    }

    /// Returns once it is open.
    pub(crate) async fn pass(&self) {
        while self.is_closed() {
            let opened = self.opened.notified();
            // It may have been opened before this write listened.
            if self.is_closed() {
                opened.await;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use futures_util::FutureExt as _;

    use super::WriteGate;

    #[tokio::test]
    async fn writes_wait_while_it_is_closed() {
        let gate = Arc::new(WriteGate::default());
        assert_eq!(gate.pass().now_or_never(), Some(()));
        gate.close();
        assert_eq!(gate.pass().now_or_never(), None);
        let waiting = Arc::clone(&gate);
        let waiting = tokio::spawn(async move { waiting.pass().await });
        tokio::task::yield_now().await;
        gate.open();
        waiting.await.unwrap();
    }
}
