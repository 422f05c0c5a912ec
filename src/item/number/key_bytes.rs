//! An order-preserving encoding of numbers.
//!
//! ```text
//!   zero       0x80
//!   positive   0xC0 | magnitude | pair | pair | … | last pair
//!   negative   0x40 | the rest of the positive form, each bit inverted
//!
//!   magnitude  the power of ten of the first digit, -130..=125, plus 130: exactly one byte
//!   pair       two digits, first pair first: 2 × pair + 1 when another follows, 2 × pair when it
//!              is the last
//! ```
//!
//! The pairs hold the digits of `d.ddd…`, and the last pair is padded with a zero. The lowest bit
//! of a pair's byte says whether another pair follows. That makes a number sort before a longer one
//! with the same leading digits, and it makes the encoding self-delimiting. Zero takes 1 byte. Any
//! other number takes 2 bytes plus one for each pair, so 3 to 21. The scheme is SQLite4's key
//! encoding, with the magnitude fitted to DynamoDB's range.

use super::{MAX_DIGITS, MIN_MAGNITUDE, Number, number_size};

const NEGATIVE: u8 = 0x40;
const ZERO: u8 = 0x80;
const POSITIVE: u8 = 0xC0;

/// How many pairs 38 digits make.
const MAX_PAIRS: u32 = MAX_DIGITS / 2;

/// Why bytes do not begin with an encoded number. They are truncated, damaged, or from another
/// source.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NumberBytesError {
    /// The bytes end before the number does.
    #[error("the bytes end within a number")]
    Truncated,
    /// The bytes have a form that the encoder cannot produce.
    #[error("byte {byte:#04x} cannot stand in an encoded number here")]
    Invalid {
        /// The first invalid byte.
        byte: u8,
    },
}

impl Number {
    /// Appends a self-delimiting encoding whose byte order equals the numeric order. It takes 1
    /// byte for zero, and otherwise 3 to 21.
    pub fn to_key_bytes(&self, out: &mut Vec<u8>) {
        let (lead, mask) = match self.coefficient.signum() {
            0 => return out.push(ZERO),
            1 => (POSITIVE, 0x00),
            _ => (NEGATIVE, 0xFF),
        };
        out.push(lead);
        // The magnitude is in -130..=125, so the sum is in 0..=255.
        let magnitude = u8::try_from(self.magnitude() - MIN_MAGNITUDE).unwrap_or(u8::MAX);
        out.push(magnitude ^ mask);
        let mut digits = self.aligned_digits();
        let mut unit = 100_u128.pow(MAX_PAIRS - 1);
        while digits > 0 {
            let pair = u8::try_from(digits / unit).unwrap_or(u8::MAX);
            digits %= unit;
            unit /= 100;
            out.push((2 * pair + u8::from(digits > 0)) ^ mask);
        }
    }

    /// Reads a number from the beginning of `bytes`, and returns it with the bytes that follow it.
    ///
    /// # Errors
    ///
    /// [`NumberBytesError`] when the bytes do not begin with what [`Number::to_key_bytes`] writes.
    pub fn from_key_bytes(bytes: &[u8]) -> Result<(Self, &[u8]), NumberBytesError> {
        let (lead, rest) = bytes.split_first().ok_or(NumberBytesError::Truncated)?;
        let (sign, mask) = match *lead {
            ZERO => return Ok((Self::ZERO, rest)),
            POSITIVE => (1, 0x00),
            NEGATIVE => (-1, 0xFF),
            byte => return Err(NumberBytesError::Invalid { byte }),
        };
        let (magnitude, pairs) = rest.split_first().ok_or(NumberBytesError::Truncated)?;
        let (digits, pair_count, rest) = read_pairs(pairs, mask)?;
        let magnitude = i64::from(magnitude ^ mask) + MIN_MAGNITUDE;
        // The first digit is not zero, so the digits span exactly their pairs, and the last of them
        // has the power of ten `magnitude - (2 × pairs - 1)`.
        let exponent = magnitude + 1 - 2 * pair_count;
        let number = Self::from_parts(sign * digits, exponent);
        number.map(|number| (number, rest)).map_err(|_| NumberBytesError::Invalid { byte: *lead })
    }

    /// Returns the [size](Self::size) of the number at the beginning of `bytes`, and the bytes that
    /// follow it. It checks only that the number ends.
    pub(crate) fn skip_key_bytes(bytes: &[u8]) -> Option<(usize, &[u8])> {
        let (mask, magnitude, pairs) = match bytes {
            [ZERO, rest @ ..] => return Some((Self::ZERO.size(), rest)),
            [POSITIVE, magnitude, pairs @ ..] => (0x00, magnitude, pairs),
            [NEGATIVE, magnitude, pairs @ ..] => (0xFF, magnitude, pairs),
            _ => return None,
        };
        let last = pairs.iter().position(|byte| (byte ^ mask).is_multiple_of(2))?;
        let is_padded = ((pairs[last] ^ mask) / 2).is_multiple_of(10);
        let digits = 2 * (last + 1) - usize::from(is_padded);
        let whole_places = i64::from(magnitude ^ mask) + MIN_MAGNITUDE + 1;
        let before = usize::try_from(whole_places).unwrap_or(0).min(digits);
        Some((number_size(before, digits - before, mask != 0), &pairs[last + 1..]))
    }
}

/// Reads all pairs of a number. Returns their digits as one integer, the number of pairs, and the
/// remaining bytes.
fn read_pairs(bytes: &[u8], mask: u8) -> Result<(i128, i64, &[u8]), NumberBytesError> {
    let (mut digits, mut pair_count) = (0_i128, 0_i64);
    for (at, byte) in bytes.iter().enumerate().take(MAX_PAIRS as usize) {
        let (pair, is_last) = ((byte ^ mask) / 2, (byte ^ mask).is_multiple_of(2));
        // The encoding is canonical only if the first digit is not zero and the last pair is not
        // 00.
        let least = if at == 0 { 10 } else { u8::from(is_last) };
        if pair > 99 || pair < least {
            return Err(NumberBytesError::Invalid { byte: *byte });
        }
        digits = digits * 100 + i128::from(pair);
        pair_count += 1;
        if is_last {
            return Ok((digits, pair_count, &bytes[at + 1..]));
        }
    }
    match bytes.get(MAX_PAIRS as usize) {
        Some(byte) => Err(NumberBytesError::Invalid { byte: *byte }),
        None => Err(NumberBytesError::Truncated),
    }
}
