//! A record of a file, and the errors that spoil one record or the whole file.

use std::fmt;
use std::io;

use serde_json::{Map, Value};
use slipring_util::record_reader::RECORD_MAX_BYTES;
use thiserror::Error;

use crate::cli::json_text::JsonTextError;
use crate::files::encoding::NotText;

/// One record of a file, or the error in its place.
#[derive(Clone, Debug, PartialEq)]
pub struct Record {
    pub place: Place,
    pub object: Result<Map<String, Value>, RecordError>,
    /// The offset in the file at which the record ends.
    pub read_bytes: u64,
    /// Whether all values are strings, as in CSV, and must be converted to their columns' types.
    pub is_text: bool,
}

/// The position of a record in its file, counted from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    /// A line of JSON Lines or CSV.
    Line(u64),
    /// The record's number in a JSON document.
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

/// Why a record is invalid. The other records are still read.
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
    NotAnObject { found: &'static str },
    /// A CSV row with fewer or more fields than the header.
    #[error("has {found} fields, and the first line names {named} columns")]
    OtherColumns {
        /// The number of fields in this row.
        found: usize,
        /// The number of named columns.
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
    /// Reading the file failed.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The file has none of the three JSON shapes.
    #[error("{0}")]
    NotRecords(JsonTextError),
    /// The file looks like CSV, but no column has the key's name.
    #[error(
        "it looks like a table with the columns {names}: choose the key column with `--key COLUMN`, because none is \
         named {key}"
    )]
    NoKeyColumn {
        /// The name that was looked for.
        key: String,
        /// The names of the columns.
        names: String,
    },
    /// A CSV file has two columns with the same name.
    #[error("two columns are called {name:?}")]
    ColumnTwice { name: String },
    /// The file ends with a page of a reply that says that further pages follow.
    #[error(
        "its last page has `{member}`, so further items are missing: append the other pages, or remove that member to \
         take only these items"
    )]
    MorePages { member: &'static str },
    /// A JSON document or a CSV header is not valid in the file's encoding.
    #[error("line {line} {reason}")]
    NotText {
        /// The first invalid line.
        line: u64,
        reason: NotText,
    },
}
