//! The files that `slipring-admin import` and `ImportTable` read, and the manifests of exports.

use std::error::Error;
use std::io::{Cursor, Write as _};
use std::path::Path;

use flate2::Compression;
use flate2::write::GzEncoder;
use md5::{Digest as _, Md5};
use serde_json::{Value, json};
use slipring_admin::import::records::Records;
use slipring_admin::import::{self, Preparer};
use slipring_backup::transfer::Import;
use slipring_backup::{Entries as _, Folder};
use slipring_item::{
    AttributeValue, Item, KeyAttribute, KeyKind, TableDefinition, TableSchema, UniqueJson, item_from_dynamodb_json,
    item_to_dynamodb_json, item_to_json,
};
use slipring_messages::transfer::ImportForm;

use crate::harness::{Parsed, Target, bytes_of};
use crate::items::{item, json_words};

const CSV_SAMPLES: [&str; 3] = [
    "key,count,tag,note\r\na,1.5,AAE=,\"two\nlines, \"\"quoted\"\"\"\r\nb,,,'=1+1\r\n",
    "\u{feff}sep=;\nkey;count;;\nZoë;-7;;\n;;;\n",
    "key\n\"a\"",
];

fn csv_words() -> Vec<Vec<u8>> {
    let words = "\"|\"\"|,|;|\t|\r|\n| |'|=|sep=|key|count|tag|1e126|{|[|\u{feff}|\u{1a}|\0|é".split('|');
    [bytes_of(words), vec![vec![0xff], vec![0xff, 0xfe], vec![0x1f, 0x8b]]].concat()
}

fn file_words() -> Vec<Vec<u8>> {
    let words = ["\n", "\r\n", "\u{feff}", "\"key\":", "\"Item\":", "\"Items\":[", "\"ScannedCount\":1,"];
    [json_words(), bytes_of(words)].concat()
}

fn table() -> TableSchema {
    let mut table = TableSchema::kv();
    let declared = |name: &str, kind| KeyAttribute { name: name.to_owned(), kind };
    table.settings.attributes = vec![declared("count", KeyKind::N), declared("tag", KeyKind::B)];
    table
}

fn keyed_item() -> Item {
    let mut item = item();
    item.insert("key", AttributeValue::S("a".to_owned()));
    item
}

fn export_line() -> String {
    json!({"Item": item_to_dynamodb_json(&keyed_item())}).to_string()
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut packer = GzEncoder::new(Vec::new(), Compression::fast());
    packer.write_all(bytes).expect("a write to memory");
    packer.finish().expect("a write to memory")
}

/// Reads all records as the admin program does, and returns the first error.
fn admin_import(input: &[u8]) -> Parsed {
    let contents = import::read(Box::new(Cursor::new(input.to_vec())), None, "key")?;
    let (mut preparer, mut outcome) = (Preparer::new(table(), "key".to_owned()), Ok(()));
    for record in contents.records {
        outcome = outcome.and(preparer.prepare(record?).map(drop));
    }
    Ok(outcome?)
}

/// Reads all files of a bucket as `ImportTable` does.
fn import_table(bucket: &Path, form: ImportForm) -> Result<Vec<Item>, Box<dyn Error>> {
    let (mut import, end) =
        Import::checked(Folder::open(bucket)?, "", &TableDefinition::of_schema(table()), form, drop)?;
    let entries = std::iter::from_fn(|| import.next_entries().expect("the files were checked")).flatten();
    let items: Vec<Item> = entries.map(|entry| Item::from_bytes(&entry.values()[0].item).expect("an item")).collect();
    assert_eq!(items.len() as u64, end.items);
    end.failure.map_or(Ok(items), |failure| Err(failure.into()))
}

fn import_file(bucket: &Path, file: &[u8], form: ImportForm) -> Result<Vec<Item>, Box<dyn Error>> {
    std::fs::write(bucket.join("file"), file).expect("the file is written");
    import_table(bucket, form)
}

#[test]
fn admin_csv() {
    let mut samples = bytes_of(CSV_SAMPLES);
    samples.push("\u{feff}Title\nkey\tnote\na\tb\n".encode_utf16().flat_map(u16::to_le_bytes).collect());
    samples.push(gzip(CSV_SAMPLES[0].as_bytes()));
    Target { samples, words: csv_words(), parse: &admin_import }.fuzz();
}

#[test]
fn admin_json() {
    let (plain, typed) = (item_to_json(&keyed_item()), item_to_dynamodb_json(&keyed_item()));
    let samples = bytes_of([
        format!("{plain}\n\n{{\"key\": \"b\"}}\r\n"),
        format!("{0}\n{0}\n", export_line()),
        format!("[{plain},\n{{\"key\": \"b\"}}]"),
        "{\n\"key\": \"a\"\n}\n{\"key\": \"b\"}".to_owned(),
        json!({"Count": 1, "Items": [typed], "ScannedCount": 1}).to_string(),
        json!({"orders": [{"PutRequest": {"Item": {"key": {"S": "a"}}}}]}).to_string(),
    ]);
    let parse = |input: &[u8]| -> Parsed {
        // An array is split into the same elements that a parser of the whole text finds.
        if let Ok(UniqueJson(Value::Array(elements))) = serde_json::from_slice(input) {
            let records = Records::open(input, "key").expect("a valid array");
            let objects = records.map(|record| record.expect("a valid element").object.ok());
            assert!(objects.eq(elements.iter().map(|element| element.as_object().cloned())));
        }
        admin_import(input)
    };
    Target { samples, words: file_words(), parse: &parse }.fuzz();
}

#[test]
fn table_csv() {
    let bucket = tempfile::tempdir().expect("a temporary folder");
    let form = ImportForm { delimiter: Some(b','), ..ImportForm::default() };
    let parse = |input: &[u8]| import_file(bucket.path(), input, form.clone()).map(drop);
    Target { samples: bytes_of(CSV_SAMPLES), words: csv_words(), parse: &parse }.fuzz();
}

#[test]
fn table_json() {
    let bucket = tempfile::tempdir().expect("a temporary folder");
    let parse = |input: &[u8]| -> Parsed {
        let imported = import_file(bucket.path(), input, ImportForm::default());
        // For a single line, the parser of imports agrees with the general one.
        if let Ok(UniqueJson(line)) = serde_json::from_slice(input)
            && !input.contains(&b'\n')
        {
            let expected = item_from_dynamodb_json(&line["Item"]).ok();
            let expected = expected.filter(|item| item.validate().is_ok() && table().key_of(item).is_ok());
            assert_eq!(imported.as_ref().ok().and_then(|items| items.first()), expected.as_ref());
        }
        imported.map(drop)
    };
    let samples = bytes_of([export_line(), format!("{0}{0}\n{0}\r\n", r#"{"Item": {"key": {"S": "a"}}}"#)]);
    Target { samples, words: file_words(), parse: &parse }.fuzz();
}

#[test]
fn table_gzip() {
    let bucket = tempfile::tempdir().expect("a temporary folder");
    let form = ImportForm { is_gzip: true, ..ImportForm::default() };
    let parse = |input: &[u8]| import_file(bucket.path(), input, form.clone()).map(drop);
    let member = gzip(export_line().as_bytes());
    Target { samples: vec![member.repeat(2), member], words: csv_words(), parse: &parse }.fuzz();
}

/// The first line of an input is the summary, and the rest is the list of files.
#[test]
fn export_manifests() {
    let bucket = tempfile::tempdir().expect("a temporary folder");
    let write = |name: &str, bytes: &[u8]| std::fs::write(bucket.path().join(name), bytes).expect("a file is written");
    std::fs::create_dir(bucket.path().join("data")).expect("a folder");
    let listed = ["a", "b"].map(|name| {
        let (key, line) = (format!("data/{name}"), json!({"Item": {"key": {"S": name}}}).to_string());
        write(&key, line.as_bytes());
        json!({"itemCount": 1, "md5Checksum": hex::encode(Md5::digest(&line)), "dataFileS3Key": key})
    });
    let summary = json!({"itemCount": 2, "outputFormat": "DYNAMODB_JSON", "exportType": "FULL_EXPORT"});
    let parse = |input: &[u8]| -> Parsed {
        let (summary, files) = input.split_at(input.iter().position(|byte| *byte == b'\n').unwrap_or(input.len()));
        write("manifest-summary.json", summary);
        write("manifest-files.json", files);
        let items = import_table(bucket.path(), ImportForm::default())?;
        if let Ok(summary) = serde_json::from_slice::<Value>(summary) {
            assert_eq!(summary["itemCount"], items.len());
        }
        Ok(())
    };
    let samples = bytes_of([format!("{summary}\n{}\n{}\n", listed[0], listed[1])]);
    Target { samples, words: [file_words(), bytes_of(["../", "/"])].concat(), parse: &parse }.fuzz();
}
