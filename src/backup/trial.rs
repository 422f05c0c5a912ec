//! Tries whether a node could use a backup location, and leaves nothing behind in it.

use std::io;
use std::path::Path;

use rustix::fs::Access;

use super::disk::UNFINISHED;
use super::encrypted::BackupKeys;
use super::folder::{Folder, FolderError};

/// Lists the location, stores and deletes a file, and compares its encryption with the node's.
pub fn try_using(folder: Folder, keys: &BackupKeys) -> Result<(), FolderError> {
    folder.contents()?;
    let (_, number) = uuid::Uuid::new_v4().as_u64_pair();
    let name = format!("{UNFINISHED}{number:016x}");
    folder.put(&name, b"A check has written this file. It can be deleted.\n")?;
    folder.delete(&name)?;
    folder.refuse_if_replacing(number)?;
    if keys.is_empty() {
        folder.refuse_if_encrypted()?;
    }
    folder.with_encryption(keys).map(drop)
}

/// Fails unless this process may create the missing folder. It is not created, because the node
/// may run as another user.
pub fn try_creating(path: &Path) -> Result<(), FolderError> {
    let nearest = path.ancestors().find(|above| above.exists()).unwrap_or(Path::new("."));
    rustix::fs::access(nearest.join("."), Access::WRITE_OK | Access::EXEC_OK).map_err(|error| {
        let reason = format!("it cannot be created in {}: {error}", nearest.display());
        FolderError::Io { path: path.to_owned(), error: io::Error::other(reason) }
    })
}
