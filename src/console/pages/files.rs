//! The dialogs that import a file into a table and export the table.

use maud::{Markup, html};

use crate::console::fields::address;
use crate::console::html::forms::{Dialog, field, flag, hidden, select};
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
            small {
                "JSON Lines, a JSON array, DynamoDB JSON or CSV, also with gzip. Items with the same keys are replaced."
            }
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
    Dialog::new("import", "Import a file", "import").posting_to(&action).around("Import", &fields)
}

pub(super) fn export_dialog(table: &TableSchema) -> Markup {
    let (name, action) = (&table.name, address("export", &[("table", table.name.as_str())]));
    let formats = [("jsonl", "JSON Lines"), ("jsonl.gz", "JSON Lines with gzip"), ("csv", "CSV"), ("tsv", "TSV")];
    let fields = html! {
        (hidden("argument", name.as_str()))
        fieldset {
            legend { "Format" }
            @for (at, (ending, label)) in formats.iter().enumerate() {
                label.flag {
                    input type="radio" name="argument" value={ (name) "." (ending) } checked[at == 0]; span { (label) }
                }
            }
        }
        (flag("Write lines of DynamoDB JSON instead", "--form=dynamodb"))
    };
    Dialog::new("export", "Export the whole table", "export").posting_to(&action).around("Download", &fields)
}
