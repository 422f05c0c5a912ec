//! Browses and queries the items of a table.

mod dialogs;
mod form;
mod grid;
mod paging;
mod statement;

use maud::{Html, html};
use slipring_access::Action;
use slipring_admin::command::{Command, QueryArguments};
use slipring_admin::doubts;
use slipring_admin::statement_text::{SqlArguments, StatementText};
use slipring_item::expression::{Access, Condition};
use slipring_item::{Item, TableSchema};

use self::grid::Columns;
use self::statement::{allowed_statement, confirmation, is_statement, sql_line};
use crate::console::code::ApiRequest;
use crate::console::command_line::CommandLine;
use crate::console::controls::{explained, reworded};
use crate::console::fields::address;
use crate::console::html::code::programs;
use crate::console::html::forms::{dangerous_opener, hidden, opener};
use crate::console::html::layout::Page;
use crate::console::html::panel::Panel;
use crate::console::html::parts::{empty, error, sentence};
use crate::console::items::api_request::{of_query, of_statement};
use crate::console::items::browsing::{ItemPage, browse, selected};
use crate::console::items::mismatch::mismatch;
use crate::console::items::query::ItemQuery;
use crate::console::visit::{Problem, Visit};

/// An empty result is compared with this many items.
const SAMPLE_ITEMS: u32 = 10;

/// The result that is shown below the query form.
enum Shown {
    Matches(ItemPage, QueryArguments),
    Selected(ItemPage, StatementText),
    /// A statement that waits for a click.
    Write(StatementText),
}

impl Shown {
    /// Returns the notes on what may have been misread in the query.
    fn notes(&self) -> Vec<String> {
        let command = match self {
            Self::Matches(_, arguments) => Command::Query(arguments.clone()),
            Self::Selected(_, statement) | Self::Write(statement) => {
                Command::Sql(SqlArguments { statement: statement.clone(), limit: None })
            }
        };
        doubts::about_command(&command).iter().map(|note| reworded(note)).collect()
    }
}

pub(crate) async fn show(visit: &Visit) -> Result<Page, Problem> {
    let session = visit.session();
    let tables = session.tables().await?;
    let typed = visit.query.get("where").filter(|text| is_statement(text));
    let statement = typed.map(|text| allowed_statement(visit, text)).transpose()?;
    let exists = |name: &&str| tables.iter().any(|table| table.name.as_str() == *name);
    let named = statement.iter().flatten().map(|statement| statement.parsed.table.as_str()).find(exists);
    // The built-in table is the least interesting one.
    let first = tables.iter().map(|table| table.name.as_str()).min_by_key(|name| *name == "kv");
    let recent = visit.query.get("recent").filter(exists);
    let Some(name) = named.or(visit.query.get("table")).or(recent).or(first) else {
        return Ok(Page::still("Items", empty("this key has no table yet", &html! {})));
    };
    let table = session.table(name).await?;
    let query = ItemQuery { table: &table, fields: &visit.query };
    let shown = match statement.transpose() {
        Ok(statement) => find(visit, &query, statement).await,
        Err(mistake) => Err(Problem::Refused(reworded(&mistake.to_string()))),
    };
    let columns = match &shown {
        Ok(Shown::Matches(page, _) | Shown::Selected(page, _)) => Columns::of(&query, page),
        _ => Columns::default(),
    };
    let content = html! {
        section.panel.own #find {
            (form::choosers(&tables, &query, &table_tools(visit, &table)))
            (form::query(&query, &columns))
            @for note in shown.iter().flat_map(Shown::notes) { p.note { (sentence(&note)) } }
        }
        (results(visit, &query, &columns, &shown))
        (dialogs::all(visit, &table))
    };
    Ok(Page::still("Items", content).titled(format!("Items of {}", table.name)))
}

async fn find(visit: &Visit, query: &ItemQuery<'_>, statement: Option<StatementText>) -> Result<Shown, Problem> {
    let (session, after) = (visit.session(), visit.query.get("after"));
    Ok(match statement {
        Some(read) if read.parsed.is_read() => {
            let mut page = selected(&session, &read, query.limit(), after).await?;
            page.hint = why_empty(visit, query, &page, read.parsed.condition.as_ref()).await;
            Shown::Selected(page, read)
        }
        Some(write) => Shown::Write(write),
        None => {
            let arguments = query.arguments()?;
            let _ = visit.authorize(&"query", &[Action::SCAN.on_table(query.table.name.as_str())])?;
            let mut page = browse(&session, query.table, &arguments, after).await?;
            let condition = arguments.condition.as_deref().and_then(|text| Condition::from_plain_text(text).ok());
            page.hint = why_empty(visit, query, &page, condition.as_ref()).await;
            Shown::Matches(page, arguments)
        }
    })
}

/// Looks at the table's first items for the reason why a query has found nothing.
async fn why_empty(
    visit: &Visit,
    query: &ItemQuery<'_>,
    page: &ItemPage,
    condition: Option<&Condition>,
) -> Option<String> {
    let table = query.table.name.to_string();
    let is_empty = page.items.is_empty() && query.before("found") == 0;
    let condition = condition.filter(|_| is_empty && visit.may(Action::SCAN, &table))?;
    let first = QueryArguments { table, condition: None, index: None, descending: false, limit: Some(SAMPLE_ITEMS) };
    let sample = browse(&visit.session(), query.table, &first, None).await.ok()?;
    let items: Vec<Item> = sample.items.into_iter().map(|row| row.item).collect();
    mismatch(condition, &items)
}

fn table_tools(visit: &Visit, table: &TableSchema) -> Html {
    let name = table.name.as_str();
    html! {
        (super::sizes::placeholder(name))
        @if visit.may(Action::PUT_ITEM, name) {
            a.button href=(address("item", &[("table", name)])) { "New item" }
            (opener("Import", "import", ""))
        }
        (opener("Export", "export", ""))
        @if visit.may(Action::UPDATE_TABLE, name) { (dangerous_opener("Empty", "empty", name)) }
    }
}

fn results(visit: &Visit, query: &ItemQuery<'_>, columns: &Columns, shown: &Result<Shown, Problem>) -> Html {
    match shown {
        Err(Problem::Command(failure)) => Panel::new("Results").around(&error(&explained(failure))),
        Err(problem) => Panel::new("Results").around(&error(problem)),
        Ok(Shown::Write(statement)) => {
            Panel::of("Results", sql_line(&statement.text)).around(&confirmation(query.table, statement))
        }
        Ok(Shown::Selected(page, statement)) => Panel::of("Results", sql_line(&statement.text)).around(&html! {
            (listing(query, columns, page, false))
            @if query.table.fits_dynamodb() {
                @match of_statement(query.table, statement) {
                    Ok(request) => (code(visit, Some(&request), &[])),
                    Err(reason) => {
                        (code(visit, None, &[format!("the DynamoDB API cannot run this statement: {reason}")]))
                    },
                }
            }
        }),
        Ok(Shown::Matches(page, arguments)) => matches(visit, query, columns, page, arguments),
    }
}

fn matches(
    visit: &Visit,
    query: &ItemQuery<'_>,
    columns: &Columns,
    page: &ItemPage,
    arguments: &QueryArguments,
) -> Html {
    let may_write = visit.may(Action::PUT_ITEM, &arguments.table);
    let positional: Vec<&str> = [arguments.table.as_str()].into_iter().chain(arguments.condition.as_deref()).collect();
    let index = ("--index", arguments.index.as_deref().unwrap_or_default());
    let verb = if arguments.descending { "query --descending" } else { "query" };
    let line = CommandLine::new(verb, &positional, &[index, ("--limit", &query.limit().to_string())]);
    let is_narrowed = arguments.condition.is_some() || arguments.index.is_some();
    let may_change = |action| arguments.condition.is_some() && visit.may(action, &arguments.table);
    let (may_update, may_delete) = (may_change(Action::UPDATE_ITEM), may_change(Action::DELETE_ITEM));
    let tools = html! {
        @if may_write {
            button.danger #delete-selected type="button" "data-opens"="delete-items" disabled { "Delete selected" }
        }
        form action="run" method="post" {
            (hidden("line", &CommandLine::new("count", &positional, &[index]).to_string()))
            button { "Count all" }
        }
        @if is_narrowed { (opener("Export the result", "export-result", "")) }
        @if may_update { (dangerous_opener("Update the result", "update-result", "")) }
        @if may_delete { (dangerous_opener("Delete the result", "delete-result", "")) }
    };
    let (request, notes) = of_query(query.table, arguments, page.access.as_ref().unwrap_or(&Access::Scan));
    Panel::of("Results", line).tools(true, tools).around(&html! {
        (paging::index_offers(query, page, arguments))
        (listing(query, columns, page, may_write))
        @if query.table.fits_dynamodb() { (code(visit, Some(&request), &notes)) }
        @if is_narrowed { (dialogs::export_result(query, arguments)) }
        @if may_update { (dialogs::update_result(query.table, arguments)) }
        @if may_delete { (dialogs::delete_result(query.table, arguments)) }
    })
}

fn listing(query: &ItemQuery<'_>, columns: &Columns, page: &ItemPage, is_selectable: bool) -> Html {
    html! {
        @if page.items.is_empty() { (paging::without_items(query, page)) }
        @else { (grid::grid(query, columns, page, is_selectable)) }
        @if let Some(hint) = &page.hint { div.offer { p { (sentence(hint)) } } }
        (paging::pager(query, page))
        @if !page.items.is_empty() { (grid::picker(query, columns)) }
    }
}

fn code(visit: &Visit, request: Option<&ApiRequest>, notes: &[String]) -> Html {
    html! {
        details #code {
            summary { "This request as code" }
            @for note in notes { p.note { (sentence(note)) } }
            @if let Some(request) = request { (programs(request, &visit.endpoint())) }
        }
    }
}
