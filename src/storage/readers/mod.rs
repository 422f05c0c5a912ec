//! Runs reads of the engine away from the actors, because any of them may wait for the disk.

pub(super) mod pool;
mod queue;

use std::time::Duration;

use tokio::sync::oneshot;

use super::Storage;

/// Which reads go first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Priority {
    /// A client is waiting for a single record.
    Request,
    /// A client is waiting for many records.
    Page,
    /// A page whose filter can keep a processor busy for long.
    CostlyPage,
    /// Repair, moves, backups, index builds, expiry and garbage collection.
    Background,
}

/// Reads from the engine, and returns the step that hands the result over. The two steps are
/// separate so that a simulation can let writes happen between them.
pub type ReadJob = Box<dyn FnOnce(&dyn Storage) -> Box<dyn FnOnce() + Send> + Send>;

/// Runs many reads at once.
pub trait Readers: Send + Sync {
    /// Queues a read, and returns at once. Reads finish in any order.
    fn submit(&self, priority: Priority, job: ReadJob);

    /// Returns how long the oldest running read of a request has taken so far, if that is known.
    fn longest_read(&self) -> Option<Duration> {
        None
    }
}

impl dyn Readers {
    /// Queues `read`, and passes its result to `deliver` on the reader's thread.
    pub fn read<T: Send + 'static>(
        &self,
        priority: Priority,
        read: impl FnOnce(&dyn Storage) -> T + Send + 'static,
        deliver: impl FnOnce(T) + Send + 'static,
    ) {
        let job: ReadJob = Box::new(move |storage| {
            let found = read(storage);
            Box::new(move || deliver(found))
        });
        self.submit(priority, job);
    }

    /// Waits for a background read. Returns `None` if the readers have stopped.
    pub async fn in_background<T: Send + 'static>(
        &self,
        read: impl FnOnce(&dyn Storage) -> T + Send + 'static,
    ) -> Option<T> {
        let (sender, found) = oneshot::channel();
        self.read(Priority::Background, read, move |found| drop(sender.send(found)));
        found.await.ok()
    }
}
