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

pub(crate) use keys::split_key;
pub(crate) use tokens::{CHARS_MAX, StatementError, possible_tables, value_bytes, without_leading_comments};

use super::expression::{Condition, DocumentPath, PathStep, Update};
use super::value::Item;

/// A statement whose parameters have been filled in.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Statement {
    pub(crate) table: String,
    /// The `WHERE`.
    pub(crate) condition: Option<Condition>,
    pub(crate) verb: Verb,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Verb {
    Select(Select),
    Insert(Item),
    Update(Update, Option<Returning>),
    Delete(Option<Returning>),
    /// `EXISTS(SELECT …)`, which checks an item in a transaction.
    Exists,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Select {
    pub(crate) index: Option<String>,
    /// Empty for `*`.
    pub(crate) columns: Vec<DocumentPath>,
    /// Each attribute of `ORDER BY`, and whether it descends.
    pub(crate) order: Vec<(String, bool)>,
}

/// `RETURNING ALL OLD *` and its relatives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Returning {
    pub(crate) only_modified: bool,
    pub(crate) is_new: bool,
}

impl Statement {
    pub(crate) fn is_read(&self) -> bool {
        matches!(self.verb, Verb::Select(_))
    }
}

impl Select {
    /// Returns the columns of an item, encoded.
    pub(crate) fn row(&self, item: &Item) -> bytes::Bytes {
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
