//! Spawns tasks without compiling tokio's code for a task, about 70 functions, for each of them.

use futures_util::FutureExt as _;
use tokio::task::JoinHandle;

/// Like [`actix::spawn`], for work that can afford one more allocation.
pub fn spawn_boxed<T: 'static>(task: impl Future<Output = T> + 'static) -> JoinHandle<T> {
    actix::spawn(task.boxed_local())
}
