//! Streams an encoded item as events, so that it can be converted to another format without
//! building an item in memory.
//!
//! ```text
//!   {"a": {"L": [{"S": "x"}]}, "b": {"SS": ["y"]}}
//!   name a, begin list, scalar x, end list, name b, begin texts, member y, end texts
//! ```
//!
//! The walk refuses the same input as [`Item::from_bytes`], but may
//! have emitted some events before it finds the error.

use super::reader::Reader;
use super::{CodecError, TAG_B, TAG_BS, TAG_FALSE, TAG_L, TAG_M, TAG_N, TAG_NS, TAG_NULL, TAG_S, TAG_SS, TAG_TRUE};
use crate::Item;
use crate::number::Number;
use crate::value::MAX_DEPTH;

/// A value that has no parts.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Scalar<'a> {
    /// Text.
    S(&'a str),
    /// A number.
    N(Number),
    /// Bytes.
    B(&'a [u8]),
    /// True or false.
    Bool(bool),
    /// The null value.
    Null,
}

/// A value that has parts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Compound {
    /// A list of values.
    List,
    /// A map. Each name is followed by its value.
    Map,
    /// A set of texts.
    Texts,
    /// A set of numbers.
    Numbers,
    /// A set of byte strings.
    ByteStrings,
}

/// Receives the events of a [`walk`].
pub trait Listener {
    /// Receives the name of an attribute or of a map entry. Its value follows.
    fn name(&mut self, name: &str);

    /// Receives a scalar value.
    fn scalar(&mut self, scalar: Scalar<'_>);

    /// Receives a member of a set.
    fn member(&mut self, member: Scalar<'_>);

    /// Marks the start of a list, map or set.
    fn begin(&mut self, compound: Compound);

    /// Marks the end of a list, map or set.
    fn end(&mut self, compound: Compound);
}

/// Passes the attributes of an encoded item to `listener`.
///
/// # Errors
///
/// [`CodecError`] for any bytes that the encoder cannot produce.
pub fn walk(bytes: &[u8], listener: &mut impl Listener) -> Result<(), CodecError> {
    let mut reader = Reader::open(bytes)?;
    walk_entries(&mut reader, 1, listener)?;
    match reader.remaining() {
        0 => Ok(()),
        bytes => Err(CodecError::TrailingBytes { bytes }),
    }
}

fn walk_entries(reader: &mut Reader<'_>, level: usize, listener: &mut impl Listener) -> Result<(), CodecError> {
    let mut last = None;
    for _ in 0..reader.count()? {
        let name = reader.str()?;
        if last.replace(name).is_some_and(|last| last >= name) {
            return Err(CodecError::NotAscending);
        }
        listener.name(name);
        walk_value(reader, level, listener)?;
    }
    Ok(())
}

fn walk_value(reader: &mut Reader<'_>, level: usize, listener: &mut impl Listener) -> Result<(), CodecError> {
    if level > MAX_DEPTH {
        return Err(CodecError::TooDeep);
    }
    let scalar = match reader.byte()? {
        TAG_S => Scalar::S(reader.str()?),
        TAG_N => Scalar::N(reader.number()?),
        TAG_B => Scalar::B(reader.slice()?),
        TAG_FALSE => Scalar::Bool(false),
        TAG_TRUE => Scalar::Bool(true),
        TAG_NULL => Scalar::Null,
        TAG_L => {
            listener.begin(Compound::List);
            for _ in 0..reader.count()? {
                walk_value(reader, level + 1, listener)?;
            }
            listener.end(Compound::List);
            return Ok(());
        }
        TAG_M => {
            listener.begin(Compound::Map);
            walk_entries(reader, level + 1, listener)?;
            listener.end(Compound::Map);
            return Ok(());
        }
        TAG_SS => return walk_set(reader, Compound::Texts, listener, Reader::str, Scalar::S),
        TAG_NS => return walk_set(reader, Compound::Numbers, listener, Reader::number, Scalar::N),
        TAG_BS => return walk_set(reader, Compound::ByteStrings, listener, Reader::slice, Scalar::B),
        tag => return Err(CodecError::UnknownTag { tag }),
    };
    listener.scalar(scalar);
    Ok(())
}

fn walk_set<'a, T: Copy + Ord>(
    reader: &mut Reader<'a>,
    compound: Compound,
    listener: &mut impl Listener,
    member: fn(&mut Reader<'a>) -> Result<T, CodecError>,
    scalar: fn(T) -> Scalar<'a>,
) -> Result<(), CodecError> {
    listener.begin(compound);
    let mut last = None;
    for _ in 0..reader.count()? {
        let next = member(reader)?;
        if last.replace(next).is_some_and(|last| last >= next) {
            return Err(CodecError::NotAscending);
        }
        listener.member(scalar(next));
    }
    listener.end(compound);
    Ok(())
}

/// Like [`walk`], for a value that is encoded without an item.
pub(crate) fn walk_alone(bytes: &[u8], listener: &mut impl Listener) -> Result<(), CodecError> {
    walk_value(&mut Reader::open(bytes)?, 1, listener)
}

impl Item {
    /// Fails like [`from_bytes`](Self::from_bytes), but builds nothing.
    #[doc(hidden)]
    pub fn check_encoded(bytes: &[u8]) -> Result<(), CodecError> {
        walk(bytes, &mut Ignored)
    }
}

struct Ignored;

impl Listener for Ignored {
    fn name(&mut self, _: &str) {}
    fn scalar(&mut self, _: Scalar<'_>) {}
    fn member(&mut self, _: Scalar<'_>) {}
    fn begin(&mut self, _: Compound) {}
    fn end(&mut self, _: Compound) {}
}
