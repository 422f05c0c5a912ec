//! Puts and deletes, gathered into a [`Batch`] that is applied atomically.

use bytes::Bytes;

use super::{CommitError, Space};

/// Longest key in bytes that an engine takes (fjall stores key lengths in 16 bits).
pub(crate) const MAX_KEY_BYTES: usize = u16::MAX as usize;

/// Longest value in bytes that an engine takes. It is far above the largest item (400 KiB) to leave
/// room for many siblings, and stops a corrupt length from becoming a 4 GiB write.
pub(crate) const MAX_VALUE_BYTES: usize = 64 * 1024 * 1024;

/// How durable a commit must be when it returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Persist {
    /// On the disk: it survives a power loss.
    Sync,
    /// In the operating system's buffers: it survives the process, not a power loss.
    Buffer,
}

/// One change of one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Write {
    /// Stores `value` under `key`, whatever was there before.
    Put {
        space: Space,
        /// 1 to `MAX_KEY_BYTES` bytes.
        key: Bytes,
        /// At most `MAX_VALUE_BYTES` bytes; may be empty.
        value: Bytes,
    },
    /// Removes `key`; nothing happens when it is absent.
    Delete {
        space: Space,
        /// 1 to `MAX_KEY_BYTES` bytes.
        key: Bytes,
    },
}

impl Write {
    /// The keyspace that is written to.
    #[must_use]
    pub const fn space(&self) -> Space {
        match self {
            Self::Put { space, .. } | Self::Delete { space, .. } => *space,
        }
    }

    /// The key that is written.
    #[must_use]
    pub const fn key(&self) -> &Bytes {
        match self {
            Self::Put { key, .. } | Self::Delete { key, .. } => key,
        }
    }

    /// Bytes of key and value.
    #[must_use]
    pub fn bytes(&self) -> usize {
        match self {
            Self::Put { key, value, .. } => key.len() + value.len(),
            Self::Delete { key, .. } => key.len(),
        }
    }

    fn check(&self) -> Result<(), CommitError> {
        let key_bytes = self.key().len();
        if key_bytes == 0 || key_bytes > MAX_KEY_BYTES {
            return Err(CommitError::KeySize { key_bytes });
        }
        match self {
            Self::Put { value, .. } if value.len() > MAX_VALUE_BYTES => {
                Err(CommitError::ValueSize { value_bytes: value.len() })
            }
            _ => Ok(()),
        }
    }
}

/// Writes that are applied atomically and in order, so a later write of the same key wins.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Batch {
    writes: Vec<Write>,
    bytes: usize,
    demands_sync: bool,
    /// How many of the puts may use the disk's reserve.
    reserve_puts: usize,
}

impl Batch {
    /// Makes the commit sync before it is reported, whatever [`Durability`](super::Durability)
    /// says. A consensus vote needs this, because it must not be forgotten.
    pub fn demand_sync(&mut self) {
        self.demands_sync = true;
    }

    /// Whether the batch must be on the disk when it is reported.
    #[must_use]
    pub const fn demands_sync(&self) -> bool {
        self.demands_sync
    }

    /// Adds a put.
    pub fn put(&mut self, space: Space, key: impl Into<Bytes>, value: impl Into<Bytes>) {
        self.push(Write::Put { space, key: key.into(), value: value.into() });
    }

    /// Adds a put that may use the reserve of a full disk, as deletes do. It is meant for a few
    /// bytes that replace others.
    pub fn put_into_reserve(&mut self, space: Space, key: impl Into<Bytes>, value: impl Into<Bytes>) {
        self.reserve_puts += 1;
        self.put(space, key, value);
    }

    /// Lets all puts so far use the reserve of a full disk. The caller bounds their size.
    pub fn allow_reserve(&mut self) {
        self.reserve_puts = self.writes.iter().filter(|write| matches!(write, Write::Put { .. })).count();
    }

    /// Adds a delete.
    pub fn delete(&mut self, space: Space, key: impl Into<Bytes>) {
        self.push(Write::Delete { space, key: key.into() });
    }

    /// Adds one write.
    pub fn push(&mut self, write: Write) {
        self.bytes += write.bytes();
        self.writes.push(write);
    }

    /// Appends all writes of `other` to this batch.
    pub fn append(&mut self, mut other: Self) {
        self.bytes += other.bytes;
        self.demands_sync |= other.demands_sync;
        self.reserve_puts += other.reserve_puts;
        self.writes.append(&mut other.writes);
    }

    /// The writes, in the order in which they are applied.
    #[must_use]
    pub fn writes(&self) -> &[Write] {
        &self.writes
    }

    /// Whether the batch has only deletes. A disk that is too full for puts still accepts it.
    #[must_use]
    pub fn only_deletes(&self) -> bool {
        let is_delete = |write: &Write| matches!(write, Write::Delete { .. });
        self.writes.iter().all(is_delete)
    }

    /// Whether a disk that is too full for records still accepts the batch.
    pub fn may_use_reserve(&self) -> bool {
        let mut puts = self.writes.iter().filter(|write| matches!(write, Write::Put { .. }));
        puts.nth(self.reserve_puts).is_none()
    }

    /// Whether the batch puts any record, be it a tombstone.
    pub fn stores_records(&self) -> bool {
        self.writes.iter().any(|write| matches!(write, Write::Put { space: Space::Records, .. }))
    }

    /// Number of writes.
    #[must_use]
    pub const fn len(&self) -> usize {
        self.writes.len()
    }

    /// Whether there is nothing to write.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.writes.is_empty()
    }

    /// Bytes of all keys and values.
    #[must_use]
    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Checks the sizes of all keys and values.
    ///
    /// # Errors
    ///
    /// [`CommitError::KeySize`] or [`CommitError::ValueSize`] for the first invalid write.
    pub fn check(&self) -> Result<(), CommitError> {
        self.writes.iter().try_for_each(Write::check)
    }
}
