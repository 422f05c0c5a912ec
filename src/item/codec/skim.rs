//! Finds attributes of an encoded item, or its size, without decoding the rest.
//!
//! Queries do this for every item. So the parts that are skipped are checked only for their
//! lengths, and not for UTF-8 or for their order.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::cursor::{Cursor, EncodedValue, Place};
use super::reader::Reader;
use super::{
    CodecError, TAG_B, TAG_BS, TAG_FALSE, TAG_L, TAG_M, TAG_N, TAG_NS, TAG_NULL, TAG_S, TAG_SS, TAG_TRUE, VERSION,
    put_varint,
};
use crate::size::{DOCUMENT_BYTES, ELEMENT_BYTES};
use crate::value::{AttributeValue, Item, MAX_DEPTH};

impl Item {
    /// Returns the [size](Self::size) of an encoded item.
    #[doc(hidden)]
    pub fn size_of_encoded(bytes: &[u8]) -> Result<usize, CodecError> {
        skip_all(&mut Reader::open(bytes)?, |reader| skip_entry(reader, 1))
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

/// The size of what was skipped, by DynamoDB's rules.
type Skipped = Result<usize, CodecError>;

/// Skips a count and as many elements.
#[inline]
fn skip_all(reader: &mut Reader<'_>, skip_one: impl Fn(&mut Reader<'_>) -> Skipped) -> Skipped {
    let mut size = 0;
    for _ in 0..reader.count()? {
        size += skip_one(reader)?;
    }
    Ok(size)
}

#[inline]
fn skip_entry(reader: &mut Reader<'_>, level: usize) -> Skipped {
    Ok(reader.slice()?.len() + skip_value(reader, level)?)
}

/// Most values are scalars, which are skipped without a call.
#[inline]
pub(super) fn skip_value(reader: &mut Reader<'_>, level: usize) -> Skipped {
    if level > MAX_DEPTH {
        return Err(CodecError::TooDeep);
    }
    match reader.byte()? {
        TAG_S | TAG_B => Ok(reader.slice()?.len()),
        TAG_N => reader.skip_number(),
        TAG_FALSE | TAG_TRUE | TAG_NULL => Ok(1),
        tag => skip_compound(tag, reader, level),
    }
}

fn skip_compound(tag: u8, reader: &mut Reader<'_>, level: usize) -> Skipped {
    Ok(match tag {
        TAG_SS | TAG_BS => skip_all(reader, |reader| Ok(reader.slice()?.len()))?,
        TAG_NS => skip_all(reader, |reader| reader.skip_number())?,
        TAG_L => DOCUMENT_BYTES + skip_all(reader, |reader| Ok(ELEMENT_BYTES + skip_value(reader, level + 1)?))?,
        TAG_M => DOCUMENT_BYTES + skip_all(reader, |reader| Ok(ELEMENT_BYTES + skip_entry(reader, level + 1)?))?,
        tag => return Err(CodecError::UnknownTag { tag }),
    })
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
