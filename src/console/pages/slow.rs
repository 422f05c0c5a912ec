//! The slow and failed requests: a page that searches them, and a panel with the latest.

use maud::{Html, html};
use slipring_admin::answer::View as _;
use slipring_admin::command::Command;
use slipring_admin::commands::slow::collect;
use slipring_admin::view::slow::SlowView;
use slipring_admin::view::units::grouped;

use crate::console::command_line::CommandLine;
use crate::console::fields::address;
use crate::console::html::blocks::{Rows, blocks};
use crate::console::html::forms::field;
use crate::console::html::layout::Page;
use crate::console::html::panel::Panel;
use crate::console::html::parts::{error, sentence};
use crate::console::visit::{Problem, Visit};

const TITLE: &str = "Slow and failed requests";

const PAGE_ROWS: usize = 25;
const PANEL_ROWS: usize = 10;

/// The page stands still, because new requests would push away the one that is being read.
pub(crate) async fn show(visit: &Visit) -> Result<Page, Problem> {
    let (search, node) = (visit.query.text("search").trim(), visit.query.text("node").trim());
    let skip: usize = visit.query.text("skip").parse().unwrap_or(0);
    let line = line_of(node, search, skip, PAGE_ROWS);
    let listed = list(visit, &line).await;
    let turn = |label: &str, skip: usize| {
        let address = address("slow", &[("search", search), ("node", node), ("skip", &unless_zero(skip))]);
        html! { a.button href=(address) { (label) } }
    };
    let body = html! {
        form.row #search action="slow" {
            (field("Search", "search").value(search).placeholder("a key, table, error or id"))
            (field("Node", "node").value(node).placeholder("any"))
            button.primary { "Search" }
        }
        div.pager {
            p.note { "Each node keeps its latest 200 requests, and takes at most 20 in a second." }
            div.tools {
                @if skip > 0 { (turn("Later", skip.saturating_sub(PAGE_ROWS))) }
                @if listed.as_ref().is_ok_and(|view| view.earlier > 0) { (turn("Earlier", skip + PAGE_ROWS)) }
            }
        }
        (rows(&listed))
    };
    let content = html! {
        p.back { a href="history" { "← History" } }
        (Panel::of("Requests", line).around(&body))
    };
    Ok(Page::still("History", content).titled(TITLE))
}

/// Lists the latest requests that concern a node, or all if `node` is empty.
pub(super) async fn panel(visit: &Visit, node: &str) -> Html {
    let line = line_of(node, "", 0, PANEL_ROWS);
    let listed = list(visit, &line).await;
    let earlier = listed.as_ref().map_or(0, |view| view.earlier);
    let all = html! {
        @if earlier > 0 { span.note { (grouped(earlier as u64)) " more" } }
        a.button href=(address("slow", &[("node", node)])) { "Search all" }
    };
    Panel::of(TITLE, line).tools(true, all).around(&rows(&listed))
}

fn line_of(node: &str, search: &str, skip: usize, limit: usize) -> CommandLine {
    let (skip, limit) = (unless_zero(skip), limit.to_string());
    CommandLine::new(
        "slow --keys",
        &[],
        &[("--node", node), ("--search", search), ("--skip", &skip), ("--limit", &limit)],
    )
}

fn unless_zero(number: usize) -> String {
    if number == 0 { String::new() } else { number.to_string() }
}

async fn list(visit: &Visit, line: &CommandLine) -> Result<SlowView, Problem> {
    let Command::Slow(arguments) = line.command()? else {
        return Err(Problem::Refused(format!("`{line}` lists no requests")));
    };
    Ok(collect(&visit.session(), &arguments).await?)
}

/// Each row leads to the page of the first node that has held its request up.
fn rows(listed: &Result<SlowView, Problem>) -> Html {
    let link = |first: &str| address("node", &[("name", first.trim_end_matches(','))]);
    match listed {
        Ok(view) => html! {
            (blocks(&view.blocks(), Rows { link: Some(&link), actions: None }))
            @if let Some(silence) = view.silence() { p.note { (sentence(&silence)) } }
        },
        Err(problem) => error(problem),
    }
}
