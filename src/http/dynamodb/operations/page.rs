//! Collects the items of a query or scan until the page is full. An item is decoded only if a
//! filter or a nested projection needs its attributes.

use std::time::Duration;

use bytes::Bytes;
use slipring_dynamo::versions::siblings::Version;
use slipring_item::expression::{Condition, Projection};
use slipring_item::{CodecError, Item, Key, Projected};
use slipring_memory::SLICE_ITEMS;
use tokio::time::Instant;

use super::capacity::Cost;
use super::index_view::IndexView;
use super::table::Table;
use super::{capacity, failures};
use crate::dynamodb::endpoint::Reply;
use crate::dynamodb::error::ApiError;
use crate::dynamodb::json_out::JsonWriter;
use crate::dynamodb::requests::ReturnConsumedCapacity;
use crate::request_scope;

/// The size limit of a page, measured by `Item::size`.
const PAGE_MAX_BYTES: usize = 1024 * 1024;

/// After this time, a page that is still passing deleted items ends with what it has.
const PASSING_MAX: Duration = Duration::from_secs(2);

/// The parameters of a request that decide what a page contains.
pub(super) struct PageSpec<'a> {
    /// The index that the request reads, if any.
    pub(super) index: Option<&'a IndexView<'a>>,
    pub(super) filter: Option<Condition>,
    pub(super) projection: Option<Projection>,
    /// The maximum number of items to evaluate.
    pub(super) limit: Option<u32>,
}

/// The items that a request has evaluated so far.
pub(super) struct Page<'a> {
    pub(super) table: &'a Table,
    wanted: PageSpec<'a>,
    items: Vec<Bytes>,
    scanned: u32,
    bytes: usize,
    /// The last evaluated item, or the key of a deleted one after it.
    last: Option<Bytes>,
    is_full: bool,
    began: Instant,
}

impl<'a> Page<'a> {
    pub(super) fn new(table: &'a Table, wanted: PageSpec<'a>) -> Self {
        if let Some(index) = wanted.index {
            request_scope::note_index(&index.schema.name);
        }
        Self {
            table,
            wanted,
            items: Vec::new(),
            scanned: 0,
            bytes: 0,
            last: None,
            is_full: false,
            began: Instant::now(),
        }
    }

    pub(super) fn index(&self) -> Option<&'a IndexView<'a>> {
        self.wanted.index
    }

    pub(super) fn is_full(&self) -> bool {
        self.is_full
    }

    /// Returns the size of the evaluated items.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns what it costs to read items of this size.
    pub(super) fn cost(&self, bytes: usize, consistent: Option<bool>) -> Cost {
        let units = capacity::of_read(bytes, consistent);
        match self.wanted.index {
            Some(index) => Cost::of_index(&index.schema.name, index.is_global, units),
            None => units.into(),
        }
    }

    /// Returns how many items to read next.
    pub(super) fn room(&self) -> u32 {
        self.wanted.limit.map_or(SLICE_ITEMS, |limit| limit.saturating_sub(self.scanned).clamp(1, SLICE_ITEMS))
    }

    /// Evaluates a slice of items. Returns where to continue, unless the page is full or no items
    /// remain.
    pub(super) fn take<P>(
        &mut self,
        slice: impl IntoIterator<Item = Vec<Version>>,
        next: Option<P>,
    ) -> Result<Option<P>, ApiError> {
        for versions in slice {
            let newest = versions.into_iter().max_by_key(|version| version.rank());
            let Some(bytes) = newest.and_then(|version| version.value) else { continue };
            if self.wanted.index.is_some_and(|index| !index.keys.has_valid_key(&bytes)) {
                continue;
            }
            let (size, shown) = self.evaluate(&bytes).map_err(failures::damaged)?;
            if self.scanned > 0 && self.bytes + size > PAGE_MAX_BYTES {
                self.is_full = true;
                return Ok(None);
            }
            self.bytes += size;
            self.scanned += 1;
            self.last = Some(bytes);
            self.items.extend(shown);
            if self.wanted.limit == Some(self.scanned) {
                self.is_full = true;
                return Ok(None);
            }
        }
        Ok(next)
    }

    /// Like [`take`](Self::take), for a slice in the table's order that covers the keys up to
    /// `covered`. A short slice has run out of time, and ends a page that is late too.
    pub(super) fn take_in_time(&mut self, slice: Vec<Vec<Version>>, covered: Option<&[u8]>) -> Result<(), ApiError> {
        let is_late = slice.len() < self.room() as usize && self.began.elapsed() >= PASSING_MAX;
        let covered = self.take(slice, covered)?;
        // A place in an index needs attributes that a deleted item no longer has.
        if let Some(key) = covered.filter(|_| is_late && self.wanted.index.is_none()) {
            let key = Key::from_bytes(key).map_err(failures::damaged)?;
            self.last = Some(self.table.key_attributes(&key).to_bytes());
            self.is_full = true;
        }
        Ok(())
    }

    /// Returns a value that changes whenever the page gets further.
    pub(super) fn position(&self) -> Option<Bytes> {
        self.last.clone()
    }

    /// Returns the keys after which the next page resumes.
    fn place(&self, stored: &[u8]) -> Result<Item, ApiError> {
        let item = &Item::from_bytes(stored).map_err(failures::damaged)?;
        match self.wanted.index {
            Some(index) => Ok(index.place_attributes(item)),
            None => Ok(self.table.key_attributes(&self.table.key_of(item).map_err(failures::damaged)?)),
        }
    }

    /// Returns the size that an item counts as, and its projection unless the filter rejects it.
    fn evaluate(&self, stored: &Bytes) -> Result<(usize, Option<Bytes>), CodecError> {
        let PageSpec { index, filter, projection, .. } = &self.wanted;
        let narrow_index = index.filter(|index| index.schema.projection != Projected::All);
        let projected =
            narrow_index.map(|index| Item::select_encoded(stored, |name| index.projects(name))).transpose()?;
        let in_index = projected.as_ref().unwrap_or(stored);
        let size = Item::size_of_encoded(in_index)?;
        // A local index reads the attributes that it lacks from the table.
        let seen = if index.is_some_and(|index| index.is_global) { in_index } else { stored };
        if let Some(filter) = filter
            && !filter.holds(&Item::from_bytes(seen)?)
        {
            return Ok((size, None));
        }
        let shown = match projection {
            Some(projection) => projection.apply_to_encoded(seen)?,
            None if narrow_index.is_some_and(|index| !index.wants_all) => in_index.clone(),
            None => stored.clone(),
        };
        Ok((size, Some(shown)))
    }

    pub(super) fn finish(self, consistent: Option<bool>) -> Result<Found, ApiError> {
        request_scope::note_items(self.scanned.into(), self.items.len() as u64);
        let last = self.last.as_deref().filter(|_| self.is_full).map(|last| self.place(last)).transpose()?;
        let cost = self.cost(self.bytes, consistent);
        Ok(Found { items: self.items, scanned: self.scanned, last, cost })
    }
}

/// A full page, or the last one.
pub(super) struct Found {
    /// The encoded items.
    pub(super) items: Vec<Bytes>,
    pub(super) scanned: u32,
    pub(super) last: Option<Item>,
    pub(super) cost: Cost,
}

impl Found {
    pub(super) fn reply(
        self,
        table: &str,
        counts: bool,
        asked: Option<ReturnConsumedCapacity>,
    ) -> Result<Reply, ApiError> {
        let shown_bytes: usize = self.items.iter().filter(|_| !counts).map(Bytes::len).sum();
        let (mut out, mut written) = (JsonWriter::with_capacity(shown_bytes * 3 / 2), Ok(()));
        out.object(|out| {
            if !counts {
                out.name("Items").array(|out| written = self.items.iter().try_for_each(|item| out.stored_item(item)));
            }
            out.name("Count").count(self.items.len());
            out.name("ScannedCount").integer(self.scanned);
            if let Some(last) = &self.last {
                out.name("LastEvaluatedKey").item(last);
            }
            capacity::write(out, asked, table, &self.cost);
        });
        written.map(|()| out.into()).map_err(failures::damaged)
    }
}
