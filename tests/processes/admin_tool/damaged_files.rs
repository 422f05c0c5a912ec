//! An import checks a packed file before it writes any item.

use std::io::Write as _;

use flate2::Compression;
use flate2::write::GzEncoder;
use serde_json::json;

use crate::support::cluster::{Cluster, refusal};
use crate::support::dynamodb::create_table;
use crate::support::orders;

#[test]
fn nothing_of_a_damaged_gzip_file_is_imported() {
    let cluster = Cluster::start(1);
    create_table(&cluster.nodes[0].http, "orders");
    let folder = tempfile::tempdir().expect("a folder");
    let mut packer = GzEncoder::new(Vec::new(), Compression::none());
    // Enough lines that the first ones are read long before the checksum.
    (0..20_000).for_each(|id| writeln!(packer, r#"{{"id": "{id}", "balance": 100}}"#).expect("packed"));
    let mut packed = packer.finish().expect("packed");
    let digit = packed.windows(4).position(|bytes| bytes == b"100}").expect("a balance");
    packed[digit] = b'9';
    let file = folder.path().join("orders.jsonl.gz");
    std::fs::write(&file, packed).expect("written");

    let (_, said) = refusal(&cluster.nodes[0], &["import", "orders", file.to_str().expect("a path")]);
    assert!(said.contains("gzip is damaged"), "{said}");
    assert_eq!(orders::call(&cluster.nodes[0], "Scan", json!({})).json()["Count"], 0);
}
