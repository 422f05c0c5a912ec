//! Collects the panics of a run. The runtime would end only the task that panics, and the other
//! replicas would hide the failed assertion.

use std::cell::RefCell;
use std::panic;
use std::sync::Once;

thread_local! {
    /// A run stays on one thread.
    static PANICS: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
}

/// Begins to collect the panics of this thread.
pub(super) fn collect() {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let report = panic::take_hook();
        panic::set_hook(Box::new(move |panic| {
            let _ = PANICS.try_with(|panics| panics.borrow_mut().push(format!("a task {panic}")));
            report(panic);
        }));
    });
    take();
}

pub(super) fn take() -> Vec<String> {
    PANICS.take()
}

#[cfg(test)]
mod tests {
    use crate::{Plan, play};

    #[test]
    fn a_panic_in_any_task_is_a_violation() {
        let ending = play(&Plan::drawn_from(0), async |_| drop(actix::spawn(async { panic!("on purpose") }))).unwrap();
        assert!(ending.violations.iter().any(|violation| violation.what.contains("on purpose")));
    }
}
