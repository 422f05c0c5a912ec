//! `triggers`.

use std::collections::BTreeMap;

use serde::Serialize;
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::triggers::checkpoint::Incident;
use slipring_messages::triggers::{TriggerReport, TriggerState};

use super::units::{duration, grouped, utc};
use crate::answer::View;
use crate::blocks::{Block, Cell, Grid, alarming};

/// The state of a trigger whose node does not have it.
const MISSING: &str = "missing";

/// The triggers in the file of one member.
pub(crate) struct MemberTriggers {
    pub(crate) node: NodeId,
    pub(crate) triggers: Vec<TriggerReport>,
}

/// All triggers, by name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub(crate) struct TriggersView(Vec<TriggerRow>);

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
struct TriggerRow {
    name: String,
    table: String,
    receiver: String,
    state: &'static str,
    node: Option<String>,
    problem: Option<String>,
    /// The figures are `null` unless the trigger's node reports them.
    delay_ms: Option<u64>,
    delivered: Option<u64>,
    skipped: Option<u64>,
    gaps: Option<u64>,
    last_error: Option<IncidentView>,
    last_loss: Option<IncidentView>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
struct IncidentView {
    time: String,
    what: String,
}

impl From<&Incident> for IncidentView {
    fn from(Incident { at_ms, what }: &Incident) -> Self {
        Self { time: utc(*at_ms), what: what.clone() }
    }
}

impl TriggersView {
    pub(crate) fn new(answers: &[MemberTriggers], shows_table: impl Fn(&str) -> bool) -> Self {
        let mut by_name: BTreeMap<&str, Vec<(&NodeId, &TriggerReport)>> = BTreeMap::new();
        for MemberTriggers { node, triggers } in answers {
            for report in triggers.iter().filter(|report| shows_table(&report.table)) {
                by_name.entry(&report.name).or_default().push((node, report));
            }
        }
        Self(by_name.values().filter_map(|reports| TriggerRow::new(reports, answers)).collect())
    }

    /// Returns a warning for each trigger that does not run because the members' files differ. No
    /// node can tell that by itself.
    pub(crate) fn warnings(&self) -> impl Iterator<Item = String> {
        let missing = self.0.iter().filter(|row| row.state == MISSING);
        missing.filter_map(|row| Some(format!("the trigger `{}` does not run: {}", row.name, row.problem.as_ref()?)))
    }
}

impl TriggerRow {
    fn new(reports: &[(&NodeId, &TriggerReport)], answers: &[MemberTriggers]) -> Option<Self> {
        let is_own = |(node, report): &(&NodeId, &TriggerReport)| report.node.as_ref() == Some(node);
        let is_enabled = |report: &TriggerReport| report.state != TriggerState::Disabled;
        let best = reports.iter().max_by_key(|entry| (is_own(entry), entry.1.node.is_some(), is_enabled(entry.1)))?;
        let report = best.1;
        let has_it = |node| reports.iter().any(|(member, report)| *member == node && is_enabled(report));
        let (state, problem) = match report.node.as_ref().filter(|_| !is_own(best)) {
            None => (report.state.name(), report.problem.clone()),
            Some(node) if answers.iter().any(|answer| answer.node == *node) && !has_it(node) => {
                let problem = format!("{node} should run it, but its streams.triggers_file lacks it or disables it");
                (MISSING, Some(problem))
            }
            Some(node) => ("unknown", Some(format!("{node} should run it, but has not confirmed that"))),
        };
        let totals = is_own(best).then_some(&report.totals);
        // A loss that no checkpoint has survived is known only to the node that has noticed it.
        let last_loss = reports.iter().filter_map(|(_, report)| report.totals.last_loss.as_ref()).max();
        Some(Self {
            name: report.name.clone(),
            table: report.table.clone(),
            receiver: report.receiver.clone(),
            state,
            node: report.node.as_ref().map(ToString::to_string),
            problem,
            delay_ms: totals.map(|_| report.delay_ms),
            delivered: totals.map(|totals| totals.delivered),
            skipped: totals.map(|totals| totals.skipped),
            gaps: totals.map(|totals| totals.gaps),
            last_error: totals.and_then(|totals| totals.last_error.as_ref()).map(Into::into),
            last_loss: last_loss.map(Into::into),
        })
    }

    fn remarks(&self) -> impl Iterator<Item = String> {
        let name = &self.name;
        let problem = self.problem.as_ref().map(|problem| format!("`{name}` is {}: {problem}", self.state));
        let error = self.last_error.as_ref().filter(|error| Some(&error.what) != self.problem.as_ref());
        let error = error.map(|error| format!("`{name}` had its last error at {}: {}", error.time, error.what));
        let loss = self.last_loss.as_ref();
        let loss = loss.map(|loss| format!("`{name}` last missed changes at {}: {}", loss.time, loss.what));
        [problem, error, loss].into_iter().flatten()
    }
}

impl View for TriggersView {
    fn blocks(&self) -> Vec<Block> {
        if self.0.is_empty() {
            return vec![Block::line("no triggers: the file that streams.triggers_file names defines them")];
        }
        let header = ["TRIGGER", "TABLE", "STATE", "NODE", "DELAY", "DELIVERED", "SKIPPED", "GAPS", "RECEIVER"];
        let mut grid = Grid::new(&header).numbers(&[4, 5, 6, 7]);
        let figure = |figure: Option<u64>| figure.map_or_else(|| "-".to_owned(), grouped);
        for row in &self.0 {
            grid.row([
                Cell::new(&row.name),
                Cell::new(&row.table),
                alarming(row.state, row.problem.is_some()),
                Cell::new(row.node.as_deref().unwrap_or("-")),
                Cell::new(row.delay_ms.map_or_else(|| "-".to_owned(), |delay_ms| duration(delay_ms / 1_000))),
                Cell::new(figure(row.delivered)),
                alarming(&figure(row.skipped), row.skipped > Some(0)),
                alarming(&figure(row.gaps), row.gaps > Some(0)),
                Cell::new(&row.receiver),
            ]);
        }
        let remarks = self.0.iter().flat_map(TriggerRow::remarks).map(Block::Line);
        std::iter::once(grid.into()).chain(remarks).collect()
    }
}
