//! Runs the commands and statements on the standard input.

use std::io::{self, BufRead};
use std::iter::Peekable;
use std::time::Instant;

use slipring_item::partiql::CHARS_MAX;
use slipring_util::record_reader::JsonScanner;

use super::answer::{Answer, Format, say};
use super::cli::command::Command;
use super::cli::doubts;
use super::cli::habits::{Boundary, boundaries};
use super::cli::parse::{Request, is_statement, parse_line};
use super::cli::statement_text::StatementEnd;
use super::cli::usage::UsageError;
use super::commands::run::run;
use super::conclusion::{conclude, failed, say_time_since};
use super::connection::session::Session;
use super::exit::Exit;
use super::failure::Failure;

/// JSON takes no further line once it has this many bytes.
const JSON_BYTES_MAX: usize = 32 << 20;

/// A line and its number.
type Numbered = (u64, io::Result<String>);

struct Script {
    format: Format,
    timing: bool,
    stops_on_error: bool,
}

/// Runs the lines, by default up to the first failure. Returns the exit code of the last failure.
pub(super) async fn run_script(session: &Session, format: Format) -> Exit {
    let mut script = Script { format, timing: false, stops_on_error: true };
    let mut worst = Exit::Ok;
    let mut lines = (1_u64..).zip(script_lines(io::stdin().lock())).peekable();
    while let Some((number, line)) = lines.next() {
        let text = match line.and_then(|first| whole_command(&first, &mut lines)) {
            Ok(text) => text,
            Err(source) => return failed(&Failure::File { path: "standard input".to_owned(), source }),
        };
        let Some(exit) = script.enter(session, &text).await else { break };
        if exit == Exit::Ok {
            continue;
        }
        say(&format!("(line {number} of the script: exit code {})", exit as u8));
        if script.stops_on_error {
            say("the script stops here: no later line was run");
            if !boundaries(&text).contains(&Boundary::Begin) {
                say(r"a script that expects failures begins with `\set ON_ERROR_STOP off`");
            }
            return exit;
        }
        worst = exit;
    }
    worst
}

impl Script {
    /// Carries out a line. Returns `None` if it ends the script.
    async fn enter(&mut self, session: &Session, text: &str) -> Option<Exit> {
        match parse_line(text) {
            Ok(Request::Exit) => return None,
            Ok(Request::Run { command, json }) => {
                doubts::about_line(text).iter().for_each(|note| say(note));
                return Some(self.run(session, &command, json).await);
            }
            Ok(Request::Help(help)) => return Some(conclude(Ok(Answer::shows(help)))),
            Err(error) => return Some(self.refuse(text, error)),
            Ok(Request::Json(setting)) => self.format.json = setting.unwrap_or(!self.format.json),
            Ok(Request::Timing(setting)) => self.timing = setting.unwrap_or(!self.timing),
            Ok(Request::StopOnError(stops)) => self.stops_on_error = stops,
            Ok(Request::Nothing) => {}
        }
        Some(Exit::Ok)
    }

    async fn run(&self, session: &Session, command: &Command, json: bool) -> Exit {
        let started = Instant::now();
        let format = Format { json: self.format.json || json, ..self.format };
        let exit = conclude(run(session, command, format).await);
        if self.timing {
            say_time_since(started);
        }
        exit
    }

    fn refuse(&mut self, text: &str, error: UsageError) -> Exit {
        // The lines behind a `BEGIN` rely on being undone together.
        self.stops_on_error |= boundaries(text).contains(&Boundary::Begin);
        let exit = failed(&error.into());
        if text.contains('\n') {
            say("note: several lines were read as one command, and none of them was run");
        }
        exit
    }
}

/// Returns the command that begins with this line. A statement takes all lines up to its semicolon,
/// even if it is too long, because its first lines alone could be a write with a weaker condition.
/// A command cannot have a block comment, but the lines of such a comment must not run either.
fn whole_command(first: &str, following: &mut Peekable<impl Iterator<Item = Numbered>>) -> io::Result<String> {
    // Editors on Windows put this mark before the first line.
    let mut text = first.trim_start_matches('\u{feff}').to_owned();
    let mut end = StatementEnd::default();
    let is_command = !is_statement(&text);
    if is_command {
        match parse_line(&text) {
            Ok(_) => return Ok(text),
            Err(UsageError::Json(error)) if error.is_incomplete() => return Ok(whole_json(text, following)),
            Err(_) => {}
        }
    }
    let mut ends_with = |line: &str| end.is_in(line) || is_command && !end.is_in_comment();
    let mut is_whole = ends_with(&text);
    while !is_whole && let Some((_, line)) = following.next() {
        let line = line?;
        is_whole = ends_with(&line);
        // Whatever is left out lies behind text that already makes the statement too long.
        if text.trim().len() <= CHARS_MAX * char::MAX.len_utf8() {
            text.extend(["\n", &line]);
        }
    }
    Ok(text)
}

/// Adds the further lines of an item, as `get` prints it. A command is never among them.
fn whole_json(mut text: String, following: &mut Peekable<impl Iterator<Item = Numbered>>) -> String {
    let goes_on = |(_, line): &Numbered| line.as_ref().is_ok_and(|line| begins_like_json(line));
    while let Some((_, Ok(line))) = following.next_if(goes_on) {
        text.extend(["\n", &line]);
        if line.starts_with('}') || text.len() > JSON_BYTES_MAX {
            break;
        }
    }
    text
}

fn begins_like_json(line: &str) -> bool {
    let line = line.trim_start();
    let is_number = line.strip_prefix('-').unwrap_or(line).starts_with(|c: char| c.is_ascii_digit());
    is_number || ["\"", "{", "}", "[", "]", "true", "false", "null"].into_iter().any(|start| line.starts_with(start))
}

/// Like [`BufRead::lines`], but a line that is too long for any command is an error.
fn script_lines(input: impl BufRead) -> impl Iterator<Item = io::Result<String>> {
    let mut scanner = JsonScanner::new(Vec::new(), input);
    let mut next_line = move || -> io::Result<Option<String>> {
        let line = scanner.line()?;
        line.check_length()?;
        let text = str::from_utf8(&line.bytes).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
        Ok(text.lines().next().map(str::to_owned))
    };
    std::iter::from_fn(move || next_line().transpose())
}
