//! A record of a file, and the errors that spoil one record or the whole file.

use std::fmt;
use std::io;

use serde_json::{Map, Value};
use thiserror::Error;

use crate::admin::cli::json_text::JsonTextError;
use crate::admin::files::encoding::NotText;
use crate::record_reader::RECORD_MAX_BYTES;

/// One record, or why it is none.
#[derive(Clone, Debug, PartialEq)]
pub struct Record {
    /// Where it stands.
    pub place: Place,
    /// Its attributes.
    pub object: Result<Map<String, Value>, RecordError>,
    /// How many bytes of the file have been read up to its end.
    pub read_bytes: u64,
    /// Whether its file has only texts: keys become what the table says that they are.
    pub is_text: bool,
}

/// Where a record stands in its file, counted from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    /// A line of JSON Lines.
    Line(u64),
    /// A place in an array.
    Index(u64),
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Line(number) => write!(f, "line {number}"),
            Self::Index(number) => write!(f, "record {number}"),
        }
    }
}

/// Why something is not a record. The others are read all the same.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum RecordError {
    /// A line that is not in the encoding of the file.
    #[error(transparent)]
    NotText(#[from] NotText),
    /// A line that is not JSON.
    #[error("{}", .0.short())]
    Malformed(JsonTextError),
    /// JSON that is not an object.
    #[error("is {found}, not an object")]
    NotAnObject {
        /// What it is.
        found: &'static str,
    },
    /// A line of a table with fewer or more fields than the first line.
    #[error("has {found} fields, and the first line names {named} columns")]
    OtherColumns {
        /// The fields of this line.
        found: usize,
        /// The columns.
        named: usize,
    },
    /// A row with a value in a column that the header does not name.
    #[error("has a value in column {column}, which has no name")]
    UnnamedColumn {
        /// The column, counted from 1.
        column: usize,
    },
    /// A row in which a quoted cell goes on after its closing quote.
    #[error("has text after the closing quote of a cell: within quotes, a quote is written twice")]
    StrayQuote,
    /// A line that is too long to be read.
    #[error("is longer than {} MiB", RECORD_MAX_BYTES >> 20)]
    TooLong,
    /// JSON that is too large to be parsed.
    #[error("has more values than an item can hold")]
    TooManyValues,
}

/// Why a file as a whole cannot be read.
#[derive(Debug, Error)]
pub enum FileError {
    /// The system says so.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// It has none of the three shapes.
    #[error("{0}")]
    NotRecords(JsonTextError),
    /// It looks like a table of text, and no column has the name of the key.
    #[error(
        "it looks like a table with the columns {names}: `--key COLUMN` says which of them is the key, instead of {key}"
    )]
    NoKeyColumn {
        /// The name that was looked for.
        key: String,
        /// The columns.
        names: String,
    },
    /// A table of text with two columns of one name.
    #[error("two columns are called {name:?}")]
    ColumnTwice {
        /// The name.
        name: String,
    },
    /// It is a single JSON document, and is not in its encoding.
    #[error("line {line} {reason}")]
    NotText {
        /// The first line that is not.
        line: u64,
        /// What it is instead.
        reason: NotText,
    },
}
