//! The page and the list of errors: their generated parts, and whether the files have those.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::files::{self, Errors};
use super::probes::Verdict;

const PAGE_FILE: &str = "docs/reference/dynamodb-compatibility.md";
const ERRORS_FILE: &str = "tests/compatibility/errors.md";
const BLESS: &str = "SLIPRING_BLESS=1 cargo test --test processes compatibility -- --ignored";
const BEGIN: &str =
    "<!-- generated: SLIPRING_BLESS=1 cargo test --test processes compatibility -- --ignored rewrites it -->\n";
const END: &str = "<!-- end of what is generated -->\n";

/// Settings that a table only stores and returns. A probe sees them in the answer, so it takes them
/// for supported.
const ONLY_STORED: [&str; 5] =
    ["BillingMode", "OnDemandThroughput", "ProvisionedThroughput", "TableClass", "WarmThroughput"];

/// How the page classifies a parameter, in the order of its rows.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Status {
    Refused,
    Ignored,
    Stored,
    Supported,
}

impl Status {
    fn of(path: &str, verdict: &Verdict) -> Self {
        let is_only_stored = path.split('.').any(|name| ONLY_STORED.contains(&name.trim_end_matches("Override")));
        match verdict {
            Verdict::Refused(_) => Self::Refused,
            Verdict::Ignored => Self::Ignored,
            Verdict::Supported if is_only_stored => Self::Stored,
            Verdict::Supported => Self::Supported,
        }
    }

    fn name(self) -> &'static str {
        match self {
            Self::Refused => "refused",
            Self::Ignored => "ignored",
            Self::Stored => "stored, without effect",
            Self::Supported => "supported",
        }
    }
}

/// What the server does with an operation.
pub enum Tested {
    /// It lacks the feature, and says so.
    Absent,
    /// By parameter.
    Supported(BTreeMap<String, Verdict>),
}

/// An error as a request has shown it.
pub struct Shown {
    pub operation: String,
    pub status: u16,
    pub message: String,
}

/// All that the page says.
pub struct Page<'a> {
    pub botocore: &'a str,
    pub tested: &'a BTreeMap<String, Tested>,
    pub notes: &'a BTreeMap<String, String>,
    /// With the names of the errors.
    pub shown: Vec<(String, Shown)>,
    pub errors: &'a Errors,
}

/// Compares the files with what they should be, or makes them so.
pub fn agree(page: &Page<'_>) {
    agree_in(PAGE_FILE, &page.text());
    agree_in(ERRORS_FILE, &page.error_table());
}

fn agree_in(file: &str, text: &str) {
    let written = files::read(file);
    let (before, rest) = written.split_once(BEGIN).expect("the begin mark");
    let (_, after) = rest.split_once(END).expect("the end mark");
    let generated = format!("{before}{BEGIN}\n{text}\n{END}{after}");
    if std::env::var_os("SLIPRING_BLESS").is_some() {
        std::fs::write(Path::new(env!("CARGO_MANIFEST_DIR")).join(file), generated).expect(file);
        return;
    }
    let differs = written.lines().zip(generated.lines()).find(|(written, generated)| written != generated);
    assert!(
        written == generated,
        "{file} is not what the server does, first here: {differs:#?}\nrefresh it with\n\n    {BLESS}\n"
    );
}

impl Page<'_> {
    fn text(&self) -> String {
        [self.operations(), self.parameter_summary(), self.parameter_table()].join("\n")
    }

    /// Each parameter of the implemented operations: its operation, its path and its verdict.
    fn parameters(&self) -> Vec<(&str, &str, &Verdict)> {
        let mut parameters = Vec::new();
        for (operation, tested) in self.tested {
            let Tested::Supported(verdicts) = tested else { continue };
            for (path, verdict) in verdicts {
                parameters.push((operation.as_str(), path.as_str(), verdict));
            }
        }
        parameters
    }

    fn operations(&self) -> String {
        let (mut implemented, mut refused) = (Vec::new(), Vec::new());
        for (operation, tested) in self.tested {
            match tested {
                Tested::Supported(_) => implemented.push(operation.as_str()),
                Tested::Absent => refused.push(operation.as_str()),
            }
        }
        format!(
            "## Operations\n\n\
             Slipring implements {} of the {} operations in the service model of botocore {}: {}.\n\n\
             The others belong to missing features. One that describes, lists or removes something answers as \
             DynamoDB does if there is none, and one that turns a feature on gets `ValidationException` with the \
             reason: {}.\n",
            implemented.len(),
            self.tested.len(),
            self.botocore,
            implemented.join(", "),
            refused.join(", "),
        )
    }

    fn parameter_summary(&self) -> String {
        let parameters = self.parameters();
        let count = |status| parameters.iter().filter(|(_, path, verdict)| Status::of(path, verdict) == status).count();
        format!(
            "## Parameters that differ\n\n\
             Of the implemented operations' parameters, {} are supported, {} are stored without effect, \
             {} are ignored and {} are refused.\n\n\
             These settings of tables and indexes, and their overrides in a restore, are stored and returned \
             but have no effect: {}. Any other parameter is supported unless this table says otherwise.\n",
            count(Status::Supported),
            count(Status::Stored),
            count(Status::Ignored),
            count(Status::Refused),
            ONLY_STORED.map(as_code).join(", "),
        )
    }

    /// The parameters that have a note, which all ignored and refused ones must.
    fn parameter_table(&self) -> String {
        let mut rows: BTreeMap<(Status, &str, &str), Vec<&str>> = BTreeMap::new();
        for (operation, path, verdict) in self.parameters() {
            if let Verdict::Refused(error) = verdict {
                // The page names this error once, for all refusals.
                assert!(error.starts_with("ValidationException"), "{operation}.{path}: {error}");
            }
            if let Some((_, note)) = files::note_of(self.notes, operation, path) {
                let row = (Status::of(path, verdict), path, note);
                rows.entry(row).or_default().push(operation);
            }
        }
        let mut text = "| parameter | operations | status | note |\n|---|---|---|---|\n".to_owned();
        for ((status, path, note), operations) in rows {
            text.push_str(&format!("| `{path}` | {} | {} | {note} |\n", operations.join(", "), status.name()));
        }
        text
    }

    fn error_table(&self) -> String {
        let mut rows: BTreeMap<(&str, u16, String), BTreeSet<&str>> = BTreeMap::new();
        for (error, shown) in &self.shown {
            let message = shown.message.replace("$T", "NAME").replace("$ARN", "ARN");
            let message = if message.is_empty() { "(no text)".to_owned() } else { as_code(&message) };
            let row = (error.as_str(), shown.status, message);
            rows.entry(row).or_default().insert(&shown.operation);
        }
        for (key, elsewhere) in &self.errors.elsewhere {
            let operation = key.split_once('.').map_or("several", |(operation, _)| operation);
            let row = (elsewhere.error.as_str(), elsewhere.status, elsewhere.when.clone());
            rows.entry(row).or_default().insert(operation);
        }
        let mut text = "| error | status | message or cause | operations |\n|---|---|---|---|\n".to_owned();
        for ((error, status, cause), operations) in rows {
            let operations = Vec::from_iter(operations).join(", ");
            text.push_str(&format!("| {error} | {status} | {cause} | {operations} |\n"));
        }
        text
    }
}

/// A text as code of a page.
fn as_code(text: &str) -> String {
    if text.contains('`') { format!("`` {text} ``") } else { format!("`{text}`") }
}
