//! The files that `ImportTable` reads, with a folder as their bucket.

use std::fs;
use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use md5::{Digest as _, Md5};
use slipring_backup::Folder;
use slipring_backup::transfer::{Import, export};
use slipring_dynamo::node_id::NodeId;
use slipring_item::{TableDefinition, TableSchema};
use slipring_messages::transfer::{Direction, ImportForm, Transfer, TransferEnd};
use tempfile::TempDir;

const JSON: ImportForm = ImportForm { is_gzip: false, delimiter: None, header: None };
const GZIP: ImportForm = ImportForm { is_gzip: true, delimiter: None, header: None };
const CSV: ImportForm = ImportForm { is_gzip: false, delimiter: Some(b','), header: None };

fn open(bucket: &Path, prefix: &str, form: ImportForm) -> Result<(Import, TransferEnd), String> {
    let bucket = Folder::open(bucket).expect("a folder");
    Import::checked(bucket, prefix, &TableDefinition::of_schema(TableSchema::kv()), form, drop)
        .map_err(|error| error.to_string())
}

fn count(bucket: &TempDir, prefix: &str) -> Result<u64, String> {
    open(bucket.path(), prefix, GZIP).map(|(_, end)| end.items)
}

fn import_text(text: &str, form: ImportForm) -> Result<TransferEnd, String> {
    let bucket = tempfile::tempdir().expect("a folder");
    fs::write(bucket.path().join("file"), text).expect("a file");
    open(bucket.path(), "", form).map(|(_, end)| end)
}

fn item(key: usize) -> String {
    format!(r#"{{"Item": {{"key": {{"S": "{key}"}}}}}}"#)
}

/// Exports a table of `items` items under the prefix `shop`, and returns the export's folder.
fn export_items(bucket: &TempDir, id: u64, items: usize) -> PathBuf {
    let source = tempfile::tempdir().expect("a folder");
    fs::write(source.path().join("lines"), (0..items).map(|key| item(key) + "\n").collect::<String>()).expect("a file");
    let (mut entries, _) = open(source.path(), "", JSON).expect("items");
    let transfer = Transfer {
        id,
        token: None,
        request: 0,
        node: NodeId::new("a").expect("a name"),
        began_ms: 0,
        table: TableSchema::kv(),
        table_arn: "arn".to_owned(),
        bucket: "bucket".to_owned(),
        prefix: "shop".to_owned(),
        direction: Direction::Export { at_ms: 0 },
        end: None,
        vector_indexes: Vec::new(),
    };
    export(&Folder::open(bucket.path()).expect("a folder"), &transfer, (&mut entries, 0), &|| 0).expect("an export");
    bucket.path().join(transfer.export_folder())
}

/// Changes a manifest, and removes its checksums.
fn edit(export: &Path, manifest: &str, from: &str, to: &str) {
    let path = |extension: &str| export.join(manifest).with_extension(extension);
    let text = fs::read_to_string(path("json")).expect("a manifest");
    assert!(text.contains(from), "{text}");
    fs::write(path("json"), text.replace(from, to)).expect("a file");
    ["md5", "checksum"].into_iter().for_each(|extension| drop(fs::remove_file(path(extension))));
}

#[test]
fn a_quote_that_is_never_closed_fails_the_import() {
    let reason = import_text("key,note\n1,\"he said hello\n2,fine\n", CSV).unwrap_err();
    assert!(reason.contains("file: line 2: a quote"), "{reason}");
}

#[test]
fn what_spreadsheets_add_to_a_table_is_skipped() {
    for text in ["key,a,,\n1,x,,\n2,y,,\n,,,\n", "sep=;\nkey;a\n1;x\n2;y\n"] {
        let end = import_text(text, CSV).unwrap();
        assert_eq!((end.items, end.failure), (2, None), "{text:?}");
    }
}

#[test]
fn items_need_no_line_breaks_and_a_damaged_line_spoils_only_itself() {
    let end = import_text(&format!("{}{} {}\n{{\"Item\": \"\n{}", item(1), item(2), item(3), item(4)), JSON).unwrap();
    assert_eq!((end.items, end.refused), (4, 1));
}

#[test]
fn a_prefix_without_files_imports_no_items() {
    let bucket = tempfile::tempdir().unwrap();
    assert_eq!(["", "none", "no/such/folder/"].map(|prefix| count(&bucket, prefix)), [Ok(0), Ok(0), Ok(0)]);
}

#[test]
fn a_record_is_refused_as_soon_as_it_outgrows_an_item() {
    let list = |element: &str, count| {
        let elements = vec![element; count].join(",");
        import_text(&format!(r#"{{"Item": {{"key": {{"S": "a"}}, "l": {{"L": [{elements}]}}}}}}"#), JSON).unwrap()
    };
    assert_eq!(list(r#"{"S":""}"#, 409_000).items, 1);
    assert!(list(r#"{"N":"0"}"#, 500_000).failure.unwrap().contains("more values than an item can hold"));
    assert!(list(r#"{"M":{"a":{"S":""}}}"#, 100_000).failure.unwrap().contains("larger than 409600 bytes"));
}

#[test]
fn each_manifest_has_its_md5_in_base64() {
    let bucket = tempfile::tempdir().unwrap();
    let export = export_items(&bucket, 1, 3);
    for manifest in ["manifest-files", "manifest-summary"] {
        let read = |extension| fs::read(export.join(manifest).with_extension(extension)).unwrap();
        assert_eq!(read("md5"), STANDARD.encode(Md5::digest(read("json"))).as_bytes());
    }
}

#[test]
fn two_exports_under_one_prefix_are_not_mixed() {
    let bucket = tempfile::tempdir().unwrap();
    export_items(&bucket, 1, 3);
    export_items(&bucket, 2, 2);
    let reason = count(&bucket, "shop/").unwrap_err();
    assert!(reason.contains("2 exports") && reason.contains("shop/AWSDynamoDB/0000000000000002/"), "{reason}");
    for rest in ["", "/", "/data", "/data/", "/data/000000.json.gz"] {
        assert_eq!(count(&bucket, &format!("shop/AWSDynamoDB/0000000000000002{rest}")), Ok(2));
    }
}

#[test]
fn an_export_is_read_by_its_manifest_wherever_it_was_moved() {
    let bucket = tempfile::tempdir().unwrap();
    let export = export_items(&bucket, 1, 3);
    fs::copy(export.join("data/000000.json.gz"), export.join("data/not-listed.json.gz")).unwrap();
    fs::rename(export, bucket.path().join("moved")).unwrap();
    assert_eq!(count(&bucket, "moved/"), Ok(3));
    assert!(count(&bucket, "moved/data/not").unwrap_err().contains("lists no file"));
    fs::write(bucket.path().join("more.json.gz"), "").unwrap();
    assert!(count(&bucket, "").unwrap_err().contains("more.json.gz"));
}

#[test]
fn an_export_that_differs_from_its_manifests_is_refused() {
    let other = tempfile::tempdir().unwrap();
    let other_file = export_items(&other, 1, 2).join("data/000000.json.gz");
    type Damage<'a> = &'a dyn Fn(&Path);
    let damages: [(Damage<'_>, &str); 7] = [
        (&|export| fs::remove_file(export.join("data/000000.json.gz")).unwrap(), "000000.json.gz: the export's"),
        (&|export| drop(fs::copy(&other_file, export.join("data/000000.json.gz"))), "MD5"),
        (&|export| fs::remove_file(export.join("manifest-summary.json")).unwrap(), "not complete"),
        (&|export| fs::write(export.join("manifest-files.json"), "").unwrap(), "manifest-files.json: its MD5"),
        (&|export| edit(export, "manifest-summary", "\"itemCount\":3", "\"itemCount\":4"), "counts 4 items"),
        (&|export| edit(export, "manifest-summary", "FULL_EXPORT", "INCREMENTAL_EXPORT"), "INCREMENTAL_EXPORT"),
        (
            &|export| {
                ["manifest-summary", "manifest-files"].iter().for_each(|name| edit(export, name, "t\":3", "t\":4"))
            },
            "has 3 records",
        ),
    ];
    for (damage, expected) in damages {
        let bucket = tempfile::tempdir().unwrap();
        damage(&export_items(&bucket, 1, 3));
        for prefix in ["shop", "shop/AWSDynamoDB/0000000000000001/data/"] {
            let found = count(&bucket, prefix);
            assert!(found.as_ref().is_err_and(|reason| reason.contains(expected)), "{expected}: {found:?}");
        }
    }
}
