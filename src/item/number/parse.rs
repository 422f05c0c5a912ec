//! Numbers from text.
//!
//! ```text
//!   [+ -]  digits [. digits] | . digits   [e [+ -] digits]
//!          └ Mantissa: an integer and the power of ten of its last digit
//! ```

use std::str::FromStr;

use super::{MAX_DIGITS, MAX_MAGNITUDE, MIN_MAGNITUDE, Number, NumberError};

impl FromStr for Number {
    type Err = NumberError;

    /// Parses an optional sign, digits with an optional dot, and an optional exponent. Leading and
    /// trailing zeros do not count toward the precision. The exponent must be in range even if the
    /// number is zero.
    fn from_str(text: &str) -> Result<Self, NumberError> {
        let (negative, unsigned) = match text.as_bytes() {
            [b'-', rest @ ..] => (true, rest),
            [b'+', rest @ ..] => (false, rest),
            rest => (false, rest),
        };
        let (mantissa, exponent) = match unsigned.iter().position(|byte| matches!(byte, b'e' | b'E')) {
            Some(at) => (&unsigned[..at], parse_exponent(&unsigned[at + 1..])?),
            None => (unsigned, 0),
        };
        let mantissa = Mantissa::parse(mantissa)?;
        if mantissa.digits == 0 && exponent > MAX_MAGNITUDE {
            return Err(NumberError::Overflow);
        }
        if mantissa.digits == 0 && exponent < MIN_MAGNITUDE {
            return Err(NumberError::Underflow);
        }
        let number = Self::from_parts(mantissa.kept, exponent.saturating_add(mantissa.exponent));
        // DynamoDB checks the range before the precision.
        match (number?, mantissa.digits) {
            (_, digits) if digits > u64::from(MAX_DIGITS) => Err(NumberError::TooPrecise { digits }),
            (number, _) if negative => Ok(Self { coefficient: -number.coefficient, ..number }),
            (number, _) => Ok(number),
        }
    }
}

/// Parses the text after the `e`. A huge exponent is clamped to a bound that is far out of range
/// for a number but cannot overflow an `i64`. An exponent that does not fit in an `i64` is
/// malformed.
fn parse_exponent(text: &[u8]) -> Result<i64, NumberError> {
    const BOUND: i64 = i64::MAX / 4;
    let (sign, digits) = match text {
        [b'-', rest @ ..] => (-1, rest),
        [b'+', rest @ ..] => (1, rest),
        rest => (1, rest),
    };
    if digits.is_empty() || !digits.iter().all(u8::is_ascii_digit) {
        return Err(NumberError::Malformed);
    }
    let next = |value: i64, digit: &u8| value.checked_mul(10)?.checked_add(i64::from(digit - b'0'));
    let value = digits.iter().try_fold(0, next).ok_or(NumberError::Malformed)?;
    Ok(sign * value.min(BOUND))
}

/// The part before the `e`, as an integer without leading or trailing zeros.
#[derive(Default)]
struct Mantissa {
    /// The first 38 significant digits.
    kept: i128,
    /// The power of ten of the last digit kept.
    exponent: i64,
    /// The number of significant digits in the text, including those not kept.
    digits: u64,
}

impl Mantissa {
    fn parse(text: &[u8]) -> Result<Self, NumberError> {
        let mut mantissa = Self::default();
        let (mut any_digit, mut after_dot, mut pending_zeros) = (false, false, 0_u64);
        for byte in text {
            match byte {
                b'.' if !after_dot => {
                    after_dot = true;
                    continue;
                }
                b'0' if mantissa.digits == 0 => {}
                // A zero is significant only if a non-zero digit follows it.
                b'0' => pending_zeros += 1,
                b'1'..=b'9' => {
                    (0..pending_zeros).for_each(|_| mantissa.push(0));
                    mantissa.push(byte - b'0');
                    pending_zeros = 0;
                }
                _ => return Err(NumberError::Malformed),
            }
            any_digit = true;
            mantissa.exponent -= i64::from(after_dot);
        }
        if !any_digit {
            return Err(NumberError::Malformed);
        }
        let dropped = mantissa.digits.saturating_sub(u64::from(MAX_DIGITS)) + pending_zeros;
        mantissa.exponent = mantissa.exponent.saturating_add_unsigned(dropped);
        Ok(mantissa)
    }

    fn push(&mut self, digit: u8) {
        self.digits += 1;
        if self.digits <= u64::from(MAX_DIGITS) {
            self.kept = self.kept * 10 + i128::from(digit);
        }
    }
}
