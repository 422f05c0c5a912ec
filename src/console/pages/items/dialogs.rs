//! The dialogs that import, export, update and delete many items.

use maud::{Html, html};
use slipring_access::Action;
use slipring_admin::command::QueryArguments;
use slipring_item::TableSchema;

use crate::console::command_line::CommandLine;
use crate::console::controls;
use crate::console::fields::address;
use crate::console::html::forms::{Dialog, field, flag, hidden, select, subject};
use crate::console::items::query::ItemQuery;
use crate::console::items::stored::bound;
use crate::console::transfers::UPLOAD_BYTES_MAX;
use crate::console::visit::Visit;

pub(super) fn all(visit: &Visit, table: &TableSchema) -> Html {
    let may = |action| visit.may(action, table.name.as_str());
    html! {
        (export(table, Dialog::new("export", "Export the whole table", "export"), &[], &html! {}))
        @if may(Action::PUT_ITEM) { (import(table)) (delete_selected(table)) }
        @if may(Action::UPDATE_TABLE) { (truncate(table)) }
    }
}

pub(super) fn export_result(query: &ItemQuery<'_>, arguments: &QueryArguments) -> Html {
    let [condition, index] = [&arguments.condition, &arguments.index].map(|text| text.as_deref().unwrap_or_default());
    let dialog = Dialog::new("export-result", "Export the items of all pages", "export");
    let order = html! {
        @if arguments.descending { (hidden("command", "--descending")) }
        @if query.fields.get("by").is_some() {
            p { "The file has the order of the query, because a click on a column sorts only this page." }
        }
    };
    export(query.table, dialog, &[("--where", condition), ("--index", index)], &order)
}

pub(super) fn delete_result(table: &TableSchema, query: &QueryArguments) -> Html {
    let dialog = Dialog::new("delete-result", "Delete the items of all pages", "delete");
    change_result(table, query, dialog, "Delete these items", &html! {})
}

pub(super) fn update_result(table: &TableSchema, query: &QueryArguments) -> Html {
    let dialog = Dialog::new("update-result", "Update the items of all pages", "update");
    let changes = field("Changes", "argument").required().placeholder(r#"set plan = "pro" remove trial"#);
    change_result(table, query, dialog, "Update these items", &html! { (changes) })
}

fn change_result(table: &TableSchema, query: &QueryArguments, dialog: Dialog<'_>, submit: &str, fields: &Html) -> Html {
    let fields = html! {
        (hidden("argument", table.name.as_str()))
        (hidden("--where", query.condition.as_deref().unwrap_or_default()))
        (hidden("--index", query.index.as_deref().unwrap_or_default()))
        (fields)
        p { "This cannot be undone. An item that another client changes meanwhile stays as it is." }
        (field("Items a second, at most", "--rate").number().placeholder("as the cluster has room"))
        (field("Type the table's name to confirm", "--confirm").required())
    };
    dialog.on(table).dangerous().with_dry_run().around(submit, &fields)
}

fn delete_selected(table: &TableSchema) -> Html {
    html! {
        dialog #delete-items-dialog aria-label="Delete the selected items" {
            form action=(address("delete-items", &[("table", table.name.as_str())])) method="post" {
                h2 { "Delete " span #selected-count {} " of " (table.name) }
                p { "This cannot be undone. An item that another client has changed since it was listed stays." }
                (hidden("binding", &bound(table)))
                input.subject type="hidden" name="selected";
                div.result role="alert" {}
                div.tools { button.primary.danger { "Delete" } button.cancel type="button" { "Cancel" } }
            }
        }
    }
}

fn truncate(table: &TableSchema) -> Html {
    Dialog::new("empty", "Empty the table", "truncate").on(table).dangerous().around(
        "Delete all items",
        &html! {
            (subject("Table"))
            p { "This deletes all of its items, whatever the query is, and cannot be undone. Its definition stays." }
            (field("Type its name to confirm", "--confirm").required())
        },
    )
}

fn import(table: &TableSchema) -> Html {
    let action = address("import", &[("table", table.name.as_str())]);
    let marks = [("", "Automatic"), (".", "Point: 1,234.5"), (",", "Comma: 1.234,5")];
    let fields = html! {
        (hidden("argument", table.name.as_str()))
        label {
            span { "File" }
            input type="file" name="argument" required "data-bytes-max"=(UPLOAD_BYTES_MAX);
            small { "JSON Lines, a JSON array, DynamoDB JSON or CSV, also with gzip." }
        }
        p {
            "The import adds the items that the table lacks. "
            strong { "Every cell of a CSV file becomes a string" }
            ", unless it is a key or you give its column a type below."
        }
        (field(controls::KEY, "--key").placeholder(&table.partition_key.name))
        (flag(controls::REPLACE, "--replace"))
        (flag(controls::SKIP_NULLS, "--skip-nulls"))
        details {
            summary { "Encoding and CSV" }
            (field(controls::ENCODING, "--encoding").placeholder("UTF-8").hint("For example `windows-1252`."))
            (field(controls::TYPES, "--type...").placeholder("price:N address:JSON")
                .hint("The types are N, S, B, BOOL and JSON. You can paste what an export to CSV has printed."))
            (select(controls::DECIMAL_MARK, "--decimal-mark", &marks, ""))
            (flag(controls::BARE_CELLS, "--bare-cells"))
        }
    };
    let title = format!("Import a file into {}", table.name);
    Dialog::new("import", &title, "import").on(table).posting_to(&action).around("Import", &fields)
}

fn export(table: &TableSchema, dialog: Dialog<'_>, options: &[(&str, &str)], order: &Html) -> Html {
    let (name, action) = (table.name.as_str(), address("export", &[("table", table.name.as_str())]));
    let formats = [
        ("JSON Lines", "jsonl", "export"),
        ("JSON Lines with gzip", "jsonl.gz", "export"),
        ("Lines of DynamoDB JSON", "jsonl", "export --form dynamodb"),
        ("CSV", "csv", "export"),
        ("CSV for Excel", "csv", "export --bom"),
        ("CSV without apostrophes, only for programs", "csv", "export --bare-cells"),
        ("TSV", "tsv", "export"),
    ];
    let fields = html! {
        fieldset {
            legend { "Format" }
            @for (at, (label, ending, command)) in formats.iter().enumerate() {
                @let line = CommandLine::new(command, &[name, &format!("{name}.{ending}")], options);
                label.flag { input type="radio" name="line" value=(line) checked[at == 0]; span { (label) } }
            }
        }
        p.note { "CSV and TSV do not keep the types of values. Choose JSON for a file that you will import again." }
        p.note { "A text such as =1+1 gets a leading apostrophe there, so that a spreadsheet does not run it." }
        (order)
        details {
            summary { "Items with a time to live" }
            (field(controls::TTL_ATTRIBUTE, "--ttl-attribute").placeholder("none")
                .hint("It gets the time at which its item expires, in seconds since 1970."))
            (flag(controls::WITHOUT_TTL, "--without-ttl"))
        }
    };
    dialog.posting_to(&action).around("Download", &fields)
}
