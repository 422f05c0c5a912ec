//! Reads keys and items from arguments, in every form in which a command prints them.

use serde_json::Value;
use slipring_item::{
    Item, Key, KeyError, KeyKind, TableSchema, item_from_dynamodb_json, item_from_json, value_from_json,
};

use super::import::dynamodb_json;
use crate::cli::command::{KeyArguments, PutArguments};
use crate::cli::json_text;
use crate::cli::usage::UsageError;

/// Returns the text of a key's value. Bytes lose the `base64:` or `{"$binary": …}` around them.
pub(super) fn bare_text(kind: KeyKind, text: &str) -> String {
    if kind != KeyKind::B {
        return text.to_owned();
    }
    let json = json_text::parse(text).unwrap_or_default();
    json["$binary"].as_str().or(text.strip_prefix("base64:")).unwrap_or(text).to_owned()
}

pub(super) fn key_from_texts(table: &TableSchema, partition: &str, sort: Option<&str>) -> Result<Key, KeyError> {
    let sort_kind = table.sort_key.as_ref().map_or(KeyKind::S, |attribute| attribute.kind);
    let sort = sort.map(|text| bare_text(sort_kind, text));
    table.key_from_text(&bare_text(table.partition_key.kind, partition), sort.as_deref())
}

/// Returns the arguments with KEY as a text, if it is JSON that names no key of this table.
pub(super) fn as_text(table: &TableSchema, arguments: &KeyArguments) -> Option<KeyArguments> {
    let text = arguments.or_text.as_ref().filter(|_| table.partition_key.kind == KeyKind::S)?;
    let names_key = object(table, arguments).is_ok_and(|item| item.get(&table.partition_key.name).is_some());
    (!names_key).then(|| KeyArguments { key: text.clone(), object: false, ..arguments.clone() })
}

/// Returns the key that KEY and `--sort` name.
pub(super) fn named_key(table: &TableSchema, arguments: &KeyArguments) -> Result<Key, UsageError> {
    if arguments.object {
        return Ok(table.key_of(&object(table, arguments)?)?);
    }
    Ok(key_from_texts(table, &arguments.key, arguments.sort.as_deref())?)
}

/// Returns the attributes in a KEY that is a JSON object, and the one from `--sort`.
pub(super) fn object(table: &TableSchema, arguments: &KeyArguments) -> Result<Item, UsageError> {
    let mut item = attributes(table, &json_text::parse(&arguments.key)?)?;
    if let Some(text) = &arguments.sort {
        let attribute = table.sort_key.as_ref().ok_or(KeyError::UnexpectedSortKey)?;
        let value = attribute.value_from_text(&bare_text(attribute.kind, text))?;
        attribute.fill(&mut item, value)?;
    }
    Ok(item)
}

fn attributes(table: &TableSchema, json: &Value) -> Result<Item, UsageError> {
    let name = table.partition_key.name.as_str();
    let plain = item_from_json(json);
    let has_key = plain.as_ref().is_ok_and(|item| table.key_of(item).is_ok());
    let Some(members) = json.as_object().filter(|_| !has_key) else { return Ok(plain?) };
    if let Ok(typed) = dynamodb_json::typed(members.clone(), name) {
        return Ok(item_from_dynamodb_json(&Value::Object(typed))?);
    }
    let names: Vec<&str> = members.keys().map(String::as_str).collect();
    let parts = match (names.as_slice(), &table.sort_key) {
        (["$binary"], _) => vec![(name, json)],
        // `index verify` prints keys with these names.
        (["partition"], None) => vec![(name, &json["partition"])],
        (["partition", "sort"], Some(sort)) => vec![(name, &json["partition"]), (sort.name.as_str(), &json["sort"])],
        _ => return Ok(plain?),
    };
    let mut item = Item::new();
    for (name, part) in parts {
        item.insert(name, value_from_json(part)?);
    }
    Ok(item)
}

/// Returns the attributes in the argument JSON, or `None` if KEY holds the whole item.
pub(super) fn given_attributes(arguments: &PutArguments) -> Result<Option<Item>, UsageError> {
    if arguments.key.object && arguments.item.is_empty() {
        return Ok(None);
    }
    let json = json_text::parse(&arguments.item)?;
    Ok(Some(item_from_json(&json)?))
}

/// Returns the item that `put` writes.
pub(super) fn whole_item(given: Option<Item>, table: &TableSchema, key: &KeyArguments) -> Result<Item, UsageError> {
    let item = given.map_or_else(|| object(table, key), Ok)?;
    with_key(item, table, key)
}

/// Adds the key attributes from KEY and `--sort` to the item, which may already have them. Fails if
/// the item has another key or exceeds a limit, or if the key does not fit the table.
pub fn with_key(mut item: Item, table: &TableSchema, arguments: &KeyArguments) -> Result<Item, UsageError> {
    let has_sort_key = table.sort_key.as_ref().is_some_and(|sort| item.get(&sort.name).is_some());
    let key = match named_key(table, arguments) {
        Err(UsageError::Key(KeyError::MissingSortKey { .. } | KeyError::MissingAttribute { .. })) if has_sort_key => {
            let bare = TableSchema { sort_key: None, ..table.clone() };
            named_key(&bare, arguments)?
        }
        key => key?,
    };
    table.partition_key.fill(&mut item, key.partition)?;
    if let (Some(attribute), Some(value)) = (&table.sort_key, key.sort) {
        attribute.fill(&mut item, value)?;
    }
    table.key_of(&item)?;
    item.validate()?;
    Ok(item)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use slipring_item::{
        Key, KeyAttribute, KeyValue, TableSchema, arbitrary, item_to_dynamodb_json, item_to_json, value_to_json,
    };

    use super::{given_attributes, named_key, whole_item};
    use crate::cli::command::Command;
    use crate::cli::parse::{Request, parse_line};
    use crate::view::index::key_json;
    use crate::view::top::key_arguments;

    fn key() -> impl Strategy<Value = Key> {
        let value = || {
            let syntax = r#"([-;/{}#'"\\ \n:=a]|--|--json|--sort|--help|base64:|\{"id":"a"\}){1,3}"#;
            prop_oneof![arbitrary::key_value(), syntax.prop_map(KeyValue::S)]
        };
        (value(), prop::option::of(value())).prop_map(|(partition, sort)| Key { partition, sort })
    }

    fn table_for(key: &Key) -> TableSchema {
        let attribute = |name: &str, value: &KeyValue| KeyAttribute { name: name.to_owned(), kind: value.kind() };
        let sort_key = key.sort.as_ref().map(|sort| attribute("at", sort));
        TableSchema { partition_key: attribute("id", &key.partition), sort_key, ..TableSchema::kv() }
    }

    /// The key as `top keys`, `index search`, `index verify`, `stream` and `scan` print it.
    fn printed(table: &TableSchema, key: &Key) -> [String; 5] {
        let json = |value: &KeyValue| value_to_json(&value.clone().into());
        let sort = key.sort.as_ref().map(|sort| format!(" --sort {}", json(sort))).unwrap_or_default();
        [
            key_arguments(&key.partition.to_text(), key.sort.as_ref().map(KeyValue::to_text).as_deref()),
            key.to_string(),
            key_json(&key.to_bytes()).to_string(),
            item_to_json(&table.key_attributes(key)).to_string(),
            format!("{}{sort}", json(&key.partition)),
        ]
    }

    fn command(line: &str) -> Command {
        match parse_line(line) {
            Ok(Request::Run { command, json: false }) => *command,
            other => panic!("{line}: {other:?}"),
        }
    }

    proptest! {
        #[test]
        fn a_printed_key_can_be_pasted(key in key(), verb in "get|delete|where", end in ";?") {
            let table = table_for(&key);
            for text in printed(&table, &key) {
                let line = format!("{verb} kv {text}{end}");
                let arguments = match command(&line) {
                    Command::Get(get) => get.key,
                    Command::Delete(delete) => delete.key,
                    Command::Where(arguments) => arguments,
                    other => panic!("{line}: {other:?}"),
                };
                prop_assert_eq!(named_key(&table, &arguments), Ok(key.clone()), "{}", line);
            }
        }

        #[test]
        fn a_printed_item_can_be_pasted(key in key(), mut item in arbitrary::item(), end in ";?") {
            let table = table_for(&key);
            for (name, value) in table.key_attributes(&key) {
                item.insert(name, value);
            }
            let json = item_to_json(&item);
            let exported = serde_json::json!({"Item": item_to_dynamodb_json(&item)});
            let alone = [json.to_string(), format!("{json:#}"), exported.to_string()];
            let behind_key = printed(&table, &key).map(|key| format!("{key} {json:#}"));
            for text in alone.iter().chain(&behind_key) {
                let line = format!("put kv {text}{end}");
                let Command::Put(put) = command(&line) else { panic!("{line} is no put") };
                let given = given_attributes(&put).unwrap();
                prop_assert_eq!(whole_item(given, &table, &put.key), Ok(item.clone()), "{}", line);
            }
        }
    }
}
