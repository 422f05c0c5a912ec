//! What a table's settings decide about a plain write.

use slipring_item::expiry::hidden_from_ms;
use slipring_item::{Item, TableSchema};
use slipring_messages::client::PutError;
use slipring_messages::cluster::View;

pub(super) fn check_index_rules(view: &View, table: &TableSchema, item: &Item) -> Result<(), PutError> {
    // A backup may hold items that are older than an index of their table.
    if table.settings.later.is_restoring {
        return Ok(());
    }
    let rules = view.index_rules(table);
    rules.check(item).map_err(|error| PutError::InvalidItem { reason: error.to_string() })?;
    rules.check_vectors(None, item).map_err(|error| PutError::InvalidItem { reason: error.to_string() })
}

/// Whether a write that was accepted in the view `before` is accepted in the view `now` too, and
/// expires at the same time. `asked` is the table's name or binding, and a delete has no `value`.
pub(super) fn is_decided_alike(before: &View, now: &View, asked: &str, value: Option<&[u8]>, now_ms: u64) -> bool {
    let (Ok(former), Ok(table)) = (before.served_table(asked), now.served_table(asked)) else { return false };
    let Some(Ok(item)) = value.map(Item::from_bytes) else { return true };
    check_index_rules(now, table, &item).is_ok()
        && hidden_from_ms(&item, &former.settings, now_ms) == hidden_from_ms(&item, &table.settings, now_ms)
}
