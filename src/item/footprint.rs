//! Estimates the memory that values take once they are decoded, without decoding them.
//!
//! An item's size says little about that. A map with one entry adds five bytes to the size, and
//! takes a whole node of a B-tree.

use std::ops::AddAssign;

use super::AttributeValue;
use super::codec::{Compound, Listener, Scalar, walk, walk_alone};

/// A value, a name or a member, in a container that is half full.
pub const SLOT_BYTES: usize = 2 * size_of::<AttributeValue>();

/// The first node of a map or a set, which has room for eleven entries.
pub const NODE_BYTES: usize = 11 * (size_of::<String>() + size_of::<AttributeValue>()) + 32;

/// A written text exists this often at a time: decoded, encoded, in a batch, and in frames.
const TEXT_COPIES: usize = 5;

/// The memory of some values, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Footprint {
    /// Lists, maps and sets, which take this much only while they are decoded.
    pub structure: usize,
    /// Names, strings and binaries.
    pub text: usize,
}

impl Footprint {
    /// Takes an encoded item or value. Other bytes count as far as a decoder would get with them.
    pub fn of_encoded(bytes: &[u8]) -> Self {
        let mut as_item = Self::default();
        let mut as_value = Self::default();
        let _ = walk(bytes, &mut as_item);
        let _ = walk_alone(bytes, &mut as_value);
        Self { structure: as_item.structure.max(as_value.structure), text: bytes.len() }
    }

    /// Takes JSON text, for a parser whose objects take `object_bytes` each.
    pub fn of_json(json: &[u8], object_bytes: usize) -> Self {
        let mut structure = 0;
        let mut is_quoted = false;
        let mut bytes = json.iter();
        while let Some(byte) = bytes.next() {
            match byte {
                b'"' => is_quoted = !is_quoted,
                b'\\' => _ = bytes.next(),
                _ if is_quoted => {}
                b'{' => structure += object_bytes,
                b'[' => structure += 2 * SLOT_BYTES,
                b',' => structure += SLOT_BYTES,
                _ => {}
            }
        }
        Self { structure, text: json.len() }
    }

    /// The memory of one decoded copy.
    pub fn decoded(self) -> usize {
        self.structure + self.text
    }

    /// The memory that a node needs while it writes these values.
    pub fn in_flight(self) -> usize {
        self.structure + self.text * TEXT_COPIES
    }
}

impl AddAssign for Footprint {
    fn add_assign(&mut self, other: Self) {
        self.structure += other.structure;
        self.text += other.text;
    }
}

impl Listener for Footprint {
    fn name(&mut self, _: &str) {
        self.structure += SLOT_BYTES;
    }

    fn scalar(&mut self, _: Scalar<'_>) {
        self.structure += SLOT_BYTES;
    }

    fn member(&mut self, _: Scalar<'_>) {
        self.structure += SLOT_BYTES;
    }

    fn begin(&mut self, compound: Compound) {
        self.structure += if compound == Compound::List { 2 * SLOT_BYTES } else { NODE_BYTES };
    }

    fn end(&mut self, _: Compound) {}
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Item;

    #[test]
    fn each_map_counts_as_a_node() {
        let map = AttributeValue::M([("a".to_owned(), AttributeValue::Null)].into());
        let list = AttributeValue::L(vec![map; 1_000]);
        for encoded in [list.to_bytes(), Item::from_iter([("v", list)]).to_bytes()] {
            assert!(Footprint::of_encoded(&encoded).structure > 1_000 * NODE_BYTES);
        }
    }

    #[test]
    fn braces_within_strings_are_text() {
        assert_eq!(Footprint::of_json(br#"{"a":{"b":"\"{{[,"}}"#, 100).structure, 200);
    }
}
