//! How large a record may be, and the errors after which the next record cannot be found.

use std::io;

use slipring_item::MAX_ITEM_BYTES;
use thiserror::Error;

/// The maximum size of one record's text. It leaves room for the escapes and type names of a 400 KB
/// item.
pub const RECORD_MAX_BYTES: usize = 16 << 20;

/// The maximum number of cells or JSON values in one record. Each value adds at least a byte to an
/// item, and a few more values may enclose the item.
pub(super) const RECORD_MAX_VALUES: usize = MAX_ITEM_BYTES + 16;

/// Editors on Windows put these bytes before the first line of UTF-8.
pub const BYTE_ORDER_MARK: &[u8] = b"\xEF\xBB\xBF";

/// Why the rest of a file cannot be read. Readers return it as [`io::ErrorKind::InvalidData`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum Unreadable {
    #[error("line {line}: a record is longer than {} MiB", RECORD_MAX_BYTES >> 20)]
    TooLong { line: u64 },
    #[error("line {line}: a row is longer than {RECORD_MAX_VALUES} cells")]
    TooWide { line: u64 },
    #[error("line {line}: a quote opens a cell and is never closed")]
    OpenQuote { line: u64 },
    #[error("line {line}: a quote opens a cell that is longer than {} MiB: is it never closed?", RECORD_MAX_BYTES >> 20)]
    LongQuote { line: u64 },
    #[error("line {line}: a quote opens a cell, and the next quote, in line {next}, does not end that cell")]
    MismatchedQuote { line: u64, next: u64 },
}

impl From<Unreadable> for io::Error {
    fn from(reason: Unreadable) -> Self {
        Self::new(io::ErrorKind::InvalidData, reason)
    }
}
