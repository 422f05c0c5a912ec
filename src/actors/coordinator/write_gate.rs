//! Briefly holds back new client writes, so that all members can snapshot the same instant.

use std::sync::atomic::{AtomicBool, Ordering};

use tokio::sync::Notify;

/// Every write passes this gate, whether this node coordinates it or a peer sends it. The gate is
/// nearly always open.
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

    /// Waits until the gate is open.
    pub(crate) async fn pass(&self) {
        while self.is_closed() {
            let opened = self.opened.notified();
            // The gate may have opened before `notified` was called.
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
