//! The load of each node, the hot keys and partitions, and balancing.

use maud::{Markup, html};

use super::moves;
use crate::admin::answer::View as _;
use crate::admin::view::top::{TopKeysView, TopNodesView, TopPartitionsView};
use crate::config::Role;
use crate::console::html::blocks::{Rows, blocks};
use crate::console::html::forms::button;
use crate::console::html::layout::Page;
use crate::console::html::panel::Panel;
use crate::console::visit::{Problem, Visit};
use crate::dynamo::load::BAND;
use crate::messages::load::DescribeLoad;

/// As many as `top` lists.
const LISTED: u32 = 10;

pub(crate) async fn show(visit: &Visit) -> Result<Page, Problem> {
    let session = visit.session();
    let (load, moves) =
        tokio::join!(session.link.ask(&DescribeLoad { keys: LISTED, partitions: LISTED }), moves::panels(visit));
    let load = load?;
    let (nodes, keys, partitions) =
        (TopNodesView::from(load.clone()), TopKeysView::from(load.clone()), TopPartitionsView::from(load));
    let by_node = html! { (bars(&nodes)) (blocks(&nodes.blocks(), Rows::default())) };
    let content = html! {
        (Panel::of("Load by node", "top nodes")
            .tools(visit.is(Role::Admin), button("Balance", "cluster rebalance", &[])).around(&by_node))
        (moves)
        (Panel::of("Hot keys", "top keys").around(&blocks(&keys.blocks(), Rows::default())))
        (Panel::of("Hot partitions", "top partitions").around(&blocks(&partitions.blocks(), Rows::default())))
    };
    Ok(Page::live("Load", content))
}

/// Draws each node's load as a percentage of the mean, over the band that counts as balanced.
fn bars(nodes: &TopNodesView) -> Markup {
    let loads = nodes.0.iter().filter_map(|row| row.load.as_ref());
    let width = loads.map(|load| load.of_mean_percent).fold(200.0, f64::max);
    html! {
        ul.bars { @for row in &nodes.0 { li {
            strong { (row.node) }
            svg viewBox={ "0 0 " (width) " 10" } preserveAspectRatio="none" aria-hidden="true" {
                rect.band x=(100.0 * (1.0 - BAND)) width=(200.0 * BAND) height="10" {}
                @if let Some(load) = &row.load {
                    rect.load.outside[!load.in_balance] y="2.5" width=(load.of_mean_percent) height="5" {}
                }
                path d="M100 0V10" {}
            }
            span { @match &row.load { Some(load) => (format!("{:.0} %", load.of_mean_percent)), None => "unknown" } }
        } } }
        p.note {
            "The line is the mean load. A node within the shaded band of ±"
            (format!("{:.0}", BAND * 100.0))
            " % is in balance."
        }
    }
}
