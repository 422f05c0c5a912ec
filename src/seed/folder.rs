//! Lists a seed folder and reads its definitions of tables. Items are read while they are loaded.

use std::fs::{self, File};
use std::io::{self, BufReader, Read as _};
use std::path::{Path, PathBuf};

use super::error::SeedError;
use super::plan::{TableFiles, plan};
use crate::admin::{encoding, json_text};
use crate::http::dynamodb::{Operation, Request};

/// A larger file is not a definition, but perhaps a file of items with the wrong name.
const DEFINITION_MAX_BYTES: usize = 1 << 20;

/// A table to create, and the files to import into it.
pub(super) struct SeedTable {
    pub(super) name: String,
    /// The file that `create` comes from.
    pub(super) path: PathBuf,
    pub(super) create: Request,
    pub(super) items: Vec<PathBuf>,
}

pub(super) fn read(folder: &Path) -> Result<Vec<SeedTable>, SeedError> {
    let name = |entry: io::Result<fs::DirEntry>| Ok(entry?.file_name().to_string_lossy().into_owned());
    let names = fs::read_dir(folder).and_then(|entries| entries.map(name).collect()).map_err(unreadable(folder))?;
    let tables = plan(names).map_err(|source| SeedError::Names { folder: folder.to_owned(), source })?;
    tables.iter().map(|files| read_table(folder, files)).collect()
}

fn read_table(folder: &Path, files: &TableFiles) -> Result<SeedTable, SeedError> {
    let path = regular_file(folder.join(&files.definition))?;
    let text = read_text(&path)?;
    // The API's own error for malformed JSON names no line.
    let json = json_text::parse(&text).map_err(|source| SeedError::Malformed { path: path.clone(), source })?;
    let create = Request::read(Operation::CreateTable, text.as_bytes())
        .map_err(|error| SeedError::Refused { path: path.clone(), source: error.into() })?;
    let items = files.items.iter().map(|name| regular_file(folder.join(name))).collect::<Result<_, _>>()?;
    Ok(SeedTable { name: json["TableName"].as_str().unwrap_or_default().to_owned(), path, create, items })
}

/// Follows links. A named pipe is refused, because opening it could block forever.
fn regular_file(path: PathBuf) -> Result<PathBuf, SeedError> {
    let is_file = fs::metadata(&path).map_err(unreadable(&path))?.is_file();
    if is_file { Ok(path) } else { Err(SeedError::NotAFile { path }) }
}

/// Reads a file in any encoding that `import` detects.
fn read_text(path: &Path) -> Result<String, SeedError> {
    let read = || {
        let (text, mut bytes) = (encoding::open(Box::new(BufReader::new(File::open(path)?)), None)?, Vec::new());
        match text.reader.take(DEFINITION_MAX_BYTES as u64 + 1).read_to_end(&mut bytes)? {
            ..=DEFINITION_MAX_BYTES => Ok(bytes),
            _ => Err(io::Error::other("the definition of a table has at most 1 MiB")),
        }
    };
    String::from_utf8(read().map_err(unreadable(path))?).map_err(|error| {
        let valid = &error.as_bytes()[..error.utf8_error().valid_up_to()];
        SeedError::NotText { path: path.to_owned(), line: valid.split(|byte| *byte == b'\n').count() }
    })
}

fn unreadable(path: &Path) -> impl FnOnce(io::Error) -> SeedError {
    move |source| SeedError::Unreadable { path: path.to_owned(), source }
}
