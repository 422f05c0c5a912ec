//! Reads a file as UTF-8. Its encoding is the one that its byte order mark names, else the one of
//! `--encoding`, else UTF-8.
//!
//! No replacement characters are inserted. Bytes that are invalid in the encoding stay invalid, and
//! spoil their line.

use std::io::{self, BufRead, BufReader, Cursor, Read};

use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8};
use flate2::bufread::MultiGzDecoder;
use thiserror::Error;

use super::foreign_formats::{SIGNATURE_BYTES, by_signature, not_importable};

/// Marks input that is invalid in the file's encoding. This byte never occurs in UTF-8.
const INVALID: u8 = 0xFF;

/// How many bytes are decoded at a time.
const CHUNK_BYTES: usize = 16 * 1024;

pub(crate) const GZIP_SIGNATURE: &[u8] = &[0x1F, 0x8B];

/// Returns the encoding that `--encoding` names. The error gives examples of valid names.
pub fn named(label: &str) -> Result<&'static Encoding, String> {
    let unknown = "encodings are named as in browsers, such as windows-1252, iso-8859-2, shift_jis, gbk, utf-16le";
    Encoding::for_label_no_replacement(label.as_bytes()).ok_or_else(|| unknown.to_owned())
}

/// A file as UTF-8.
pub struct Text {
    pub reader: Box<dyn BufRead + Send>,
    /// Whether the file is in another encoding than UTF-8.
    pub(crate) is_decoded: bool,
    /// Whether the file is gzipped.
    pub(crate) is_unpacked: bool,
}

/// Unpacks gzip and decodes the file while it is read.
///
/// Fails with [`io::ErrorKind::Unsupported`] for a format such as Parquet.
pub fn open(mut input: Box<dyn BufRead + Send>, declared: Option<&'static Encoding>) -> io::Result<Text> {
    let mut first = first_bytes(&mut input)?;
    let is_unpacked = first.starts_with(GZIP_SIGNATURE);
    if is_unpacked {
        let packed = Cursor::new(first).chain(input);
        input = Box::new(BufReader::new(MultiGzDecoder::new(packed)));
        first = first_bytes(&mut input)?;
    }
    if let Some(format) = by_signature(&first) {
        return Err(not_importable(format));
    }
    let (encoding, mark_bytes) = Encoding::for_bom(&first).unwrap_or((declared.unwrap_or(UTF_8), 0));
    let input = Cursor::new(first.split_off(mark_bytes)).chain(input);
    if encoding == UTF_8 {
        return Ok(Text { reader: Box::new(input), is_decoded: false, is_unpacked });
    }
    let decoder = encoding.new_decoder_without_bom_handling();
    let decoded = Decoded { input, decoder, ready: Cursor::default(), ended: false };
    Ok(Text { reader: Box::new(BufReader::new(decoded)), is_decoded: true, is_unpacked })
}

fn first_bytes(input: &mut impl Read) -> io::Result<Vec<u8>> {
    let mut first = Vec::new();
    input.take(SIGNATURE_BYTES).read_to_end(&mut first).map(|_| first)
}

/// A reader that decodes its input into UTF-8.
struct Decoded<R> {
    input: R,
    decoder: Decoder,
    ready: Cursor<Vec<u8>>,
    ended: bool,
}

impl<R: BufRead> Decoded<R> {
    fn decode_more(&mut self) -> io::Result<()> {
        let bytes = self.input.fill_buf()?;
        let bytes = &bytes[..bytes.len().min(CHUNK_BYTES)];
        self.ended = bytes.is_empty();
        let mut text =
            vec![0; self.decoder.max_utf8_buffer_length_without_replacement(bytes.len()).unwrap_or(CHUNK_BYTES)];
        let (result, read, written) = self.decoder.decode_to_utf8_without_replacement(bytes, &mut text, self.ended);
        text.truncate(written);
        // With any other result there is more to decode, even at the end of the input.
        self.ended &= result == DecoderResult::InputEmpty;
        if let DecoderResult::Malformed(..) = result {
            text.push(INVALID);
        }
        self.input.consume(read);
        self.ready = Cursor::new(text);
        Ok(())
    }
}

impl<R: BufRead> Read for Decoded<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        loop {
            let count = self.ready.read(into)?;
            if count > 0 || into.is_empty() || self.ended {
                return Ok(count);
            }
            self.decode_more()?;
        }
    }
}

/// Bytes that are invalid in the encoding in which a file is read.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("has invalid bytes (at character {column}): save the file as UTF-8, or name its encoding with `--encoding`")]
pub struct NotText {
    /// The position of the first invalid character in its line or cell, counted from 1.
    pub(crate) column: usize,
}

/// Returns a line or a cell of what [`open`] has read, without replacing any invalid byte.
pub(crate) fn as_text(bytes: &[u8]) -> Result<&str, NotText> {
    str::from_utf8(bytes).map_err(|error| {
        let valid = String::from_utf8_lossy(&bytes[..error.valid_up_to()]);
        NotText { column: valid.chars().count() + 1 }
    })
}
