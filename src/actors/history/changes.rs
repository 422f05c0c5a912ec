//! Describes how one view of the cluster differs from the one before.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use slipring_dynamo::history::events::EventKind;
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::ring::topology::Transition;
use slipring_item::{TableId, TableSchema};
use slipring_messages::cluster::View;

use crate::health::sickness;

#[derive(Default)]
pub(super) struct Changes {
    view: Option<Arc<View>>,
    /// The members that were reachable, and are not now. The first contact with a peer is no event.
    lost: BTreeSet<NodeId>,
}

impl Changes {
    /// The first view has no changes.
    pub(super) fn up_to(&mut self, now: Arc<View>) -> Vec<(EventKind, String)> {
        let Some(before) = self.view.replace(Arc::clone(&now)) else { return Vec::new() };
        let by_kind = [
            (EventKind::Node, self.of_nodes(&before, &now)),
            (EventKind::Node, sickness::recoveries(&before.diagnosis, &now.diagnosis)),
            (EventKind::Node, sickness::onsets(&before.diagnosis, &now.diagnosis)),
            (EventKind::Leader, of_leaders(&before, &now)),
            (EventKind::Move, of_moves(&before, &now)),
            (EventKind::Table, of_tables(&before, &now)),
        ];
        by_kind.into_iter().flat_map(|(kind, texts)| texts.into_iter().map(move |text| (kind, text))).collect()
    }

    fn of_nodes(&mut self, before: &View, now: &View) -> Vec<String> {
        let mut texts = Vec::new();
        self.lost.retain(|node| now.is_member(node));
        for node in before.reachable.difference(&now.reachable).filter(|node| now.is_member(node)) {
            self.lost.insert(node.clone());
            texts.push(format!("node `{node}` became unreachable"));
        }
        for node in &now.reachable {
            if self.lost.remove(node) {
                texts.push(format!("node `{node}` is reachable again"));
            }
        }
        texts
    }
}

fn of_leaders(before: &View, now: &View) -> Vec<String> {
    let mut texts = Vec::new();
    for node in now.topology.sidelined().difference(before.topology.sidelined()) {
        texts.push(format!("other nodes took over the partitions that `{node}` led"));
    }
    for node in before.topology.sidelined().difference(now.topology.sidelined()).filter(|node| now.is_member(node)) {
        texts.push(format!("node `{node}` leads its partitions again"));
    }
    if before.topology.home() != now.topology.home() {
        texts.push(match now.topology.home() {
            [] => "the home was cleared, so leaders spread over all zones".to_owned(),
            zones => format!("the home of the leaders is now `{}`", zones.join("`, then `")),
        });
    }
    if before.topology.substitutes() != now.topology.substitutes() {
        texts.push(match now.topology.substitutes().is_empty() {
            true => "the regular leaders took over from their substitutes".to_owned(),
            false => "other nodes took over from leaders that are cut off from their replicas".to_owned(),
        });
    }
    texts
}

fn of_moves(before: &View, now: &View) -> Vec<String> {
    let mut texts = Vec::new();
    for known in now.members.iter().filter(|known| !before.is_member(&known.member.id)) {
        texts.push(format!("node `{}` joined the cluster", known.member.id));
    }
    let state = |moving: &Transition| (moving.began(), moving.returns());
    if before.topology.transition().map(state) != now.topology.transition().map(state) {
        texts.push(match now.topology.transition() {
            Some(moving) if moving.returns() => "the move was cancelled, and its partitions return".to_owned(),
            Some(_) => format!("{} partition(s) began to move", now.topology.moving().count()),
            None => "all partitions have moved".to_owned(),
        });
    }
    for known in before.members.iter().filter(|known| !now.is_member(&known.member.id)) {
        texts.push(format!("node `{}` left the cluster", known.member.id));
    }
    texts
}

fn of_tables(before: &View, now: &View) -> Vec<String> {
    let names = now.definitions().changed_since(before.definitions());
    let [former, present] =
        [before, now].map(|view| names.iter().filter_map(|name| view.table(name)).filter(|table| !table.is_hidden()));
    let mut former: BTreeMap<TableId, &TableSchema> = former.map(|table| (table.id, table)).collect();
    let streamed = LazyCell::new(|| [before, now].map(streamed_tables));
    let mut texts = Vec::new();
    for table in present {
        let Some(old) = former.remove(&table.id) else {
            texts.push(format!("table `{}` was created", table.name));
            continue;
        };
        let mut changes = of_table((before, old), (now, table));
        changes.extend(switched("its stream", streamed.each_ref().map(|ids| ids.contains(&table.id.0))));
        texts.extend(changes.into_iter().map(|change| format!("table `{}`: {change}", table.name)));
    }
    former.values().map(|table| format!("table `{}` was dropped", table.name)).chain(texts).collect()
}

fn streamed_tables(view: &View) -> BTreeSet<u32> {
    let open = TableSchema::streams_among(&view.tables).filter(|(_, stream)| stream.is_open);
    open.map(|(_, stream)| stream.table).collect()
}

fn of_table((before, old): (&View, &TableSchema), (now, new): (&View, &TableSchema)) -> Vec<String> {
    let mut changes = Vec::new();
    let had: BTreeSet<&str> = before.indexes_of(old).map(|(name, _)| name).collect();
    let has: BTreeSet<&str> = now.indexes_of(new).map(|(name, _)| name).collect();
    changes.extend(has.difference(&had).map(|index| format!("the index `{index}` was created")));
    changes.extend(had.difference(&has).map(|index| format!("the index `{index}` was dropped")));
    let [was, is] = [&old.settings, &new.settings];
    match &is.ttl_attribute {
        same if *same == was.ttl_attribute => {}
        Some(attribute) => changes.push(format!("items now expire by {attribute:?}")),
        None => changes.push("expiry was turned off".to_owned()),
    }
    changes.extend(switched("point-in-time recovery", [was, is].map(|it| it.later.archive.is_some())));
    changes.extend(switched("deletion protection", [was, is].map(|it| it.deletion_protected)));
    if (old.n, old.r, old.w) != (new.n, new.r, new.w) {
        changes.push("its replication was changed".to_owned());
    }
    if old.mode() != new.mode() {
        changes.push("it was converted to a leader table".to_owned());
    }
    // Restores and conversions record their progress in the settings.
    let is_progress = was.later.restore != is.later.restore || was.later.leadership != is.later.leadership;
    if changes.is_empty() && old != new && !is_progress {
        changes.push("its settings were changed".to_owned());
    }
    changes
}

fn switched(what: &str, [was_on, is_on]: [bool; 2]) -> Option<String> {
    (was_on != is_on).then(|| format!("{what} was turned {}", if is_on { "on" } else { "off" }))
}
