//! The settings that the cluster keeps in its metadata, and those of each member.

use maud::html;
use slipring_admin::answer::View as _;
use slipring_admin::blocks::Cell;
use slipring_admin::commands::settings::of_members;
use slipring_admin::view::settings::SettingsView;
use slipring_messages::settings::DescribeSettings;

use crate::console::html::blocks::{Rows, blocks};
use crate::console::html::forms::{Dialog, button, field, opener, subject};
use crate::console::html::layout::Page;
use crate::console::html::panel::Panel;
use crate::console::html::parts::sentence;
use crate::console::visit::{Problem, Visit};

pub(crate) async fn show(visit: &Visit) -> Result<Page, Problem> {
    let (session, is_admin, all) = (visit.session(), visit.manages_cluster(), visit.query.get("all").is_some());
    let (of_cluster, members) = tokio::try_join!(session.link.ask(&DescribeSettings), of_members(&session, all))?;
    let actions = |name: &str, _: &[Cell]| {
        html! { (opener("Change", "setting", name)) (button("Reset", "settings reset", &[name])) }
    };
    let rows = Rows { link: None, actions: is_admin.then_some(&actions) };
    let hint = "`true`, `false` or a whole number. A size may end in KiB, MiB or GiB.";
    let (label, address) =
        if all { ("Hide the defaults", "settings") } else { ("Show the defaults", "settings?all=1") };
    let content = html! {
        div.wrapping {
            (Panel::of("Settings of the cluster", "settings")
                .around(&blocks(&SettingsView::new(of_cluster, None).blocks(), rows)))
        }
        (Panel::of("Configuration of the members", if all { "settings --all" } else { "settings" })
            .tools(true, html! { a.button href=(address) { (label) } })
            .around(&html! {
                (blocks(&members.blocks(), Rows::default()))
                @if let Some(silence) = members.silence() { p.note { (sentence(&silence)) } }
            }))
        @if is_admin {
            (Dialog::new("setting", "Change a setting", "settings set").around("Set", &html! {
                (subject("Setting")) (field("Value", "argument").required().hint(hint))
                p.note { "The change holds for all members at once." }
            }))
        }
    };
    Ok(Page::live("Settings", content))
}
