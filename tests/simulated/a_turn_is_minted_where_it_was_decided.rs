//! What a sequencer has decided gets its dot from the sequencer. By the clock of another replica,
//! which may be ahead, an attempt that fails could win over what the sequencer writes afterwards.

use std::sync::atomic::Ordering;

use crate::virtual_cluster::{VirtualCluster, on_one_thread};
use slipring::item::{AttributeValue, Item, KeyValue, TableSchema};
use slipring::messages::TraceId;
use slipring::messages::modify::WriteSequenced;

#[tokio::test(start_paused = true)]
async fn the_sequencer_mints_also_where_another_clock_was_ahead() {
    on_one_thread(async {
        let cluster = VirtualCluster::start(3, (3, 2, 2), false);
        cluster.ahead_ms[1].store(10_000, Ordering::Relaxed);
        let seen = cluster.put_w(1, "k", "ahead", None, Some(1)).await.expect("one copy is wanted").context;
        cluster.put(0, "other", "plain", None).await.expect("it is taken");
        let key = slipring::item::Key { partition: KeyValue::S("k".to_owned()), sort: None };
        let item = Item::from_iter([("key", AttributeValue::S("k".to_owned()))]);
        let write = WriteSequenced {
            trace: TraceId(1),
            epoch: 1,
            table: TableSchema::kv().name.as_str().to_owned(),
            key: key.to_bytes(),
            seen,
            item: Some(item.to_bytes()),
            expires_at_ms: None,
            expired: None,
            timeout_ms: None,
        };
        let reply = cluster.coordinators[0].send(write).await.expect("the coordinator lives");
        assert_eq!(reply.expect("no clock is in its way").siblings, 1, "it has replaced what came from the future");
        let minted_by = |key: &str| {
            let stored = cluster.stored(key)[0].clone().expect("it is stored");
            let [version] = stored.versions() else { panic!("{stored:?}") };
            version.dot.replica
        };
        assert_eq!(minted_by("k"), minted_by("other"), "this node coordinates both, and mints both");
    })
    .await;
}
