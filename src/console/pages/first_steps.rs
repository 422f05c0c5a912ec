//! The panel with which the playground's overview begins.

use maud::{Html, html};
use slipring_admin::view::cluster::NodesView;
use slipring_admin::view::units::{count, grouped};

use crate::console::code::ApiRequest;
use crate::console::fields::address;
use crate::console::html::code::programs;
use crate::console::html::forms::order;
use crate::console::playground::shop::{ORDERS, PRODUCTS};
use crate::console::playground::zones::Zone;
use crate::console::playground::{PlaygroundNode, ShopOrder, TrafficReport};
use crate::console::visit::Visit;

pub(super) struct FirstSteps {
    /// Only the members. A node that has left is not down, and cannot come back.
    nodes: Vec<PlaygroundNode>,
    has_shop: bool,
    traffic: Option<TrafficReport>,
}

impl FirstSteps {
    /// Returns `None` unless the visitor may give orders to a playground.
    pub(super) async fn of(visit: &Visit) -> Option<Self> {
        let playground = visit.state.parts.playground.as_ref().filter(|_| visit.manages_cluster())?;
        let session = visit.session();
        let tables = session.tables().await.ok()?;
        Some(Self {
            nodes: playground.members(&session).await.ok()?,
            has_shop: [ORDERS, PRODUCTS].iter().all(|name| tables.iter().any(|table| table.name.as_str() == *name)),
            traffic: playground.ask_shop(ShopOrder::Report).await.ok()?,
        })
    }

    pub(super) fn stopped_nodes(&self) -> Vec<&str> {
        self.nodes.iter().filter(|node| node.pid.is_none()).map(|node| node.name.as_str()).collect()
    }

    pub(super) fn panel(&self, visit: &Visit, members: &NodesView) -> Html {
        let own = visit.state.parts.config.node.name.as_str();
        let failure = self.zone_failure(own, members).unwrap_or_else(|| self.node_failure(own));
        let endpoint = visit.endpoint();
        html! {
            section.panel #first-steps { div.halves {
                div.stack {
                    h2 { "Try the cluster" }
                    ol.steps { li { (self.shop()) } li { (self.traffic()) } li { (failure) } }
                    @if let Some(report) = &self.traffic { (account(report)) }
                }
                div.stack {
                    h2 { "Connect to " code #endpoint { (endpoint.url) } }
                    (programs(&ApiRequest::list_tables(), &endpoint))
                }
            } }
        }
    }

    fn shop(&self) -> Html {
        let link =
            |label: &str, page: &str, table: &str| html! { a href=(address(page, &[("table", table)])) { (label) } };
        html! {
            @if self.has_shop {
                p {
                    "The shop has " (link("products", "items", PRODUCTS)) ", " (link("orders", "items", ORDERS))
                    " and a " (link("stream", "stream", ORDERS)) "."
                }
            } @else {
                p { "Start with some tables and items." }
                div.urgent { (order("Load the example shop", "load-shop", "")) }
            }
        }
    }

    fn traffic(&self) -> Html {
        html! {
            p { "Let customers order for ten minutes." }
            @if self.traffic.as_ref().is_some_and(|report| report.is_running) {
                (order("Stop the traffic", "stop-traffic", ""))
            } @else if self.has_shop {
                div.urgent { (order("Send traffic", "send-traffic", "")) }
            } @else {
                button disabled { "Send traffic" }
            }
        }
    }

    /// Offers to kill a zone only if the requests would go on. The button spares this page's zone.
    fn zone_failure(&self, own: &str, members: &NodesView) -> Option<Html> {
        let zones = Zone::all(&self.nodes, members);
        if let Some(zone) = zones.iter().find(|zone| zone.is_down()) {
            return Some(html! {
                p { "Zone " (zone.name) " is down. Once it is back, it catches up." }
                (order(&format!("Restart zone {}", zone.name), "start-zone", &zone.name))
            });
        }
        if zones.len() < 3 || !self.stopped_nodes().is_empty() {
            return None;
        }
        let victim = zones.iter().rfind(|zone| !zone.has(own))?;
        Some(html! {
            p { "Kill a whole zone, and see the requests go on." }
            (order(&format!("Kill zone {}", victim.name), "kill-zone", &victim.name))
        })
    }

    /// The button spares the node that serves this page.
    fn node_failure(&self, own: &str) -> Html {
        let victim = self.nodes.iter().take(3).rfind(|node| node.name != own).filter(|_| self.nodes.len() >= 3);
        html! {
            @match (self.stopped_nodes().first(), victim) {
                (Some(node), _) => {
                    p { "Node " (node) " is down. Once it is back, it catches up." }
                    (order(&format!("Restart {node}"), "start", node))
                },
                (None, Some(node)) => {
                    p { "Kill a node, and see the requests go on." }
                    (order(&format!("Kill {}", node.name), "kill", &node.name))
                },
                (None, None) => p { "To survive a failure, " a href="nodes" { "add nodes" } " until there are three." },
            }
        }
    }
}

fn account(report: &TrafficReport) -> Html {
    let figures =
        [("acknowledged writes", report.acknowledged), ("read back", report.found), ("missing", report.missing)];
    html! {
        dl.verdicts #account { @for (name, figure) in figures {
            div { dt { (name) } dd.alarming[name == "missing" && figure > 0] { (grouped(figure)) } }
        } }
        p.note #attempts {
            (count(report.answered, "request")) " answered, " (grouped(report.retried)) " of them on a retry; "
            (grouped(report.failed)) " failed."
            @if report.missing > 0 { " An order that you have deleted counts as missing." }
            @if let Some(error) = &report.last_error { " The last error was: " bdi { (error) } }
        }
    }
}
