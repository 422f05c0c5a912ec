//! A node that has missed a change of a table deletes nothing by the table's former settings.

use std::time::Duration;

use super::{cluster, key, put, run};
use crate::item::{ChangeKind, StreamSettings, StreamView, TableName, TableSchema};
use crate::messages::TraceId;
use crate::messages::client::Put;
use crate::messages::garbage::DescribeTombstones;
use crate::messages::metadata::ChangeTables;
use crate::messages::streams::{DescribeStreams, ReadStream, StreamStart};
use crate::metadata::TableChange;

#[test]
fn items_that_expire_on_an_isolated_node_reach_the_stream_that_it_has_missed() {
    const ITEMS: usize = 16;
    run(&cluster(3), async |scene| {
        scene.cluster.configure(|config| config.garbage.expired_min_age_s = 0);
        scene.reconfigure(|config| config.garbage.walk_interval_s = 2).await;
        let table = TableName::new("sessions").unwrap();
        let schema = TableSchema { name: table.clone(), ..TableSchema::kv().with_leader() };
        scene.change_tables(TableChange::Create(schema)).await;
        for number in 0..ITEMS {
            let expiring = Put { table: table.to_string(), ttl_ms: Some(60_000), ..put(&key(number), "v") };
            scene.write(0, expiring).await.unwrap();
        }
        scene.settle().await;
        scene.part(&[2], &[0, 1]);
        scene.settle().await;
        let settings = StreamSettings { view: StreamView::KeysOnly, shards: 1, created_ms: 1 };
        scene.operate(0, ChangeTables { change: TableChange::OpenStream { table, settings } }).await;
        // Without a majority, no leader can delete the items before the isolated node returns.
        scene.part(&[0], &[1]);
        scene.wait(Duration::from_secs(65)).await;
        let report = scene.operate(2, DescribeTombstones).await;
        assert!(report.walked_s_ago.unwrap() <= 3, "the walks have stopped: {report:?}");

        scene.heal();
        scene.wait(Duration::from_secs(30)).await;
        let stream = scene.operate(0, DescribeStreams::default()).await[0].id;
        let read = ReadStream { trace: TraceId(1), stream, shard: 0, start: StreamStart::Oldest, limit: 100 };
        let records = scene.operate(0, read).await.records;
        assert_eq!(records.iter().filter(|record| record.change.kind == ChangeKind::Expire).count(), ITEMS);
        assert_eq!(
            scene.counted(|metrics| metrics.garbage.ttl_reaped.get()),
            0,
            "a payload was dropped outside the log"
        );
    });
}
