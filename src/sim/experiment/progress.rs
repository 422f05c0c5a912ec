//! How far an experiment has come, and how its cases share the cores.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

/// Each thread holds a whole cluster in memory.
const THREADS_MAX: usize = 4;

/// Counts finished steps, such as requests, for a reader on another thread.
#[derive(Debug, Default)]
pub struct Progress {
    done: AtomicUsize,
    total: AtomicUsize,
}

impl Progress {
    pub(super) fn expect(&self, steps: usize) {
        self.total.store(steps, Ordering::Relaxed);
    }

    pub(super) fn advance(&self) {
        self.done.fetch_add(1, Ordering::Relaxed);
    }

    /// Returns `None` if the number of steps is not known.
    pub fn percent(&self) -> Option<usize> {
        (self.done.load(Ordering::Relaxed) * 100).checked_div(self.total.load(Ordering::Relaxed))
    }
}

/// Measures all cases on several threads, and returns the results in the order of the cases.
pub(super) fn in_parallel<C: Sync, R: Send>(cases: &[C], measure: impl Fn(&C) -> R + Sync) -> Vec<R> {
    let threads = thread::available_parallelism().map_or(1, usize::from).min(THREADS_MAX).min(cases.len());
    let next = AtomicUsize::new(0);
    let work = || {
        let taken = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
        taken.map_while(|at| Some((at, measure(cases.get(at)?)))).collect::<Vec<_>>()
    };
    let mut results: Vec<(usize, R)> = thread::scope(|scope| {
        let workers: Vec<_> = (0..threads).map(|_| scope.spawn(work)).collect();
        let joined = workers.into_iter().map(thread::ScopedJoinHandle::join);
        joined.flat_map(|results| results.unwrap_or_else(|panic| std::panic::resume_unwind(panic))).collect()
    });
    results.sort_by_key(|(at, _)| *at);
    results.into_iter().map(|(_, result)| result).collect()
}
