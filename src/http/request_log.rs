//! Decides which requests get a line in the log. `tracked` writes the lines.

use std::cell::Cell;
use std::time::{Duration, Instant};

use slipring_config::{Config, LoggedRequests};

/// A worker logs this many problems in a second, because a flood of lines would add to an overload.
const PROBLEMS_PER_SECOND: u32 = 10;

/// The settings of the request log.
#[derive(Clone, Copy, Debug)]
pub struct RequestLog {
    requests: LoggedRequests,
    slow_after: Option<Duration>,
    /// Whether lines have bodies and all error messages, and so the keys and values of items.
    pub(super) is_verbose: bool,
}

impl Default for RequestLog {
    fn default() -> Self {
        Self::new(&Config::default(), false)
    }
}

/// What is wrong with a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Problem {
    Abandoned,
    Failed,
    /// Some items of a batch have failed, although its status is 200.
    PartlyFailed,
    Slow,
}

impl RequestLog {
    /// The target of the log's lines.
    pub const TARGET: &str = "slipring::requests";

    pub fn new(config: &Config, is_verbose: bool) -> Self {
        let slow_after = Duration::from_millis(config.log.slow_request_ms);
        Self {
            requests: if is_verbose { LoggedRequests::All } else { config.log.requests },
            slow_after: (!slow_after.is_zero()).then_some(slow_after),
            is_verbose,
        }
    }

    pub(super) fn is_slow(&self, took: Duration) -> bool {
        self.slow_after.is_some_and(|slow_after| took > slow_after)
    }

    /// Returns `None` if the request gets no line, and otherwise how many lines were left out
    /// before this one.
    pub(super) fn admit(&self, problem: Option<Problem>, pace: &LinePace, now: Instant) -> Option<u64> {
        match self.requests {
            LoggedRequests::All => Some(0),
            LoggedRequests::Problems if problem.is_some() => pace.admit(PROBLEMS_PER_SECOND, now),
            LoggedRequests::Problems | LoggedRequests::Off => None,
        }
    }
}

/// Limits how many lines of one kind are logged.
#[derive(Debug, Default)]
pub(super) struct LinePace {
    second_began: Cell<Option<Instant>>,
    lines: Cell<u32>,
    left_out: Cell<u64>,
}

impl LinePace {
    /// Returns `None` if this line must be left out, and otherwise how many were before it.
    pub(super) fn admit(&self, per_second: u32, now: Instant) -> Option<u64> {
        if self.second_began.get().is_none_or(|began| now.duration_since(began) >= Duration::from_secs(1)) {
            self.second_began.set(Some(now));
            self.lines.set(0);
        }
        if self.lines.get() >= per_second {
            self.left_out.update(|lines| lines + 1);
            return None;
        }
        self.lines.update(|lines| lines + 1);
        Some(self.left_out.take())
    }
}

/// Returns the trace id in a valid `traceparent` header of W3C's Trace Context.
pub(super) fn application_trace(traceparent: &str) -> Option<&str> {
    let is_hex =
        |text: &str, digits| text.len() == digits && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
    let is_id = |text: &str, digits| is_hex(text, digits) && text.bytes().any(|byte| byte != b'0');
    let [version, trace, parent, flags, ref later_fields @ ..] = traceparent.split('-').collect::<Vec<_>>()[..] else {
        return None;
    };
    let is_known_form = is_hex(version, 2) && version != "ff" && (version != "00" || later_fields.is_empty());
    (is_known_form && is_id(trace, 32) && is_id(parent, 16) && is_hex(flags, 2)).then_some(trace)
}

/// Returns the root of a valid `X-Amzn-Trace-Id` header, in the form of AWS X-Ray.
pub(super) fn amazon_trace(header: &str) -> Option<&str> {
    let root = header.split(';').find_map(|field| field.trim().strip_prefix("Root="))?;
    let is_hex = |text: &str, digits| text.len() == digits && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    let (time, id) = root.strip_prefix("1-")?.split_once('-')?;
    (is_hex(time, 8) && is_hex(id, 24)).then_some(root)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn log(requests: LoggedRequests, slow_request_ms: u64) -> RequestLog {
        let mut config = Config::default();
        config.log.requests = requests;
        config.log.slow_request_ms = slow_request_ms;
        RequestLog::new(&config, false)
    }

    #[test]
    fn a_threshold_of_zero_makes_no_request_slow() {
        assert!(!log(LoggedRequests::Problems, 0).is_slow(Duration::from_secs(3_600)));
        assert!(log(LoggedRequests::Problems, 1).is_slow(Duration::from_millis(2)));
    }

    #[test]
    fn the_setting_chooses_among_ordinary_requests_and_problems() {
        let logs = |requests| {
            let admits = |problem| log(requests, 1).admit(problem, &LinePace::default(), Instant::now()).is_some();
            [None, Some(Problem::Failed)].map(admits)
        };
        assert_eq!(logs(LoggedRequests::Off), [false, false]);
        assert_eq!(logs(LoggedRequests::Problems), [false, true]);
        assert_eq!(logs(LoggedRequests::All), [true, true]);
    }

    #[test]
    fn only_a_valid_traceparent_gives_a_trace_id() {
        let (trace, parent) = ("4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7");
        for valid in [format!("00-{trace}-{parent}-01"), format!("01-{trace}-{parent}-00-later")] {
            assert_eq!(application_trace(&valid), Some(trace));
        }
        let invalid = [
            format!("ff-{trace}-{parent}-01"),
            format!("00-{trace}-{parent}-01-later"),
            format!("00-{trace}-{parent}"),
            format!("00-{}-{parent}-01", trace.to_uppercase()),
            format!("00-{:032}-{parent}-01", 0),
            format!("00-{trace}-{:016}-01", 0),
        ];
        for header in invalid {
            assert_eq!(application_trace(&header), None, "{header}");
        }
    }

    #[test]
    fn only_a_valid_root_gives_an_amazon_trace_id() {
        let root = "1-5759e988-bd862e3fe1be46a994272793";
        for valid in [format!("Root={root}"), format!("Self={root}0; Root={root};Sampled=1")] {
            assert_eq!(amazon_trace(&valid), Some(root));
        }
        for invalid in [format!("Parent={root}"), format!("Root={root}0"), "Root=1-a secret".to_owned()] {
            assert_eq!(amazon_trace(&invalid), None, "{invalid}");
        }
    }

    proptest! {
        #[test]
        fn each_problem_is_logged_or_counted_in_a_later_line(pauses_ms in prop::collection::vec(0..60_u64, 0..300)) {
            let (log, pace, began) = (RequestLog::default(), LinePace::default(), Instant::now());
            let mut now = began;
            let mut lines = Vec::new();
            for pause_ms in pauses_ms.iter().chain(&[1_000]) {
                now += Duration::from_millis(*pause_ms);
                lines.extend(log.admit(Some(Problem::Slow), &pace, now));
            }
            prop_assert!(lines.len() as u64 <= 10 * ((now - began).as_secs() + 1));
            prop_assert_eq!(lines.iter().map(|left_out| 1 + left_out).sum::<u64>(), pauses_ms.len() as u64 + 1);
        }
    }
}
