//! Clusters with nodes of earlier feature levels serve every feature, and send those nodes nothing
//! that their versions would not understand.

use std::assert_matches;
use std::time::Duration;

use serde_json::{Value as Json, json};
use slipring_client::CallError;
use slipring_dynamo::feature_level::FeatureLevel;
use slipring_http::dynamodb::Operation;
use slipring_messages::progress::DescribeProgress;
use slipring_messages::settings::{ChangeSetting, ChangeSettingError, DescribeSettings};
use tokio::time::{Instant, sleep};

use super::{keys, plan, seed, timeline};
use crate::scene::play_at_level;
use crate::{Delay, Ending, Plan, Scene, Spread};

/// The level of the last release.
const PREVIOUS: FeatureLevel = FeatureLevel::TIMELINES;

/// There are more nodes than replicas, so that every node needs its peers to read a whole table.
const NODES: usize = 4;

const ITEMS: usize = 20;

/// Background work ends within this time.
const WAIT_MAX: Duration = Duration::from_secs(90);

/// Runs a script on a cluster that has a backup folder, and no room for hints.
fn play(level: FeatureLevel, script: impl AsyncFnOnce(&mut Scene)) -> Ending {
    let delay = Delay { min_ms: 5, max_ms: 5 };
    let plan = Plan { delay, compared_every_s: Some(10), hints_max_bytes: 1, ..plan(NODES) };
    let folder = tempfile::tempdir().unwrap();
    let ending = play_at_level(level, seed(), &plan, async |scene| {
        // Between equal bounds, this spread delays no message by chance, so no request times out.
        scene.stage.network.spread(Spread::Exponential);
        scene.cluster.configure(|config| {
            config.backup.directory = Some(folder.path().to_owned());
            config.backup.archive_interval_s = 2;
        });
        let nodes = scene.members();
        scene.cluster.crash(&nodes, false).await;
        nodes.into_iter().for_each(|node| scene.start(node));
        scene.settle().await;
        script(scene).await;
    });
    ending.expect("a run")
}

fn assert_holds_at(level: FeatureLevel, script: impl AsyncFnOnce(&mut Scene)) {
    let ending = play(level, script);
    assert_eq!(ending.violations, [], "{}", timeline(&ending));
}

fn assert_cluster_level(scene: &Scene, level: FeatureLevel) {
    assert_eq!(scene.stage.roster.newest().feature_level(), level);
}

async fn wait_until(event: &str, mut has_happened: impl AsyncFnMut() -> bool) {
    let began = Instant::now();
    while !has_happened().await {
        assert!(began.elapsed() < WAIT_MAX, "timed out waiting until {event}");
        sleep(Duration::from_millis(200)).await;
    }
}

fn key(number: usize) -> Json {
    json!({"id": {"S": number.to_string()}})
}

fn item(number: usize, colour: &str) -> Json {
    json!({"id": {"S": number.to_string()}, "colour": {"S": colour}})
}

/// A client that uses one table through the DynamoDB API of one node.
struct TableClient<'a> {
    scene: &'a Scene,
    node: usize,
    table: &'a str,
}

impl TableClient<'_> {
    async fn use_every_feature(&self) {
        let stream = self.create().await;
        self.fill().await;
        self.scan().await;
        self.transact().await;
        self.read_stream(&stream).await;
        self.add_and_query_index().await;
        self.turn_on_expiry().await;
        self.back_up().await;
        self.archive().await;
    }

    async fn call(&self, operation: Operation, request: Json) -> Json {
        let port = self.scene.cluster.api_ports().connect(self.node, 0).expect("the node runs");
        let reply = port.call(operation, request.to_string()).await.expect("the node answers");
        let reply = reply.unwrap_or_else(|error| panic!("{operation:?} on {}: {error:?}", self.table));
        match reply.as_bytes() {
            [] => Json::Null,
            text => serde_json::from_slice(text).unwrap(),
        }
    }

    async fn call_on_table(&self, operation: Operation, mut request: Json) -> Json {
        request["TableName"] = json!(self.table);
        self.call(operation, request).await
    }

    async fn describe(&self, operation: Operation) -> String {
        self.call_on_table(operation, json!({})).await.to_string()
    }

    async fn wait_until_active(&self) {
        let is_active = async || !self.describe(Operation::DescribeTable).await.contains("CREATING");
        wait_until("the table and its index are active", is_active).await;
    }

    /// Returns the ARN of the table's stream.
    async fn create(&self) -> Json {
        let definition = json!({
            "BillingMode": "PAY_PER_REQUEST",
            "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
            "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
            "StreamSpecification": {"StreamEnabled": true, "StreamViewType": "KEYS_ONLY"},
        });
        let created = self.call_on_table(Operation::CreateTable, definition).await;
        created["TableDescription"]["LatestStreamArn"].clone()
    }

    async fn fill(&self) {
        let puts = Json::from_iter((0..ITEMS).map(|number| json!({"PutRequest": {"Item": item(number, "red")}})));
        let reply = self.call(Operation::BatchWriteItem, json!({"RequestItems": {self.table: puts}})).await;
        assert_eq!(reply["UnprocessedItems"], json!({}));
    }

    async fn scan(&self) {
        let page = self.call_on_table(Operation::Scan, json!({"ConsistentRead": true})).await;
        assert_eq!(page["Count"], ITEMS, "{page}");
    }

    /// Turns two items blue.
    async fn transact(&self) {
        let puts = [0, 1].map(|number| json!({"Put": {"TableName": self.table, "Item": item(number, "blue")}}));
        self.call(Operation::TransactWriteItems, json!({"TransactItems": puts, "ClientRequestToken": self.table}))
            .await;
        // A transaction releases its items after its reply.
        sleep(Duration::from_secs(1)).await;
        let gets = [0, 1].map(|number| json!({"Get": {"TableName": self.table, "Key": key(number)}}));
        let read = self.call(Operation::TransactGetItems, json!({"TransactItems": gets})).await;
        assert_eq!(read["Responses"], json!([{"Item": item(0, "blue")}, {"Item": item(1, "blue")}]));
    }

    async fn read_stream(&self, arn: &Json) {
        let stream = self.call(Operation::DescribeStream, json!({"StreamArn": arn})).await;
        let shard = &stream["StreamDescription"]["Shards"][0]["ShardId"];
        let start = json!({"StreamArn": arn, "ShardId": shard, "ShardIteratorType": "TRIM_HORIZON"});
        let mut iterator = self.call(Operation::GetShardIterator, start).await;
        let mut records = 0;
        let has_all = async || {
            let page = self.call(Operation::GetRecords, iterator.take()).await;
            iterator = json!({"ShardIterator": page["NextShardIterator"]});
            records += page["Records"].as_array().unwrap().len();
            records == ITEMS + 2
        };
        wait_until("the stream has each change once", has_all).await;
    }

    async fn add_and_query_index(&self) {
        let keys = json!([{"AttributeName": "colour", "KeyType": "HASH"}]);
        let index = json!({"IndexName": "by-colour", "KeySchema": keys, "Projection": {"ProjectionType": "ALL"}});
        let update = json!({
            "AttributeDefinitions": [{"AttributeName": "colour", "AttributeType": "S"}],
            "GlobalSecondaryIndexUpdates": [{"Create": index}],
        });
        self.call_on_table(Operation::UpdateTable, update).await;
        self.wait_until_active().await;
        let query = json!({
            "IndexName": "by-colour",
            "KeyConditionExpression": "colour = :colour",
            "ExpressionAttributeValues": {":colour": {"S": "red"}},
        });
        let page = self.call_on_table(Operation::Query, query).await;
        assert_eq!(page["Count"], ITEMS - 2, "{page}");
    }

    async fn turn_on_expiry(&self) {
        let expiry = json!({"TimeToLiveSpecification": {"Enabled": true, "AttributeName": "until"}});
        self.call_on_table(Operation::UpdateTimeToLive, expiry).await;
    }

    async fn back_up(&self) {
        let begun = self.call_on_table(Operation::CreateBackup, json!({"BackupName": self.table})).await;
        let backup = json!({"BackupArn": begun["BackupDetails"]["BackupArn"]});
        let is_taken = async || {
            let description = self.call(Operation::DescribeBackup, backup.clone()).await;
            description.to_string().contains("AVAILABLE")
        };
        wait_until("the backup is taken", is_taken).await;
        self.restore(Operation::RestoreTableFromBackup, backup).await;
    }

    async fn archive(&self) {
        let recovery = |is_on: bool| json!({"PointInTimeRecoverySpecification": {"PointInTimeRecoveryEnabled": is_on}});
        self.call_on_table(Operation::UpdateContinuousBackups, recovery(true)).await;
        let has_base = async || self.describe(Operation::DescribeContinuousBackups).await.contains("LatestRestorable");
        wait_until("the archive can be restored", has_base).await;
        let source = json!({"SourceTableName": self.table, "UseLatestRestorableTime": true});
        self.restore(Operation::RestoreTableToPointInTime, source).await;
        self.call_on_table(Operation::UpdateContinuousBackups, recovery(false)).await;
    }

    /// Restores a copy of the table, counts its items, and drops it.
    async fn restore(&self, operation: Operation, mut request: Json) {
        let name = format!("{}-{operation:?}", self.table);
        request["TargetTableName"] = json!(name);
        self.call(operation, request).await;
        let copy = TableClient { scene: self.scene, node: self.node, table: &name };
        copy.wait_until_active().await;
        copy.scan().await;
        copy.call_on_table(Operation::DeleteTable, json!({})).await;
    }
}

/// Restarts a node with this level. It misses a write meanwhile, which anti-entropy must bring it.
async fn restart_and_repair(scene: &mut Scene, node: usize, level: FeatureLevel) {
    let is_stored_there = |key: &str| scene.primaries_and_others(key).0.contains(&node);
    let missed = keys().find(|key| is_stored_there(key) && scene.holders(key) == 0).unwrap();
    scene.crash(node).await;
    scene.settle().await;
    scene.put(&format!("writer{node}"), (node + 1) % NODES, &missed).await;
    scene.cluster.set_level(node, level);
    scene.start(node);
    scene.settle().await;
    wait_until("the missed write is repaired", async || scene.holders(&missed) == 3).await;
}

#[test]
fn a_cluster_of_an_earlier_level_serves_every_feature_and_keeps_its_level() {
    for level in [FeatureLevel::FAILURE_RECOVERY, PREVIOUS] {
        assert_holds_at(level, async |scene| {
            TableClient { scene, node: 0, table: "items" }.use_every_feature().await;
            restart_and_repair(scene, 1, level).await;
            assert_cluster_level(scene, level);
        });
    }
}

#[test]
fn a_rolling_upgrade_serves_every_feature_and_raises_the_level_with_its_last_node() {
    assert_holds_at(PREVIOUS, async |scene| {
        // The second round goes through a node that is not upgraded yet.
        let rounds: [(&str, usize); NODES] = [("first", 0), ("second", 3), ("third", 2), ("fourth", 3)];
        for (upgraded, (table, node)) in rounds.into_iter().enumerate() {
            assert_cluster_level(scene, PREVIOUS);
            restart_and_repair(scene, upgraded, FeatureLevel::CURRENT).await;
            TableClient { scene, node, table }.use_every_feature().await;
        }
        assert_cluster_level(scene, FeatureLevel::CURRENT);
        for (table, node) in rounds {
            let client = TableClient { scene, node, table };
            client.scan().await;
            client.fill().await;
            client.call_on_table(Operation::DeleteTable, json!({})).await;
        }
    });
}

#[test]
fn an_operation_a_field_or_a_bundle_above_the_level_of_its_receiver_fails_the_run() {
    let ending = play(PREVIOUS, async |scene| {
        // The nodes do not restart, so their peers go on using the level that they have announced.
        for node in 0..NODES {
            scene.cluster.set_level(node, FeatureLevel::FAILURE_RECOVERY);
        }
        TableClient { scene, node: 0, table: "items" }.use_every_feature().await;
    });
    for symptom in ["ScanRanges that needs level 4", "HoldInstant that needs level 4", "a bundle"] {
        let is_found = ending.violations.iter().any(|violation| violation.what.contains(symptom));
        assert!(is_found, "{symptom:?} is not among {:?}", ending.violations);
    }
}

#[test]
fn settings_and_the_figures_of_tasks_wait_for_the_last_member() {
    assert_holds_at(FeatureLevel::TABLE_FENCES, async |scene| {
        let change = ChangeSetting::set("background.bytes_per_s", "2MiB");
        let upgrade = async |scene: &mut Scene, node| {
            scene.crash(node).await;
            scene.cluster.set_level(node, FeatureLevel::CURRENT);
            scene.start(node);
        };
        upgrade(scene, 0).await;
        // The upgraded node has a refill to measure, and may ask its peers for no sizes.
        scene.crash(0).await;
        scene.lose_disk(0);
        scene.start(0);
        scene.settle().await;
        scene.ask(&DescribeProgress::default()).await.expect("an answer");
        let refusal = scene.client("operator", 0).ask(&change).await.unwrap();
        assert_matches!(refusal, Err(CallError::Refused(ChangeSettingError::UpgradeNeeded)));

        for node in 1..NODES {
            upgrade(scene, node).await;
            scene.settle().await;
        }
        scene.ask(&change).await.expect("the change is made");
        let rows = scene.client("operator", 3).ask(&DescribeSettings).await.unwrap().unwrap();
        assert_eq!(rows[0].value.text, "2MiB");
    });
}
