//! Converts items to and from the bodies of requests and replies, in one of two JSON dialects.
//!
//! `?form=` selects the dialect of both the request and its reply. `item/json.rs` describes both.

use std::fmt::Display;

use serde_json::json;
use slipring_dynamo::versions::context::Context;
use slipring_dynamo::versions::siblings::Version;
use slipring_item::{Item, UniqueJson, item_from_dynamodb_json, item_from_json};
use slipring_util::record_reader::has_too_many_values;

use super::failure::KvError;
use crate::dynamodb::JsonWriter;

/// A dialect of JSON for items.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Form {
    /// Plain JSON: `{"n": 1.5}`.
    #[default]
    Plain,
    /// DynamoDB's: `{"n": {"N": "1.5"}}`.
    Dynamodb,
}

impl Form {
    /// Parses the value of `?form=`.
    pub(super) fn named(name: &str) -> Option<Self> {
        match name {
            "plain" => Some(Self::Plain),
            "dynamodb" => Some(Self::Dynamodb),
            _ => None,
        }
    }

    /// Parses a body as an item. The error says where the body is invalid.
    pub(super) fn read(self, body: &[u8]) -> Result<Item, KvError> {
        let invalid = |reason: String| KvError::InvalidItem { reason };
        if body.trim_ascii().is_empty() {
            return Err(invalid("there is no body: send the item as a JSON object".to_owned()));
        }
        if has_too_many_values(body) {
            return Err(invalid("the body has more values than an item of 400 KB can hold".to_owned()));
        }
        let UniqueJson(json) = serde_json::from_slice(body).map_err(|error| match error.is_data() {
            true => invalid(error.to_string()),
            false => invalid(format!("the body is not JSON: {error}")),
        })?;
        let item = match self {
            Self::Plain => item_from_json(&json),
            Self::Dynamodb => item_from_dynamodb_json(&json),
        };
        item.map_err(|error| invalid(error.to_string()))
    }

    /// Converts the visible versions of a key to JSON items. Reaped versions have no value and are
    /// skipped.
    pub(super) fn siblings(self, versions: &[Version]) -> Result<String, KvError> {
        let mut items = Vec::new();
        for bytes in versions.iter().filter_map(|version| version.value.as_deref()) {
            items.push(self.write(bytes)?);
        }
        Ok(format!("[{}]", items.join(",")))
    }

    /// Each item becomes text at once, because its tree can be a hundred times as large.
    fn write(self, stored: &[u8]) -> Result<String, KvError> {
        match self {
            Self::Plain => Ok(Item::from_bytes(stored)?.to_plain_json()),
            Self::Dynamodb => {
                let mut out = JsonWriter::with_capacity(stored.len());
                out.stored_item(stored)?;
                Ok(String::from_utf8(out.into_bytes()).expect("JSON is UTF-8"))
            }
        }
    }
}

/// Builds the reply for one key: its siblings or their number, and the context.
pub(super) fn of_key(siblings: impl Display, context: &Context) -> String {
    format!(r#"{{"context":{},"siblings":{siblings}}}"#, json!(context.to_string()))
}

/// Builds the reply to a conditional write: the number of siblings after it.
pub(super) fn of_change(siblings: u32) -> String {
    json!({ "siblings": siblings }).to_string()
}

/// Builds the reply to a range read.
pub(super) fn of_range(items: Vec<String>, next: Option<String>) -> String {
    let mut body = r#"{"items":["#.to_owned();
    for (at, siblings) in items.into_iter().enumerate() {
        body.extend([if at == 0 { "" } else { "," }, r#"{"siblings":"#, &siblings, "}"]);
    }
    body + &format!(r#"],"next":{}}}"#, json!(next))
}

#[cfg(test)]
mod tests {
    use super::Form;

    #[test]
    fn an_item_reads_back_in_both_forms() {
        let cases = [
            (Form::Plain, r#"{"n": 1.5, "set": {"$stringSet": ["a"]}, "deep": {"list": [null, true]}}"#),
            (Form::Dynamodb, r#"{"n": {"N": "1.5"}, "b": {"B": "AAEC"}}"#),
        ];
        for (form, text) in cases {
            let item = form.read(text.as_bytes()).unwrap();
            let json: serde_json::Value = serde_json::from_str(text).unwrap();
            assert_eq!(form.write(&item.to_bytes()).unwrap(), json.to_string());
        }
    }

    #[test]
    fn a_wide_body_is_refused_before_it_is_parsed() {
        let body = format!(r#"{{"a": [{}0]}}"#, "0,".repeat(500_000));
        assert!(Form::Plain.read(body.as_bytes()).unwrap_err().message().contains("more values than an item"));
    }

    #[test]
    fn an_invalid_item_is_refused_with_the_location_of_the_error() {
        let cases = [
            (Form::Plain, "", "no body"),
            (Form::Plain, " \n", "no body"),
            (Form::Plain, "{", "not JSON"),
            (Form::Plain, "{\"a\": 1, \"a\": 2}", "the member \"a\" stands twice"),
            (Form::Plain, "{} {}", "not JSON"),
            (Form::Plain, "[]", "expected an object"),
            (Form::Plain, r#"{"a": {"$binary": "?"}}"#, "$.a.$binary"),
            (Form::Dynamodb, r#"{"a": 1}"#, "$.a"),
        ];
        for (form, text, words) in cases {
            let error = form.read(text.as_bytes()).unwrap_err();
            assert_eq!(error.code(), "invalid_item", "{text}");
            assert!(error.message().contains(words), "{text}: {}", error.message());
        }
        assert_eq!(Form::Plain.read(b"{\"a\": \"\xFF\"}").unwrap_err().code(), "invalid_item");
    }
}
