//! The cluster's health, its problems with their remedies, advice, and the charts.

use std::time::Duration;

use maud::{Html, html};
use slipring_admin::answer::View as _;
use slipring_admin::blocks::Block;
use slipring_admin::commands::history::collect;
use slipring_admin::commands::status;
use slipring_admin::view::cluster::NodesView;
use slipring_admin::view::status::StatusView;
use slipring_admin::view::top::TopNodesView;
use slipring_dynamo::history::intervals::Period;
use slipring_messages::admin::DescribeNodes;
use slipring_messages::backup::ListBackups;
use slipring_messages::health::WarningCode;
use slipring_messages::load::DescribeLoad;

use super::first_steps::FirstSteps;
use super::history;
use crate::console::advice::{Backups, Figures, Remedy, advice, remedies};
use crate::console::html::blocks::{Rows, blocks};
use crate::console::html::forms::{button, order};
use crate::console::html::layout::Page;
use crate::console::html::panel::Panel;
use crate::console::html::parts::{command, sentence};
use crate::console::visit::{Problem, Visit};

/// The page History has the further events and errors.
const ROWS_MAX: usize = 5;

/// Listing the backups may take requests to a bucket.
const BACKUPS_AGE_MAX: Duration = Duration::from_secs(60);

pub(crate) async fn show(visit: &Visit) -> Result<Page, Problem> {
    let session = visit.session();
    let (status, load, members, recent, backups, first_steps) = tokio::join!(
        status::view(&session),
        session.link.ask(&DescribeLoad { keys: 1, partitions: 0 }),
        session.link.ask(&DescribeNodes),
        collect(&session, Period::FiveMinutes, None),
        backups(visit),
        FirstSteps::of(visit),
    );
    let (status, load, recent) = (status?, load?, recent?);
    let (requests, events) = (recent.requests(), recent.events().0);
    let nodes = NodesView::from(members?).loaded(&load).diagnosed(&status.sick);
    let advice = advice(&Figures {
        status: &status,
        requests: &requests,
        is_balanced: TopNodesView::from(load.clone()).is_balanced(),
        keys: load.into(),
        backups,
        busy_percent: visit.state.parts.config.console.busy_percent,
    });
    let stopped = first_steps.as_ref().map(FirstSteps::stopped_nodes).unwrap_or_default();
    let earlier = html! { a.button href="history?last=24h" { "Last 24 hours" } };
    let content = html! {
        @if let Some(steps) = &first_steps { (steps.panel(visit, &nodes)) }
        (health(visit, &status, &stopped, &advice))
        (history::charts(visit, &recent, &requests, &events))
        @if requests.has_errors() {
            (Panel::of("Recent errors", "history --last 5m")
                .around(&history::by_table(requests.by_error(ROWS_MAX), recent.period)))
        }
        (Panel::of("Recent events", "events --last 5m").tools(true, earlier)
            .around(&history::events(visit, &events[events.len().saturating_sub(ROWS_MAX)..])))
        (Panel::of("Members", "nodes").around(&blocks(&nodes.blocks(), Rows::of_nodes())))
        (Panel::of("This node", "status").around(&blocks(&[Block::fields(0, status.facts())], Rows::default())))
    };
    Ok(Page::live("Overview", content))
}

fn health(visit: &Visit, status: &StatusView, stopped: &[&str], advice: &[(String, Remedy)]) -> Html {
    let health = status.health();
    let tone = match (health.is_alarming, status.warnings.is_empty()) {
        (true, _) => "bad",
        (false, false) => "warning",
        (false, true) => "good",
    };
    let remedy = |remedy: &Remedy| match remedy {
        Remedy::Open { label, address } => html! { a.button href=(address) { (label) } },
        Remedy::Run { label, command } => html! { @if visit.manages_cluster() { (button(label, command, &[])) } },
    };
    html! {
        section.panel.health.(tone) #health {
            header { h2 { (sentence(&health.text)) } (command(&"status".into())) }
            @if let Some(survives) = &status.survives {
                p.note #survives { "The cluster survives " (survives.summary) "." }
            }
            ul.findings {
                @for warning in &status.problems { li {
                    @if warning.code == WarningCode::PartitionsMoving {
                        span.badge { "Move" }
                    } @else {
                        span.badge.warning { "Problem" }
                    }
                    p { (sentence(&warning.message)) }
                    div.tools {
                        @if warning.code == WarningCode::NodesUnreachable {
                            @for node in stopped { (order(&format!("Start {node}"), "start", node)) }
                        }
                        @for one in remedies(warning.code) { (remedy(&one)) }
                    }
                } }
                @for (text, one) in advice {
                    li { span.badge { "Advice" } p { (sentence(text)) } div.tools { (remedy(one)) } }
                }
            }
        }
    }
}

async fn backups(visit: &Visit) -> Backups {
    // A node that keeps nothing needs no advice to take backups.
    if visit.state.parts.config.has_backups_in_memory() {
        return Backups::Unknown;
    }
    if visit.state.parts.config.backup.directory.is_none() {
        // Another member may take them.
        let is_scheduled = visit.state.survey.latest().is_some_and(|survey| !survey.schedules.is_empty());
        return if is_scheduled { Backups::Unknown } else { Backups::NoLocation };
    }
    let session = visit.state.session();
    let listed =
        visit.state.backups.get(BACKUPS_AGE_MAX, async move { session.link.ask(&ListBackups).await.ok() }).await;
    let Some(listed) = listed else { return Backups::Unknown };
    let latest_ms = listed.iter().filter(|backup| backup.problems.is_empty()).map(|backup| backup.taken_at_ms).max();
    latest_ms
        .map_or(Backups::None, |at_ms| Backups::Latest { age_s: visit.state.now_ms().saturating_sub(at_ms) / 1000 })
}
