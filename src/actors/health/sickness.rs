//! Puts a diagnosis into words, for `status`, `/health`, the log and the history.

use slipring_dynamo::health::{Diagnosis, Symptom};
use slipring_dynamo::node_id::NodeId;
use slipring_messages::cluster::View;
use slipring_messages::health::{Sickness, Warning, WarningCode};
use tracing::{info, warn};

pub(super) fn describe(view: &View) -> Vec<Sickness> {
    let sickness = |node: &NodeId, peer: Option<&NodeId>, symptom: Symptom| {
        let is_shed = peer.is_none() && view.topology.sidelined().contains(node);
        Sickness::new(node.clone(), peer.cloned(), symptom, is_shed)
    };
    let nodes = view.diagnosis.nodes.iter().map(|(node, symptom)| sickness(node, None, *symptom));
    let links = view.diagnosis.links.iter().map(|((node, peer), symptom)| sickness(node, Some(peer), *symptom));
    nodes.chain(links).collect()
}

pub(crate) fn warnings(view: &View) -> Vec<Warning> {
    let warning = |Sickness { node, peer, reason, is_shed, .. }: Sickness| {
        if let Some(peer) = peer {
            let message = format!("the link between {node} and {peer} is sick, because {reason}: requests go round it");
            return WarningCode::LinkSick.says(message);
        }
        let effect = match (is_shed, view.diagnosis.is_shedding_off) {
            (true, _) => "other nodes lead its partitions",
            (false, true) => "it still leads, since failure_detection.shed_sick_nodes is off",
            (false, false) => "it leads until other nodes can take over",
        };
        WarningCode::NodeSick.says(format!("{node} is sick, because {reason}: {effect}"))
    };
    describe(view).into_iter().map(warning).collect()
}

/// Returns the sickness for which load balancers should avoid this node. A flapping node serves
/// well between its outages, and a slow one is better than too few.
pub fn unreadiness(view: &View) -> Option<Warning> {
    match view.diagnosis.reason_to_shed(&view.local)? {
        Symptom::DiskStalled => Some(WarningCode::DiskStalled.says("its disk is stalled")),
        Symptom::Flapping => None,
        symptom => view.has_healthy_majority().then(|| WarningCode::NodeSick.says(symptom.reason())),
    }
}

/// Returns a sentence for each node and link that is sick `now`, and was not `before`.
pub(crate) fn onsets(before: &Diagnosis, now: &Diagnosis) -> Vec<String> {
    let sentence = |(subject, symptom): (String, Symptom)| format!("{subject} fell sick: {}", symptom.reason());
    only_in(now, before).into_iter().map(sentence).collect()
}

pub(crate) fn recoveries(before: &Diagnosis, now: &Diagnosis) -> Vec<String> {
    only_in(before, now).into_iter().map(|(subject, _)| format!("{subject} no longer counts as sick")).collect()
}

pub(super) fn log_changes(before: &Diagnosis, now: &Diagnosis) {
    for sentence in recoveries(before, now) {
        info!("{sentence}");
    }
    for sentence in onsets(before, now) {
        warn!("{sentence}");
    }
}

/// Names the nodes and links that are sick in `one` diagnosis, but not in the `other`.
fn only_in(one: &Diagnosis, other: &Diagnosis) -> Vec<(String, Symptom)> {
    let mut found = Vec::new();
    for (node, symptom) in one.nodes.iter().filter(|(node, _)| !other.is_sick(node)) {
        found.push((format!("node `{node}`"), *symptom));
    }
    for ((first, second), symptom) in one.links.iter().filter(|(link, _)| !other.links.contains_key(*link)) {
        found.push((format!("the link between `{first}` and `{second}`"), *symptom));
    }
    found
}
