//! The part files of this process, which are removed when a signal ends it.
//!
//! A process has each signal once, so this is the one place of the program that is shared by all of
//! it.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use signal_hook::iterator::Signals;
use signal_hook::low_level::emulate_default_handler;

static PARTS: Mutex<Vec<PathBuf>> = Mutex::new(Vec::new());

/// Whether signals are waited for.
static WATCHED: Mutex<bool> = Mutex::new(false);

/// From now on the file goes with the process. In an `interactive` session Ctrl-C does not end the
/// process: it cancels the command, which removes its file itself.
///
/// # Errors
///
/// The system does not let a program wait for signals.
pub(crate) fn add(part: &Path, interactive: bool) -> io::Result<()> {
    let mut watched = lock(&WATCHED);
    if !*watched {
        let ending = [SIGTERM, SIGHUP, SIGINT];
        // What `nohup` or a script in the background ignores does not end the process now either.
        let ignored = ignored();
        let ends = |signal: &&i32| !(interactive && **signal == SIGINT) && ignored & (1 << (**signal - 1)) == 0;
        let mut signals = Signals::new(ending.iter().filter(ends))?;
        std::thread::spawn(move || {
            for signal in signals.forever() {
                lock(&PARTS).iter().for_each(|part| drop(std::fs::remove_file(part)));
                // The parent process sees that it was killed, and by what.
                let _ = emulate_default_handler(signal);
            }
        });
        *watched = true;
    }
    lock(&PARTS).push(part.to_owned());
    Ok(())
}

/// The file is complete, or has been removed.
pub(crate) fn remove(part: &Path) {
    lock(&PARTS).retain(|known| known != part);
}

/// The signals that the process was started to ignore, a bit for each; none where the system does
/// not say.
fn ignored() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok()).unwrap_or_default()
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
