//! A range of encoded keys, each of which may be followed by more bytes.
//!
//! An index entry begins with its encoded key, followed by bytes that distinguish it from other
//! entries with that key. So each bound lies either before a key, or after everything that begins
//! with that key.

use std::ops::Bound;

use bytes::Bytes;

use super::key_condition::SortTest;
use crate::key::KeyValue;

/// A range of encoded keys, given as a common prefix and two bounds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeySpan {
    /// The prefix of all keys in the range.
    pub prefix: Bytes,
    /// The lower bound.
    pub from: Bound<Bytes>,
    /// The upper bound.
    pub to: Bound<Bytes>,
}

impl KeySpan {
    /// Creates the range of keys whose leading parts are `equal`, and whose next part passes
    /// `next`.
    #[must_use]
    pub fn new<'a>(equal: impl IntoIterator<Item = &'a KeyValue>, next: Option<&SortTest<KeyValue>>) -> Self {
        let mut prefix = Vec::new();
        equal.into_iter().for_each(|value| value.append_to(&mut prefix));
        let with = |value: &KeyValue| {
            let mut bytes = prefix.clone();
            value.append_to(&mut bytes);
            bytes
        };
        let at = |value: &KeyValue| Bound::Included(Bytes::from(with(value)));
        let before = |value: &KeyValue| Bound::Excluded(Bytes::from(with(value)));
        let behind = |value: &KeyValue| Bytes::from(prefix_successor(with(value)));
        let (from, to) = match next {
            None | Some(SortTest::Equal(_) | SortTest::BeginsWith(_)) => (Bound::Unbounded, Bound::Unbounded),
            Some(SortTest::Less(value)) => (Bound::Unbounded, before(value)),
            Some(SortTest::LessOrEqual(value)) => (Bound::Unbounded, Bound::Excluded(behind(value))),
            Some(SortTest::Greater(value)) => (Bound::Included(behind(value)), Bound::Unbounded),
            Some(SortTest::GreaterOrEqual(value)) => (at(value), Bound::Unbounded),
            Some(SortTest::Between(from, to)) => (at(from), Bound::Excluded(behind(to))),
        };
        match next {
            Some(SortTest::Equal(value)) => value.append_to(&mut prefix),
            Some(SortTest::BeginsWith(value)) => value.append_beginning_to(&mut prefix),
            _ => {}
        }
        Self { prefix: prefix.into(), from, to }
    }

    /// Returns whether no key of a table can follow this whole key within the range.
    #[doc(hidden)]
    #[must_use]
    pub fn ends_with(&self, key: &[u8], descends: bool) -> bool {
        match (descends, &self.from, &self.to) {
            _ if self.prefix == key => true,
            (true, Bound::Included(from), _) => from == key,
            (false, _, Bound::Excluded(to)) => *to == prefix_successor(key.to_vec()),
            _ => false,
        }
    }

    /// Returns whether `bytes` lie in the range.
    #[must_use]
    pub fn holds(&self, bytes: &[u8]) -> bool {
        let after = match &self.from {
            Bound::Included(from) => bytes >= from,
            Bound::Excluded(from) => bytes > from,
            Bound::Unbounded => true,
        };
        let before = match &self.to {
            Bound::Included(to) => bytes <= to,
            Bound::Excluded(to) => bytes < to,
            Bound::Unbounded => true,
        };
        bytes.starts_with(&self.prefix) && after && before
    }
}

/// Returns the smallest byte string after all that begin with `bytes`. It exists, because no key
/// part consists only of 0xFF bytes.
pub(super) fn prefix_successor(mut bytes: Vec<u8>) -> Vec<u8> {
    while let Some(last) = bytes.pop() {
        if last < u8::MAX {
            bytes.push(last + 1);
            break;
        }
    }
    bytes
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::{KeySpan, KeyValue, SortTest};
    use crate::arbitrary;

    fn admits(test: &SortTest<KeyValue>, value: &KeyValue) -> bool {
        match test {
            SortTest::Equal(other) => value == other,
            SortTest::Less(other) => value < other,
            SortTest::LessOrEqual(other) => value <= other,
            SortTest::Greater(other) => value > other,
            SortTest::GreaterOrEqual(other) => value >= other,
            SortTest::Between(from, to) => (from..=to).contains(&value),
            SortTest::BeginsWith(begin) => match (value, begin) {
                (KeyValue::S(value), KeyValue::S(begin)) => value.starts_with(begin.as_str()),
                (KeyValue::B(value), KeyValue::B(begin)) => value.starts_with(begin),
                _ => false,
            },
        }
    }

    fn of_one_type() -> impl Strategy<Value = [KeyValue; 3]> {
        let texts = prop::array::uniform3("[\0-\u{2}a\u{ff}]{1,3}").prop_map(|all| all.map(KeyValue::S));
        let numbers = prop::array::uniform3(arbitrary::number()).prop_map(|all| all.map(KeyValue::N));
        let bytes = prop::array::uniform3(prop::collection::vec(prop::sample::select([0, 1, 255_u8].as_slice()), 1..4));
        prop_oneof![texts, numbers, bytes.prop_map(|all| all.map(|bytes| KeyValue::B(bytes.into())))]
    }

    proptest! {
        /// The result does not depend on the bytes that follow the key in an entry.
        #[test]
        fn a_span_holds_what_its_test_admits(
            [value, one, other] in of_one_type(), first in arbitrary::key_value(), rest in prop::collection::vec(any::<u8>(), 0..4),
        ) {
            let (least, greatest) = (one.clone().min(other.clone()), one.clone().max(other));
            let mut tests = vec![
                SortTest::Equal(one.clone()),
                SortTest::Less(one.clone()),
                SortTest::LessOrEqual(one.clone()),
                SortTest::Greater(one.clone()),
                SortTest::GreaterOrEqual(one.clone()),
                SortTest::Between(least, greatest),
            ];
            if !matches!(one, KeyValue::N(_)) {
                tests.push(SortTest::BeginsWith(one));
            }
            let mut entry = Vec::new();
            [&first, &value].into_iter().for_each(|part| part.append_to(&mut entry));
            entry.extend(rest);
            for test in tests {
                let span = KeySpan::new([&first], Some(&test));
                prop_assert_eq!(span.holds(&entry), admits(&test, &value), "{:?} and {:?}", test, value);
            }
            prop_assert!(KeySpan::new([&first], None).holds(&entry));
        }
    }
}
