//! Reads the rows of CSV (RFC 4180) with any delimiter, and with LF, CRLF or CR between rows.
//!
//! The `csv` crate accepts any quoting, so one unclosed quote turns the rest of a file into a
//! single cell without an error. This reader refuses that file. It skips what spreadsheets add: a
//! byte order mark, a first line `sep=;`, and rows without a value.

use std::io::{self, BufReader, Read};
use std::mem;

use super::limits::{BYTE_ORDER_MARK, RECORD_MAX_BYTES, RECORD_MAX_VALUES, Unreadable};

/// Old programs for Windows end a file with this character.
const CONTROL_Z: u8 = 0x1A;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cell {
    pub text: Vec<u8>,
    pub is_quoted: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Row {
    /// The line in which the row begins, counted from 1.
    pub line: u64,
    pub cells: Vec<Cell>,
    /// Text follows the closing quote of a cell, so the cells may not be the intended ones.
    pub has_stray_quote: bool,
}

pub struct CsvReader<R> {
    input: io::Bytes<BufReader<R>>,
    delimiter: u8,
    skips_leading_spaces: bool,
    is_first_row: bool,
    line: u64,
    previous: u8,
    read_bytes: u64,
}

/// The reader's position within a cell.
#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Start,
    Bare,
    Quoted,
    /// After a quote in a quoted cell, which ends the cell unless another quote follows.
    AfterQuote,
    /// In the spaces between a closing quote and the delimiter.
    Closed,
}

impl<R: Read> CsvReader<R> {
    /// Creates a reader. A first line `sep=X` overrides `delimiter`.
    pub fn new(input: R, delimiter: u8) -> Self {
        let input = BufReader::new(input).bytes();
        Self { input, delimiter, skips_leading_spaces: false, is_first_row: true, line: 1, previous: 0, read_bytes: 0 }
    }

    /// From now on, spaces after a delimiter are not part of the cell.
    pub fn skip_leading_spaces(&mut self) {
        self.skips_leading_spaces = true;
    }

    pub fn delimiter(&self) -> u8 {
        self.delimiter
    }

    pub fn read_bytes(&self) -> u64 {
        self.read_bytes
    }

    /// Returns the next row that has a value. After an error, the rest of the file cannot be read.
    pub fn next_row(&mut self) -> io::Result<Option<Row>> {
        while let Some(row) = self.read_row()? {
            if row.is_blank() {
                continue;
            }
            match mem::take(&mut self.is_first_row).then(|| row.declared_delimiter(self.delimiter)).flatten() {
                Some(declared) => self.delimiter = declared,
                None => return Ok(Some(row)),
            }
        }
        Ok(None)
    }

    fn read_row(&mut self) -> io::Result<Option<Row>> {
        let (mut row, mut cell) = (Row { line: self.line, ..Row::default() }, Cell::default());
        let (mut state, mut quote_line, start) = (State::Start, self.line, self.read_bytes);
        while let Some(byte) = self.next_byte()? {
            state = match (state, byte) {
                (State::Quoted, b'"') => State::AfterQuote,
                (State::Quoted, _) | (State::AfterQuote, b'"') => cell.push(byte, State::Quoted),
                (_, b'\n' | b'\r') => return Ok(Some(row.ending_with(cell))),
                _ if byte == self.delimiter => {
                    row.cells.push(mem::take(&mut cell));
                    State::Start
                }
                (State::Start, b'"') => {
                    (cell.is_quoted, quote_line) = (true, self.line);
                    State::Quoted
                }
                (State::Start, b' ') if self.skips_leading_spaces => State::Start,
                (State::Start | State::Bare, _) => cell.push(byte, State::Bare),
                (State::AfterQuote | State::Closed, b' ') => State::Closed,
                _ if quote_line < self.line => {
                    return Err(Unreadable::MismatchedQuote { line: quote_line, next: self.line }.into());
                }
                _ => {
                    row.has_stray_quote = true;
                    cell.push(byte, State::Bare)
                }
            };
            if self.read_bytes == BYTE_ORDER_MARK.len() as u64 && cell.text == BYTE_ORDER_MARK {
                (cell, state) = (Cell::default(), State::Start);
            }
            row.check_size(self.read_bytes - start, (state == State::Quoted).then_some(quote_line))?;
        }
        if state == State::Quoted {
            return Err(Unreadable::OpenQuote { line: quote_line }.into());
        }
        Ok((self.read_bytes > start).then(|| row.ending_with(cell)))
    }

    fn next_byte(&mut self) -> io::Result<Option<u8>> {
        let Some(byte) = self.input.next().transpose()? else { return Ok(None) };
        self.line += u64::from(byte == b'\r' || (byte == b'\n' && self.previous != b'\r'));
        self.previous = byte;
        self.read_bytes += 1;
        Ok(Some(byte))
    }
}

impl Cell {
    fn push(&mut self, byte: u8, next: State) -> State {
        self.text.push(byte);
        next
    }

    pub fn is_blank(&self) -> bool {
        self.text.iter().all(|byte| byte.is_ascii_whitespace() || *byte == CONTROL_Z)
    }
}

impl Row {
    fn ending_with(mut self, cell: Cell) -> Self {
        self.cells.push(cell);
        self
    }

    /// Quoted white space counts as a value, because the quotes show that it is intended.
    fn is_blank(&self) -> bool {
        self.cells.iter().all(|cell| cell.text.is_empty() || (!cell.is_quoted && cell.is_blank()))
    }

    fn check_size(&self, bytes: u64, open_quote_line: Option<u64>) -> Result<(), Unreadable> {
        match open_quote_line {
            _ if self.cells.len() >= RECORD_MAX_VALUES => Err(Unreadable::TooWide { line: self.line }),
            _ if bytes <= RECORD_MAX_BYTES as u64 => Ok(()),
            Some(line) => Err(Unreadable::LongQuote { line }),
            None => Err(Unreadable::TooLong { line: self.line }),
        }
    }

    /// The `X` of Excel's line `sep=X`, if this row is that line, read with `delimiter`.
    fn declared_delimiter(&self, delimiter: u8) -> Option<u8> {
        let (first, rest) = self.cells.split_first()?;
        let declared = match first.text.strip_prefix(b"sep=")? {
            [] if !rest.is_empty() => delimiter,
            [declared] if declared.is_ascii() && *declared != b'"' => *declared,
            _ => return None,
        };
        rest.iter().all(Cell::is_blank).then_some(declared)
    }
}

#[cfg(test)]
mod tests {
    use ::csv::{QuoteStyle, Terminator, WriterBuilder};
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn it_reads_what_the_csv_crate_writes(
            rows in prop::collection::vec(("[a-z]", prop::collection::vec("[a ,;\"\r\nä]{0,5}", 0..4)), 0..5),
            delimiter in prop::sample::select(&b",;\t"[..]),
            style in prop::sample::select(&[QuoteStyle::Always, QuoteStyle::Necessary][..]),
            end in prop::sample::select(&[Terminator::CRLF, Terminator::Any(b'\n'), Terminator::Any(b'\r')][..]),
        ) {
            let rows: Vec<Vec<String>> = rows.into_iter().map(|(key, rest)| [vec![key], rest].concat()).collect();
            let mut builder = WriterBuilder::new();
            builder.delimiter(delimiter).quote_style(style).terminator(end).flexible(true);
            let mut writer = builder.from_writer(Vec::new());
            rows.iter().for_each(|row| writer.write_record(row).unwrap());
            let file = writer.into_inner().unwrap();
            let mut reader = CsvReader::new(file.as_slice(), delimiter);
            let texts = |row: Row| row.cells.into_iter().map(|cell| String::from_utf8(cell.text).unwrap()).collect();
            let read: Vec<Vec<String>> = std::iter::from_fn(|| reader.next_row().unwrap()).map(texts).collect();
            prop_assert_eq!(read, rows);
        }
    }
}
