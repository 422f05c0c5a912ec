//! Converts the cells of CSV to the types that the table declares or the command names.
//!
//! A type is never guessed from a cell, because `1234` may be a postal code. A column that seems to
//! need a type is reported instead.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use slipring_item::{AttributeValue, Item, MAX_ITEM_BYTES, TableSchema, value_from_json};
use slipring_util::record_reader::has_too_many_values;
use thiserror::Error;

use super::decimal_mark::DecimalMark;
use super::dynamodb_json::console_cell;
use crate::cli::json_text;
use crate::files::column_type::{ColumnType, TypedColumn};

/// A cell that does not have the type of its column.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("has {cell:?} in the column {column:?}, which is not {expected}")]
pub struct CellError {
    column: String,
    cell: String,
    expected: &'static str,
}

pub(super) struct ColumnTypes {
    pub(super) decimal_mark: DecimalMark,
    known: BTreeMap<String, ColumnType>,
    /// For each other column, the type that all of its cells have looked like so far.
    apparent: BTreeMap<String, ColumnType>,
}

impl ColumnTypes {
    pub(super) fn of(table: &TableSchema) -> Self {
        Self { decimal_mark: DecimalMark::Assumed, known: ColumnType::declared(table), apparent: BTreeMap::new() }
    }

    /// A type that the command names replaces the declared one.
    pub(super) fn set(&mut self, column: &TypedColumn) {
        self.known.insert(column.name.clone(), column.kind);
    }

    /// Converts an item whose values are all texts. An empty cell of another type is left out.
    pub(super) fn convert(&mut self, texts: Item) -> Result<Item, CellError> {
        let (mut item, mut bytes) = (Item::new(), 0);
        for (column, mut value) in texts {
            // An item that is too large will be refused, so its other cells need no parsing.
            if let (AttributeValue::S(cell), true) = (&value, bytes <= MAX_ITEM_BYTES) {
                match self.known.get(&column) {
                    None => self.observe(&column, cell),
                    Some(ColumnType::Text) => {}
                    Some(_) if cell.trim().is_empty() => continue,
                    Some(kind) => value = self.parse(&column, *kind, cell)?,
                }
            }
            bytes += value.size();
            item.insert(column, value);
        }
        Ok(item)
    }

    fn parse(&self, column: &str, kind: ColumnType, cell: &str) -> Result<AttributeValue, CellError> {
        let (value, expected) = match kind {
            ColumnType::Text => return Ok(AttributeValue::S(cell.to_owned())),
            ColumnType::Number => {
                (self.decimal_mark.parse(cell).map(AttributeValue::N), self.decimal_mark.expectation())
            }
            ColumnType::Binary => (binary(cell), "base64"),
            ColumnType::Boolean => (boolean(cell), "true or false"),
            ColumnType::Json => (json(cell), "a value in JSON"),
            ColumnType::DynamoDb => (console_cell(cell).or_else(|| json(cell)), "a value in DynamoDB JSON"),
        };
        value.ok_or_else(|| CellError { column: column.to_owned(), cell: format!("{cell:.40}"), expected })
    }

    fn observe(&mut self, column: &str, cell: &str) {
        match self.apparent.get_mut(column) {
            _ if cell.is_empty() => {}
            Some(ColumnType::Text) => {}
            Some(so_far) => *so_far = so_far.join(apparent_type(cell)).unwrap_or(ColumnType::Text),
            None => drop(self.apparent.insert(column.to_owned(), apparent_type(cell))),
        }
    }

    /// Names the columns that were imported as texts although none of their cells looks like one.
    pub(super) fn note(&self) -> Option<String> {
        let options = TypedColumn::options(self.apparent.iter().map(|(name, kind)| (name.as_str(), *kind)))?;
        Some(format!(
            "some columns are imported as texts and look like other types: `{options}` converts them, in an import that replaces the items"
        ))
    }
}

/// The type that a cell looks like. JSON has no number `007`, so that cell is a text.
fn apparent_type(cell: &str) -> ColumnType {
    if ["true", "false"].iter().any(|word| cell.eq_ignore_ascii_case(word)) {
        return ColumnType::Boolean;
    }
    if console_cell(cell).is_some() {
        return ColumnType::DynamoDb;
    }
    json(cell).map_or(ColumnType::Text, |value| ColumnType::of(&value))
}

/// Bytes are base64, which an export wraps as `{"$binary": "..."}`.
fn binary(cell: &str) -> Option<AttributeValue> {
    let bare = STANDARD.decode(cell.trim()).ok().map(|bytes| AttributeValue::B(bytes.into()));
    bare.or_else(|| json(cell).filter(|value| matches!(value, AttributeValue::B(_))))
}

fn boolean(cell: &str) -> Option<AttributeValue> {
    match cell.trim().to_ascii_lowercase().as_str() {
        "true" | "t" | "yes" | "1" => Some(AttributeValue::Bool(true)),
        "false" | "f" | "no" | "0" => Some(AttributeValue::Bool(false)),
        _ => None,
    }
}

fn json(cell: &str) -> Option<AttributeValue> {
    if has_too_many_values(cell.as_bytes()) { None } else { value_from_json(&json_text::parse(cell).ok()?).ok() }
}
