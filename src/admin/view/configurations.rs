//! The configurations of all members, side by side.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use slipring_messages::settings::{ConfiguredKey, SettingValue};

use crate::answer::View;
use crate::blocks::{Block, Cell, Grid, alarming};

/// A value names this many of its members.
const NAMED_MAX: usize = 8;

#[derive(Serialize)]
pub struct ConfigurationsView {
    keys: Vec<KeyView>,
    /// The members that did not answer.
    silent: Vec<String>,
}

#[derive(Default, Serialize)]
struct KeyView {
    name: String,
    /// `fixed`, `cluster` or `node`.
    scope: String,
    /// Each member's value, as TOML.
    values: BTreeMap<String, String>,
    /// The cluster's value, for each member whose own it overrides. Omitted if empty.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    in_force: BTreeMap<String, String>,
    #[serde(skip)]
    is_changed: bool,
}

impl KeyView {
    /// Whether members act on different values, although they must agree.
    fn disagrees(&self) -> bool {
        let values = BTreeSet::from_iter(self.values.values());
        self.scope == "cluster" && self.in_force.is_empty() && values.len() > 1
    }

    fn text_of(&self, node: &str, configured: &str) -> String {
        match self.in_force.get(node) {
            Some(value) => format!("{value}, which the cluster has in place of {configured}"),
            None => configured.to_owned(),
        }
    }
}

impl ConfigurationsView {
    /// Without `all`, it leaves out the keys that have their defaults on all members.
    pub(crate) fn new(replies: impl Iterator<Item = (String, Option<Vec<ConfiguredKey>>)>, all: bool) -> Self {
        let mut keys: BTreeMap<String, KeyView> = BTreeMap::new();
        let mut silent = Vec::new();
        for (node, reply) in replies {
            let Some(configured) = reply else {
                silent.push(node);
                continue;
            };
            for ConfiguredKey { name, scope, value, is_default, .. } in configured {
                let unknown = KeyView { name: name.clone(), scope, ..KeyView::default() };
                let key = keys.entry(name).or_insert(unknown);
                key.values.insert(node.clone(), value);
                key.is_changed |= !is_default;
            }
        }
        Self { keys: keys.into_values().filter(|key| all || key.is_changed).collect(), silent }
    }

    /// Notes that the cluster has this value of a key, whatever the member is configured with.
    pub(crate) fn overrule(&mut self, node: &str, name: &str, value: &SettingValue) {
        let Some(key) = self.keys.iter_mut().find(|key| key.name == name) else { return };
        let differs = |configured: &String| *configured != value.text && *configured != value.number.to_string();
        if key.values.get(node).is_some_and(differs) {
            key.in_force.insert(node.to_owned(), value.text.clone());
        }
    }

    pub fn silence(&self) -> Option<String> {
        (!self.silent.is_empty()).then(|| format!("the configuration of {} is unknown", self.silent.join(", ")))
    }

    /// Keeps only the values of one member.
    pub fn of_node(mut self, node: &str) -> Self {
        for key in &mut self.keys {
            key.values.retain(|name, _| name == node);
        }
        self.silent.retain(|name| name == node);
        self
    }
}

impl View for ConfigurationsView {
    fn blocks(&self) -> Vec<Block> {
        let members = self.keys.iter().map(|key| key.values.len()).max().unwrap_or(0);
        let mut grid = Grid::new(&["CONFIGURED", "SCOPE", "MEMBERS", "VALUE"]);
        for key in &self.keys {
            let mut by_value: BTreeMap<String, Vec<&str>> = BTreeMap::new();
            for (node, value) in &key.values {
                by_value.entry(key.text_of(node, value)).or_default().push(node);
            }
            let disagrees = key.disagrees();
            for (value, nodes) in by_value {
                let named = match nodes.len() {
                    count if count == members && count > 1 && self.silent.is_empty() => "all".to_owned(),
                    ..=NAMED_MAX => nodes.join(", "),
                    count => format!("{} and {} more", nodes[..NAMED_MAX].join(", "), count - NAMED_MAX),
                };
                grid.row([Cell::new(&key.name), Cell::new(&key.scope), Cell::new(named), alarming(&value, disagrees)]);
            }
        }
        if members == 0 { Vec::new() } else { vec![grid.into()] }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::answer::Paint;

    fn member(node: &str, retention: &str) -> (String, Option<Vec<ConfiguredKey>>) {
        let key = |name: &str, value: &str, default: &str| {
            let mut key = ConfiguredKey::default();
            (key.name, key.scope, key.value) = (name.to_owned(), "cluster".to_owned(), value.to_owned());
            key.is_default = value == default;
            key
        };
        (node.to_owned(), Some(vec![key("streams.retention_s", retention, "86400"), key("streams.shards", "1", "1")]))
    }

    #[test]
    fn a_value_of_the_cluster_stands_before_those_that_it_overrides() {
        let mut view = ConfigurationsView::new([member("a", "86400"), member("b", "10")].into_iter(), false);
        for node in ["a", "b"] {
            view.overrule(node, "streams.retention_s", &SettingValue { number: 10, text: "10".to_owned() });
        }
        let text = view.text(Paint::default());
        assert!(text.contains("a        10, which the cluster has in place of 86400\n"), "{text}");
        assert!(text.contains("b        10\n") && !view.keys[0].disagrees(), "{text}");
    }

    #[test]
    fn members_with_the_same_value_share_a_row_and_defaults_are_shown_on_request() {
        let text = |all| {
            let replies = [member("a", "86400"), member("b", "10"), member("c", "86400")];
            let text = ConfigurationsView::new(replies.into_iter(), all).text(Paint::default());
            Vec::from_iter(text.lines().skip(1).map(|line| Vec::from_iter(line.split_whitespace()).join(" ")))
        };
        assert_eq!(text(false), ["streams.retention_s cluster b 10", "streams.retention_s cluster a, c 86400"]);
        assert_eq!(text(true)[2], "streams.shards cluster all 1");
    }
}
