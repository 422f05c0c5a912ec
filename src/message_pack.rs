//! Released names for what `rmp_serde` does.

#![expect(deprecated, reason = "these items refer to each other")]

use bytes::{BufMut as _, BytesMut};
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

#[deprecated = "use `rmp_serde::decode::Error`"]
pub type DecodeError = rmp_serde::decode::Error;

#[deprecated = "use `rmp_serde::to_vec`"]
pub fn encode<T: Serialize + ?Sized>(value: &T) -> Result<Vec<u8>, rmp_serde::encode::Error> {
    rmp_serde::to_vec(value)
}

#[deprecated = "use `rmp_serde::encode::write`"]
pub fn append<T: Serialize + ?Sized>(buffer: &mut BytesMut, value: &T) -> Result<(), rmp_serde::encode::Error> {
    rmp_serde::encode::write(&mut buffer.writer(), value)
}

#[deprecated = "use `rmp_serde::from_slice`"]
pub fn decode<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<T, DecodeError> {
    rmp_serde::from_slice(bytes)
}

/// Reads consecutive values from a slice.
#[deprecated = "use `rmp_serde::Deserializer`"]
pub struct Decoder<'a> {
    rest: &'a [u8],
    depth: usize,
}

impl<'a> Decoder<'a> {
    pub fn new(bytes: &'a [u8]) -> Self {
        Self::with_depth(bytes, 1024)
    }

    pub fn with_depth(bytes: &'a [u8], depth: usize) -> Self {
        Self { rest: bytes, depth }
    }

    pub fn read<T: Deserialize<'a>>(&mut self) -> Result<T, DecodeError> {
        // Only a deserializer on a slice can lend strings, and only one on a reader tells where it
        // has stopped.
        let bytes = self.rest;
        let mut skipping = rmp_serde::Deserializer::new(&mut self.rest);
        skipping.set_max_depth(self.depth);
        IgnoredAny::deserialize(&mut skipping)?;
        rmp_serde::from_slice(bytes)
    }

    pub fn is_done(&self) -> bool {
        self.rest.is_empty()
    }

    pub fn remaining(&self) -> usize {
        self.rest.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn consecutive_values_are_read_back() {
        let mut bytes = BytesMut::from(&encode("first").unwrap()[..]);
        append(&mut bytes, &[[2]]).unwrap();
        assert_eq!(decode::<&str>(&bytes).unwrap(), "first");

        let mut decoder = Decoder::new(&bytes);
        assert_eq!((decoder.read::<&str>().unwrap(), decoder.remaining()), ("first", 3));
        assert_eq!((decoder.read::<[[u8; 1]; 1]>().unwrap(), decoder.is_done()), ([[2]], true));
        assert!(Decoder::with_depth(&bytes[6..], 2).read::<[[u8; 1]; 1]>().is_err());
    }
}
