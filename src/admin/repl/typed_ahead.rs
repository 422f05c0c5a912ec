//! Discards the input that waits behind a failed line, because it may rely on that line.
//!
//! A terminal that marks what is pasted delivers it as one line, and several commands in one line
//! are refused. Any other terminal delivers a paste as if it were typed ahead.

use std::io;
use std::time::Duration;

use crossterm::event::{self, Event};
use crossterm::terminal::{disable_raw_mode, enable_raw_mode};

/// The wait for the first key. It is short, because each failure delays the prompt by it.
const FIRST_WAIT: Duration = Duration::from_millis(10);

/// A long paste arrives in pieces, and is over after this much silence.
const PASTE_GAP: Duration = Duration::from_millis(250);

/// Returns whether any input was waiting.
pub(super) async fn discard() -> io::Result<bool> {
    let discarding = tokio::task::spawn_blocking(|| {
        // In its usual mode, the terminal holds an unfinished line back.
        enable_raw_mode()?;
        let had_input = read_until_silent();
        disable_raw_mode()?;
        had_input
    });
    discarding.await?
}

/// Flushing the terminal is not enough, because crossterm has read ahead for the line editor.
fn read_until_silent() -> io::Result<bool> {
    let mut had_input = false;
    while event::poll(if had_input { PASTE_GAP } else { FIRST_WAIT })? {
        had_input |= matches!(event::read()?, Event::Key(_) | Event::Paste(_));
    }
    Ok(had_input)
}
