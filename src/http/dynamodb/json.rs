//! The body of a request as a tree that borrows from the body.
//!
//! ```text
//!   {"Key": {"a": {"S": "x"}}}  -->  Object[("Key", Object[("a", Object[("S", Text("x"))])])]
//! ```
//!
//! Requests are small and consist mostly of names. So a tree of vectors that borrows from the body
//! costs far less than maps of owned strings: one allocation for each object and array, and none
//! for a string without escapes. Fields keep the order of the body. Among duplicate names, the last
//! one wins.
//!
//! `serde_json` does the parsing, and refuses more than 128 levels.

use std::borrow::Cow;
use std::fmt;

use serde::de::{Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};

/// A JSON value.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Json<'a> {
    Null,
    Boolean(bool),
    /// The number as text, so that no precision is lost.
    Number(Box<str>),
    Text(Cow<'a, str>),
    Array(Vec<Json<'a>>),
    Object(Vec<(Cow<'a, str>, Json<'a>)>),
}

impl<'a> Json<'a> {
    /// Parses a whole body.
    ///
    /// # Errors
    ///
    /// The body is not JSON, not UTF-8, or nested more than 128 levels deep.
    pub(super) fn parse(body: &'a [u8]) -> Result<Self, serde_json::Error> {
        // One check of the whole body is faster than one of each string.
        serde_json::from_str(str::from_utf8(body).map_err(serde::de::Error::custom)?)
    }

    /// The value of a field of an object. A field that is null counts as absent.
    pub(super) fn get(&self, name: &str) -> Option<&Json<'a>> {
        match self {
            Self::Object(fields) => {
                // `unique` has removed duplicate names.
                fields.iter().find(|(field, _)| field == name).map(|(_, value)| value).filter(|value| !value.is_null())
            }
            _ => None,
        }
    }

    pub(super) fn is_null(&self) -> bool {
        matches!(self, Self::Null)
    }

    /// Returns whether a number has neither a decimal point nor an exponent.
    pub(super) fn is_whole(number: &str) -> bool {
        !number.contains(['.', 'e', 'E'])
    }
}

/// The field name under which `serde_json` passes the text of an arbitrary-precision number.
const NUMBER: &str = "$serde_json::private::Number";

impl<'de> Deserialize<'de> for Json<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(TreeVisitor)
    }
}

struct TreeVisitor;

impl<'de> Visitor<'de> for TreeVisitor {
    type Value = Json<'de>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("any JSON value")
    }

    fn visit_unit<E>(self) -> Result<Json<'de>, E> {
        Ok(Json::Null)
    }

    fn visit_bool<E>(self, boolean: bool) -> Result<Json<'de>, E> {
        Ok(Json::Boolean(boolean))
    }

    fn visit_i64<E>(self, number: i64) -> Result<Json<'de>, E> {
        Ok(Json::Number(number.to_string().into()))
    }

    fn visit_u64<E>(self, number: u64) -> Result<Json<'de>, E> {
        Ok(Json::Number(number.to_string().into()))
    }

    fn visit_f64<E>(self, number: f64) -> Result<Json<'de>, E> {
        Ok(Json::Number(format!("{number:?}").into()))
    }

    fn visit_str<E>(self, text: &str) -> Result<Json<'de>, E> {
        Ok(Json::Text(Cow::Owned(text.to_owned())))
    }

    fn visit_borrowed_str<E>(self, text: &'de str) -> Result<Json<'de>, E> {
        Ok(Json::Text(Cow::Borrowed(text)))
    }

    fn visit_string<E>(self, text: String) -> Result<Json<'de>, E> {
        Ok(Json::Text(Cow::Owned(text)))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<Json<'de>, A::Error> {
        let mut array = Vec::new();
        while let Some(element) = elements.next_element()? {
            array.push(element);
        }
        Ok(Json::Array(array))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Json<'de>, A::Error> {
        // Most objects are typed values with one field, and a large body has a million of them.
        let mut fields = Vec::with_capacity(1);
        while let Some(Name(name)) = entries.next_key()? {
            let value = entries.next_value()?;
            match value {
                // If a body uses this name itself, its object is read as a number and is refused as
                // the wrong type.
                Json::Text(digits) if fields.is_empty() && name == NUMBER => {
                    return Ok(Json::Number(digits.into()));
                }
                value => fields.push((name, value)),
            }
        }
        unique(&mut fields);
        Ok(Json::Object(fields))
    }
}

/// Removes duplicate fields, keeping the last of each name. Preserves the order of the rest.
fn unique(fields: &mut Vec<(Cow<'_, str>, Json<'_>)>) {
    /// Up to this many fields, pairwise comparison is cheaper than a set.
    const FEW: usize = 16;
    let unique = match fields.len() {
        0..=FEW => fields.iter().enumerate().all(|(at, (name, _))| fields[..at].iter().all(|(other, _)| other != name)),
        many => {
            let mut seen = std::collections::HashSet::with_capacity(many);
            fields.iter().all(|(name, _)| seen.insert(name.as_ref()))
        }
    };
    if unique {
        return;
    }
    let mut seen = std::collections::HashSet::with_capacity(fields.len());
    let mut kept: Vec<bool> = fields.iter().rev().map(|(name, _)| seen.insert(name.as_ref().to_owned())).collect();
    fields.retain(|_| kept.pop().unwrap_or(true));
}

/// A field name, borrowed from the body if it has no escapes.
struct Name<'a>(Cow<'a, str>);

impl<'de> Deserialize<'de> for Name<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_str(NameVisitor)
    }
}

struct NameVisitor;

impl<'de> Visitor<'de> for NameVisitor {
    type Value = Name<'de>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a name")
    }

    fn visit_str<E>(self, text: &str) -> Result<Name<'de>, E> {
        Ok(Name(Cow::Owned(text.to_owned())))
    }

    fn visit_borrowed_str<E>(self, text: &'de str) -> Result<Name<'de>, E> {
        Ok(Name(Cow::Borrowed(text)))
    }
}
