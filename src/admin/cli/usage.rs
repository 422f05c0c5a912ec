//! Errors in a command that are detected before anything is sent.

use std::error::Error as _;

use clap::CommandFactory as _;
use clap::error::{ContextKind, ContextValue, ErrorKind};
use slipring_dynamo::node_id::NodeIdError;
use slipring_dynamo::versions::context::ContextError;
use slipring_item::expression::PlainTextError;
use slipring_item::{ItemError, JsonError, KeyError, Mode, OtherKey, TableNameError};
use thiserror::Error;

use super::command::Line;
use super::json_text::JsonTextError;
use super::statement_text::MalformedStatement;
use crate::exit::Exit;
use crate::files::encoding::NotText;

/// Why a command line, an item or a key cannot be used. Nothing was sent.
#[derive(Debug, PartialEq, Eq, Error)]
pub enum UsageError {
    /// The command or one of its arguments is unknown or missing.
    #[error("{text}")]
    Arguments {
        /// The argument parser's message, without its `error:` prefix.
        text: String,
    },
    /// No command has that name.
    #[error("there is no command `{command}`; {hint}")]
    UnknownCommand {
        command: String,
        /// A similar command, or how to list the commands.
        hint: String,
    },
    /// A quote is not closed.
    #[error("the quote {quote} at column {column} is not closed")]
    OpenQuote {
        quote: char,
        /// The position of the opening quote, in characters from 1.
        column: usize,
    },
    /// The text is not JSON.
    #[error(transparent)]
    Json(#[from] JsonTextError),
    /// The JSON is not an item.
    #[error("not an item: {0}")]
    NotAnItem(#[from] JsonError),
    /// The item breaks a limit.
    #[error("not a valid item: {0}")]
    InvalidItem(#[from] ItemError),
    /// Expired items cannot be hidden in a table without a TTL attribute.
    #[error("`{table}` has no TTL attribute: set one with `alter {table} --ttl-attribute ATTRIBUTE`")]
    NothingExpires { table: String },
    /// A table that keeps siblings cannot have a TTL attribute.
    #[error("`{table}` keeps siblings: its items expire by `put --ttl SECONDS`, not by an attribute")]
    NoTtlAttribute { table: String },
    /// `--mode` and `--conflict` ask for different tables.
    #[error("--mode {mode} contradicts --conflict {conflict}: leave --conflict out")]
    ModeAndConflict { mode: Mode, conflict: Mode },
    /// W = 1 means something else in each mode.
    #[error(
        "--w 1 needs a mode: add --mode siblings or --mode lww, or --mode leader for asynchronous followers, which can \
         lose the last writes in a failover"
    )]
    OneWriteWithoutMode,
    /// The DynamoDB API could not see the table.
    #[error(
        "DynamoDB clients cannot use the name `{table}`: choose one of at least three characters, or add --mode leader \
         for a table that only the other APIs see"
    )]
    ShortNameWithoutMode { table: String },
    /// A leader table has strict quorums.
    #[error("a leader table has no sloppy quorums: leave --sloppy out, or use it with --mode lww")]
    SloppyLeader,
    /// `replication.sloppy` is off.
    #[error("this cluster has no sloppy quorums: leave --sloppy out, or set replication.sloppy = true on all nodes")]
    StrictCluster,
    /// Only an `lww` table can change its mode, and only to `leader`.
    #[error(
        "the mode of `{table}` cannot change from {present} to {asked}: export it, and import the file into a new table"
    )]
    OtherMode { table: String, present: Mode, asked: Mode },
    /// The key does not fit the table's schema.
    #[error(transparent)]
    Key(#[from] KeyError),
    /// The item's key attribute differs from the key on the command line.
    #[error("the item's {attribute:?} does not match the KEY argument {given}: omit the attribute, or make them equal")]
    OtherKey { attribute: String, given: String },
    /// The text is not a valid node name.
    #[error(transparent)]
    Node(#[from] NodeIdError),
    /// The text given to `--context` is not a context.
    #[error(transparent)]
    Context(#[from] ContextError),
    /// `--context last` at the beginning of a session, or outside of one.
    #[error("--context last: nothing has been read or written in this session yet; give the context that `get` prints")]
    NothingSeen,
    /// The condition cannot be parsed.
    #[error("the condition cannot be used: {0}")]
    Condition(#[from] PlainTextError),
    /// A word without quotes stands where a value is usual.
    #[error(
        "`{name}` has no quotes: for a string, type `\"{name}\"`, and put the whole argument in single quotes; for an \
         attribute, put its name in backquotes"
    )]
    Unquoted { name: String },
    /// The DynamoDB API serves the table, but could not name its index.
    #[error(
        "DynamoDB clients cannot use {index:?} as the name of an index: choose 3 to 255 of the characters a-z, A-Z, \
         0-9, '_', '.' and '-'"
    )]
    IndexName { index: String },
    /// An attribute is already a key with another type.
    #[error("`{attribute}` is a key of the table or of another index with type {known}, not {asked}")]
    OtherType {
        attribute: String,
        /// The attribute's existing type.
        known: &'static str,
        /// The type that was asked for.
        asked: &'static str,
    },
    /// The text is not a valid table name.
    #[error(transparent)]
    TableName(#[from] TableNameError),
    /// `drop` needs `--confirm` with the table's name.
    #[error("nothing was dropped: the confirmation must repeat the table's name, `{table}`, not `{confirmed}`")]
    NotConfirmed { table: String, confirmed: String },
    /// `watch` repeats only commands that display something.
    #[error("`watch` repeats commands that show something, not `{command}`")]
    NotWatchable { command: String },
    /// Standard input cannot be a file argument, because it supplies the commands.
    #[error("cannot use `-` as the file while commands are read from the standard input: give a file name")]
    InputTaken,
    /// The file has none of the three JSON shapes that `import` reads.
    #[error("{path} is neither JSON Lines, nor an array of objects, nor an object with one array of objects: {reason}")]
    NotRecords { path: String, reason: JsonTextError },
    /// The name of an export announces a format that it cannot have.
    #[error(
        "an export cannot be a `.{extension}` file: end its name in `.jsonl`, `.csv` or `.tsv`, with or without `.gz`"
    )]
    OtherFormat { extension: String },
    /// The columns of a CSV file do not fit the import.
    #[error("{path}: {reason}")]
    BadColumns { path: String, reason: String },
    /// The file is incomplete, or has an error after which its records cannot be told apart.
    #[error("{path}: nothing was imported: {reason}")]
    Malformed {
        /// The path as it was typed.
        path: String,
        /// The error and its line.
        reason: String,
    },
    /// The file is not valid in the encoding in which it is read.
    #[error("{path}: line {line} {reason}")]
    NotText {
        path: String,
        /// The first invalid line.
        line: u64,
        reason: NotText,
    },
}

impl From<OtherKey> for UsageError {
    fn from(OtherKey { attribute, given }: OtherKey) -> Self {
        Self::OtherKey { attribute, given }
    }
}

impl UsageError {
    /// Converts the argument parser's error. Drops its prefix and its advice to try `--help`, which
    /// a REPL line does not have.
    pub(crate) fn of_arguments(error: &clap::Error) -> Self {
        let unknown = error.get(ContextKind::InvalidSubcommand);
        if let (ErrorKind::InvalidSubcommand, Some(ContextValue::String(command))) = (error.kind(), unknown) {
            return Self::UnknownCommand { command: command.clone(), hint: nearest_command(command) };
        }
        if let Some(mistake) = error.source().and_then(|cause| cause.downcast_ref::<MalformedStatement>()) {
            return Self::Arguments { text: mistake.to_string() };
        }
        let text = error.render().to_string();
        let text = text.strip_prefix("error: ").unwrap_or(&text);
        let text = text.split("\n\nFor more information").next().unwrap_or(text);
        Self::Arguments { text: text.trim_end().to_owned() }
    }

    pub fn exit(&self) -> Exit {
        Exit::Usage
    }

    /// Whether more input could complete the line.
    pub fn is_incomplete(&self) -> bool {
        match self {
            Self::OpenQuote { .. } => true,
            Self::Json(error) => error.is_incomplete(),
            _ => false,
        }
    }
}

/// The largest edit distance at which a command is suggested.
const TYPOS_MAX: usize = 2;

fn nearest_command(name: &str) -> String {
    let line = Line::command();
    let names = line.get_subcommands().map(clap::Command::get_name).chain(["help", "exit"]);
    let distance = |known: &str| strsim::damerau_levenshtein(&name.to_ascii_lowercase(), known);
    match names.min_by_key(|known| distance(known)) {
        // A known name stands in the wrong place, as in `settings get`.
        Some(nearest) if nearest != name && distance(nearest) <= TYPOS_MAX.min(name.chars().count() / 2) => {
            format!("did you mean `{nearest}`?")
        }
        _ => "`help` lists the commands".to_owned(),
    }
}
