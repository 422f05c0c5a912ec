//! What a vector index stores of an item. The index key is the `HASH` value, or empty. The value of
//! an entry is a sequence of points, because a record may hold several versions of its item.
//!
//! ```text
//!   point   expiry in ms (LE64) | length of the filters (LE32) | filters | vector
//!           filters: an encoded item with the inline filters; vector: little-endian f32
//! ```

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::values::{elements, floats_of};
use crate::index_keys::{IndexId, IndexKeys};
use crate::key_attribute::KeyAttribute;
use crate::value::Item;

/// The expiry of an item that does not expire.
const NEVER: u64 = u64::MAX;

/// The parts of a definition on which the entries depend. Indexes with equal layouts share them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VectorLayout {
    pub(super) attribute: String,
    pub(super) dimensions: u16,
    pub(super) partition_key: Option<KeyAttribute>,
    pub(super) filters: Vec<KeyAttribute>,
}

impl VectorLayout {
    pub fn id(&self) -> IndexId {
        let mut bytes = b"vector".to_vec();
        bytes.extend(self.dimensions.to_be_bytes());
        bytes.extend(IndexKeys { sort: self.filters.clone(), ..self.keys() }.id().0.to_be_bytes());
        bytes.extend(self.attribute.as_bytes());
        IndexId(xxh3_64(&bytes))
    }

    pub fn keys(&self) -> IndexKeys {
        IndexKeys { partition: Vec::from_iter(self.partition_key.clone()), sort: Vec::new() }
    }

    /// Returns the index key that an encoded item has if its vector is valid. That is not checked,
    /// because it takes much longer.
    pub fn key_of(&self, item: &[u8]) -> Option<Bytes> {
        let keys = self.keys();
        let is_indexed = keys.has_valid_key(item) && Item::encoded_has(item, &self.attribute).ok()?;
        is_indexed.then(|| keys.of_encoded(item))?
    }

    /// Returns the index key and the encoded point of an item, or `None` if it is not indexed.
    pub fn entry_of(&self, item: &[u8], expires_at_ms: Option<u64>) -> Option<(Bytes, Vec<u8>)> {
        let key = self.key_of(item)?;
        let list = Item::attribute_of_encoded(item, &self.attribute).ok()??;
        let vector = floats_of(elements(&list, self.dimensions).ok()?).ok()?;
        let filters = Item::select_encoded(item, |name| self.filters.iter().any(|it| it.name == name)).ok()?;
        let mut point = Vec::new();
        point.extend(expires_at_ms.unwrap_or(NEVER).to_le_bytes());
        point.extend(u32::try_from(filters.len()).ok()?.to_le_bytes());
        point.extend(filters);
        point.extend(vector.into_iter().flat_map(f32::to_le_bytes));
        Some((key, point))
    }
}

/// One version of an item in an index.
#[derive(Clone, Copy)]
pub struct Point<'a> {
    pub(super) expires_at_ms: u64,
    pub(super) filters: &'a [u8],
    pub(super) vector: &'a [u8],
}

impl<'a> Point<'a> {
    /// Returns the first point of an entry's value and the rest, or `None` if it is cut short.
    pub fn first_of(value: &'a [u8], dimensions: usize) -> Option<(Self, &'a [u8])> {
        let (expiry, rest) = value.split_first_chunk()?;
        let (length, rest) = rest.split_first_chunk()?;
        let (filters, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
        let (vector, rest) = rest.split_at_checked(dimensions * size_of::<f32>())?;
        Some((Self { expires_at_ms: u64::from_le_bytes(*expiry), filters, vector }, rest))
    }
}
