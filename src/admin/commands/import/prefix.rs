//! The beginning of a file, which is read ahead to detect the file's format.

use std::io::{self, BufRead, Read as _};

use slipring_util::record_reader::{BYTE_ORDER_MARK, RECORD_MAX_BYTES};

/// How much more is read if the first lines do not determine the format.
const LOOKAHEAD_BYTES: u64 = 1 << 20;

pub(super) struct Prefix<R> {
    /// What has been read, without a byte order mark.
    pub(super) bytes: Vec<u8>,
    pub(super) rest: R,
    /// Whether the file has ended; `None` before [`read_more`](Self::read_more).
    is_whole_file: Option<bool>,
}

impl<R: BufRead> Prefix<R> {
    /// Reads up to the end of the first line that is not blank.
    pub(super) fn read(input: R) -> io::Result<Self> {
        let mut prefix = Self { bytes: Vec::new(), rest: input, is_whole_file: None };
        prefix.read_line()?;
        Ok(prefix)
    }

    /// The first line that is not blank, without white space around it.
    pub(super) fn first_line(&self) -> &[u8] {
        self.bytes.trim_ascii_start().split(|byte| *byte == b'\n').next().unwrap_or_default().trim_ascii_end()
    }

    /// Reads another line that is not blank, and returns whether there is one within the length of
    /// a record.
    pub(super) fn read_line(&mut self) -> io::Result<bool> {
        loop {
            let start = self.bytes.len();
            let room = RECORD_MAX_BYTES.saturating_sub(start) as u64;
            if self.rest.by_ref().take(room).read_until(b'\n', &mut self.bytes)? == 0 {
                return Ok(false);
            }
            if start == 0 && self.bytes.starts_with(BYTE_ORDER_MARK) {
                self.bytes.drain(..BYTE_ORDER_MARK.len());
            }
            if !self.bytes[start..].trim_ascii().is_empty() {
                return Ok(true);
            }
        }
    }

    /// Reads further ahead, once. Returns whether the prefix is the whole file.
    pub(super) fn read_more(&mut self) -> io::Result<bool> {
        if self.is_whole_file.is_none() {
            let read = self.rest.by_ref().take(LOOKAHEAD_BYTES).read_to_end(&mut self.bytes)?;
            self.is_whole_file = Some((read as u64) < LOOKAHEAD_BYTES);
        }
        Ok(self.is_whole_file == Some(true))
    }
}
