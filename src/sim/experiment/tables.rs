//! The results of an experiment as tables of text. The command line and the console show the same
//! cells.

use std::fmt;

use comfy_table::presets::ASCII_MARKDOWN;
use comfy_table::{CellAlignment, ContentArrangement};
use serde::{Deserialize, Serialize};

use super::availability::Tolerance;
use super::balance::{Efficiency, Imbalance};
use super::copies::AGREEMENT_MAX;
use super::freshness::Share;
use super::gossip::Detected;
use super::movement::Moved;
use super::outcome::{Figures, Findings, Outcome, Trial};
use super::timeline::Timeline;

/// The title of the table with the answers, the stale reads and the lost writes.
pub const CONSISTENCY: &str = "Consistency";

pub const LATENCY: &str = "Latency";

pub const PUBLISHED: &str = "Beside the published means";

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Table {
    pub title: String,
    pub header: Vec<String>,
    /// How many columns hold text. All further ones hold numbers.
    pub texts: usize,
    pub rows: Vec<Vec<String>>,
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut table = comfy_table::Table::new();
        table.load_style(ASCII_MARKDOWN).set_content_arrangement(ContentArrangement::Disabled);
        table.set_header(&self.header).add_rows(&self.rows);
        for column in table.column_iter_mut().skip(self.texts) {
            column.set_cell_alignment(CellAlignment::Right);
        }
        table.fmt(f)
    }
}

impl Outcome {
    /// Returns the results as Markdown tables.
    #[must_use]
    pub fn to_text(&self) -> String {
        let timelines = self.timelines().map(steps);
        let tables: Vec<String> = self.tables().into_iter().chain(timelines).map(|table| table.to_string()).collect();
        format!("{} (seed {})\n\n{}", self.title, self.seed, tables.join("\n\n"))
    }

    pub fn tables(&self) -> Vec<Table> {
        let tables = match &self.findings {
            Findings::Trials(trials) => {
                vec![latencies(trials), consistency(trials), errors(trials), freshness(trials), published(trials)]
            }
            Findings::Balance { efficiencies, imbalances } => vec![efficiency(efficiencies), imbalance(imbalances)],
            Findings::Movement(moved) => vec![movement(moved)],
            Findings::Availability(tolerances) => vec![availability(tolerances)],
            Findings::Detection(detected) => vec![detection(detected)],
        };
        tables.into_iter().filter(|table| !table.rows.is_empty()).collect()
    }

    pub fn timelines(&self) -> impl Iterator<Item = &Timeline> {
        let trials = if let Findings::Trials(trials) = &self.findings { trials.as_slice() } else { &[] };
        trials.iter().filter_map(|trial| trial.timeline.as_ref())
    }
}

fn table(title: &str, header: &[&str], texts: usize, rows: impl Iterator<Item = Vec<String>>) -> Table {
    let header = header.iter().map(ToString::to_string).collect();
    Table { title: title.to_owned(), header, texts, rows: rows.collect() }
}

fn optional(cell: Option<String>) -> String {
    cell.unwrap_or_else(|| "-".to_owned())
}

fn steps(timeline: &Timeline) -> Table {
    let rows = timeline.steps.iter().map(|step| vec![step.at_ms.to_string(), step.text.clone()]);
    table("Timeline", &["ms", "step"], 2, rows)
}

fn consistency(trials: &[Trial]) -> Table {
    let header = [
        "case",
        "last get",
        "requests took",
        "lost writes",
        "stale reads",
        "most siblings read",
        "replicas agree after",
    ];
    let agreed = |after_ms: Option<u64>| match after_ms {
        Some(after_ms) => format!("{after_ms} ms"),
        None => format!("over {} s", AGREEMENT_MAX.as_secs()),
    };
    let row = |trial: &Trial| {
        vec![
            trial.case.name.clone(),
            optional(trial.last_answer.clone()),
            format!("{} ms", trial.duration_ms),
            optional(trial.convergence.map(|it| it.lost_writes.to_string())),
            format!("{} of {}", trial.stale_gets, trial.get.sample.sorted().len()),
            trial.most_siblings.to_string(),
            optional(trial.convergence.map(|it| agreed(it.agreed_after_ms))),
        ]
    };
    table(CONSISTENCY, &header, 2, trials.iter().map(row))
}

fn errors(trials: &[Trial]) -> Table {
    let kinds = trials.iter().flat_map(|trial| [(trial, "get", &trial.get), (trial, "put", &trial.put)]);
    let rows = kinds.flat_map(|(trial, kind, figures)| {
        let errors = figures.errors.iter();
        errors
            .map(move |(cause, count)| vec![trial.case.name.clone(), kind.to_owned(), cause.clone(), count.to_string()])
    });
    table("Errors", &["case", "request", "error", "count"], 3, rows)
}

fn freshness(trials: &[Trial]) -> Table {
    let cells = |share: Share| [share.all.to_string(), optional(share.percent().map(|it| format!("{it:.1} %")))];
    let rows = trials.iter().flat_map(|trial| {
        let all = trial.freshness.iter();
        all.map(|one| {
            [[trial.case.name.clone(), one.after_ms.to_string()], cells(one.gets), cells(one.replies)].concat()
        })
    });
    table("Freshness", &["case", "ms after the put", "gets", "fresh gets", "replies", "fresh replies"], 1, rows)
}

fn availability(tolerances: &[Tolerance]) -> Table {
    let row = |one: &Tolerance| {
        let ring = if one.is_grown { "grown" } else { "founded" };
        let [nodes, claimed, best, worst] = [one.nodes, one.claimed, one.best, one.worst].map(|it| it.to_string());
        vec![ring.to_owned(), nodes, claimed, best, format!("{:.2}", one.random), worst]
    };
    let header = ["ring", "nodes", "claimed", "at best", "at random", "at worst"];
    table("Failures that every key survives", &header, 1, tolerances.iter().map(row))
}

fn detection(detected: &[Detected]) -> Table {
    let row = |one: &Detected| {
        let mut row = vec![(if one.shortens { "shortening" } else { "fixed" }).to_owned(), one.interval_ms.to_string()];
        row.extend([one.idle_messages_per_s, one.failure_messages_per_s].map(|rate| format!("{rate:.1}")));
        row.extend(
            [one.detected_mean_ms, one.detected_error_ms, one.false_downs_per_hour].map(|it| format!("{it:.0}")),
        );
        row
    };
    let header = [
        "interval",
        "ms",
        "idle messages/s",
        "during a failure",
        "detected after ms",
        "standard error",
        "false downs/h",
    ];
    table("Failure detection", &header, 1, detected.iter().map(row))
}

fn latencies(trials: &[Trial]) -> Table {
    let header = [
        "case",
        "request",
        "answered",
        "failed",
        "mean ms",
        "sd",
        "p50",
        "p99",
        "p99.9",
        "most",
        "floor",
        "over floor",
        "published",
        "per second",
        "busiest node",
    ];
    let with_unit = |number: Option<f64>, unit: &str| optional(number.map(|number| format!("{number:.2}{unit}")));
    let row = |trial: &Trial, name: &str, figures: &Figures, published: Option<f64>| {
        let summary = figures.sample.summary();
        let mut row = vec![trial.case.name.clone(), name.to_owned()];
        row.extend([summary.count, figures.failed].map(|count| count.to_string()));
        let if_answered = |cell: String| optional((summary.count > 0).then_some(cell));
        row.extend([summary.mean, summary.deviation].map(|ms| if_answered(format!("{ms:.2}"))));
        row.extend([summary.p50, summary.p99, summary.p999, summary.most].map(|ms| if_answered(format!("{ms:.0}"))));
        row.push(if_answered(format!("{:.2}", figures.floor_ms)));
        row.extend([with_unit(figures.over_floor_percent(), " %"), with_unit(published, "")]);
        row.extend([format!("{:.0}", figures.per_second), format!("{:.2}x", trial.busiest())]);
        row
    };
    let rows = trials.iter().flat_map(|trial| {
        let published = trial.case.published;
        let both = [("get", &trial.get, published.get_mean_ms), ("put", &trial.put, published.put_mean_ms)];
        let asked = both.into_iter().filter(|(_, figures, _)| figures.sample.summary().count + figures.failed > 0);
        asked.map(|(name, figures, published)| row(trial, name, figures, published)).collect::<Vec<_>>()
    });
    table(LATENCY, &header, 2, rows)
}

fn published(trials: &[Trial]) -> Table {
    let mut rows = Vec::new();
    for Trial { case, get, put, .. } in trials {
        for (request, figures, published) in
            [("get", get, case.published.get_mean_ms), ("put", put, case.published.put_mean_ms)]
        {
            let Some(published) = published else { continue };
            let means = [figures.sample.mean(), figures.floor_ms, published].map(|ms| format!("{ms:.2}"));
            rows.push([case.name.clone(), request.to_owned()].into_iter().chain(means).collect());
        }
    }
    table(PUBLISHED, &["case", "request", "simulated ms", "floor ms", "published ms"], 2, rows.into_iter())
}

fn efficiency(efficiencies: &[Efficiency]) -> Table {
    let row = |one: &Efficiency| {
        let numbers = [one.claimed, one.bound, one.random_tokens].map(|share| format!("{share:.3}"));
        [vec![one.partitions.to_string(), one.nodes.to_string()], numbers.to_vec()].concat()
    };
    table(
        "Balance efficiency",
        &["partitions", "nodes", "efficiency", "bound", "random tokens"],
        0,
        efficiencies.iter().map(row),
    )
}

fn imbalance(imbalances: &[Imbalance]) -> Table {
    let row = |one: &Imbalance| {
        let partitions = one.partitions.map_or_else(|| "even".to_owned(), |partitions| partitions.to_string());
        let numbers = [one.out_of_balance_percent, one.deviation_percent].map(|percent| format!("{percent:.1} %"));
        [vec![partitions, one.load.to_string()], numbers.to_vec()].concat()
    };
    table("Imbalance", &["partitions", "requests", "out of balance", "sd"], 0, imbalances.iter().map(row))
}

fn movement(moved: &[Moved]) -> Table {
    let header = ["partitions", "nodes", "owners moved", "least", "over least", "copies moved", "least", "over least"];
    let row = |one: &Moved| {
        let nodes = format!("{} to {}", one.nodes_before, one.nodes_after);
        let counts = |all: usize, least: usize, over: f64| [all.to_string(), least.to_string(), format!("{over:.2}x")];
        let owners = counts(one.owners, one.owners_least, one.owners_over_least());
        let copies = counts(one.copies, one.copies_least, one.copies_over_least());
        [vec![one.partitions.to_string(), nodes], owners.to_vec(), copies.to_vec()].concat()
    };
    table("Movement", &header, 0, moved.iter().map(row))
}
