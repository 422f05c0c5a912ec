//! The settings that the cluster keeps in its metadata.

use maud::html;
use slipring_admin::blocks::Cell;

use crate::console::html::blocks::Rows;
use crate::console::html::forms::{Dialog, button, field, opener, subject};
use crate::console::html::layout::Page;
use crate::console::html::panel::Panel;
use crate::console::visit::{Problem, Visit};

pub(crate) async fn show(visit: &Visit) -> Result<Page, Problem> {
    let is_admin = visit.manages_cluster();
    let actions = |name: &str, _: &[Cell]| {
        html! { (opener("Change", "setting", name)) (button("Reset", "settings reset", &[name])) }
    };
    let rows = Rows { link: None, actions: is_admin.then_some(&actions) };
    let value = field("Value", "argument").required().hint("A whole number. A size may end in KiB, MiB or GiB.");
    let content = html! {
        (Panel::of("Settings of the cluster", "settings").run_with(visit, rows).await)
        @if is_admin {
            (Dialog::new("setting", "Change a setting", "settings set").around("Set", &html! {
                (subject("Setting")) (value) p.note { "The change holds for all members at once." }
            }))
        }
    };
    Ok(Page::live("Settings", content))
}
