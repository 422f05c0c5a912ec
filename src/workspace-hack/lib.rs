//! This package has no code. Its dependencies turn on every feature that any package or test needs.
//!
//! Cargo chooses features by the packages that a command selects, and compiles a crate again
//! whenever they differ. This package is a default member and a dev-dependency of all others, so
//! `cargo run`, `cargo test` and `cargo test -p PACKAGE` share one build. Programs that depend on
//! Slipring never compile it. `scripts/check-features` checks that nothing is missing here.
