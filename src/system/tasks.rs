//! Tasks on the current thread.

use std::pin::Pin;

use actix::dev::{MessageResponse, OneshotSender};
use actix::{Actor, Message};
use tokio::task::JoinHandle;

/// Runs `work` as a task of this thread.
///
/// It boxes the future, because tokio's task is compiled anew for each type of future. Where the
/// allocation counts, as for puts and gets, use `actix::spawn`.
pub fn spawn<T: 'static>(work: impl Future<Output = T> + 'static) -> JoinHandle<T> {
    tokio::task::spawn_local(Box::pin(work) as Pin<Box<dyn Future<Output = T>>>)
}

/// The answer of a handler that has to wait for something. It is actix's `ResponseFuture`, but it
/// runs by [`spawn`], so that all messages share one type of task.
pub type Later<T> = Pin<Box<dyn Answer<T>>>;

/// Any future. The trait is ours, because only then can [`Later`] be a response.
pub trait Answer<T>: Future<Output = T> {}

impl<F: Future> Answer<F::Output> for F {}

impl<A: Actor, M: Message> MessageResponse<A, M> for Later<M::Result> {
    fn handle(self, _: &mut A::Context, asker: Option<OneshotSender<M::Result>>) {
        spawn(async {
            let answer = self.await;
            if let Some(asker) = asker {
                // The asker may not be waiting any more; that is not an error.
                let _ = asker.send(answer);
            }
        });
    }
}
