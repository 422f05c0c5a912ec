//! Reads and writes items for the pages. An item reaches the browser only as text, and comes back
//! as text, because JavaScript's numbers would round it.

pub(super) mod api_request;
pub(super) mod browsing;
pub(super) mod dialect;
pub(super) mod editing;
pub(super) mod mismatch;
pub(super) mod query;
pub(super) mod stored;

use slipring_item::{Key, KeyValue, TableSchema};

use super::fields::address;

/// Returns the address of a page about one item.
pub(super) fn item_address(page: &str, table: &TableSchema, key: &Key) -> String {
    let sort = key.sort.as_ref().map(KeyValue::to_text).unwrap_or_default();
    address(page, &[("table", table.name.as_str()), ("key", &key.partition.to_text()), ("sort", &sort)])
}
