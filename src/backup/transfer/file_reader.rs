//! Fetches a file of an import part by part, unpacks it, and compares its MD5 with the manifest's.

use std::io::{self, BufRead as _, Cursor, Read};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use flate2::read::MultiGzDecoder;
use md5::{Digest as _, Md5};

use super::export_manifests::is_same_md5;
use super::listing::InputFile;
use crate::folder::{Folder, FolderError};

/// How many bytes are fetched at once.
const PART_BYTES: u64 = 4 * 1024 * 1024;

const GZIP_MARK: &[u8] = b"\x1F\x8B";

/// The bytes of the files that were opened, and how many of those were read, before any unpacking.
#[derive(Default)]
pub(super) struct Odometer {
    pub(super) opened: u64,
    read: Arc<AtomicU64>,
}

impl Odometer {
    pub(super) fn read(&self) -> u64 {
        self.read.load(Ordering::Relaxed)
    }
}

struct Parts {
    folder: Folder,
    name: String,
    left: Range<u64>,
    part: Cursor<Vec<u8>>,
    /// The hash of the parts so far, and the MD5 that the whole file must have.
    check: Option<(Md5, String)>,
    bytes_read: Arc<AtomicU64>,
}

/// Opens a file and decompresses it if needed. The reader's errors wrap a [`FolderError`] if the
/// bucket has failed.
pub(super) fn open_text(
    bucket: &Folder,
    file: &InputFile,
    is_gzip: bool,
    odometer: &mut Odometer,
) -> Result<Box<dyn Read + Send>, FolderError> {
    let folder = bucket.within(&file.folder)?;
    let left = 0..folder.file_bytes(&file.name)?;
    let check = file.expected.as_ref().map(|expected| (Md5::new(), expected.md5_checksum.clone()));
    odometer.opened += left.end;
    let bytes_read = Arc::clone(&odometer.read);
    let mut parts = Parts { folder, name: file.name.clone(), left, part: Cursor::default(), check, bytes_read };
    parts.fetch()?;
    let is_packed = parts.part.get_ref().starts_with(GZIP_MARK);
    if is_packed != is_gzip && !parts.part.get_ref().is_empty() {
        let advice =
            if is_packed { "it is packed: set InputCompressionType to GZIP" } else { "it is not packed with gzip" };
        return Err(parts.invalid(advice));
    }
    parts.check_md5()?;
    Ok(if is_packed { Box::new(MultiGzDecoder::new(parts)) } else { Box::new(parts) })
}

impl Parts {
    fn fetch(&mut self) -> Result<(), FolderError> {
        let bytes = (self.left.end - self.left.start).min(PART_BYTES);
        let part = if bytes > 0 { self.folder.part(&self.name, self.left.start, bytes as usize)? } else { Vec::new() };
        if part.len() as u64 != bytes {
            return Err(self.invalid("it was cut while it was read"));
        }
        self.left.start += bytes;
        if let Some((hash, _)) = &mut self.check {
            hash.update(&part);
        }
        self.part = Cursor::new(part);
        Ok(())
    }

    /// Does nothing before the last part has been fetched.
    fn check_md5(&mut self) -> Result<(), FolderError> {
        let is_last = self.left.is_empty();
        let differs = |(hash, expected): (Md5, String)| !is_same_md5(&hash.finalize(), expected.as_bytes());
        if self.check.take_if(|_| is_last).is_some_and(differs) {
            return Err(self.invalid("its MD5 is not the one in the export's manifest"));
        }
        Ok(())
    }

    fn invalid(&self, reason: &str) -> FolderError {
        self.folder.invalid(&self.name, &reason)
    }
}

impl Read for Parts {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.part.fill_buf()?.is_empty() && !self.left.is_empty() {
            self.fetch().and_then(|()| self.check_md5()).map_err(io::Error::other)?;
        }
        let bytes = self.part.read(buffer)?;
        self.bytes_read.fetch_add(bytes as u64, Ordering::Relaxed);
        Ok(bytes)
    }
}
