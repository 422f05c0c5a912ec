//! Decides which waiting read starts next.
//!
//! The reads of clients start in the order of their arrival. But pages leave some threads to the
//! reads of single records, and costly ones leave some processors too.
//!
//! One background read may always run, so that repair goes on under any load. Further ones start
//! only while the disk has little else to do.

use std::collections::VecDeque;

use super::Priority;

/// The disk has little to do while fewer reads than this are running.
const QUIET_READS: usize = 4;

const OF_CLIENTS: [Priority; 3] = [Priority::Request, Priority::Page, Priority::CostlyPage];

/// The reads that wait, and the number of those that run.
pub(super) struct ReadQueue<J> {
    /// One for each priority.
    lanes: [Lane<J>; 4],
    arrived: u64,
}

struct Lane<J> {
    /// Each read has the number of its arrival.
    waiting: VecDeque<(u64, J)>,
    running: usize,
    running_max: usize,
}

impl<J> ReadQueue<J> {
    pub(super) fn new(threads: usize, processors: usize) -> Self {
        let lanes = std::array::from_fn(|_| Lane { waiting: VecDeque::new(), running: 0, running_max: usize::MAX });
        let mut queue = Self { lanes, arrived: 0 };
        queue.lane_mut(Priority::Page).running_max = (threads / 2).max(1);
        queue.lane_mut(Priority::CostlyPage).running_max = (threads / 4).min(processors / 2).max(1);
        queue
    }

    fn lane(&self, priority: Priority) -> &Lane<J> {
        &self.lanes[priority as usize]
    }

    fn lane_mut(&mut self, priority: Priority) -> &mut Lane<J> {
        &mut self.lanes[priority as usize]
    }

    pub(super) fn push(&mut self, priority: Priority, job: J) {
        self.arrived += 1;
        let number = self.arrived;
        self.lane_mut(priority).waiting.push_back((number, job));
    }

    /// Returns the priority of the read that may start now, if any may.
    pub(super) fn due(&self) -> Option<Priority> {
        let arrival_of_next = |priority: Priority| {
            let lane = self.lane(priority);
            let (number, _) = lane.waiting.front().filter(|_| lane.running < lane.running_max)?;
            Some((*number, priority))
        };
        let of_client = OF_CLIENTS.into_iter().filter_map(arrival_of_next).min_by_key(|(number, _)| *number);
        let running: usize = self.lanes.iter().map(|lane| lane.running).sum();
        let is_quiet = of_client.is_none() && running < QUIET_READS;
        let background = self.lane(Priority::Background);
        if !background.waiting.is_empty() && (background.running == 0 || is_quiet) {
            return Some(Priority::Background);
        }
        of_client.map(|(_, priority)| priority)
    }

    /// Takes the read that is due. [`finish`](Self::finish) must follow.
    pub(super) fn start(&mut self) -> Option<(Priority, J)> {
        let priority = self.due()?;
        let lane = self.lane_mut(priority);
        lane.running += 1;
        lane.waiting.pop_front().map(|(_, job)| (priority, job))
    }

    pub(super) fn finish(&mut self, priority: Priority) {
        self.lane_mut(priority).running -= 1;
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::Priority::{Background, CostlyPage, Page, Request};
    use super::{QUIET_READS, ReadQueue};

    #[test]
    fn pages_leave_threads_and_processors_to_single_records() {
        let mut queue = ReadQueue::new(8, 2);
        let arrivals = [CostlyPage, CostlyPage, Page, Request, Page, Page, Page, Page, Request];
        for (job, priority) in arrivals.into_iter().enumerate() {
            queue.push(priority, job);
        }
        let started: Vec<usize> = std::iter::from_fn(|| queue.start()).map(|(_, job)| job).collect();
        assert_eq!(started, [0, 2, 3, 4, 5, 6, 8]);
        queue.finish(Page);
        assert_eq!([queue.start(), queue.start()], [Some((Page, 7)), None]);
    }

    proptest! {
        #[test]
        fn background_reads_yield_to_requests_but_never_stop(
            steps in prop::collection::vec((0..4, any::<prop::sample::Index>()), 0..300),
        ) {
            let (mut queue, mut waiting, mut running) = (ReadQueue::new(32, 2), Vec::new(), Vec::new());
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
