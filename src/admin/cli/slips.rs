//! Refuses input that is well formed, but would do something other than it seems to. Each refusal
//! says how to type the literal reading.

use std::path::Path;

use clap::Parser as _;
use slipring_item::AttributeValue;
use slipring_item::expression::{Condition, Operand, SetValue, Source, Test, Update};

use super::command::{Command, Line};
use super::sync_command::SyncCommand;
use super::usage::UsageError;
use super::words::{Word, quoted, why_foreign};

/// Returns why a line of a session with these words is refused, if it is.
pub(super) fn in_words(words: &[Word<'_>]) -> Option<UsageError> {
    let in_word = |word: &Word<'_>| foreign_syntax(word).or_else(|| lost_quotes(word));
    let in_a_word = words.iter().filter(|word| !word.is_json).find_map(in_word);
    let text = in_a_word.or_else(|| comment(words)).or_else(|| shell_syntax_in_file_name(words))?;
    Some(UsageError::Arguments { text })
}

/// Finds a word without quotes that has a meaning in a shell or in SQL, and none here.
fn foreign_syntax(word: &Word<'_>) -> Option<String> {
    let text = &word.text;
    let reason = why_foreign(text).filter(|_| word.typed == text)?;
    Some(format!("{reason}; if you mean the text `{text}`, type `'{text}'`"))
}

/// Finds the name of a file that a shell would not pass on as it is. A key may have such
/// characters, and commands print it in double quotes.
fn shell_syntax_in_file_name(words: &[Word<'_>]) -> Option<String> {
    let mut suspects = words.iter().filter(|word| !word.is_json && has_shell_syntax(word)).peekable();
    // Most lines need not be parsed for this.
    suspects.peek()?;
    let line = Line::try_parse_from(words.iter().map(|word| word.text.as_str())).ok()?;
    let name = file_of(&line.command)?.to_str()?;
    let reason = "a session has no variables, patterns or redirections";
    let is_suspect = suspects.any(|word| word.text.ends_with(name));
    is_suspect.then(|| format!("{reason}; if you mean the file `{name}`, type `{}`", quoted(name)))
}

fn has_shell_syntax(word: &Word<'_>) -> bool {
    match word.typed.chars().next_back() {
        Some('\'') => false,
        Some('"') => word.text.contains(['$', '`']),
        _ => word.text.contains(['$', '`', '*', '?', '<', '>', '|', '&']),
    }
}

/// Returns the file that a command imports or writes.
fn file_of(command: &Command) -> Option<&Path> {
    match command {
        Command::Import(import) => Some(import.file.as_path()),
        Command::Export(export) => export.file.as_deref(),
        Command::Sync(SyncCommand::Run(run)) => run.job.options.state.as_deref(),
        _ => None,
    }
}

/// Finds a condition or JSON whose quotes are a part of it, and do not enclose it.
fn lost_quotes(word: &Word<'_>) -> Option<String> {
    let quotes = ['"', '\''];
    let typed = word.typed.strip_prefix("--where=").unwrap_or(word.typed);
    if !typed.contains(quotes) || word.text.contains(quotes) {
        return None;
    }
    let enclosed = if typed.contains('\'') { format!("{typed:?}") } else { quoted(typed) };
    (typed.starts_with('{') || Condition::from_plain_text(typed).is_ok())
        .then(|| format!("`{typed}` would be read without its quotes; to keep them, type `{enclosed}`"))
}

/// Finds a `--` that protects no argument, and so is meant to begin a comment.
fn comment(words: &[Word<'_>]) -> Option<String> {
    let at = words.iter().position(|word| word.typed == "--")?;
    let following = &words[at + 1..];
    let next = &following.first()?.text;
    // A program may guard every key like this. Only the key of `scan` is optional.
    let is_required_key = |word: &Word<'_>| word.is_key && words[0].text != "scan";
    let is_needless = following.iter().all(|word| !word.text.starts_with('-') && !is_required_key(word));
    is_needless.then(|| format!("`{next}` would be an argument; to begin a comment behind a command, type `; --`"))
}

/// Parses the condition of a command. `city=Oslo` is what a shell leaves of `city="Oslo"`, so an
/// attribute in the place of a value needs backquotes.
pub(crate) fn checked_condition(text: &str) -> Result<Condition, UsageError> {
    let condition = Condition::from_plain_text(text)?;
    let mut compared = tests_of(&condition).into_iter().filter_map(compared_attribute);
    let Some(name) = compared.find(|name| !text.contains(&format!("`{name}`"))) else { return Ok(condition) };
    Err(UsageError::Unquoted { name: name.to_owned() })
}

/// Parses the condition of a command that changes items. An empty prefix is what a shell leaves of
/// a variable that is not set, and every string begins with it.
pub(crate) fn checked_selection(text: &str) -> Result<Condition, UsageError> {
    let condition = checked_condition(text)?;
    if tests_of(&condition).into_iter().any(looks_for_nothing) {
        let text = "nothing was changed, because the condition looks for an empty text, which every text has; to \
                    select all items with an attribute, type `attribute_exists(NAME)`";
        return Err(UsageError::Arguments { text: text.to_owned() });
    }
    Ok(condition)
}

fn looks_for_nothing(test: &Test) -> bool {
    let (Test::BeginsWith { prefix: part, .. } | Test::Contains { element: part, .. }) = test else { return false };
    match part {
        Operand::Of(Source::Value(AttributeValue::S(text))) => text.is_empty(),
        Operand::Of(Source::Value(AttributeValue::B(bytes))) => bytes.is_empty(),
        _ => false,
    }
}

/// Parses the changes of `update`. As in a condition, an attribute in the place of a value needs
/// backquotes.
pub(crate) fn checked_update(text: &str) -> Result<Update, UsageError> {
    let refused = |error| UsageError::Arguments { text: format!("the changes cannot be used: {error}") };
    let update = Update::from_plain_text(text).map_err(refused)?;
    let mut copied = update.sets.iter().filter_map(|(_, value)| match value {
        SetValue::Of(operand) => attribute_of(&operand.otherwise),
        _ => None,
    });
    let Some(name) = copied.find(|name| !text.contains(&format!("`{name}`"))) else { return Ok(update) };
    Err(UsageError::Unquoted { name: name.to_owned() })
}

/// Returns the tests that a condition is made of.
pub fn tests_of(condition: &Condition) -> Vec<&Test> {
    match condition {
        Condition::Test(test) => vec![test.as_ref()],
        Condition::Not(inner) => tests_of(inner),
        Condition::All(parts) | Condition::Any(parts) => parts.iter().flat_map(tests_of).collect(),
    }
}

/// Returns an attribute that stands where a value is usual.
pub(super) fn compared_attribute(test: &Test) -> Option<&str> {
    let (subject, others) = match test {
        Test::Compare { left, right, .. } => (left, vec![right]),
        Test::Between { operand, lower, upper } => (operand, vec![lower, upper]),
        Test::In { operand, alternatives } => (operand, alternatives.iter().collect()),
        Test::BeginsWith { operand, prefix } => (operand, vec![prefix]),
        Test::Contains { container, element } => (container, vec![element]),
        _ => return None,
    };
    subject.path()?;
    others.into_iter().find_map(|operand| match operand {
        Operand::Of(source) => attribute_of(source),
        Operand::SizeOf(_) => None,
    })
}

pub(super) fn attribute_of(source: &Source) -> Option<&str> {
    match source {
        Source::Path(path) => Some(path.root()),
        Source::Value(_) => None,
    }
}
