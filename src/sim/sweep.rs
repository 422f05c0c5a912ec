//! Runs many seeds on several threads. Each run is independent and stays on one thread.

use std::collections::BTreeMap;
use std::ops::{ControlFlow, Range};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{Sender, channel};
use std::thread;

use super::run::{Report, run};
use super::world::cluster::SimError;
use super::world::defect::Defect;

/// Runs the seeds and passes their reports to `each` in seed order. No seed is started after `each`
/// breaks. An error means that a run's setup failed, not that the database did.
pub fn sweep(
    seeds: Range<u64>,
    threads: usize,
    defect: Option<Defect>,
    each: impl FnMut(u64, Report) -> ControlFlow<()>,
) -> Result<(), SimError> {
    sweep_with(seeds, threads, |seed| run(seed, defect), each)
}

/// Like [`sweep`], with a function that runs a seed.
pub fn sweep_with(
    seeds: Range<u64>,
    threads: usize,
    run: impl Fn(u64) -> Result<Report, SimError> + Sync,
    mut each: impl FnMut(u64, Report) -> ControlFlow<()>,
) -> Result<(), SimError> {
    let (next, enough) = (AtomicU64::new(seeds.start), AtomicBool::new(false));
    let end = seeds.end;
    let work = |done: Sender<(u64, Result<Report, SimError>)>| {
        while !enough.load(Ordering::Relaxed) {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if seed >= end || done.send((seed, run(seed))).is_err() {
                return;
            }
        }
    };
    thread::scope(|scope| {
        let (done, finished) = channel();
        for _ in 0..threads.max(1) {
            let done = done.clone();
            scope.spawn(|| work(done));
        }
        drop(done);
        let (mut waiting, mut wanted) = (BTreeMap::new(), seeds.start);
        let mut outcome = Ok(());
        for (seed, report) in finished {
            waiting.insert(seed, report);
            while let Some(report) = waiting.remove(&wanted).filter(|_| !enough.load(Ordering::Relaxed)) {
                let flow = match report {
                    Ok(report) => each(wanted, report),
                    Err(error) => {
                        outcome = Err(error);
                        ControlFlow::Break(())
                    }
                };
                enough.store(flow.is_break(), Ordering::Relaxed);
                wanted += 1;
            }
        }
        outcome
    })
}
