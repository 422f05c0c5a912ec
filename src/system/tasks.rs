//! Tasks on the current thread.

use std::pin::Pin;

use tokio::task::JoinHandle;

/// Runs `work` as a task of this thread.
///
/// It boxes the future, because tokio's task is compiled anew for each type of future. Where the
/// allocation counts, as for puts and gets, use `actix::spawn`.
pub fn spawn<T: 'static>(work: impl Future<Output = T> + 'static) -> JoinHandle<T> {
    tokio::task::spawn_local(Box::pin(work) as Pin<Box<dyn Future<Output = T>>>)
}
