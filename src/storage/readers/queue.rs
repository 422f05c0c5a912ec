//! Decides which waiting read starts next.
//!
//! One background read may always run, so that repair goes on under any load. Further ones start
//! only while the disk has little else to do.

use std::collections::VecDeque;

use super::Priority;

/// The disk has little to do while fewer reads than this are running.
const QUIET_READS: usize = 4;

/// The reads that wait, and the number of those that run.
pub(super) struct ReadQueue<J> {
    requests: Lane<J>,
    background: Lane<J>,
}

struct Lane<J> {
    waiting: VecDeque<J>,
    running: usize,
}

impl<J> ReadQueue<J> {
    pub(super) fn new() -> Self {
        let lane = || Lane { waiting: VecDeque::new(), running: 0 };
        Self { requests: lane(), background: lane() }
    }

    fn lane(&mut self, priority: Priority) -> &mut Lane<J> {
        match priority {
            Priority::Request => &mut self.requests,
            Priority::Background => &mut self.background,
        }
    }

    pub(super) fn push(&mut self, priority: Priority, job: J) {
        self.lane(priority).waiting.push_back(job);
    }

    /// Returns the priority of the read that may start now, if any may.
    pub(super) fn due(&self) -> Option<Priority> {
        let Self { requests, background } = self;
        let is_quiet = requests.waiting.is_empty() && requests.running + background.running < QUIET_READS;
        if !background.waiting.is_empty() && (background.running == 0 || is_quiet) {
            return Some(Priority::Background);
        }
        (!requests.waiting.is_empty()).then_some(Priority::Request)
    }

    /// Takes the read that is due. [`finish`](Self::finish) must follow.
    pub(super) fn start(&mut self) -> Option<(Priority, J)> {
        let priority = self.due()?;
        let lane = self.lane(priority);
        lane.running += 1;
        lane.waiting.pop_front().map(|job| (priority, job))
    }

    pub(super) fn finish(&mut self, priority: Priority) {
        self.lane(priority).running -= 1;
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::Priority::{Background, Request};
    use super::{QUIET_READS, ReadQueue};

    proptest! {
        #[test]
        fn background_reads_yield_to_requests_but_never_stop(
            steps in prop::collection::vec((0..4, any::<prop::sample::Index>()), 0..300),
        ) {
            let (mut queue, mut waiting, mut running) = (ReadQueue::new(), Vec::new(), Vec::new());
            for (job, (step, which)) in steps.into_iter().enumerate() {
                let oldest = |wanted| waiting.iter().copied().find(|(priority, _)| *priority == wanted);
                match step {
                    0 | 1 => {
                        let priority = *which.get(&[Request, Background, Background]);
                        queue.push(priority, job);
                        waiting.push((priority, job));
                    }
                    2 if !running.is_empty() && job % 2 == 0 => queue.finish(running.remove(which.index(running.len()))),
                    _ => {
                        let expected = match running.contains(&Background) {
                            false => oldest(Background).or(oldest(Request)),
                            true => oldest(Request).or(oldest(Background).filter(|_| running.len() < QUIET_READS)),
                        };
                        prop_assert_eq!(queue.start(), expected);
                        waiting.retain(|read| Some(*read) != expected);
                        running.extend(expected.map(|(priority, _)| priority));
                    }
                }
            }
        }
    }
}
