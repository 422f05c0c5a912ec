//! `sql`: has the node run a PartiQL statement, and collects the pages of a `SELECT`.

use serde::Serialize;
use serde_json::Value;
use slipring_item::partiql::{Statement, Verb, split_key};
use slipring_item::{Item, item_to_json};
use slipring_messages::statement::RunStatement;

use super::absence;
use super::query::SLICE;
use crate::answer::{Answer, Format, Paint, View};
use crate::cli::statement_text::{SqlArguments, StatementText};
use crate::connection::session::Session;
use crate::failure::Failure;

#[derive(Serialize)]
struct SqlView {
    /// The items in plain JSON.
    items: Vec<Value>,
    /// Whether there are more.
    more: bool,
    /// How many items a `SELECT` has read.
    read: usize,
    #[serde(skip)]
    is_read: bool,
}

impl View for SqlView {
    fn text(&self, _: Paint) -> String {
        match (self.items.is_empty(), self.is_read) {
            (true, true) => "no items\n".to_owned(),
            (true, false) => "ok\n".to_owned(),
            (false, _) => self.items.iter().map(|item| format!("{item}\n")).collect(),
        }
    }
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
        let (mut rows, writes) = (Self { next_token, ..Self::default() }, !statement.parsed.is_read());
        loop {
            let message = RunStatement { text: statement.text.clone(), limit: slice, next_token: rows.next_token };
            let reply = session.link.client().await?.request(&message).await;
            let page = reply.map_err(|error| Failure::Statement { error, writes })?;
            for bytes in &page.items {
                session.item_room.take(bytes)?;
                rows.items.push(Item::from_bytes(bytes)?);
            }
            (rows.read, rows.next_token) = (rows.read + page.read as usize, page.next_token);
            if rows.next_token.is_none() || is_enough(&rows) {
                return Ok(rows);
            }
        }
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
    let (statement, limit) = (&arguments.statement, arguments.limit as usize);
    // Without a condition, one more item shows whether there are more.
    let slice = if statement.parsed.condition.is_some() { SLICE } else { arguments.limit + 1 };
    let absence = note_on_absence(session, &statement.parsed).await?;
    let rows = Rows::fetch(session, statement, (None, slice), |rows| rows.items.len() > limit).await?;
    let view = SqlView {
        items: rows.items.iter().take(limit).map(item_to_json).collect(),
        more: rows.items.len() > limit,
        read: rows.read,
        is_read: statement.parsed.is_read(),
    };
    let mut answer = Answer::of(&view, format);
    answer.notes.extend(absence);
    Ok(match view.more && !format.json {
        true => answer.note("there are more: `sql STATEMENT --limit N` shows them"),
        false => answer,
    })
}
