//! The unit tests of `dynamo` and `metadata` as a program of their own, for `scripts/test`.
//!
//! Their properties take ten times as long without optimization. The other unit tests need none,
//! and optimizing the whole library a second time takes minutes.

#[path = "../src/dynamo/mod.rs"]
pub mod dynamo;
#[path = "../src/metadata/mod.rs"]
pub mod metadata;

use slipring::{item, message_pack};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
