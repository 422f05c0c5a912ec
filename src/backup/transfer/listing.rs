//! Finds the files that an import reads.
//!
//! These are all files under its prefix, unless the prefix covers an export or lies within one.
//! Then the export's manifests say which files there must be. A prefix that covers two exports is
//! refused, because their mixture would bring deleted items back.

use std::collections::BTreeSet;
use std::io::ErrorKind;

use super::export_manifests::{FILES_MAX, ListedFile, listed_files, marks_an_export};
use crate::folder::{Folder, FolderError};

/// The folder of an export that holds its items.
const ITEMS_FOLDER: &str = "data/";

/// A file with items.
pub(super) struct InputFile {
    /// Its folder in the bucket: empty, or ending with `/`.
    pub(super) folder: String,
    pub(super) name: String,
    /// What the manifest of its export says about it.
    pub(super) expected: Option<ListedFile>,
}

/// The files and exports under a prefix.
#[derive(Default)]
struct Listing {
    files: Vec<InputFile>,
    /// The folders of exports.
    exports: BTreeSet<String>,
}

impl InputFile {
    pub(super) fn path(&self) -> String {
        format!("{}{}", self.folder, self.name)
    }
}

/// As in DynamoDB, a prefix without files is not an error.
pub(super) fn find_files(bucket: &Folder, prefix: &str) -> Result<Vec<InputFile>, FolderError> {
    let prefix = prefix.trim_start_matches('/');
    let Listing { files, exports } = list(bucket, prefix)?;
    match Vec::from_iter(exports).as_slice() {
        [] => Ok(files),
        [export] => files_of_export(bucket, prefix, export, &files),
        several => {
            let (count, some) = (several.len(), several[..several.len().min(5)].join(", "));
            Err(bucket.invalid(prefix, &format!("the prefix covers {count} exports: name one of them ({some})")))
        }
    }
}

fn list(bucket: &Folder, prefix: &str) -> Result<Listing, FolderError> {
    let (top, _) = prefix.split_at(prefix.rfind('/').map_or(0, |slash| slash + 1));
    let mut listing = Listing::default();
    // DynamoDB's guide tells users to name the folder `data` of an export.
    if let Some(parent) = top.strip_suffix(ITEMS_FOLDER).filter(|parent| parent.is_empty() || parent.ends_with('/'))
        && entries(bucket, parent)?.files.iter().any(|name| marks_an_export(name))
    {
        listing.exports.insert(parent.to_owned());
    }
    let (mut open, mut visited) = (vec![top.to_owned()], 0);
    while let Some(path) = open.pop() {
        let FolderEntries { files, folders } = entries(bucket, &path)?;
        let is_meant = |name: &str| format!("{path}{name}").starts_with(prefix);
        let marks = |name: &String| marks_an_export(name) && (is_meant(name) || is_meant(ITEMS_FOLDER));
        if files.iter().any(marks) {
            listing.exports.insert(path.clone());
        }
        let names = files.into_iter().filter(|name| is_meant(name) && !marks_an_export(name));
        listing.files.extend(names.map(|name| InputFile { folder: path.clone(), name, expected: None }));
        open.extend(folders.iter().filter(|name| is_meant(name)).map(|name| format!("{path}{name}/")));
        visited += 1;
        if visited + open.len() + listing.files.len() > FILES_MAX {
            return Err(bucket.invalid(prefix, &format!("an import takes at most {FILES_MAX} files")));
        }
    }
    Ok(listing)
}

#[derive(Default)]
struct FolderEntries {
    files: Vec<String>,
    folders: Vec<String>,
}

/// A folder that does not exist is empty, as it is on an S3 server.
fn entries(bucket: &Folder, path: &str) -> Result<FolderEntries, FolderError> {
    let folder = match bucket.within(path) {
        Err(error) if error.is(ErrorKind::NotFound) => return Ok(FolderEntries::default()),
        folder => folder?,
    };
    let (mut files, folders) = (folder.names()?, folder.folders()?);
    files.retain(|name| folders.binary_search(name).is_err());
    Ok(FolderEntries { files, folders })
}

/// The listed files under the prefix. Other files in the export's folder are not part of it.
fn files_of_export(
    bucket: &Folder,
    prefix: &str,
    export: &str,
    found: &[InputFile],
) -> Result<Vec<InputFile>, FolderError> {
    if let Some(other) = found.iter().find(|file| !file.folder.starts_with(export)) {
        let reason = format!("the prefix covers the export {export} and {}: name one of them", other.path());
        return Err(bucket.invalid(prefix, &reason));
    }
    let (folder, listed) = (format!("{export}{ITEMS_FOLDER}"), listed_files(&bucket.within(export)?)?);
    let listed =
        listed.into_iter().map(|(name, file)| InputFile { folder: folder.clone(), name, expected: Some(file) });
    let files: Vec<InputFile> = listed.filter(|file| file.path().starts_with(prefix)).collect();
    if files.is_empty() && !folder.starts_with(prefix) {
        return Err(bucket.invalid(prefix, &format!("the export {export} lists no file that begins with this")));
    }
    let present: BTreeSet<String> = found.iter().map(InputFile::path).collect();
    match files.iter().map(InputFile::path).find(|path| !present.contains(path)) {
        Some(missing) => {
            Err(bucket.invalid(&format!("{missing:.1024}"), &"the export's manifest lists it, and it is missing"))
        }
        None => Ok(files),
    }
}
