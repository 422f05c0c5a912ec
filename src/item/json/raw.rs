//! JSON that stays text. A tree of an item's values can take fifty times as much memory.
//!
//! `serde_json` finds where each part ends. Its own `RawValue` needs a feature that gives one
//! attribute name a special meaning in every `Value` of the program.

use bytes::Bytes;
use serde::de::IgnoredAny;
use serde_json::{Deserializer, Value};

/// One valid JSON value, without white space around it. Its parts share its memory.
#[derive(Clone, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub struct Raw(Bytes);

impl Raw {
    pub fn parse(text: &Bytes) -> Option<Self> {
        serde_json::from_slice::<IgnoredAny>(text).ok()?;
        Some(Self(text.slice_ref(text.trim_ascii())))
    }

    /// Takes JSON that this program has written, without checking it.
    pub fn trusted(text: Bytes) -> Self {
        Self(text)
    }

    pub fn of(value: &Value) -> Self {
        Self(value.to_string().into())
    }

    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// Builds the tree of a small value. One that is nested too deeply becomes null.
    pub fn to_value(&self) -> Value {
        serde_json::from_slice(&self.0).unwrap_or_default()
    }

    pub fn to_text(&self) -> Option<String> {
        serde_json::from_slice(&self.0).ok()
    }

    pub fn is_object(&self) -> bool {
        self.0.starts_with(b"{")
    }

    /// Follows the names of members, from the outside in.
    pub fn at(&self, path: &[&str]) -> Option<Self> {
        let member = |object: Self, wanted: &&str| Some(object.members().find(|(name, _)| name == wanted)?.1);
        path.iter().try_fold(self.clone(), member)
    }

    /// Returns the tree of a small member, or null if there is none.
    pub fn value_at(&self, path: &[&str]) -> Value {
        self.at(path).map(|member| member.to_value()).unwrap_or_default()
    }

    /// Returns `None` if there is no array.
    pub fn elements_at(&self, path: &[&str]) -> Option<impl Iterator<Item = Self> + use<>> {
        self.at(path)?.parts(b"[")
    }

    /// Anything but an object has no members.
    pub fn members(&self) -> impl Iterator<Item = (String, Self)> + use<> {
        let mut parts = self.parts(b"{").into_iter().flatten();
        std::iter::from_fn(move || {
            let name = parts.next()?;
            // A name with half a surrogate pair keeps its escapes.
            let name = name.to_text().unwrap_or_else(|| String::from_utf8_lossy(&name.0).into_owned());
            Some((name, parts.next()?))
        })
    }

    /// Returns the values and names between the brackets, if this is the opening one.
    fn parts(&self, bracket: &[u8]) -> Option<impl Iterator<Item = Self> + use<>> {
        let mut rest = self.0.starts_with(bracket).then(|| self.0.slice(1..self.0.len() - 1))?;
        Some(std::iter::from_fn(move || {
            let start = rest.iter().position(|byte| !byte.is_ascii_whitespace() && !b",:".contains(byte))?;
            let mut values = Deserializer::from_slice(&rest[start..]).into_iter::<IgnoredAny>();
            values.next()?.expect("the whole text is valid");
            let end = start + values.byte_offset();
            Some(Self(rest.split_to(end).slice(start..)))
        }))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;
    use crate::{arbitrary, item_to_dynamodb_json};

    fn rebuilt(raw: &Raw) -> Value {
        match raw.elements_at(&[]) {
            Some(elements) => elements.map(|element| rebuilt(&element)).collect(),
            None if raw.is_object() => raw.members().map(|(name, value)| (name, rebuilt(&value))).collect(),
            None => raw.to_value(),
        }
    }

    proptest! {
        #[test]
        fn the_parts_add_up_to_the_whole_however_it_is_indented(item in arbitrary::item(), name: String) {
            let value = json!([1, {name: item_to_dynamodb_json(&item), "\"],:": null}, [], -2.5e3]);
            for text in [value.to_string(), format!(" {value:#}\r\n")] {
                prop_assert_eq!(&rebuilt(&Raw::parse(&text.into()).unwrap()), &value);
            }
        }
    }
}
