//! `slow`.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde::Serialize;
use slipring_dynamo::history::waits::Stage;
use slipring_dynamo::survival::all_of;
use slipring_messages::history::{SlowDetails, SlowReport, SlowRequest};

use super::top::key_arguments;
use super::units::{count, grouped, shortened, utc};
use crate::answer::View;
use crate::blocks::{Block, Cell, Grid, alarming};

/// The text shows this much of an id, which is the part that the nodes log among themselves.
const ID_CHARS: usize = 16;

/// The text shows this much of a key. JSON has more.
const KEY_CHARS: usize = 40;

#[derive(Default, Serialize)]
pub struct SlowView {
    /// The latest comes first.
    requests: Vec<RequestRow>,
    /// The longest comes first.
    waits: Vec<WaitsRow>,
    /// The members that did not answer.
    silent: Vec<String>,
    /// How many earlier requests the page leaves out.
    #[serde(skip)]
    pub earlier: usize,
}

#[derive(Serialize)]
struct RequestRow {
    time: String,
    id: String,
    /// The node that has received it.
    node: String,
    operation: String,
    table: Option<String>,
    /// Only with `--keys`, and only for a request with one partition key, as is `sort`.
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    sort: Option<String>,
    access_key: Option<String>,
    /// `null` if the client has hung up.
    status: Option<u16>,
    error: Option<String>,
    /// The message of a server's error.
    reason: Option<String>,
    took_ms: u64,
    /// The node that has held it up, which may be the same, or the first of `missing`.
    waited_for: String,
    /// The replicas without which it had no quorum.
    missing: Vec<String>,
    stage: String,
    stage_ms: u64,
}

/// The long waits of one node for another in the last five minutes.
#[derive(Serialize)]
struct WaitsRow {
    node: String,
    waited_for: String,
    stage: String,
    count: u64,
    longest_ms: u64,
}

impl RequestRow {
    fn new(node: &str, request: SlowRequest, with_keys: bool) -> Self {
        let SlowDetails { missing, reason, access_key, key, sort } = request.details.unwrap_or_default();
        Self {
            time: utc(request.at_ms),
            id: request.id,
            node: node.to_owned(),
            operation: request.operation,
            table: request.table,
            key: key.filter(|_| with_keys),
            sort: sort.filter(|_| with_keys),
            access_key,
            status: request.status,
            error: request.error,
            reason,
            took_ms: request.took_ms,
            waited_for: request.waited_for.map_or_else(|| node.to_owned(), |peer| peer.to_string()),
            missing: missing.iter().map(ToString::to_string).collect(),
            stage: request.stage,
            stage_ms: request.stage_ms,
        }
    }

    fn concerns(&self, node: &str) -> bool {
        [&self.node, &self.waited_for].into_iter().chain(&self.missing).any(|name| name == node)
    }

    /// `wanted` is in lower case.
    fn contains(&self, wanted: &str) -> bool {
        let (culprits, outcome) = (self.culprits(), self.outcome().text);
        let always = [&self.time, &self.id, &self.node, &self.operation, &self.stage, &culprits, &outcome];
        let sometimes = [&self.table, &self.key, &self.sort, &self.access_key, &self.reason];
        always.into_iter().chain(sometimes.into_iter().flatten()).any(|text| text.to_lowercase().contains(wanted))
    }

    fn culprits(&self) -> String {
        match &self.missing[..] {
            [] if self.stage == Stage::Nothing.name() => "(nothing)".to_owned(),
            [] => self.waited_for.clone(),
            missing => all_of(missing),
        }
    }

    fn key_text(&self) -> Option<String> {
        let key = key_arguments(self.key.as_ref()?, self.sort.as_deref());
        Some(shortened(&key, KEY_CHARS))
    }

    fn outcome(&self) -> Cell {
        match (self.status, &self.error) {
            (None, _) => alarming("abandoned", true),
            (Some(status), Some(error)) => alarming(error, status >= 500),
            (Some(_), None) => Cell::new("served"),
        }
    }
}

impl SlowView {
    pub(crate) fn new(reports: impl Iterator<Item = (String, Option<SlowReport>)>, with_keys: bool) -> Self {
        let mut view = Self::default();
        for (node, report) in reports {
            let Some(report) = report else {
                view.silent.push(node);
                continue;
            };
            let latest_first = report.requests.into_iter().rev();
            view.requests.extend(latest_first.map(|request| RequestRow::new(&node, request, with_keys)));
            view.waits.extend(report.waits.into_iter().map(|waits| WaitsRow {
                node: node.clone(),
                waited_for: waits.peer.to_string(),
                stage: waits.stage,
                count: waits.count,
                longest_ms: waits.longest_ms,
            }));
        }
        view.requests.sort_by(|one, other| other.time.cmp(&one.time));
        view.waits.sort_by_key(|row| Reverse(row.longest_ms));
        view
    }

    /// Keeps what concerns one node, or one request.
    pub(crate) fn keep(&mut self, node: Option<&str>, id: Option<&str>) {
        if let Some(node) = node {
            self.requests.retain(|row| row.concerns(node));
            self.waits.retain(|row| row.node == node || row.waited_for == node);
        }
        if let Some(id) = id.map(str::to_ascii_lowercase) {
            self.requests.retain(|row| row.id.to_ascii_lowercase().starts_with(&id));
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.requests.is_empty() && self.waits.is_empty()
    }

    pub(crate) fn search(&mut self, text: &str) {
        let wanted = text.to_lowercase();
        self.requests.retain(|row| row.contains(&wanted));
    }

    /// Keeps `limit` requests after the latest `skip`.
    pub(crate) fn page(&mut self, skip: usize, limit: usize) {
        self.waits.truncate(limit);
        self.requests.drain(..skip.min(self.requests.len()));
        self.earlier = self.requests.split_off(limit.min(self.requests.len())).len();
    }

    pub fn silence(&self) -> Option<String> {
        (!self.silent.is_empty()).then(|| format!("the requests through {} are unknown", self.silent.join(", ")))
    }

    /// The columns of the two kinds of keys are left out while they are empty.
    fn of_requests(&self) -> Block {
        if self.requests.is_empty() {
            return Block::line("no slow or failed requests");
        }
        let has_keys = self.requests.iter().any(|row| row.key.is_some());
        let has_access_keys = self.requests.iter().any(|row| row.access_key.is_some());
        let mut header = vec!["WAITED FOR", "STAGE", "MS", "OF MS", "RESULT", "OPERATION", "TABLE"];
        header.extend(has_keys.then_some("KEY"));
        header.extend(["THROUGH", "ENDED", "ID"]);
        header.extend(has_access_keys.then_some("ACCESS KEY"));
        let mut grid = Grid::new(&header).numbers(&[2, 3]);
        let or_dash = |text: Option<&str>| Cell::new(text.unwrap_or("-"));
        for row in &self.requests {
            let mut cells = vec![
                Cell::new(row.culprits()),
                Cell::new(&row.stage),
                Cell::new(grouped(row.stage_ms)),
                Cell::new(grouped(row.took_ms)),
                row.outcome(),
                Cell::new(&row.operation),
                or_dash(row.table.as_deref()),
            ];
            cells.extend(has_keys.then(|| or_dash(row.key_text().as_deref())));
            cells.extend([&row.node, &row.time, row.id.get(..ID_CHARS).unwrap_or(&row.id)].map(Cell::new));
            cells.extend(has_access_keys.then(|| or_dash(row.access_key.as_deref())));
            grid.row(cells);
        }
        grid.into()
    }

    /// Says each reason once, the most frequent first.
    fn of_reasons(&self) -> Vec<Block> {
        let mut counts: BTreeMap<&str, u64> = BTreeMap::new();
        for reason in self.requests.iter().filter_map(|row| row.reason.as_deref()) {
            *counts.entry(reason).or_default() += 1;
        }
        let mut counts = Vec::from_iter(counts);
        counts.sort_by_key(|(_, requests)| Reverse(*requests));
        let line = |(reason, requests)| Block::Line(format!("{} failed: {reason}", count(requests, "request")));
        counts.into_iter().map(line).collect()
    }

    fn of_waits(&self) -> Block {
        let mut grid = Grid::new(&["WAITED FOR", "AS", "BY", "LONG WAITS", "LONGEST MS"]).numbers(&[3, 4]);
        for row in &self.waits {
            let (count, longest) = (grouped(row.count), grouped(row.longest_ms));
            grid.row([&row.waited_for, &row.stage, &row.node, &count, &longest].map(Cell::new));
        }
        grid.into()
    }
}

impl View for SlowView {
    fn blocks(&self) -> Vec<Block> {
        let mut blocks = vec![self.of_requests()];
        let reasons = self.of_reasons();
        if !reasons.is_empty() {
            blocks.push(Block::Gap);
            blocks.extend(reasons);
        }
        if !self.waits.is_empty() {
            blocks.extend([Block::Gap, self.of_waits()]);
        }
        blocks
    }
}

#[cfg(test)]
mod tests {
    use slipring_dynamo::node_id::NodeId;

    use super::*;
    use crate::answer::Paint;

    /// Five puts have failed through `a`, because `b` and `c` are down.
    fn outage(with_keys: bool) -> SlowView {
        let missing = ["b", "c"].map(|node| NodeId::new(node).unwrap());
        let put = |number: u64| SlowRequest {
            at_ms: number,
            id: format!("id-{number}"),
            status: Some(503),
            error: Some("ServiceUnavailable".to_owned()),
            waited_for: Some(missing[0].clone()),
            stage: "quorum".to_owned(),
            details: Some(SlowDetails {
                missing: missing.to_vec(),
                reason: Some("quorum not reached".to_owned()),
                key: Some(format!("User-{number}")),
                ..SlowDetails::default()
            }),
            ..SlowRequest::default()
        };
        let report = SlowReport { requests: (0..5).map(put).collect(), waits: Vec::new() };
        SlowView::new([("a".to_owned(), Some(report))].into_iter(), with_keys)
    }

    fn ids(view: &SlowView) -> Vec<&str> {
        view.requests.iter().map(|row| row.id.as_str()).collect()
    }

    #[test]
    fn a_missing_quorum_names_each_of_its_nodes() {
        let mut view = outage(false);
        view.keep(Some("c"), None);
        let text = view.text(Paint::default());
        assert!(
            text.contains("b and c     quorum") && text.contains("5 requests failed: quorum not reached"),
            "{text}"
        );
    }

    #[test]
    fn the_keys_of_items_are_shown_and_searched_only_on_request() {
        let [mut without, mut with] = [false, true].map(outage);
        assert!(!serde_json::to_string(&without).unwrap().contains("User"));
        without.search("user-3");
        with.search("user-3");
        assert_eq!((ids(&without), ids(&with)), (vec![], vec!["id-3"]));
        assert!(with.text(Paint::default()).contains("User-3"));
    }

    #[test]
    fn a_page_counts_the_earlier_requests() {
        let mut view = outage(false);
        view.page(2, 2);
        assert_eq!((ids(&view), view.earlier), (vec!["id-2", "id-1"], 1));
        view.page(9, 2);
        assert_eq!((ids(&view), view.earlier), (vec![], 0));
    }
}
