//! Encrypts the files of a backup location before they leave the node.
//!
//! ```text
//!   "slipring-encrypted 1\n" │ id of the key (8 bytes) │ a stream in Tink's format
//! ```
//!
//! The stream's associated data is the file's path below the location. So no file can stand in for
//! another one, but the whole location can be copied elsewhere.
//!
//! A file with an unknown key may be sound, so its error is not `InvalidData`, which would count
//! as damage.

mod keys;
mod stream;
#[cfg(test)]
mod tests;

use std::collections::{BTreeSet, VecDeque};
use std::fmt::Display;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

pub use keys::BackupKeys;
use keys::KeyId;
use parking_lot::{Mutex, MutexGuard};
use stream::{Cipher, HEADER_BYTES};

use super::files::{FileError, Files, KeyStanding};

/// This plain file marks an encrypted location. It is stored before any other.
pub(super) const MARKER: &str = "slipring-encrypted";

/// Every encrypted file begins with this line.
pub(super) const MAGIC: &[u8] = b"slipring-encrypted 1\n";

/// What a file has before its stream.
const PREAMBLE_BYTES: usize = MAGIC.len() + size_of::<KeyId>();

/// A folder keeps the ciphers of this many files, because a reader goes through up to 32 packs side
/// by side.
const CIPHERS_KEPT: usize = 48;

/// What the folders of one location share.
#[derive(Debug)]
struct Location {
    top: Arc<dyn Files>,
    keys: BackupKeys,
    is_marked: AtomicBool,
}

/// A folder whose files are encrypted.
#[derive(Debug)]
pub(super) struct Encrypted {
    location: Arc<Location>,
    files: Arc<dyn Files>,
    /// The path below the location, which is empty or ends with a slash.
    path: String,
    /// The most recently used one is at the back.
    ciphers: Mutex<VecDeque<(String, Arc<Cipher>)>>,
    used_keys: Mutex<BTreeSet<KeyId>>,
}

impl Encrypted {
    pub(super) fn new(top: Box<dyn Files>, keys: &BackupKeys, is_marked: bool) -> Self {
        let top: Arc<dyn Files> = top.into();
        let location = Location { top: Arc::clone(&top), keys: keys.clone(), is_marked: is_marked.into() };
        Self::at(Arc::new(location), top, String::new())
    }

    fn at(location: Arc<Location>, files: Arc<dyn Files>, path: String) -> Self {
        Self { location, files, path, ciphers: Mutex::default(), used_keys: Mutex::default() }
    }

    fn associated_data(&self, name: &str) -> Vec<u8> {
        [self.path.as_bytes(), name.as_bytes()].concat()
    }

    /// Returns the cipher of the file that begins with these bytes, or `None` if they are damaged.
    fn cipher_of(&self, name: &str, beginning: &[u8]) -> Result<Option<Cipher>, FileError> {
        let Some((id, rest)) = beginning.strip_prefix(MAGIC).and_then(<[u8]>::split_first_chunk) else {
            return Ok(None);
        };
        let Some(header) = rest.first_chunk() else { return Ok(None) };
        let id = KeyId(*id);
        let unknown = || io::Error::other(format!("it needs {}", describe_missing([id])));
        let key = self.location.keys.find(id).ok_or_else(unknown)?;
        lock(&self.used_keys).insert(id);
        Ok(Cipher::of(header, &key.bytes, &self.associated_data(name)))
    }

    fn kept_cipher(&self, name: &str) -> Result<Option<Arc<Cipher>>, FileError> {
        let mut kept = lock(&self.ciphers);
        let known = kept.iter().position(|(own, _)| own == name).and_then(|at| kept.remove(at));
        let cipher = match known {
            Some((_, cipher)) => cipher,
            None => {
                let beginning = self.files.part(name, 0, PREAMBLE_BYTES + HEADER_BYTES)?;
                let Some(cipher) = self.cipher_of(name, &beginning)? else { return Ok(None) };
                Arc::new(cipher)
            }
        };
        if kept.len() >= CIPHERS_KEPT {
            kept.pop_front();
        }
        kept.push_back((name.to_owned(), Arc::clone(&cipher)));
        Ok(Some(cipher))
    }
}

impl Location {
    fn mark(&self) -> Result<(), FileError> {
        if self.is_marked.load(Ordering::Relaxed) {
            return Ok(());
        }
        match self.top.put(MARKER, b"The backups of Slipring in this place are encrypted.\n") {
            Err(FileError::Io(error)) if error.kind() == ErrorKind::AlreadyExists => {}
            stored => stored?,
        }
        self.is_marked.store(true, Ordering::Relaxed);
        Ok(())
    }
}

impl Files for Encrypted {
    fn names(&self) -> Result<Vec<String>, FileError> {
        self.files.names()
    }

    fn folders(&self) -> Result<Vec<String>, FileError> {
        self.files.folders()
    }

    fn within(&self, names: &[&str], creates: bool) -> Result<Box<dyn Files>, FileError> {
        let files = self.files.within(names, creates)?;
        let path = names.iter().fold(self.path.clone(), |path, name| path + name + "/");
        Ok(Box::new(Self::at(Arc::clone(&self.location), files.into(), path)))
    }

    fn delete_folder(&self, name: &str) -> Result<(), FileError> {
        self.files.delete_folder(name)
    }

    fn whole(&self, name: &str, max_bytes: u64) -> Result<Vec<u8>, FileError> {
        let damaged = |what: &str| FileError::from(io::Error::new(ErrorKind::InvalidData, what));
        let end = stream::sealed_start(stream::segment_of(max_bytes) + 1).saturating_add(PREAMBLE_BYTES as u64);
        let mut file = self.files.whole(name, end.saturating_add(1))?;
        let cipher = self.cipher_of(name, &file)?.ok_or_else(|| damaged("it is not encrypted, or it is damaged"))?;
        let has_end = drop_lookahead(&mut file, end);
        let mut opened = cipher.open(0, &mut file[PREAMBLE_BYTES + HEADER_BYTES..], has_end);
        if !opened.is_sound {
            return Err(damaged("it was changed, cut or renamed after it was encrypted"));
        }
        opened.plain.truncate(usize::try_from(max_bytes).unwrap_or(usize::MAX));
        Ok(opened.plain)
    }

    /// Only pieces are read in parts, and each is checked against its hash. So damage gives zeros
    /// or a short result: it is then noted as in a plain pack, and harms no piece beside it.
    fn part(&self, name: &str, offset: u64, bytes: usize) -> Result<Vec<u8>, FileError> {
        let Some(cipher) = self.kept_cipher(name)? else { return Ok(Vec::new()) };
        let first = stream::segment_of(offset);
        let last = stream::segment_of(offset.saturating_add(bytes.saturating_sub(1) as u64));
        let (start, end) = (stream::sealed_start(first), stream::sealed_start(last + 1));
        let mut sealed =
            self.files.part(name, start.saturating_add(PREAMBLE_BYTES as u64), (end - start) as usize + 1)?;
        let has_end = drop_lookahead(&mut sealed, end - start);
        let mut plain = cipher.open(first, &mut sealed, has_end).plain;
        let skipped = (offset - stream::plain_start(first)) as usize;
        plain.drain(..skipped.min(plain.len()));
        plain.truncate(bytes);
        Ok(plain)
    }

    fn status(&self, name: &str) -> Result<(u64, Duration), FileError> {
        let (bytes, age) = self.files.status(name)?;
        Ok((stream::plain_size(bytes.saturating_sub(PREAMBLE_BYTES as u64)), age))
    }

    /// The file is encrypted once, because a bucket recognises a repeated request by its bytes.
    fn put(&self, name: &str, bytes: &[u8]) -> Result<(), FileError> {
        self.location.mark()?;
        let key = self.location.keys.first().ok_or_else(|| io::Error::other("there is no key"))?;
        let mut random = [0; HEADER_BYTES - 1];
        getrandom::fill(&mut random).map_err(|error| io::Error::other(error.to_string()))?;
        let mut file = [MAGIC, &key.id.0].concat();
        stream::seal(&mut file, bytes, &key.bytes, &self.associated_data(name), &random);
        self.files.put(name, &file)
    }

    fn delete(&self, name: &str) -> Result<(), FileError> {
        lock(&self.ciphers).retain(|(own, _)| own != name);
        self.files.delete(name)
    }

    fn key_standing(&self, name: &str) -> Result<KeyStanding, FileError> {
        let preamble = self.files.part(name, 0, PREAMBLE_BYTES)?;
        let id = preamble.strip_prefix(MAGIC).and_then(<[u8]>::first_chunk);
        let id = KeyId(*id.ok_or_else(|| io::Error::from(ErrorKind::InvalidData))?);
        let keys = &self.location.keys;
        Ok(match keys.find(id) {
            None => KeyStanding::Missing(id.to_string()),
            Some(_) if keys.first().is_some_and(|first| first.id == id) => KeyStanding::Current,
            Some(_) => KeyStanding::Retired(id.to_string()),
        })
    }

    fn used_keys(&self) -> Vec<String> {
        lock(&self.used_keys).iter().map(KeyId::to_string).collect()
    }
}

/// Names the keys with these ids, which the node lacks.
pub(super) fn describe_missing(ids: impl IntoIterator<Item = impl Display>) -> String {
    let keys: Vec<String> = ids.into_iter().map(|id| format!("the key {id}")).collect();
    format!("{}, which backup.encryption_key_file lacks", keys.join(" and "))
}

/// A read asks for one byte more than it needs, to learn whether its last segment ends the file.
/// Drops that byte, and returns whether it was missing.
fn drop_lookahead(read: &mut Vec<u8>, needed: u64) -> bool {
    let has_end = read.len() as u64 <= needed;
    if !has_end {
        read.pop();
    }
    has_end
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock()
}
