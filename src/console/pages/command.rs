//! Runs any command of `slipring-admin`, for the options that no form has.

use maud::html;

use crate::console::html::forms::field;
use crate::console::html::layout::Page;
use crate::console::html::panel::Panel;

pub(crate) fn show() -> Page {
    let hint = "`help` lists the commands, and `help COMMAND` explains one. Add `--json` for JSON. \
                A PartiQL statement needs no command.";
    let form = html! {
        form.own.inline action="run" method="post" {
            div.row.code {
                (field("Command", "line").required().placeholder("status").hint(hint)) button.primary { "Run" }
            }
            div.result role="status" {}
        }
    };
    Page::still("Command", Panel::new("slipring-admin").around(&form))
}
