//! Sorts changes into bins by their keys, so that one bin at a time fits into memory.
//!
//! The pieces of all bins share one file. Each piece begins with the place of its bin's previous
//! one, because a list of all places would take gigabytes for a table of a terabyte.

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
    last: Place,
}

/// Where a piece is in the file. No piece is empty, so the default stands for none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Place {
    offset: u64,
    bytes: u64,
}

impl Place {
    const BYTES: usize = 16;

    fn to_bytes(self) -> [u8; Self::BYTES] {
        (u128::from(self.offset) << 64 | u128::from(self.bytes)).to_be_bytes()
    }

    /// Reads the place of the previous piece of the same bin.
    fn previous(self, file: &File) -> io::Result<Self> {
        let mut link = [0; Self::BYTES];
        file.read_exact_at(&mut link, self.offset)?;
        let link = u128::from_be_bytes(link);
        Ok(Self { offset: (link >> 64) as u64, bytes: link as u64 })
    }
}

/// Returns how many bins about `bytes` of changes need.
pub(super) fn bins_for(bytes: u64, memory_bytes: u64) -> usize {
    bytes.div_ceil(memory_bytes).clamp(1, BINS_MAX) as usize
}

impl Spill {
    /// Changes beyond `memory_bytes` spill to `folder`.
    pub(super) fn new(folder: &Path, bins: usize, memory_bytes: u64) -> Self {
        let bins = (0..bins).map(|_| Bin::default()).collect();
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
            let mut piece = bin.last.to_bytes().to_vec();
            rmp_serde::encode::write(&mut piece, &std::mem::take(&mut bin.held)).map_err(io::Error::other)?;
            file.write_all_at(&piece, self.file_bytes)?;
            bin.last = Place { offset: self.file_bytes, bytes: piece.len() as u64 };
            self.file_bytes += bin.last.bytes;
        }
        self.held_bytes = 0;
        Ok(())
    }

    /// Passes the changes of a bin to `see`, in the order in which they were added.
    pub(super) fn read(&self, bin: usize, mut see: impl FnMut(&LoggedChange)) -> io::Result<()> {
        if let Some(file) = &self.file {
            let mut places = Vec::new();
            let mut place = self.bins[bin].last;
            while place != Place::default() {
                places.push(place);
                place = place.previous(file)?;
            }
            for Place { offset, bytes } in places.into_iter().rev() {
                let mut piece = vec![0; bytes as usize];
                file.read_exact_at(&mut piece, offset)?;
                let changes: Vec<LoggedChange> =
                    rmp_serde::from_slice(&piece[Place::BYTES..]).map_err(io::Error::other)?;
                changes.iter().for_each(&mut see);
            }
        }
        self.bins[bin].held.iter().for_each(see);
        Ok(())
    }
}
