//! The cluster's health, its problems with their remedies, advice, and the charts.

use std::time::Duration;

use maud::{Markup, html};
use tokio::time::Instant;

use crate::admin::answer::View as _;
use crate::admin::blocks::Block;
use crate::admin::commands::status;
use crate::admin::view::cluster::NodesView;
use crate::admin::view::status::StatusView;
use crate::config::Role;
use crate::console::advice::{Backups, Remedy, advice, remedies};
use crate::console::html::blocks::{Rows, blocks};
use crate::console::html::chart::{Series, chart};
use crate::console::html::forms::{button, order};
use crate::console::html::layout::Page;
use crate::console::html::panel::Panel;
use crate::console::html::parts::{command, sentence};
use crate::console::playground::Order;
use crate::console::survey::Survey;
use crate::console::traffic::Point;
use crate::console::visit::{Problem, Visit};
use crate::messages::admin::DescribeNodes;
use crate::messages::backup::ListBackups;
use crate::messages::health::WarningCode;
use crate::messages::load::DescribeLoad;

/// A little less than the time between two refreshes.
const SURVEY_AGE_MAX: Duration = Duration::from_millis(1500);

/// Listing the backups may take requests to a bucket.
const BACKUPS_AGE_MAX: Duration = Duration::from_secs(60);

pub(crate) async fn show(visit: &Visit) -> Result<Page, Problem> {
    let session = visit.session();
    let (status, load, members, survey, backups, stopped) = tokio::join!(
        status::view(&session),
        session.link.ask(&DescribeLoad { keys: 1, partitions: 0 }),
        session.link.ask(&DescribeNodes),
        visit.survey(SURVEY_AGE_MAX),
        backups(visit),
        stopped_nodes(visit),
    );
    let (status, load) = (status?, load?);
    let nodes = NodesView::from(members?).loaded(&load);
    let advice = advice(&status, &load.clone().into(), &load.into(), backups);
    let content = html! {
        (health(visit, &status, &stopped, &advice))
        (charts(survey.as_deref()))
        (Panel::of("Members", "nodes").around(&blocks(&nodes.blocks(), Rows::default())))
        (Panel::of("This node", "status").around(&blocks(&[Block::fields(0, status.facts())], Rows::default())))
    };
    Ok(Page::live("Overview", content))
}

fn health(visit: &Visit, status: &StatusView, stopped: &[String], advice: &[(String, Remedy)]) -> Markup {
    let health = status.health();
    let tone = match (health.is_alarming, status.warnings.is_empty()) {
        (true, _) => "bad",
        (false, false) => "warning",
        (false, true) => "good",
    };
    let remedy = |remedy: &Remedy| match remedy {
        Remedy::Open { label, address } => html! { a.button href=(address) { (label) } },
        Remedy::Run { label, command } => html! { @if visit.is(Role::Admin) { (button(label, command, &[])) } },
    };
    html! {
        section.panel.health.(tone) #health {
            header { h2 { (sentence(&health.text)) } (command(&"status".into())) }
            ul.findings {
                @for warning in &status.problems { li {
                    span.badge.warning { "Problem" }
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

fn charts(survey: Option<&Survey>) -> Markup {
    let points: Vec<Point> = survey.iter().flat_map(|survey| &survey.traffic.points).copied().collect();
    let requests: [Series; 2] = [("reads", |it| Some(it.reads)), ("writes", |it| Some(it.writes))];
    let latency: [Series; 2] = [("p50", |it| it.p50_ms), ("p99", |it| it.p99_ms)];
    let errors: [Series; 2] = [("rejected", |it| Some(it.rejected)), ("failed", |it| Some(it.failed))];
    let now = Instant::now();
    html! {
        div.charts #charts {
            (chart("Requests per second", requests, &points, now))
            (chart("Latency in ms", latency, &points, now))
            (chart("Errors per second", errors, &points, now))
            @if let Some(survey) = survey.filter(|survey| !survey.silent.is_empty()) {
                p.note { "The charts lack the requests of " (survey.silent.join(", ")) ", which did not answer." }
            }
        }
    }
}

async fn backups(visit: &Visit) -> Backups {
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

/// Returns the playground's nodes that the visitor can start again.
async fn stopped_nodes(visit: &Visit) -> Vec<String> {
    let Some(playground) = visit.state.parts.playground.as_ref().filter(|_| visit.is(Role::Admin)) else {
        return Vec::new();
    };
    let nodes = playground.ask(Order::List).await.unwrap_or_default();
    nodes.into_iter().filter(|node| node.pid.is_none()).map(|node| node.name).collect()
}
