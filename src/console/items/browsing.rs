//! Reads one page of the items that match a condition, or that a `SELECT` finds.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::{Deserialize, Serialize};
use slipring_admin::command::QueryArguments;
use slipring_admin::commands::query::{SLICE, plan, read_slice};
use slipring_admin::commands::sql::Rows;
use slipring_admin::connection::session::Session;
use slipring_admin::failure::Failure;
use slipring_admin::statement_text::StatementText;
use slipring_dynamo::ring::PartitionId;
use slipring_item::expression::{Access, Considered};
use slipring_item::{Item, Key, TableId, TableSchema};
use slipring_messages::admin::DescribeRing;
use slipring_messages::search::{Search, SearchPlace};

use super::query::PAGE_SIZE;
use super::stored::tag_of;
use crate::console::visit::Problem;

/// A page ends after this many items were read, however few have matched.
const READ_MAX: usize = 3_000;

pub(crate) struct Row {
    /// The first matching sibling.
    pub(crate) item: Item,
    pub(crate) siblings: usize,
    /// The [tag](super::stored::Stored::tag) of the key. The rows of a statement have none.
    pub(crate) tag: Option<String>,
}

#[derive(Default)]
pub(crate) struct ItemPage {
    pub(crate) items: Vec<Row>,
    /// How much of the table an unfinished scan has read.
    pub(crate) scanned_percent: Option<usize>,
    /// The indexes that would spare a scan, but might omit matching items.
    pub(crate) sparse_indexes: Vec<Considered>,
    pub(crate) read: usize,
    /// `None` for a statement, whose way the node chooses.
    pub(crate) access: Option<Access>,
    /// The cursor of the next page.
    pub(crate) next: Option<String>,
    /// A likely reason why nothing was found.
    pub(crate) hint: Option<String>,
}

/// Where a page begins. A position means nothing in another table or another index.
#[derive(Serialize, Deserialize)]
struct Cursor {
    table: TableId,
    index: Option<String>,
    place: SearchPlace,
}

pub(crate) async fn browse(
    session: &Session,
    table: &TableSchema,
    arguments: &QueryArguments,
    cursor: Option<&str>,
) -> Result<ItemPage, Problem> {
    let (mut search, mut considered) = plan(table, arguments)?;
    let partitions = session.link.ask(&DescribeRing).await?.owners.len();
    if let Some(cursor) = cursor {
        let outdated = "this page does not exist any more, because the table or its indexes have changed";
        resume(&mut search, table, partitions, cursor).ok_or_else(|| Problem::Refused(outdated.to_owned()))?;
    }
    let partition_of = |key: &Key| PartitionId::of_key(&key.partition_bytes(), partitions);
    let limit = arguments.limit.unwrap_or(PAGE_SIZE);
    // Without a condition, one more item shows whether there is another page.
    let slice = if arguments.condition.is_some() { SLICE } else { limit + 1 };
    let (mut items, mut read) = (Vec::new(), 0);
    let next = 'page: loop {
        let found = read_slice(session, arguments, &mut search, slice, cursor.is_none() && read == 0).await?;
        let mut left = found.items.len();
        for (place, versions) in found.items {
            (read, left) = (read + 1, left - 1);
            let siblings: Vec<_> = versions.iter().filter_map(|version| version.value.clone()).collect();
            let matches = search.matches(place.as_ref(), versions).map_err(Failure::from)?;
            let Some((version, item)) = matches.into_iter().next() else { continue };
            session.item_room.take(version.value.as_deref().unwrap_or_default())?;
            let is_last = items.len() + 1 == limit as usize || session.item_room.is_full();
            let is_full = is_last && (left > 0 || found.next.is_some());
            let after = is_full.then(|| search.place_after(table, partition_of, place.as_ref(), &item));
            let decoded = siblings.iter().filter_map(|value| Item::from_bytes(value).ok());
            items.push(Row { item, siblings: siblings.len(), tag: Some(tag_of(decoded.map(|it| it.fingerprint()))) });
            if let Some(after) = after {
                break 'page after;
            }
        }
        match found.next {
            Some(next) if read < READ_MAX => search.continue_at(next),
            next => break next,
        }
    };
    let scanned_percent = match &next {
        Some(SearchPlace::Scanned(cursor)) => Some(cursor.partition.0 as usize * 100 / partitions),
        _ => None,
    };
    considered.retain(|index| index.omits.is_some() && *search.access() == Access::Scan);
    let next =
        next.and_then(|place| rmp_serde::to_vec(&Cursor { table: table.id, index: index_of(&search), place }).ok());
    Ok(ItemPage {
        items,
        scanned_percent,
        sparse_indexes: considered,
        read,
        access: Some(search.access().clone()),
        next: next.map(|bytes| URL_SAFE_NO_PAD.encode(bytes)),
        hint: None,
    })
}

/// A page ends where a request ends, so one with a condition can have almost twice `limit` items.
pub(crate) async fn selected(
    session: &Session,
    statement: &StatementText,
    limit: u32,
    cursor: Option<&str>,
) -> Result<ItemPage, Problem> {
    let is_enough = |rows: &Rows| rows.items.len() >= limit as usize || rows.read >= READ_MAX;
    let rows = Rows::fetch(session, statement, (cursor.map(str::to_owned), limit), is_enough).await?;
    let items = rows.items.into_iter().map(|item| Row { item, siblings: 1, tag: None }).collect();
    Ok(ItemPage { items, read: rows.read, next: rows.next_token, ..ItemPage::default() })
}

fn resume(search: &mut Search, table: &TableSchema, partitions: usize, cursor: &str) -> Option<()> {
    let cursor: Cursor = rmp_serde::from_slice(&URL_SAFE_NO_PAD.decode(cursor).ok()?).ok()?;
    let fits = match &cursor.place {
        // The first page was a scan, perhaps because the index was still being built.
        SearchPlace::Scanned(scanned) => {
            search.read_all();
            (scanned.partition.0 as usize) < partitions
        }
        SearchPlace::Begin | SearchPlace::After(_) => {
            cursor.index == index_of(search) && *search.access() != Access::Scan
        }
    };
    (fits && cursor.table == table.id).then(|| search.continue_at(cursor.place))
}

fn index_of(search: &Search) -> Option<String> {
    match search.access() {
        Access::Index(index, _) => Some(index.clone()),
        Access::Key(_) | Access::Scan => None,
    }
}
