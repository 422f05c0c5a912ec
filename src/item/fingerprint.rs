//! A short hash of a whole item, for use where the item itself would be too large.

use std::fmt;

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::value::Item;

/// A 128-bit hash of an item. Items with the same fingerprint are treated as equal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Fingerprint([u8; 16]);

impl Fingerprint {
    /// Parses the hexadecimal form that `Display` writes.
    #[must_use]
    pub fn from_hex(text: &str) -> Option<Self> {
        let bytes = hex::decode(text).ok()?;
        Some(Self(bytes.try_into().ok()?))
    }

    #[doc(hidden)]
    pub fn from_words([high, low]: [u64; 2]) -> Self {
        Self((u128::from(high) << 64 | u128::from(low)).to_be_bytes())
    }

    #[doc(hidden)]
    pub fn to_words(self) -> [u64; 2] {
        let number = u128::from_be_bytes(self.0);
        [(number >> 64) as u64, number as u64]
    }

    #[doc(hidden)]
    pub fn of_encoded(item: &[u8]) -> Self {
        let digest = Sha256::digest(item);
        let mut half = [0; 16];
        half.copy_from_slice(&digest[..16]);
        Self(half)
    }
}

impl fmt::Display for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(self.0))
    }
}

impl Item {
    /// Returns the fingerprint of the item with all its attributes.
    #[must_use]
    pub fn fingerprint(&self) -> Fingerprint {
        Fingerprint::of_encoded(&self.to_bytes())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::Fingerprint;
    use crate::arbitrary::item;

    proptest! {
        #[test]
        fn equal_items_have_equal_fingerprints_and_others_have_others(one in item(), other in item()) {
            prop_assert_eq!(one == other, one.fingerprint() == other.fingerprint());
            prop_assert_eq!(Fingerprint::from_hex(&one.fingerprint().to_string()), Some(one.fingerprint()));
        }
    }
}
