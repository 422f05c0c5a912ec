//! Parses a line of the REPL or of a script, which is a command, a statement or a session setting.

use clap::Parser;
use clap::error::ErrorKind;

use super::command::{Command, Line};
use super::statement_text::begins_like_statement;
use super::usage::UsageError;
use super::words;
use crate::item::partiql::without_leading_comments;

/// A parsed line.
#[derive(Clone, Debug, PartialEq)]
pub enum Request {
    /// The line is empty or a comment.
    Nothing,
    /// Run a command.
    Run {
        command: Box<Command>,
        /// Whether `--json` was given, which overrides the session's setting.
        json: bool,
    },
    /// Show this text.
    Help(String),
    /// Turn JSON output on or off. `None` toggles it.
    Json(Option<bool>),
    /// Turn the timing of commands on or off. `None` toggles it.
    Timing(Option<bool>),
    /// End the session.
    Exit,
}

/// Parses a line. Where possible, an error suggests what was meant.
pub fn parse_line(line: &str) -> Result<Request, UsageError> {
    let line = line.trim();
    if line.starts_with('#') || is_comment(line) {
        return Ok(Request::Nothing);
    }
    if let Some(setting) = line.strip_prefix('\\') {
        return parse_setting(setting);
    }
    let words = words_of(line)?;
    match words.iter().map(String::as_str).collect::<Vec<_>>().as_slice() {
        ["exit" | "quit"] => Ok(Request::Exit),
        ["help", name @ ("exit" | "quit")] => Ok(Request::Help(format!("{name}: leave the session\n"))),
        ["help"] | ["?"] => Ok(Request::Help(overview())),
        _ => parse_words(words),
    }
}

/// Whether a line is empty, or has only PartiQL's comments. `--json` is an option instead.
fn is_comment(line: &str) -> bool {
    let is_option = line.strip_prefix("--").is_some_and(|rest| rest.starts_with(char::is_alphabetic));
    !is_option && without_leading_comments(line).is_empty()
}

/// Whether a line is a PartiQL statement. `delete from KEY` is the command `delete` on the table
/// `from`. As a statement, it would lack its `WHERE`.
pub(crate) fn is_statement(line: &str) -> bool {
    begins_like_statement(line)
        && !is_comment(line)
        && !words::split(line).is_ok_and(|words| parse_words(words).is_ok())
}

/// Splits a line into words. A statement becomes the argument of `sql`, with its quotes.
pub(crate) fn words_of(line: &str) -> Result<Vec<String>, UsageError> {
    if is_statement(line) { Ok(vec!["sql".to_owned(), line.to_owned()]) } else { words::split(line) }
}

/// Parses a command that is already split into words.
pub fn parse_words(words: Vec<String>) -> Result<Request, UsageError> {
    match Line::try_parse_from(words) {
        Ok(Line { command, json }) => Ok(Request::Run { command: Box::new(command), json }),
        Err(error) if error.kind() == ErrorKind::DisplayHelp => Ok(Request::Help(error.render().to_string())),
        Err(error) => Err(UsageError::of_arguments(&error)),
    }
}

/// The list of commands.
pub fn overview() -> String {
    let mut line = <Line as clap::CommandFactory>::command().disable_help_subcommand(false);
    line.render_help().to_string()
}

fn parse_setting(setting: &str) -> Result<Request, UsageError> {
    let words: Vec<&str> = setting.split_whitespace().collect();
    let switch = |word: &str| match word {
        "on" => Some(true),
        "off" => Some(false),
        _ => None,
    };
    let request = match words.as_slice() {
        ["json"] => Some(Request::Json(None)),
        ["timing"] => Some(Request::Timing(None)),
        ["json", word] => switch(word).map(|on| Request::Json(Some(on))),
        ["timing", word] => switch(word).map(|on| Request::Timing(Some(on))),
        ["q" | "quit"] => Some(Request::Exit),
        ["?" | "h" | "help"] => Some(Request::Help(overview())),
        _ => None,
    };
    request.ok_or_else(|| UsageError::Arguments {
        text: format!("\\{setting} is no setting; there are: \\json on|off, \\timing on|off"),
    })
}
