//! An item that stays encoded until it is written to a reply, because decoding can make it a
//! hundred times as large.

use bytes::Bytes;

use super::JsonWriter;
use crate::item::expression::Projection;
use crate::item::{CodecError, Compound, Item, Listener, Scalar, walk};

/// The bytes of an item, which are known to be valid.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredItem(Bytes);

impl StoredItem {
    pub(super) fn new(bytes: Bytes) -> Result<Self, CodecError> {
        walk(&bytes, &mut Ignored)?;
        Ok(Self(bytes))
    }

    pub(super) fn into_bytes(self) -> Bytes {
        self.0
    }

    /// The size as DynamoDB counts it.
    pub(super) fn size(&self) -> usize {
        Item::size_of_encoded(&self.0).expect("the bytes are valid")
    }

    pub(super) fn decode(&self) -> Item {
        Item::from_bytes(&self.0).expect("the bytes are valid")
    }

    pub(super) fn write(&self, out: &mut JsonWriter, projection: Option<&Projection>) {
        match projection {
            Some(projection) => out.item(&projection.apply(&self.decode())),
            None => out.stored_item(&self.0).expect("the bytes are valid"),
        }
    }
}

impl From<Item> for StoredItem {
    fn from(item: Item) -> Self {
        Self(item.to_bytes())
    }
}

struct Ignored;

impl Listener for Ignored {
    fn name(&mut self, _: &str) {}
    fn scalar(&mut self, _: Scalar<'_>) {}
    fn member(&mut self, _: Scalar<'_>) {}
    fn begin(&mut self, _: Compound) {}
    fn end(&mut self, _: Compound) {}
}
