//! The events that one node has seen, and their merge into the events of a cluster.

use std::collections::{BTreeMap, VecDeque};

use serde::{Deserialize, Serialize};

/// Each kind has its own limit, so that a test suite's tables do not push out a node's failure.
const OF_EACH_KIND_MAX: usize = 200;

const TEXT_BYTES_MAX: usize = 400;

/// Nodes that report the same within this time have seen the same event.
const SAME_WITHIN_MS: u64 = 10_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum EventKind {
    Node,
    Leader,
    Move,
    Table,
    Backup,
}

impl EventKind {
    pub const fn name(self) -> &'static str {
        ["node", "leader", "move", "table", "backup"][self as usize]
    }

    /// Whether such events come from the metadata log, so that every node sees them.
    const fn is_agreed(self) -> bool {
        matches!(self, Self::Leader | Self::Move | Self::Table)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    pub at_ms: u64,
    pub kind: EventKind,
    /// A sentence, in which names stand in backquotes.
    pub text: String,
}

/// The latest events of one node.
#[derive(Default)]
pub struct EventLog(BTreeMap<EventKind, VecDeque<Event>>);

impl EventLog {
    pub fn add(&mut self, mut event: Event) {
        if event.text.len() > TEXT_BYTES_MAX {
            event.text = format!("{}…", &event.text[..event.text.floor_char_boundary(TEXT_BYTES_MAX)]);
        }
        let of_kind = self.0.entry(event.kind).or_default();
        if of_kind.len() == OF_EACH_KIND_MAX {
            of_kind.pop_front();
        }
        of_kind.push_back(event);
    }

    /// Adds what another node has kept of this log.
    pub fn merge(&mut self, events: Vec<Event>) {
        for event in events {
            let of_kind = self.0.entry(event.kind).or_default();
            if !of_kind.contains(&event) {
                of_kind.insert(of_kind.partition_point(|known| known.at_ms <= event.at_ms), event);
            }
            if of_kind.len() > OF_EACH_KIND_MAX {
                of_kind.pop_front();
            }
        }
    }

    pub fn since(&self, at_ms: u64) -> Vec<Event> {
        self.0.values().flatten().filter(|event| event.at_ms >= at_ms).cloned().collect()
    }
}

/// Returns each event once, the oldest first, with the nodes that have reported it.
///
/// The node that has run longest must come first. Only its agreed events count, because a node that
/// catches up after a restart takes old changes for news.
pub fn merged<'a>(by_node: &[(&'a str, &'a [Event])]) -> Vec<(&'a Event, Vec<&'a str>)> {
    let mut reports = Vec::new();
    for (at, (node, events)) in by_node.iter().enumerate() {
        reports.extend(events.iter().filter(|event| at == 0 || !event.kind.is_agreed()).map(|event| (event, *node)));
    }
    reports.sort_by_key(|(event, _)| event.at_ms);
    let mut merged: Vec<(&Event, Vec<&str>)> = Vec::new();
    for (event, node) in reports {
        let mut recent = merged.iter_mut().rev().take_while(|(known, _)| event.at_ms - known.at_ms <= SAME_WITHIN_MS);
        match recent.find(|(known, _)| known.text == event.text) {
            Some((_, nodes)) if !nodes.contains(&node) => nodes.push(node),
            _ => merged.push((event, vec![node])),
        }
    }
    merged
}

#[cfg(test)]
mod tests {
    use super::{Event, EventKind, EventLog, OF_EACH_KIND_MAX, merged};

    fn event(at_ms: u64, kind: EventKind) -> Event {
        Event { at_ms, kind, text: kind.name().to_owned() }
    }

    #[test]
    fn many_tables_do_not_push_out_the_failure_of_a_node() {
        let mut log = EventLog::default();
        log.add(event(1, EventKind::Node));
        (2..1_000).for_each(|at_ms| log.add(event(at_ms, EventKind::Table)));
        let kept = log.since(0);
        assert_eq!((kept.len(), kept[0].at_ms, kept[OF_EACH_KIND_MAX].at_ms), (OF_EACH_KIND_MAX + 1, 1, 999));
    }

    #[test]
    fn recalled_events_stand_once_before_the_new_ones() {
        let mut log = EventLog::default();
        log.add(event(9, EventKind::Node));
        (0..2).for_each(|_| log.merge(vec![event(1, EventKind::Node), event(2, EventKind::Node)]));
        assert_eq!(Vec::from_iter(log.since(0).iter().map(|event| event.at_ms)), [1, 2, 9]);
    }

    #[test]
    fn an_event_is_listed_once_and_its_repetition_again() {
        let oldest = [event(0, EventKind::Table), event(1_000, EventKind::Node), event(5_000, EventKind::Node)];
        let restarted = [event(1_200, EventKind::Node), event(60_000, EventKind::Table)];
        let all = merged(&[("a", &oldest), ("b", &restarted)]);
        let all: Vec<_> = all.into_iter().map(|(event, nodes)| (event.at_ms, nodes)).collect();
        assert_eq!(all, [(0, vec!["a"]), (1_000, vec!["a", "b"]), (5_000, vec!["a"])]);
    }
}
