//! The queries that DynamoDB makes of the `WHERE` of a `SELECT`.
//!
//! It multiplies out every `OR` and `IN` on the keys. Each resulting *branch* becomes one query, if
//! all of them have an equality on the partition key and at most one condition on the sort key.
//! Otherwise DynamoDB scans.

use std::ops::Bound;

use bytes::Bytes;
use slipring_item::expression::{Comparator, Condition, DocumentPath, KeySelection, KeySpan, Operand, Source, Test};
use slipring_item::{AttributeValue, IndexKeys, KeyAttribute};

use crate::dynamodb::error::ApiError;

/// DynamoDB's limit on the queries of one statement.
const BRANCHES_MAX: usize = 50;

/// One query.
pub(super) struct Branch {
    pub(super) keys: Condition,
    pub(super) filter: Option<Condition>,
}

/// A condition on one key attribute that a query can have.
#[derive(PartialEq)]
struct Term<'a> {
    attribute: &'a KeyAttribute,
    values: Vec<&'a AttributeValue>,
    test: Test,
}

/// A condition, in which the terms are told from the filters.
enum Node<'a> {
    Term(Box<Term<'a>>),
    Filter(&'a Condition),
    All(Vec<Self>),
    Any(Vec<Self>),
}

/// Returns the branches of a condition, or `None` if DynamoDB scans. The keys have one attribute
/// each.
pub(super) fn of(condition: &Condition, keys: &IndexKeys) -> Result<Option<Vec<Branch>>, ApiError> {
    let Some(root) = Node::of(condition, keys) else { return Ok(None) };
    if !root.always_names(&keys.partition[0]) || keys.attributes().any(|key| root.may_differ_on(key)) {
        return Ok(None);
    }
    if root.count() > BRANCHES_MAX {
        return Err(ApiError::validation("Too many decomposed read operations for a given query."));
    }
    root.terms().into_iter().try_for_each(Term::check_types)?;
    let branches: Vec<Branch> = root.leaves_of_branches().iter().map(|leaves| Branch::of(leaves)).collect();
    check_disjoint(&branches, keys)?;
    Ok(Some(branches))
}

/// Whether `AND` joins several `OR`s that name keys. DynamoDB refuses to sort the scan that this
/// can cause.
pub(super) fn joins_choices(condition: &Condition, keys: &IndexKeys) -> bool {
    let Condition::All(parts) = condition else { return false };
    let choices = parts.iter().filter(|part| matches!(part, Condition::Any(_)) && names_key(part, keys));
    choices.count() > 1
}

fn check_disjoint(branches: &[Branch], keys: &IndexKeys) -> Result<(), ApiError> {
    let mut spans = Vec::new();
    for branch in branches {
        let selection = KeySelection { condition: &branch.keys, keys };
        for partition in selection.partitions()?.into_iter().flatten() {
            spans.extend(selection.spans(&partition)?);
        }
    }
    let overlap = |one: &KeySpan, other: &KeySpan| one.holds(lowest(other)) || other.holds(lowest(one));
    if spans.iter().enumerate().any(|(at, one)| spans[..at].iter().any(|other| overlap(one, other))) {
        return Err(ApiError::validation("Overlapping conditions with range keys are not supported in where clause"));
    }
    Ok(())
}

/// Returns the bytes with which a span of a [`KeySelection`] begins.
pub(super) fn lowest(span: &KeySpan) -> &Bytes {
    if let Bound::Included(from) = &span.from { from } else { &span.prefix }
}

impl Branch {
    fn of(leaves: &[&Node<'_>]) -> Self {
        let (mut keys, mut filters) = (Vec::new(), Vec::new());
        for leaf in leaves {
            match leaf {
                Node::Term(term) => keys.push(Condition::from(term.test.clone())),
                Node::Filter(filter) => filters.push(Condition::clone(filter)),
                Node::All(_) | Node::Any(_) => {}
            }
        }
        Self { keys: Condition::all(keys), filter: (!filters.is_empty()).then(|| Condition::all(filters)) }
    }
}

impl<'a> Node<'a> {
    /// Returns `None` if the condition uses a key in a way that no query can.
    fn of(condition: &'a Condition, keys: &'a IndexKeys) -> Option<Self> {
        let nodes = |parts: &'a [Condition]| parts.iter().map(|part| Self::of(part, keys)).collect::<Option<_>>();
        match condition {
            Condition::All(parts) => nodes(parts).map(Self::All),
            Condition::Any(parts) if names_key_outside_not(condition, keys) => nodes(parts).map(Self::Any),
            Condition::Test(test) if names_key(condition, keys) => Self::of_test(test, keys),
            Condition::Not(_) if names_key(condition, keys) => None,
            _ => Some(Self::Filter(condition)),
        }
    }

    fn of_test(test: &'a Test, keys: &'a IndexKeys) -> Option<Self> {
        let equality = |key: &Operand, value: &'a Operand| Some(Self::equality(key_of(key, keys)?, value_of(value)?));
        let range = |key: &Operand, values: &[&'a Operand]| {
            let attribute = key_of(key, keys).filter(|key| keys.sort.contains(key))?;
            let values = values.iter().copied().map(value_of).collect::<Option<_>>()?;
            Some(Self::Term(Box::new(Term { attribute, values, test: test.clone() })))
        };
        match test {
            Test::Compare { left, comparator: Comparator::Equal, right } => {
                equality(left, right).or_else(|| equality(right, left))
            }
            Test::Compare { left, comparator, right } if *comparator != Comparator::NotEqual => {
                range(left, &[right]).or_else(|| range(right, &[left]))
            }
            Test::Between { operand, lower, upper } => range(operand, &[lower, upper]),
            Test::BeginsWith { operand, prefix } => range(operand, &[prefix]),
            Test::In { operand, alternatives } => {
                alternatives.iter().map(|value| equality(operand, value)).collect::<Option<_>>().map(Self::Any)
            }
            _ => None,
        }
    }

    fn equality(attribute: &'a KeyAttribute, value: &'a AttributeValue) -> Self {
        let left = Operand::Of(Source::Path(DocumentPath::attribute(&attribute.name)));
        let right = Operand::Of(Source::Value(value.clone()));
        let test = Test::Compare { left, comparator: Comparator::Equal, right };
        Self::Term(Box::new(Term { attribute, values: vec![value], test }))
    }

    fn terms(&self) -> Vec<&Term<'a>> {
        match self {
            Self::Term(term) => vec![term.as_ref()],
            Self::Filter(_) => Vec::new(),
            Self::All(parts) | Self::Any(parts) => parts.iter().flat_map(Self::terms).collect(),
        }
    }

    /// Whether every branch has a term on this key.
    fn always_names(&self, key: &KeyAttribute) -> bool {
        match self {
            Self::Term(term) => term.attribute == key,
            Self::Filter(_) => false,
            Self::All(parts) => parts.iter().any(|part| part.always_names(key)),
            Self::Any(parts) => parts.iter().all(|part| part.always_names(key)),
        }
    }

    /// Whether some branch has two different terms on this key.
    fn may_differ_on(&self, key: &KeyAttribute) -> bool {
        let (Self::All(parts) | Self::Any(parts)) = self else { return false };
        if parts.iter().any(|part| part.may_differ_on(key)) {
            return true;
        }
        let mut of_parts: Vec<Vec<&Term<'a>>> = parts.iter().map(Self::terms).collect();
        of_parts.iter_mut().for_each(|terms| terms.retain(|term| term.attribute == key));
        of_parts.retain(|terms| !terms.is_empty());
        let are_joined = matches!(self, Self::All(_)) && of_parts.len() > 1;
        are_joined && of_parts.concat().windows(2).any(|pair| pair[0] != pair[1])
    }

    /// Counts the branches without listing them, because there can be billions.
    fn count(&self) -> usize {
        match self {
            Self::Term(_) | Self::Filter(_) => 1,
            Self::All(parts) => parts.iter().map(Self::count).fold(1, usize::saturating_mul),
            Self::Any(parts) => parts.iter().map(Self::count).fold(0, usize::saturating_add),
        }
    }

    fn leaves_of_branches(&self) -> Vec<Vec<&Self>> {
        match self {
            Self::Term(_) | Self::Filter(_) => vec![vec![self]],
            Self::Any(parts) => parts.iter().flat_map(Self::leaves_of_branches).collect(),
            Self::All(parts) => parts.iter().map(Self::leaves_of_branches).fold(vec![Vec::new()], |earlier, own| {
                earlier.iter().flat_map(|one| own.iter().map(move |other| [&one[..], &other[..]].concat())).collect()
            }),
        }
    }
}

impl Term<'_> {
    fn check_types(&self) -> Result<(), ApiError> {
        let KeyAttribute { name, kind } = self.attribute;
        match self.values.iter().map(|value| value.type_name()).find(|found| *found != kind.type_name()) {
            None => Ok(()),
            Some("S" | "N" | "B") => Err(ApiError::validation(format!(
                "Key attribute's data type should match its data type in table's schema: Key {name}"
            ))),
            Some(found) => Err(ApiError::validation(format!(
                "Key value must be of type S, N, or B. Key name: {name}, Key type: {found}"
            ))),
        }
    }
}

fn names_key(condition: &Condition, keys: &IndexKeys) -> bool {
    condition.paths().iter().any(|path| keys.attributes().any(|key| key.name == path.root()))
}

/// An `OR` that names keys only under a `NOT` stays a filter, which its query then refuses.
fn names_key_outside_not(condition: &Condition, keys: &IndexKeys) -> bool {
    match condition {
        Condition::Test(_) => names_key(condition, keys),
        Condition::Not(_) => false,
        Condition::All(parts) | Condition::Any(parts) => parts.iter().any(|part| names_key_outside_not(part, keys)),
    }
}

fn key_of<'a>(operand: &Operand, keys: &'a IndexKeys) -> Option<&'a KeyAttribute> {
    let Operand::Of(Source::Path(path)) = operand else { return None };
    keys.attributes().find(|key| key.name == path.root() && path.steps().is_empty())
}

fn value_of(operand: &Operand) -> Option<&AttributeValue> {
    if let Operand::Of(Source::Value(value)) = operand { Some(value) } else { None }
}

#[cfg(test)]
mod tests {
    use slipring_item::KeyKind;

    use super::{Condition, IndexKeys, KeyAttribute};

    /// Returns the number of queries, "scan", or the error.
    fn outcome(text: &str) -> String {
        let key = |name: &str, kind| vec![KeyAttribute { name: name.to_owned(), kind }];
        let keys = IndexKeys { partition: key("shop", KeyKind::N), sort: key("code", KeyKind::S) };
        match super::of(&Condition::from_plain_text(text).unwrap(), &keys) {
            Ok(branches) => branches.map_or("scan".to_owned(), |branches| branches.len().to_string()),
            Err(error) => error.message().unwrap().into_owned(),
        }
    }

    fn numbers(count: usize) -> String {
        Vec::from_iter((0..count).map(|number| number.to_string())).join(", ")
    }

    #[test]
    fn each_combination_of_keys_is_a_query() {
        let cases = [
            ("7 = shop AND shop = 7.0 AND (n = 1 OR n = 2)", "1"),
            ("shop IN (1, 2, 3) AND (code < 'f' OR code = 'f' OR begins_with(code, 'g'))", "9"),
            ("(shop = 1 AND n = 1) OR (shop = 2 AND 'f' < code)", "2"),
            (&format!("shop IN ({}) AND code IN ('a', 'b')", numbers(25)), "50"),
        ];
        cases.into_iter().for_each(|(text, expected)| assert_eq!(outcome(text), expected, "{text}"));
    }

    #[test]
    fn one_branch_that_is_no_query_makes_a_scan() {
        let pairs = Vec::from_iter((0..70).map(|at| format!("(code = 'c{at}' OR n = {at})"))).join(" AND ");
        let cases = [
            "shop = 1 OR n = 1",
            "shop > 1",
            "shop = 1 AND shop = 2",
            "shop = 'text' AND code > 'a' AND code < 'f'",
            "shop = 1 OR (shop = 1 AND code <> 'a')",
            "shop = 1 AND NOT code = 'a'",
            "shop = 1 AND contains(code, 'a')",
            &format!("shop = 1 AND {pairs}"),
        ];
        cases.into_iter().for_each(|text| assert_eq!(outcome(text), "scan", "{text}"));
    }

    #[test]
    fn queries_must_be_few_disjoint_and_of_the_types_of_the_keys() {
        let cases = [
            (&*format!("shop IN ({}) AND code IN ('a', 'b', 'c')", numbers(17)), "Too many decomposed"),
            ("shop IN (4, 5, 4)", "Overlapping"),
            ("shop = 1 AND (code < 'f' OR code < 'c')", "Overlapping"),
            ("shop = 1 AND (begins_with(code, 'f') OR code = 'fig')", "Overlapping"),
            ("shop = 1 AND (code BETWEEN 'a' AND 'c' OR code >= 'c')", "Overlapping"),
            ("shop = 1 AND (n = 1 OR code > 'x')", "Overlapping"),
            ("shop IN (1, '2')", "table's schema: Key shop"),
            ("shop = 1 AND code > 5", "table's schema: Key code"),
            ("shop = 1 AND code = false", "Key name: code, Key type: BOOL"),
        ];
        cases.into_iter().for_each(|(text, part)| assert!(outcome(text).contains(part), "{text}: {}", outcome(text)));
    }
}
