//! The sorted maps in which both engines in memory keep their frames.

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;

use crate::traits::PageBuilder;
use crate::{ReadError, ScanPage, ScanRange, Space, frame};

/// Keys to frames. One map for all spaces would let a scan run from one into the next.
pub(super) type Tables = BTreeMap<Space, BTreeMap<Bytes, Bytes>>;

pub(super) fn get_value(tables: &Tables, space: Space, key: &[u8]) -> Result<Option<Bytes>, ReadError> {
    let stored = tables.get(&space).and_then(|table| table.get(key));
    stored.map(|bytes| frame::open(space, key, bytes)).transpose()
}

pub(super) fn scan_table(
    table: Option<&BTreeMap<Bytes, Bytes>>,
    space: Space,
    range: ScanRange<'_>,
    limit: usize,
) -> ScanPage {
    let mut page = PageBuilder::new(limit);
    let (Some(bounds), Some(table)) = (range.bounds(), table) else {
        return page.finish();
    };
    let mut entries = table.range::<[u8], _>((as_slice(&bounds.0), as_slice(&bounds.1)));
    while let Some((key, stored)) = if range.descends() { entries.next_back() } else { entries.next() } {
        if page.is_full() {
            return page.finish_full();
        }
        page.record(key.clone(), frame::open(space, key, stored).ok());
    }
    page.finish()
}

fn as_slice(bound: &Bound<Vec<u8>>) -> Bound<&[u8]> {
    bound.as_ref().map(Vec::as_slice)
}
