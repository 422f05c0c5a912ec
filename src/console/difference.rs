//! Finds what differs between two items in plain JSON.

use std::collections::BTreeSet;

use serde_json::{Map, Value};
use slipring_admin::view::units::shortened;
use slipring_item::expression::typed_name;

const EXCERPT_CHARS_MAX: usize = 160;

/// An excerpt begins this far before the first character that differs.
const CONTEXT_CHARS: usize = 30;

/// A value that was added, changed or removed.
#[derive(Debug, PartialEq)]
pub(crate) struct Difference<'a> {
    /// As a condition would name it, such as `address.lines[0]`.
    pub(crate) path: String,
    pub(crate) old: Option<&'a Value>,
    pub(crate) new: Option<&'a Value>,
}

/// Returns the first `limit` differences. A missing item has no attributes.
pub(crate) fn differences<'a>(old: Option<&'a Value>, new: Option<&'a Value>, limit: usize) -> Vec<Difference<'a>> {
    let mut search = Search { found: Vec::new(), limit };
    search.in_maps("", old.and_then(Value::as_object), new.and_then(Value::as_object));
    search.found
}

struct Search<'a> {
    found: Vec<Difference<'a>>,
    limit: usize,
}

impl<'a> Search<'a> {
    fn in_maps(&mut self, prefix: &str, old: Option<&'a Map<String, Value>>, new: Option<&'a Map<String, Value>>) {
        let names: BTreeSet<&String> = old.into_iter().chain(new).flat_map(Map::keys).collect();
        for name in names {
            let path = || format!("{prefix}{}", typed_name(name));
            self.in_values(&path, old.and_then(|old| old.get(name)), new.and_then(|new| new.get(name)));
        }
    }

    fn in_values(&mut self, path: &dyn Fn() -> String, old: Option<&'a Value>, new: Option<&'a Value>) {
        if old == new || self.found.len() == self.limit {
            return;
        }
        let path = path();
        match (old, new) {
            (Some(Value::Object(old)), Some(Value::Object(new))) if !is_tagged(old) && !is_tagged(new) => {
                self.in_maps(&format!("{path}."), Some(old), Some(new));
            }
            (Some(Value::Array(old)), Some(Value::Array(new))) => {
                for at in 0..old.len().max(new.len()) {
                    self.in_values(&|| format!("{path}[{at}]"), old.get(at), new.get(at));
                }
            }
            _ => self.found.push(Difference { path, old, new }),
        }
    }
}

/// Plain JSON writes sets and binary values as objects, such as `{"$binary": "AP8="}`.
fn is_tagged(object: &Map<String, Value>) -> bool {
    object.len() == 1 && object.keys().all(|name| name.starts_with('$'))
}

impl Difference<'_> {
    /// Returns both values as JSON. Long ones are cut so that the place where they differ stays.
    pub(crate) fn excerpts(&self) -> [Option<String>; 2] {
        let texts = [self.old, self.new].map(|value| value.map(Value::to_string));
        let same = match &texts {
            [Some(old), Some(new)] => old.chars().zip(new.chars()).take_while(|(old, new)| old == new).count(),
            _ => 0,
        };
        let excerpt = |text: String| match same > EXCERPT_CHARS_MAX - CONTEXT_CHARS {
            true => shortened(
                &String::from_iter("…".chars().chain(text.chars().skip(same - CONTEXT_CHARS))),
                EXCERPT_CHARS_MAX,
            ),
            false => shortened(&text, EXCERPT_CHARS_MAX),
        };
        texts.map(|text| text.map(excerpt))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;
    use slipring_item::{arbitrary, item_to_json};

    use super::differences;

    #[test]
    fn a_difference_names_the_deepest_path() {
        let old = json!({"a b": {"list": [1, 2]}, "gone": 1, "same": 1, "set": {"$stringSet": ["x"]}});
        let new = json!({"a b": {"list": [1, 3, 4]}, "same": 1, "set": {"$stringSet": ["y"]}});
        let paths: Vec<String> = differences(Some(&old), Some(&new), 9).into_iter().map(|it| it.path).collect();
        assert_eq!(paths, ["`a b`.list[1]", "`a b`.list[2]", "gone", "set"]);
    }

    proptest! {
        #[test]
        fn items_that_differ_show_a_difference(old in arbitrary::item(), new in arbitrary::item()) {
            let [one, other] = [&old, &new].map(item_to_json);
            prop_assert_eq!(differences(Some(&one), Some(&other), 1).is_empty(), old == new);
            prop_assert!(differences(Some(&one), Some(&one), 1).is_empty());
        }

        #[test]
        fn long_values_never_look_alike(before in "[aé]{0,400}", after in "[aé]{0,400}") {
            let [old, new] = ["x", "y"].map(|middle| json!({"text": format!("{before}{middle}{after}")}));
            let [old, new] = differences(Some(&old), Some(&new), 1)[0].excerpts();
            prop_assert!(old.unwrap().contains('x') && new.unwrap().contains('y'));
        }
    }
}
