//! One member: its state, its warnings, its requests and its settings.

use futures_util::future::join_all;
use maud::{Html, html};
use slipring_admin::answer::View as _;
use slipring_admin::blocks::{Block, Grid};
use slipring_admin::commands::history::collect;
use slipring_admin::commands::settings::of_members;
use slipring_admin::connection::session::Session;
use slipring_admin::view::status::StatusView;
use slipring_admin::view::units::{bytes, duration};
use slipring_dynamo::history::intervals::Period;
use slipring_messages::admin::{DescribeNodes, DescribeStatus, NodeRow};
use slipring_messages::health::DescribeHealth;

use super::{history, slow};
use crate::console::html::blocks::{Rows, blocks};
use crate::console::html::layout::Page;
use crate::console::html::panel::Panel;
use crate::console::html::parts::sentence;
use crate::console::visit::{Problem, Visit};

pub(crate) async fn show(visit: &Visit) -> Result<Page, Problem> {
    let (session, name) = (visit.session(), visit.query.text("name"));
    let members = session.link.ask(&DescribeNodes).await?;
    let member = members.iter().find(|member| member.name.as_str() == name);
    let member = member.ok_or_else(|| Problem::Refused(format!("`{name}` is not a member of the cluster")))?;
    let (status, recent, slow, settings) = tokio::join!(
        status_of(&session, member),
        collect(&session, Period::FiveMinutes, None),
        slow::panel(visit, name),
        of_members(&session, false),
    );
    let (recent, settings) = (recent?.of_node(name), settings?.of_node(name));
    let content = html! {
        p.back { a href="nodes" { "← All nodes" } }
        (Panel::new("State").around(&state(member, status.as_ref())))
        (history::charts(visit, &recent, &recent.requests(), &recent.events().0))
        (slow)
        @if status.is_some() {
            (Panel::of("Configuration", "settings").around(&blocks(&settings.blocks(), Rows::default())))
        }
    };
    Ok(Page::live("Nodes", content).titled(format!("Node {name}")))
}

/// Returns what a member says about itself, if it answers.
async fn status_of(session: &Session, member: &NodeRow) -> Option<StatusView> {
    let status = session.ask_member(member, &DescribeStatus).await?;
    let health = session.ask_member(member, &DescribeHealth).await?;
    Some(StatusView { memory: Some(health.memory), ..StatusView::new(status, health.warnings) })
}

fn state(member: &NodeRow, status: Option<&StatusView>) -> Html {
    let mut facts = vec![
        ("state", member.state.clone()),
        ("address", member.address.clone()),
        ("zone", member.zone.clone().unwrap_or_else(|| "none".to_owned())),
        ("partitions", format!("{}, with the weight {}", member.partitions, member.weight)),
    ];
    facts.extend(status.into_iter().flat_map(StatusView::facts));
    html! {
        @if status.is_none() { p.alarming { "This node does not answer." } }
        (blocks(&[Block::fields(0, facts)], Rows::default()))
        @if let Some(status) = status.filter(|status| !status.warnings.is_empty()) {
            ul.findings { @for warning in &status.warnings {
                li { span.badge.warning { "Problem" } p { (sentence(warning)) } }
            } }
        }
    }
}

/// Lists the version, the uptime, the memory and the disk of each member.
pub(super) async fn machines(session: &Session) -> Html {
    let members = session.link.ask(&DescribeNodes).await.unwrap_or_default();
    let statuses = join_all(members.iter().map(|member| status_of(session, member))).await;
    let header = ["NODE", "VERSION", "UPTIME", "MEMORY", "BUDGET", "DISK USED", "DISK FREE"];
    let mut grid = Grid::new(&header).numbers(&[2, 3, 4, 5, 6]);
    for (member, status) in members.iter().zip(statuses) {
        let Some(status) = status else {
            grid.row([member.name.to_string(), "no answer".to_owned()]);
            continue;
        };
        let memory = status.memory.map_or([None; 2], |memory| [memory.resident_bytes, Some(memory.budget_bytes)]);
        let sizes = memory.into_iter().chain([Some(status.disk_used_bytes), Some(status.disk_free_bytes)]);
        let sizes = sizes.map(|size| size.map_or_else(|| "-".to_owned(), bytes));
        grid.row([status.node, status.version, duration(status.uptime_s)].into_iter().chain(sizes));
    }
    Panel::new("Machines").around(&blocks(&[grid.into()], Rows::of_nodes()))
}
