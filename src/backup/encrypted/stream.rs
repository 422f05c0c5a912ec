//! Tink's format "AES-GCM-HKDF Streaming AEAD", with the parameters of `AES256_GCM_HKDF_4KB`.
//!
//! ```text
//!   header    its own length (1 byte), salt (32), prefix of the nonces (7)
//!   segments  ciphertext and tag (16). Each ends at a multiple of 4,096 bytes, except the last.
//!
//!   key    = HKDF-SHA256(main key, salt, info = associated data)
//!   nonce  = prefix, number of the segment (4 bytes), 1 for the last segment or else 0
//! ```
//!
//! So each segment can be read alone, and none can be moved, or dropped from the end.

use ring::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use ring::hkdf::{HKDF_SHA256, Salt};

use super::keys::KEY_BYTES;

const SALT_BYTES: usize = 32;
const PREFIX_BYTES: usize = 7;
pub(super) const HEADER_BYTES: usize = 1 + SALT_BYTES + PREFIX_BYTES;
const TAG_BYTES: usize = 16;
const SEGMENT_BYTES: usize = 4_096;

/// The plain bytes of a full segment. The first has fewer, because the header counts toward it.
const PLAIN_BYTES: u64 = (SEGMENT_BYTES - TAG_BYTES) as u64;

/// Returns the segment that has this plain byte.
pub(super) fn segment_of(offset: u64) -> u64 {
    offset.saturating_add(HEADER_BYTES as u64) / PLAIN_BYTES
}

/// Returns where a segment begins in the plain text.
pub(super) fn plain_start(segment: u64) -> u64 {
    segment.saturating_mul(PLAIN_BYTES).saturating_sub(HEADER_BYTES as u64)
}

/// Returns where a segment begins in the stream.
pub(super) fn sealed_start(segment: u64) -> u64 {
    segment.saturating_mul(SEGMENT_BYTES as u64).max(HEADER_BYTES as u64)
}

pub(super) fn sealed_size(plain: u64) -> u64 {
    let segments = segment_of(plain.saturating_sub(1)) + 1;
    plain.saturating_add(HEADER_BYTES as u64 + segments * TAG_BYTES as u64)
}

pub(super) fn plain_size(sealed: u64) -> u64 {
    sealed.saturating_sub(HEADER_BYTES as u64 + sealed.div_ceil(SEGMENT_BYTES as u64) * TAG_BYTES as u64)
}

/// The key and the nonces of one stream.
#[derive(Debug)]
pub(super) struct Cipher {
    key: LessSafeKey,
    prefix: [u8; PREFIX_BYTES],
}

/// The plain text of some segments.
pub(super) struct Opened {
    /// A segment that fails its check has zeros here.
    pub(super) plain: Vec<u8>,
    pub(super) is_sound: bool,
}

impl Cipher {
    /// Returns `None` if the header has other parameters.
    pub(super) fn of(header: &[u8; HEADER_BYTES], main_key: &[u8; KEY_BYTES], associated: &[u8]) -> Option<Self> {
        let (length, rest) = header.split_first()?;
        let (salt, prefix) = rest.split_last_chunk()?;
        let (secret, info) = (Salt::new(HKDF_SHA256, salt).extract(main_key), [associated]);
        let key = UnboundKey::from(secret.expand(&info, &AES_256_GCM).expect("HKDF can give 32 bytes"));
        (usize::from(*length) == HEADER_BYTES).then(|| Self { key: LessSafeKey::new(key), prefix: *prefix })
    }

    fn nonce(&self, segment: u64, is_last: bool) -> Option<Nonce> {
        let mut nonce = [0; 12];
        nonce[..PREFIX_BYTES].copy_from_slice(&self.prefix);
        nonce[PREFIX_BYTES..11].copy_from_slice(&u32::try_from(segment).ok()?.to_be_bytes());
        nonce[11] = is_last.into();
        Some(Nonce::assume_unique_for_key(nonce))
    }

    /// Decrypts the segments from number `first` on. `has_end` says that the stream ends with them.
    pub(super) fn open(&self, first: u64, sealed: &mut [u8], has_end: bool) -> Opened {
        let mut opened = Opened { plain: Vec::with_capacity(sealed.len()), is_sound: !sealed.is_empty() };
        let (mut segment, mut rest) = (first, sealed);
        while !rest.is_empty() {
            let full = if segment == 0 { SEGMENT_BYTES - HEADER_BYTES } else { SEGMENT_BYTES };
            let (own, after) = rest.split_at_mut(full.min(rest.len()));
            let length = own.len().saturating_sub(TAG_BYTES);
            let nonce = self.nonce(segment, has_end && after.is_empty());
            match nonce.and_then(|nonce| self.key.open_in_place(nonce, Aad::empty(), own).ok()) {
                Some(plain) => opened.plain.extend_from_slice(plain),
                None => {
                    opened.plain.resize(opened.plain.len() + length, 0);
                    opened.is_sound = false;
                }
            }
            (segment, rest) = (segment + 1, after);
        }
        opened
    }
}

/// Appends a whole stream to `out`. `random` must never repeat under the same main key.
pub(super) fn seal(
    out: &mut Vec<u8>,
    plain: &[u8],
    main_key: &[u8; KEY_BYTES],
    associated: &[u8],
    random: &[u8; HEADER_BYTES - 1],
) {
    let mut header = [HEADER_BYTES as u8; HEADER_BYTES];
    header[1..].copy_from_slice(random);
    let cipher = Cipher::of(&header, main_key, associated).expect("the header has its own length");
    out.reserve(sealed_size(plain.len() as u64) as usize);
    out.extend_from_slice(&header);
    let last = segment_of((plain.len() as u64).saturating_sub(1));
    for segment in 0..=last {
        let (from, until) = (plain_start(segment) as usize, plain_start(segment + 1) as usize);
        let start = out.len();
        out.extend_from_slice(&plain[from..until.min(plain.len())]);
        let nonce = cipher.nonce(segment, segment == last).expect("no file has 16 TiB");
        let tag = cipher.key.seal_in_place_separate_tag(nonce, Aad::empty(), &mut out[start..]);
        out.extend_from_slice(tag.expect("a segment is short enough").as_ref());
    }
}
