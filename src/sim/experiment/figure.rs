//! Turns the outcome of an experiment into a chart.

use super::availability::Tolerance;
use super::balance::{Efficiency, Imbalance};
use super::freshness::{Freshness, Share};
use super::gossip::Detected;
use super::movement::Moved;
use super::outcome::{Figures, Findings, Outcome, Trial};
use super::plan::{Experiment, Panel as Quantity, Plot, Subject};
use crate::chart::{Chart, Line, Panel, SeriesLabelPosition, lines};

/// If the slowest request takes this many times the median, a linear axis would hide all others.
const LONG_TAIL: f64 = 30.0;

pub(super) fn figure(experiment: &Experiment, outcome: &Outcome) -> Chart {
    let panels = match (&outcome.findings, &experiment.subject) {
        (Findings::Trials(trials), Subject::Cluster { plot: Plot::Lines { panels, x_label }, .. }) => {
            panels.iter().map(|panel| of_quantity(*panel, x_label, trials)).collect()
        }
        (Findings::Trials(trials), Subject::Cluster { plot: Plot::Density, .. }) => {
            vec![density("get", trials, |trial| &trial.get), density("put", trials, |trial| &trial.put)]
        }
        (Findings::Trials(trials), Subject::Cluster { plot: Plot::FreshReads, .. }) => {
            of_freshness("% of gets that are fresh", trials, |one| one.gets)
        }
        (Findings::Trials(trials), Subject::Cluster { plot: Plot::FreshReplies, .. }) => {
            of_freshness("% of replies that are fresh", trials, |one| one.replies)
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
        (Findings::Availability(tolerances), _) => vec![
            of_availability("a ring founded at this size", tolerances.iter().filter(|one| !one.is_grown)),
            of_availability("a ring grown node by node", tolerances.iter().filter(|one| one.is_grown)),
        ],
        (Findings::Detection(detected), _) => vec![
            of_detection(["traffic during a failure", "messages/s of a node"], detected, |it| {
                it.failure_messages_per_s
            }),
            of_detection(["time to detect a failure", "ms"], detected, |it| it.detected_mean_ms),
        ],
    };
    Chart { title: outcome.title.clone(), panels: panels.into_iter().filter(|panel| !panel.lines.is_empty()).collect() }
}

/// Returns a panel with marked points on linear axes.
fn panel(title: &str, [x_label, y_label]: [&str; 2], names_at: SeriesLabelPosition, lines: Vec<Line>) -> Panel {
    let [title, x_label, y_label] = [title, x_label, y_label].map(str::to_owned);
    Panel { title, x_label, y_label, x_is_logarithm: false, marks: true, names_at, lines }
}

fn density(name: &str, trials: &[Trial], figures: impl Fn(&Trial) -> &Figures) -> Panel {
    let in_percent = |trial| figures(trial).sample.density().into_iter().map(|(ms, share)| (ms, share * 100.0));
    let points = trials.iter().flat_map(|trial| in_percent(trial).map(|point| (trial.case.name.clone(), point)));
    let labels = ["ms", "% of requests per ms, smoothed"];
    Panel { marks: false, ..panel(&format!("{name} latency"), labels, SeriesLabelPosition::UpperRight, lines(points)) }
}

fn of_freshness(y_label: &str, trials: &[Trial], share: fn(&Freshness) -> Share) -> Vec<Panel> {
    let of_series = |series: &[Trial]| {
        let points = series.iter().flat_map(|trial| {
            let all = trial.freshness.iter();
            all.filter_map(|one| Some((trial.case.name.clone(), (one.after_ms as f64, share(one).percent()?))))
        });
        let labels = ["ms between the put's answer and the get", y_label];
        panel(&series[0].case.series, labels, SeriesLabelPosition::LowerRight, lines(points))
    };
    trials.chunk_by(|one, other| one.case.series == other.case.series).map(of_series).collect()
}

fn of_availability<'a>(title: &str, tolerances: impl Iterator<Item = &'a Tolerance>) -> Panel {
    let points = tolerances.flat_map(|one| {
        let [claimed, best, worst] = [one.claimed, one.best, one.worst].map(|count| count as f64);
        [("claimed", claimed), ("at best", best), ("at random", one.random), ("at worst", worst)]
            .map(|(name, failures)| (name.to_owned(), (one.nodes as f64, failures)))
    });
    panel(title, ["nodes", "failures that every key survives"], SeriesLabelPosition::UpperLeft, lines(points))
}

fn of_detection([title, y_label]: [&str; 2], detected: &[Detected], quantity: fn(&Detected) -> f64) -> Panel {
    let name = |one: &Detected| (if one.shortens { "shortening" } else { "fixed" }).to_owned();
    let points = detected.iter().map(|one| (name(one), (one.interval_ms as f64, quantity(one))));
    panel(title, ["gossip interval in ms", y_label], SeriesLabelPosition::LowerRight, lines(points))
}

/// Plots the cumulative distribution of latencies.
fn distribution(name: &str, trials: &[Trial], figures: impl Fn(&Trial) -> &Figures) -> Panel {
    let summaries = || trials.iter().map(|trial| figures(trial).sample.summary());
    let x_is_logarithm = summaries().any(|summary| summary.most > LONG_TAIL * summary.p50.max(1.0));
    let x = |ms: f64| if x_is_logarithm { ms.max(1.0).log10() } else { ms };
    let points = trials.iter().flat_map(|trial| {
        let steps = steps(figures(trial).sample.sorted()).into_iter();
        steps.map(|(ms, percent)| (trial.case.name.clone(), (x(ms), percent)))
    });
    let linear =
        panel(&format!("{name} latency"), ["ms", "% of requests"], SeriesLabelPosition::LowerRight, lines(points));
    Panel { marks: false, x_is_logarithm, ..linear }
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

fn of_quantity(quantity: Quantity, x_label: &str, trials: &[Trial]) -> Panel {
    let (title, y_label) = match quantity {
        Quantity::GetMean => ("mean of gets", "ms"),
        Quantity::PutMean => ("mean of puts", "ms"),
        Quantity::GetP99 => ("99th percentile of gets", "ms"),
        Quantity::PutP99 => ("99th percentile of puts", "ms"),
        Quantity::GetRate => ("gets", "per second"),
        Quantity::PutRate => ("puts", "per second"),
        Quantity::Busiest => ("busiest node", "of the mean"),
        Quantity::Failed => ("failed requests", "%"),
        Quantity::Stale => ("stale gets", "%"),
    };
    let points = trials.iter().map(|trial| (trial.case.series.clone(), (trial.case.x, trial.quantity(quantity))));
    panel(title, [x_label, y_label], SeriesLabelPosition::UpperLeft, lines(points))
}

fn of_imbalance(imbalances: &[Imbalance]) -> Panel {
    let name = |one: &Imbalance| one.partitions.map_or_else(|| "even".to_owned(), |q| format!("{q} partitions"));
    let points = imbalances.iter().map(|one| (name(one), ((one.load as f64).log10(), one.out_of_balance_percent)));
    let labels = ["requests in an interval", "% of nodes out of balance"];
    let linear = panel("imbalance against load", labels, SeriesLabelPosition::UpperRight, lines(points));
    Panel { x_is_logarithm: true, ..linear }
}

fn of_efficiency(efficiencies: &[Efficiency]) -> Panel {
    let claimed = efficiencies.iter().map(|one| (format!("{}", one.partitions), (one.nodes as f64, one.claimed)));
    let drawn = efficiencies
        .iter()
        .map(|one| (format!("{} random tokens", one.partitions), (one.nodes as f64, one.random_tokens)));
    let labels = ["nodes", "mean load / greatest load"];
    panel("balance efficiency", labels, SeriesLabelPosition::LowerLeft, lines(claimed.chain(drawn)))
}

/// Plots joins and leaves against the number of nodes after each change.
fn of_movement(title: &str, moved: &[Moved], over_least: fn(&Moved) -> f64) -> Panel {
    let name =
        |one: &Moved| format!("{} partitions, {}", one.partitions, if one.is_join() { "joins" } else { "leaves" });
    let points = moved.iter().map(|one| (name(one), (one.nodes_after as f64, over_least(one))));
    panel(title, ["nodes after the change", "times the least"], SeriesLabelPosition::LowerRight, lines(points))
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
