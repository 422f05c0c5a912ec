//! The text of an item in the editor.

use slipring_admin::json_text;
use slipring_admin::usage::UsageError;
use slipring_item::{Item, item_from_dynamodb_json, item_from_json, item_to_dynamodb_json, item_to_json};
use slipring_util::record_reader::has_too_many_values;

/// A longer text is not indented, because indenting deep values would multiply its size.
const INDENTED_BYTES_MAX: usize = 64 << 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Dialect {
    Plain,
    DynamoDb,
}

impl Dialect {
    pub(crate) fn named(name: &str) -> Self {
        if name == Self::DynamoDb.name() { Self::DynamoDb } else { Self::Plain }
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Plain => "plain",
            Self::DynamoDb => "dynamodb",
        }
    }

    pub(crate) fn write(self, item: &Item) -> String {
        let json = match self {
            Self::Plain => item_to_json(item),
            Self::DynamoDb => item_to_dynamodb_json(item),
        };
        indented(&json)
    }

    pub(crate) fn read(self, text: &str) -> Result<Item, UsageError> {
        if has_too_many_values(text.as_bytes()) {
            let text = "the text has more values than an item of 400 KB can hold".to_owned();
            return Err(UsageError::Arguments { text });
        }
        let json = json_text::parse(text)?;
        Ok(match self {
            Self::Plain => item_from_json(&json)?,
            Self::DynamoDb => item_from_dynamodb_json(&json)?,
        })
    }
}

pub(crate) fn indented(json: &serde_json::Value) -> String {
    let compact = json.to_string();
    if compact.len() > INDENTED_BYTES_MAX { compact } else { format!("{json:#}") }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use slipring_item::arbitrary;

    use super::Dialect;

    proptest! {
        #[test]
        fn an_item_survives_the_editor(item in arbitrary::item()) {
            for dialect in [Dialect::Plain, Dialect::DynamoDb] {
                let text = dialect.write(&item);
                // An HTML parser would replace these two, and a form sends each newline as CRLF.
                prop_assert!(!text.contains(['\0', '\r']));
                prop_assert_eq!(&dialect.read(&text.replace('\n', "\r\n")).unwrap(), &item);
            }
        }
    }
}
