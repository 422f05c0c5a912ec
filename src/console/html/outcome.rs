//! What became of an action: it is done, still runs, needs attention, or has failed.

use std::fmt::Display;

use maud::{Html, html};
use slipring_admin::answer::Answer;
use slipring_admin::blocks::Block;
use slipring_admin::exit::Exit;
use slipring_http::relay::Reply;

use super::blocks::{Rows, blocks};
use super::parts::{command, error, sentence};
use crate::console::command_line::CommandLine;
use crate::console::controls::{explained, reworded};
use crate::console::fields::address;
use crate::console::jobs::Job;
use crate::console::reply;

/// How much of a command's output is shown.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Detail {
    /// For a typed command.
    All,
    /// For a form: no tables and no lists, because the page behind the toast shows those.
    Sentences,
}

impl Detail {
    fn notes(self, notes: &[String]) -> Html {
        let worded = |note: &String| if self == Self::All { note.clone() } else { reworded(note) };
        html! { @for note in notes { p.note { (sentence(&worded(note))) } } }
    }
}

pub(crate) struct Outcome {
    /// `done`, `running`, `attention` or `failed`.
    state: &'static str,
    body: Html,
    line: Option<CommandLine>,
    /// The script shows this page next.
    then: Option<String>,
    /// The script asks this address for the next state.
    poll: Option<String>,
    download: Option<String>,
}

impl Outcome {
    fn new(state: &'static str, body: Html) -> Self {
        Self { state, body, line: None, then: None, poll: None, download: None }
    }

    pub(crate) fn of_blocks(output: &[Block]) -> Self {
        Self::new("done", blocks(output, Rows::default()))
    }

    pub(crate) fn needing_attention(self) -> Self {
        Self { state: "attention", ..self }
    }

    pub(crate) fn failed(reason: &dyn Display) -> Self {
        Self::new("failed", error(reason))
    }

    pub(crate) fn of_job(job: &Job, detail: Detail) -> Self {
        let reported = job.report.read().clone();
        let remarks = detail.notes(&reported.remarks);
        let outcome = match job.result.borrow().as_ref().filter(|_| job.has_ended()) {
            Some(Ok(answer)) => Self::of_answer(answer, detail).with(&remarks),
            Some(Err(failure)) if detail == Detail::All => Self::failed(failure).with(&remarks),
            Some(Err(failure)) => Self::failed(&explained(failure)).with(&remarks),
            None => {
                let (done, total) = reported.steps.unzip();
                let body =
                    html! { progress value=[done] max=[total] aria-label="Progress" {} p { (reported.progress) } };
                let id = ("id", job.id.as_str());
                Self {
                    poll: Some(address("job", &[id, ("all", if detail == Detail::All { "1" } else { "" })])),
                    download: job.download.borrow().as_ref().map(|_| address("download", &[id])),
                    ..Self::new("running", body)
                }
            }
        };
        outcome.of_command(job.line.clone())
    }

    fn of_answer(answer: &Answer, detail: Detail) -> Self {
        let is_shown =
            |block: &&Block| detail == Detail::All || matches!(block, Block::Line(_) | Block::Preformatted(_));
        let output: Vec<Block> = answer.blocks.iter().filter(is_shown).cloned().collect();
        let body = html! { (blocks(&output, Rows::default())) (detail.notes(&answer.notes)) };
        Self::new(if answer.exit == Exit::Ok { "done" } else { "attention" }, body)
    }

    pub(crate) fn with(self, more: &Html) -> Self {
        Self { body: html! { (self.body) (more) }, ..self }
    }

    pub(crate) fn of_command(self, line: CommandLine) -> Self {
        Self { line: Some(line), ..self }
    }

    pub(crate) fn then(self, page: String) -> Self {
        Self { then: Some(page), ..self }
    }

    pub(crate) fn reply(self) -> Reply {
        reply::html(self.into_markup())
    }

    pub(crate) fn into_markup(self) -> Html {
        let title = match self.state {
            "done" => "Done",
            "running" => "Running",
            "attention" => "Needs attention",
            _ => "Failed",
        };
        html! {
            // A long toast scrolls, so the keyboard must reach it.
            div.outcome.(self.state) tabindex="0"
                "data-then"=[self.then] "data-poll"=[self.poll] "data-download"=[self.download] {
                strong { (title) }
                (self.body)
                @if let Some(line) = &self.line { (command(line)) }
            }
        }
    }
}
