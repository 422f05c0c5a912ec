//! Shares the machine between tests: any number of them run clusters, or one runs alone.
//!
//! The locks are files, so they work both between the threads of `cargo test` and between the
//! processes of `cargo nextest run`. The system releases them when a test is killed.

use std::cell::RefCell;
use std::fs::{self, File};
use std::path::Path;
use std::sync::{Arc, Weak};

/// A test that runs itself again in a namespace sets this variable for the inner process. That
/// process takes no share of the machine, because it would wait for its parent's lock forever.
pub const INSIDE_NAMESPACE: &str = "SLIPRING_TEST_INSIDE_NAMESPACE";

thread_local! {
    /// The lock on the machine that this thread's test holds already.
    static HELD: RefCell<Weak<File>> = const { RefCell::new(Weak::new()) };
}

/// A cluster's share of the machine.
pub struct Share {
    _lock: Option<Arc<File>>,
}

/// The whole machine for one test.
pub struct Alone {
    _lock: Option<Arc<File>>,
}

/// Waits until no test runs alone or waits to. A test that has a cluster gets more at once.
pub fn share() -> Share {
    Share { _lock: lock_machine(File::lock_shared) }
}

/// Waits until no other test has a cluster. Call it before starting the first cluster.
pub fn alone() -> Alone {
    assert!(HELD.with_borrow(Weak::upgrade).is_none(), "this test has a cluster already");
    Alone { _lock: lock_machine(File::lock) }
}

/// Waits for the exclusive lock with this name. Dropping the file releases it.
#[must_use]
pub fn lock(name: &str) -> File {
    let file = lock_file(name);
    file.lock().expect("a file can be locked");
    file
}

/// Whether this process is the inner run of a test; see [`INSIDE_NAMESPACE`].
pub fn is_inside_namespace() -> bool {
    std::env::var_os(INSIDE_NAMESPACE).is_some()
}

fn lock_machine(take: fn(&File) -> std::io::Result<()>) -> Option<Arc<File>> {
    if is_inside_namespace() {
        return None;
    }
    if let Some(held) = HELD.with_borrow(Weak::upgrade) {
        return Some(held);
    }
    // A waiting test holds the turnstile. Otherwise new shares could starve an exclusive lock.
    let _turnstile = lock("turnstile");
    let machine = Arc::new(lock_file("machine"));
    take(&machine).expect("a file can be locked");
    HELD.set(Arc::downgrade(&machine));
    Some(machine)
}

fn lock_file(name: &str) -> File {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("locks");
    fs::create_dir_all(&folder).expect("a folder for the locks");
    File::create(folder.join(name)).expect("a lock file")
}
