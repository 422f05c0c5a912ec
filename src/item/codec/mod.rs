//! Items as bytes for storage and the wire.
//!
//! ```text
//!   item     version (0x01) | entries
//!   entries  count | (name | value) …                    names strictly ascending
//!   value    tag | content
//!            S, B       length | bytes
//!            N          as `Number::to_key_bytes` writes it
//!            BOOL       nothing: true and false have a tag each
//!            NULL       nothing
//!            L          count | value …
//!            M          entries
//!            SS, BS     count | (length | bytes) …       strictly ascending
//!            NS         count | number …                 strictly ascending
//!   name     length | bytes
//!   count, length        varint: seven bits per byte, lowest first, the top bit set on all but the
//!                        last
//! ```
//!
//! The encoding is canonical. The decoder refuses overlong varints, members out of order and
//! trailing bytes. So equal items have equal bytes, and items can be compared by the hashes of
//! their bytes.
//!
//! The tags and the version are stored in files and sent between versions of the program. A change
//! of meaning needs a new number, and no number is ever reused.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::number::NumberBytesError;
use super::value::{AttributeValue, Item, MAX_DEPTH};

mod cursor;
mod edit;
mod reader;
mod skim;
mod skip;
mod value_serde;
mod walk;

pub(super) use cursor::{Cursor, EncodedValue, Place};
pub(super) use edit::{Edits, PartsWriter, encode_value, join_lists};
use reader::Reader;
pub(super) use walk::walk_alone;
pub use walk::{Compound, Listener, Scalar, walk};

/// The first byte of an encoded item.
const VERSION: u8 = 1;

/// The encoding of an item without attributes.
pub(super) const EMPTY_ITEM: &[u8] = &[VERSION, 0];

const TAG_S: u8 = 1;
const TAG_N: u8 = 2;
const TAG_B: u8 = 3;
const TAG_FALSE: u8 = 4;
const TAG_TRUE: u8 = 5;
const TAG_NULL: u8 = 6;
const TAG_L: u8 = 7;
const TAG_M: u8 = 8;
const TAG_SS: u8 = 9;
const TAG_NS: u8 = 10;
const TAG_BS: u8 = 11;

/// Why bytes do not decode to an item. They are truncated, damaged, or written by another version.
/// Another replica may hold a readable copy.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CodecError {
    /// The first byte names a version that this program does not know. Upgrade it.
    #[error("items of format version {found} are unknown here, only version {VERSION} is known")]
    UnknownVersion {
        /// The version found.
        found: u8,
    },
    /// The bytes end inside the item, or a length or count exceeds the remaining bytes.
    #[error("the bytes end within the item")]
    Truncated,
    /// A value begins with an unknown type tag.
    #[error("byte {tag:#04x} stands for no type of value")]
    UnknownTag {
        /// The byte found.
        tag: u8,
    },
    /// A text or a name is not UTF-8.
    #[error("a text or name is not UTF-8")]
    NotUtf8,
    /// A length or count is an overlong varint, or is too large for this machine.
    #[error("a length or count is malformed")]
    BadVarint,
    /// A number is damaged.
    #[error("a number cannot be read: {reason}")]
    BadNumber {
        /// The error from decoding the number.
        reason: NumberBytesError,
    },
    /// The names of a map or the members of a set are not strictly ascending.
    #[error("the names of a map or the members of a set are not in ascending order")]
    NotAscending,
    /// A value is nested deeper than [`MAX_DEPTH`] levels.
    #[error("a value is nested deeper than {MAX_DEPTH} levels")]
    TooDeep,
    /// More bytes follow the item.
    #[error("{bytes} bytes follow the item")]
    TrailingBytes {
        /// The number of trailing bytes.
        bytes: usize,
    },
}

impl Item {
    /// Encodes the item. Equal items have equal bytes.
    ///
    /// [`Item::from_bytes`] can decode every item that [`Item::validate`] accepts. It cannot decode
    /// an item that is nested too deeply.
    #[must_use]
    pub fn to_bytes(&self) -> Bytes {
        // DynamoDB's item size is close to the encoded size, because its overhead bytes roughly
        // match the length prefixes here.
        let mut out = Vec::with_capacity(2 + self.size() + 4 * self.len());
        out.push(VERSION);
        put_entries(self.len(), self, &mut out);
        out.into()
    }

    /// Decodes the output of [`Item::to_bytes`]. The only item limit that it checks is the depth.
    ///
    /// # Errors
    ///
    /// [`CodecError`] for any bytes that the encoder cannot produce.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, CodecError> {
        let mut reader = Reader::open(bytes)?;
        let entries = take_entries(&mut reader, 1)?;
        match reader.remaining() {
            0 => Ok(Self::from_map(entries)),
            bytes => Err(CodecError::TrailingBytes { bytes }),
        }
    }
}

/// Encodes an item whose values are borrowed.
pub(super) fn encode_borrowed(attributes: &BTreeMap<String, &AttributeValue>) -> Bytes {
    let mut out = vec![VERSION];
    put_entries(attributes.len(), attributes.iter().map(|(name, value)| (name, *value)), &mut out);
    out.into()
}

fn put_entries<'a>(
    count: usize,
    entries: impl IntoIterator<Item = (&'a String, &'a AttributeValue)>,
    out: &mut Vec<u8>,
) {
    put_varint(count, out);
    for (name, value) in entries {
        put_bytes(name.as_bytes(), out);
        put_value(value, out);
    }
}

fn put_value(value: &AttributeValue, out: &mut Vec<u8>) {
    out.push(tag(value));
    match value {
        AttributeValue::S(text) => put_bytes(text.as_bytes(), out),
        AttributeValue::N(number) => number.to_key_bytes(out),
        AttributeValue::B(bytes) => put_bytes(bytes, out),
        AttributeValue::Bool(_) | AttributeValue::Null => {}
        AttributeValue::L(values) => {
            put_varint(values.len(), out);
            values.iter().for_each(|value| put_value(value, out));
        }
        AttributeValue::M(entries) => put_entries(entries.len(), entries, out),
        AttributeValue::Ss(members) => {
            put_varint(members.len(), out);
            members.iter().for_each(|text| put_bytes(text.as_bytes(), out));
        }
        AttributeValue::Ns(members) => {
            put_varint(members.len(), out);
            members.iter().for_each(|number| number.to_key_bytes(out));
        }
        AttributeValue::Bs(members) => {
            put_varint(members.len(), out);
            members.iter().for_each(|bytes| put_bytes(bytes, out));
        }
    }
}

fn tag(value: &AttributeValue) -> u8 {
    match value {
        AttributeValue::S(_) => TAG_S,
        AttributeValue::N(_) => TAG_N,
        AttributeValue::B(_) => TAG_B,
        AttributeValue::Bool(false) => TAG_FALSE,
        AttributeValue::Bool(true) => TAG_TRUE,
        AttributeValue::Null => TAG_NULL,
        AttributeValue::L(_) => TAG_L,
        AttributeValue::M(_) => TAG_M,
        AttributeValue::Ss(_) => TAG_SS,
        AttributeValue::Ns(_) => TAG_NS,
        AttributeValue::Bs(_) => TAG_BS,
    }
}

fn put_bytes(bytes: &[u8], out: &mut Vec<u8>) {
    put_varint(bytes.len(), out);
    out.extend_from_slice(bytes);
}

fn put_varint(mut value: usize, out: &mut Vec<u8>) {
    while value >= 0x80 {
        // The cast keeps the low bits, which are the ones wanted.
        out.push(value as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}

/// Reads the entries of the item or of a map, whose values are on `level`.
fn take_entries(reader: &mut Reader<'_>, level: usize) -> Result<BTreeMap<String, AttributeValue>, CodecError> {
    let mut entries = BTreeMap::new();
    for _ in 0..reader.count()? {
        let name = reader.text()?;
        if entries.last_key_value().is_some_and(|(last, _)| *last >= name) {
            return Err(CodecError::NotAscending);
        }
        let value = take_value(reader, level)?;
        entries.insert(name, value);
    }
    Ok(entries)
}

fn take_value(reader: &mut Reader<'_>, level: usize) -> Result<AttributeValue, CodecError> {
    if level > MAX_DEPTH {
        return Err(CodecError::TooDeep);
    }
    Ok(match reader.byte()? {
        TAG_S => AttributeValue::S(reader.text()?),
        TAG_N => AttributeValue::N(reader.number()?),
        TAG_B => AttributeValue::B(reader.bytes()?),
        TAG_FALSE => AttributeValue::Bool(false),
        TAG_TRUE => AttributeValue::Bool(true),
        TAG_NULL => AttributeValue::Null,
        TAG_L => AttributeValue::L(take_list(reader, level + 1)?),
        TAG_M => AttributeValue::M(take_entries(reader, level + 1)?),
        TAG_SS => AttributeValue::Ss(take_set(reader, Reader::text)?),
        TAG_NS => AttributeValue::Ns(take_set(reader, Reader::number)?),
        TAG_BS => AttributeValue::Bs(take_set(reader, Reader::bytes)?),
        tag => return Err(CodecError::UnknownTag { tag }),
    })
}

/// Reads the elements of a list. The list is not preallocated, because trusting the count at each
/// of 32 levels could allocate a thousand times the size of the input.
fn take_list(reader: &mut Reader<'_>, level: usize) -> Result<Vec<AttributeValue>, CodecError> {
    let mut values = Vec::new();
    for _ in 0..reader.count()? {
        values.push(take_value(reader, level)?);
    }
    Ok(values)
}

fn take_set<'a, T: Ord>(
    reader: &mut Reader<'a>,
    member: fn(&mut Reader<'a>) -> Result<T, CodecError>,
) -> Result<BTreeSet<T>, CodecError> {
    let mut members = BTreeSet::new();
    for _ in 0..reader.count()? {
        let next = member(reader)?;
        if members.last().is_some_and(|last| *last >= next) {
            return Err(CodecError::NotAscending);
        }
        members.insert(next);
    }
    Ok(members)
}

#[cfg(test)]
mod tests;
