//! The query form. It begins with the table or index, and asks for the keys that this one has.

use maud::{Html, html};
use slipring_item::{KeyKind, TableSchema};

use super::grid::Columns;
use crate::console::html::forms::{field, hidden, select};
use crate::console::items::query::{ItemQuery, KeyField, PAGE_SIZES, SORT_OPERATORS};

pub(super) fn choosers(tables: &[TableSchema], query: &ItemQuery<'_>, tools: &Html) -> Html {
    let (name, settings) = (query.table.name.as_str(), &query.table.settings);
    let names: Vec<(&str, &str)> = tables.iter().map(|table| (table.name.as_str(), table.name.as_str())).collect();
    let indexes = settings.local_indexes.iter().chain(&settings.global_indexes);
    let indexes: Vec<_> = [("", "The table")].into_iter().chain(indexes.map(|it| (&*it.name, &*it.name))).collect();
    html! {
        div.row {
            form.chooser action="items" { (select("Table", "table", &names, name)) }
            @if indexes.len() > 1 {
                form.chooser action="items" {
                    (hidden("table", name)) (select("Table or index", "index", &indexes, query.fields.text("index")))
                }
            }
            div.tools.last { (tools) }
        }
    }
}

pub(super) fn query(query: &ItemQuery<'_>, columns: &Columns) -> Html {
    let fields = query.fields;
    let example = r#"address.city = "Oslo" and total > 30, or a statement: SELECT * FROM …"#;
    html! {
        form #query action="items" {
            (hidden("table", query.table.name.as_str()))
            @if let Some(index) = fields.get("index") { (hidden("index", index)) }
            @for column in fields.all("column") { (hidden("column", column)) }
            div.row.code { @for key in query.key_fields() { (key_field(query, &key)) } }
            div.row {
                div.wide.code { (field("Condition", "where").value(fields.text("where")).placeholder(example)) }
                (select("Order", "descending", &[("", "Ascending"), ("1", "Descending")], fields.text("descending")))
                (select("Page size", "limit", &PAGE_SIZES.map(|size| (size, size)), &query.limit().to_string()))
                button.primary { "Run" }
                @if fields.get("index").is_none() {
                    button #get formaction="item" title="Open the item with this key" { "Get" }
                }
            }
            (builder(columns))
        }
    }
}

fn key_field(query: &ItemQuery<'_>, KeyField { name, attribute, is_sort }: &KeyField) -> Html {
    let label = format!("{} key: {} ({})", if *is_sort { "Sort" } else { "Partition" }, attribute.name, attribute.kind);
    let input = |label: &str, name: &str| {
        let field = field(label, name).value(query.fields.text(name)).placeholder("any");
        html! { div.wide { (field) } }
    };
    if !is_sort {
        return input(&label, name);
    }
    let fits = |operator: &&str| attribute.kind != KeyKind::N || *operator != "begins with";
    let operators: Vec<_> = SORT_OPERATORS.into_iter().filter(fits).map(|operator| (operator, operator)).collect();
    let operator = format!("{name}-is");
    html! {
        div.row.sort-key {
            (select("Comparison", &operator, &operators, query.fields.text(&operator)))
            (input(&label, name))
            (input("Upper bound", &format!("{name}-upper")))
        }
    }
}

fn builder(columns: &Columns) -> Html {
    let operators = ["=", "!=", "<", "<=", ">", ">=", "between", "begins with", "contains", "exists", "does not exist"];
    html! {
        details #builder {
            summary { "Build the condition" }
            div.row {
                label { span { "Attribute" } input #attribute list="attributes" autocomplete="off"; }
                label {
                    span { "Operator" }
                    select #operator autocomplete="off" { @for operator in operators { option { (operator) } } }
                }
                label {
                    span { "Type" }
                    select #type autocomplete="off" {
                        option value="S" { "String" }
                        option value="N" { "Number" }
                        option value="BOOL" { "Boolean" }
                    }
                }
                label { span { "Value" } input #value autocomplete="off"; }
                label #upper-field hidden { span { "and" } input #upper autocomplete="off"; }
                button #add type="button" { "Add" }
            }
            datalist #attributes { @for (name, kind) in &columns.all { option value=(name) "data-type"=(kind) {} } }
        }
    }
}
