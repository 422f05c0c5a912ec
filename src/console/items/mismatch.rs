//! Explains an empty result by comparing its condition with some items of the table.

use slipring_admin::tests_of;
use slipring_item::expression::{Condition, DocumentPath, Operand, Source, Test};
use slipring_item::{AttributeValue, Item};

use crate::console::controls::TYPES;

/// Returns the first test's mistake that these items reveal: a value of another type than the
/// attribute has, or a name in other letter case.
pub(crate) fn mismatch(condition: &Condition, items: &[Item]) -> Option<String> {
    let of_test = |test: &Test| {
        let (path, value) = compared(test)?;
        other_case(path, items).or_else(|| other_type(path, value, items))
    };
    tests_of(condition).into_iter().find_map(of_test)
}

fn compared(test: &Test) -> Option<(&DocumentPath, &AttributeValue)> {
    let operands = match test {
        Test::Compare { left, right, .. } => (left, right),
        Test::Between { operand, lower, .. } => (operand, lower),
        Test::In { operand, alternatives } => (operand, alternatives.first()?),
        Test::BeginsWith { operand, prefix } => (operand, prefix),
        _ => return None,
    };
    match operands {
        (Operand::Of(Source::Path(path)), Operand::Of(Source::Value(value)))
        | (Operand::Of(Source::Value(value)), Operand::Of(Source::Path(path))) => Some((path, value)),
        _ => None,
    }
}

fn other_case(path: &DocumentPath, items: &[Item]) -> Option<String> {
    let name = path.root();
    if items.iter().any(|item| item.get(name).is_some()) {
        return None;
    }
    let (similar, _) = items.iter().flat_map(Item::iter).find(|(own, _)| own.to_lowercase() == name.to_lowercase())?;
    Some(format!("the table's first items have `{similar}`, and not `{name}`"))
}

fn other_type(path: &DocumentPath, asked: &AttributeValue, items: &[Item]) -> Option<String> {
    let values = || items.iter().filter_map(|item| path.find(item));
    if values().any(|value| value.type_name() == asked.type_name()) {
        return None;
    }
    let stored = values().find(|value| **value != AttributeValue::Null)?;
    let name = path.root();
    let subject = if path.steps().is_empty() { format!("`{name}`") } else { format!("this part of `{name}`") };
    let cause =
        format!("in the table's first items, {subject} is {}, but the condition has {}", kind(stored), kind(asked));
    Some(match (stored, asked) {
        (AttributeValue::S(_), AttributeValue::N(_) | AttributeValue::Bool(_)) if path.steps().is_empty() => format!(
            "{cause}. An import stores the cells of a CSV file as strings, unless its field “{TYPES}” has `{name}:{}`.",
            asked.type_name()
        ),
        _ => cause,
    })
}

fn kind(value: &AttributeValue) -> &'static str {
    match value {
        AttributeValue::S(_) => "a string",
        AttributeValue::N(_) => "a number",
        AttributeValue::B(_) => "a binary value",
        AttributeValue::Bool(_) => "a Boolean",
        AttributeValue::Null => "null",
        AttributeValue::L(_) => "a list",
        AttributeValue::M(_) => "a map",
        AttributeValue::Ss(_) | AttributeValue::Ns(_) | AttributeValue::Bs(_) => "a set",
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use slipring_item::item_from_json;

    use super::{Condition, mismatch};

    #[test]
    fn only_a_cause_that_the_items_show_is_named() {
        let items = [json!({"amount": "12", "mixed": "1", "map": {"n": 1}}), json!({"amount": null, "mixed": 2})];
        let items = items.map(|item| item_from_json(&item).unwrap());
        let hint = |text: &str| mismatch(&Condition::from_plain_text(text).unwrap(), &items);
        for (text, part) in [
            ("amount > 1", "`amount` is a string, but the condition has a number"),
            ("mixed = 7 and 1 < amount", "has `amount:N`"),
            ("amount in (true, false)", "has `amount:BOOL`"),
            ("map.n = '1'", "this part of `map` is a number, but the condition has a string"),
            ("Amount = '12'", "have `amount`, and not `Amount`"),
        ] {
            assert!(hint(text).is_some_and(|hint| hint.contains(part)), "{text}: {:?}", hint(text));
        }
        for text in ["amount = '13'", "mixed > 5", "rare = 1", "size(amount) > 5"] {
            assert_eq!(hint(text), None, "{text}");
        }
    }
}
