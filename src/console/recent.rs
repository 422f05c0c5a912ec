//! A value that many pages show, and that is fetched for all of them at most once in a while.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use tokio::time::{Instant, timeout};

/// A page waits this long for a new value, and then shows the previous one.
const WAIT: Duration = Duration::from_millis(120);

pub(crate) struct Recent<T> {
    value: Rc<RefCell<Option<Rc<T>>>>,
    asked_at: Cell<Option<Instant>>,
}

impl<T> Default for Recent<T> {
    fn default() -> Self {
        Self { value: Rc::default(), asked_at: Cell::default() }
    }
}

impl<T: 'static> Recent<T> {
    /// Returns the value, and first starts `fetch` if the last fetch began more than `max_age` ago.
    /// A fetch that fails makes the value unknown.
    pub(crate) async fn get(
        &self,
        max_age: Duration,
        fetch: impl Future<Output = Option<T>> + 'static,
    ) -> Option<Rc<T>> {
        if self.asked_at.get().is_none_or(|asked_at| asked_at.elapsed() >= max_age) {
            self.asked_at.set(Some(Instant::now()));
            let value = Rc::clone(&self.value);
            let fetching = actix_rt::spawn(async move { drop(value.replace(fetch.await.map(Rc::new))) });
            let _ = timeout(WAIT, fetching).await;
        }
        self.latest()
    }

    pub(crate) fn latest(&self) -> Option<Rc<T>> {
        self.value.borrow().clone()
    }

    /// Makes the next [`get`](Self::get) fetch the value.
    pub(crate) fn outdate(&self) {
        self.asked_at.set(None);
    }
}
