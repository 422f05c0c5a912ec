//! Decides from their names what the files of a seed folder are.
//!
//! ```text
//!   orders.table.json                     a table
//!   template.yaml, Shop.template.json     the tables of a CloudFormation template
//!   orders.csv, orders.2024.jsonl.gz      the items of a table
//!   .gitkeep, README.md, orders.csv~      ignored
//! ```
//!
//! Any other name is an error, because a mistyped file would otherwise leave its table empty.

use std::collections::BTreeMap;

use thiserror::Error;

const TABLE_SUFFIXES: [&str; 3] = [".table.json", ".table.yaml", ".table.yml"];
const TEMPLATE_SUFFIXES: [&str; 4] = ["template.json", ".template", ".yaml", ".yml"];

/// `import` goes by a file's content. These only tell files of items from stray ones.
const ITEM_SUFFIXES: [&str; 5] = [".json", ".jsonl", ".ndjson", ".csv", ".tsv"];

/// The files of a folder in the order of their names, which is the order of loading.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Plan {
    pub(super) definitions: Vec<String>,
    pub(super) others: Vec<String>,
}

/// Why the names in a folder are not those of a seed.
#[derive(Debug, PartialEq, Eq, Error)]
pub enum PlanError {
    /// An empty folder is usually a volume that was not mounted.
    #[error("there is no table to create: define one in NAME.table.json, template.json or template.yaml")]
    NoTables,
    #[error("{name} is neither NAME.table.json nor a file of items (.json, .jsonl, .ndjson, .csv, .tsv, also as .gz)")]
    UnknownKind { name: String },
    #[error("{name} belongs to no table: define one in {stem}.table.json, or rename the file")]
    Orphan { name: String, stem: String },
}

pub(super) fn plan(mut names: Vec<String>) -> Plan {
    names.retain(|name| !is_ignored(name));
    names.sort_unstable();
    let tables = names.iter().filter_map(|name| Some((stem_of_table(name)?.to_owned(), ()))).collect();
    // Beside `mail.table.json`, the file `mail.template.json` holds items.
    let is_template = |name: &str| {
        TEMPLATE_SUFFIXES.iter().any(|suffix| name.ends_with(suffix)) && table_of_items(name, &tables).is_err()
    };
    let (definitions, others) = names.into_iter().partition(|name| stem_of_table(name).is_some() || is_template(name));
    Plan { definitions, others }
}

/// Returns the NAME of `NAME.table.json`.
pub(super) fn stem_of_table(name: &str) -> Option<&str> {
    TABLE_SUFFIXES.iter().find_map(|suffix| name.strip_suffix(suffix))
}

/// A file of items belongs to the longest NAME in `tables` that its own name begins with.
pub(super) fn table_of_items<T: Copy>(name: &str, tables: &BTreeMap<String, T>) -> Result<T, PlanError> {
    let stem = stem_of_items(name).ok_or_else(|| PlanError::UnknownKind { name: name.to_owned() })?;
    let mut shorter = std::iter::successors(Some(stem), |stem| Some(stem.rsplit_once('.')?.0));
    let table = shorter.find_map(|stem| tables.get(stem).copied());
    table.ok_or_else(|| PlanError::Orphan { name: name.to_owned(), stem: stem.to_owned() })
}

/// Hidden files, notes, and what editors, spreadsheets and Windows leave behind.
fn is_ignored(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    name.starts_with(['.', '~'])
        || name.ends_with('~')
        || name.ends_with("zone.identifier")
        || name.rsplit('.').next() == Some("md")
        || ["readme", "readme.txt", "thumbs.db", "desktop.ini"].contains(&name.as_str())
}

fn stem_of_items(name: &str) -> Option<&str> {
    let lower = name.to_ascii_lowercase();
    let unpacked = lower.strip_suffix(".gz").unwrap_or(&lower);
    let stem = ITEM_SUFFIXES.iter().find_map(|suffix| unpacked.strip_suffix(suffix))?;
    name.get(..stem.len())
}

#[cfg(test)]
mod tests {
    use proptest::collection::{btree_set, vec};
    use proptest::prelude::*;

    use super::{Plan, PlanError, plan, table_of_items};

    fn of(names: &str) -> [String; 2] {
        let Plan { definitions, others } = plan(names.split(' ').map(str::to_owned).collect());
        [definitions.join(" "), others.join(" ")]
    }

    #[test]
    fn items_go_to_the_longest_name_that_ends_at_a_dot() {
        let tables = ["a", "a.b"].map(|name| (name.to_owned(), name)).into();
        let table = |name| table_of_items(name, &tables);
        assert_eq!(["a.2.tsv", "a.bc.jsonl.gz", "a.b.1.CSV", "a.b.json"].map(table), ["a", "a", "a.b", "a.b"].map(Ok));
        assert_eq!(table("a.csv.bak"), Err(PlanError::UnknownKind { name: "a.csv.bak".to_owned() }));
        assert_eq!(table("ab.csv"), Err(PlanError::Orphan { name: "ab.csv".to_owned(), stem: "ab".to_owned() }));
    }

    #[test]
    fn only_notes_and_leftovers_are_ignored() {
        let names = "a.table.json README.md .a.csv.swp a.csv~ ~$a.csv Thumbs.db a.csv:Zone.Identifier ..data a.csv.bak";
        assert_eq!(of(names), ["a.table.json", "a.csv.bak"]);
    }

    #[test]
    fn the_items_of_a_table_are_never_taken_for_a_template() {
        let names = "a.table.json a.template.json b.template.json c.yml";
        assert_eq!(of(names), ["a.table.json b.template.json c.yml", "a.template.json"]);
    }

    proptest! {
        #[test]
        fn every_file_is_used_once_in_any_order_of_the_listing(
            stems in btree_set("[aé](\\.[aé]){0,2}", 1..5),
            files in vec((any::<prop::sample::Index>(), "(\\.[0-9])?\\.(csv|json)(\\.gz)?"), 0..8),
        ) {
            let stems: Vec<String> = stems.into_iter().collect();
            let mut names: Vec<String> = files.iter().map(|(at, end)| format!("{}{end}", at.get(&stems))).collect();
            names.extend(stems.iter().map(|stem| format!("{stem}.table.json")));
            let files = plan(names.clone());
            prop_assert_eq!(&files, &plan(names.iter().rev().cloned().collect()));
            prop_assert_eq!(files.definitions.len(), stems.len());
            let mut used = [files.definitions, files.others].concat();
            used.sort();
            names.sort();
            prop_assert_eq!(used, names);
        }
    }
}
