//! What differs from run to run, so that a page can show real output and still be tested.

/// These list what has happened or was measured, so only their first line is compared.
const REPORTS: [&str; 15] = [
    "archive list",
    "archive on ",
    "backup list",
    "cluster replace ",
    "events",
    "history",
    "index create",
    "leaders",
    "links",
    "metadata",
    "nodes",
    "repair status",
    "slow",
    "top ",
    "where ",
];

const UNITS: [&str; 8] = ["B", "KiB", "MiB", "GiB", "ms", "s", "min", "%"];

/// The word after one of these is an id or a count of changes.
const LABELS: [&str; 4] = ["context", "epoch", "term", "(digest"];

pub(super) fn is_report(command: &str) -> bool {
    let arguments = command.strip_prefix("slipring-admin ");
    arguments.is_some_and(|arguments| REPORTS.iter().any(|report| arguments.starts_with(report)))
}

/// Replaces times, ids and measurements with `#`, and the gaps between columns with one space.
pub(super) fn masked(line: &str) -> String {
    let words: Vec<&str> = line.split_whitespace().collect();
    let is_unit = |at: usize| words.get(at).is_some_and(|word| UNITS.contains(&word.trim_end_matches([',', ':'])));
    let is_measured = |at: usize| words[at].parse::<f64>().is_ok() && is_unit(at + 1);
    let varies = |at: usize| {
        let follows_its_sign = at > 0 && (LABELS.contains(&words[at - 1]) || is_measured(at - 1));
        follows_its_sign || is_measured(at) || is_time_or_id(words[at])
    };
    let mut masked: Vec<&str> = (0..words.len()).map(|at| if varies(at) { "#" } else { words[at] }).collect();
    masked.dedup_by(|word, before| *word == "#" && *before == "#");
    masked.join(" ")
}

fn is_time_or_id(word: &str) -> bool {
    let word = word.trim_matches(['(', ')', ',', ':']);
    let is_time = word.starts_with("20") && word.contains('T') && word.ends_with('Z');
    let is_dot = word.split_once('@').is_some_and(|(_, time)| time.parse::<f64>().is_ok());
    is_time || is_dot || word.parse::<uuid::Uuid>().is_ok()
}

#[test]
fn measurements_vary_but_counts_and_items_do_not() {
    assert_eq!(
        masked("up  6 s at 2027-01-05T15:33:03.164Z: 590 B"),
        masked("up 1 min 2 s at 2028-02-01T00:00:00Z: 1.5 KiB")
    );
    assert_ne!(masked("all 3 nodes are up"), masked("all 2 nodes are up"));
    assert_ne!(masked(r#"{"id":"o1","total":5}"#), masked(r#"{"id":"o1","total":6}"#));
}
