//! Says what the cluster survives, now or after a plan, and warns of its zones.

mod reach;

use std::collections::{BTreeMap, BTreeSet};

use slipring_consensus::settled_voters;
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::replicas::copies::Quorums;
use slipring_dynamo::ring::topology::Topology;
use slipring_dynamo::ring::{Ring, zone_numbers};
use slipring_dynamo::survival::{Cuts, Layout, Survival, Votes, any_of};
use slipring_item::TableSchema;
use slipring_messages::cluster::View;
use slipring_messages::health::{PlannedSurvival, Warning, WarningCode};
use slipring_metadata::Metadata;

pub(crate) use self::reach::Reach;

/// With fewer zones, one of them holds half of every quorum's nodes or more.
const ZONES_MIN: usize = 3;

/// A cluster's quorums, and the nodes that are up for them.
pub(super) struct Outlook<'a> {
    topology: &'a Topology,
    /// Tables with the same quorums are judged together.
    tables: Vec<(Quorums, Vec<&'a TableSchema>)>,
    votes: Votes,
    up: BTreeSet<NodeId>,
    cuts: Cuts,
}

/// What the loss of one zone would leave without a quorum.
#[derive(Default)]
struct Risk<'a> {
    metadata: bool,
    tables: Vec<&'a TableSchema>,
}

impl<'a> Outlook<'a> {
    /// The cluster as this node sees it now.
    pub(super) fn now(view: &'a View, votes: &Votes) -> Self {
        let tables = view.tables.iter().map(|table| (view.quorums(&table.storage_name(), None, None), table));
        let Reach { running, cuts } = Reach::of(view);
        Self { topology: &view.topology, tables: grouped(tables), votes: votes.clone(), up: running, cuts }
    }

    /// The cluster once it has settled on this topology, with all members up.
    fn settled(metadata: &'a Metadata, topology: &'a Topology) -> Self {
        let tables = metadata.tables().iter().filter_map(|table| Some((metadata.quorums(table)?, table)));
        let members = topology.ring().members();
        let voters = settled_voters(&zone_numbers(members));
        let voters: Vec<NodeId> = voters.into_iter().map(|at| members[at].id.clone()).collect();
        Self { topology, tables: grouped(tables), votes: voters.into(), up: all_nodes(topology), cuts: Cuts::default() }
    }

    /// Counts these nodes as down.
    pub(super) fn without(mut self, nodes: &[NodeId]) -> Self {
        self.up.retain(|node| !nodes.contains(node));
        self
    }

    pub(super) fn survival(&self) -> Survival {
        let layout = Layout::new(self.topology, &self.up, &self.cuts);
        let tables = self.tables.iter().map(|(quorums, _)| layout.of_table(*quorums));
        tables.fold(layout.of_metadata(&self.votes), Survival::and)
    }

    /// Names the zones that cannot be lost, and the members that lack a zone.
    pub(super) fn warnings(&self) -> Vec<Warning> {
        let members = self.topology.ring().members();
        let without_zone = members.iter().filter(|member| member.zone.is_none());
        let without_zone: Vec<&str> = without_zone.map(|member| member.id.as_str()).collect();
        if without_zone.len() == members.len() {
            return Vec::new();
        }
        let mut warnings = self.warnings_of_risk();
        if !without_zone.is_empty() {
            warnings.push(WarningCode::ZoneMissing.says(format!(
                "no zone is recorded for {}, so several copies of an item may share a zone: for each, join a new node \
                 that has node.zone, and run `cluster leave`",
                without_zone.join(", ")
            )));
        }
        warnings
    }

    /// Zones with the same risk and the same remedy share one warning.
    fn warnings_of_risk(&self) -> Vec<Warning> {
        let risks = self.risks();
        if risks.is_empty() {
            return Vec::new();
        }

        let mut alike: BTreeMap<(String, String), Vec<String>> = BTreeMap::new();
        for (zone, risk) in risks {
            let remedy = self.remedy(&risk);
            alike.entry((risk.subject(), remedy)).or_default().push(zone);
        }
        let messages = alike.into_iter().map(|((subject, remedy), zones)| {
            format!("the loss of zone {} would leave {subject} without a quorum: {remedy}", any_of(zones))
        });
        messages.map(|message| WarningCode::ZoneRisk.says(message)).collect()
    }

    fn risks(&self) -> BTreeMap<String, Risk<'a>> {
        let layout = Layout::new(self.topology, &self.up, &self.cuts);
        let mut risks: BTreeMap<String, Risk<'a>> = BTreeMap::new();
        for zone in layout.of_metadata(&self.votes).critical_zones {
            risks.entry(zone).or_default().metadata = true;
        }
        for (quorums, tables) in &self.tables {
            for zone in layout.of_table(*quorums).critical_zones {
                risks.entry(zone).or_default().tables.extend_from_slice(tables);
            }
        }
        risks
    }

    /// Nodes that are down come first, because no partition moves without them.
    fn remedy(&self, risk: &Risk<'_>) -> String {
        let zones = BTreeSet::from_iter(zone_numbers(self.topology.ring().members()));
        let is_missed = |node: &NodeId| !self.up.contains(node) && !self.topology.is_lost(node);
        if self.topology.nodes().into_iter().any(is_missed) {
            "start or replace the nodes that are down".to_owned()
        } else if !self.cuts.is_empty() {
            "mend the links that are down, see `links`".to_owned()
        } else if zones.len() < ZONES_MIN {
            "join a node in a third zone".to_owned()
        } else if self.topology.transition().is_some() {
            "let the partitions finish moving, see `tasks`".to_owned()
        } else if risk.tables.is_empty() {
            "the votes spread by themselves once all members are up and upgraded, see `metadata`".to_owned()
        } else if risk.tables.iter().all(|table| table.is_hidden()) {
            "wait until the records that were stored with a former N have expired".to_owned()
        } else {
            format!("use `alter` to give {} N = 3, with R and W of at most 2", named(&risk.tables))
        }
    }
}

impl Risk<'_> {
    fn subject(&self) -> String {
        // The outcomes of all transactions are stored with the greatest N of any table.
        let stops_transactions = self.tables.iter().any(|table| table.transaction_generation().is_some());
        let has_listed = self.tables.iter().any(|table| !table.is_hidden());
        match (self.metadata, self.tables.is_empty()) {
            (_, true) => "the metadata".to_owned(),
            (true, false) => format!("the metadata and {}", named(&self.tables)),
            (false, false) if stops_transactions && has_listed => {
                format!("{} and the transactions of all tables", named(&self.tables))
            }
            (false, false) => named(&self.tables),
        }
    }
}

/// Compares the present ring with a planned one.
pub(super) fn after_plan(metadata: &Metadata, ring: Ring) -> PlannedSurvival {
    let topology = Topology::settled(ring);
    let planned = Outlook::settled(metadata, &topology);
    let before = Outlook::settled(metadata, metadata.topology()).survival();
    PlannedSurvival::new(before, planned.survival(), planned.warnings())
}

/// Warns if `node.zone` is not the zone with which this node became a member.
pub(super) fn changed_zone(view: &View, configured: Option<&str>) -> Option<Warning> {
    let node = &view.local;
    let recorded = view.ring().member(node)?.zone.as_deref();
    if recorded == configured {
        return None;
    }
    let [configured, recorded] =
        [configured, recorded].map(|zone| zone.map_or("no zone".to_owned(), |zone| format!("zone {zone}")));
    Some(WarningCode::ZoneChanged.says(format!(
        "{node} is configured with {configured}, but joined with {recorded}, which still places its copies: set \
         node.zone back, or join a new node and run `cluster leave {node}`"
    )))
}

fn all_nodes(topology: &Topology) -> BTreeSet<NodeId> {
    topology.nodes().into_iter().cloned().collect()
}

fn grouped<'a>(tables: impl Iterator<Item = (Quorums, &'a TableSchema)>) -> Vec<(Quorums, Vec<&'a TableSchema>)> {
    let mut groups: Vec<(Quorums, Vec<&TableSchema>)> = Vec::new();
    for (quorums, table) in tables {
        match groups.iter_mut().find(|(known, _)| *known == quorums) {
            Some((_, group)) => group.push(table),
            None => groups.push((quorums, vec![table])),
        }
    }
    groups
}

/// Hidden tables take their replication from the listed ones, so their own names would not help.
fn named(tables: &[&TableSchema]) -> String {
    let listed: Vec<&TableSchema> = tables.iter().copied().filter(|table| !table.is_hidden()).collect();
    match listed.len() {
        0 => "some streams or transactions".to_owned(),
        1 => format!("the table {}", TableSchema::list_briefly(&listed)),
        _ => format!("the tables {}", TableSchema::list_briefly(&listed)),
    }
}

#[cfg(test)]
mod tests;
