//! Prints the outcome of a command and turns it into an exit code.

use super::answer::{Answer, report};
use super::exit::Exit;
use super::failure::Failure;

pub(super) fn conclude(outcome: Result<Answer, Failure>) -> Exit {
    let printed = outcome.and_then(|answer| answer.print().map(|()| answer.exit));
    printed.unwrap_or_else(|failure| failed(&failure))
}

pub(super) fn failed(failure: &Failure) -> Exit {
    report(failure);
    failure.exit()
}
