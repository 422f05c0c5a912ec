//! The items that an experiment writes. Each carries the number of its write, counted for each key.

use slipring_dynamo::versions::siblings::Version;
use slipring_item::{AttributeValue, Item};

/// Longer texts and further siblings would make a sentence hard to read.
const LABEL_CHARS_MAX: usize = 40;
const LABELS_MAX: usize = 3;

/// Without a `text`, the item gets `filler_bytes` that no label shows.
pub(super) fn item(key: &str, write: usize, text: &str, filler_bytes: usize) -> Item {
    let content = if text.is_empty() { ("filler", "x".repeat(filler_bytes)) } else { ("value", text.to_owned()) };
    let attributes = [("key", key.to_owned()), ("write", write.to_string()), content];
    attributes.into_iter().map(|(name, text)| (name.to_owned(), AttributeValue::S(text))).collect()
}

pub(super) fn attribute<'a>(item: &'a Item, name: &str) -> Option<&'a str> {
    match item.get(name)? {
        AttributeValue::S(text) => Some(text),
        _ => None,
    }
}

fn items(versions: &[Version]) -> impl Iterator<Item = Item> {
    versions.iter().filter_map(|version| Item::from_bytes(version.value.as_deref()?).ok())
}

fn write_of(item: &Item) -> Option<usize> {
    attribute(item, "write")?.parse().ok()
}

/// Returns the numbers of the writes that made these versions.
pub(super) fn writes(versions: &[Version]) -> Vec<usize> {
    items(versions).filter_map(|item| write_of(&item)).collect()
}

/// Names a write for people, such as `#2 “milk”`.
pub(super) fn label(item: &Item) -> String {
    let number = write_of(item).map_or(0, |write| write + 1);
    let Some(text) = attribute(item, "value") else { return format!("#{number}") };
    let shown: String = text.chars().take(LABEL_CHARS_MAX).collect();
    format!("#{number} “{shown}{}”", if shown.len() < text.len() { "…" } else { "" })
}

/// Names all siblings, the earliest write first.
pub(super) fn labels(versions: &[Version]) -> String {
    let mut items: Vec<Item> = items(versions).collect();
    items.sort_by_key(write_of);
    let shown: Vec<String> = items.iter().take(LABELS_MAX).map(label).collect();
    match items.len() - shown.len() {
        _ if items.is_empty() => "nothing".to_owned(),
        0 => shown.join(" and "),
        others => format!("{} and {others} more", shown.join(", ")),
    }
}
