//! The items of one file of an import, in DynamoDB JSON or in CSV.

use std::collections::BTreeSet;
use std::io::{self, BufReader, Read};

use slipring_item::vector::VectorError;
use slipring_item::{IndexKeyError, Item, ItemError, KeyAttribute, KeyError, KeyKind, MAX_NAME_BYTES, TableSchema};
use slipring_messages::transfer::ImportForm;
use slipring_util::record_reader::{BYTE_ORDER_MARK, CsvReader, JsonScanner, Row, has_too_many_values};
use thiserror::Error;

use super::item_parser::parse_item;

type Text = Box<dyn Read + Send>;

pub(super) enum Records {
    Json(JsonScanner<BufReader<Text>>),
    Csv { rows: CsvReader<Text>, columns: Vec<KeyAttribute> },
}

pub(super) struct Record {
    /// The line in which it begins.
    pub(super) line: u64,
    pub(super) item: Result<Item, RecordError>,
}

/// Why a record is not an item of the table. The other records are imported.
#[derive(Debug, Error)]
pub(super) enum RecordError {
    #[error("it has more values than an item can hold")]
    TooManyValues,
    /// The parser counts lines from the start of the record, so its position is left out.
    #[error("it is not an item in DynamoDB JSON: {}", without_place(.0))]
    Json(#[from] serde_json::Error),
    #[error("it has text after the closing quote of a cell")]
    StrayQuote,
    #[error("it has {found} columns, and the header has {expected}")]
    Width { found: usize, expected: usize },
    #[error("its column {column} is not UTF-8")]
    NotUtf8 { column: String },
    #[error(transparent)]
    Item(#[from] ItemError),
    #[error(transparent)]
    Key(#[from] KeyError),
    #[error(transparent)]
    IndexKey(#[from] IndexKeyError),
    #[error(transparent)]
    Vector(#[from] VectorError),
}

fn without_place(error: &serde_json::Error) -> String {
    let message = error.to_string();
    message.rsplit_once(" at line ").map_or(message.as_str(), |(reason, _)| reason).to_owned()
}

impl Records {
    pub(super) fn open(text: Text, form: &ImportForm, table: &TableSchema) -> io::Result<Self> {
        let Some(delimiter) = form.delimiter else {
            return Ok(Self::Json(JsonScanner::new(Vec::new(), BufReader::new(text))));
        };
        let mut rows = CsvReader::new(text, delimiter);
        let names = match &form.header {
            Some(names) => names.clone(),
            None => names_in(rows.next_row()?.unwrap_or_default())?,
        };
        check_names(&names)?;
        let column = |name: String| {
            let kind = table.settings.attributes.iter().find(|key| key.name == name).map_or(KeyKind::S, |key| key.kind);
            KeyAttribute { name, kind }
        };
        Ok(Self::Csv { rows, columns: names.into_iter().map(column).collect() })
    }

    pub(super) fn next_record(&mut self) -> io::Result<Option<Record>> {
        match self {
            Self::Csv { rows, columns } => {
                Ok(rows.next_row()?.map(|row| Record { line: row.line, item: item_of_row(&row, columns) }))
            }
            Self::Json(scanner) => {
                while scanner.peek()?.is_some() {
                    let text = scanner.value_within_line()?;
                    text.check_length()?;
                    let json = text.bytes.strip_prefix(BYTE_ORDER_MARK).unwrap_or(&text.bytes).trim_ascii();
                    if !json.is_empty() {
                        return Ok(Some(Record { line: text.start.line, item: item_of_json(json) }));
                    }
                }
                Ok(None)
            }
        }
    }
}

fn names_in(header: Row) -> io::Result<Vec<String>> {
    if header.has_stray_quote {
        return Err(io::Error::other("the header has text after the closing quote of a cell"));
    }
    let names: Result<_, _> = header.cells.into_iter().map(|cell| String::from_utf8(cell.text)).collect();
    names.map_err(|_| io::Error::other("the header is not UTF-8"))
}

fn check_names(names: &[String]) -> io::Result<()> {
    let mut seen = BTreeSet::new();
    for name in names.iter().filter(|name| !name.is_empty()) {
        if name.len() > MAX_NAME_BYTES {
            return Err(io::Error::other(format!("the name of a column is longer than {MAX_NAME_BYTES} bytes")));
        }
        if !seen.insert(name) {
            return Err(io::Error::other(format!("the header has the column {name:.255} twice")));
        }
    }
    Ok(())
}

fn item_of_json(json: &[u8]) -> Result<Item, RecordError> {
    if has_too_many_values(json) { Err(RecordError::TooManyValues) } else { Ok(parse_item(json)?) }
}

fn item_of_row(row: &Row, columns: &[KeyAttribute]) -> Result<Item, RecordError> {
    if row.has_stray_quote {
        return Err(RecordError::StrayQuote);
    }
    if row.cells.len() != columns.len() {
        return Err(RecordError::Width { found: row.cells.len(), expected: columns.len() });
    }
    let mut item = Item::new();
    for (column, cell) in columns.iter().zip(&row.cells).filter(|(_, cell)| !cell.text.is_empty()) {
        let text = str::from_utf8(&cell.text).map_err(|_| RecordError::NotUtf8 { column: column.name.clone() })?;
        item.insert(column.name.clone(), column.value_from_text(text)?.into());
    }
    Ok(item)
}
