//! Finds attributes of an encoded item, or its size, without decoding the rest.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::cursor::{Cursor, EncodedValue, Place};
use super::reader::Reader;
use super::skip::{skip_attributes, skip_value};
use super::{CodecError, VERSION, put_varint};
use crate::value::{AttributeValue, Item};

impl Item {
    /// Returns the [size](Self::size) of an encoded item.
    #[doc(hidden)]
    pub fn size_of_encoded(bytes: &[u8]) -> Result<usize, CodecError> {
        skip_attributes(&mut Reader::open(bytes)?)
    }

    /// Decodes the attribute with this name, if the encoded item has one.
    pub(crate) fn attribute_of_encoded(bytes: &[u8], name: &str) -> Result<Option<AttributeValue>, CodecError> {
        Cursor::of_item(bytes)?.seek(Place::Name(name))?.map(EncodedValue::decode).transpose()
    }

    /// Decodes the attributes with these names, as far as the encoded item has them.
    pub(crate) fn decode_named<'a>(bytes: &[u8], names: impl Iterator<Item = &'a str>) -> Result<Self, CodecError> {
        let mut attributes = Cursor::of_item(bytes)?;
        let mut named = BTreeMap::new();
        for name in BTreeSet::from_iter(names) {
            if let Some(value) = attributes.seek(Place::Name(name))? {
                named.insert(name.to_owned(), value.decode()?);
            }
        }
        Ok(Self::from_map(named))
    }

    /// Whether an encoded item has an attribute. Its value is not decoded.
    pub(crate) fn encoded_has(bytes: &[u8], name: &str) -> Result<bool, CodecError> {
        Ok(Cursor::of_item(bytes)?.seek(Place::Name(name))?.is_some())
    }

    /// Returns an encoded item with only the attributes whose names are wanted.
    #[doc(hidden)]
    pub fn select_encoded(bytes: &[u8], is_wanted: impl Fn(&str) -> bool) -> Result<Bytes, CodecError> {
        let mut reader = Reader::open(bytes)?;
        let mut entries = Vec::new();
        for _ in 0..reader.count()? {
            let start = reader.rest();
            let name = reader.str()?;
            skip_value(&mut reader, 1)?;
            if is_wanted(name) {
                entries.push(&start[..start.len() - reader.remaining()]);
            }
        }
        let mut selected = vec![VERSION];
        put_varint(entries.len(), &mut selected);
        for entry in entries {
            selected.extend_from_slice(entry);
        }
        Ok(selected.into())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use crate::{Item, arbitrary};

    proptest! {
        #[test]
        fn an_encoded_item_has_the_size_of_the_item(item in arbitrary::item()) {
            prop_assert_eq!(Item::size_of_encoded(&item.to_bytes()), Ok(item.size()));
        }

        #[test]
        fn an_encoded_item_has_the_attributes_of_the_item(item in arbitrary::item(), other in "[a-d]{1,2}") {
            let bytes = item.to_bytes();
            for name in item.iter().map(|(name, _)| name).chain([&other]) {
                prop_assert_eq!(Item::attribute_of_encoded(&bytes, name), Ok(item.get(name).cloned()));
            }
        }

        #[test]
        fn a_selection_is_encoded_like_an_item_of_those_attributes(item in arbitrary::item(), from in "[a-z]") {
            let is_wanted = |name: &str| name >= from.as_str();
            let wanted: Item = item.clone().into_iter().filter(|(name, _)| is_wanted(name)).collect();
            prop_assert_eq!(Item::select_encoded(&item.to_bytes(), is_wanted), Ok(wanted.to_bytes()));
        }

        #[test]
        fn a_truncated_item_is_refused_or_yields_correct_attributes(item in arbitrary::item(), cut: prop::sample::Index) {
            let bytes = item.to_bytes();
            let truncated = &bytes[..cut.index(bytes.len())];
            prop_assert!(Item::size_of_encoded(truncated).is_err());
            for (name, value) in &item {
                if let Ok(found) = Item::attribute_of_encoded(truncated, name) {
                    prop_assert_eq!(found.as_ref(), Some(value));
                }
            }
        }
    }
}
