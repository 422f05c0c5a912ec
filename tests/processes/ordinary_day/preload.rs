//! Builds the libraries that tests put between a process and the system with `LD_PRELOAD`.

use std::path::{Path, PathBuf};
use std::process::Command;

/// Compiles C code with the linker that Rust needs anyway, and returns the library.
pub fn compiled(folder: &Path, code: &str) -> PathBuf {
    let (source, library) = (folder.join("preload.c"), folder.join("preload.so"));
    std::fs::write(&source, code).expect("a file");
    let linker = Command::new("cc").args(["-shared", "-fPIC", "-O1", "-o"]).arg(&library).arg(&source).output();
    let linker = linker.expect("cc, with which Rust links");
    assert!(linker.status.success(), "{}", String::from_utf8_lossy(&linker.stderr));
    library
}
