//! Exports and imports, with a folder as their bucket.

use std::path::Path;

use proptest::prelude::*;
use serde_json::{Value, json};
use slipring_dynamo::node_id::NodeId;
use slipring_item::{Item, KeyAttribute, KeyKind, TableDefinition, TableSchema, item_to_dynamodb_json};
use slipring_messages::transfer::{Direction, ImportForm, Transfer, TransferEnd};

use super::*;
use crate::entry::{Entry, SavedValue};
use crate::folder::FolderError;
use crate::{Batches, Entries, Folder, Position};

const GZIP: ImportForm = ImportForm { is_gzip: true, delimiter: None, header: None };

fn checked(bucket: &Path, prefix: &str, form: ImportForm) -> Result<(Import, TransferEnd), String> {
    let mut table = TableSchema::kv();
    table.settings.attributes = vec![KeyAttribute { name: "age".to_owned(), kind: KeyKind::N }];
    Import::checked(Folder::open(bucket).unwrap(), prefix, &TableDefinition::of_schema(table), form, drop)
        .map_err(|error| error.to_string())
}

fn items(mut import: Import) -> Vec<Value> {
    let entries = std::iter::from_fn(|| import.next_entries().unwrap()).flatten();
    entries.map(|entry| item_to_dynamodb_json(&Item::from_bytes(&entry.values()[0].item).unwrap())).collect()
}

/// Exports the items in the file `lines`.
fn export_to(bucket: &Path, prefix: &str) -> Result<TransferEnd, String> {
    let (mut entries, _) = checked(bucket, "lines", ImportForm::default())?;
    export_entries(bucket, prefix, &mut entries)
}

fn export_entries(bucket: &Path, prefix: &str, entries: &mut dyn Entries) -> Result<TransferEnd, String> {
    let transfer = Transfer {
        id: 1,
        token: None,
        request: 0,
        node: NodeId::new("a").unwrap(),
        began_ms: 0,
        table: TableSchema::kv(),
        table_arn: "arn".to_owned(),
        bucket: "bucket".to_owned(),
        prefix: prefix.to_owned(),
        direction: Direction::Export { at_ms: 0 },
        end: None,
        vector_indexes: Vec::new(),
    };
    export(&Folder::open(bucket).unwrap(), &transfer, (entries, 0), &|| 0).map_err(|error| error.to_string())
}

#[test]
fn the_check_of_a_single_file_shows_how_many_of_its_bytes_are_read() {
    let bucket = tempfile::tempdir().unwrap();
    let line = format!("{}\n", json!({"Item": {"key": {"S": "a"}, "text": {"S": "x".repeat(100_000)}}}));
    std::fs::write(bucket.path().join("all"), line.repeat(100)).unwrap();
    let (folder, table) = (Folder::open(bucket.path()).unwrap(), TableDefinition::of_schema(TableSchema::kv()));
    let mut shown = Vec::new();
    Import::checked(folder, "", &table, ImportForm::default(), |standing| shown.push(standing)).unwrap();

    let file_bytes = 100 * line.len() as u64;
    assert!(shown.iter().all(|standing| standing.total().unwrap().bytes == file_bytes), "{shown:?}");
    let tenths = Vec::from_iter(shown.iter().map(|standing| 10 * standing.done.bytes / file_bytes));
    assert_eq!(tenths, [4, 8, 10]);
}

#[test]
fn an_import_resumes_at_its_position_and_knows_changed_files() {
    let bucket = tempfile::tempdir().unwrap();
    let import = |files: [&str; 2]| {
        for (name, keys) in ["one", "two"].into_iter().zip(files) {
            let lines = keys.chars().map(|key| format!("{}\n", json!({"Item": {"key": {"S": key}}})));
            std::fs::write(bucket.path().join(name), String::from_iter(lines)).unwrap();
        }
        checked(bucket.path(), "", ImportForm::default()).unwrap().0
    };
    let layout = import(["ab", "cd"]).layout();
    for changed in [["ab", "ce"], ["ba", "cd"], ["a", "bcd"]] {
        assert_ne!(import(changed).layout(), layout, "{changed:?}");
    }
    let again = import(["ab", "cd"]);
    assert_eq!(again.layout(), layout);
    let mut rest = Batches::new(Box::new(again), Position { part: 1, entries: 1 });
    let entries = rest.next_batch(usize::MAX).unwrap().unwrap().entries;
    let items = entries.iter().map(|entry| item_to_dynamodb_json(&Item::from_bytes(&entry.values()[0].item).unwrap()));
    assert_eq!(Vec::from_iter(items), [json!({"key": {"S": "d"}})]);
}

struct OneBatch(Option<Vec<Entry>>);

impl Entries for OneBatch {
    fn next_entries(&mut self) -> Result<Option<Vec<Entry>>, FolderError> {
        Ok(self.0.take())
    }

    fn parts(&self) -> [usize; 2] {
        [1, 1]
    }
}

#[test]
fn an_export_that_lacks_a_time_to_live_ends_as_failed() {
    let item = slipring_item::item_from_json(&json!({"key": "a", "until": 9})).unwrap().to_bytes();
    let failure = |expires_at_ms: Option<u64>| {
        let bucket = tempfile::tempdir().unwrap();
        let entry = Entry::new("a".into(), vec![SavedValue { item: item.clone(), expires_at_ms }]);
        export_entries(bucket.path(), "", &mut OneBatch(Some(vec![entry]))).unwrap().failure
    };
    assert!(failure(Some(7_001)).unwrap().contains("--ttl-attribute"));
    assert_eq!([failure(None), failure(Some(10_000))], [None, None], "the attribute has the second time");
}

#[test]
fn a_record_that_does_not_fit_an_index_is_refused() {
    use slipring_item::{Billing, Conflict, IndexSchema, Projected};
    let bucket = tempfile::tempdir().unwrap();
    let cities = [json!({"S": "Oslo"}), json!({"N": "7"}), json!({"S": ""}), json!({"S": "x".repeat(2_049)})];
    let lines = cities.map(|city| json!({"Item": {"key": {"S": "k"}, "city": city}}).to_string());
    std::fs::write(bucket.path().join("lines"), lines.join("\n")).unwrap();
    let mut table = TableSchema { conflict: Conflict::Lww, ..TableSchema::kv() };
    table.settings.attributes = vec![KeyAttribute { name: "city".to_owned(), kind: KeyKind::S }];
    let (name, partition_key) = ("by-city".to_owned(), "city".to_owned());
    let (projection, billing) = (Projected::All, Billing::PayPerRequest);
    table.settings.global_indexes = vec![IndexSchema { name, partition_key, sort_key: None, projection, billing }];
    let (_, counted) = Import::checked(
        Folder::open(bucket.path()).unwrap(),
        "lines",
        &TableDefinition::of_schema(table),
        ImportForm::default(),
        drop,
    )
    .unwrap();
    assert_eq!((counted.items, counted.refused), (1, 3));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(16))]

    #[test]
    fn an_export_is_imported_as_it_is(values in prop::collection::btree_map("(?s).{1,9}", any::<i64>(), 0..20)) {
        let bucket = tempfile::tempdir().unwrap();
        let all: Vec<Value> = values.iter().map(|(key, n)| json!({"key": {"S": key}, "n": {"NS": [n.to_string()]}})).collect();
        let lines: Vec<String> = all.iter().map(|item| json!({"Item": item}).to_string()).collect();
        std::fs::write(bucket.path().join("lines"), format!("\u{feff}{}", lines.join("\r\n\r\n"))).unwrap();
        let exported = export_to(bucket.path(), "to/here/").unwrap();
        let (import, counted) = checked(bucket.path(), "to/he", GZIP).unwrap();
        prop_assert_eq!((items(import), counted), (all, exported));
    }
}

#[test]
fn columns_are_texts_unless_they_are_keys_and_bad_records_are_counted() {
    let bucket = tempfile::tempdir().unwrap();
    let file = b"\xEF\xBB\xBFkey;age;zip\r\nada;36;0150\r\nbob;old;1\r\n\"c;d\";;\r\n;1;2\r\nshort\r\nJ\xF6rg;1;2\r\n";
    std::fs::write(bucket.path().join("people.csv"), file).unwrap();
    let (import, counted) =
        checked(bucket.path(), "", ImportForm { delimiter: Some(b';'), ..ImportForm::default() }).unwrap();
    let ada = json!({"key": {"S": "ada"}, "age": {"N": "36"}, "zip": {"S": "0150"}});
    assert_eq!(items(import), [ada, json!({"key": {"S": "c;d"}})]);
    assert_eq!((counted.items, counted.refused), (2, 4));
    assert!(counted.failure.unwrap().starts_with("people.csv, record 2: "));
}

#[test]
fn damaged_files_and_paths_outside_the_bucket_are_refused() {
    let (bucket, outside) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let bucket = bucket.path();
    std::fs::write(bucket.join("lines"), r#"{"Item": {"key": {"S": "a"}}}"#).unwrap();
    std::fs::write(bucket.join("endless"), vec![b' '; 17 << 20]).unwrap();
    std::os::unix::fs::symlink(outside.path(), bucket.join("link")).unwrap();
    export_to(bucket, "").unwrap();
    let file = bucket.join("AWSDynamoDB/0000000000000001/data/000000.json.gz");
    let whole = std::fs::read(&file).unwrap();
    std::fs::write(&file, &whole[..whole.len() - 3]).unwrap();
    for (prefix, form, said) in [
        ("AWS", GZIP, "000000.json.gz"),
        ("AWS", ImportForm::default(), "InputCompressionType"),
        ("endless", ImportForm::default(), "endless: line 1: a record is longer"),
        ("link", GZIP, "not a regular file"),
        ("../", GZIP, "`..`"),
    ] {
        let refusal = checked(bucket, prefix, form).err().unwrap();
        assert!(refusal.contains(said), "{prefix}: {refusal}");
    }
    assert!(export_to(bucket, "link").is_err() && export_to(bucket, "AWSDynamoDB/..").is_err());
    assert_eq!(std::fs::read_dir(outside.path()).unwrap().count(), 0);
}
