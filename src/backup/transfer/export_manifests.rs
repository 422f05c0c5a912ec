//! Reads the two manifests of an export, and checks them against their checksums and each other.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use md5::{Digest as _, Md5};
use serde::Deserialize;

use crate::folder::{Folder, FolderError};

/// The maximum number of files and folders in an import, as in DynamoDB.
pub(super) const FILES_MAX: usize = 50_000;

/// Enough for a line of 1 KiB on each file.
const MANIFEST_MAX_BYTES: u64 = FILES_MAX as u64 * 1024;

const CHECKSUM_MAX_BYTES: u64 = 1024;

const SUMMARY: &str = "manifest-summary";
const FILES: &str = "manifest-files";

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Summary {
    item_count: u64,
    output_format: Option<String>,
    export_type: Option<String>,
}

/// A line of `manifest-files.json`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ListedFile {
    pub(super) item_count: u64,
    pub(super) md5_checksum: String,
    data_file_s3_key: String,
}

/// Whether a file of this name makes its folder an export. Such files hold no items.
pub(super) fn marks_an_export(name: &str) -> bool {
    name == "_started" || name.split_once('.').is_some_and(|(stem, _)| stem == SUMMARY || stem == FILES)
}

/// Compares a hash with its text in base64 or in hex.
pub(super) fn is_same_md5(hash: &[u8], text: &[u8]) -> bool {
    let text = text.trim_ascii();
    text == STANDARD.encode(hash).as_bytes() || text.eq_ignore_ascii_case(hex::encode(hash).as_bytes())
}

/// The files of the export in `folder`, by their names in its folder `data`. The manifest has their
/// whole keys, but those are wrong once the export has been copied elsewhere.
pub(super) fn listed_files(folder: &Folder) -> Result<BTreeMap<String, ListedFile>, FolderError> {
    let names = folder.names()?;
    let invalid =
        |manifest: &str, reason: String| folder.invalid(&format!("{manifest}.json"), &format!("{reason:.500}"));
    let summary: Summary = serde_json::from_slice(&read_manifest(folder, &names, SUMMARY)?)
        .map_err(|error| invalid(SUMMARY, error.to_string()))?;
    for (found, supported) in [(&summary.export_type, "FULL_EXPORT"), (&summary.output_format, "DYNAMODB_JSON")] {
        if let Some(found) = found.as_ref().filter(|found| *found != supported) {
            return Err(invalid(SUMMARY, format!("the export is {found}, and only {supported} can be imported")));
        }
    }
    let mut files = BTreeMap::new();
    for line in serde_json::Deserializer::from_slice(&read_manifest(folder, &names, FILES)?).into_iter() {
        let file: ListedFile = line.map_err(|error| invalid(FILES, error.to_string()))?;
        let name = file.data_file_s3_key.rsplit('/').next().unwrap_or_default().to_owned();
        if files.insert(name, file).is_some() || files.len() > FILES_MAX {
            return Err(invalid(FILES, format!("it lists a file twice, or more than {FILES_MAX} files")));
        }
    }
    let listed: u128 = files.values().map(|file| u128::from(file.item_count)).sum();
    if listed != u128::from(summary.item_count) {
        let reason = format!("it counts {} items, and {FILES}.json lists {listed}", summary.item_count);
        return Err(invalid(SUMMARY, reason));
    }
    Ok(files)
}

/// `names` are the files of the folder.
fn read_manifest(folder: &Folder, names: &[String], manifest: &str) -> Result<Vec<u8>, FolderError> {
    let name = format!("{manifest}.json");
    if !names.contains(&name) {
        return Err(folder.invalid(&name, &"it is missing, so the export is not complete"));
    }
    let text = folder.whole(&name, MANIFEST_MAX_BYTES + 1)?;
    if text.len() as u64 > MANIFEST_MAX_BYTES {
        return Err(folder.invalid(&name, &format!("it is longer than {MANIFEST_MAX_BYTES} bytes")));
    }
    let checksums = ["md5", "checksum"].map(|extension| format!("{manifest}.{extension}"));
    if let Some(checksum) = checksums.iter().find(|checksum| names.contains(checksum))
        && !is_same_md5(&Md5::digest(&text), &folder.whole(checksum, CHECKSUM_MAX_BYTES)?)
    {
        return Err(folder.invalid(&name, &format!("its MD5 is not the one in {checksum}")));
    }
    Ok(text)
}
