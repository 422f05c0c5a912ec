//! Groups the playground's processes by their members' zones, to kill or start a whole zone.

use std::collections::BTreeMap;

use slipring_admin::view::cluster::NodesView;

use super::{Order, PlaygroundNode};

pub(crate) struct Zone {
    pub(crate) name: String,
    nodes: Vec<PlaygroundNode>,
}

impl Zone {
    /// Returns the zones in the order of their names.
    pub(crate) fn all(nodes: &[PlaygroundNode], members: &NodesView) -> Vec<Self> {
        let mut zones: BTreeMap<String, Vec<PlaygroundNode>> = BTreeMap::new();
        for node in nodes {
            let member = members.0.iter().find(|member| member.name == node.name);
            if let Some(zone) = member.and_then(|member| member.zone.clone()) {
                zones.entry(zone).or_default().push(node.clone());
            }
        }
        zones.into_iter().map(|(name, nodes)| Self { name, nodes }).collect()
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.nodes.iter().any(|node| node.name == name)
    }

    pub(crate) fn is_down(&self) -> bool {
        self.nodes.iter().all(|node| node.pid.is_none())
    }

    /// The node `own` comes last, because it gives these orders.
    pub(crate) fn orders_to_kill(&self, own: &str) -> Vec<Order> {
        let mut running: Vec<_> = self.nodes.iter().filter(|node| node.pid.is_some()).collect();
        running.sort_by_key(|node| node.name == own);
        running.into_iter().map(|node| Order::Kill(node.name.clone())).collect()
    }

    pub(crate) fn stopped_nodes(&self) -> Vec<&str> {
        self.nodes.iter().filter(|node| node.pid.is_none()).map(|node| node.name.as_str()).collect()
    }
}
