//! The dialogs that import a file into a table and export the table.

use maud::{Markup, html};

use crate::console::command_line::CommandLine;
use crate::console::fields::address;
use crate::console::html::forms::{Dialog, field, hidden, select};
use crate::console::transfers::UPLOAD_BYTES_MAX;
use crate::item::TableSchema;

pub(super) fn import_dialog(table: &TableSchema) -> Markup {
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
            "Items with the same keys are replaced, and lose their time to live. "
            strong { "Every cell of a CSV file becomes a string" }
            ", unless it is a key or you give its column a type below."
        }
        (field("Attribute that becomes the partition key", "--key").placeholder(&table.partition_key.name))
        details {
            summary { "Encoding and CSV" }
            (field("Encoding", "--encoding").placeholder("UTF-8").hint("For example `windows-1252`."))
            @for _ in 0..2 {
                div.row {
                    (field("Column", "--type"))
                    (select("Its type", ":", &["N", "S", "B", "BOOL", "JSON"].map(|it| (it, it)), ""))
                }
            }
            (select("Decimal mark", "--decimal-mark", &marks, ""))
        }
    };
    let title = format!("Import a file into {}", table.name);
    Dialog::new("import", &title, "import").on(table).posting_to(&action).around("Import", &fields)
}

pub(super) fn export_dialog(table: &TableSchema) -> Markup {
    let (name, action) = (table.name.as_str(), address("export", &[("table", table.name.as_str())]));
    let formats = [
        ("JSON Lines", "jsonl", ""),
        ("JSON Lines with gzip", "jsonl.gz", ""),
        ("Lines of DynamoDB JSON", "jsonl", "dynamodb"),
        ("CSV", "csv", ""),
        ("TSV", "tsv", ""),
    ];
    let fields = html! {
        fieldset {
            legend { "Format" }
            @for (at, (label, ending, form)) in formats.iter().enumerate() {
                @let line = CommandLine::new("export", &[name, &format!("{name}.{ending}")], &[("--form", form)]);
                label.flag { input type="radio" name="line" value=(line) checked[at == 0]; span { (label) } }
            }
        }
        p.note { "CSV and TSV do not keep the types of values. Choose JSON for a file that you will import again." }
    };
    Dialog::new("export", "Export the whole table", "export").posting_to(&action).around("Download", &fields)
}
