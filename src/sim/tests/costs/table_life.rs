//! The costs of the operations on a whole table, with the background work that they start.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value as Json, json};
use slipring_http::dynamodb::Operation::{self, *};
use tokio::time::sleep;

use super::requests::sample;
use super::{Cost, TABLE, definition, measure, new_index, plan, rest, spread, vector_index, with};
use crate::Scene;

const ITEMS: u32 = 40;

/// These need a bucket. An export reads only its archive, and an import writes as a restore does.
const LEFT_OUT: [Operation; 4] = [ExportTableToPointInTime, DescribeExport, ImportTable, DescribeImport];

/// Returns the most round trips until an operation's work is done, with 128 partitions.
fn round_trips_max(operation: Operation) -> u64 {
    match operation {
        // These begin with a look that each node takes once a second.
        UpdateContinuousBackups | UpdateTable | RestoreTableToPointInTime => 70,
        CreateBackup | RestoreTableFromBackup => 25,
        // A table with a stream drains first: all its logs are taken over, and then asked twice.
        DeleteTable => 25,
        _ => 5,
    }
}

/// Takes a table through all operations, and keeps the cost of each.
struct Life<'a> {
    scene: &'a Scene,
    costs: BTreeMap<Operation, Cost>,
}

impl Life<'_> {
    async fn call(&mut self, operation: Operation, request: Json) -> Json {
        self.call_until(operation, request, async |_| true).await
    }

    async fn call_until(&mut self, operation: Operation, request: Json, is_done: impl AsyncFn(&Json) -> bool) -> Json {
        let meter = self.scene.meter();
        let reply = self.scene.call(operation, request).await;
        while !is_done(&reply).await {
            assert!(meter(self.scene).round_trips < 2_000, "{operation:?} does not end");
            sleep(Duration::from_millis(30)).await;
        }
        let round_trips = meter(self.scene).round_trips;
        rest().await;
        self.costs.insert(operation, Cost { round_trips, ..meter(self.scene) });
        reply
    }

    async fn create(&mut self) {
        let stream = json!({"StreamEnabled": true, "StreamViewType": "KEYS_ONLY"});
        let features = json!({"StreamSpecification": stream, "VectorIndexes": [vector_index()]});
        let table = &self.call(CreateTable, with(definition("small"), &features)).await["TableDescription"];
        let attributes = json!({"g": {"S": "x"}, "v": {"L": [{"N": "1"}]}});
        self.scene.fill("small", spread(0..ITEMS).map(|key| with(key, &attributes))).await;
        rest().await;

        let resource = json!({"ResourceArn": table["TableArn"]});
        self.call(TagResource, with(json!({"Tags": [{"Key": "a", "Value": "b"}]}), &resource)).await;
        self.call(UntagResource, with(json!({"TagKeys": ["a"]}), &resource)).await;
        self.call(ListTagsOfResource, resource).await;

        let stream = json!({"StreamArn": table["LatestStreamArn"]});
        let shard = &self.call(DescribeStream, stream.clone()).await["StreamDescription"]["Shards"][0];
        let start = json!({"ShardId": shard["ShardId"], "ShardIteratorType": "TRIM_HORIZON"});
        let iterator = self.call(GetShardIterator, with(start, &stream)).await;
        self.call(GetRecords, iterator).await;
        self.call(SearchVectors, small(json!({"IndexName": "nearest", "SearchVector": [{"N": "1"}], "TopK": 3}))).await;
    }

    async fn change(&mut self) {
        let scene = self.scene;
        self.call_until(UpdateTable, new_index("small"), async |_| is_active(scene, "small").await).await;
        let expiry = json!({"TimeToLiveSpecification": {"Enabled": true, "AttributeName": "until"}});
        self.call(UpdateTimeToLive, small(expiry)).await;
        self.call(DescribeTimeToLive, small(json!({}))).await;
    }

    async fn back_up(&mut self) {
        let scene = self.scene;
        let backup_of = |reply: &Json| json!({"BackupArn": reply["BackupDetails"]["BackupArn"]});
        let is_taken =
            async |reply: &Json| scene.call(DescribeBackup, backup_of(reply)).await.to_string().contains("AVAILABLE");
        let backup = backup_of(&self.call_until(CreateBackup, small(json!({"BackupName": "one"})), is_taken).await);
        self.restore(RestoreTableFromBackup, backup.clone()).await;
        self.call(DescribeBackup, backup.clone()).await;
        self.call(DeleteBackup, backup).await;
    }

    async fn archive(&mut self) {
        let scene = self.scene;
        let is_restorable = async |_: &Json| {
            scene.call(DescribeContinuousBackups, small(json!({}))).await.to_string().contains("LatestRestorable")
        };
        let recovery = json!({"PointInTimeRecoverySpecification": {"PointInTimeRecoveryEnabled": true}});
        self.call_until(UpdateContinuousBackups, small(recovery), is_restorable).await;
        self.call(DescribeContinuousBackups, small(json!({}))).await;
        self.restore(RestoreTableToPointInTime, json!({"SourceTableName": "small", "UseLatestRestorableTime": true}))
            .await;
    }

    async fn restore(&mut self, operation: Operation, source: Json) {
        let scene = self.scene;
        let target = operation.name();
        let request = with(source, &json!({"TargetTableName": target}));
        self.call_until(operation, request, async |_| is_active(scene, target).await).await;
        assert_eq!(scene.call(Scan, json!({"TableName": target})).await["Count"], ITEMS);
    }
}

fn small(request: Json) -> Json {
    with(request, &json!({"TableName": "small"}))
}

async fn is_active(scene: &Scene, table: &str) -> bool {
    !scene.call(DescribeTable, json!({"TableName": table})).await.to_string().contains("CREATING")
}

#[test]
fn no_operation_on_a_small_table_reads_a_large_one_or_takes_its_partitions_one_by_one() {
    measure(&plan(128), async |scene| {
        let folder = tempfile::tempdir().unwrap();
        scene.cluster.configure(|config| {
            config.backup.directory = Some(folder.path().to_owned());
            config.backup.archive_interval_s = 1;
        });
        scene.restart_all().await;
        scene.fill(TABLE, spread(0..10 * ITEMS)).await;
        rest().await;

        let mut life = Life { scene, costs: BTreeMap::new() };
        life.create().await;
        life.change().await;
        life.back_up().await;
        life.archive().await;
        for operation in
            [ListTables, ListStreams, ListBackups, ListExports, ListImports, DescribeLimits, DescribeEndpoints]
        {
            life.call(operation, json!({})).await;
        }
        life.call(DeleteTable, small(json!({}))).await;

        for &operation in Operation::ALL {
            let is_measured = life.costs.contains_key(&operation) || sample(operation).is_some();
            assert!(is_measured || LEFT_OUT.contains(&operation), "{operation:?} has no bound");
        }
        life.costs.retain(|operation, cost| {
            cost.round_trips > round_trips_max(*operation) || cost.records_read >= u64::from(10 * ITEMS)
        });
        assert!(life.costs.is_empty(), "{:?}", life.costs);
    });
}
