//! Reads the MessagePack that `rmp_serde` writes.
//!
//! The reader of `rmp_serde` is compiled for every pair of a type and a marker, also where the pair
//! can only be an error. For our hundreds of types that makes the build much slower. This
//! reader goes by the type: a struct is an array or a map, and a name is a string. It leaves rare
//! scalars to `rmp_serde`. It refuses binary data in the place of an array.
//!
//! Functions that every struct or field calls are not inlined, because that slows the build too.

use std::fmt::Display;
use std::io::ErrorKind;
use std::ops::Range;

use rmp::Marker;
use rmp::decode::{read_array_len, read_bin_len, read_bool, read_int, read_map_len, read_nil, read_str_len};
use rmp_serde::decode::{Error as Cause, ReadReader};
use serde::de::{Deserialize, DeserializeSeed, Deserializer, EnumAccess, MapAccess, SeqAccess, VariantAccess, Visitor};

const NIL: u8 = Marker::Null.to_u8();
const SMALL_NUMBERS: Range<u8> = 0x00..0x80;
const SMALL_ARRAYS: Range<u8> = 0x90..0xa0;

/// The bytes are no value of the type. The cause is boxed, because every field returns a result.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
pub struct DecodeError(Box<Cause>);

impl From<DecodeError> for Cause {
    fn from(error: DecodeError) -> Self {
        *error.0
    }
}

impl serde::de::Error for DecodeError {
    #[inline(never)]
    fn custom<T: Display>(message: T) -> Self {
        failed(Cause::Syntax(message.to_string()))
    }
}

#[cold]
#[inline(never)]
fn failed(cause: impl Into<Cause>) -> DecodeError {
    DecodeError(Box::new(cause.into()))
}

type Decoded<T> = Result<T, DecodeError>;

/// The value at the start of `bytes`.
pub fn decode<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Decoded<T> {
    Decoder::new(bytes).read()
}

/// Reads one value after the other.
pub struct Decoder<'a> {
    rest: &'a [u8],
    /// Arrays and maps that are nested this deep are refused.
    depth: usize,
}

impl<'a> Decoder<'a> {
    /// With the bound on nesting that `rmp_serde` has.
    pub fn new(bytes: &'a [u8]) -> Self {
        Self::with_depth(bytes, 1024)
    }

    /// It refuses arrays and maps that are nested `depth` deep.
    pub fn with_depth(bytes: &'a [u8], depth: usize) -> Self {
        Self { rest: bytes, depth }
    }

    /// The next value. After an error the decoder is of no more use.
    pub fn read<T: Deserialize<'a>>(&mut self) -> Decoded<T> {
        T::deserialize(self)
    }

    /// Whether all bytes have been read.
    pub fn is_done(&self) -> bool {
        self.rest.is_empty()
    }

    /// How many bytes have not been read.
    pub fn remaining(&self) -> usize {
        self.rest.len()
    }

    fn marker(&self) -> Marker {
        self.rest.first().map_or(Marker::Reserved, |byte| Marker::from_u8(*byte))
    }

    #[inline(never)]
    fn is_at_map(&self) -> bool {
        matches!(self.marker(), Marker::FixMap(_) | Marker::Map16 | Marker::Map32)
    }

    #[inline(never)]
    fn is_at_name(&self) -> bool {
        matches!(self.marker(), Marker::FixStr(_) | Marker::Str8 | Marker::Str16 | Marker::Str32) || self.is_at_binary()
    }

    fn is_at_binary(&self) -> bool {
        matches!(self.marker(), Marker::Bin8 | Marker::Bin16 | Marker::Bin32)
    }

    /// Takes a marker that holds a number itself, and returns how far it lies above the first of
    /// `markers`. Most numbers and lengths are that small, and `rmp` would look up each marker.
    fn small(&mut self, markers: Range<u8>) -> Option<u8> {
        let (marker, rest) = self.rest.split_first().filter(|(marker, _)| markers.contains(marker))?;
        self.rest = rest;
        Some(marker - markers.start)
    }

    fn skip(&mut self, marker: u8) -> bool {
        self.rest.strip_prefix(&[marker]).map(|rest| self.rest = rest).is_some()
    }

    #[inline(never)]
    fn nil(&mut self) -> Decoded<()> {
        read_nil(&mut self.rest).map_err(failed)
    }

    #[inline(never)]
    fn unsigned(&mut self) -> Decoded<u64> {
        match self.small(SMALL_NUMBERS) {
            Some(number) => Ok(number.into()),
            None => read_int(&mut self.rest).map_err(failed),
        }
    }

    /// The bytes of a string or of binary data.
    #[inline(never)]
    fn bytes(&mut self) -> Decoded<&'a [u8]> {
        let length = if self.is_at_binary() { read_bin_len(&mut self.rest) } else { read_str_len(&mut self.rest) };
        let bytes = self.rest.split_off(..length.map_err(failed)? as usize);
        bytes.ok_or_else(|| failed(Cause::InvalidDataRead(ErrorKind::UnexpectedEof.into())))
    }

    #[inline(never)]
    fn open_array(&mut self) -> Decoded<Elements<'_, 'a>> {
        let length = match self.small(SMALL_ARRAYS) {
            Some(length) => length.into(),
            None => read_array_len(&mut self.rest).map_err(failed)?,
        };
        self.open(length)
    }

    #[inline(never)]
    fn open_map(&mut self) -> Decoded<Elements<'_, 'a>> {
        let length = read_map_len(&mut self.rest).map_err(failed)?;
        self.open(length)
    }

    fn open(&mut self, length: u32) -> Decoded<Elements<'_, 'a>> {
        if self.depth <= 1 {
            return Err(failed(Cause::DepthLimitExceeded));
        }
        self.depth -= 1;
        Ok(Elements { decoder: self, length, left: length })
    }

    /// A variant is its name, or a map from its name to its content.
    #[inline(never)]
    fn open_variant(&mut self) -> Decoded<Variant<'_, 'a>> {
        let has_content = self.is_at_map();
        match if has_content { read_map_len(&mut self.rest).map_err(failed)? } else { 1 } {
            1 => Ok(Variant { decoder: self, has_content }),
            length => Err(failed(Cause::LengthMismatch(length))),
        }
    }

    fn library(&mut self) -> rmp_serde::Deserializer<ReadReader<&mut &'a [u8]>> {
        let mut library = rmp_serde::Deserializer::new(&mut self.rest);
        library.set_max_depth(self.depth);
        library
    }
}

macro_rules! by_the_library {
    ($($method:ident)*) => {$(
        fn $method<V: Visitor<'a>>(self, visitor: V) -> Decoded<V::Value> {
            self.library().$method(visitor).map_err(failed)
        }
    )*};
}

macro_rules! read_as {
    ($other:ident: $($method:ident($($unused:ty),*))*) => {$(
        fn $method<V: Visitor<'a>>(self, $(_: $unused,)* visitor: V) -> Decoded<V::Value> {
            self.$other(visitor)
        }
    )*};
}

impl<'a> Deserializer<'a> for &mut Decoder<'a> {
    type Error = DecodeError;

    by_the_library!(deserialize_any deserialize_ignored_any deserialize_char);
    by_the_library!(deserialize_f32 deserialize_f64 deserialize_i128 deserialize_u128);
    read_as!(deserialize_u64: deserialize_u8() deserialize_u16() deserialize_u32());
    read_as!(deserialize_i64: deserialize_i8() deserialize_i16() deserialize_i32());
    read_as!(deserialize_str: deserialize_string());
    read_as!(deserialize_bytes: deserialize_byte_buf());
    read_as!(deserialize_seq: deserialize_tuple(usize) deserialize_tuple_struct(&'static str, usize));

    fn is_human_readable(&self) -> bool {
        false
    }

    fn deserialize_bool<V: Visitor<'a>>(self, visitor: V) -> Decoded<V::Value> {
        visitor.visit_bool(read_bool(&mut self.rest).map_err(failed)?)
    }

    fn deserialize_u64<V: Visitor<'a>>(self, visitor: V) -> Decoded<V::Value> {
        visitor.visit_u64(self.unsigned()?)
    }

    fn deserialize_i64<V: Visitor<'a>>(self, visitor: V) -> Decoded<V::Value> {
        visitor.visit_i64(read_int(&mut self.rest).map_err(failed)?)
    }

    fn deserialize_str<V: Visitor<'a>>(self, visitor: V) -> Decoded<V::Value> {
        visitor.visit_borrowed_str(str::from_utf8(self.bytes()?).map_err(failed)?)
    }

    fn deserialize_bytes<V: Visitor<'a>>(self, visitor: V) -> Decoded<V::Value> {
        if self.is_at_binary() { visitor.visit_borrowed_bytes(self.bytes()?) } else { self.deserialize_any(visitor) }
    }

    fn deserialize_identifier<V: Visitor<'a>>(self, visitor: V) -> Decoded<V::Value> {
        if self.is_at_name() {
            visitor.visit_borrowed_bytes(self.bytes()?)
        } else {
            visitor.visit_u64(self.unsigned()?)
        }
    }

    fn deserialize_option<V: Visitor<'a>>(self, visitor: V) -> Decoded<V::Value> {
        if self.skip(NIL) { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_unit<V: Visitor<'a>>(self, visitor: V) -> Decoded<V::Value> {
        self.nil()?;
        visitor.visit_unit()
    }

    fn deserialize_unit_struct<V: Visitor<'a>>(self, _: &'static str, visitor: V) -> Decoded<V::Value> {
        if self.skip(SMALL_ARRAYS.start) { visitor.visit_unit() } else { self.deserialize_unit(visitor) }
    }

    fn deserialize_newtype_struct<V: Visitor<'a>>(self, _: &'static str, visitor: V) -> Decoded<V::Value> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'a>>(self, visitor: V) -> Decoded<V::Value> {
        let mut elements = self.open_array()?;
        let value = visitor.visit_seq(&mut elements);
        elements.close(value.is_ok())?;
        value
    }

    fn deserialize_map<V: Visitor<'a>>(self, visitor: V) -> Decoded<V::Value> {
        let mut elements = self.open_map()?;
        let value = visitor.visit_map(&mut elements);
        elements.close(value.is_ok())?;
        value
    }

    fn deserialize_struct<V: Visitor<'a>>(self, _: &str, _: &[&str], visitor: V) -> Decoded<V::Value> {
        if self.is_at_map() { self.deserialize_map(visitor) } else { self.deserialize_seq(visitor) }
    }

    fn deserialize_enum<V: Visitor<'a>>(self, _: &str, _: &[&str], visitor: V) -> Decoded<V::Value> {
        visitor.visit_enum(self.open_variant()?)
    }
}

/// The inside of an array or a map.
struct Elements<'d, 'a> {
    decoder: &'d mut Decoder<'a>,
    length: u32,
    left: u32,
}

impl Elements<'_, '_> {
    /// A type that has made a value must have used all elements.
    fn close(self, made_a_value: bool) -> Decoded<()> {
        self.decoder.depth += 1;
        if made_a_value && self.left > 0 { Err(failed(Cause::LengthMismatch(self.length - self.left))) } else { Ok(()) }
    }
}

impl<'a> SeqAccess<'a> for Elements<'_, 'a> {
    type Error = DecodeError;

    #[inline(never)]
    fn next_element_seed<T: DeserializeSeed<'a>>(&mut self, seed: T) -> Decoded<Option<T::Value>> {
        if self.left == 0 {
            return Ok(None);
        }
        self.left -= 1;
        seed.deserialize(&mut *self.decoder).map(Some)
    }

    fn size_hint(&self) -> Option<usize> {
        Some(self.decoder.rest.len().min(self.left as usize))
    }
}

impl<'a> MapAccess<'a> for Elements<'_, 'a> {
    type Error = DecodeError;

    fn next_key_seed<T: DeserializeSeed<'a>>(&mut self, seed: T) -> Decoded<Option<T::Value>> {
        self.next_element_seed(seed)
    }

    #[inline(never)]
    fn next_value_seed<T: DeserializeSeed<'a>>(&mut self, seed: T) -> Decoded<T::Value> {
        seed.deserialize(&mut *self.decoder)
    }
}

struct Variant<'d, 'a> {
    decoder: &'d mut Decoder<'a>,
    has_content: bool,
}

impl<'d, 'a> Variant<'d, 'a> {
    fn content(self) -> Decoded<&'d mut Decoder<'a>> {
        if self.has_content { Ok(self.decoder) } else { Err(serde::de::Error::custom("a variant lacks its content")) }
    }
}

impl<'a> EnumAccess<'a> for Variant<'_, 'a> {
    type Error = DecodeError;
    type Variant = Self;

    fn variant_seed<T: DeserializeSeed<'a>>(self, seed: T) -> Decoded<(T::Value, Self)> {
        Ok((seed.deserialize(&mut *self.decoder)?, self))
    }
}

impl<'a> VariantAccess<'a> for Variant<'_, 'a> {
    type Error = DecodeError;

    fn unit_variant(self) -> Decoded<()> {
        if self.has_content { self.decoder.nil() } else { Ok(()) }
    }

    fn newtype_variant_seed<T: DeserializeSeed<'a>>(self, seed: T) -> Decoded<T::Value> {
        seed.deserialize(self.content()?)
    }

    fn tuple_variant<V: Visitor<'a>>(self, _: usize, visitor: V) -> Decoded<V::Value> {
        self.content()?.deserialize_seq(visitor)
    }

    fn struct_variant<V: Visitor<'a>>(self, fields: &'static [&'static str], visitor: V) -> Decoded<V::Value> {
        self.content()?.deserialize_struct("", fields, visitor)
    }
}
