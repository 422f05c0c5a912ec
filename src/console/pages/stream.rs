//! The stream of a table: its state on the table's page, and a live view of its newest records.

use maud::{Markup, html};

use crate::admin::commands::streams;
use crate::console::command_line::CommandLine;
use crate::console::fields::address;
use crate::console::html::forms::{Dialog, field, opener, select, subject};
use crate::console::html::layout::Page;
use crate::console::html::panel::Panel;
use crate::console::html::parts::sentence;
use crate::console::visit::{Problem, Visit};
use crate::item::{Mode, TableSchema};

pub(crate) async fn show(visit: &Visit) -> Result<Page, Problem> {
    let name = visit.table();
    let (streams, records) = tokio::join!(
        Panel::of("Streams", CommandLine::new("streams", &[name], &[])).run(visit),
        Panel::of("Newest records", CommandLine::new("stream", &[name], &[])).run(visit),
    );
    let content = html! {
        p.back { a href=(address("table", &[("table", name)])) { "← Table " (name) } }
        (streams) (records)
    };
    Ok(Page::live("Tables", content).titled(format!("Stream of {name}")))
}

/// Returns the panel for the table's own page, with its dialogs.
pub(super) async fn panel(visit: &Visit, table: &TableSchema, is_admin: bool) -> Markup {
    let name = table.name.as_str();
    if table.mode() != Mode::Leader {
        return Panel::new("Stream").around(&html! { p { (sentence("only a leader table can have a stream")) } });
    }
    let newest = streams::of_table(&visit.session(), table).await.ok().and_then(|mut all| all.pop());
    let tools = html! {
        @if newest.is_some() { a.button href=(address("stream", &[("table", name)])) { "Watch the changes" } }
        @if is_admin {
            @if newest.is_some_and(|stream| stream.is_open) {
                (opener("Turn the stream off", "stream-off", name))
            } @else {
                (opener("Turn on a stream", "stream-on", name))
            }
        }
    };
    let panel = Panel::of("Stream", CommandLine::new("streams", &[name], &[])).tools(true, tools).run(visit).await;
    html! { (panel) @if is_admin { (dialogs(table)) } }
}

fn dialogs(table: &TableSchema) -> Markup {
    let views = [
        ("new-and-old-images", "The item before and after the change"),
        ("new-image", "The item after the change"),
        ("old-image", "The item before the change"),
        ("keys-only", "Only the key"),
    ];
    let off = Dialog::new("stream-off", "Turn the stream off", "alter --no-stream");
    html! {
        (Dialog::new("stream-on", "Turn on a stream", "alter").on(table).around("Turn on", &html! {
            (subject("Table"))
            (select("Each record holds", "--stream", &views, "new-and-old-images"))
            (field("Shards", "--shards").number().placeholder("1").hint("Many consumers read only the first shard."))
        }))
        (off.on(table).dangerous().around("Turn off", &html! {
            (subject("Table"))
            p { "Later changes make no records. The stream stays readable for a while, and cannot be resumed." }
        }))
    }
}
