//! The program `examples/shop` on three nodes: customers shop at once, each through another node,
//! and nothing is sold twice or lost. The assertions are in `examples/shop/checks.rs`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::support::cluster::{Cluster, Node};
use crate::support::machine;

#[test]
#[ignore = "slow"]
fn sales_never_exceed_the_stock() {
    assert_passes("sales");
}

#[test]
#[ignore = "slow"]
fn carts_add_up_and_products_are_offered_once() {
    assert_passes("carts");
}

#[test]
#[ignore = "slow"]
fn orders_are_all_or_nothing() {
    assert_passes("orders");
}

#[test]
#[ignore = "slow"]
fn the_ledger_books_each_order_once() {
    assert_passes("ledger");
}

fn assert_passes(check: &str) {
    let mut shop = Command::new(program());
    let cluster = Cluster::start(3);
    shop.args(["--check", check]).args(cluster.nodes.iter().map(|node| format!("--endpoint=http://{}", node.http)));
    let output = shop.output().expect("the example starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    assert_eq!(String::from_utf8_lossy(&output.stdout), "the check has passed\n");
    cluster.nodes.iter().for_each(Node::assert_unharmed);
}

/// The path of the example. `cargo test` builds it, but `cargo test --test processes` does not, so
/// it is built here if it is missing or older than its sources.
fn program() -> PathBuf {
    let _lock = machine::lock("shop");
    let programs = Path::new(env!("CARGO_BIN_EXE_slipring-node")).parent().expect("the folder of the profile");
    let program = programs.join("examples/shop");
    let modified = |path: &Path| fs::metadata(path).and_then(|metadata| metadata.modified()).ok();
    let sources = fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/examples/shop")).expect("the sources");
    if sources.flatten().any(|source| modified(&source.path()) > modified(&program)) {
        build(programs);
    }
    program
}

/// Builds the example with the profile whose programs are in this folder.
fn build(programs: &Path) {
    let folder = programs.file_name().expect("the folder of the profile");
    let profile = if folder == "debug" { "test".as_ref() } else { folder };
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["build", "--offline", "--example", "shop", "--profile"]).arg(profile);
    cargo
        .arg("--target-dir")
        .arg(programs.parent().expect("the target folder"))
        .current_dir(env!("CARGO_MANIFEST_DIR"));
    // Cargo sets these for tests. The build script of `ring` watches them, and would run again.
    for (name, _) in std::env::vars_os() {
        if ["CARGO_PKG_", "CARGO_MANIFEST_"].iter().any(|prefix| name.to_string_lossy().starts_with(prefix)) {
            cargo.env_remove(name);
        }
    }
    let built = cargo.output().expect("cargo starts");
    assert!(built.status.success(), "{}", String::from_utf8_lossy(&built.stderr));
}
