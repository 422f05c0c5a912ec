//! Runs work that waits for a disk or takes long, so that it blocks no actor.

/// Where blocking work runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Blocking {
    /// On threads that are there for it.
    Threads,
    /// On the thread of the actor that asks, at once: a simulation has no other.
    AtOnce,
}

// The name that released versions have.
#[doc(hidden)]
pub use Blocking as Aside;

impl Blocking {
    /// What `work` returns; `None`: it has panicked.
    pub(super) async fn run<T: Send + 'static>(self, work: impl FnOnce() -> T + Send + 'static) -> Option<T> {
        match self {
            Self::Threads => tokio::task::spawn_blocking(work).await.ok(),
            Self::AtOnce => Some(work()),
        }
    }
}
