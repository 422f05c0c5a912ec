//! Browses and queries the items of a table.

use std::collections::BTreeMap;

use maud::{Markup, html};

use super::files::{export_dialog, import_dialog};
use super::statement::{allowed_statement, confirmation, is_statement, sql_line};
use crate::admin::command::QueryArguments;
use crate::admin::statement_text::StatementText;
use crate::admin::view::units::{grouped, shortened};
use crate::config::Role;
use crate::console::command_line::CommandLine;
use crate::console::fields::address;
use crate::console::html::forms::{field, hidden, opener, select};
use crate::console::html::layout::Page;
use crate::console::html::panel::Panel;
use crate::console::html::parts::{empty, error};
use crate::console::items::browsing::{ItemPage, browse, selected};
use crate::console::items::item_address;
use crate::console::visit::{Problem, Visit};
use crate::item::expression::Access;
use crate::item::{AttributeValue, TableSchema, value_to_json};

const PAGE_ITEMS: u32 = 25;

/// Beyond the keys, the most frequent attributes get a column each.
const COLUMNS_MAX: usize = 12;

const CELL_CHARS_MAX: usize = 60;

/// What stands under the query.
enum Shown {
    Items(ItemPage),
    /// A statement that waits for a click.
    Write(StatementText),
}

pub(crate) async fn show(visit: &Visit) -> Result<Page, Problem> {
    let session = visit.session();
    let tables = session.tables().await?;
    let typed = visit.query.get("where").filter(|text| !text.trim().is_empty());
    let statement = typed.filter(|text| is_statement(text)).map(|text| allowed_statement(visit, text)).transpose()?;
    let mut named = statement.iter().flatten().map(|statement| statement.parsed.table.as_str());
    let named = named.find(|name| tables.iter().any(|table| table.name.as_str() == *name));
    let table = match named.or(visit.query.get("table")) {
        Some(name) => session.table(name).await?,
        // The built-in table is the least interesting one.
        None => match tables.iter().min_by_key(|table| table.name.as_str() == "kv") {
            Some(table) => table.clone(),
            None => return Ok(Page::still("Items", empty("this key has no table yet", &html! {}))),
        },
    };
    let arguments = QueryArguments {
        table: table.name.to_string(),
        condition: typed.map(str::to_owned),
        index: visit.query.get("index").map(str::to_owned),
        descending: visit.query.get("descending").is_some(),
        limit: PAGE_ITEMS,
    };
    let line = statement.as_ref().map_or_else(|| command_line(&arguments), |_| sql_line(visit.query.text("where")));
    let after = visit.query.get("after");
    let found = match statement {
        None => browse(&session, &table, &arguments, after).await.map(Shown::Items),
        Some(Ok(read)) if read.parsed.is_read() => selected(&session, &read, PAGE_ITEMS, after).await.map(Shown::Items),
        Some(Ok(write)) => Ok(Shown::Write(write)),
        Some(Err(mistake)) => Err(Problem::Refused(mistake.to_string())),
    };
    let columns = if let Ok(Shown::Items(found)) = &found { columns(&table, found) } else { Vec::new() };
    let may_write = visit.is_on(Role::Write, &[&arguments.table]);
    let tools = html! {
        @if may_write {
            a.button.primary href=(address("item", &[("table", &arguments.table)])) { "New item" }
            (opener("Import", "import", ""))
        }
        (opener("Export", "export", ""))
    };
    let results = match &found {
        Ok(Shown::Items(page)) => html! { (grid(&table, &columns, page, &arguments)) (pager(visit, page, &arguments)) },
        Ok(Shown::Write(statement)) => confirmation(&table, statement),
        Err(problem) => error(problem),
    };
    let content = html! {
        section.panel.own #find { (chooser(&tables, &table)) (query_form(&table, &columns, &arguments)) }
        (Panel::of("Results", line).tools(true, tools).around(&results))
        @if may_write { (import_dialog(&table)) }
        (export_dialog(&table))
    };
    Ok(Page::still("Items", content).titled(format!("Items of {}", table.name)))
}

/// Chooses another table, or gets one item by its key.
fn chooser(tables: &[TableSchema], table: &TableSchema) -> Markup {
    let names: Vec<(&str, &str)> = tables.iter().map(|table| (table.name.as_str(), table.name.as_str())).collect();
    html! {
        div.row.apart {
            form.row #chooser action="items" { (select("Table", "table", &names, table.name.as_str())) button { "Open" } }
            form.row action="item" {
                (hidden("table", table.name.as_str()))
                (field(&format!("Get by {}", table.partition_key.name), "key").required())
                @if let Some(sort) = &table.sort_key { (field(&format!("and {}", sort.name), "sort").required()) }
                button { "Get" }
            }
        }
    }
}

fn query_form(table: &TableSchema, columns: &[(String, &str)], arguments: &QueryArguments) -> Markup {
    let indexes = table.settings.local_indexes.iter().chain(&table.settings.global_indexes);
    let indexes: Vec<_> = [("", "Automatic")].into_iter().chain(indexes.map(|it| (&*it.name, &*it.name))).collect();
    let operators = ["=", "!=", "<", "<=", ">", ">=", "between", "begins with", "contains", "exists", "does not exist"];
    let condition = arguments.condition.as_deref().unwrap_or_default();
    let example = r#"city = "Oslo" and age > 30, or a statement: SELECT * FROM …"#;
    html! {
        form #query action="items" {
            (hidden("table", table.name.as_str()))
            div.row {
                div.wide.code {
                    (field("Condition", "where").value(condition).placeholder(example))
                }
                (select("Index", "index", &indexes, arguments.index.as_deref().unwrap_or_default()))
                (select("Order", "descending", &[("", "Ascending"), ("1", "Descending")],
                    if arguments.descending { "1" } else { "" }))
                button.primary { "Run" }
            }
            details #builder {
                summary { "Build the condition" }
                div.row {
                    label { span { "Attribute" } input #attribute list="attributes" autocomplete="off"; }
                    label {
                        span { "Operator" } select #operator { @for operator in operators { option { (operator) } } }
                    }
                    label {
                        span { "Type" }
                        select #type {
                            option value="S" { "String" }
                            option value="N" { "Number" }
                            option value="BOOL" { "Boolean" }
                        }
                    }
                    label { span { "Value" } input #value autocomplete="off"; }
                    label #upper-field hidden { span { "and" } input #upper autocomplete="off"; }
                    button #add type="button" { "Add" }
                }
                datalist #attributes { @for (name, kind) in columns { option value=(name) "data-type"=(kind) {} } }
            }
        }
    }
}

/// Returns the name and the type of each column.
fn columns(table: &TableSchema, found: &ItemPage) -> Vec<(String, &'static str)> {
    let keys: Vec<_> = std::iter::once(&table.partition_key).chain(&table.sort_key).collect();
    let mut others: BTreeMap<&String, (usize, &str)> = BTreeMap::new();
    for (name, value) in found.items.iter().flat_map(|(item, _)| item.iter()) {
        others.entry(name).or_insert((0, value.type_name())).0 += 1;
    }
    let mut others: Vec<_> = others.into_iter().filter(|(name, _)| keys.iter().all(|key| key.name != **name)).collect();
    others.sort_by_key(|(_, (count, _))| std::cmp::Reverse(*count));
    let others = others.into_iter().take(COLUMNS_MAX).map(|(name, (_, kind))| (name.clone(), kind));
    // A `SELECT` may leave the keys out.
    let is_shown = |name| found.items.first().is_none_or(|(item, _)| item.get(name).is_some());
    keys.iter()
        .filter(|key| is_shown(&key.name))
        .map(|key| (key.name.clone(), key.kind.type_name()))
        .chain(others)
        .collect()
}

fn grid(table: &TableSchema, columns: &[(String, &str)], found: &ItemPage, arguments: &QueryArguments) -> Markup {
    if found.items.is_empty() {
        let why = match (&found.next, &arguments.condition) {
            (Some(_), _) => "no item has matched so far: the next page reads on",
            _ if found.access.is_none() => "no item was found. In a statement, a string stands in single quotes.",
            (None, Some(condition)) if condition.contains(['"', '\'']) => "no item matches the condition",
            (None, Some(_)) => "no item matches the condition. A word without quotes is the name of an attribute.",
            (None, None) => "there are no items here",
        };
        return empty(why, &html! {});
    }
    html! {
        div.scroll tabindex="0" { table.items {
            thead { tr { @for (name, _) in columns { th { bdi { (shortened(name, CELL_CHARS_MAX)) } } } } }
            tbody { @for (item, siblings) in &found.items { tr {
                @for (column, (name, _)) in columns.iter().enumerate() { td {
                    @if column == 0 {
                        a href=[table.key_of(item).ok().map(|key| item_address("item", table, &key))] {
                            (cell(item.get(name)))
                        }
                        @if *siblings > 1 { " " span.badge.warning { (siblings) " siblings" } }
                        @let unseen = item.len() - columns.iter().filter(|(name, _)| item.get(name).is_some()).count();
                        @if unseen > 0 { " " span.badge { (unseen) " more" } }
                    } @else { (cell(item.get(name))) }
                } }
            } } }
        } }
    }
}

/// Strings are shown bare and other values as JSON, so the tooltip names the type.
fn cell(value: Option<&AttributeValue>) -> Markup {
    let Some(value) = value else { return html! {} };
    let (text, is_json) = match value {
        AttributeValue::S(text) if !text.trim().is_empty() => (shortened(text, CELL_CHARS_MAX), false),
        other => (shortened(&value_to_json(other).to_string(), CELL_CHARS_MAX), true),
    };
    html! { bdi.json[is_json] title=(value.type_name()) { (text) } }
}

/// A scan has no reverse order, so the script remembers the address of each previous page.
fn pager(visit: &Visit, found: &ItemPage, arguments: &QueryArguments) -> Markup {
    let page = |after: &str| {
        let kept = ["where", "index", "descending"].map(|name| (name, visit.query.text(name)));
        address("items", &[&[("table", arguments.table.as_str())], kept.as_slice(), &[("after", after)]].concat())
    };
    html! {
        div.pager {
            p.note {
                @match &found.access {
                    Some(Access::Key(_)) => "By the table's key",
                    Some(Access::Index(index, _)) => { "By the index " code { (index) } },
                    Some(Access::Scan) => "By a scan",
                    None => "By a statement",
                }
                ": read " (grouped(found.read as u64)) ", returned " (found.items.len())
            }
            div.tools {
                @if visit.query.get("after").is_some() {
                    a.button href=(page("")) { "First" }
                    a.button #previous rel="prev" href=(page("")) { "Previous" }
                } @else {
                    button disabled { "First" } button disabled { "Previous" }
                }
                @match &found.next {
                    Some(next) => a.button #next rel="next" href=(page(next)) { "Next" },
                    None => button disabled { "Next" },
                }
            }
        }
    }
}

fn command_line(arguments: &QueryArguments) -> CommandLine {
    let positional: Vec<&str> = [arguments.table.as_str()].into_iter().chain(arguments.condition.as_deref()).collect();
    let options =
        [("--index", arguments.index.as_deref().unwrap_or_default()), ("--limit", &arguments.limit.to_string())];
    CommandLine::new(if arguments.descending { "query --descending" } else { "query" }, &positional, &options)
}
