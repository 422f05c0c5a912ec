//! The program: one command, a script from the standard input, or a session at a terminal.

use std::io::{self, BufRead, IsTerminal as _};
use std::sync::Arc;

use clap::Parser;

use super::answer::{Answer, Format, Paint, say};
use super::cli::command::{Command, Program};
use super::cli::ignored;
use super::cli::parse::{Request, is_statement, parse_line};
use super::cli::statement_text::StatementEnd;
use super::cli::usage::UsageError;
use super::commands::run::run;
use super::conclusion::{conclude, failed};
use super::connection::link::Link;
use super::connection::session::Session;
use super::exit::Exit;
use super::failure::Failure;
use super::repl;
use crate::item::partiql::CHARS_MAX;
use crate::record_reader::JsonScanner;

/// Runs the program with the arguments of the process.
pub fn program() -> Exit {
    let program = match Program::try_parse() {
        Ok(program) => program,
        Err(error) if error.use_stderr() => return failed(&UsageError::of_arguments(&error).into()),
        Err(asked_for) => return conclude(Ok(Answer::shows(asked_for.render().to_string()))),
    };
    for warning in ignored::of_process() {
        say(&format!("warning: {warning}"));
    }
    let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(source) => return failed(&Failure::File { path: "runtime".to_owned(), source }),
    };
    let exit = runtime.block_on(start(program));
    // A thread may still be blocked on input that never comes.
    runtime.shutdown_background();
    exit
}

async fn start(program: Program) -> Exit {
    let link = match Link::new(&program.connection) {
        Ok(link) => link,
        Err(failure) => return failed(&failure),
    };
    let format = Format { json: program.json, paint: Paint::for_stream(&io::stdout()) };
    let mut session = Session::new(Arc::new(link), program.connection.timeout_ms);
    match program.command {
        Some(command) => one(&session, &command, format).await,
        None if io::stdin().is_terminal() => {
            session.interactive = true;
            repl::interact(session, format).await
        }
        None => {
            session.input_taken = true;
            script(&session, format).await
        }
    }
}

async fn one(session: &Session, command: &Command, format: Format) -> Exit {
    conclude(run(session, command, format).await)
}

/// Runs every line, even after a failure. The exit code is that of the last line that failed.
async fn script(session: &Session, mut format: Format) -> Exit {
    let mut worst = Exit::Ok;
    let mut lines = (1_u64..).zip(script_lines(io::stdin().lock()));
    while let Some((number, line)) = lines.next() {
        let request = match line.and_then(|first| whole_command(&first, lines.by_ref().map(|(_, line)| line))) {
            Ok(line) => parse_line(&line).map_err(Failure::from),
            Err(source) => return failed(&Failure::File { path: "standard input".to_owned(), source }),
        };
        let exit = match request {
            Ok(Request::Exit) => break,
            Ok(Request::Run { command, json }) => {
                one(session, &command, Format { json: format.json || json, ..format }).await
            }
            Ok(Request::Help(text)) => conclude(Ok(Answer::shows(text))),
            Ok(Request::Json(setting)) => {
                format.json = setting.unwrap_or(!format.json);
                Exit::Ok
            }
            Ok(Request::Nothing | Request::Timing(_)) => Exit::Ok,
            Err(failure) => failed(&failure),
        };
        if exit != Exit::Ok {
            say(&format!("(line {number} of the script: exit code {})", exit as u8));
            worst = exit;
        }
    }
    worst
}

/// Returns the command that begins with this line. A statement takes all lines up to its semicolon,
/// even if it is too long, because its first lines alone could be a write with a weaker condition.
/// A command cannot have a block comment, but the lines of such a comment must not run either.
fn whole_command(first: &str, mut following: impl Iterator<Item = io::Result<String>>) -> io::Result<String> {
    // Editors on Windows put this mark before the first line.
    let mut text = first.trim_start_matches('\u{feff}').to_owned();
    let mut end = StatementEnd::default();
    let is_command = !is_statement(&text);
    if is_command && parse_line(&text).is_ok() {
        return Ok(text);
    }
    let mut ends_with = |line: &str| end.is_in(line) || is_command && !end.is_in_comment();
    let mut is_whole = ends_with(&text);
    while !is_whole && let Some(line) = following.next().transpose()? {
        is_whole = ends_with(&line);
        // Whatever is left out lies behind text that already makes the statement too long.
        if text.trim().len() <= CHARS_MAX * char::MAX.len_utf8() {
            text.extend(["\n", &line]);
        }
    }
    Ok(text)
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
