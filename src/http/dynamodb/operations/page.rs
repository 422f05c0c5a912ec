//! Collects the items of a query or scan until the page is full.

use super::capacity::Cost;
use super::index_view::IndexView;
use super::table::Table;
use super::{capacity, failures};
use crate::dynamo::versions::siblings::Version;
use crate::http::dynamodb::endpoint::Reply;
use crate::http::dynamodb::error::ApiError;
use crate::http::dynamodb::json_out::JsonWriter;
use crate::http::dynamodb::requests::ReturnConsumedCapacity;
use crate::item::Item;
use crate::item::expression::{Condition, Projection};

/// The size limit of a page, measured by `Item::size`.
pub(super) const PAGE_MAX_BYTES: usize = 1024 * 1024;

/// The maximum number of items in one read from the replicas.
const SLICE_ITEMS: u32 = 300;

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
    items: Vec<Item>,
    scanned: u32,
    bytes: usize,
    /// The keys of the last evaluated item. `None` once there are no more items.
    last: Option<Item>,
}

impl<'a> Page<'a> {
    pub(super) fn new(table: &'a Table, wanted: PageSpec<'a>) -> Self {
        Self { table, wanted, items: Vec::new(), scanned: 0, bytes: 0, last: None }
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
            let item = Item::from_bytes(&bytes).map_err(failures::damaged)?;
            let projected = match self.wanted.index.map(|index| index.projected(&item)) {
                Some(None) => continue,
                Some(projected) => projected,
                None => None,
            };
            let size = projected.as_ref().unwrap_or(&item).size();
            if self.scanned > 0 && self.bytes + size > PAGE_MAX_BYTES {
                return Ok(None);
            }
            self.bytes += size;
            self.scanned += 1;
            self.last = Some(self.place(&item)?);
            self.keep(item, projected);
            if self.wanted.limit == Some(self.scanned) {
                return Ok(None);
            }
        }
        if next.is_none() {
            self.last = None;
        }
        Ok(next)
    }

    /// Returns the keys after which the next page resumes.
    fn place(&self, item: &Item) -> Result<Item, ApiError> {
        match self.wanted.index {
            Some(index) => Ok(index.place_attributes(item)),
            None => Ok(self.table.key_attributes(&self.table.key_of(item).map_err(failures::damaged)?)),
        }
    }

    /// Adds the projection of an item to the page, unless the filter rejects the item.
    fn keep(&mut self, item: Item, projected: Option<Item>) {
        let seen = match (self.wanted.index, &projected) {
            (Some(index), Some(projected)) => index.seen(item, projected),
            _ => item,
        };
        if self.wanted.filter.as_ref().is_some_and(|filter| !filter.holds(&seen)) {
            return;
        }
        let shown = match (&self.wanted.projection, self.wanted.index, projected) {
            (Some(projection), ..) => projection.apply(&seen),
            (None, Some(index), Some(projected)) => index.shown(seen, projected),
            (None, ..) => seen,
        };
        self.items.push(shown);
    }

    pub(super) fn finish(self, consistent: Option<bool>) -> Found {
        let Self { items, scanned, bytes, last, .. } = self;
        let units = capacity::of_read(bytes, consistent);
        let cost = match self.wanted.index {
            Some(index) => Cost::of_index(&index.schema.name, index.is_global, units),
            None => units.into(),
        };
        Found { items, scanned, bytes, last, cost }
    }
}

/// A full page, or the last one.
pub(super) struct Found {
    pub(super) items: Vec<Item>,
    pub(super) scanned: u32,
    pub(super) bytes: usize,
    pub(super) last: Option<Item>,
    pub(super) cost: Cost,
}

impl Found {
    pub(super) fn reply(self, table: &str, counts: bool, asked: Option<ReturnConsumedCapacity>) -> Reply {
        Reply::object(|out: &mut JsonWriter| {
            if !counts {
                out.name("Items").array(|out| self.items.iter().for_each(|item| out.item(item)));
            }
            out.name("Count").count(self.items.len());
            out.name("ScannedCount").integer(self.scanned);
            if let Some(last) = &self.last {
                out.name("LastEvaluatedKey").item(last);
            }
            capacity::write(out, asked, table, &self.cost);
        })
    }
}
