//! Measures the CPU time of processes from `/proc/PID/stat`.

use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

/// Measures the CPU time that a process uses between two instants.
pub struct CpuWatch(JoinHandle<Option<Duration>>);

impl CpuWatch {
    /// Starts measuring a process, including all its threads.
    pub fn start(pid: u32, from: Instant, until: Instant) -> Self {
        Self(thread::spawn(move || {
            thread::sleep(from.saturating_duration_since(Instant::now()));
            let before = taken(pid)?;
            thread::sleep(until.saturating_duration_since(Instant::now()));
            taken(pid)?.checked_sub(before)
        }))
    }

    /// Waits for the result, which is `None` if there is no such process.
    pub fn finish(self) -> Option<Duration> {
        self.0.join().ok().flatten()
    }
}

fn taken(pid: u32) -> Option<Duration> {
    of_stat(&std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?)
}

/// Parses `1 (name) S ...`. Fields 14 and 15 are the user and system time, in hundredths of a
/// second.
fn of_stat(stat: &str) -> Option<Duration> {
    // The name may contain spaces and parentheses.
    let (_, fields) = stat.rsplit_once(')')?;
    let fields: Vec<&str> = fields.split_whitespace().collect();
    let ticks = |at: usize| fields.get(at)?.parse::<u64>().ok();
    Some(Duration::from_millis(10 * (ticks(11)? + ticks(12)?)))
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::{CpuWatch, of_stat};

    #[test]
    fn both_kinds_of_time_count() {
        let stat = "7 (a ) b) S 1 7 7 0 -1 4194560 10 0 0 0 31 4 0 0 20 0 3 0 100 1000 50";
        assert_eq!(of_stat(stat), Some(Duration::from_millis(350)));
        assert_eq!(of_stat("7 (a"), None);
    }

    #[test]
    fn a_busy_process_shows_cpu_time() {
        let (from, until) = (Instant::now(), Instant::now() + Duration::from_millis(200));
        let watched = CpuWatch::start(std::process::id(), from, until);
        while Instant::now() < until {}
        assert!(watched.finish().is_some_and(|taken| !taken.is_zero()));
        assert_eq!(CpuWatch::start(u32::MAX, from, from).finish(), None);
    }
}
