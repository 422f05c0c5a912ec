//! Writes JSON replies directly into bytes, without building a tree of values.
//!
//! ```text
//!   out.object(|out| {
//!       out.name("Item").item(&item);          {"Item":{"a":{"S":"x"}},
//!       out.name("Count").integer(3);           "Count":3}
//!   })
//! ```
//!
//! The writer inserts a comma before each value or name, except after `{`, `[` or `:`. Items have
//! the same form as in [`slipring_item::item_to_dynamodb_json`].

use std::io::Write as _;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use slipring_item::{AttributeValue, CodecError, Compound, Item, Listener, Number, Scalar, walk};

/// JSON under construction.
#[derive(Debug, Default)]
pub(crate) struct JsonWriter {
    bytes: Vec<u8>,
}

impl JsonWriter {
    /// Creates an empty writer with a capacity of `bytes`.
    #[must_use]
    pub(crate) fn with_capacity(bytes: usize) -> Self {
        Self { bytes: Vec::with_capacity(bytes) }
    }

    #[must_use]
    pub(crate) fn into_bytes(self) -> Vec<u8> {
        self.bytes
    }

    #[must_use]
    pub(crate) fn len(&self) -> usize {
        self.bytes.len()
    }

    /// Writes an object whose members `fields` writes.
    pub(crate) fn object(&mut self, fields: impl FnOnce(&mut Self)) {
        self.separate();
        self.bytes.push(b'{');
        fields(self);
        self.bytes.push(b'}');
    }

    /// Writes an array whose values `elements` writes.
    pub(crate) fn array(&mut self, elements: impl FnOnce(&mut Self)) {
        self.separate();
        self.bytes.push(b'[');
        elements(self);
        self.bytes.push(b']');
    }

    /// Writes the name of a field. Its value must follow.
    pub(crate) fn name(&mut self, name: &str) -> &mut Self {
        self.text(name);
        self.bytes.push(b':');
        self
    }

    pub(crate) fn text(&mut self, text: &str) {
        self.separate();
        self.bytes.push(b'"');
        escape(text, &mut self.bytes);
        self.bytes.push(b'"');
    }

    /// Writes an array of strings.
    pub(crate) fn texts<T: AsRef<str>>(&mut self, texts: impl IntoIterator<Item = T>) {
        self.array(|out| texts.into_iter().for_each(|text| out.text(text.as_ref())));
    }

    pub(crate) fn integer(&mut self, number: impl Into<i128>) {
        self.separate();
        let number: i128 = number.into();
        // Writing into a vector cannot fail.
        let _ = write!(self.bytes, "{number}");
    }

    /// Writes a `usize` as an integer.
    pub(crate) fn count(&mut self, count: usize) {
        self.separate();
        let _ = write!(self.bytes, "{count}");
    }

    /// Writes a number with a decimal point, such as capacity units. NaN and infinities become 0.
    pub(crate) fn float(&mut self, number: f64) {
        self.separate();
        let number = if number.is_finite() { number } else { 0.0 };
        let _ = write!(self.bytes, "{number:?}");
    }

    /// Writes a time as seconds since the Unix epoch.
    pub(crate) fn timestamp(&mut self, unix_ms: u64) {
        self.float(unix_ms as f64 / 1000.0);
    }

    pub(crate) fn boolean(&mut self, boolean: bool) {
        self.separate();
        self.bytes.extend_from_slice(if boolean { b"true" } else { b"false" });
    }

    /// Writes an item as an object of its attributes.
    pub(crate) fn item(&mut self, item: &Item) {
        self.attributes(item);
    }

    /// Writes an item directly from its stored bytes.
    ///
    /// # Errors
    ///
    /// [`CodecError`] if the bytes are not a valid item. The output must then be discarded.
    pub(crate) fn stored_item(&mut self, bytes: &[u8]) -> Result<(), CodecError> {
        self.separate();
        self.bytes.push(b'{');
        walk(bytes, self)?;
        self.bytes.push(b'}');
        Ok(())
    }

    /// Writes attributes, such as part of an item, as an object.
    pub(crate) fn attributes<'a>(&mut self, attributes: impl IntoIterator<Item = (&'a String, &'a AttributeValue)>) {
        self.object(|out| attributes.into_iter().for_each(|(name, value)| out.name(name).value(value)));
    }

    /// Writes an attribute value as an object that names its type.
    pub(crate) fn value(&mut self, value: &AttributeValue) {
        self.object(|out| {
            out.name(value.type_name());
            match value {
                AttributeValue::S(text) => out.text(text),
                AttributeValue::N(number) => out.number(number),
                AttributeValue::B(bytes) => out.base64(bytes),
                AttributeValue::Bool(boolean) => out.boolean(*boolean),
                AttributeValue::Null => out.boolean(true),
                AttributeValue::L(values) => out.array(|out| values.iter().for_each(|value| out.value(value))),
                AttributeValue::M(entries) => out.attributes(entries),
                AttributeValue::Ss(members) => out.texts(members),
                AttributeValue::Ns(members) => out.array(|out| members.iter().for_each(|member| out.number(member))),
                AttributeValue::Bs(members) => out.array(|out| members.iter().for_each(|member| out.base64(member))),
            }
        });
    }

    fn number(&mut self, number: &Number) {
        self.separate();
        let _ = write!(self.bytes, "\"{number}\"");
    }

    fn base64(&mut self, bytes: &[u8]) {
        self.separate();
        self.bytes.push(b'"');
        let start = self.bytes.len();
        let length = base64::encoded_len(bytes.len(), true).unwrap_or_default();
        self.bytes.resize(start + length, 0);
        // The slice has exactly the encoded length, so this cannot fail.
        let written = STANDARD.encode_slice(bytes, &mut self.bytes[start..]).unwrap_or(0);
        self.bytes.truncate(start + written);
        self.bytes.push(b'"');
    }

    fn scalar_content(&mut self, scalar: Scalar<'_>) {
        match scalar {
            Scalar::S(text) => self.text(text),
            Scalar::N(number) => self.number(&number),
            Scalar::B(bytes) => self.base64(bytes),
            Scalar::Bool(boolean) => self.boolean(boolean),
            Scalar::Null => self.boolean(true),
        }
    }

    fn separate(&mut self) {
        if !matches!(self.bytes.last(), None | Some(b'{' | b'[' | b':')) {
            self.bytes.push(b',');
        }
    }
}

/// Writes a stored item while `walk` decodes it.
impl Listener for JsonWriter {
    fn name(&mut self, name: &str) {
        Self::name(self, name);
    }

    fn scalar(&mut self, scalar: Scalar<'_>) {
        self.separate();
        match scalar {
            Scalar::S(_) => self.bytes.extend_from_slice(br#"{"S":"#),
            Scalar::N(_) => self.bytes.extend_from_slice(br#"{"N":"#),
            Scalar::B(_) => self.bytes.extend_from_slice(br#"{"B":"#),
            Scalar::Bool(_) => self.bytes.extend_from_slice(br#"{"BOOL":"#),
            Scalar::Null => self.bytes.extend_from_slice(br#"{"NULL":"#),
        }
        self.scalar_content(scalar);
        self.bytes.push(b'}');
    }

    fn member(&mut self, member: Scalar<'_>) {
        self.scalar_content(member);
    }

    fn begin(&mut self, compound: Compound) {
        self.separate();
        self.bytes.extend_from_slice(match compound {
            Compound::List => br#"{"L":["#,
            Compound::Map => br#"{"M":{"#,
            Compound::Texts => br#"{"SS":["#,
            Compound::Numbers => br#"{"NS":["#,
            Compound::ByteStrings => br#"{"BS":["#,
        });
    }

    fn end(&mut self, compound: Compound) {
        self.bytes.extend_from_slice(if compound == Compound::Map { b"}}" } else { b"]}" });
    }
}

/// Whether a byte must be escaped within a JSON string.
const ESCAPED: [bool; 256] = {
    let mut escaped = [false; 256];
    let mut byte = 0;
    while byte < 0x20 {
        escaped[byte] = true;
        byte += 1;
    }
    escaped[b'"' as usize] = true;
    escaped[b'\\' as usize] = true;
    escaped
};

/// The number of bytes that are checked for escapes at once.
const STRIDE: usize = 32;

/// Returns whether no byte needs escaping. The comparisons are branchless, so that the compiler can
/// vectorize them. That makes long strings five times as fast as `serde_json::to_writer`.
fn is_plain(stride: &[u8; STRIDE]) -> bool {
    let needs_escape = |byte: u8| u8::from(byte < 0x20) | u8::from(byte == b'"') | u8::from(byte == b'\\');
    stride.iter().fold(0, |found, byte| found | needs_escape(*byte)) == 0
}

fn first_to_escape(bytes: &[u8]) -> Option<usize> {
    let (strides, _) = bytes.as_chunks();
    let plain = STRIDE * strides.iter().take_while(|stride| is_plain(stride)).count();
    bytes[plain..].iter().position(|byte| ESCAPED[usize::from(*byte)]).map(|at| plain + at)
}

fn escape(text: &str, out: &mut Vec<u8>) {
    let mut rest = text.as_bytes();
    while let Some(at) = first_to_escape(rest) {
        out.extend_from_slice(&rest[..at]);
        escape_byte(rest[at], out);
        rest = &rest[at + 1..];
    }
    out.extend_from_slice(rest);
}

fn escape_byte(byte: u8, out: &mut Vec<u8>) {
    const HEX: &[u8; 16] = b"0123456789abcdef";
    match byte {
        b'"' => out.extend_from_slice(b"\\\""),
        b'\\' => out.extend_from_slice(b"\\\\"),
        b'\n' => out.extend_from_slice(b"\\n"),
        b'\r' => out.extend_from_slice(b"\\r"),
        b'\t' => out.extend_from_slice(b"\\t"),
        control => {
            out.extend_from_slice(b"\\u00");
            out.push(HEX[usize::from(control >> 4)]);
            out.push(HEX[usize::from(control & 0xF)]);
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::{Value, json};
    use slipring_item::{Item, arbitrary, item_to_dynamodb_json, value_to_dynamodb_json};

    use super::JsonWriter;

    fn written(write: impl FnOnce(&mut JsonWriter)) -> String {
        let mut out = JsonWriter::default();
        write(&mut out);
        String::from_utf8(out.into_bytes()).unwrap()
    }

    #[test]
    fn commas_stand_between_and_nowhere_else() {
        let text = written(|out| {
            out.object(|out| {
                out.name("a").array(|out| {
                    out.integer(1_i64);
                    out.object(|_| {});
                    out.array(|_| {});
                    out.text("[");
                    out.boolean(false);
                });
                out.name("b:").text("{");
                out.name("c").object(|out| out.name("d").count(0));
                out.name("e").texts(["x", "y"]);
                out.name("f").float(1.5);
                out.name("g").float(2.0);
            });
        });
        assert_eq!(text, r#"{"a":[1,{},[],"[",false],"b:":"{","c":{"d":0},"e":["x","y"],"f":1.5,"g":2.0}"#);
    }

    #[test]
    fn numbers_that_json_does_not_have_are_zero() {
        for number in [f64::NAN, f64::INFINITY, f64::NEG_INFINITY] {
            assert_eq!(written(|out| out.float(number)), "0.0");
        }
        assert_eq!(written(|out| out.float(1_363_729_002.358)), "1363729002.358");
        assert_eq!(written(|out| out.integer(u64::MAX)), "18446744073709551615");
    }

    proptest! {
        #[test]
        fn items_match_the_tree_encoder(item in arbitrary::item()) {
            let text = written(|out| out.item(&item));
            prop_assert_eq!(serde_json::from_str::<Value>(&text).unwrap(), item_to_dynamodb_json(&item));
            // The output is compact. It equals that of the tree, whose maps are also sorted.
            prop_assert_eq!(text, item_to_dynamodb_json(&item).to_string());
        }

        #[test]
        fn stored_items_are_written_like_decoded_items(item in arbitrary::item()) {
            let text = written(|out| out.stored_item(&item.to_bytes()).unwrap());
            prop_assert_eq!(text, written(|out| out.item(&item)));
        }

        /// `stored_item` accepts exactly the bytes that `Item::from_bytes` accepts.
        #[test]
        fn corrupted_bytes_fail_as_they_do_when_decoded(item in arbitrary::item(), damages in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..4)) {
            let mut bytes = item.to_bytes().to_vec();
            damages.iter().for_each(|(at, byte)| {
                let at = at.index(bytes.len());
                bytes[at] = *byte;
            });
            let mut out = JsonWriter::default();
            match (Item::from_bytes(&bytes), out.stored_item(&bytes)) {
                (Ok(item), Ok(())) => prop_assert_eq!(String::from_utf8(out.into_bytes()).unwrap(), written(|out| out.item(&item))),
                (read, written) => prop_assert_eq!(read.err(), written.err()),
            }
        }

        #[test]
        fn values_match_the_tree_encoder(value in arbitrary::value()) {
            prop_assert_eq!(written(|out| out.value(&value)), value_to_dynamodb_json(&value).to_string());
        }

        #[test]
        fn any_text_is_escaped(text in any::<String>()) {
            let json: Value = serde_json::from_str(&written(|out| out.text(&text))).unwrap();
            prop_assert_eq!(json, json!(text));
        }

        /// Long strings are checked in strides, and a byte to escape may be anywhere in a stride.
        #[test]
        fn long_texts_are_escaped_everywhere(places in prop::collection::vec((0..200_usize, prop::sample::select(&["\"", "\\", "\n", "\0", "\u{1f}", "\u{7f}", "ü"][..])), 0..5)) {
            let mut characters = vec!["a"; 200];
            places.iter().for_each(|(at, other)| characters[*at] = other);
            let text = characters.concat();
            let json: Value = serde_json::from_str(&written(|out| out.text(&text))).unwrap();
            prop_assert_eq!(json, json!(text));
        }
    }
}
