//! Turns the outcome of an experiment into a chart.

use super::balance::{Efficiency, Imbalance};
use super::movement::Moved;
use super::outcome::{Figures, Findings, Outcome, Trial};
use super::plan::{Experiment, Panel as Quantity, Plot, Subject};
use crate::chart::{Chart, Line, Panel, SeriesLabelPosition, lines};

pub(super) fn figure(experiment: &Experiment, outcome: &Outcome) -> Chart {
    let panels = match (&outcome.findings, &experiment.subject) {
        (Findings::Trials(trials), Subject::Cluster { plot: Plot::Lines { panels, x_label }, .. }) => {
            panels.iter().map(|panel| of_quantity(*panel, x_label, trials)).collect()
        }
        (Findings::Trials(trials), _) => {
            vec![distribution("get", trials, |trial| &trial.get), distribution("put", trials, |trial| &trial.put)]
        }
        (Findings::Balance { efficiencies, imbalances }, _) => {
            vec![of_imbalance(imbalances), of_efficiency(efficiencies)]
        }
        (Findings::Movement(moved), _) => vec![
            of_movement("partitions with another owner", moved, Moved::owners_over_least),
            of_movement("copies to be fetched", moved, Moved::copies_over_least),
        ],
    };
    Chart { title: outcome.title.clone(), panels: panels.into_iter().filter(|panel| !panel.lines.is_empty()).collect() }
}

/// Plots the cumulative distribution of latencies.
fn distribution(name: &str, trials: &[Trial], figures: impl Fn(&Trial) -> &Figures) -> Panel {
    let line = |trial: &Trial| Line { name: trial.case.name.clone(), points: steps(figures(trial).sample.sorted()) };
    Panel {
        title: format!("{name} latency"),
        x_label: "ms".to_owned(),
        y_label: "% of requests".to_owned(),
        x_is_logarithm: false,
        marks: false,
        names_at: SeriesLabelPosition::LowerRight,
        lines: trials.iter().map(line).filter(|line| !line.points.is_empty()).collect(),
    }
}

/// Returns the corners of the cumulative distribution's step curve, with shares in percent.
fn steps(sorted: &[f64]) -> Vec<(f64, f64)> {
    let percent = |count: usize| count as f64 * 100.0 / sorted.len() as f64;
    let mut below = 0;
    let groups = sorted.chunk_by(|a, b| a == b);
    let corners = groups.flat_map(|group| {
        let before = percent(below);
        below += group.len();
        [(group[0], before), (group[0], percent(below))]
    });
    corners.collect()
}

fn of_quantity(panel: Quantity, x_label: &str, trials: &[Trial]) -> Panel {
    let (title, y_label) = match panel {
        Quantity::GetMean => ("mean of gets", "ms"),
        Quantity::PutMean => ("mean of puts", "ms"),
        Quantity::GetP99 => ("99th percentile of gets", "ms"),
        Quantity::PutP99 => ("99th percentile of puts", "ms"),
        Quantity::GetRate => ("gets", "per second"),
        Quantity::PutRate => ("puts", "per second"),
        Quantity::Busiest => ("busiest node", "of the mean"),
    };
    let points = trials.iter().map(|trial| (trial.case.series.clone(), (trial.case.x, trial.quantity(panel))));
    Panel {
        title: title.to_owned(),
        x_label: x_label.to_owned(),
        y_label: y_label.to_owned(),
        x_is_logarithm: false,
        marks: true,
        names_at: SeriesLabelPosition::UpperLeft,
        lines: lines(points),
    }
}

fn of_imbalance(imbalances: &[Imbalance]) -> Panel {
    let name = |one: &Imbalance| one.partitions.map_or_else(|| "even".to_owned(), |q| format!("{q} partitions"));
    let points = imbalances.iter().map(|one| (name(one), ((one.load as f64).log10(), one.out_of_balance_percent)));
    Panel {
        title: "imbalance against load".to_owned(),
        x_label: "requests in an interval".to_owned(),
        y_label: "% of nodes out of balance".to_owned(),
        x_is_logarithm: true,
        marks: true,
        names_at: SeriesLabelPosition::UpperRight,
        lines: lines(points),
    }
}

fn of_efficiency(efficiencies: &[Efficiency]) -> Panel {
    let claimed = efficiencies.iter().map(|one| (format!("{}", one.partitions), (one.nodes as f64, one.claimed)));
    let drawn = efficiencies
        .iter()
        .map(|one| (format!("{} random tokens", one.partitions), (one.nodes as f64, one.random_tokens)));
    Panel {
        title: "balance efficiency".to_owned(),
        x_label: "nodes".to_owned(),
        y_label: "mean load / greatest load".to_owned(),
        x_is_logarithm: false,
        marks: true,
        names_at: SeriesLabelPosition::LowerLeft,
        lines: lines(claimed.chain(drawn)),
    }
}

/// Plots joins and leaves against the number of nodes after each change.
fn of_movement(title: &str, moved: &[Moved], over_least: fn(&Moved) -> f64) -> Panel {
    let name =
        |one: &Moved| format!("{} partitions, {}", one.partitions, if one.is_join() { "joins" } else { "leaves" });
    let points = moved.iter().map(|one| (name(one), (one.nodes_after as f64, over_least(one))));
    Panel {
        title: title.to_owned(),
        x_label: "nodes after the change".to_owned(),
        y_label: "times the least".to_owned(),
        x_is_logarithm: false,
        marks: true,
        names_at: SeriesLabelPosition::LowerRight,
        lines: lines(points),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::steps;

    proptest! {
        #[test]
        fn steps_rise_monotonically_from_0_to_100_percent(numbers in prop::collection::vec(0_u32..20, 1..100)) {
            let mut sorted: Vec<f64> = numbers.into_iter().map(f64::from).collect();
            sorted.sort_by(f64::total_cmp);
            let steps = steps(&sorted);
            prop_assert_eq!((steps[0].1, steps[steps.len() - 1].1), (0.0, 100.0));
            prop_assert!(steps.windows(2).all(|pair| pair[0].0 <= pair[1].0 && pair[0].1 <= pair[1].1));
            prop_assert_eq!(steps.len() % 2, 0);
        }
    }
}
