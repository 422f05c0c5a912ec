//! Decides from their names what the files of a seed folder are.
//!
//! ```text
//!   orders.table.json                     a table
//!   orders.csv, orders.2024.jsonl.gz      its items
//!   .gitkeep, README.md, orders.csv~      ignored
//! ```
//!
//! Any other name is an error, because a mistyped file would otherwise leave its table empty.

use std::collections::BTreeMap;

use thiserror::Error;

const TABLE_SUFFIX: &str = ".table.json";

/// `import` goes by a file's content. These only tell files of items from stray ones.
const ITEM_SUFFIXES: [&str; 5] = [".json", ".jsonl", ".ndjson", ".csv", ".tsv"];

/// The files of one table.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct TableFiles {
    pub(super) definition: String,
    /// In the order of their names, which is the order of loading.
    pub(super) items: Vec<String>,
}

/// Why the names in a folder are not those of a seed.
#[derive(Debug, PartialEq, Eq, Error)]
pub enum PlanError {
    /// An empty folder is usually a volume that was not mounted.
    #[error("no file is called NAME.table.json, so there is no table to create")]
    NoTables,
    #[error("{name} is neither NAME.table.json nor a file of items (.json, .jsonl, .ndjson, .csv, .tsv, also as .gz)")]
    UnknownKind { name: String },
    #[error("{name} belongs to no table: define one in {stem}.table.json, or rename the file")]
    Orphan { name: String, stem: String },
}

/// Groups the names by table. Items belong to the longest NAME that their own name begins with.
pub(super) fn plan(mut names: Vec<String>) -> Result<Vec<TableFiles>, PlanError> {
    names.retain(|name| !is_ignored(name));
    names.sort_unstable();
    let (mut tables, mut others) = (BTreeMap::new(), Vec::new());
    for name in names {
        match name.strip_suffix(TABLE_SUFFIX).map(str::to_owned) {
            Some(stem) => drop(tables.insert(stem, TableFiles { definition: name, items: Vec::new() })),
            None => others.push(name),
        }
    }
    if tables.is_empty() {
        return Err(PlanError::NoTables);
    }
    for name in others {
        let Some(stem) = stem_of_items(&name) else { return Err(PlanError::UnknownKind { name }) };
        let mut shorter = std::iter::successors(Some(stem), |stem| Some(stem.rsplit_once('.')?.0));
        match shorter.find(|stem| tables.contains_key(*stem)).and_then(|stem| tables.get_mut(stem)) {
            Some(table) => table.items.push(name),
            None => return Err(PlanError::Orphan { stem: stem.to_owned(), name }),
        }
    }
    Ok(tables.into_values().collect())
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

    use super::{PlanError, TableFiles, plan};

    fn of(names: &str) -> Result<Vec<TableFiles>, PlanError> {
        plan(names.split(' ').map(str::to_owned).collect())
    }

    #[test]
    fn items_go_to_the_longest_name_that_ends_at_a_dot() {
        let tables = of("a.b.1.CSV a.table.json a.b.table.json a.bc.jsonl.gz a.b.json a.2.tsv").unwrap();
        let items: Vec<String> = tables.iter().map(|table| table.items.join(" ")).collect();
        assert_eq!(items, ["a.2.tsv a.bc.jsonl.gz", "a.b.1.CSV a.b.json"]);
    }

    #[test]
    fn only_notes_and_leftovers_are_ignored() {
        let tables =
            of("a.table.json README.md .a.csv.swp a.csv~ ~$a.csv Thumbs.db a.csv:Zone.Identifier ..data").unwrap();
        assert_eq!(tables, [TableFiles { definition: "a.table.json".to_owned(), items: Vec::new() }]);
        assert_eq!(of("README.md"), Err(PlanError::NoTables));
        assert_eq!(of("a.table.json a.csv.bak"), Err(PlanError::UnknownKind { name: "a.csv.bak".to_owned() }));
        let orphan = PlanError::Orphan { name: "ab.csv".to_owned(), stem: "ab".to_owned() };
        assert_eq!(of("a.table.json ab.csv"), Err(orphan));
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
            let tables = plan(names.clone()).unwrap();
            prop_assert_eq!(&tables, &plan(names.iter().rev().cloned().collect()).unwrap());
            let mut used: Vec<String> =
                tables.into_iter().flat_map(|table| table.items.into_iter().chain([table.definition])).collect();
            used.sort();
            names.sort();
            prop_assert_eq!(used, names);
        }
    }
}
