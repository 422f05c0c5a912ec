//! What may be lost together with dead nodes: `cluster declare-lost`, and the warnings of a plan.

use std::collections::BTreeSet;

use serde::Serialize;
use slipring_item::TableSchema;
use slipring_messages::admin::NodeRow;

use crate::answer::View;
use crate::blocks::Block;

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct LossView {
    pub(crate) nodes: Vec<String>,
    /// Whether the nodes were declared lost, rather than only previewed.
    pub(crate) done: bool,
    /// One sentence for each kind of table that may lose acknowledged writes.
    pub(crate) warnings: Vec<String>,
}

impl LossView {
    /// `defaults` are the cluster's N, R and W. The zones of `members` may show that less is lost.
    pub(crate) fn of(nodes: Vec<String>, tables: &[TableSchema], defaults: [u8; 3], members: &[NodeRow]) -> Self {
        let [mut unreplicated, mut without_replica, mut without_quorum] = [const { Vec::new() }; 3];
        for table in tables {
            let [n, _, w] = table.quorum_numbers(defaults).map(usize::from);
            let replicas = replicas_on(&nodes, n, members);
            let acknowledgements = if table.writes_to_a_majority() { replicas } else { nodes.len() };
            if n == 1 {
                unreplicated.push(table);
            } else if replicas >= n {
                without_replica.push(table);
            } else if acknowledgements >= w || table.has_asynchronous_followers() {
                without_quorum.push(table);
            }
        }
        let names = |tables: &[&TableSchema]| (!tables.is_empty()).then(|| TableSchema::list_briefly(tables));
        let dead = nodes.join(", ");
        let mut warnings = Vec::new();
        if let Some(names) = names(&unreplicated) {
            warnings.push(format!("warning: tables with N = 1 ({names}) have no other replica of the items on {dead}, which are lost or revert to older versions: if its disk is intact, start it and use `cluster leave`"));
        }
        if let Some(names) = names(&without_replica) {
            warnings.push(format!("warning: some items of {names} may have all their replicas on {dead}, and are then lost: restore them from a backup afterwards"));
        }
        if let Some(names) = names(&without_quorum) {
            warnings.push(format!("warning: acknowledged writes of {names} that reached only {dead} are lost, which can include parts of transactions"));
        }
        Self { nodes, done: false, warnings }
    }
}

/// Returns how many of an item's `n` replicas these nodes can hold at most. Among `n` zones or
/// more, a zone holds only one.
fn replicas_on(nodes: &[String], n: usize, members: &[NodeRow]) -> usize {
    let owners = || members.iter().filter(|member| member.partitions > 0);
    let zones: BTreeSet<_> = owners().map(|member| member.zone.as_deref()).collect();
    if zones.contains(&None) || zones.len() < n {
        return nodes.len();
    }
    let lost = owners().filter(|member| nodes.contains(&member.name.to_string()));
    let lost_zones: BTreeSet<_> = lost.map(|member| member.zone.as_deref()).collect();
    lost_zones.len()
}

impl View for LossView {
    fn blocks(&self) -> Vec<Block> {
        let goes_on = if self.done { "goes on" } else { "would go on" };
        let mut blocks = vec![Block::Line(format!("the move {goes_on} without {}", self.nodes.join(", ")))];
        blocks.extend(self.warnings.iter().map(Block::line));
        blocks
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The warnings about the first three nodes.
    fn warnings(zones: &str, table: TableSchema) -> String {
        let row = |(at, zone): (usize, &str)| NodeRow {
            name: format!("n{at}").parse().unwrap(),
            address: String::new(),
            state: String::new(),
            zone: Some(zone.to_owned()),
            weight: 1,
            partitions: 1,
            share_percent: 0.0,
            this_node: false,
            reachable: true,
        };
        let members: Vec<NodeRow> = zones.split(' ').enumerate().map(row).collect();
        let dead = ["n0", "n1", "n2"].map(str::to_owned).to_vec();
        LossView::of(dead, &[table], [3, 2, 2], &members).warnings.concat()
    }

    #[test]
    fn one_zone_of_three_takes_only_sloppy_writes_with_it() {
        let with_leader = || TableSchema::kv().with_leader();
        assert_eq!(warnings("east east east north west", with_leader()), "");
        assert!(warnings("east east east north west", TableSchema::kv()).contains("that reached only"));
        assert!(warnings("east east north north west", with_leader()).contains("that reached only"));
        assert!(warnings("east north west west", with_leader()).contains("all their replicas"));
        assert!(warnings("east east east east", with_leader()).contains("all their replicas"));
    }
}
