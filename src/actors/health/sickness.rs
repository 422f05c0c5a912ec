//! Puts a diagnosis into words, for `status`, `/health`, the log and the history.

use std::collections::BTreeMap;

use slipring_dynamo::health::{Diagnosis, Symptom};
use slipring_dynamo::node_id::NodeId;
use slipring_messages::cluster::View;
use slipring_messages::health::{Sickness, Warning, WarningCode};
use tracing::{info, warn};

pub(super) fn describe(view: &View) -> Vec<Sickness> {
    let mut all = Vec::new();
    for (node, symptom) in &view.diagnosis.nodes {
        let mut sickness = Sickness::new(node.clone(), None, *symptom, is_shed(view, node));
        sickness.reason = reason_of(&view.diagnosis, node, *symptom);
        all.push(sickness);
    }
    for ((node, peer), symptom) in &view.diagnosis.links {
        all.push(Sickness::new(node.clone(), Some(peer.clone()), *symptom, false));
    }
    all
}

/// A sick zone gets one warning for all its nodes.
pub(crate) fn warnings(view: &View) -> Vec<Warning> {
    let mut all = Vec::new();
    let mut zones: BTreeMap<(&String, Symptom), Vec<&NodeId>> = BTreeMap::new();
    for (node, symptom) in &view.diagnosis.nodes {
        match view.diagnosis.sick_with_zone.get(node) {
            Some(zone) => zones.entry((zone, *symptom)).or_default().push(node),
            None => all.push(warning(view, node.as_str(), *symptom, is_shed(view, node))),
        }
    }
    for ((zone, symptom), nodes) in zones {
        let names: Vec<&str> = nodes.iter().map(|node| node.as_str()).collect();
        let subject = format!("zone {zone} ({})", names.join(", "));
        all.push(warning(view, &subject, symptom, nodes.iter().all(|node| is_shed(view, node))));
    }
    for ((node, peer), symptom) in &view.diagnosis.links {
        let reason = symptom.reason();
        let message = format!("the link between {node} and {peer} is sick, because {reason}: requests go round it");
        all.push(WarningCode::LinkSick.says(message));
    }
    all
}

fn warning(view: &View, subject: &str, symptom: Symptom, is_shed: bool) -> Warning {
    let effect = match (is_shed, view.diagnosis.is_shedding_off) {
        (true, _) => "other nodes lead its partitions",
        (false, true) => "it still leads, since failure_detection.shed_sick_nodes is off",
        (false, false) => "it leads until other nodes can take over",
    };
    WarningCode::NodeSick.says(format!("{subject} is sick, because {}: {effect}", symptom.reason()))
}

fn is_shed(view: &View, node: &NodeId) -> bool {
    view.topology.sidelined().contains(node)
}

fn reason_of(diagnosis: &Diagnosis, node: &NodeId, symptom: Symptom) -> String {
    match diagnosis.sick_with_zone.get(node) {
        Some(zone) => format!("its zone {zone} is sick, because {}", symptom.reason()),
        None => symptom.reason().to_owned(),
    }
}

/// Returns the sickness for which load balancers should avoid this node. A flapping node serves
/// well between its outages, and a slow one is better than too few.
pub fn unreadiness(view: &View) -> Option<Warning> {
    match view.diagnosis.reason_to_shed(&view.local)? {
        Symptom::DiskStalled => Some(WarningCode::DiskStalled.says("its disk is stalled")),
        Symptom::Flapping => None,
        _ if !view.has_healthy_majority() => None,
        symptom => Some(WarningCode::NodeSick.says(reason_of(&view.diagnosis, &view.local, symptom))),
    }
}

/// Returns a sentence for each node and link that is sick `now`, and was not `before`.
pub(crate) fn onsets(before: &Diagnosis, now: &Diagnosis) -> Vec<String> {
    let sentence = |(subject, reason): (String, String)| format!("{subject} fell sick: {reason}");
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

/// Returns the name and the reason of each node and link that is sick only in the `one` diagnosis.
fn only_in(one: &Diagnosis, other: &Diagnosis) -> Vec<(String, String)> {
    let mut found = Vec::new();
    for (node, symptom) in one.nodes.iter().filter(|(node, _)| !other.is_sick(node)) {
        found.push((format!("node `{node}`"), reason_of(one, node, *symptom)));
    }
    for ((first, second), symptom) in one.links.iter().filter(|(link, _)| !other.links.contains_key(*link)) {
        found.push((format!("the link between `{first}` and `{second}`"), symptom.reason().to_owned()));
    }
    found
}
