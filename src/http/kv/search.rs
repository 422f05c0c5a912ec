//! Finds the items of a table that match a condition, page by page.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use slipring_dynamo::versions::siblings::Version;
use slipring_item::expression::{Access, Condition};
use slipring_item::{Item, Key, TableSchema};
use slipring_messages::TraceId;
use slipring_messages::cluster::View;
use slipring_messages::filtered::{BoundedPushdown, FilteredRead, Row, Rows};
use slipring_messages::index::QueryIndexError;
use slipring_messages::search::{Search, SearchPlace};

use super::failure::KvError;
use super::parameters::SearchParameters;
use super::{cursor, document};
use crate::large_reads::LargeRead;
use crate::store::Store;

/// The first read from the replicas is for no more items than the page has room for. Later ones
/// begin with the first figure, and double up to the second.
const SLICE_MIN: u32 = 300;
const SLICE_MAX: u32 = 2_000;

/// A page ends after this many items have been evaluated, however few matched.
const READ_MAX: usize = 10_000;

/// A page also ends once its JSON has this size.
const PAGE_BYTES: usize = 4 << 20;

/// Returns the next page of a search.
pub(super) async fn page(
    store: &Store,
    trace: TraceId,
    view: &View,
    table: &TableSchema,
    asked: &SearchParameters,
) -> Result<String, KvError> {
    let mut search = plan(table, asked)?;
    // A cursor is valid only for the table and the condition that it was made for.
    let scope = format!("{}\0{}", table.storage_name(), asked.condition.as_deref().unwrap_or_default());
    if let Some(text) = &asked.cursor {
        let bytes = cursor::from_text(&scope, asked.descends, text).ok_or(KvError::InvalidCursor)?;
        let resumed = SearchCursor::read(&bytes, view).ok_or(KvError::InvalidCursor)?;
        resumed.apply_to(&mut search)?;
    }

    let kind = if *search.access() == Access::Scan { LargeRead::Scan } else { LargeRead::Query };
    let _permit = store.large_reads.admit(kind).await?;
    let Page { items, next } = read_page(store, trace, view, table, asked, &mut search).await?;

    let Some(place) = next else { return Ok(document::of_range(items, None)) };
    let bytes = SearchCursor { index: index_of(&search), place }.to_bytes()?;
    Ok(document::of_range(items, Some(cursor::to_text(&scope, asked.descends, &bytes))))
}

/// Parses the condition, and chooses the key, index or scan that finds its items.
fn plan(table: &TableSchema, asked: &SearchParameters) -> Result<Search, KvError> {
    let condition = match &asked.condition {
        Some(text) => {
            Condition::from_plain_text(text).map_err(|error| KvError::parameter("where", error.to_string()))?
        }
        None => Condition::All(Vec::new()),
    };
    if let Some(index) = asked.index.as_ref().filter(|index| table.settings.index(index).is_none()) {
        return Err(KvError::parameter("index", format!("the table `{}` has no index `{index}`", table.name)));
    }
    let (search, _) = Search::new(table, &condition, asked.index.as_deref(), asked.descends);
    if asked.descends && *search.access() == Access::Scan {
        return Err(KvError::parameter(
            "descending",
            "items have an order only by a partition key or an index; `index` names one",
        ));
    }
    Ok(search)
}

struct Page {
    /// The JSON of each item.
    items: Vec<String>,
    /// Where the next page begins, if there is one.
    next: Option<SearchPlace>,
}

/// Reads slices from the replicas until the page is full, or the search has ended.
async fn read_page(
    store: &Store,
    trace: TraceId,
    view: &View,
    table: &TableSchema,
    asked: &SearchParameters,
    search: &mut Search,
) -> Result<Page, KvError> {
    // A full scan has no order. So it can replace an unfinished index only if no order is expected.
    let may_read_all = asked.index.is_none() && !asked.descends && asked.cursor.is_none();
    let partition_of = |key: &Key| view.ring().partition_of(&key.partition_bytes());
    let mut items = Vec::new();
    let mut read = 0;
    let mut bytes = 0;
    let bounded = BoundedPushdown { pushdown: Arc::new(search.pushdown()), max_size: usize::MAX, summable: 0 };
    // One item more shows whether the search ends with this page.
    let mut limit = SLICE_MIN.min(asked.limit + 1);
    loop {
        let slice = search.slice(trace, limit, asked.basics.timeout_ms);
        let filtered = FilteredRead { slice, bounded: bounded.clone(), is_eventual: false };
        let Rows { rows, next } = match store.filtered.send(filtered).await.map_err(|_| KvError::NotServing)? {
            Err(QueryIndexError::Building { .. }) if may_read_all && items.is_empty() => {
                search.read_all();
                continue;
            }
            Err(QueryIndexError::Building { .. }) => {
                return Err(KvError::unavailable("the index is still being built; `tasks` shows how far it is"));
            }
            found => found?,
        };
        let mut left = rows.len();
        read += left;
        limit = (read as u32).clamp(SLICE_MIN, SLICE_MAX);
        for Row { place, verdict } in rows {
            left -= 1;
            let place = place.into_entry();
            let (versions, matches): (Vec<Version>, Vec<Item>) =
                search.passed(place.as_ref(), verdict.into_versions())?.into_iter().unzip();
            let Some(item) = matches.first() else { continue };
            let siblings = asked.basics.form.siblings(&versions)?;
            bytes += siblings.len();
            items.push(siblings);
            let is_full = items.len() == asked.limit as usize || bytes >= PAGE_BYTES;
            if is_full && (left > 0 || next.is_some()) {
                return Ok(Page { items, next: search.place_after(table, partition_of, place.as_ref(), item) });
            }
        }
        match next {
            Some(next) if read < READ_MAX => search.continue_at(next),
            next => return Ok(Page { items, next }),
        }
    }
}

/// The contents of a search cursor: the position, and the index that it refers to.
#[derive(Serialize, Deserialize)]
struct SearchCursor {
    index: Option<String>,
    place: SearchPlace,
}

impl SearchCursor {
    fn to_bytes(&self) -> Result<Vec<u8>, KvError> {
        rmp_serde::to_vec(self).map_err(|_| KvError::Damaged)
    }

    fn read(bytes: &[u8], view: &View) -> Option<Self> {
        let resumed: Self = rmp_serde::from_slice(bytes).ok()?;
        let is_there = match &resumed.place {
            SearchPlace::Scanned(cursor) => cursor.partition.0 < view.ring().partitions(),
            SearchPlace::Begin | SearchPlace::After(_) => true,
        };
        is_there.then_some(resumed)
    }

    /// Resumes a search. The cursor is invalid if a new or dropped index has changed the access
    /// path.
    fn apply_to(self, search: &mut Search) -> Result<(), KvError> {
        match self.place {
            SearchPlace::Scanned(_) => search.read_all(),
            _ if index_of(search) != self.index || *search.access() == Access::Scan => {
                return Err(KvError::InvalidCursor);
            }
            _ => {}
        }
        search.continue_at(self.place);
        Ok(())
    }
}

fn index_of(search: &Search) -> Option<String> {
    match search.access() {
        Access::Index(index, _) => Some(index.clone()),
        Access::Key(_) | Access::Scan => None,
    }
}
