//! Locks for the folders that tests share, and the mark of a run in a namespace.
//!
//! The locks are files, so they work both between the threads of `cargo test` and between the
//! processes of `cargo nextest run`. The system releases them when a test is killed.

use std::fs::{self, File};
use std::path::Path;

/// A test that runs itself again in a namespace sets this variable for the inner process.
pub const INSIDE_NAMESPACE: &str = "SLIPRING_TEST_INSIDE_NAMESPACE";

/// Waits for the exclusive lock with this name. Dropping the file releases it.
#[must_use]
pub fn lock(name: &str) -> File {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("locks");
    fs::create_dir_all(&folder).expect("a folder for the locks");
    let file = File::create(folder.join(name)).expect("a lock file");
    file.lock().expect("a file can be locked");
    file
}

/// Whether this process is the inner run of a test; see [`INSIDE_NAMESPACE`].
pub fn is_inside_namespace() -> bool {
    std::env::var_os(INSIDE_NAMESPACE).is_some()
}
