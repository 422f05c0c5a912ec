//! `scan`: lists the items of a table, or of one partition key.

use std::ops::Bound;

use slipring_dynamo::key_range::KeyRange;
use slipring_dynamo::versions::siblings::Version;
use slipring_item::{Item, Key, KeyError, KeyValue, TableBinding, TableSchema};
use slipring_messages::client::{Query, Scan};

use super::keys::bare_text;
use super::listing::Listing;
use crate::answer::{Answer, Format};
use crate::cli::command::ScanArguments;
use crate::cli::usage::UsageError;
use crate::connection::session::Session;
use crate::failure::Failure;

/// How many items one request asks for if the list has no limit.
const SLICE_ITEMS: u32 = 1_000;

/// Reads items up to the limit.
pub(crate) async fn run(session: &Session, arguments: &ScanArguments, format: Format) -> Result<Answer, Failure> {
    let table = session.served_table(&arguments.table).await?;
    let binding = TableBinding::of(&table).to_string();
    let mut listing = Listing::new(session, arguments.limit, format);
    match &arguments.key {
        None => list_table(session, &binding, &mut listing).await?,
        Some(key) => {
            let text = bare_text(table.partition_key.kind, key);
            let partition = table.partition_key.value_from_text(&text).map_err(UsageError::from)?;
            let range = range(&table, &partition, arguments).map_err(UsageError::from)?;
            list_range(session, &binding, range, &mut listing).await?;
        }
    }
    Ok(listing.finish((), "no items", "--limit N or `export`"))
}

/// Returns the range of keys that `--from` and `--to` select within a partition key.
fn range(table: &TableSchema, partition: &KeyValue, arguments: &ScanArguments) -> Result<KeyRange, KeyError> {
    let bound = |text: &Option<String>| match (&table.sort_key, text) {
        (_, None) => Ok(Bound::Unbounded),
        (None, Some(_)) => Err(KeyError::UnexpectedSortKey),
        (Some(attribute), Some(text)) => {
            let sort = attribute.value_from_text(&bare_text(attribute.kind, text))?;
            let key = Key { partition: partition.clone(), sort: Some(sort) };
            key.check_size().map(|()| Bound::Included(key.to_bytes()))
        }
    };
    let prefix = Key { partition: partition.clone(), sort: None }.partition_bytes();
    Ok(KeyRange { from: bound(&arguments.from)?, to: bound(&arguments.to)?, ..KeyRange::prefix(prefix) })
}

async fn list_table(session: &Session, table: &str, listing: &mut Listing) -> Result<(), Failure> {
    let mut cursor = None;
    loop {
        let message = Scan {
            trace: session.trace(),
            table: table.to_owned(),
            cursor,
            until: None,
            limit: listing.missing().unwrap_or(SLICE_ITEMS),
            r: None,
            timeout_ms: session.timeout_ms,
        };
        let reply = session.link.ask(&message).await?;
        list(session, &reply.items, listing)?;
        cursor = reply.next;
        if listing.more || cursor.is_none() {
            return Ok(());
        }
    }
}

async fn list_range(session: &Session, table: &str, mut range: KeyRange, listing: &mut Listing) -> Result<(), Failure> {
    loop {
        let message = Query {
            trace: session.trace(),
            table: table.to_owned(),
            partition_key: range.prefix.clone(),
            range: range.clone(),
            limit: listing.missing().unwrap_or(SLICE_ITEMS),
            r: None,
            timeout_ms: session.timeout_ms,
        };
        let reply = session.link.ask(&message).await?;
        list(session, &reply.items, listing)?;
        let Some(next) = reply.next.filter(|_| !listing.more) else { return Ok(()) };
        range = range.after(next);
    }
}

fn list(session: &Session, found: &[Vec<Version>], listing: &mut Listing) -> Result<(), Failure> {
    for bytes in found.iter().flatten().filter_map(|version| version.value.as_ref()) {
        listing.push(&Item::from_bytes(bytes)?)?;
        if listing.more {
            break;
        }
        session.item_room.take(bytes)?;
    }
    Ok(())
}
