//! The key of the one item that a `WHERE` names.

use crate::expression::{Comparator, Condition, Operand, Source, Test};
use crate::value::{AttributeValue, Item};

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

/// Splits a condition into the whole key that it requires, and its other parts.
pub fn split_key<'a>(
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
