//! Sorts changes into bins by their keys, so that one bin at a time fits into memory.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use slipring_messages::archive::LoggedChange;
use xxhash_rust::xxh3::xxh3_64;

/// Bounds the number of bins, however large an archive claims to be.
const BINS_MAX: u64 = 4_096;

#[derive(Debug)]
pub(super) struct Spill {
    folder: PathBuf,
    /// The file is anonymous, so a killed node leaves nothing behind.
    file: Option<File>,
    file_bytes: u64,
    bins: Vec<Bin>,
    held_bytes: u64,
    memory_bytes: u64,
}

#[derive(Debug, Default)]
struct Bin {
    held: Vec<LoggedChange>,
    /// Offset and length of each part in the file.
    written: Vec<(u64, usize)>,
}

impl Spill {
    /// Makes bins for about `bytes` of changes. Changes beyond `memory_bytes` spill to `folder`.
    pub(super) fn new(folder: &Path, bytes: u64, memory_bytes: u64) -> Self {
        let bins = (0..bytes.div_ceil(memory_bytes).clamp(1, BINS_MAX)).map(|_| Bin::default()).collect();
        Self { folder: folder.to_owned(), file: None, file_bytes: 0, bins, held_bytes: 0, memory_bytes }
    }

    pub(super) fn folder(&self) -> &Path {
        &self.folder
    }

    pub(super) const fn bins(&self) -> usize {
        self.bins.len()
    }

    pub(super) fn add(&mut self, change: LoggedChange) -> io::Result<()> {
        self.held_bytes += change.bytes() as u64;
        let bin = xxh3_64(change.key.as_bytes()) as usize % self.bins.len();
        self.bins[bin].held.push(change);
        if self.held_bytes < self.memory_bytes {
            return Ok(());
        }
        let file = match &mut self.file {
            Some(file) => file,
            none => none.insert(tempfile::tempfile_in(&self.folder)?),
        };
        for bin in self.bins.iter_mut().filter(|bin| !bin.held.is_empty()) {
            let part = rmp_serde::to_vec(&std::mem::take(&mut bin.held)).map_err(io::Error::other)?;
            file.write_all_at(&part, self.file_bytes)?;
            bin.written.push((self.file_bytes, part.len()));
            self.file_bytes += part.len() as u64;
        }
        self.held_bytes = 0;
        Ok(())
    }

    /// Passes the changes of a bin to `see`, in the order in which they were added.
    pub(super) fn read(&self, bin: usize, mut see: impl FnMut(&LoggedChange)) -> io::Result<()> {
        for (offset, bytes) in &self.bins[bin].written {
            let mut part = vec![0; *bytes];
            self.file.as_ref().ok_or(io::ErrorKind::NotFound)?.read_exact_at(&mut part, *offset)?;
            let changes: Vec<LoggedChange> = rmp_serde::from_slice(&part).map_err(io::Error::other)?;
            changes.iter().for_each(&mut see);
        }
        self.bins[bin].held.iter().for_each(see);
        Ok(())
    }
}
