//! Where work is done that waits for disks or takes long, so that it holds up no actor.

use std::any::Any;

/// A place for such work.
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
            Self::Threads => {
                // With one type for all work, tokio's task is compiled once.
                let work: Box<dyn FnOnce() -> Box<dyn Any + Send> + Send> = Box::new(|| Box::new(work()));
                tokio::task::spawn_blocking(work).await.ok()?.downcast().ok().map(|result| *result)
            }
            Self::AtOnce => Some(work()),
        }
    }
}
