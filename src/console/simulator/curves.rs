//! The latency densities of all runs so far. The page carries them in its form, so the node keeps
//! nothing for a visitor.

use serde::{Deserialize, Serialize};
use slipring_sim::chart::{Line, Panel};
use slipring_sim::experiment::tables::{LATENCY, Table};
use xxhash_rust::xxh3::xxh3_64;

use super::worker::Report;
use crate::console::fields::Fields;

/// More lines could not be told apart, so the earliest runs give way.
const CURVES_MAX: usize = 16;

/// The columns of the latency table that are kept for earlier runs.
const FIGURES: [&str; 5] = ["request", "mean ms", "sd", "p99.9", "failed"];

/// The plots of one run.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Curve {
    /// A hash of the name and the plots, so that a repeated run is drawn once.
    id: u64,
    number: u32,
    name: String,
    panels: Vec<Panel>,
    /// The cells of [`FIGURES`], for gets and for puts.
    #[serde(default)]
    figures: Vec<Vec<String>>,
}

/// Returns the curves of the form, unless they are cleared, and then that of the new run.
pub(super) fn with_run(form: &Fields, name: String, report: &Report) -> Vec<Curve> {
    let panels = &report.panels;
    let mut curves = if form.get("clear").is_some() { Vec::new() } else { of_form(form) };
    let id = xxh3_64(&serde_json::to_vec(&(&name, panels)).unwrap_or_default());
    if curves.iter().all(|curve| curve.id != id) {
        let number = curves.last().map_or(1, |last| last.number.saturating_add(1));
        curves.push(Curve { id, number, name, panels: panels.clone(), figures: figures_of(report) });
    }
    curves.split_off(curves.len().saturating_sub(CURVES_MAX))
}

fn figures_of(report: &Report) -> Vec<Vec<String>> {
    let Some(table) = report.tables.iter().find(|table| table.title == LATENCY) else { return Vec::new() };
    let columns = FIGURES.map(|name| table.header.iter().position(|label| label == name));
    let cells = |row: &Vec<String>| columns.iter().flatten().map(|column| row[*column].clone()).collect();
    table.rows.iter().map(cells).collect()
}

/// Returns the figures of all runs, the latest first.
pub(super) fn comparison(curves: &[Curve]) -> Table {
    let header = ["run"].into_iter().chain(FIGURES).map(str::to_owned).collect();
    let mut rows = Vec::new();
    for curve in curves.iter().rev() {
        rows.extend(curve.figures.iter().map(|cells| [vec![curve.number.to_string()], cells.clone()].concat()));
    }
    Table { title: String::new(), header, texts: 2, rows }
}

pub(super) fn of_form(form: &Fields) -> Vec<Curve> {
    form.all("curve").filter_map(|curve| serde_json::from_str(curve).ok()).take(CURVES_MAX).collect()
}

impl Curve {
    pub(super) fn to_field(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }
}

/// Draws the runs on top of each other. Each has the same position, and so the same colour, in
/// every panel.
pub(super) fn overlay(curves: &[Curve]) -> Vec<Panel> {
    let mut panels: Vec<Panel> = curves.iter().flat_map(|curve| curve.panels.clone()).collect();
    panels.sort_by(|one, other| one.title.cmp(&other.title));
    panels.dedup_by(|one, other| one.title == other.title);
    for panel in &mut panels {
        let line = |curve: &Curve| {
            let own = curve.panels.iter().find(|own| own.title == panel.title).and_then(|own| own.lines.first());
            let points = own.map(|line| line.points.clone()).unwrap_or_default();
            Line { name: format!("{}. {}", curve.number, curve.name), points }
        };
        panel.lines = curves.iter().map(line).collect();
    }
    panels
}
