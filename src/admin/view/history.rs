//! `history` and `events`: the histories of all members, added up.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde::Serialize;
use slipring_dynamo::history::counts::{Count, Ending, Series};
use slipring_dynamo::history::events::merged;
use slipring_dynamo::history::intervals::{Period, Point};
use slipring_messages::history::NodeHistory;

use super::units::{duration, grouped, utc};
use crate::answer::View;
use crate::blocks::{Block, Cell, Grid, alarming};

/// The text shows the course of the requests in at most this many rows. JSON has every point.
const COURSE_ROWS_MAX: usize = 12;

/// Nodes that have started within this time of each other have no gap worth mentioning.
const SAME_START_MS: u64 = 10_000;

pub struct ClusterHistory {
    pub period: Period,
    /// The node that has run longest comes first.
    nodes: Vec<(String, NodeHistory)>,
    silent: Vec<String>,
    /// What other members have kept of the silent ones.
    past: BTreeMap<String, NodeHistory>,
}

impl ClusterHistory {
    pub(crate) fn new(period: Period, replies: impl Iterator<Item = (String, Option<NodeHistory>)>) -> Self {
        let mut history = Self { period, nodes: Vec::new(), silent: Vec::new(), past: BTreeMap::new() };
        for (node, reply) in replies {
            match reply {
                Some(reply) => history.nodes.push((node, reply)),
                None => history.silent.push(node),
            }
        }
        history.nodes.sort_by_key(|(_, reply)| Reverse(reply.uptime_ms));
        history
    }

    /// Adds a copy of a member's history. Of each interval, the fullest version counts.
    pub(crate) fn complete(&mut self, node: &str, copy: NodeHistory) {
        if copy.points.is_empty() {
            return;
        }
        let known = match self.nodes.iter_mut().find(|(name, _)| name == node) {
            Some((_, own)) => own,
            None => self.past.entry(node.to_owned()).or_default(),
        };
        for (at_ms, point) in copy.points {
            if known.points.get(&at_ms).is_none_or(|own| own.count.requests < point.count.requests) {
                known.points.insert(at_ms, point);
            }
        }
        if requests_in(&known.totals) < requests_in(&copy.totals) {
            known.totals = copy.totals;
        }
    }

    /// Keeps only the requests of one member, and all events.
    pub fn of_node(mut self, node: &str) -> Self {
        for (_, history) in self.nodes.iter_mut().filter(|(name, _)| name != node) {
            history.points.clear();
            history.totals.clear();
        }
        self.past.retain(|name, _| name == node);
        self.silent.retain(|name| name == node);
        self
    }

    fn all(&self) -> impl Iterator<Item = (&String, &NodeHistory)> {
        self.nodes.iter().map(|(node, history)| (node, history)).chain(&self.past)
    }

    pub(crate) fn silence(&self) -> Option<String> {
        let nodes = self.silent.join(", ");
        (!nodes.is_empty()).then(|| format!("the history of {nodes} is missing, because there was no answer"))
    }

    /// Says whose requests the figures lack.
    pub fn gaps(&self) -> Vec<String> {
        let mut gaps = Vec::new();
        for node in &self.silent {
            gaps.push(match self.past.contains_key(node) {
                true => {
                    format!("node {node} does not answer, so its requests are shown as other members have kept them")
                }
                false => format!("the history of {node} is missing, because there was no answer"),
            });
        }
        let interval_ms = self.period.interval_ms();
        let reach_ms = self.nodes.first().map_or(0, |(_, oldest)| oldest.uptime_ms).min(self.period.length_ms());
        for (node, history) in self.nodes.iter().filter(|(_, history)| history.uptime_ms + SAME_START_MS < reach_ms) {
            let has_earlier_points = history.points.len() as u64 > history.uptime_ms / interval_ms + 2;
            if !has_earlier_points {
                let age = duration(history.uptime_ms / 1000);
                gaps.push(format!("the history of {node} begins with its start, {age} ago"));
            }
        }
        gaps
    }

    /// Returns the course of each member that has one, by name.
    pub fn points_by_node(&self) -> BTreeMap<&str, Vec<PointRow>> {
        let rows = |history: &NodeHistory| Vec::from_iter(history.points.iter().map(|(at, it)| PointRow::new(*at, it)));
        let measured = self.all().filter(|(_, history)| !history.points.is_empty());
        measured.map(|(node, history)| (node.as_str(), rows(history))).collect()
    }

    pub fn events(&self) -> EventsView {
        let by_node: Vec<_> = self.nodes.iter().map(|(node, history)| (node.as_str(), &history.events[..])).collect();
        let mut rows = Vec::new();
        for (event, mut nodes) in merged(&by_node) {
            nodes.sort_unstable();
            rows.push(EventRow {
                at_ms: event.at_ms,
                time: utc(event.at_ms),
                kind: event.kind.name(),
                event: event.text.clone(),
                reported_by: nodes.into_iter().map(str::to_owned).collect(),
            });
        }
        EventsView(rows)
    }

    pub fn requests(&self) -> RequestsView {
        let mut totals: BTreeMap<&Series, Count> = BTreeMap::new();
        for (series, count) in self.all().flat_map(|(_, history)| &history.totals) {
            *totals.entry(series).or_default() += *count;
        }
        let mut nodes: Vec<NodeRow> = self.all().map(|(node, history)| NodeRow::new(node, history)).collect();
        nodes.sort_by(|one, other| one.node.cmp(&other.node));
        RequestsView {
            last: self.period.name(),
            interval_s: self.period.interval_ms() / 1000,
            points: self.points(),
            operations: operations(&totals),
            errors: errors(&totals),
            nodes,
            silent: self.silent.clone(),
        }
    }

    fn points(&self) -> Vec<PointRow> {
        let mut sums: BTreeMap<u64, Point> = BTreeMap::new();
        for (at_ms, point) in self.all().flat_map(|(_, history)| &history.points) {
            sums.entry(*at_ms).or_default().add(point);
        }
        // Some nodes may be about to take their latest reading.
        if let Some(&last_ms) = sums.keys().next_back()
            && self.nodes.iter().any(|(_, it)| !it.points.is_empty() && !it.points.contains_key(&last_ms))
        {
            sums.pop_last();
        }
        sums.iter().map(|(at_ms, sum)| PointRow::new(*at_ms, sum)).collect()
    }
}

/// The oldest event comes first.
#[derive(Serialize)]
#[serde(transparent)]
pub struct EventsView(pub Vec<EventRow>);

#[derive(Serialize)]
pub struct EventRow {
    #[serde(skip)]
    pub at_ms: u64,
    pub time: String,
    pub kind: &'static str,
    pub event: String,
    pub reported_by: Vec<String>,
}

impl View for EventsView {
    fn blocks(&self) -> Vec<Block> {
        if self.0.is_empty() {
            return vec![Block::line("no events")];
        }
        let mut grid = Grid::new(&["TIME", "KIND", "REPORTED BY", "EVENT"]);
        for row in &self.0 {
            grid.row([&row.time, row.kind, &row.reported_by.join(", "), &row.event].map(Cell::new));
        }
        vec![grid.into()]
    }
}

#[derive(Serialize)]
pub struct RequestsView {
    last: &'static str,
    interval_s: u64,
    pub points: Vec<PointRow>,
    /// The most frequent first, as are the errors.
    operations: Vec<OperationRow>,
    errors: Vec<ErrorRow>,
    pub nodes: Vec<NodeRow>,
    /// The members that did not answer.
    pub silent: Vec<String>,
}

#[derive(Serialize)]
pub struct PointRow {
    #[serde(skip)]
    pub at_ms: u64,
    /// When the interval begins.
    time: String,
    pub reads_per_s: f64,
    pub writes_per_s: f64,
    pub rejected_per_s: f64,
    pub failed_per_s: f64,
    /// The percentiles are `null` for a single table.
    pub p50_ms: Option<f64>,
    pub p99_ms: Option<f64>,
    pub mean_ms: Option<f64>,
    pub slowest_ms: Option<f64>,
}

impl PointRow {
    pub fn new(at_ms: u64, point: &Point) -> Self {
        let rounded = |rate: f64| (rate * 1000.0).round() / 1000.0;
        Self {
            at_ms,
            time: utc(at_ms),
            reads_per_s: rounded(point.reads_per_s),
            writes_per_s: rounded(point.writes_per_s),
            rejected_per_s: rounded(point.rejected_per_s),
            failed_per_s: rounded(point.failed_per_s),
            p50_ms: point.latencies.quantile_ms(0.5),
            p99_ms: point.latencies.quantile_ms(0.99),
            mean_ms: point.count.mean_ms(),
            slowest_ms: point.count.slowest_ms(),
        }
    }
}

#[derive(Serialize)]
struct OperationRow {
    table: String,
    operation: String,
    requests: u64,
    errors: u64,
    mean_ms: Option<f64>,
    slowest_ms: Option<f64>,
}

#[derive(Serialize)]
struct ErrorRow {
    table: String,
    operation: String,
    error: String,
    outcome: Ending,
    requests: u64,
}

#[derive(Clone, Default, Serialize)]
pub struct NodeRow {
    pub node: String,
    /// The requests that clients have sent to this node.
    pub requests: u64,
    /// Over the last five minutes. 100 is one core for each worker.
    pub busy_percent: Option<u64>,
    pub disk_growth_bytes_per_hour: Option<u64>,
}

impl NodeRow {
    fn new(node: &str, history: &NodeHistory) -> Self {
        Self {
            node: node.to_owned(),
            requests: requests_in(&history.totals),
            busy_percent: history.busy_percent,
            disk_growth_bytes_per_hour: history.disk_growth_per_hour,
        }
    }
}

fn requests_in(totals: &[(Series, Count)]) -> u64 {
    totals.iter().map(|(_, count)| count.requests).sum()
}

fn operations(totals: &BTreeMap<&Series, Count>) -> Vec<OperationRow> {
    let mut sums: BTreeMap<(&str, &str), (Count, u64)> = BTreeMap::new();
    for (Series { table, kind }, count) in totals {
        let (all, errors) = sums.entry((table, &kind.operation)).or_default();
        *all += *count;
        if kind.ending != Ending::Ok {
            *errors += count.requests;
        }
    }
    let rows = sums.into_iter().map(|((table, operation), (all, errors))| OperationRow {
        table: table.to_owned(),
        operation: operation.to_owned(),
        requests: all.requests,
        errors,
        mean_ms: all.mean_ms(),
        slowest_ms: all.slowest_ms(),
    });
    let mut rows = Vec::from_iter(rows);
    rows.sort_by_key(|row| Reverse(row.requests));
    rows
}

fn errors(totals: &BTreeMap<&Series, Count>) -> Vec<ErrorRow> {
    let errors = totals.iter().filter(|(series, _)| series.kind.ending != Ending::Ok);
    let rows = errors.map(|(Series { table, kind }, count)| ErrorRow {
        table: table.clone(),
        operation: kind.operation.to_string(),
        error: kind.error.to_string(),
        outcome: kind.ending,
        requests: count.requests,
    });
    let mut rows = Vec::from_iter(rows);
    rows.sort_by_key(|row| Reverse(row.requests));
    rows
}

impl RequestsView {
    pub fn has_errors(&self) -> bool {
        !self.errors.is_empty()
    }

    pub fn rejected_and_failed(&self) -> [u64; 2] {
        let total = |has_failed| {
            let rows = self.errors.iter().filter(|row| (row.outcome == Ending::Failed) == has_failed);
            rows.map(|row| row.requests).sum()
        };
        [total(false), total(true)]
    }

    pub fn by_operation(&self) -> Block {
        if self.operations.is_empty() {
            return Block::line("no requests");
        }
        let header = ["TABLE", "OPERATION", "REQUESTS", "ERRORS", "MEAN MS", "SLOWEST MS"];
        let mut grid = Grid::new(&header).numbers(&[2, 3, 4, 5]);
        for row in &self.operations {
            grid.row([
                table_cell(&row.table),
                Cell::new(&row.operation),
                Cell::new(grouped(row.requests)),
                alarming(&grouped(row.errors), row.errors > 0),
                figure(row.mean_ms),
                figure(row.slowest_ms),
            ]);
        }
        grid.into()
    }

    pub fn by_error(&self, rows_max: usize) -> Block {
        if self.errors.is_empty() {
            return Block::line("no errors");
        }
        let mut grid = Grid::new(&["TABLE", "OPERATION", "ERROR", "OUTCOME", "REQUESTS"]).numbers(&[4]);
        for row in self.errors.iter().take(rows_max) {
            let has_failed = row.outcome == Ending::Failed;
            grid.row([
                table_cell(&row.table),
                Cell::new(&row.operation),
                Cell::new(&row.error),
                alarming(if has_failed { "failed" } else { "rejected" }, has_failed),
                Cell::new(grouped(row.requests)),
            ]);
        }
        grid.into()
    }

    pub fn by_node(&self) -> Block {
        let mut grid = Grid::new(&["NODE", "REQUESTS", "BUSY", "DISK GROWTH/H"]).numbers(&[1, 2, 3]);
        for row in &self.nodes {
            let busy = row.busy_percent.map(|percent| format!("{percent} %"));
            let growth = row.disk_growth_bytes_per_hour.map(super::units::bytes);
            let [busy, growth] = [busy, growth].map(|known| known.unwrap_or_else(|| "-".to_owned()));
            grid.row([row.node.clone(), grouped(row.requests), busy, growth]);
        }
        grid.into()
    }

    fn course(&self) -> Block {
        let header = ["FROM", "READS/S", "WRITES/S", "REJECTED/S", "FAILED/S", "SLOWEST MS"];
        let mut grid = Grid::new(&header).numbers(&[1, 2, 3, 4, 5]);
        for points in self.points.chunks(self.points.len().div_ceil(COURSE_ROWS_MAX).max(1)) {
            let mean =
                |of: fn(&PointRow) -> f64| figure(Some(points.iter().map(of).sum::<f64>() / points.len() as f64));
            grid.row([
                Cell::new(points[0].time.replace(".000", "")),
                mean(|point| point.reads_per_s),
                mean(|point| point.writes_per_s),
                mean(|point| point.rejected_per_s),
                mean(|point| point.failed_per_s),
                figure(points.iter().filter_map(|point| point.slowest_ms).reduce(f64::max)),
            ]);
        }
        grid.into()
    }
}

impl View for RequestsView {
    fn blocks(&self) -> Vec<Block> {
        let parts = [self.course(), self.by_operation(), self.by_error(usize::MAX), self.by_node()];
        parts.map(|part| [part]).join(&Block::Gap)
    }
}

fn table_cell(table: &str) -> Cell {
    Cell::new(if table.is_empty() { "(none)" } else { table })
}

fn figure(value: Option<f64>) -> Cell {
    Cell::new(value.map_or_else(|| "-".to_owned(), |value| format!("{value:.2}")))
}
