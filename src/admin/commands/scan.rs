//! `scan`: lists the items of a table, or of one partition key.

use std::ops::Bound;

use serde::Serialize;
use serde_json::Value;
use slipring_dynamo::key_range::KeyRange;
use slipring_dynamo::versions::siblings::Version;
use slipring_item::{Item, Key, KeyError, KeyValue, TableSchema, item_to_json};
use slipring_messages::client::{Query, Scan};

use super::keys::bare_text;
use crate::answer::{Answer, Format, Paint, View};
use crate::cli::command::ScanArguments;
use crate::cli::usage::UsageError;
use crate::connection::session::Session;
use crate::failure::Failure;

/// The first items of a table.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct ScanView {
    /// The items in plain JSON. Each sibling is a separate entry.
    pub items: Vec<Value>,
    /// Whether there are more.
    pub more: bool,
}

impl View for ScanView {
    fn text(&self, _: Paint) -> String {
        match self.items.is_empty() {
            true => "no items\n".to_owned(),
            false => self.items.iter().map(|item| format!("{item}\n")).collect(),
        }
    }
}

/// Reads items up to the limit.
pub(crate) async fn run(session: &Session, arguments: &ScanArguments, format: Format) -> Result<Answer, Failure> {
    let table = session.table(&arguments.table).await?;
    let view = match &arguments.key {
        None => first_of_table(session, arguments).await?,
        Some(key) => {
            let text = bare_text(table.partition_key.kind, key);
            let partition = table.partition_key.value_from_text(&text).map_err(UsageError::from)?;
            let range = range(&table, &partition, arguments).map_err(UsageError::from)?;
            first_of_partition(session, arguments, range).await?
        }
    };
    let answer = Answer::of(&view, format);
    Ok(match view.more && !format.json {
        true => answer.note("there are more: --limit N shows them, `export` writes all"),
        false => answer,
    })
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

async fn first_of_table(session: &Session, arguments: &ScanArguments) -> Result<ScanView, Failure> {
    let (mut view, mut cursor) = (ScanView::default(), None);
    loop {
        let message = Scan {
            trace: session.trace(),
            table: arguments.table.clone(),
            cursor,
            until: None,
            limit: view.missing(arguments),
            r: None,
            timeout_ms: session.timeout_ms,
        };
        let reply = session.link.ask(&message).await?;
        cursor = reply.next;
        if view.take(session, &reply.items, arguments, cursor.is_some())? {
            return Ok(view);
        }
    }
}

async fn first_of_partition(
    session: &Session,
    arguments: &ScanArguments,
    mut range: KeyRange,
) -> Result<ScanView, Failure> {
    let mut view = ScanView::default();
    loop {
        let message = Query {
            trace: session.trace(),
            table: arguments.table.clone(),
            partition_key: range.prefix.clone(),
            range: range.clone(),
            limit: view.missing(arguments),
            r: None,
            timeout_ms: session.timeout_ms,
        };
        let reply = session.link.ask(&message).await?;
        if view.take(session, &reply.items, arguments, reply.next.is_some())? {
            return Ok(view);
        }
        range = range.after(reply.next.unwrap_or_default());
    }
}

impl ScanView {
    /// Returns how many items to request. One extra item reveals whether there are more.
    fn missing(&self, arguments: &ScanArguments) -> u32 {
        let missing = (arguments.limit as usize + 1).saturating_sub(self.items.len());
        u32::try_from(missing).unwrap_or(u32::MAX)
    }

    /// Adds the found items. Returns whether the scan is done.
    fn take(
        &mut self,
        session: &Session,
        found: &[Vec<Version>],
        arguments: &ScanArguments,
        goes_on: bool,
    ) -> Result<bool, Failure> {
        for bytes in found.iter().flatten().filter_map(|version| version.value.as_ref()) {
            if self.items.len() == arguments.limit as usize {
                self.more = true;
                break;
            }
            session.item_room.take(bytes)?;
            self.items.push(item_to_json(&Item::from_bytes(bytes)?));
        }
        Ok(self.more || !goes_on)
    }
}
