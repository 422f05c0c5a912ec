//! Bytes in a pack: where they are, how many, and their hash. A pack is a file of pieces, so that
//! thousands of small ones are a few files.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

/// A pack is closed once it has as many bytes.
pub const PACK_BYTES: usize = 32 * 1024 * 1024;

/// No piece is larger, packed or unpacked: whatever claims to be is refused before it is read.
pub(super) const MAX_PIECE_BYTES: u32 = 128 * 1024 * 1024;

/// Names a pack: drawn once for each backup, and counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct PackName {
    id: u64,
    number: u32,
}

/// Some bytes of a pack.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Piece {
    /// The pack.
    pub pack: PackName,
    /// Where in it they begin.
    pub offset: u64,
    /// How many there are.
    pub bytes: u32,
    /// Their SHA-256.
    pub sha256: [u8; 32],
}

/// Why a piece cannot be believed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PieceError {
    /// No piece is that large.
    #[error("{pack} is said to hold a piece of {bytes} bytes, and none has more than {MAX_PIECE_BYTES}")]
    TooLarge {
        /// The pack.
        pack: PackName,
        /// What is claimed.
        bytes: u64,
    },
    /// Something else is there now.
    #[error("{pack} was changed: {bytes} bytes at {offset} are not what was written")]
    Changed {
        /// The pack.
        pack: PackName,
        /// Where they are.
        offset: u64,
        /// How many.
        bytes: u32,
    },
    /// The hash is right, but nothing can be made of it.
    #[error("{pack} holds something at {offset} that this version cannot read: {reason}")]
    Unreadable {
        /// The pack.
        pack: PackName,
        /// Where it is.
        offset: u64,
        /// What is wrong with it.
        reason: String,
    },
}

/// Puts pieces into packs. It writes nothing itself.
#[derive(Debug)]
pub struct PackWriter {
    next: PackName,
    open: Vec<u8>,
    closed: BTreeMap<PackName, u64>,
}

impl Piece {
    /// Looks whether a piece may be read at all.
    ///
    /// # Errors
    ///
    /// [`PieceError::TooLarge`].
    pub fn check_size(&self) -> Result<(), PieceError> {
        if self.bytes > MAX_PIECE_BYTES {
            return Err(PieceError::TooLarge { pack: self.pack, bytes: self.bytes.into() });
        }
        Ok(())
    }

    /// Looks whether these are its bytes.
    ///
    /// # Errors
    ///
    /// [`PieceError::Changed`].
    pub fn check(&self, found: &[u8]) -> Result<(), PieceError> {
        if found.len() != self.bytes as usize || Sha256::digest(found)[..] != self.sha256[..] {
            return Err(PieceError::Changed { pack: self.pack, offset: self.offset, bytes: self.bytes });
        }
        Ok(())
    }

    pub(super) fn unreadable(&self, reason: &impl ToString) -> PieceError {
        PieceError::Unreadable { pack: self.pack, offset: self.offset, reason: reason.to_string() }
    }
}

impl PieceError {
    pub(super) const fn pack(&self) -> PackName {
        let (Self::TooLarge { pack, .. } | Self::Changed { pack, .. } | Self::Unreadable { pack, .. }) = self;
        *pack
    }
}

impl PackWriter {
    /// For one backup. `id` is drawn at random.
    #[must_use]
    pub fn new(id: u64) -> Self {
        Self { next: PackName { id, number: 0 }, open: Vec::new(), closed: BTreeMap::new() }
    }

    /// Puts these bytes into the open pack. Ask for [`full`](Self::full) packs afterwards.
    pub fn add(&mut self, bytes: &[u8]) -> Piece {
        let offset = self.open.len() as u64;
        self.open.extend_from_slice(bytes);
        let sha256 = Sha256::digest(bytes).into();
        // A section has a few MiB at most.
        let length = u32::try_from(bytes.len()).unwrap_or(u32::MAX);
        Piece { pack: self.next, offset, bytes: length, sha256 }
    }

    /// A pack that has to be stored now, if one is full.
    pub fn full(&mut self) -> Option<(PackName, Vec<u8>)> {
        (self.open.len() >= PACK_BYTES).then(|| self.close())
    }

    /// What is left at the end, if anything is.
    pub fn rest(&mut self) -> Option<(PackName, Vec<u8>)> {
        (!self.open.is_empty()).then(|| self.close())
    }

    /// The packs so far, with their lengths.
    #[must_use]
    pub fn closed(&self) -> &BTreeMap<PackName, u64> {
        &self.closed
    }

    /// The bytes of all pieces so far.
    pub(super) fn bytes(&self) -> u64 {
        self.closed.values().sum::<u64>() + self.open.len() as u64
    }

    fn close(&mut self) -> (PackName, Vec<u8>) {
        let name = self.next;
        self.next.number += 1;
        self.closed.insert(name, self.open.len() as u64);
        (name, std::mem::take(&mut self.open))
    }
}

impl PackName {
    /// What all packs that were written for one backup have in common.
    pub(super) const fn id(self) -> u64 {
        self.id
    }
}

impl fmt::Display for PackName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}-{:06}.pack", self.id, self.number)
    }
}

impl FromStr for PackName {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parts = text.strip_suffix(".pack").and_then(|stem| stem.split_once('-'));
        let name = parts.and_then(|(id, number)| {
            Some(Self { id: u64::from_str_radix(id, 16).ok()?, number: number.parse().ok()? })
        });
        // One spelling only: whatever else can be parsed is no name of ours.
        name.filter(|name| name.to_string() == text).ok_or_else(|| format!("{text:?} is no name of a pack"))
    }
}

impl TryFrom<String> for PackName {
    type Error = String;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse()
    }
}

impl From<PackName> for String {
    fn from(name: PackName) -> Self {
        name.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pieces_are_found_again_and_nothing_else_passes_for_them() {
        let mut writer = PackWriter::new(7);
        let pieces: Vec<Piece> = ["one", "", "three"].map(|text| writer.add(text.as_bytes())).into();
        assert_eq!(writer.full(), None);
        let (name, pack) = writer.rest().expect("a pack");
        assert_eq!((name.to_string().as_str(), writer.rest()), ("0000000000000007-000000.pack", None));
        assert_eq!(writer.closed(), &BTreeMap::from([(name, 8)]));
        for (piece, text) in pieces.iter().zip(["one", "", "three"]) {
            let (from, length) = (piece.offset as usize, piece.bytes as usize);
            assert_eq!((piece.check(&pack[from..from + length]), piece.check_size()), (Ok(()), Ok(())), "{text}");
        }
        assert!(matches!(pieces[0].check(b"two"), Err(PieceError::Changed { bytes: 3, .. })));
        assert!(matches!(pieces[0].check(b"on"), Err(PieceError::Changed { .. })));
        let huge = Piece { bytes: u32::MAX, ..pieces[0].clone() };
        assert!(matches!(huge.check_size(), Err(PieceError::TooLarge { .. })));
        assert_ne!(writer.add(b"x").pack, name);
    }

    #[test]
    fn a_full_pack_is_closed() {
        let mut writer = PackWriter::new(7);
        writer.add(&vec![0; PACK_BYTES - 1]);
        assert_eq!(writer.full(), None);
        writer.add(&[0]);
        assert_eq!(writer.full().map(|(_, bytes)| bytes.len()), Some(PACK_BYTES));
        assert_eq!(writer.rest(), None);
    }

    #[test]
    fn a_pack_has_one_name_and_it_is_no_path() {
        let name = PackName { id: 0xabc, number: 12 };
        assert_eq!(name.to_string().parse(), Ok(name));
        for text in [
            "",
            "..",
            "abc-12.pack",
            "0000000000000ABC-000012.pack",
            "../0000000000000abc-000012.pack",
            "+000000000000abc-000012.pack",
        ] {
            assert!(text.parse::<PackName>().is_err(), "{text}");
        }
    }
}
