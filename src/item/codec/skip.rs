//! Passes over the values of an encoded item, and sums their sizes.
//!
//! Queries do this for every item. So the values are checked only for their lengths, and not for
//! UTF-8 or for their order.

use super::reader::Reader;
use super::{CodecError, TAG_B, TAG_BS, TAG_FALSE, TAG_L, TAG_M, TAG_N, TAG_NS, TAG_NULL, TAG_S, TAG_SS, TAG_TRUE};
use crate::size::{DOCUMENT_BYTES, ELEMENT_BYTES};
use crate::value::MAX_DEPTH;

/// The size of what was skipped, by DynamoDB's rules.
type Skipped = Result<usize, CodecError>;

/// Skips the attributes of an item.
pub(super) fn skip_attributes(reader: &mut Reader<'_>) -> Skipped {
    skip_all(reader, |reader| skip_entry(reader, 1))
}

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
