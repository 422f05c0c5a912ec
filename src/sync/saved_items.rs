//! The files in which a job saves items of the target before it replaces them. They hold DynamoDB
//! JSON, which `import` reads, and only their owner can read them.

use std::fs::{DirBuilder, File};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use slipring_item::Raw;
use slipring_storage::sync_directory;
use slipring_system::now_ms;
use slipring_util::calendar::utc;

use super::error::SyncError;

/// Where items are saved. Tests put a fake behind it.
pub(super) trait Vault {
    /// Adds items to a file durably, and returns its path.
    fn save(&self, file: &str, items: &[Raw]) -> Result<String, SyncError>;
}

/// Returns the name for a new file. No later run adds to it, because a crash may tear its end.
pub(super) fn file_name(table: &str, occasion: &str) -> String {
    format!("{table:.200}-{occasion}-{}.jsonl", utc(now_ms()).replace(['-', ':'], ""))
}

/// A folder, which is created with its first file.
pub(super) struct Folder(pub(super) PathBuf);

impl Folder {
    fn append(&self, path: &Path, lines: &[u8]) -> io::Result<()> {
        DirBuilder::new().recursive(true).mode(0o700).create(&self.0)?;
        let mut file = File::options().create(true).append(true).mode(0o600).open(path)?;
        let length = file.metadata()?.len();
        if length == 0 {
            self.0.ancestors().take(2).try_for_each(sync_directory)?;
        }
        // A full disk must not leave half a line.
        file.write_all(lines).inspect_err(|_| drop(file.set_len(length)))?;
        file.sync_data()
    }
}

impl Vault for Folder {
    fn save(&self, file: &str, items: &[Raw]) -> Result<String, SyncError> {
        let mut lines = Vec::new();
        for item in items {
            lines.extend(br#"{"Item":"#);
            // JSON has line breaks only between its tokens.
            lines.extend(item.as_bytes().iter().filter(|byte| !b"\r\n".contains(byte)));
            lines.extend(b"}\n");
        }
        let file = self.0.join(file);
        let path = file.display().to_string();
        match self.append(&file, &lines) {
            Ok(()) => Ok(path),
            Err(error) => Err(SyncError::NotSaved { path, reason: error.to_string() }),
        }
    }
}
