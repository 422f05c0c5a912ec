//! A table's stream, and the changes of items that it shows.
//!
//! A stream is stored as a hidden leader table of its own, so it is replicated, repaired and moved
//! like any other. The table that it follows does not refer to it. So a backup of that table holds
//! no stream, and a restored table has none.

use std::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::codec::CodecError;
use super::key::{Key, KeyValue};
use super::number::Number;
use super::value::Item;

/// Which images of an item a stream's records hold, besides its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StreamView {
    /// No image.
    KeysOnly,
    /// The item after the change.
    NewImage,
    /// The item before the change.
    OldImage,
    /// Both images.
    NewAndOldImages,
}

/// Writes the `StreamViewType` of the DynamoDB API.
impl fmt::Display for StreamView {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::KeysOnly => "KEYS_ONLY",
            Self::NewImage => "NEW_IMAGE",
            Self::OldImage => "OLD_IMAGE",
            Self::NewAndOldImages => "NEW_AND_OLD_IMAGES",
        })
    }
}

/// The settings of a stream, which never change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StreamSettings {
    /// Which images the records hold.
    pub view: StreamView,
    /// The number of shards, from 1 to [`SHARDS_MAX`](Self::SHARDS_MAX).
    pub shards: u16,
    /// When the stream was turned on, in ms since the Unix epoch. It differs between the streams of
    /// one table.
    pub created_ms: u64,
}

impl StreamSettings {
    /// The most shards of a stream. Many consumers read only the first page of `DescribeStream`,
    /// which holds this many.
    pub const SHARDS_MAX: u16 = 100;
}

/// Marks the hidden table that stores a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stream {
    /// The id of the table whose changes it shows.
    pub table: u32,
    /// Its settings.
    pub settings: StreamSettings,
    /// Whether it takes new changes. A closed stream stays readable until its records expire.
    pub is_open: bool,
}

/// Returns the key under which an unsalted shard stores what has this number.
/// It includes the stream's id, so that different streams get different leaders.
#[doc(hidden)]
pub fn shard_key(stream: u32, shard: u16, number: u64) -> Key {
    Key { partition: KeyValue::S(format!("{stream}/{shard}")), sort: Some(KeyValue::N(Number::from(number))) }
}

/// What has happened to an item.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ChangeKind {
    /// The item did not exist before.
    Insert,
    /// The item has another value.
    Modify,
    /// A client has deleted the item.
    Remove,
    /// The item's time to live has ended.
    Expire,
}

impl ChangeKind {
    /// Returns the `eventName` of the DynamoDB API.
    #[doc(hidden)]
    pub fn event_name(self) -> &'static str {
        match self {
            Self::Insert => "INSERT",
            Self::Modify => "MODIFY",
            Self::Remove | Self::Expire => "REMOVE",
        }
    }
}

/// One change of an item.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ItemChange {
    /// What has happened.
    pub kind: ChangeKind,
    /// The item before the change, as `Item::to_bytes` encodes it, if the view has that image.
    pub old: Option<Bytes>,
    /// The item after the change, if the view has that image.
    pub new: Option<Bytes>,
}

impl ItemChange {
    /// An upper bound on the size of a change without its key and its images, in bytes.
    const OVERHEAD_BYTES: usize = 64;

    /// Returns the change from `old` to `new`, or `None` if they are equal. The encoding of items
    /// is canonical, so comparing bytes compares values.
    pub(super) fn between(old: Option<&Bytes>, new: Option<&Bytes>, view: StreamView) -> Option<Self> {
        let kind = match (old, new) {
            _ if old == new => return None,
            (None, _) => ChangeKind::Insert,
            (_, None) => ChangeKind::Remove,
            _ => ChangeKind::Modify,
        };
        let old = old.filter(|_| matches!(view, StreamView::OldImage | StreamView::NewAndOldImages)).cloned();
        let new = new.filter(|_| matches!(view, StreamView::NewImage | StreamView::NewAndOldImages)).cloned();
        Some(Self { kind, old, new })
    }

    /// Decodes the old and the new image.
    ///
    /// # Errors
    ///
    /// [`CodecError`] if an image is damaged.
    pub fn images(&self) -> Result<[Option<Item>; 2], CodecError> {
        let decode = |image: &Option<Bytes>| image.as_deref().map(Item::from_bytes).transpose();
        Ok([decode(&self.old)?, decode(&self.new)?])
    }

    /// Returns about how many bytes the change takes in a message or on disk.
    #[doc(hidden)]
    pub fn bytes(&self) -> usize {
        Self::OVERHEAD_BYTES + self.old.iter().chain(&self.new).map(Bytes::len).sum::<usize>()
    }
}
