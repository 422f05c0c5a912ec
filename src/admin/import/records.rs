//! The records of a file, whichever of three shapes it has.
//!
//! ```text
//!   JSON Lines              {"id": 1}⏎{"id": 2}⏎                 read line by line, a bad line
//!                                                                spoils only itself
//!   an array                [{"id": 1}, {"id": 2}]               read as a whole
//!   an object with one      {"records": [{"id": 1}, {"id": 2}]}  read as a whole
//! ```
//!
//! Values that follow each other without being one to a line, as `jq` prints them, are read as a
//! whole too.

use std::collections::VecDeque;
use std::fmt;
use std::io::{self, BufRead};

use encoding_rs::Encoding;
use serde_json::{Map, Value};
use thiserror::Error;

use crate::admin::encoding::{Checked, NotText};
use crate::admin::json_text::{self, JsonTextError};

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
    /// It is read as a whole, and is not in its encoding.
    #[error("line {line} {reason}")]
    NotText {
        /// The first line that is not.
        line: u64,
        /// What it is instead.
        reason: NotText,
    },
}

/// The records of a file, in order.
pub struct Records<R> {
    reader: R,
    checked: Checked,
    /// Lines that were read to find out the shape.
    peeked: VecDeque<(u64, Vec<u8>)>,
    /// The records of a file that is read as a whole.
    whole: std::vec::IntoIter<Value>,
    read_bytes: u64,
    lines: u64,
    indexes: u64,
}

impl<R: BufRead> Records<R> {
    /// Finds out the shape. A single object with one array is a record of its own if that array is
    /// what `key` names.
    ///
    /// # Errors
    ///
    /// The file cannot be read or has none of the shapes.
    pub fn open(reader: R, key: &str) -> Result<Self, FileError> {
        Self::decoded(reader, key, None)
    }

    /// The same for a file that was in another encoding than UTF-8.
    ///
    /// # Errors
    ///
    /// The file cannot be read or has none of the shapes.
    pub fn decoded(reader: R, key: &str, from: Option<&'static Encoding>) -> Result<Self, FileError> {
        let (checked, whole) = (Checked::new(from), Vec::new().into_iter());
        let peeked = VecDeque::new();
        let mut records = Self { reader, checked, peeked, whole, read_bytes: 0, lines: 0, indexes: 0 };
        let Some((number, first)) = records.next_line()? else { return Ok(records) };
        // An object that is not text spoils only itself: no file is read as a whole for it.
        if std::str::from_utf8(&first).is_err() && is_braced(&first) {
            records.peeked.push_back((number, first));
            return Ok(records);
        }
        match serde_json::from_slice::<Value>(&first) {
            Ok(Value::Array(_)) | Err(_) => records.read_whole(number, first, key)?,
            Ok(mut value) => match take_sole_array(&mut value, key) {
                None => records.peeked.push_back((number, first)),
                Some(array) => match records.next_line()? {
                    None => {
                        let text = std::str::from_utf8(&first).unwrap_or_default();
                        // The shape was found without looking for members that stand twice.
                        json_text::parse(text).map_err(FileError::NotRecords)?;
                        records.whole = array.into_iter();
                    }
                    Some(second) => records.peeked.extend([(number, first), second]),
                },
            },
        }
        Ok(records)
    }

    fn read_whole(&mut self, number: u64, first: Vec<u8>, key: &str) -> Result<(), FileError> {
        let mut text = vec![b'\n'; usize::try_from(number).unwrap_or(1).saturating_sub(1)];
        text.extend(&first);
        self.read_bytes += self.reader.read_to_end(&mut text)? as u64;
        let text = match self.checked.text(&text) {
            Ok(text) => text.to_owned(),
            Err(_) => return self.read_lines(&text),
        };
        match json_text::parse_all(&text) {
            Ok(mut values) if values.len() == 1 => self.whole = of_document(values.remove(0), key).into_iter(),
            Ok(values) => self.whole = values.into_iter(),
            Err(error) => {
                let is_lines = text.lines().any(|line| matches!(serde_json::from_str(line), Ok(Value::Object(_))));
                if !is_lines {
                    return Err(FileError::NotRecords(error));
                }
                let lines = text.split('\n').map(|line| line.as_bytes().to_vec());
                self.peeked = (1..).zip(lines).filter(|(_, line)| !is_blank(line)).collect();
            }
        }
        Ok(())
    }

    /// A file with bytes that are not text is read line by line, if lines are what it consists of.
    fn read_lines(&mut self, text: &[u8]) -> Result<(), FileError> {
        let lines = (1..).zip(text.split(|byte| *byte == b'\n'));
        let is_record = |line: &[u8]| matches!(serde_json::from_slice(line), Ok(Value::Object(_)));
        if text.split(|byte| *byte == b'\n').any(is_record) {
            self.peeked = lines.filter(|(_, line)| !is_blank(line)).map(|(line, text)| (line, text.to_vec())).collect();
            return Ok(());
        }
        // What has been seen of the whole file helps to guess.
        for (line, text) in lines {
            if let Err(reason) = self.checked.text(text) {
                return Err(FileError::NotText { line, reason });
            }
        }
        Ok(())
    }

    /// The next line that is not blank, with its number, without a byte order mark.
    fn next_line(&mut self) -> io::Result<Option<(u64, Vec<u8>)>> {
        loop {
            let mut line = Vec::new();
            let read = self.reader.read_until(b'\n', &mut line)?;
            if read == 0 {
                return Ok(None);
            }
            self.read_bytes += read as u64;
            self.lines += 1;
            if self.lines == 1 && line.starts_with("\u{feff}".as_bytes()) {
                line.drain(..3);
            }
            if !is_blank(&line) {
                return Ok(Some((self.lines, line)));
            }
        }
    }
}

impl<R: BufRead> Iterator for Records<R> {
    type Item = io::Result<Record>;

    fn next(&mut self) -> Option<Self::Item> {
        let (place, object) = if let Some(value) = self.whole.next() {
            self.indexes += 1;
            (Place::Index(self.indexes), of_value(value))
        } else {
            let line = match self.peeked.pop_front() {
                Some(line) => Ok(Some(line)),
                None => self.next_line(),
            };
            let (number, line) = match line.transpose()? {
                Ok(line) => line,
                Err(error) => return Some(Err(error)),
            };
            let value = self.checked.text(&line).map_err(RecordError::from);
            let value = value.and_then(|text| json_text::parse(text.trim_end()).map_err(RecordError::Malformed));
            (Place::Line(number), value.and_then(of_value))
        };
        Some(Ok(Record { place, object, read_bytes: self.read_bytes, is_text: false }))
    }
}

fn is_braced(line: &[u8]) -> bool {
    line.trim_ascii_start().starts_with(b"{") && line.trim_ascii_end().ends_with(b"}")
}

fn is_blank(line: &[u8]) -> bool {
    line.iter().all(u8::is_ascii_whitespace)
}

/// The array that is all there is in an object, or that a known tool puts beside what it says of
/// it, unless it belongs to the key.
fn take_sole_array(value: &mut Value, key: &str) -> Option<Vec<Value>> {
    let object = value.as_object_mut().filter(|object| !object.contains_key(key))?;
    let array = match object.len() {
        1 => object.values_mut().next(),
        // `aws dynamodb scan` and `query`.
        _ if object.contains_key("ScannedCount") => object.get_mut("Items"),
        _ if object.get("type").is_some_and(|kind| kind == "FeatureCollection") => object.get_mut("features"),
        _ => None,
    };
    match array {
        Some(Value::Array(array)) => Some(std::mem::take(array)),
        _ => None,
    }
}

fn of_document(mut value: Value, key: &str) -> Vec<Value> {
    match take_sole_array(&mut value, key) {
        Some(array) => array,
        None => match value {
            Value::Array(values) => values,
            other => vec![other],
        },
    }
}

fn of_value(value: Value) -> Result<Map<String, Value>, RecordError> {
    match value {
        Value::Object(object) => Ok(object),
        Value::Null => Err(RecordError::NotAnObject { found: "null" }),
        Value::Bool(_) => Err(RecordError::NotAnObject { found: "a boolean" }),
        Value::Number(_) => Err(RecordError::NotAnObject { found: "a number" }),
        Value::String(_) => Err(RecordError::NotAnObject { found: "a string" }),
        Value::Array(_) => Err(RecordError::NotAnObject { found: "an array" }),
    }
}
