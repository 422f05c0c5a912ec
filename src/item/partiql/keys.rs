//! Which items a `WHERE` can match, judged by their keys.

use std::collections::BTreeSet;

use crate::item::expression::{Comparator, Condition, Operand, Source, Test};
use crate::item::value::{AttributeValue, Item};

fn is_attribute(operand: &Operand, name: &str) -> bool {
    matches!(operand, Operand::Of(Source::Path(path)) if path.root() == name && path.steps().is_empty())
}

fn value_of(operand: &Operand) -> Option<&AttributeValue> {
    if let Operand::Of(Source::Value(value)) = operand { Some(value) } else { None }
}

/// Returns the value of a condition of the form `name = value`.
fn required_value<'a>(condition: &'a Condition, name: &str) -> Option<&'a AttributeValue> {
    let Condition::Test(test) = condition else { return None };
    let Test::Compare { left, comparator: Comparator::Equal, right } = &**test else { return None };
    [(left, right), (right, left)].into_iter().find(|(one, _)| is_attribute(one, name)).and_then(|it| value_of(it.1))
}

fn conjuncts(condition: &Condition) -> &[Condition] {
    if let Condition::All(parts) = condition { parts } else { std::slice::from_ref(condition) }
}

/// Returns values of which every matching item has one in this attribute, or `None` if the
/// condition names no such values.
pub(crate) fn partition_values<'a>(condition: &'a Condition, name: &str) -> Option<BTreeSet<&'a AttributeValue>> {
    match condition {
        Condition::Test(test) => match &**test {
            Test::In { operand, alternatives } if is_attribute(operand, name) => {
                alternatives.iter().map(value_of).collect()
            }
            _ => required_value(condition, name).map(|value| BTreeSet::from([value])),
        },
        Condition::All(parts) => parts.iter().filter_map(|part| partition_values(part, name)).min_by_key(BTreeSet::len),
        Condition::Any(parts) => {
            let of_parts: Option<Vec<_>> = parts.iter().map(|part| partition_values(part, name)).collect();
            Some(of_parts?.into_iter().flatten().collect())
        }
        Condition::Not(_) => None,
    }
}

/// Returns a test of the sort key that every matching item passes, and that a query can use.
pub(crate) fn sort_test<'a>(condition: &'a Condition, name: &str) -> Option<&'a Condition> {
    let is_usable = |part: &&Condition| {
        let Condition::Test(test) = part else { return false };
        let (operand, bounds) = match &**test {
            Test::Compare { comparator: Comparator::NotEqual, .. } => return false,
            Test::Compare { left, right, .. } => (left, [right, right]),
            Test::Between { operand, lower, upper } => (operand, [lower, upper]),
            Test::BeginsWith { operand, prefix } => (operand, [prefix, prefix]),
            _ => return false,
        };
        is_attribute(operand, name) && bounds.into_iter().all(|bound| value_of(bound).is_some())
    };
    conjuncts(condition).iter().find(is_usable)
}

/// Splits a condition into the whole key that it requires, and its other parts.
pub(crate) fn split_key<'a>(
    condition: &Condition,
    key_names: impl Iterator<Item = &'a str>,
) -> Option<(Item, Vec<Condition>)> {
    let (mut key, mut rest) = (Item::new(), conjuncts(condition).to_vec());
    for name in key_names {
        let at = rest.iter().position(|part| required_value(part, name).is_some())?;
        key.insert(name, required_value(&rest.remove(at), name)?.clone());
    }
    Some((key, rest))
}
