//! `If-Match` and `If-None-Match` on writes to a last-write-wins table.
//!
//! The entity tag of an item is a fingerprint of all its attributes. A client that has read the
//! item sends the tag back to replace exactly that version.

use actix_web::http::header::{HeaderMap, HeaderName, IF_MATCH, IF_NONE_MATCH};
use slipring_item::expression::{Condition, DocumentPath, Test};
use slipring_item::{Fingerprint, Item, Mode, TableSchema};

use super::failure::KvError;

/// The condition of a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Precondition {
    /// The item has this fingerprint: `If-Match: "..."`.
    Is(Fingerprint),
    /// The item exists: `If-Match: *`.
    Exists,
    /// The item does not exist: `If-None-Match: *`.
    Absent,
}

impl Precondition {
    /// Parses the precondition headers, if any.
    ///
    /// # Errors
    ///
    /// [`KvError::InvalidParameter`] for a malformed tag, or if both headers are present.
    pub(super) fn of(headers: &HeaderMap) -> Result<Option<Self>, KvError> {
        let text = |name: &HeaderName| headers.get(name).map(|value| value.to_str().unwrap_or_default().trim());
        match (text(&IF_MATCH), text(&IF_NONE_MATCH)) {
            (None, None) => Ok(None),
            (Some("*"), None) => Ok(Some(Self::Exists)),
            (Some(tag), None) => tag_of(tag).map(|tag| Some(Self::Is(tag))),
            (None, Some("*")) => Ok(Some(Self::Absent)),
            (None, Some(_)) => {
                Err(KvError::parameter("If-None-Match", "a write takes * only: there is no such item yet"))
            }
            (Some(_), Some(_)) => Err(KvError::parameter("If-None-Match", "cannot go together with If-Match")),
        }
    }

    /// Converts the precondition to a condition that the sequencer evaluates. Fails if the table
    /// keeps siblings.
    pub(super) fn in_table(self, table: &TableSchema) -> Result<Condition, KvError> {
        if table.mode() == Mode::Siblings {
            let reason =
                "the table keeps siblings: a write replaces what its X-Slipring-Context has seen, and nothing else";
            return Err(KvError::parameter("If-Match, If-None-Match", reason));
        }
        let key = || DocumentPath::attribute(&table.partition_key.name);
        Ok(match self {
            Self::Is(fingerprint) => Test::Is(fingerprint),
            Self::Exists => Test::Exists(key()),
            Self::Absent => Test::NotExists(key()),
        }
        .into())
    }
}

fn tag_of(text: &str) -> Result<Fingerprint, KvError> {
    let digits = text.strip_prefix('"').and_then(|text| text.strip_suffix('"'));
    let fingerprint = digits.and_then(Fingerprint::from_hex);
    fingerprint.ok_or_else(|| KvError::parameter("If-Match", "is * or the ETag of a GET, with its quotes"))
}

/// The entity tag of an item.
pub(super) fn entity_tag(item: &Item) -> String {
    format!("\"{}\"", item.fingerprint())
}

#[cfg(test)]
mod tests {
    use actix_web::http::header::{HeaderMap, HeaderName, HeaderValue};
    use slipring_item::{Conflict, TableSchema, item_from_json};

    use super::{Precondition, entity_tag};

    fn of(headers: &[(&'static str, &str)]) -> Result<Option<Precondition>, &'static str> {
        let mut map = HeaderMap::new();
        for (name, value) in headers {
            map.append(HeaderName::from_static(name), HeaderValue::from_str(value).unwrap());
        }
        Precondition::of(&map).map_err(|error| error.code())
    }

    #[test]
    fn headers_say_what_must_hold() {
        let item = item_from_json(&serde_json::json!({"key": "a", "n": 1})).unwrap();
        assert_eq!(of(&[]), Ok(None));
        assert_eq!(of(&[("if-match", "*")]), Ok(Some(Precondition::Exists)));
        assert_eq!(of(&[("if-none-match", "*")]), Ok(Some(Precondition::Absent)));
        assert_eq!(of(&[("if-match", &entity_tag(&item))]), Ok(Some(Precondition::Is(item.fingerprint()))));
        for wrong in
            [&[("if-match", "abc")][..], &[("if-none-match", "\"a\"")], &[("if-match", "*"), ("if-none-match", "*")]]
        {
            assert_eq!(of(wrong), Err("invalid_parameter"), "{wrong:?}");
        }
    }

    #[test]
    fn only_the_very_item_fits_its_tag() {
        let item = |json: serde_json::Value| item_from_json(&json).unwrap();
        let known = item(serde_json::json!({"key": "a", "n": 1}));
        let table = TableSchema { conflict: Conflict::Lww, ..TableSchema::kv() };
        let condition = Precondition::Is(known.fingerprint()).in_table(&table).unwrap();
        assert!(condition.holds(&known));
        assert!(!condition.holds(&item(serde_json::json!({"key": "a", "n": 1, "more": true}))));
        assert!(!condition.holds(&slipring_item::Item::new()));
        assert!(Precondition::Exists.in_table(&TableSchema::kv()).is_err(), "it keeps siblings");
    }
}
