//! Deprecated aliases for actix and standard items, kept because released versions export them.

use tokio::task::JoinHandle;

#[deprecated = "use `Future`"]
pub trait Answer<T>: Future<Output = T> {}

#[expect(deprecated, reason = "the released trait needs its implementation")]
impl<F: Future> Answer<F::Output> for F {}

#[deprecated = "use `actix::spawn`"]
pub fn spawn<T: 'static>(work: impl Future<Output = T> + 'static) -> JoinHandle<T> {
    actix::spawn(work)
}

#[deprecated = "use `actix::ResponseFuture`"]
pub type Later<T> = actix::ResponseFuture<T>;
