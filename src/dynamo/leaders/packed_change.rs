//! A change as logs and blocks hold it. Most writes alter a small part of their item, so the old
//! image keeps only what lies between the beginning and the end that it shares with the new one.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use slipring_item::{ChangeKind, ItemChange};

/// The images are compared in words of this many bytes.
const WORD_BYTES: usize = 16;

/// An upper bound on the size of a change without its key and its images, in bytes.
const OVERHEAD_BYTES: usize = 64;

/// Without `shared`, it is encoded like an [`ItemChange`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PackedChange {
    kind: ChangeKind,
    old: Option<Bytes>,
    pub(crate) new: Option<Bytes>,
    /// How many bytes of the new image's beginning and end belong to the old one too. It needs
    /// `FeatureLevel::SAFE_DEFAULTS`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    shared: Option<[usize; 2]>,
}

impl PackedChange {
    /// Keeps both images whole.
    pub fn whole(ItemChange { kind, old, new }: ItemChange) -> Self {
        Self { kind, old, new, shared: None }
    }

    /// Leaves out of the old image what the new one has at its ends.
    pub fn as_difference(change: ItemChange) -> Self {
        let (Some(old), Some(new)) = (&change.old, &change.new) else { return Self::whole(change) };
        let beginning = equal_bytes(old.as_chunks().0.iter(), new.as_chunks().0.iter());
        let (old_rest, new_rest) = (&old[beginning..], &new[beginning..]);
        let end = equal_bytes(old_rest.as_rchunks().1.iter().rev(), new_rest.as_rchunks().1.iter().rev());
        if beginning + end == 0 {
            return Self::whole(change);
        }
        // A slice would keep the whole image in memory.
        let between = Bytes::copy_from_slice(&old_rest[..old_rest.len() - end]);
        Self { old: Some(between), shared: Some([beginning, end]), ..Self::whole(change) }
    }

    pub fn is_difference(&self) -> bool {
        self.shared.is_some()
    }

    pub(crate) fn unpacked(self) -> ItemChange {
        let old = self.old_image().or(self.old);
        ItemChange { kind: self.kind, old, new: self.new }
    }

    fn old_image(&self) -> Option<Bytes> {
        let ([beginning, end], between, new) = (self.shared?, self.old.as_ref()?, self.new.as_ref()?);
        Some([new.get(..beginning)?, between, &new[new.len().checked_sub(end)?..]].concat().into())
    }

    /// Returns about how many bytes the change takes in a message or on disk.
    pub(crate) fn bytes(&self) -> usize {
        OVERHEAD_BYTES + self.old.iter().chain(&self.new).map(Bytes::len).sum::<usize>()
    }
}

fn equal_bytes<'a, Words: Iterator<Item = &'a [u8; WORD_BYTES]>>(one: Words, other: Words) -> usize {
    WORD_BYTES * one.zip(other).take_while(|(one, other)| one == other).count()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn change(old: Option<Vec<u8>>, new: Option<Vec<u8>>) -> ItemChange {
        ItemChange { kind: ChangeKind::Modify, old: old.map(Bytes::from), new: new.map(Bytes::from) }
    }

    /// Few different bytes make long runs, in which the beginning and the end could overlap.
    fn part() -> impl Strategy<Value = Vec<u8>> {
        prop::collection::vec(prop_oneof![20 => Just(0_u8), 1 => Just(1)], 0..80)
    }

    #[test]
    fn a_whole_change_is_encoded_as_earlier_versions_encode_it() {
        let change = change(Some(vec![1; 40]), Some(vec![2; 40]));
        let encoded = rmp_serde::to_vec(&change).unwrap();
        assert_eq!(rmp_serde::to_vec(&PackedChange::as_difference(change.clone())).unwrap(), encoded);
        assert_eq!(rmp_serde::from_slice::<PackedChange>(&encoded).unwrap().unpacked(), change);
    }

    proptest! {
        #[test]
        fn a_difference_gives_the_old_image_back_and_is_hardly_larger_than_what_has_changed(
            [beginning, removed, added, end] in [part(), part(), part(), part()],
            [has_old, has_new] in [prop::bool::weighted(0.9); 2],
        ) {
            let image = |between: &[u8]| [&beginning, between, &end].concat();
            let change = change(has_old.then(|| image(&removed)), has_new.then(|| image(&added)));
            let packed = PackedChange::as_difference(change.clone());
            let kept = packed.old.as_ref().map_or(0, Bytes::len);
            prop_assert!(!has_new || kept < removed.len() + 2 * WORD_BYTES);
            let stored = rmp_serde::to_vec(&packed).unwrap();
            prop_assert_eq!(rmp_serde::from_slice::<PackedChange>(&stored).unwrap().unpacked(), change);
        }
    }
}
