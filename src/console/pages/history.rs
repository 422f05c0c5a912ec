//! The requests, errors and events of up to a day. The overview shows a part of this.

use maud::{Html, html};
use slipring_admin::blocks::Block;
use slipring_admin::commands::history::collect;
use slipring_admin::view::history::{ClusterHistory, EventRow, RequestsView};
use slipring_admin::view::units::duration;
use slipring_dynamo::history::intervals::Period;

use super::slow;
use crate::console::command_line::CommandLine;
use crate::console::fields::address;
use crate::console::html::blocks::{Rows, blocks};
use crate::console::html::chart::{Charts, Line, Measure};
use crate::console::html::layout::Page;
use crate::console::html::panel::Panel;
use crate::console::html::parts::{sentence, time_of_day};
use crate::console::visit::{Problem, Visit};

pub(crate) async fn show(visit: &Visit) -> Result<Page, Problem> {
    let period = Period::named(visit.query.text("last")).unwrap_or(Period::Hour);
    let table = visit.query.get("table");
    let session = visit.session();
    let (history, slow) = tokio::join!(collect(&session, period, table), slow::panel(visit, ""));
    let history = history?;
    let (requests, all_events) = (history.requests(), history.events().0);
    let last = [("--last", period.name())];
    let line = CommandLine::new("history", table.as_slice(), &last);
    let content = html! {
        @if table.is_some() { p.back { a href=(address_of(period, "")) { "← All tables" } } }
        div.tabs { @for other in Period::ALL {
            a href=(address_of(other, visit.table())) aria-current=[(other == period).then_some("true")] {
                "Last " (other.in_words())
            }
        } }
        div.large-charts { (charts(visit, &history, &requests, &all_events)) }
        @if table.is_none() { (slow) }
        (Panel::of("Events", CommandLine::new("events", &[], &last)).around(&events(visit, &all_events)))
        (Panel::of("Errors", line.clone()).around(&by_table(requests.by_error(usize::MAX), period)))
        (Panel::of("By table and operation", line.clone()).around(&by_table(requests.by_operation(), period)))
        (Panel::of("By node", line).around(&blocks(&[requests.by_node()], Rows::of_nodes())))
    };
    let page = Page::live("History", content).every(if period == Period::FiveMinutes { 2 } else { 10 });
    Ok(match table {
        Some(table) => page.titled(format!("History of {table}")),
        None => page,
    })
}

fn address_of(period: Period, table: &str) -> String {
    address("history", &[("table", table), ("last", period.name())])
}

/// Shows a grid whose rows link to the history of their table.
pub(super) fn by_table(grid: Block, period: Period) -> Html {
    blocks(&[grid], Rows { link: Some(&|table| address_of(period, table)), actions: None })
}

pub(super) fn charts(visit: &Visit, history: &ClusterHistory, requests: &RequestsView, events: &[EventRow]) -> Html {
    let rates: [(&str, Measure); 2] = [("reads", |it| Some(it.reads_per_s)), ("writes", |it| Some(it.writes_per_s))];
    let errors: [(&str, Measure); 2] =
        [("rejected", |it| Some(it.rejected_per_s)), ("failed", |it| Some(it.failed_per_s))];
    let latency: [(&str, Measure); 2] = match visit.query.get("table") {
        None => [("p50", |it| it.p50_ms), ("p99", |it| it.p99_ms)],
        Some(_) => [("mean", |it| it.mean_ms), ("slowest", |it| it.slowest_ms)],
    };
    let (points, by_node) = (&requests.points[..], history.points_by_node());
    let charts = Charts { points, events, period: history.period, now_ms: visit.state.now_ms() };
    let (tail, measure_of_tail) = latency[1];
    html! {
        div.charts #charts {
            (charts.chart("Requests per second", &Line::pair(points, rates)))
            (charts.chart("Latency in ms", &Line::pair(points, latency)))
            (charts.chart_with_totals("Errors per second", &Line::pair(points, errors), requests.rejected_and_failed()))
            @if by_node.len() > 1 {
                @let all = Line::of_nodes(&by_node, |it| Some(it.reads_per_s + it.writes_per_s));
                (charts.chart("Requests per second by node", &all))
                (charts.chart(&format!("Latency by node ({tail}) in ms"), &Line::of_nodes(&by_node, measure_of_tail)))
            }
            @for gap in history.gaps() { p.note { (sentence(&gap)) "." } }
        }
    }
}

/// Lists events, the latest first.
pub(super) fn events(visit: &Visit, events: &[EventRow]) -> Html {
    if events.is_empty() {
        return html! { p { "Nothing has happened in this time." } };
    }
    let age = |event: &EventRow| duration(visit.state.now_ms().saturating_sub(event.at_ms) / 1000);
    html! {
        ul.events tabindex="0" { @for event in events.iter().rev() { li {
            time datetime=(event.time) title=(event.time) { (time_of_day(event.at_ms)) " UTC" }
            span.badge { (event.kind) }
            p title={ "Reported by " (event.reported_by.join(", ")) } { (sentence(&event.event)) }
            span.note { (age(event)) " ago" }
        } } }
    }
}
