//! Opens the file of an import: finds out its kind, and checks it before anything is written.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Seek as _};
use std::path::Path;

use encoding_rs::Encoding;

use super::columns::{Columns, Layout, first_names};
use super::prefix::Prefix;
use super::record::{FileError, Record};
use super::records::Records;
use crate::files::encoding::{self, Checked, Text};
use crate::files::formulas::Formulas;

pub(super) type Input = Box<dyn BufRead + Send>;

/// The records of a file, in order.
pub struct Contents {
    /// Each record, or the error that makes the rest of the file unreadable.
    pub records: Box<dyn Iterator<Item = io::Result<Record>> + Send>,
    /// Whether the file is read as it is stored: neither decompressed nor decoded.
    pub is_as_stored: bool,
}

/// How a file is read.
pub(super) struct Options {
    pub(super) encoding: Option<&'static Encoding>,
    /// The attribute that becomes the partition key.
    pub(super) key: String,
    pub(super) formulas: Formulas,
}

pub(super) enum Kind {
    JsonLines,
    JsonDocument,
    Csv { names: Vec<String>, layout: Layout, separator: u8 },
}

pub(super) struct Source {
    pub(super) contents: Contents,
    pub(super) kind: Kind,
    /// The size of the file, if progress can be measured against it.
    pub(super) total_bytes: Option<u64>,
}

impl Source {
    /// Opens a file, or the standard input for `-`.
    pub(super) fn open(path: &Path, options: &Options) -> Result<Self, FileError> {
        if path == Path::new("-") {
            return Self::read(Box::new(BufReader::new(io::stdin())), options);
        }
        Self::of_file(File::open(path)?, options)
    }

    /// In CSV and in a JSON document one error can spoil all that follows. So a regular file of
    /// these kinds is read to its end first. A pipe cannot be read twice, and stops at the error.
    pub(super) fn of_file(mut file: File, options: &Options) -> Result<Self, FileError> {
        let metadata = file.metadata()?;
        if metadata.is_file() {
            check_if_packed(&mut file)?;
        }
        let mut source = Self::read(Box::new(BufReader::new(file.try_clone()?)), options)?;
        if metadata.is_file() && !matches!(source.kind, Kind::JsonLines) {
            source.contents.records.try_for_each(|record| record.map(drop))?;
            file.rewind()?;
            source = Self::read(Box::new(BufReader::new(file)), options)?;
        }
        source.total_bytes = (metadata.is_file() && source.contents.is_as_stored).then_some(metadata.len());
        Ok(source)
    }

    pub(super) fn read(input: Input, Options { encoding, key, formulas }: &Options) -> Result<Self, FileError> {
        let Text { reader, decoded_from, is_unpacked } = encoding::open(input, *encoding)?;
        let is_as_stored = decoded_from.is_none() && !is_unpacked;
        let source = |records, kind| Self { contents: Contents { records, is_as_stored }, kind, total_bytes: None };
        let (mut prefix, mut names) = (Prefix::read(reader)?, None);
        if !matches!(prefix.first_line().first(), None | Some(b'{' | b'[')) {
            prefix.read_more()?;
            if let Some(layout) = Layout::find(&prefix.bytes, key, *formulas) {
                let columns = Columns::open(prefix, layout, *formulas, Checked::new(decoded_from))?;
                let kind = Kind::Csv { names: columns.names.clone(), layout, separator: columns.separator() };
                return Ok(source(Box::new(columns), kind));
            }
            names = first_names(&prefix.bytes);
        }
        // A damaged first line of JSON may look like a header, so the file is tried as JSON first.
        let records = Records::after(prefix, key, decoded_from).map_err(|error| match (error, names) {
            (FileError::NotRecords(_), Some(names)) => FileError::NoKeyColumn { key: key.clone(), names },
            (error, _) => error,
        })?;
        let kind = if records.is_lines() { Kind::JsonLines } else { Kind::JsonDocument };
        Ok(source(Box::new(records), kind))
    }
}

/// Damaged gzip can unpack to plausible values, and only the checksum at its end gives it away.
fn check_if_packed(file: &mut File) -> io::Result<()> {
    let Text { mut reader, is_unpacked, .. } = encoding::open(Box::new(BufReader::new(file.try_clone()?)), None)?;
    if is_unpacked {
        io::copy(&mut reader, &mut io::sink()).map_err(|error| match error.raw_os_error() {
            Some(_) => error,
            None => io::Error::new(io::ErrorKind::InvalidData, format!("its gzip is damaged or cut off ({error})")),
        })?;
    }
    file.rewind()
}
