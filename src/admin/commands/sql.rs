//! `sql`: has the node run a PartiQL statement, and collects the pages of a `SELECT`.

use serde::Serialize;
use slipring_item::Item;
use slipring_item::partiql::{Statement, Verb, split_key};
use slipring_messages::statement::RunStatement;

use super::absence;
use super::listing::Listing;
use super::query::SLICE;
use crate::answer::{Answer, Format};
use crate::cli::statement_text::{SqlArguments, StatementText};
use crate::connection::link::request;
use crate::connection::session::Session;
use crate::failure::Failure;

#[derive(Serialize)]
struct SqlDetails {
    /// How many items a `SELECT` has read.
    read: usize,
}

/// What a statement has returned so far.
#[derive(Default)]
pub struct Rows {
    pub items: Vec<Item>,
    pub read: usize,
    pub next_token: Option<String>,
}

impl Rows {
    /// Runs the statement from `next_token` on, until it ends or `is_enough` holds. Each request
    /// reads at most `slice` items. None is ever repeated, because a write may have been applied.
    pub async fn fetch(
        session: &Session,
        statement: &StatementText,
        (next_token, slice): (Option<String>, u32),
        is_enough: impl Fn(&Self) -> bool,
    ) -> Result<Self, Failure> {
        session.served_table(&statement.parsed.table).await?;
        let mut rows = Self { next_token, ..Self::default() };
        loop {
            rows.read_page(session, statement, slice).await?;
            if rows.next_token.is_none() || is_enough(&rows) {
                return Ok(rows);
            }
        }
    }

    async fn read_page(&mut self, session: &Session, statement: &StatementText, slice: u32) -> Result<(), Failure> {
        let message = RunStatement::new(statement.text.clone(), slice, self.next_token.take());
        let reply = request(&session.link.client().await?, &message).await?;
        let page = reply.map_err(|error| Failure::Statement { error, writes: !statement.parsed.is_read() })?;
        for bytes in &page.items {
            session.item_room.take(bytes)?;
            self.items.push(Item::from_bytes(bytes)?);
        }
        self.read += page.read as usize;
        self.next_token = page.next_token;
        Ok(())
    }
}

/// Returns a note if the statement is a `DELETE` that finds no item.
async fn note_on_absence(session: &Session, statement: &Statement) -> Result<Option<String>, Failure> {
    let (Verb::Delete(_), Some(condition)) = (&statement.verb, &statement.condition) else { return Ok(None) };
    let table = session.served_table(&statement.table).await?;
    let names = std::iter::once(&table.partition_key).chain(&table.sort_key).map(|key| key.name.as_str());
    let key = split_key(condition, names).and_then(|(attributes, _)| table.key_of(&attributes).ok());
    let Some(key) = key else { return Ok(None) };
    Ok(absence::note(session, &table, &key).await)
}

pub(super) async fn run(session: &Session, arguments: &SqlArguments, format: Format) -> Result<Answer, Failure> {
    let statement = &arguments.statement;
    let absence = note_on_absence(session, &statement.parsed).await?;
    session.served_table(&statement.parsed.table).await?;
    let (mut rows, mut listing) = (Rows::default(), Listing::new(session, arguments.limit, format));
    loop {
        // With a condition, the number of items to read is unknown.
        let slice = listing.missing().filter(|_| statement.parsed.condition.is_none()).unwrap_or(SLICE);
        rows.read_page(session, statement, slice).await?;
        rows.items.drain(..).try_for_each(|item| listing.push(&item))?;
        if listing.more || rows.next_token.is_none() {
            break;
        }
    }
    let if_empty = if statement.parsed.is_read() { "no items" } else { "ok" };
    let mut answer = listing.finish(SqlDetails { read: rows.read }, if_empty, "`sql STATEMENT --limit N`");
    answer.notes.extend(absence);
    Ok(answer)
}
