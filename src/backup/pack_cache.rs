//! Reads packs in blocks and keeps the latest ones, because a request to a bucket costs about the
//! same for a hundred bytes as for a megabyte.
//!
//! A reader moves forward through the packs of up to 32 layers side by side. Whole packs of that
//! many layers would not fit into memory, but one block of each does.

use std::collections::VecDeque;

use super::piece::{PackName, Piece};

const BLOCK_BYTES: usize = 1024 * 1024;

/// The cache holds at most this many bytes.
const CACHE_BYTES: usize = 48 * BLOCK_BYTES;

/// The blocks that were used last. The most recent one is at the back.
#[derive(Debug, Default)]
pub(super) struct PackCache {
    blocks: VecDeque<Block>,
    bytes: usize,
}

struct Block {
    pack: PackName,
    offset: u64,
    /// There are fewer than [`BLOCK_BYTES`] at the end of the pack.
    bytes: Vec<u8>,
}

impl std::fmt::Debug for Block {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} at {}", self.pack, self.offset)
    }
}

impl PackCache {
    /// Returns the bytes of a piece, or fewer if the pack ends first. `fetch` takes an offset and a
    /// length, and reads them from the pack.
    pub(super) fn read<E>(
        &mut self,
        piece: &Piece,
        fetch: impl FnOnce(u64, usize) -> Result<Vec<u8>, E>,
    ) -> Result<Vec<u8>, E> {
        let skipped = (piece.offset % BLOCK_BYTES as u64) as usize;
        let (first, wanted) = (piece.offset - skipped as u64, skipped + piece.bytes as usize);
        let (mut found, mut is_at_end) = (Vec::new(), false);
        while found.len() < wanted
            && !is_at_end
            && let Some(block) = self.take(piece.pack, first + found.len() as u64)
        {
            // The common case of a small piece copies only that piece.
            if let Some(bytes) = block.bytes.get(skipped..wanted).filter(|_| found.is_empty()).map(<[u8]>::to_vec) {
                self.keep(block);
                return Ok(bytes);
            }
            found.extend_from_slice(&block.bytes);
            is_at_end = block.bytes.len() < BLOCK_BYTES;
            self.keep(block);
        }
        if found.len() < wanted && !is_at_end {
            let from = first + found.len() as u64;
            let fetched = fetch(from, wanted.next_multiple_of(BLOCK_BYTES) - found.len())?;
            for (at, bytes) in fetched.chunks(BLOCK_BYTES).enumerate() {
                let offset = from + (at * BLOCK_BYTES) as u64;
                self.take(piece.pack, offset);
                self.keep(Block { pack: piece.pack, offset, bytes: bytes.to_vec() });
            }
            found.extend(fetched);
        }
        found.truncate(wanted);
        Ok(found.split_off(skipped.min(found.len())))
    }

    fn take(&mut self, pack: PackName, offset: u64) -> Option<Block> {
        let at = self.blocks.iter().rposition(|block| (block.pack, block.offset) == (pack, offset))?;
        self.blocks.remove(at).inspect(|block| self.bytes -= block.bytes.len())
    }

    fn keep(&mut self, block: Block) {
        self.bytes += block.bytes.len();
        self.blocks.push_back(block);
        while self.bytes > CACHE_BYTES
            && let Some(oldest) = self.blocks.pop_front()
        {
            self.bytes -= oldest.bytes.len();
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::piece::PackWriter;
    use super::*;

    fn piece(offset: usize, bytes: usize) -> Piece {
        Piece { offset: offset as u64, bytes: bytes as u32, ..PackWriter::new(1).add(b"") }
    }

    /// Generates byte counts, most of them near a block boundary.
    fn any_bytes() -> impl Strategy<Value = usize> {
        (0..6_usize, 0..3_usize).prop_map(|(halves, more)| (halves * BLOCK_BYTES / 2 + more).saturating_sub(1))
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(48))]
        #[test]
        fn a_piece_has_the_same_bytes_as_without_the_cache(
            length in any_bytes(),
            reads in prop::collection::vec((any_bytes(), any_bytes()), 1..8),
        ) {
            let pack = (0..=250).collect::<Vec<u8>>().repeat(length / 251 + 1);
            let part = |offset: usize, bytes: usize| pack[offset.min(length)..(offset + bytes).min(length)].to_vec();
            let mut cache = PackCache::default();
            for (offset, bytes) in reads {
                let found = cache.read(&piece(offset, bytes), |offset, bytes| Ok::<_, ()>(part(offset as usize, bytes)));
                prop_assert!(found == Ok(part(offset, bytes)), "{} bytes at {}", bytes, offset);
            }
        }
    }

    #[test]
    fn the_cache_is_bounded() {
        let mut cache = PackCache::default();
        for block in 0..60 {
            cache.read(&piece(block * BLOCK_BYTES, 1), |_, bytes| Ok::<_, ()>(vec![0; bytes])).unwrap();
        }
        assert_eq!(cache.blocks.iter().map(|block| block.bytes.len()).sum::<usize>(), CACHE_BYTES);
    }
}
