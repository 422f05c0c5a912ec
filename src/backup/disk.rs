//! Files in a folder of this machine. No link is followed, so nothing outside is ever read, written
//! or deleted.

use std::fs::{DirBuilder, File};
use std::io::{self, Read as _, Seek as _, SeekFrom, Write as _};
use std::os::fd::OwnedFd;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;
use std::time::{Duration, SystemTime};

use rustix::fs::{AtFlags, Dir, FileType, FlockOperation, Mode, OFlags};
use rustix::io::Errno;

use super::files::{FileError, Files};

/// The name prefix of a file that is still being written.
pub(super) const UNFINISHED: &str = ".unfinished-";

/// Only the user that runs the node may read backups.
const MODE: Mode = Mode::RUSR.union(Mode::WUSR);

#[derive(Debug)]
pub(super) struct Disk(OwnedFd);

impl Disk {
    /// Opens or creates the folder. The path itself may be a symbolic link.
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        DirBuilder::new().recursive(true).mode(0o700).create(path)?;
        let file = File::open(path)?;
        let is_folder = file.metadata()?.is_dir();
        if is_folder { Ok(Self(file.into())) } else { Err(io::ErrorKind::NotADirectory.into()) }
    }

    /// Opens a regular file. Other kinds are refused, because a pipe would block the reader
    /// forever.
    fn file(&self, name: &str) -> Result<File, FileError> {
        let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let file = File::from(rustix::fs::openat(&self.0, name, flags, Mode::empty())?);
        let is_file = file.metadata()?.is_file();
        if is_file { Ok(file) } else { Err(FileError::NotOrdinary) }
    }

    /// Gives a finished file its name, unless a file has that name already.
    fn publish(&self, unfinished: &str, name: &str) -> Result<(), Errno> {
        match rustix::fs::linkat(&self.0, unfinished, &self.0, name, AtFlags::empty()) {
            // FAT, exFAT and many network and FUSE file systems have no hard links.
            Err(Errno::PERM | Errno::OPNOTSUPP | Errno::NOSYS | Errno::MLINK) => self.rename_if_free(unfinished, name),
            linked => linked,
        }
    }

    /// A plain rename would replace a file, so a lock on the folder serializes the writers.
    fn rename_if_free(&self, unfinished: &str, name: &str) -> Result<(), Errno> {
        let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
        let lock = rustix::fs::openat(&self.0, ".", flags, Mode::empty())?;
        unless_unsupported(rustix::fs::flock(&lock, FlockOperation::LockExclusive))?;
        match rustix::fs::statat(&self.0, name, AtFlags::SYMLINK_NOFOLLOW) {
            Ok(_) => Err(Errno::EXIST),
            Err(Errno::NOENT) => rustix::fs::renameat(&self.0, unfinished, &self.0, name),
            Err(error) => Err(error),
        }
    }
}

/// Some file systems can neither sync nor lock a folder, and backups have to work without that.
fn unless_unsupported(outcome: Result<(), Errno>) -> Result<(), Errno> {
    match outcome {
        Err(Errno::INVAL | Errno::OPNOTSUPP | Errno::NOSYS | Errno::NOLCK) => Ok(()),
        other => other,
    }
}

impl Files for Disk {
    fn names(&self) -> Result<Vec<String>, FileError> {
        let listed = Dir::read_from(&self.0)?.collect::<Result<Vec<_>, _>>()?;
        let names = listed.iter().map(|entry| entry.file_name().to_string_lossy().into_owned());
        Ok(names.filter(|name| name != "." && name != "..").collect())
    }

    fn folders(&self) -> Result<Vec<String>, FileError> {
        let is_folder = |name: &String| {
            let found = rustix::fs::statat(&self.0, name, AtFlags::SYMLINK_NOFOLLOW);
            found.is_ok_and(|found| FileType::from_raw_mode(found.st_mode).is_dir())
        };
        Ok(self.names()?.into_iter().filter(is_folder).collect())
    }

    fn within(&self, names: &[&str], creates: bool) -> Result<Box<dyn Files>, FileError> {
        let mut folder = self.0.try_clone()?;
        for name in names.iter().filter(|name| !name.is_empty()) {
            match creates.then(|| rustix::fs::mkdirat(&folder, *name, Mode::RWXU)) {
                None | Some(Err(Errno::EXIST)) => {}
                Some(made) => made.and_then(|()| unless_unsupported(rustix::fs::fsync(&folder)))?,
            }
            let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
            folder = rustix::fs::openat(&folder, *name, flags, Mode::empty())?;
        }
        Ok(Box::new(Self(folder)))
    }

    fn make_private(&self) -> Result<(), FileError> {
        let mode = Mode::from_raw_mode(rustix::fs::fstat(&self.0)?.st_mode);
        // Users who may write here were let in on purpose, like the user of another cluster.
        let kept_out = match (mode.contains(Mode::WOTH), mode.contains(Mode::WGRP)) {
            (true, _) => Mode::empty(),
            (false, true) => Mode::RWXO,
            (false, false) => Mode::RWXG | Mode::RWXO,
        };
        if !mode.intersects(kept_out) {
            return Ok(());
        }
        match rustix::fs::fchmod(&self.0, mode - kept_out) {
            // The folder belongs to another user. Its files are private all the same.
            Err(Errno::PERM | Errno::ACCESS) => Ok(()),
            changed => Ok(unless_unsupported(changed)?),
        }
    }

    fn delete_folder(&self, name: &str) -> Result<(), FileError> {
        Ok(rustix::fs::unlinkat(&self.0, name, AtFlags::REMOVEDIR)?)
    }

    fn whole(&self, name: &str, max_bytes: u64) -> Result<Vec<u8>, FileError> {
        let mut bytes = Vec::new();
        self.file(name)?.take(max_bytes).read_to_end(&mut bytes)?;
        Ok(bytes)
    }

    fn part(&self, name: &str, offset: u64, bytes: usize) -> Result<Vec<u8>, FileError> {
        let (mut file, mut part) = (self.file(name)?, Vec::with_capacity(bytes));
        file.seek(SeekFrom::Start(offset))?;
        file.take(bytes as u64).read_to_end(&mut part)?;
        Ok(part)
    }

    /// The file is not opened, because it may belong to the user of another cluster.
    fn status(&self, name: &str) -> Result<(u64, Duration), FileError> {
        let found = rustix::fs::statat(&self.0, name, AtFlags::SYMLINK_NOFOLLOW)?;
        if !FileType::from_raw_mode(found.st_mode).is_file() {
            return Err(FileError::NotOrdinary);
        }
        let written = SystemTime::UNIX_EPOCH + Duration::from_secs(found.st_mtime.try_into().unwrap_or(0));
        Ok((found.st_size.try_into().unwrap_or(0), written.elapsed().unwrap_or_default()))
    }

    fn put(&self, name: &str, bytes: &[u8]) -> Result<(), FileError> {
        // Another node may write a file of the same name at the same time.
        let unfinished = format!("{UNFINISHED}{}-{name}", uuid::Uuid::new_v4().simple());
        let write = || -> io::Result<()> {
            let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::NOFOLLOW | OFlags::CLOEXEC;
            let mut file = File::from(rustix::fs::openat(&self.0, &unfinished, flags, MODE)?);
            file.write_all(bytes)?;
            file.sync_all()?;
            // Some network file systems do not rename a file that is open.
            drop(file);
            self.publish(&unfinished, name)?;
            Ok(unless_unsupported(rustix::fs::fsync(&self.0))?)
        };
        let written = write();
        // Remove the temporary name even after a failure, because the file takes disk space.
        let _ = rustix::fs::unlinkat(&self.0, &unfinished, AtFlags::empty());
        Ok(written?)
    }

    fn delete(&self, name: &str) -> Result<(), FileError> {
        rustix::fs::unlinkat(&self.0, name, AtFlags::empty())?;
        Ok(unless_unsupported(rustix::fs::fsync(&self.0))?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_hard_links_exactly_one_of_several_writers_gets_a_name() {
        let directory = tempfile::tempdir().unwrap();
        let disk = Disk::open(directory.path()).unwrap();
        let writers = ["a", "b", "c", "d"];
        writers.iter().for_each(|name| std::fs::write(directory.path().join(name), name).unwrap());
        let outcomes = std::thread::scope(|scope| {
            let disk = &disk;
            writers.map(|name| scope.spawn(move || disk.rename_if_free(name, "x"))).map(|writer| writer.join().unwrap())
        });
        assert_eq!(outcomes.iter().filter(|outcome| **outcome == Err(Errno::EXIST)).count(), 3);
        let winner = writers[outcomes.iter().position(Result::is_ok).unwrap()];
        assert_eq!(disk.whole("x", 9).unwrap(), winner.as_bytes());
    }
}
