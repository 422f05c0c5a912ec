//! The runtime of a simulation: one thread, and a clock that jumps ahead when all tasks wait.

use std::io;

use futures_util::future::LocalBoxFuture;
use tokio::task::LocalSet;

/// Runs a simulation to its end. It is boxed, so that the runtime is not compiled for each script.
pub(crate) fn in_virtual_time<T>(simulation: LocalBoxFuture<'_, T>) -> io::Result<T> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build()?;
    Ok(LocalSet::new().block_on(&runtime, simulation))
}
