//! Looks whether any item has the attributes that a condition tests, because a misspelt name or a
//! value of the wrong type makes a test hold for all items, or for none.

use slipring_item::expression::{AttributeType, Comparator, Condition, DocumentPath, Operand, Source, Test};
use slipring_item::{AttributeValue, TableSchema};

use super::edit::Edit;
use crate::cli::usage::UsageError;
use crate::commands::matches::Matches;
use crate::connection::session::Session;
use crate::failure::Failure;

/// What a test expects an item to have.
#[derive(Debug, PartialEq)]
struct Subject<'a> {
    path: &'a DocumentPath,
    kind: Option<AttributeType>,
    /// Whether the lack of it brings an item closer to a match.
    selects_if_missing: bool,
}

impl Subject<'_> {
    fn is_key_of(&self, table: &TableSchema) -> bool {
        let mut keys = [Some(&table.partition_key), table.sort_key.as_ref()].into_iter().flatten();
        let has_kind = |name: &str| self.kind.is_none_or(|kind| kind.name() == name);
        self.path.steps().is_empty() && keys.any(|key| key.name == self.path.root() && has_kind(key.kind.type_name()))
    }

    async fn is_missing(&self, session: &Session, table: &TableSchema) -> Result<bool, Failure> {
        if self.is_key_of(table) {
            return Ok(false);
        }
        let test = match self.kind {
            Some(expected) => Test::HasType { operand: Operand::Of(Source::Path(self.path.clone())), expected },
            None => Test::Exists(self.path.clone()),
        };
        Matches::of_condition(session, table, &test.into()).finds_none().await
    }

    fn complaint(&self) -> String {
        let part = if self.path.steps().is_empty() { "" } else { "this part of " };
        let kind = self.kind.map_or_default(|kind| format!(" with a value of the type {}", kind.name()));
        format!("no item has {part}`{}`{kind}", self.path.root())
    }
}

/// Refuses a condition that matches items because it asks for something that none of them has. An
/// update may do so for an attribute that it writes, such as its mark.
pub(super) async fn check(
    session: &Session,
    table: &TableSchema,
    edit: &Edit,
    condition: &Condition,
    matches: &Matches<'_>,
) -> Result<(), Failure> {
    let subjects = subjects_of(condition, false);
    for subject in subjects.iter().filter(|subject| subject.selects_if_missing && !edit.writes(subject.path)) {
        if subject.is_missing(session, table).await? && !matches.clone().finds_none().await? {
            let (verb, complaint) = (edit.verb(), subject.complaint());
            let text = format!(
                "nothing was {verb}, because {complaint}, so its test spares no item: correct it, or leave it out"
            );
            return Err(UsageError::Arguments { text }.into());
        }
    }
    Ok(())
}

/// Returns a possible reason why nothing has matched.
pub(super) async fn hint(session: &Session, table: &TableSchema, condition: &Condition) -> Option<String> {
    for subject in subjects_of(condition, false).iter().filter(|subject| !subject.selects_if_missing) {
        if subject.is_missing(session, table).await.ok()? {
            return Some(subject.complaint());
        }
    }
    None
}

fn subjects_of(condition: &Condition, is_negated: bool) -> Vec<Subject<'_>> {
    match condition {
        Condition::Test(test) => Vec::from_iter(subject_of(test, is_negated)),
        Condition::Not(inner) => subjects_of(inner, !is_negated),
        Condition::All(parts) | Condition::Any(parts) => {
            parts.iter().flat_map(|part| subjects_of(part, is_negated)).collect()
        }
    }
}

fn subject_of(test: &Test, is_negated: bool) -> Option<Subject<'_>> {
    let holds_if_missing = matches!(test, Test::NotExists(_) | Test::Compare { comparator: Comparator::NotEqual, .. });
    let (path, kind) = match test {
        Test::Exists(path) | Test::NotExists(path) => (path, None),
        Test::Compare { left, right, .. } => compared(left, Some(right)).or_else(|| compared(right, Some(left)))?,
        Test::Between { operand, lower: other, .. } | Test::BeginsWith { operand, prefix: other } => {
            compared(operand, Some(other))?
        }
        Test::In { operand, alternatives } => compared(operand, alternatives.first())?,
        Test::HasType { operand, .. } | Test::Contains { container: operand, .. } => compared(operand, None)?,
        Test::Is(_) => return None,
    };
    Some(Subject { path, kind, selects_if_missing: holds_if_missing != is_negated })
}

fn compared<'a>(operand: &'a Operand, other: Option<&Operand>) -> Option<(&'a DocumentPath, Option<AttributeType>)> {
    match (operand, other) {
        (Operand::Of(Source::Path(path)), Some(Operand::Of(Source::Value(value)))) => Some((path, scalar_type(value))),
        (Operand::Of(Source::Path(path)) | Operand::SizeOf(Source::Path(path)), _) => Some((path, None)),
        _ => None,
    }
}

fn scalar_type(value: &AttributeValue) -> Option<AttributeType> {
    match value {
        AttributeValue::S(_) => Some(AttributeType::S),
        AttributeValue::N(_) => Some(AttributeType::N),
        AttributeValue::B(_) => Some(AttributeType::B),
        AttributeValue::Bool(_) => Some(AttributeType::Bool),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_negation_reverses_what_a_missing_attribute_does() {
        let text = "a = 1 and not (begins_with(b, 'x') or 'x' != c.d) and attribute_not_exists(e) and size(f) > 2";
        let condition = Condition::from_plain_text(text).unwrap();
        let subjects = subjects_of(&condition, false);
        let seen = Vec::from_iter(subjects.iter().map(|subject| (subject.complaint(), subject.selects_if_missing)));
        let expected = [
            ("no item has `a` with a value of the type N", false),
            ("no item has `b` with a value of the type S", true),
            ("no item has this part of `c` with a value of the type S", false),
            ("no item has `e`", true),
            ("no item has `f`", false),
        ];
        assert_eq!(seen, expected.map(|(complaint, selects)| (complaint.to_owned(), selects)));
    }
}
