//! What may be lost together with dead nodes: `cluster declare-lost`, and the warnings of a plan.

use serde::Serialize;

use crate::admin::answer::View;
use crate::admin::blocks::Block;
use crate::item::TableSchema;

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct LossView {
    pub(crate) nodes: Vec<String>,
    /// Whether the nodes were declared lost, rather than only previewed.
    pub(crate) done: bool,
    /// One sentence for each kind of table that may lose acknowledged writes.
    pub(crate) warnings: Vec<String>,
}

impl LossView {
    /// `defaults` are the cluster's N, R and W.
    pub(crate) fn of(nodes: Vec<String>, tables: &[TableSchema], defaults: [u8; 3]) -> Self {
        let [mut unreplicated, mut without_replica, mut without_quorum] = [const { Vec::new() }; 3];
        for table in tables {
            let [n, _, w] = table.quorum_numbers(defaults).map(usize::from);
            if n == 1 {
                unreplicated.push(table);
            } else if nodes.len() >= n {
                without_replica.push(table);
            } else if nodes.len() >= w || table.has_asynchronous_followers() {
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

impl View for LossView {
    fn blocks(&self) -> Vec<Block> {
        let goes_on = if self.done { "goes on" } else { "would go on" };
        let mut blocks = vec![Block::Line(format!("the move {goes_on} without {}", self.nodes.join(", ")))];
        blocks.extend(self.warnings.iter().map(Block::line));
        blocks
    }
}
