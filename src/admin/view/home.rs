//! `cluster home`.

use std::collections::BTreeSet;

use serde::Serialize;
use slipring_messages::admin::NodeRow;
use slipring_messages::home::HomeDescription;

use crate::answer::View;
use crate::blocks::{Block, Cell, Grid, alarming};

/// The home, and how many partitions each zone leads.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct HomeView {
    home: Vec<String>,
    /// The home zones in their order, and then the others by name.
    zones: Vec<ZoneView>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
struct ZoneView {
    zone: String,
    members: usize,
    /// The members that the answering node reaches.
    reachable: usize,
    /// The partitions that it leads in tables with the cluster's N.
    leads: usize,
}

impl HomeView {
    pub(crate) fn new(HomeDescription { zones: home, leaders, .. }: HomeDescription, nodes: &[NodeRow]) -> Self {
        let view_of = |zone: &String| {
            let members: Vec<&NodeRow> = nodes.iter().filter(|row| row.zone.as_ref() == Some(zone)).collect();
            let led = leaders.iter().flatten().filter(|leader| members.iter().any(|row| row.name == **leader));
            let reachable = members.iter().filter(|row| row.reachable).count();
            ZoneView { zone: zone.clone(), members: members.len(), reachable, leads: led.count() }
        };
        let in_use: BTreeSet<&String> = nodes.iter().filter_map(|row| row.zone.as_ref()).collect();
        let others = in_use.into_iter().filter(|zone| !home.contains(zone));
        let zones = home.iter().chain(others).map(view_of).collect();
        Self { home, zones }
    }
}

impl View for HomeView {
    fn blocks(&self) -> Vec<Block> {
        if self.zones.is_empty() {
            return vec![Block::line("home: none, and no member has a zone")];
        }
        let home = if self.home.is_empty() { "none".to_owned() } else { self.home.join(", then ") };
        let mut grid = Grid::new(&["ZONE", "MEMBERS", "LEADS PARTITIONS"]).numbers(&[1, 2]);
        for ZoneView { zone, members, leads, .. } in &self.zones {
            grid.row([Cell::new(zone), alarming(&members.to_string(), *members == 0), Cell::new(leads)]);
        }
        let mut blocks = vec![Block::Line(format!("home: {home}")), Block::Gap, grid.into()];
        for ZoneView { zone, .. } in self.zones.iter().filter(|zone| zone.members == 0) {
            blocks.push(Block::Line(format!("{zone} has no member, so it is skipped until one joins")));
        }
        let in_use: Vec<&ZoneView> = self.zones.iter().filter(|zone| zone.members > 0).collect();
        let unreached: Vec<&&ZoneView> = in_use.iter().filter(|zone| zone.reachable == 0).collect();
        for ZoneView { zone, .. } in &unreached {
            blocks.push(Block::Line(format!("no member of {zone} can be reached from here")));
        }
        if 2 * unreached.len() > in_use.len() {
            blocks.push(Block::line("this node is cut off, so its answer may be out of date"));
        }
        blocks
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use slipring_dynamo::node_id::NodeId;

    use super::*;
    use crate::answer::Paint;

    #[test]
    fn the_home_zones_come_first_even_without_members() {
        let nodes = ["a", "b"].map(|zone| NodeRow {
            name: NodeId::new(zone).unwrap(),
            address: String::new(),
            state: "up".to_owned(),
            zone: Some(zone.to_owned()),
            weight: 1,
            partitions: 1,
            share_percent: 50.0,
            this_node: false,
            reachable: zone == "b",
        });
        let leaders = vec![Some(nodes[1].name.clone()), None];
        let view = HomeView::new(HomeDescription::new(vec!["c".to_owned(), "b".to_owned()], leaders), &nodes);
        let zones = json!([
            {"zone": "c", "members": 0, "reachable": 0, "leads": 0},
            {"zone": "b", "members": 1, "reachable": 1, "leads": 1},
            {"zone": "a", "members": 1, "reachable": 0, "leads": 0},
        ]);
        assert_eq!(json!(view), json!({"home": ["c", "b"], "zones": zones}));
        let text = view.text(Paint::default());
        assert!(text.starts_with("home: c, then b\n") && text.contains("c has no member"), "{text}");
        assert!(text.ends_with("no member of a can be reached from here\n"), "{text}");
    }
}
