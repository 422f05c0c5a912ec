//! DynamoDB's dialect of PartiQL. A statement becomes the conditions and updates of
//! [`expression`](super::expression), so that there is only one evaluator.
//!
//! ```text
//!   text + parameters ── parse ──▶ Statement ── with a table's keys ──▶ the key of its item
//! ```
//!
//! | file | contents |
//! |---|---|
//! | `tokens` | splits the text, and says where it is wrong |
//! | `values`, `conditions`, `statements` | the grammar, from the inside out |
//! | `keys` | the key of the one item that a `WHERE` names |

mod conditions;
mod keys;
mod statements;
#[cfg(test)]
mod tests;
mod tokens;
mod values;

pub use keys::split_key;
pub use tokens::{CHARS_MAX, StatementError, possible_tables, value_bytes, without_leading_comments};

use super::expression::{Condition, DocumentPath, PathStep, Update};
use super::value::Item;

/// A statement whose parameters have been filled in.
#[derive(Clone, Debug, PartialEq)]
pub struct Statement {
    pub table: String,
    /// The `WHERE`.
    pub condition: Option<Condition>,
    pub verb: Verb,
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
}

/// `RETURNING ALL OLD *` and its relatives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Returning {
    pub only_modified: bool,
    pub is_new: bool,
}

impl Statement {
    pub fn is_read(&self) -> bool {
        matches!(self.verb, Verb::Select(_))
    }
}

impl Select {
    /// Returns the columns of an item, encoded.
    pub fn row(&self, item: &Item) -> bytes::Bytes {
        if self.columns.is_empty() {
            return item.to_bytes();
        }
        // The values are not copied, because many columns can name the same large one.
        let columns = self.columns.iter().filter_map(|path| Some((column_name(path), path.find(item)?)));
        super::codec::encode_borrowed(&columns.collect())
    }
}

/// A nested column is named from its last name on, such as `b[0]` for `a.b[0]`.
fn column_name(path: &DocumentPath) -> String {
    path.steps().iter().fold(path.root().to_owned(), |name, step| match step {
        PathStep::Name(next) => next.clone(),
        PathStep::Index(index) => format!("{name}[{index}]"),
    })
}
