//! All nodes stay within their memory while clients write past a slow replica at full speed.

use std::time::Duration;

use crate::overload::single_faults::{assert_below, put};
use crate::overload::{MEMORY_MIB, SMALL_NODE, call, insist, text, together};
use crate::support::cluster::{Cluster, PRODUCTION_PARTITIONS, PRODUCTION_TIMEOUT, ask};
use crate::support::fault_proxy::FaultProxy;
use crate::support::preload::compiled;

const SETTINGS: [(&str, &str); 4] = [SMALL_NODE[0], SMALL_NODE[1], PRODUCTION_TIMEOUT, PRODUCTION_PARTITIONS];

/// Each table is named after its mode.
const TABLES: [&str; 2] = ["leader", "lww"];

const CLIENTS: usize = 16;
const ITEM_BYTES: usize = 300_000;

/// `slow_down` strikes the third node. The clients then write as much as a node has memory.
fn assert_bounded(cluster: &Cluster, slow_down: impl FnOnce()) {
    let (first, slow) = (&cluster.nodes[0], &cluster.nodes[2]);
    for table in TABLES {
        ask(first, &["create", table, "--key", "id", "--mode", table]);
    }
    slow.wait_until("leads", || slow.metric_sum("slipring_leader_partitions") > 0.0);
    slow_down();
    first.wait_until("leads more", || {
        call(first, "PutItem", &put(TABLES[0], 0, &text(32)));
        !ask(first, &["leaders", TABLES[0]]).to_string().contains(&format!(r#""leader":"{}""#, slow.name))
    });
    let puts = (MEMORY_MIB << 20) as usize / ITEM_BYTES / CLIENTS;
    together(CLIENTS, |client| {
        let (node, table) = (&cluster.nodes[client % 2], TABLES[client / 2 % 2]);
        let value = text(ITEM_BYTES);
        for number in 0..puts {
            insist(node, "PutItem", &put(table, client * puts + number, &value));
        }
        Vec::new()
    });
    assert_below(cluster, MEMORY_MIB);
}

#[test]
#[ignore = "slow"]
fn a_replica_whose_syncs_are_slow_or_hang_fills_no_memory() {
    for fault in ["SYNCS_ARE_SLOW", "SYNCS_HANG"] {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let library = compiled(folder.path(), include_str!("../../disks/slow_disk.c"));
        let switch = folder.path().join("fault");
        let mut cluster = Cluster::prepare(3, &SETTINGS);
        cluster.nodes[2].environment.extend([("LD_PRELOAD".to_owned(), library), (fault.to_owned(), switch.clone())]);
        cluster.start_all();
        assert_bounded(&cluster, || std::fs::write(&switch, "").expect("a writable folder"));
        std::fs::remove_file(&switch).expect("the switch exists");
    }
}

#[test]
#[ignore = "slow"]
fn a_replica_with_slow_links_fills_no_memory() {
    let (proxy, cluster) = FaultProxy::start_cluster(3, &SETTINGS);
    assert_bounded(&cluster, || {
        for peer in &cluster.nodes[..2] {
            proxy.delay(&cluster.nodes[2].name, &peer.name, Duration::from_millis(1_200));
        }
    });
}
