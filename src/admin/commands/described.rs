//! Checks that an item has the attributes by which a `delete` describes it.

use slipring_dynamo::versions::context::Context;
use slipring_item::{Item, Key, TableSchema};
use slipring_messages::client::Get;

use crate::connection::session::Session;
use crate::failure::Failure;

/// Returns the context of the stored item. Fails if it lacks one of the `described` attributes.
pub(super) async fn context(
    session: &Session,
    table: &TableSchema,
    key: &Key,
    described: &Item,
) -> Result<Context, Failure> {
    let get = Get {
        trace: session.trace(),
        table: table.name.to_string(),
        key: key.to_bytes(),
        r: None,
        timeout_ms: session.timeout_ms,
    };
    let reply = session.link.ask(&get).await?;
    let values = reply.versions.iter().filter_map(|version| version.value.as_deref());
    let stored: Vec<Item> = values.map(Item::from_bytes).collect::<Result<_, _>>()?;
    let fits = |item: &Item| described.iter().all(|(name, value)| item.get(name) == Some(value));
    if stored.is_empty() || stored.iter().any(fits) { Ok(reply.context) } else { Err(Failure::OtherItem) }
}
