//! Parses an experiment file into an [`Experiment`], or reports all of its problems.

use std::path::Path;

use slipring_config::{ConfigError, Fault, Origin, Problem};

use super::document::{Part, Reading};
use super::plan::{
    Availability, Balance, Case, Detection, Experiment, FaultKind, Panel, PlannedFault, Plot, Published, Relocation,
    Setup, Subject,
};
use super::read_setup::{NODES_MAX, OUTAGES, PARTITIONS_MAX, REQUESTS_MAX, TIME_MAX_MS, check, setup};

/// The search for the best order of failures takes a time that is exponential in the nodes.
const AVAILABILITY_NODES_MAX: u64 = 24;

/// A clock can be wrong by up to a year.
const CLOCK_ERROR_MAX_MS: f64 = 365.0 * 86_400_000.0;

/// What the panels of a plot may show.
const PANELS: &[(&str, Panel)] = &[
    ("get_mean_ms", Panel::GetMean),
    ("put_mean_ms", Panel::PutMean),
    ("get_p99_ms", Panel::GetP99),
    ("put_p99_ms", Panel::PutP99),
    ("gets_per_second", Panel::GetRate),
    ("puts_per_second", Panel::PutRate),
    ("busiest_node", Panel::Busiest),
    ("failed_percent", Panel::Failed),
    ("stale_percent", Panel::Stale),
];

#[derive(Clone, Copy)]
enum Kind {
    Cluster,
    Balance,
    Movement,
    Availability,
    Detection,
}

impl Experiment {
    /// Reads an experiment file. The error lists every problem with its line.
    pub fn load(path: &Path) -> Result<Self, ConfigError> {
        match std::fs::read_to_string(path) {
            Ok(text) => Self::from_toml(path, &text),
            Err(error) => {
                let fault = Fault::Unreadable { reason: error.to_string() };
                let origin = Some(Origin::File { path: path.to_owned() });
                Err(ConfigError { problems: vec![Problem { origin, fault }] })
            }
        }
    }

    /// Parses the text of an experiment file. `path` only names the file in errors.
    pub fn from_toml(path: &Path, text: &str) -> Result<Self, ConfigError> {
        let reading = Reading::new(path, text);
        let table = reading.parse()?;
        let file = reading.whole_file(&table);
        let about = file.part("experiment");
        let title = about.text("title", "an experiment");
        let summary = about.text("summary", "");
        let source = about.text("source", "");
        let kinds = [
            ("cluster", Kind::Cluster),
            ("balance", Kind::Balance),
            ("movement", Kind::Movement),
            ("availability", Kind::Availability),
            ("detection", Kind::Detection),
        ];
        let kind = about.choice("kind", &kinds, Kind::Cluster);
        about.finish();
        let subject = match kind {
            Kind::Cluster => clusters(&file),
            Kind::Balance => Subject::Balance(balance(&file.part("balance"))),
            Kind::Movement => Subject::Movement(relocation(&file.part("movement"))),
            Kind::Availability => Subject::Availability(availability(&file.part("availability"))),
            Kind::Detection => Subject::Detection(detection(&file.part("detection"))),
        };
        file.finish();
        reading.finish()?;
        Ok(Self { title, summary, source, subject })
    }
}

fn clusters(file: &Part<'_>) -> Subject {
    let base = setup(file, &Setup::default());
    let parts = file.parts("case");
    let mut cases: Vec<Case> = parts.iter().enumerate().map(|(at, part)| case(part, at, &base)).collect();
    for (part, at) in parts.iter().zip(0..) {
        if cases[..at].iter().any(|before| before.name == cases[at].name) {
            part.names_nothing("name", &cases[at].name, "a name that no other case has".to_owned());
        }
    }
    if cases.is_empty() {
        check(file, &base);
        cases.push(Case {
            name: "all".to_owned(),
            series: "all".to_owned(),
            x: 0.0,
            published: Published::default(),
            setup: base,
        });
    }
    for part in file.parts("fault") {
        strike(&part, &mut cases);
    }
    let plot = plot(&file.part("plot"));
    Subject::Cluster { cases, plot }
}

fn case(part: &Part<'_>, at: usize, base: &Setup) -> Case {
    let name = part.text("name", &format!("case {}", at + 1));
    let series = part.text("series", &name);
    let x = part.number("x", -1e9..=1e9, at as f64);
    let others = part.part("published");
    let published = Published {
        get_mean_ms: others.optional_number("get_mean_ms", 0.0..=1e6),
        put_mean_ms: others.optional_number("put_mean_ms", 0.0..=1e6),
    };
    others.finish();
    let setup = setup(part, base);
    check(part, &setup);
    part.finish();
    Case { name, series, x, published, setup }
}

/// Adds a fault to the cases that it names, or to all cases if it names none.
fn strike(part: &Part<'_>, cases: &mut [Case]) {
    let kinds = [OUTAGES.as_slice(), &[("clock", FaultKind::Clock)]].concat();
    let fault = PlannedFault {
        kind: part.choice("kind", &kinds, FaultKind::Crash),
        node: part.whole("node", 0..=NODES_MAX - 1, 0) as usize,
        at_ms: part.whole("at_ms", 0..=TIME_MAX_MS, 0),
        for_ms: part.whole("for_ms", 1..=TIME_MAX_MS, 1_000),
        with: narrow(part.wholes("with", 0..=NODES_MAX - 1, &[])),
        by_ms: part.number("by_ms", -CLOCK_ERROR_MAX_MS..=CLOCK_ERROR_MAX_MS, 60_000.0) as i64,
        note: part.text("note", ""),
    };
    let names = part.texts("in_cases");
    part.finish();
    for name in names.iter().filter(|name| !cases.iter().any(|case| case.name == **name)) {
        let known: Vec<&str> = cases.iter().map(|case| case.name.as_str()).collect();
        part.names_nothing("in_cases", name, format!("the name of a case ({})", known.join(", ")));
    }
    for case in cases.iter_mut().filter(|case| names.is_empty() || names.contains(&case.name)) {
        let nodes = case.setup.cluster.nodes;
        if let Some(unknown) = fault.nodes().find(|node| *node >= nodes) {
            let name = if unknown == fault.node { "node" } else { "with" };
            part.contradicts(name, unknown, format!("0..={} (nodes = {nodes})", nodes - 1));
        }
        case.setup.faults.push(fault.clone());
    }
}

fn plot(part: &Part<'_>) -> Plot {
    let kinds = [
        ("distribution", Some(&Plot::Distribution)),
        ("lines", None),
        ("density", Some(&Plot::Density)),
        ("fresh_reads", Some(&Plot::FreshReads)),
        ("fresh_replies", Some(&Plot::FreshReplies)),
    ];
    let without_panels = part.choice("kind", &kinds, Some(&Plot::Distribution));
    let x_label = part.text("x_label", "case");
    let mut panels = Vec::new();
    for name in part.texts("panels") {
        match PANELS.iter().find(|(known, _)| *known == name) {
            Some((_, panel)) => panels.push(*panel),
            None => {
                let known: Vec<String> = PANELS.iter().map(|(known, _)| format!("\"{known}\"")).collect();
                part.names_nothing("panels", &name, known.join(" or "));
            }
        }
    }
    part.finish();
    if panels.is_empty() {
        panels = vec![Panel::GetMean, Panel::PutMean];
    }
    without_panels.cloned().unwrap_or(Plot::Lines { panels, x_label })
}

/// Reads the partition counts to measure.
fn ring_sizes(part: &Part<'_>, otherwise: &[u64]) -> Vec<u32> {
    let partitions = part.wholes("partitions", 8..=PARTITIONS_MAX, otherwise);
    if let Some(odd) = partitions.iter().find(|number| !number.is_power_of_two()) {
        part.contradicts("partitions", odd, "powers of two".to_owned());
    }
    partitions.into_iter().map(|number| number as u32).collect()
}

fn narrow(numbers: Vec<u64>) -> Vec<usize> {
    numbers.into_iter().map(|number| number as usize).collect()
}

fn balance(part: &Part<'_>) -> Balance {
    let balance = Balance {
        partitions: ring_sizes(part, &[64, 256, 1_024]),
        n: part.whole("n", 1..=9, 3) as usize,
        efficiency_nodes: narrow(part.wholes("efficiency_nodes", 1..=NODES_MAX, &[3, 5, 10, 20, 30])),
        nodes: part.whole("nodes", 1..=NODES_MAX, 30) as usize,
        band_percent: part.number("band_percent", 0.0..=100.0, 15.0),
        loads: part.wholes("loads", 1..=10_000_000, &[1_000, 10_000, 100_000]),
        intervals: part.whole("intervals", 1..=10_000, 48) as usize,
        keys: part.whole("keys", 1..=REQUESTS_MAX, 100_000) as usize,
        zipf_exponent: part.number("zipf_exponent", 0.0..=10.0, 0.0),
    };
    part.finish();
    balance
}

fn relocation(part: &Part<'_>) -> Relocation {
    let relocation = Relocation {
        partitions: ring_sizes(part, &[256]),
        n: part.whole("n", 1..=9, 3) as usize,
        zones: part.whole("zones", 0..=NODES_MAX, 0) as usize,
        nodes: narrow(part.wholes("nodes", 1..=NODES_MAX, &[3, 30, 3])),
    };
    part.finish();
    relocation
}

fn availability(part: &Part<'_>) -> Availability {
    let availability = Availability {
        partitions: part.power_of_two("partitions", 32..=PARTITIONS_MAX, 256),
        n: part.whole("n", 1..=9, 3) as usize,
        nodes: narrow(part.wholes("nodes", 1..=AVAILABILITY_NODES_MAX, &[3, 6, 12])),
        draws: part.whole("draws", 1..=100_000, 1_000) as usize,
    };
    part.finish();
    availability
}

fn detection(part: &Part<'_>) -> Detection {
    let detection = Detection {
        nodes: part.whole("nodes", 3..=NODES_MAX, 5) as usize,
        intervals_ms: part.wholes("intervals_ms", 250..=10_000, &[500]),
        suspect_interval_ms: part.whole("suspect_interval_ms", 250..=10_000, 250),
        deaths: part.whole("deaths", 1..=10_000, 20) as usize,
        lossy_s: part.whole("lossy_s", 1..=86_400, 60),
    };
    part.finish();
    detection
}
