//! A compressed piece, which never expands beyond its declared size.

use std::io::{Read as _, Write as _};

use flate2::Compression;
use flate2::read::DeflateDecoder;
use flate2::write::DeflateEncoder;
use serde::{Deserialize, Serialize};

use super::piece::{MAX_PIECE_BYTES, PackWriter, Piece, PieceError};

/// A piece compressed with deflate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Compressed {
    pub piece: Piece,
    /// The size after decompression.
    pub unpacked_bytes: u32,
}

impl Compressed {
    pub(super) fn add(bytes: &[u8], packs: &mut PackWriter) -> Self {
        let mut encoder = DeflateEncoder::new(Vec::new(), Compression::fast());
        // Writing to memory cannot fail.
        let packed = encoder.write_all(bytes).and_then(|()| encoder.finish()).unwrap_or_default();
        Self { piece: packs.add(&packed), unpacked_bytes: u32::try_from(bytes.len()).unwrap_or(u32::MAX) }
    }

    /// Checks both sizes against the limit, before anything is read.
    pub fn check_size(&self) -> Result<(), PieceError> {
        if self.unpacked_bytes > MAX_PIECE_BYTES {
            return Err(PieceError::TooLarge { pack: self.piece.pack, bytes: self.unpacked_bytes.into() });
        }
        self.piece.check_size()
    }

    /// Verifies and decompresses `found`, the bytes that were read for this piece.
    pub fn unpack(&self, found: &[u8]) -> Result<Vec<u8>, PieceError> {
        self.check_size()?;
        self.piece.check(found)?;
        let mut unpacked = Vec::new();
        let mut decoder = DeflateDecoder::new(found).take(u64::from(self.unpacked_bytes) + 1);
        decoder.read_to_end(&mut unpacked).map_err(|error| self.piece.unreadable(&error))?;
        if unpacked.len() != self.unpacked_bytes as usize {
            return Err(self.piece.unreadable(&"it unpacks to another length than it says"));
        }
        Ok(unpacked)
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn compression_round_trips_and_detects_corruption(bytes in prop::collection::vec(0_u8..4, 0..2000), at in any::<prop::sample::Index>(), flip in 1..=255_u8) {
            let mut packs = PackWriter::new(1);
            let compressed = Compressed::add(&bytes, &mut packs);
            let (_, mut pack) = packs.rest().expect("a pack");
            prop_assert_eq!(compressed.unpack(&pack), Ok(bytes));
            let place = at.index(pack.len());
            pack[place] ^= flip;
            prop_assert!(matches!(compressed.unpack(&pack), Err(PieceError::Changed { .. })), "changed");
        }
    }

    #[test]
    fn a_wrong_declared_length_is_refused() {
        let mut packs = PackWriter::new(1);
        let honest = Compressed::add(&[0; 1_000_000], &mut packs);
        let (_, pack) = packs.rest().expect("a pack");
        assert!(pack.len() < 10_000);
        for unpacked_bytes in [0, 999_999, 1_000_001] {
            let liar = Compressed { unpacked_bytes, ..honest.clone() };
            assert_matches!(liar.unpack(&pack), Err(PieceError::Unreadable { .. }), "{unpacked_bytes}");
        }
        let liar = Compressed { unpacked_bytes: u32::MAX, ..honest };
        assert_matches!(liar.unpack(&pack), Err(PieceError::TooLarge { .. }));
    }
}
