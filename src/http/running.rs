//! The permits of a request that the actors are working on. A handler is dropped when its client
//! disconnects, but the actors go on, so the permits must outlive it.

use std::time::Duration;

use slipring_memory::{Grant, Memory, Pass, Permit};

pub(super) struct Running {
    pass: Option<Pass>,
    values: Option<Permit>,
    timeout: Duration,
}

impl Running {
    /// Leaves the permit for the reply in the grant.
    pub(super) fn take_from(grant: &mut Grant, memory: &Memory) -> Self {
        Self { pass: grant.pass.take(), values: grant.values.take(), timeout: memory.request_timeout }
    }

    /// Holds the permits while the request does its work.
    pub(super) async fn during<T>(mut self, work: impl Future<Output = T>) -> T {
        let outcome = work.await;
        self.values = None;
        if let Some(pass) = self.pass.take() {
            pass.end();
        }
        outcome
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        if let Some(pass) = self.pass.take() {
            outlive(pass.abandon());
        }
        if let Some(permit) = self.values.take() {
            let timeout = self.timeout;
            outlive(async move {
                tokio::time::sleep(timeout).await;
                drop(permit);
            });
        }
    }
}

/// There is no runtime any more while the node shuts down.
fn outlive(holder: impl Future<Output = ()> + Send + 'static) {
    if let Ok(runtime) = tokio::runtime::Handle::try_current() {
        runtime.spawn(holder);
    }
}
