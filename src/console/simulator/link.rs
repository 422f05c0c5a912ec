//! Everything that decides a run. A link has the same fields as the form.
//!
//! | field | meaning |
//! |---|---|
//! | `lesson`, `preset` | the name of a file; without both, the fields of `settings` make one |
//! | `seed` | as for `slipring-sim experiment` |
//! | `fault` | one more fault each: kind, node, start, duration and the clock's error, by commas |
//! | `add`, `remove` | from a button: the kind of a new fault; the position of one that goes |

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;

use slipring_config::Fault;
use slipring_sim::experiment::Experiment;
use toml::{Table, Value};

use super::catalog::{Entry, LESSONS, PRESETS};
use super::settings::{self, Setting};
use super::worker::Order;
use crate::console::fields::{Fields, address};

/// Another version of the program may give other figures for the same link.
pub(super) const VERSION: &str = env!("CARGO_PKG_VERSION");

const FAULTS_MAX: usize = 32;

/// Each kind of fault with the label of its button.
pub(super) const FAULT_KINDS: [(&str, &str); 6] = [
    ("crash", "Kill"),
    ("pause", "Pause"),
    ("cut", "Cut off"),
    ("slow", "Slow down"),
    ("sick", "Sicken"),
    ("clock", "Turn the clock"),
];

/// The fields that an `add` button reads, with their defaults.
pub(super) const FAULT_FIELDS: [(&str, &str); 4] =
    [("fault-node", "0"), ("fault-at", "0"), ("fault-for", "1000"), ("fault-by", "-60000")];

/// What the form does not ask for.
const FIXED: &str = "[disk]\nsync_least_ms = 1\nsync_most_ms = 1\n[workload]\nbatch = 1\n\
                     [observe]\ntimeline = true\nconvergence = true\n[plot]\nkind = \"density\"\n";

/// A sentence for each field whose value cannot be used. A problem without a field has the
/// empty name.
pub(super) type Problems = BTreeMap<String, String>;

#[derive(Debug, PartialEq)]
pub(super) struct Link {
    pub(super) source: Source,
    pub(super) seed: String,
    /// As they stand in the address. [`AddedFault`] parses them.
    pub(super) faults: Vec<String>,
}

#[derive(Debug, PartialEq)]
pub(super) enum Source {
    Lesson(&'static Entry),
    Preset(&'static Entry),
    /// The text of each field.
    Own(Vec<(&'static Setting, String)>),
    /// A lesson or a preset that this version does not have.
    Unknown,
}

/// A fault that the visitor has added.
pub(super) struct AddedFault {
    kind: &'static str,
    label: &'static str,
    node: u16,
    pub(super) at_ms: u32,
    for_ms: u32,
    by_ms: i64,
}

impl AddedFault {
    pub(super) fn parse(text: &str) -> Option<Self> {
        let [kind, node, at_ms, for_ms, by_ms] = text.split(',').map(str::trim).collect::<Vec<_>>().try_into().ok()?;
        let (kind, label) = FAULT_KINDS.into_iter().find(|(known, _)| *known == kind)?;
        let (at_ms, for_ms) = (at_ms.parse().ok()?, for_ms.parse().ok()?);
        Some(Self { kind, label, node: node.parse().ok()?, at_ms, for_ms, by_ms: by_ms.parse().ok()? })
    }

    fn to_toml(&self) -> String {
        let Self { kind, node, at_ms, for_ms, by_ms, .. } = self;
        let by = if *kind == "clock" { format!("by_ms = {by_ms}\n") } else { String::new() };
        format!("\n[[fault]]\nkind = \"{kind}\"\nnode = {node}\nat_ms = {at_ms}\nfor_ms = {for_ms}\n{by}")
    }
}

impl fmt::Display for AddedFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.kind {
            "clock" => write!(f, "{} of n{} by {:+} ms", self.label, self.node, self.by_ms)?,
            _ => write!(f, "{} n{}", self.label, self.node)?,
        }
        write!(f, " at {} ms, for {} ms", self.at_ms, self.for_ms)
    }
}

impl Link {
    /// Without any field, this is the first lesson.
    pub(super) fn of(fields: &Fields) -> Self {
        let find = |entries: &'static [Entry], name| entries.iter().find(|entry| entry.name == name);
        let typed =
            |setting: &'static Setting| (setting, fields.get(setting.key).unwrap_or(setting.default).to_owned());
        let source = match (fields.get("lesson"), fields.get("preset")) {
            (Some(name), _) => find(LESSONS, name).map_or(Source::Unknown, Source::Lesson),
            (None, Some(name)) => find(PRESETS, name).map_or(Source::Unknown, Source::Preset),
            (None, None) if fields.iter().next().is_none() => Source::Lesson(&LESSONS[0]),
            (None, None) => Source::Own(settings::all().map(typed).collect()),
        };
        let mut faults: Vec<String> = fields.all("fault").map(str::to_owned).collect();
        if let Some(at) = fields.text("remove").parse().ok().filter(|at| *at < faults.len()) {
            faults.remove(at);
        }
        if let Some(kind) = fields.get("add") {
            let [node, at_ms, for_ms, by_ms] = FAULT_FIELDS.map(|(name, default)| fields.get(name).unwrap_or(default));
            faults.push([kind, node, at_ms, for_ms, if kind == "clock" { by_ms } else { "0" }].join(","));
        }
        Self { source, seed: fields.get("seed").unwrap_or("1").to_owned(), faults }
    }

    /// Returns the first field of an address that no link has.
    pub(super) fn stray_field(query: &Fields) -> Option<&str> {
        let own = ["lesson", "preset", "setup", "seed", "fault", "version"];
        let is_known = |name: &&str| own.contains(name) || settings::all().any(|setting| setting.key == *name);
        query.iter().map(|(name, _)| name).find(|name| !is_known(name))
    }

    /// Returns the address of a page for this run. It names every setting, so that it does not
    /// depend on the defaults.
    pub(super) fn address(&self, page: &str, more: &[(&str, &str)]) -> String {
        let mut query = match &self.source {
            Source::Lesson(entry) => vec![("lesson", entry.name)],
            Source::Preset(entry) => vec![("preset", entry.name)],
            Source::Own(values) => values.iter().map(|(setting, value)| (setting.key, value.as_str())).collect(),
            Source::Unknown => vec![("lesson", "unknown")],
        };
        query.extend(self.faults.iter().map(|fault| ("fault", fault.as_str())));
        address(page, &[&query, [("seed", self.seed.as_str()), ("version", VERSION)].as_slice(), more].concat())
    }

    pub(super) fn entry(&self) -> Option<&'static Entry> {
        match self.source {
            Source::Lesson(entry) | Source::Preset(entry) => Some(entry),
            Source::Own(_) | Source::Unknown => None,
        }
    }

    pub(super) fn file_stem(&self) -> &'static str {
        self.entry().map_or("experiment", |entry| entry.name)
    }

    /// Returns the experiment file and the seed, if the file is valid and of a bearable size.
    pub(super) fn order(&self) -> Result<Order, Problems> {
        let mut problems = Problems::new();
        let mut refuse = |field: &str, text: String| {
            problems.entry(field.to_owned()).or_insert(text);
        };
        let mut file = match &self.source {
            Source::Lesson(entry) | Source::Preset(entry) => entry.text.to_owned(),
            Source::Own(values) => own_file(values, &mut refuse),
            Source::Unknown => {
                return Err([(String::new(), "This version has no such lesson or preset.".into())].into());
            }
        };
        if self.faults.len() > FAULTS_MAX {
            refuse("fault", format!("A run can have at most {FAULTS_MAX} faults."));
        }
        for fault in &self.faults {
            match AddedFault::parse(fault) {
                Some(fault) => file += &fault.to_toml(),
                None => refuse("fault", "The node and the times of a fault must be whole numbers.".to_owned()),
            }
        }
        let invalid = Experiment::from_toml(Path::new("the experiment"), &file).err();
        for problem in invalid.into_iter().flat_map(|error| error.problems) {
            let (field, text) = explain(&problem.fault);
            refuse(&field, text);
        }
        let seed = self.seed.trim().parse().unwrap_or_else(|_| {
            refuse("seed", "Must be a whole number.".to_owned());
            0
        });
        if problems.is_empty() { Ok(Order { file, seed }) } else { Err(problems) }
    }
}

/// A value that is refused is replaced by its default, so that the other problems are found too.
fn own_file(values: &[(&Setting, String)], refuse: &mut impl FnMut(&str, String)) -> String {
    let mut file: Table = FIXED.parse().unwrap_or_default();
    for (setting, typed) in values {
        let value = setting.value(typed).or_else(|allowed| {
            refuse(setting.key, format!("Must be {allowed}."));
            setting.value(setting.default)
        });
        let (section, key) = setting.key.split_once('.').unwrap_or_default();
        if let (Ok(value), Value::Table(section)) = (value, file.entry(section).or_insert(Table::new().into())) {
            section.insert(key.to_owned(), value);
        }
    }
    file.extend(file.get("link").cloned().map(|link| ("client_link".to_owned(), link)));
    file.to_string()
}

/// Returns the field to which a problem of the file belongs, and a sentence for it.
fn explain(fault: &Fault) -> (String, String) {
    let (Fault::OutOfRange { key, allowed, .. } | Fault::NotAllowed { key, allowed, .. }) = fault else {
        return (String::new(), fault.to_string());
    };
    let allowed = allowed.replace("..=", " to ");
    match key.strip_prefix("fault.") {
        Some(part) => ("fault".to_owned(), format!("The `{part}` of a fault must be {allowed}.")),
        None => (key.replace("client_link.", "link."), format!("Must be {allowed}.")),
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use proptest::prelude::*;
    use slipring_sim::experiment::Subject;

    use super::{Experiment, Fields, LESSONS, Link, PRESETS, settings};

    fn link(pairs: &[(&str, &str)]) -> Link {
        Link::of(&Fields::parse(
            form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish().as_bytes(),
        ))
    }

    #[test]
    fn every_file_in_config_is_offered_with_a_summary() {
        for (entries, folder) in [(LESSONS, "config/lessons"), (PRESETS, "config/experiments")] {
            assert_eq!(Path::new(env!("CARGO_MANIFEST_DIR")).join(folder).read_dir().unwrap().count(), entries.len());
            for entry in entries {
                assert_ne!(
                    Experiment::from_toml(Path::new(entry.path), entry.text).unwrap().summary,
                    "",
                    "{}",
                    entry.name
                );
            }
        }
    }

    #[test]
    fn a_setup_that_cannot_work_is_refused_beside_its_field() {
        let cases = [
            ("cluster.nodes=1000000", "cluster.nodes", "from 1 to 32"),
            ("workload.gets=1e12", "workload.gets", "from 0 to 20000"),
            ("cluster.r=4", "cluster.r", "1 to 3 (n = 3)"),
            ("cluster.mode=leader&cluster.w=3", "cluster.w", "a majority"),
            ("cluster.read_timeout_ms=3", "cluster.read_timeout_ms", "round trip"),
            ("fault=crash,5,0,10,0", "fault", "0 to 4"),
            ("seed=-1", "seed", "whole number"),
        ];
        for (fields, field, reason) in cases {
            let problems = Link::of(&Fields::parse(fields.as_bytes())).order().unwrap_err();
            assert!(problems.len() == 1 && problems[field].contains(reason), "{fields:?}: {problems:?}");
        }
    }

    proptest! {
        #[test]
        fn any_text_reaches_the_experiment_unchanged(text in "[a-z\"'\\\\#=\\[\\]<é ]{1,20}") {
            let order = link(&[("workload.value", &text), ("experiment.title", &text)]).order().unwrap();
            let experiment = Experiment::from_toml(Path::new("e"), &order.file).unwrap();
            let Subject::Cluster { cases, .. } = experiment.subject else { panic!("no cluster") };
            prop_assert_eq!((&experiment.title, &cases[0].setup.workload.value), (&text, &text));
        }

        #[test]
        fn an_address_leads_to_the_same_run(
            key in prop::sample::select(settings::all().map(|setting| setting.key).collect::<Vec<_>>()),
            typed in "[0-9]{1,3}|[ -~]{1,8}",
            kind in "crash|clock|other",
        ) {
            let link = link(&[(key, &typed), ("fault", "pause,1,5,9,0"), ("add", &kind), ("fault-at", &typed)]);
            let again = Link::of(&Fields::parse(&link.address("", &[]).as_bytes()[1..]));
            prop_assert_eq!(again.order(), link.order());
            prop_assert_eq!(again, link);
        }
    }
}
