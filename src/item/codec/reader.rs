//! A cursor that reads the parts of an encoded item.

use bytes::Bytes;

use super::{CodecError, VERSION};
use crate::number::Number;

/// The unread bytes. The reader allocates nothing for a length or count before it has checked that
/// they fit.
#[derive(Clone, Copy)]
pub(super) struct Reader<'a> {
    rest: &'a [u8],
}

impl<'a> Reader<'a> {
    /// Checks the version of an encoded item or value, and returns a reader of the rest.
    pub(super) fn open(bytes: &'a [u8]) -> Result<Self, CodecError> {
        let mut reader = Self { rest: bytes };
        match reader.byte()? {
            VERSION => Ok(reader),
            found => Err(CodecError::UnknownVersion { found }),
        }
    }

    pub(super) fn at(rest: &'a [u8]) -> Self {
        Self { rest }
    }

    pub(super) fn rest(&self) -> &'a [u8] {
        self.rest
    }

    pub(super) fn remaining(&self) -> usize {
        self.rest.len()
    }

    pub(super) fn byte(&mut self) -> Result<u8, CodecError> {
        let (byte, rest) = self.rest.split_first().ok_or(CodecError::Truncated)?;
        self.rest = rest;
        Ok(*byte)
    }

    /// Reads a count of elements. Each element takes at least one byte, so a count above the
    /// remaining bytes is an error.
    pub(super) fn count(&mut self) -> Result<usize, CodecError> {
        match self.varint()? {
            count if count > self.rest.len() => Err(CodecError::Truncated),
            count => Ok(count),
        }
    }

    pub(super) fn text(&mut self) -> Result<String, CodecError> {
        self.str().map(str::to_owned)
    }

    /// Reads a text without copying it.
    pub(super) fn str(&mut self) -> Result<&'a str, CodecError> {
        std::str::from_utf8(self.slice()?).map_err(|_| CodecError::NotUtf8)
    }

    pub(super) fn bytes(&mut self) -> Result<Bytes, CodecError> {
        self.slice().map(Bytes::copy_from_slice)
    }

    pub(super) fn number(&mut self) -> Result<Number, CodecError> {
        let read = Number::from_key_bytes(self.rest);
        let (number, rest) = read.map_err(|reason| CodecError::BadNumber { reason })?;
        self.rest = rest;
        Ok(number)
    }

    /// Returns the size of a number, by DynamoDB's rules.
    pub(super) fn skip_number(&mut self) -> Result<usize, CodecError> {
        let (size, rest) = Number::skip_key_bytes(self.rest).ok_or(CodecError::Truncated)?;
        self.rest = rest;
        Ok(size)
    }

    /// Reads a byte string without copying it.
    #[inline]
    pub(super) fn slice(&mut self) -> Result<&'a [u8], CodecError> {
        let length = self.varint()?;
        let (slice, rest) = self.rest.split_at_checked(length).ok_or(CodecError::Truncated)?;
        self.rest = rest;
        Ok(slice)
    }

    #[inline]
    fn varint(&mut self) -> Result<usize, CodecError> {
        match self.rest {
            [byte @ ..0x80, rest @ ..] => {
                self.rest = rest;
                Ok(usize::from(*byte))
            }
            _ => self.long_varint(),
        }
    }

    fn long_varint(&mut self) -> Result<usize, CodecError> {
        let mut value = 0_u64;
        // Nine bytes hold 63 bits, more than any length in memory has.
        for shift in (0..63).step_by(7) {
            let byte = self.byte()?;
            value |= u64::from(byte & 0x7F) << shift;
            if byte & 0x80 == 0 {
                // A final zero byte is an overlong form, because the same value has a shorter one.
                let needless = byte == 0 && shift > 0;
                return usize::try_from(value).ok().filter(|_| !needless).ok_or(CodecError::BadVarint);
            }
        }
        Err(CodecError::BadVarint)
    }
}
