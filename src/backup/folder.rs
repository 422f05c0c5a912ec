//! The folder or bucket that holds backups. Their files are all at its top level, and this module
//! names them. Archives and transfers have subfolders.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use parking_lot::Mutex;

use super::backup_name::BackupName;
use super::bucket::Bucket;
use super::disk::{Disk, UNFINISHED};
use super::encrypted::{self, BackupKeys, Encrypted};
use super::files::{FileError, Files, KeyStanding, is_outage};
use super::in_memory::MemoryFolder;
use super::manifest::{MAX_MANIFEST_BYTES, Manifest, ManifestError};
use super::pack_cache::PackCache;
use super::piece::{PackName, Piece, PieceError};
use super::s3_client::{BucketAccess, BucketSettings};

/// The file name suffix of a manifest.
pub(super) const SUFFIX: &str = ".backup";

/// This file marks a folder that backups were written to. It stays when they are deleted.
const MARKER: &str = "slipring-backups";

/// Holds a folder for each archive.
pub(super) const ARCHIVES: &str = "archives";

/// Holds the checkpoints of unfinished backups.
pub(super) const CHECKPOINTS: &str = "checkpoints";

/// Holds a note for each pack in which damage was found.
pub(super) const DAMAGED: &str = "damaged";

/// Holds the records of exports and imports.
pub(super) const TRANSFERS: &str = "transfers";

/// Holds a note for each backup that a client was promised.
pub(super) const PENDING: &str = "pending";

/// Holds a folder for each emulated bucket, on a node that has no S3 server.
const BUCKETS: &str = "buckets";

/// Where backups are kept.
#[derive(Debug)]
pub struct Folder {
    path: PathBuf,
    files: Box<dyn Files>,
    /// Only a bucket has one, because the system caches a disk.
    cache: Option<Mutex<PackCache>>,
}

/// Why an operation on the backup folder failed.
#[derive(Debug, thiserror::Error)]
pub enum FolderError {
    /// An error from the operating system or the server.
    #[error("{}: {error}", .path.display())]
    Io { path: PathBuf, error: io::Error },
    /// There is no such backup.
    #[error("there is no backup {name} in {}", .path.display())]
    NoSuchBackup { name: BackupName, path: PathBuf },
    /// A backup is never replaced.
    #[error("the backup {name} already exists in {}", .path.display())]
    NameTaken { name: BackupName, path: PathBuf },
    /// The name of a file belongs to a folder, a link or a pipe.
    #[error("{} is not a regular file", .path.display())]
    NoFile { path: PathBuf },
    /// The folder was used before and now lacks its marker, so its disk may not be mounted.
    #[error(
        "{} is not the folder that backups were written to before: is its disk mounted? If it is meant to be a new one, create the file {}",
        .path.display(), .marker.display()
    )]
    Exchanged {
        path: PathBuf,
        /// The missing marker file.
        marker: PathBuf,
    },
    /// The location is encrypted, and the node has no key.
    #[error("{} is encrypted: set backup.encryption_key_file on this node", .path.display())]
    NeedsKey { path: PathBuf },
    /// The node has a key, and the location has plain files.
    #[error(
        "{} has backups or archives that are not encrypted: give backup.encryption_key_file a new backup.directory, \
         or unset it to use these",
        .path.display()
    )]
    NotEncrypted { path: PathBuf },
    /// Two nodes that add to an archive at once would replace each other's changes.
    #[error(
        "the server of {} ignores If-None-Match, so an archive there could lose changes: give backup.directory \
         another server, or a shared folder",
        .path.display()
    )]
    ReplacesFiles { path: PathBuf },
    /// Storing the manifest failed, but the write may have taken effect.
    #[error("{error}; the backup {name} may have been stored all the same: see `backup list`")]
    Unconfirmed {
        /// The backup, whose packs were all stored.
        name: BackupName,
        /// Why the manifest is not known to be stored.
        error: Box<Self>,
    },
    /// The backup whose packs a new one reuses is gone, so the new one was not stored.
    #[error("the backup {base} was deleted while this one was building on it: take the backup again")]
    BaseDeleted {
        /// The deleted backup.
        base: BackupName,
    },
    /// A manifest that cannot be used.
    #[error("{}: {error}", .path.display())]
    Manifest { path: PathBuf, error: ManifestError },
    /// A piece that cannot be used.
    #[error(transparent)]
    Piece(#[from] PieceError),
}

/// What an error proves about the file that was asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Finding {
    /// The folder was reached, and does not have the file.
    Absent,
    /// The file was read, and is corrupt.
    Damaged,
    /// The file may be sound. It must be neither reported as missing or damaged, nor deleted.
    Unknown,
}

impl FolderError {
    pub fn finding(&self) -> Finding {
        match self {
            Self::NoSuchBackup { .. } => Finding::Absent,
            Self::Io { .. } if self.is(io::ErrorKind::NotFound) => Finding::Absent,
            Self::Io { .. } if self.is(io::ErrorKind::InvalidData) => Finding::Damaged,
            Self::Manifest { error: ManifestError::LaterFormat { .. }, .. } => Finding::Unknown,
            Self::Manifest { .. } | Self::NoFile { .. } | Self::Piece(_) => Finding::Damaged,
            Self::Io { .. }
            | Self::NameTaken { .. }
            | Self::Exchanged { .. }
            | Self::NeedsKey { .. }
            | Self::NotEncrypted { .. }
            | Self::ReplacesFiles { .. }
            | Self::Unconfirmed { .. }
            | Self::BaseDeleted { .. } => Finding::Unknown,
        }
    }

    /// Whether the whole disk or server is busy or unreachable, so other files would fail too.
    pub fn is_outage(&self) -> bool {
        matches!(self, Self::Io { error, .. } if is_outage(error))
    }

    pub(super) fn is(&self, kind: io::ErrorKind) -> bool {
        matches!(self, Self::Io { error, .. } if error.kind() == kind)
    }
}

/// The files in a backup folder, by kind.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Contents {
    pub backups: Vec<BackupName>,
    pub packs: Vec<PackName>,
    /// Temporary files that an interrupted backup has left.
    pub unfinished: Vec<String>,
    /// Files that belong to no backup.
    pub strange: Vec<String>,
    /// Whether the folder has the marker that backups were written to it.
    pub is_marked: bool,
}

impl Folder {
    /// Opens or creates the folder. The path itself may be a symbolic link.
    pub fn open(path: &Path) -> Result<Self, FolderError> {
        let disk = Disk::open(path).map_err(|error| FolderError::Io { path: path.to_owned(), error })?;
        Ok(Self { path: path.to_owned(), files: Box::new(disk), cache: None })
    }

    /// `path` only names the folder in messages.
    pub fn in_memory(path: &Path, files: MemoryFolder) -> Self {
        Self { path: path.to_owned(), files: Box::new(files), cache: None }
    }

    /// Opens a bucket, without contacting the server yet.
    pub fn in_bucket(settings: &BucketSettings, access: BucketAccess) -> Result<Self, FolderError> {
        let path = PathBuf::from(format!("s3://{}", settings.bucket)).join(&settings.prefix);
        let bucket = Bucket::open(settings, access).map_err(|error| FolderError::Io { path: path.clone(), error })?;
        Ok(Self { path, files: Box::new(bucket), cache: Some(Mutex::default()) })
    }

    /// Makes a location encrypt and decrypt its files if the node has keys. A location is wholly
    /// encrypted or wholly plain, so the other kind is refused.
    pub fn with_encryption(self, keys: &BackupKeys) -> Result<Self, FolderError> {
        let is_marked = self.has(encrypted::MARKER)?;
        if keys.is_empty() {
            return if is_marked { Err(FolderError::NeedsKey { path: self.path }) } else { Ok(self) };
        }
        // A copy of the recent files lacks the marker, which the next write stores again.
        if !is_marked && self.first_record()?.is_some_and(|beginning| beginning != encrypted::MAGIC) {
            return Err(FolderError::NotEncrypted { path: self.path });
        }
        Ok(Self { files: Box::new(Encrypted::new(self.files, keys, is_marked)), ..self })
    }

    /// Keeps a node without a key from writing beside encrypted files that have lost their marker.
    pub fn refuse_if_encrypted(&self) -> Result<(), FolderError> {
        match self.first_record()? {
            Some(beginning) => self.plain(beginning).map(drop),
            None => Ok(()),
        }
    }

    /// Returns the beginning of some file that a node would read, if the location has one.
    fn first_record(&self) -> Result<Option<Vec<u8>>, FolderError> {
        let manifests = self.contents()?.backups.into_iter().map(|name| format!("{name}{SUFFIX}"));
        if let Some(beginning) = self.first_beginning(manifests)? {
            return Ok(Some(beginning));
        }
        for name in [ARCHIVES, TRANSFERS, PENDING] {
            let folder = match self.within(name) {
                Err(error) if error.finding() == Finding::Absent => continue,
                folder => folder?,
            };
            if let Some(beginning) = folder.first_file()? {
                return Ok(Some(beginning));
            }
        }
        Ok(None)
    }

    fn first_file(&self) -> Result<Option<Vec<u8>>, FolderError> {
        let folders = self.folders()?;
        for name in &folders {
            if let Some(beginning) = self.within(name)?.first_file()? {
                return Ok(Some(beginning));
            }
        }
        let names = self.names()?.into_iter();
        self.first_beginning(names.filter(|name| !folders.contains(name) && !name.starts_with(UNFINISHED)))
    }

    /// Skips the files that have just been deleted, or are too damaged to tell.
    fn first_beginning(&self, names: impl Iterator<Item = String>) -> Result<Option<Vec<u8>>, FolderError> {
        let is_cut_off = |beginning: &[u8]| beginning != encrypted::MAGIC && encrypted::MAGIC.starts_with(beginning);
        for name in names {
            match self.part(&name, 0, encrypted::MAGIC.len()) {
                Ok(beginning) if !is_cut_off(&beginning) => return Ok(Some(beginning)),
                Err(error) if error.finding() == Finding::Unknown => return Err(error),
                Ok(_) | Err(_) => {}
            }
        }
        Ok(None)
    }

    /// An encrypted file that is read without a key must not pass for a damaged one.
    fn plain(&self, bytes: Vec<u8>) -> Result<Vec<u8>, FolderError> {
        if bytes.starts_with(encrypted::MAGIC) {
            Err(FolderError::NeedsKey { path: self.path.clone() })
        } else {
            Ok(bytes)
        }
    }

    /// Returns the ids of the keys that reads of this folder have needed so far.
    pub fn used_keys(&self) -> Vec<String> {
        self.files.used_keys()
    }

    pub(super) const fn is_bucket(&self) -> bool {
        self.cache.is_some()
    }

    /// Lists the folder.
    pub fn contents(&self) -> Result<Contents, FolderError> {
        let mut contents = Contents::default();
        for name in self.files.names().map_err(|error| self.failed("", error))? {
            if let Some(Ok(backup)) = name.strip_suffix(SUFFIX).map(str::parse) {
                contents.backups.push(backup);
            } else if let Ok(pack) = name.parse() {
                contents.packs.push(pack);
            } else if name.starts_with(UNFINISHED) {
                contents.unfinished.push(name);
            } else if name == MARKER {
                contents.is_marked = true;
            } else if ![encrypted::MARKER, ARCHIVES, CHECKPOINTS, DAMAGED, TRANSFERS, PENDING, BUCKETS]
                .contains(&name.as_str())
            {
                contents.strange.push(name);
            }
        }
        contents.backups.sort_unstable();
        contents.packs.sort_unstable();
        contents.unfinished.sort_unstable();
        contents.strange.sort_unstable();
        Ok(contents)
    }

    /// Marks the folder as one that backups are written to.
    ///
    /// # Errors
    ///
    /// Fails if `is_known` says that the folder was used before, and it has neither a marker nor a
    /// backup. Its disk may not be mounted.
    pub fn mark(&self, is_known: bool) -> Result<(), FolderError> {
        if self.is_marked()? {
            return Ok(());
        }
        if is_known {
            self.refuse_if_exchanged()?;
        }
        match self.put(MARKER, b"Backups of Slipring are kept here.\n") {
            // Another node has marked it meanwhile.
            Err(_) if self.is_marked()? => Ok(()),
            marked => marked,
        }
    }

    /// Closes the folder to other users, unless it also has files that are not Slipring's.
    pub fn make_private(&self) -> Result<(), FolderError> {
        if self.contents()?.strange.iter().any(|name| name != "lost+found") {
            return Ok(());
        }
        self.files.make_private().map_err(|error| self.failed("", error))
    }

    /// Fails if the folder has no sign that backups were written to it.
    pub fn refuse_if_exchanged(&self) -> Result<(), FolderError> {
        if self.is_marked()? || !self.contents()?.backups.is_empty() {
            return Ok(());
        }
        Err(FolderError::Exchanged { path: self.path.clone(), marker: self.path.join(MARKER) })
    }

    fn is_marked(&self) -> Result<bool, FolderError> {
        self.has(MARKER)
    }

    fn has(&self, name: &str) -> Result<bool, FolderError> {
        match self.file_bytes(name) {
            Err(error) if error.finding() == Finding::Absent => Ok(false),
            found => found.map(|_| true),
        }
    }

    /// Reads a backup's manifest.
    pub fn manifest(&self, name: &BackupName) -> Result<Manifest, FolderError> {
        let file_name = format!("{name}{SUFFIX}");
        let text = self.files.whole(&file_name, MAX_MANIFEST_BYTES).map_err(|error| match error {
            FileError::Io(error) if error.kind() == io::ErrorKind::NotFound => {
                FolderError::NoSuchBackup { name: name.clone(), path: self.path.clone() }
            }
            other => self.failed(&file_name, other),
        })?;
        Manifest::from_file(name, &self.plain(text)?)
            .map_err(|error| FolderError::Manifest { path: self.path.join(file_name), error })
    }

    /// Reads the bytes of a piece. The caller must verify them with [`Piece::check`].
    pub fn bytes(&self, piece: &Piece) -> Result<Vec<u8>, FolderError> {
        let Some(cache) = &self.cache else { return self.bytes_alone(piece) };
        piece.check_size()?;
        let mut cache = cache.lock();
        cache.read(piece, |offset, bytes| self.part(&piece.pack.to_string(), offset, bytes))
    }

    /// Like [`bytes`](Self::bytes), for a reader that does not need the neighbouring pieces.
    pub(super) fn bytes_alone(&self, piece: &Piece) -> Result<Vec<u8>, FolderError> {
        piece.check_size()?;
        // If the pack was truncated, the short result fails the hash check.
        self.part(&piece.pack.to_string(), piece.offset, piece.bytes as usize)
    }

    /// Returns the size of a pack.
    pub(crate) fn pack_bytes(&self, pack: PackName) -> Result<u64, FolderError> {
        self.file_bytes(&pack.to_string())
    }

    /// How long ago a pack was written, by this machine's clock.
    pub(crate) fn pack_age(&self, pack: PackName) -> Result<Duration, FolderError> {
        self.file_age(&pack.to_string())
    }

    pub(super) fn manifest_age(&self, name: &BackupName) -> Result<Duration, FolderError> {
        self.file_age(&format!("{name}{SUFFIX}"))
    }

    /// Stores a pack atomically and durably.
    pub fn put_pack(&self, pack: PackName, bytes: &[u8]) -> Result<(), FolderError> {
        self.put(&pack.to_string(), bytes)
    }

    /// Stores a manifest, which makes the backup exist.
    ///
    /// # Errors
    ///
    /// Fails, among other reasons, if there is already a backup of that name.
    pub(crate) fn put_manifest(&self, manifest: &Manifest) -> Result<(), FolderError> {
        let name = format!("{}{SUFFIX}", manifest.name);
        let file = manifest.to_file().map_err(|error| self.failed(&name, io::Error::from(error).into()))?;
        self.put(&name, &file)
    }

    /// Deletes a backup's manifest, which removes the backup. Its packs stay.
    pub(crate) fn delete_manifest(&self, name: &BackupName) -> Result<(), FolderError> {
        self.delete(&format!("{name}{SUFFIX}"))
    }

    /// Deletes a pack. No manifest may need it.
    pub(crate) fn delete_pack(&self, pack: PackName) -> Result<(), FolderError> {
        self.delete(&pack.to_string())
    }

    /// Opens the subfolder that emulates the bucket `name`. With `creates`, a missing one is
    /// created.
    pub fn as_bucket(&self, name: &str, creates: bool) -> Result<Self, FolderError> {
        self.descend(&format!("{BUCKETS}/{name}"), creates)
    }

    pub(super) fn within(&self, path: &str) -> Result<Self, FolderError> {
        self.descend(path, false)
    }

    pub(super) fn create_within(&self, path: &str) -> Result<Self, FolderError> {
        self.descend(path, true)
    }

    fn descend(&self, path: &str, creates: bool) -> Result<Self, FolderError> {
        // An empty name counts in a bucket, where `a//b` and `a/b` are different keys.
        let names: Vec<&str> = path.split_terminator('/').collect();
        let path = names.join("/");
        if names.iter().any(|name| matches!(*name, "." | "..")) {
            return Err(self.invalid(&path, &"a path may have no part `.` or `..`"));
        }
        let files = self.files.within(&names, creates).map_err(|error| self.failed(&path, error))?;
        let cache = self.cache.as_ref().map(|_| Mutex::default());
        Ok(Self { path: self.path.join(path.trim_start_matches('/')), files, cache })
    }

    /// Returns the file names, sorted.
    pub(super) fn names(&self) -> Result<Vec<String>, FolderError> {
        self.sorted(self.files.names())
    }

    /// Returns the names of the subfolders, sorted.
    pub(super) fn folders(&self) -> Result<Vec<String>, FolderError> {
        self.sorted(self.files.folders())
    }

    fn sorted(&self, names: Result<Vec<String>, FileError>) -> Result<Vec<String>, FolderError> {
        let mut names = names.map_err(|error| self.failed("", error))?;
        names.sort_unstable();
        Ok(names)
    }

    pub(super) fn whole(&self, name: &str, max_bytes: u64) -> Result<Vec<u8>, FolderError> {
        self.plain(self.files.whole(name, max_bytes).map_err(|error| self.failed(name, error))?)
    }

    pub(super) fn part(&self, name: &str, offset: u64, bytes: usize) -> Result<Vec<u8>, FolderError> {
        self.files.part(name, offset, bytes).map_err(|error| self.failed(name, error))
    }

    /// A file that cannot be read counts as current, because its readers report what is wrong.
    pub(super) fn key_standing(&self, name: &str) -> KeyStanding {
        self.files.key_standing(name).unwrap_or_default()
    }

    /// Returns the id of the file's key if the node lacks that key. Only an outage is an error.
    pub(super) fn missing_key(&self, name: &str) -> Result<Option<String>, FolderError> {
        match self.files.key_standing(name).map_err(|error| self.failed(name, error)) {
            Err(error) if error.is_outage() => Err(error),
            standing => Ok(standing.ok().and_then(KeyStanding::missing)),
        }
    }

    pub(super) fn file_bytes(&self, name: &str) -> Result<u64, FolderError> {
        self.files.status(name).map(|(bytes, _)| bytes).map_err(|error| self.failed(name, error))
    }

    /// Deletes the temporary files that are at least this old. They belong to no backup or archive.
    pub(super) fn delete_unfinished(&self, min_age: Duration) -> Result<(), FolderError> {
        // A bucket has none, and listing it costs requests.
        if self.is_bucket() {
            return Ok(());
        }
        for name in self.contents()?.unfinished {
            if self.file_age(&name).is_ok_and(|age| age >= min_age) {
                // Another node may have been faster, or the file may belong to another user.
                let _ = self.delete(&name);
            }
        }
        Ok(())
    }

    /// Fails if this is a bucket whose server replaces a file although it is asked not to. `number`
    /// keeps the file of this check apart from those of other nodes.
    pub(super) fn refuse_if_replacing(&self, number: u64) -> Result<(), FolderError> {
        if !self.is_bucket() {
            return Ok(());
        }
        let name = format!("{UNFINISHED}{number:016x}");
        self.put(&name, b"first")?;
        let second = self.put(&name, b"second");
        // A file that stays behind belongs to no backup or archive.
        let _ = self.delete(&name);
        match second {
            Err(error) if error.is(io::ErrorKind::AlreadyExists) => Ok(()),
            Err(error) => Err(error),
            Ok(()) => Err(FolderError::ReplacesFiles { path: self.path.clone() }),
        }
    }

    /// Deletes a subfolder that holds nothing but unfinished files.
    pub(super) fn delete_folder(&self, name: &str) -> Result<(), FolderError> {
        let folder = self.within(name)?;
        folder.contents()?.unfinished.iter().try_for_each(|name| folder.delete(name))?;
        self.files.delete_folder(name).map_err(|error| self.failed(name, error))
    }

    /// The error for a file that is readable but has invalid content.
    pub(super) fn invalid(&self, name: &str, reason: &impl ToString) -> FolderError {
        self.failed(name, io::Error::new(io::ErrorKind::InvalidData, reason.to_string()).into())
    }

    fn file_age(&self, name: &str) -> Result<Duration, FolderError> {
        self.files.status(name).map(|(_, age)| age).map_err(|error| self.failed(name, error))
    }

    pub(super) fn put(&self, name: &str, bytes: &[u8]) -> Result<(), FolderError> {
        self.files.put(name, bytes).map_err(|error| self.failed(name, error))
    }

    pub(super) fn delete(&self, name: &str) -> Result<(), FolderError> {
        self.files.delete(name).map_err(|error| self.failed(name, error))
    }

    /// The error for a backup name that is in use.
    pub(super) fn taken(&self, name: BackupName) -> FolderError {
        FolderError::NameTaken { name, path: self.path.clone() }
    }

    /// The error for an invalid manifest.
    pub(super) fn blame(&self, manifest: &Manifest, error: ManifestError) -> FolderError {
        FolderError::Manifest { path: self.path.join(format!("{}{SUFFIX}", manifest.name)), error }
    }

    /// The error for a write that fails for a reason other than I/O.
    pub(super) fn unwritable(&self, reason: &impl ToString) -> FolderError {
        self.failed("", io::Error::other(reason.to_string()).into())
    }

    fn failed(&self, name: &str, error: FileError) -> FolderError {
        let path = self.path.join(name);
        match error {
            FileError::Io(error) => FolderError::Io { path, error },
            FileError::NotOrdinary => FolderError::NoFile { path },
        }
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::super::piece::PackWriter;
    use super::*;

    fn one_pack(id: u64, bytes: &[u8]) -> (PackName, Vec<u8>, Piece) {
        let mut writer = PackWriter::new(id);
        let piece = writer.add(bytes);
        let (name, pack) = writer.rest().unwrap();
        (name, pack, piece)
    }

    fn manifest(name: &str) -> Manifest {
        Manifest::new(name.parse().unwrap(), "c".to_owned(), 1, 1)
    }

    #[test]
    fn stored_files_exist_until_they_are_deleted() {
        let folder = tempfile::tempdir().unwrap();
        let backups = Folder::open(&folder.path().join("new/backups")).unwrap();
        let (name, pack, piece) = one_pack(1, b"hello");
        backups.put_pack(name, &pack).unwrap();
        backups.put_manifest(&manifest("nightly")).unwrap();
        assert_eq!((backups.bytes(&piece).unwrap(), backups.pack_bytes(name).unwrap()), (b"hello".to_vec(), 5));
        assert_eq!(backups.manifest(&"nightly".parse().unwrap()).unwrap(), manifest("nightly"));
        let all = Contents { backups: vec!["nightly".parse().unwrap()], packs: vec![name], ..Contents::default() };
        assert_eq!(backups.contents().unwrap(), all);

        let again = backups.put_manifest(&manifest("nightly")).unwrap_err();
        assert!(again.to_string().contains("nightly.backup: File exists"), "{again}");
        backups.delete_manifest(&"nightly".parse().unwrap()).unwrap();
        backups.delete_pack(name).unwrap();
        assert_eq!(backups.contents().unwrap(), Contents::default());
        let missing = backups.manifest(&"nightly".parse().unwrap()).unwrap_err();
        assert!(missing.to_string().starts_with("there is no backup nightly in"), "{missing}");
        assert!(backups.bytes(&piece).is_err());
    }

    #[test]
    fn a_piece_of_a_truncated_pack_fails_its_check() {
        let folder = tempfile::tempdir().unwrap();
        let backups = Folder::open(folder.path()).unwrap();
        let (name, pack, piece) = one_pack(1, b"hello");
        backups.put_pack(name, &pack[..4]).unwrap();
        assert!(piece.check(&backups.bytes(&piece).unwrap()).is_err());
    }

    #[test]
    fn links_and_pipes_are_left_alone() {
        let folder = tempfile::tempdir().unwrap();
        let outside = folder.path().join("outside");
        std::fs::write(&outside, "secret").unwrap();
        let path = folder.path().join("backups");
        let backups = Folder::open(&path).unwrap();
        let (linked, pack, piece) = one_pack(1, b"secret");
        std::os::unix::fs::symlink(&outside, path.join(linked.to_string())).unwrap();
        assert_matches!(backups.bytes(&piece), Err(FolderError::NoFile { .. }));
        assert!(backups.put_pack(linked, &pack).is_err());
        // The file is written first under a name that cannot be guessed.
        let (name, pack, _) = one_pack(2, b"new");
        std::os::unix::fs::symlink(&outside, path.join(format!("{UNFINISHED}{name}"))).unwrap();
        backups.put_pack(name, &pack).unwrap();
        assert_eq!(std::fs::read(&outside).unwrap(), b"secret");
        let (pipe, _, piece) = one_pack(3, b"pipe");
        let made = std::process::Command::new("mkfifo").arg(path.join(pipe.to_string())).status().unwrap();
        assert!(made.success());
        assert_matches!(backups.bytes(&piece), Err(FolderError::NoFile { .. }));
        backups.delete_pack(linked).unwrap();
        assert!(outside.exists());
    }

    #[test]
    fn a_folder_that_was_exchanged_for_an_empty_one_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        let backups = Folder::open(folder.path()).unwrap();
        let refused = backups.mark(true).unwrap_err();
        let marker = folder.path().join(MARKER);
        assert!(refused.to_string().ends_with(&format!("create the file {}", marker.display())), "{refused}");
        std::fs::write(&marker, "").unwrap();
        backups.mark(true).unwrap();
        std::fs::remove_file(&marker).unwrap();
        backups.mark(false).unwrap();
        assert!(marker.exists());
        // A folder with backups needs no marker.
        std::fs::remove_file(&marker).unwrap();
        backups.put_manifest(&manifest("nightly")).unwrap();
        backups.mark(true).unwrap();
    }

    #[test]
    fn files_that_belong_to_no_backup_are_listed() {
        let folder = tempfile::tempdir().unwrap();
        for name in ["notes.txt", "A.backup", ".unfinished-x", "1.pack"] {
            std::fs::write(folder.path().join(name), "").unwrap();
        }
        let found = Folder::open(folder.path()).unwrap().contents().unwrap();
        assert_eq!(found.strange, ["1.pack", "A.backup", "notes.txt"]);
        assert_eq!(found.unfinished, [".unfinished-x"]);
    }
}
