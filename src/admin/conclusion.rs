//! Prints the outcome of a command and turns it into an exit code.

use std::time::Instant;

use super::answer::{Answer, report, say};
use super::exit::Exit;
use super::failure::Failure;

pub(super) fn conclude(outcome: Result<Answer, Failure>) -> Exit {
    let printed = outcome.and_then(|answer| answer.print().map(|()| answer.exit));
    printed.unwrap_or_else(|failure| failed(&failure))
}

pub(super) fn say_time_since(started: Instant) {
    say(&format!("{:.1} ms", started.elapsed().as_secs_f64() * 1000.0));
}

pub(super) fn failed(failure: &Failure) -> Exit {
    report(failure);
    failure.exit()
}
