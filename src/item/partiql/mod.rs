//! DynamoDB's dialect of PartiQL. A statement becomes the conditions and updates of
//! [`expression`](super::expression), so that there is only one evaluator.
//!
//! ```text
//!   text ──▶ tokens ──▶ tree + parameters ──▶ Statement + table ──▶ key
//! ```
//!
//! Each phase ends before the next begins, so a mistake of an earlier phase is reported first. Only
//! the errors of the first two begin with "Statement wasn't well formed".
//!
//! | phase | files |
//! |---|---|
//! | tokens | `tokens`, `keywords` |
//! | syntax | `expressions` and `clauses` move the `cursor`, and build the `tree` |
//! | meaning | `values`, `conditions`, `updates`, `statements` |
//! | table | `keys` finds the key of the one item that a `WHERE` names |
//!
//! `error` has the messages.

mod clauses;
mod conditions;
mod cursor;
mod error;
mod expressions;
mod keys;
mod keywords;
mod statements;
#[cfg(test)]
mod tests;
mod tokens;
mod tree;
mod updates;
mod values;

pub use error::StatementError;
pub use keys::{KeyMistake, check_key, split_key};
pub use tokens::{CHARS_MAX, parse_number, possible_tables, value_bytes, without_leading_comments};

use super::codec::{CodecError, encode_borrowed};
use super::expression::{Condition, DocumentPath, PathStep, Update};
use super::value::Item;

/// A statement whose parameters have been filled in.
#[derive(Clone, Debug, PartialEq)]
pub struct Statement {
    pub table: String,
    /// The `WHERE`.
    pub condition: Option<Condition>,
    pub verb: Verb,
    /// Whether it comes from `slipring-admin` or the console, which have plainer errors.
    pub is_typed: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Verb {
    Select(Select),
    Insert(Item),
    Update(Update, Option<Returning>),
    Delete(Option<Returning>),
    /// `EXISTS(SELECT …)`, which checks an item in a transaction.
    Exists,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Select {
    pub index: Option<String>,
    /// Empty for `*`.
    pub columns: Vec<DocumentPath>,
    /// Each attribute of `ORDER BY`, and whether it descends.
    pub order: Vec<(String, bool)>,
    /// What is wrong with the columns. DynamoDB reports it only once it has found the source.
    pub refusal: Option<StatementError>,
}

/// `RETURNING ALL OLD *` and its relatives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Returning {
    pub only_modified: bool,
    pub is_new: bool,
}

impl Returning {
    const ALL: [Self; 4] = [
        Self { only_modified: false, is_new: false },
        Self { only_modified: false, is_new: true },
        Self { only_modified: true, is_new: false },
        Self { only_modified: true, is_new: true },
    ];

    fn keywords(self) -> &'static str {
        match (self.only_modified, self.is_new) {
            (false, false) => "ALL OLD",
            (false, true) => "ALL NEW",
            (true, false) => "MODIFIED OLD",
            (true, true) => "MODIFIED NEW",
        }
    }
}

impl Statement {
    pub fn is_read(&self) -> bool {
        matches!(self.verb, Verb::Select(_))
    }
}

impl Select {
    /// Returns the named columns of an encoded item, encoded. `SELECT *` names none.
    pub fn row(&self, item: &[u8]) -> Result<bytes::Bytes, CodecError> {
        let named = Item::decode_named(item, self.columns.iter().map(DocumentPath::root))?;
        let columns = self.columns.iter().filter_map(|path| Some((column_name(path), path.find(&named)?)));
        Ok(encode_borrowed(&columns.collect()))
    }
}

/// A nested column is named from its last name on, such as `b[0]` for `a.b[0]`.
fn column_name(path: &DocumentPath) -> String {
    path.steps().iter().fold(path.root().to_owned(), |name, step| match step {
        PathStep::Name(next) => next.clone(),
        PathStep::Index(index) => format!("{name}[{index}]"),
    })
}
