//! Writes the bytes that `rmp_serde` writes.
//!
//! The writer of `rmp_serde` compiles a type once for each kind of output, and each list once more
//! in case it holds bytes. This writer has one output, and its numbers and lengths are written by
//! functions that all types share.

use std::fmt::Display;
use std::io;

use bytes::BytesMut;
use rmp::{Marker, encode as pack};
use rmp_serde::encode::Error as Cause;
use serde::ser::{self, Serialize, Serializer};

/// The bytes of `value`. It fails only if the type itself refuses to be written.
pub fn encode<T: Serialize + ?Sized>(value: &T) -> Result<Vec<u8>, Cause> {
    let mut bytes = BytesMut::with_capacity(128);
    append(&mut bytes, value).map(|()| bytes.into())
}

/// The same, behind what `buffer` holds. After an error a part of the value may be there.
pub fn append<T: Serialize + ?Sized>(buffer: &mut BytesMut, value: &T) -> Result<(), Cause> {
    value.serialize(&mut Encoder(buffer)).map_err(|refusal| *refusal.0)
}

/// The cause is boxed, because every field returns a result.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
struct Refusal(Box<Cause>);

impl ser::Error for Refusal {
    #[inline(never)]
    fn custom<T: Display>(message: T) -> Self {
        Self(Box::new(Cause::Syntax(message.to_string())))
    }
}

type Encoded<T = ()> = Result<T, Refusal>;

/// Writes the length of an array, or that of a map.
type WriteLength<'a> = fn(&mut Encoder<'a>, usize);

/// Memory takes all that is written, so the results of `rmp` are not looked at.
struct Encoder<'a>(&'a mut BytesMut);

impl io::Write for Encoder<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_all(bytes).map(|()| bytes.len())
    }

    #[inline]
    fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.0.extend_from_slice(bytes);
        Ok(())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl<'a> Encoder<'a> {
    /// For the forms that most messages consist of, because `rmp` looks up each marker.
    fn marked<const N: usize>(&mut self, marker: u8, bytes: [u8; N]) {
        self.0.extend_from_slice(&[marker]);
        self.0.extend_from_slice(&bytes);
    }

    #[inline(never)]
    fn unsigned(&mut self, number: u64) {
        match number {
            ..0x80 => self.marked(number as u8, []),
            0x1_0000_0000.. => self.marked(const { Marker::U64.to_u8() }, number.to_be_bytes()),
            _ => drop(pack::write_uint(self, number)),
        }
    }

    #[inline(never)]
    fn signed(&mut self, number: i64) {
        let _ = pack::write_sint(self, number);
    }

    #[inline(never)]
    fn nil(&mut self) {
        self.marked(const { Marker::Null.to_u8() }, []);
    }

    #[inline(never)]
    fn text(&mut self, text: &str) {
        match text.len() {
            length @ ..32 => self.marked(const { Marker::FixStr(0).to_u8() } | length as u8, []),
            length => drop(pack::write_str_len(self, narrow(length))),
        }
        self.0.extend_from_slice(text.as_bytes());
    }

    #[inline(never)]
    fn binary(&mut self, bytes: &[u8]) {
        match u8::try_from(bytes.len()) {
            Ok(length) => self.marked(const { Marker::Bin8.to_u8() }, [length]),
            Err(_) => drop(pack::write_bin_len(self, narrow(bytes.len()))),
        }
        self.0.extend_from_slice(bytes);
    }

    #[inline(never)]
    fn open_array(&mut self, length: usize) {
        match length {
            ..16 => self.marked(const { Marker::FixArray(0).to_u8() } | length as u8, []),
            _ => drop(pack::write_array_len(self, narrow(length))),
        }
    }

    #[inline(never)]
    fn open_map(&mut self, length: usize) {
        match length {
            ..16 => self.marked(const { Marker::FixMap(0).to_u8() } | length as u8, []),
            _ => drop(pack::write_map_len(self, narrow(length))),
        }
    }

    /// A variant with content is a map from its name to that content.
    #[inline(never)]
    fn open_variant(&mut self, name: &str) {
        self.open_map(1);
        self.text(name);
    }

    #[inline(never)]
    fn open<'e>(&'e mut self, write_length: WriteLength<'a>, length: Option<usize>) -> Collection<'e, 'a> {
        let start = self.0.len();
        if let Some(length) = length {
            write_length(self, length);
        }
        Collection { encoder: self, count: 0, late_length: length.is_none().then_some((write_length, start)) }
    }
}

/// The format has no longer lengths, and no frame or record comes near them.
fn narrow(length: usize) -> u32 {
    u32::try_from(length).unwrap_or(u32::MAX)
}

macro_rules! write_as {
    ($other:ident: $($method:ident($narrow:ty))*) => {$(
        fn $method(self, number: $narrow) -> Encoded {
            self.$other(number.into());
            Ok(())
        }
    )*};
}

macro_rules! by_the_library {
    ($($method:ident($scalar:ty) $write:ident)*) => {$(
        fn $method(self, value: $scalar) -> Encoded {
            let _ = pack::$write(self, value);
            Ok(())
        }
    )*};
}

impl<'e, 'a> Serializer for &'e mut Encoder<'a> {
    type Ok = ();
    type Error = Refusal;
    type SerializeSeq = Collection<'e, 'a>;
    type SerializeMap = Collection<'e, 'a>;
    type SerializeTuple = Self;
    type SerializeTupleStruct = Self;
    type SerializeTupleVariant = Self;
    type SerializeStruct = Self;
    type SerializeStructVariant = Self;

    write_as!(unsigned: serialize_u8(u8) serialize_u16(u16) serialize_u32(u32) serialize_u64(u64));
    write_as!(signed: serialize_i8(i8) serialize_i16(i16) serialize_i32(i32) serialize_i64(i64));
    by_the_library!(serialize_bool(bool) write_bool serialize_f32(f32) write_f32 serialize_f64(f64) write_f64);

    fn is_human_readable(&self) -> bool {
        false
    }

    fn serialize_u128(self, number: u128) -> Encoded {
        self.serialize_bytes(&number.to_be_bytes())
    }

    fn serialize_i128(self, number: i128) -> Encoded {
        self.serialize_bytes(&number.to_be_bytes())
    }

    fn serialize_char(self, character: char) -> Encoded {
        self.serialize_str(character.encode_utf8(&mut [0; 4]))
    }

    fn serialize_str(self, text: &str) -> Encoded {
        self.text(text);
        Ok(())
    }

    fn serialize_bytes(self, bytes: &[u8]) -> Encoded {
        self.binary(bytes);
        Ok(())
    }

    fn serialize_none(self) -> Encoded {
        self.serialize_unit()
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Encoded {
        value.serialize(self)
    }

    fn serialize_unit(self) -> Encoded {
        self.nil();
        Ok(())
    }

    fn serialize_unit_struct(self, _: &str) -> Encoded {
        self.open_array(0);
        Ok(())
    }

    fn serialize_unit_variant(self, _: &str, _: u32, variant: &str) -> Encoded {
        self.serialize_str(variant)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &str, value: &T) -> Encoded {
        value.serialize(self)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(self, _: &str, _: u32, variant: &str, value: &T) -> Encoded {
        self.open_variant(variant);
        value.serialize(self)
    }

    fn serialize_seq(self, length: Option<usize>) -> Encoded<Collection<'e, 'a>> {
        Ok(self.open(Encoder::open_array, length))
    }

    fn serialize_map(self, length: Option<usize>) -> Encoded<Collection<'e, 'a>> {
        Ok(self.open(Encoder::open_map, length))
    }

    fn serialize_tuple(self, length: usize) -> Encoded<Self> {
        self.open_array(length);
        Ok(self)
    }

    fn serialize_tuple_struct(self, _: &str, length: usize) -> Encoded<Self> {
        self.serialize_tuple(length)
    }

    fn serialize_tuple_variant(self, _: &str, _: u32, variant: &str, length: usize) -> Encoded<Self> {
        self.open_variant(variant);
        self.serialize_tuple(length)
    }

    fn serialize_struct(self, _: &str, length: usize) -> Encoded<Self> {
        self.serialize_tuple(length)
    }

    fn serialize_struct_variant(self, _: &str, _: u32, variant: &str, length: usize) -> Encoded<Self> {
        self.open_variant(variant);
        self.serialize_tuple(length)
    }
}

/// Structs and tuples are arrays of their fields, without names.
macro_rules! fields_in_order {
    ($($kind:ident::$method:ident($($name:ty)?))*) => {$(
        impl ser::$kind for &mut Encoder<'_> {
            type Ok = ();
            type Error = Refusal;

            fn $method<T: Serialize + ?Sized>(&mut self, $(_: $name,)? value: &T) -> Encoded {
                value.serialize(&mut **self)
            }

            fn end(self) -> Encoded {
                Ok(())
            }
        }
    )*};
}

fields_in_order! {
    SerializeTuple::serialize_element()
    SerializeTupleStruct::serialize_field()
    SerializeTupleVariant::serialize_field()
    SerializeStruct::serialize_field(&str)
    SerializeStructVariant::serialize_field(&str)
}

/// The inside of a list or a map.
struct Collection<'e, 'a> {
    encoder: &'e mut Encoder<'a>,
    count: usize,
    /// Where the length was not known at the start: how it is written, and where it belongs.
    late_length: Option<(WriteLength<'a>, usize)>,
}

impl Collection<'_, '_> {
    #[inline(never)]
    fn close(self) {
        if let Some((write_length, start)) = self.late_length {
            let end = self.encoder.0.len();
            write_length(self.encoder, self.count);
            self.encoder.0[start..].rotate_left(end - start);
        }
    }
}

impl ser::SerializeSeq for Collection<'_, '_> {
    type Ok = ();
    type Error = Refusal;

    fn serialize_element<T: Serialize + ?Sized>(&mut self, value: &T) -> Encoded {
        self.count += 1;
        value.serialize(&mut *self.encoder)
    }

    fn end(self) -> Encoded {
        self.close();
        Ok(())
    }
}

impl ser::SerializeMap for Collection<'_, '_> {
    type Ok = ();
    type Error = Refusal;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Encoded {
        ser::SerializeSeq::serialize_element(self, key)
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Encoded {
        value.serialize(&mut *self.encoder)
    }

    fn end(self) -> Encoded {
        ser::SerializeSeq::end(self)
    }
}
