//! Finds out whether a delete has anything to remove, because its reply does not say so.

use std::time::Duration;

use slipring_item::{Key, TableSchema};
use slipring_messages::client::Get;

use crate::connection::session::Session;

/// The longest that the read delays a delete, which may need fewer replicas.
const READ_TIMEOUT: Duration = Duration::from_secs(2);

/// Reads a key that is about to be deleted. Returns a note unless it has an item.
pub(super) async fn note(session: &Session, table: &TableSchema, key: &Key) -> Option<String> {
    let message = Get {
        trace: session.trace(),
        table: table.name.to_string(),
        key: key.to_bytes(),
        r: None,
        timeout_ms: session.timeout_ms,
    };
    match tokio::time::timeout(READ_TIMEOUT, session.link.ask(&message)).await {
        Ok(Ok(reply)) => reply.versions.is_empty().then(|| format!("note: there was no item with the key {key}")),
        _ => Some(format!("note: the key {key} could not be read first, so it may have had no item")),
    }
}
