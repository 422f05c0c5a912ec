//! After a purge, no member's disk has an entry with a deleted key or a replaced value, whatever
//! fails meanwhile, and all other items are as they were.

use std::ops::ControlFlow;
use std::time::Duration;

use bytes::Bytes;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value as Json, json};
use slipring_dynamo::purge::Stage;
use slipring_dynamo::record_key::RecordKey;
use slipring_dynamo::tombstones::garbage_list::{Fate, GarbageEntry};
use slipring_http::dynamodb::Operation;
use slipring_item::{Action, Key, KeyValue, Modification, SettingChange, Step, TableName, TableSchema, TransactionId};
use slipring_messages::TraceId;
use slipring_messages::client::Put;
use slipring_messages::modify::Modify;
use slipring_messages::purge::{ControlPurge, DescribePurge, MemberState};
use slipring_messages::replica::Slot;
use slipring_metadata::TableChange;
use slipring_storage::{Batch, Persist, ScanRange, Space, Storage as _};
use tokio::time::Instant;

use super::{cluster, delete, encoded, get, item, name, put, run};
use crate::tests::seed;
use crate::{Plan, Scene, TableMode, Workload};

/// Every key and value that must go contains this, and no other does.
const SECRET: &str = "secret";

/// A purge that nothing holds up takes about a minute.
const PURGE_TIME_MAX: Duration = Duration::from_mins(8);

/// Neither repair nor the garbage collector would get to anything by itself.
fn idle(nodes: usize) -> Plan {
    Plan { compared_every_s: Some(86_400), tombstones_min_age_s: 86_400, ..cluster(nodes) }
}

/// Returns the keyspaces in which a node has the secret.
fn traces_on(scene: &Scene, node: usize) -> Vec<Space> {
    let has_secret = |bytes: &[u8]| bytes.windows(SECRET.len()).any(|window| window == SECRET.as_bytes());
    let is_tainted = |space: &Space| {
        let mut is_found = false;
        let mut look = |key: &[u8], value: Option<&[u8]>| {
            is_found |= has_secret(key) || value.is_some_and(has_secret);
            ControlFlow::Continue(())
        };
        scene.cluster.disk(node).storage.copy().visit(*space, ScanRange::all(), usize::MAX, &mut look).unwrap();
        is_found
    };
    Space::ALL.into_iter().filter(is_tainted).collect()
}

fn traces(scene: &Scene) -> Vec<(usize, Vec<Space>)> {
    let all = scene.members().into_iter().map(|node| (node, traces_on(scene, node)));
    all.filter(|(_, spaces)| !spaces.is_empty()).collect()
}

fn stage(scene: &Scene) -> Option<Stage> {
    scene.stage.roster.newest().purges().running().map(|purge| purge.stage)
}

fn has_finished(scene: &Scene, number: u64) -> bool {
    scene.stage.roster.newest().purges().finished() >= number
}

async fn wait_until(scene: &mut Scene, what: &str, holds: impl Fn(&Scene) -> bool) {
    let began = Instant::now();
    while !holds(scene) {
        if began.elapsed() > PURGE_TIME_MAX {
            panic!("timed out before {what}: {:?}", scene.operate(scene.members()[0], DescribePurge).await);
        }
        scene.wait(Duration::from_millis(100)).await;
    }
}

/// The disks are searched at the moment at which the purge counts as finished.
async fn assert_purged(scene: &mut Scene, number: u64) {
    wait_until(scene, "the purge has finished", |scene| has_finished(scene, number)).await;
    assert_eq!(traces(scene), []);
}

async fn call(scene: &Scene, node: usize, operation: Operation, request: Json) -> Json {
    let port = scene.cluster.api_ports().connect(node, 0).expect("the node runs");
    let reply = port.call(operation, request.to_string()).await.expect("the node answers");
    let reply = reply.unwrap_or_else(|error| panic!("{operation:?}: {error:?}"));
    serde_json::from_slice(reply.as_bytes()).unwrap_or_default()
}

async fn create(scene: &mut Scene, table: &str) {
    let key = |name| json!([{"AttributeName": name, "KeyType": "HASH"}]);
    let definition = json!({
        "TableName": table,
        "BillingMode": "PAY_PER_REQUEST",
        "KeySchema": key("id"),
        "AttributeDefinitions": (["id", "mail"].map(|name| json!({"AttributeName": name, "AttributeType": "S"}))),
        "GlobalSecondaryIndexes": [{"IndexName": "mails", "KeySchema": key("mail"), "Projection": {"ProjectionType": "ALL"}}],
    });
    call(scene, 0, Operation::CreateTable, definition).await;
    scene.wait(Duration::from_secs(2)).await;
}

async fn put_item(scene: &Scene, table: &str, id: &str, mail: &str) {
    call(scene, 0, Operation::PutItem, json!({"TableName": table, "Item": {"id": {"S": id}, "mail": {"S": mail}}}))
        .await;
}

/// Deletes and replaces items in every way while `away` is down, so that it keeps the old ones.
async fn delete_without(scene: &mut Scene, away: usize) {
    create(scene, "app").await;
    create(scene, "tenant").await;
    for at in 0..6 {
        put_item(scene, "app", &format!("{SECRET}-{at}"), SECRET).await;
        put_item(scene, "app", &format!("kept-{at}"), SECRET).await;
        put_item(scene, "tenant", &format!("{SECRET}-{at}"), SECRET).await;
        scene.write(0, put(&format!("{SECRET}-{at}"), SECRET)).await.unwrap();
    }
    scene.take_down(&[away]).await;
    for at in 0..6 {
        let deleted = json!({"TableName": "app", "Key": {"id": {"S": format!("{SECRET}-{at}")}}});
        match at % 2 {
            0 => call(scene, 0, Operation::DeleteItem, deleted).await,
            _ => call(scene, 0, Operation::TransactWriteItems, json!({"TransactItems": [{"Delete": deleted}]})).await,
        };
        put_item(scene, "app", &format!("kept-{at}"), "new").await;
        scene.remove(0, delete(&format!("{SECRET}-{at}"))).await;
    }
    call(scene, 0, Operation::DeleteTable, json!({"TableName": "tenant"})).await;
}

async fn assert_only_kept_items(scene: &Scene) {
    for node in scene.members() {
        let scanned = call(scene, node, Operation::Scan, json!({"TableName": "app", "ConsistentRead": true})).await;
        let mails = Vec::from_iter(scanned["Items"].as_array().unwrap().iter().map(|item| item["mail"]["S"].clone()));
        assert_eq!(mails, ["new"; 6]);
        assert_eq!(scene.read(node, get(&format!("{SECRET}-0"), 3)).await.unwrap(), [""; 0]);
    }
}

#[test]
fn a_purge_waits_for_a_member_that_is_down_and_then_leaves_nothing() {
    // Without room for hints, only a comparison brings the member what it has missed.
    for hints_max_bytes in [1 << 20, 1] {
        run(&Plan { hints_max_bytes, sloppy: false, ..idle(4) }, async |scene| {
            delete_without(scene, 3).await;
            let number = scene.operate(0, ControlPurge::Request).await;
            scene.wait(Duration::from_secs(40)).await;
            let running = scene.operate(1, DescribePurge).await.running.unwrap();
            assert_eq!((running.stage, &running.members[3]), (Stage::Draining, &(name(3), MemberState::Silent)));
            assert!(traces_on(scene, 3).contains(&Space::Indexes) && traces(scene).len() == 4);

            scene.restart(&[3]).await;
            assert_purged(scene, number).await;
            assert_only_kept_items(scene).await;
        });
    }
}

#[test]
fn a_purge_survives_the_crash_of_a_member_in_each_stage() {
    run(&idle(3), async |scene| {
        let mut rng = StdRng::seed_from_u64(seed());
        delete_without(scene, 2).await;
        let number = scene.operate(0, ControlPurge::Request).await;
        scene.start(2);
        for wanted in Stage::ALL {
            wait_until(scene, wanted.name(), |scene| stage(scene).is_none_or(|stage| stage >= wanted)).await;
            let lasts_ms = if wanted == Stage::Collecting { 32_000 } else { 500 };
            scene.wait(Duration::from_millis(rng.random_range(0..lasts_ms))).await;
            scene.restart(&[rng.random_range(0..3)]).await;
        }
        assert_purged(scene, number).await;
        assert_only_kept_items(scene).await;
    });
}

#[test]
fn a_purge_erases_an_intent_that_was_prepared_after_its_transaction_had_ended() {
    run(&idle(3), async |scene| {
        create(scene, "app").await;
        let key = Key { partition: KeyValue::S(SECRET.to_owned()), sort: None };
        let item = slipring_item::item_from_dynamodb_json(&json!({"id": {"S": SECRET}, "mail": {"S": SECRET}}));
        let modification = Modification { condition: None, action: Action::Put(item.unwrap()) };
        let step = Step::Prepare { transaction: TransactionId(1), deadline_ms: 1_700_000_060_000, modification };
        let late = Modify { trace: TraceId(1), table: "app".to_owned(), key: key.to_bytes(), step, timeout_ms: None };
        scene.operate(0, late).await;
        assert_eq!(call(scene, 1, Operation::Scan, json!({"TableName": "app"})).await["Count"], 0);
        assert_ne!(traces(scene), []);

        let number = scene.operate(0, ControlPurge::Request).await;
        assert_purged(scene, number).await;
    });
}

#[test]
fn a_purge_erases_the_items_that_have_expired_and_keeps_those_that_have_not() {
    run(&idle(3), async |scene| {
        create(scene, "app").await;
        let changes = vec![SettingChange::TtlAttribute(Some("until".to_owned())), SettingChange::HideExpired(true)];
        scene.change_tables(TableChange::Configure { table: TableName::new("app").unwrap(), changes }).await;
        let put_in_app = |id: &str, ttl_ms| {
            let item = slipring_item::item_from_dynamodb_json(&json!({"id": {"S": id}, "mail": {"S": id}}));
            Put { table: "app".to_owned(), item: item.unwrap().to_bytes(), ttl_ms: Some(ttl_ms), ..put("", "") }
        };
        scene.write(0, put_in_app("secret-own", 1_000)).await.unwrap();
        scene.write(0, put_in_app("kept", 3_600_000)).await.unwrap();
        scene.write(0, Put { ttl_ms: Some(1_000), ..put(SECRET, SECRET) }).await.unwrap();
        scene.wait(Duration::from_secs(2)).await;
        let hidden = json!({"id": {"S": "secret-hidden"}, "until": {"N": "1700000000"}});
        call(scene, 0, Operation::PutItem, json!({"TableName": "app", "Item": hidden})).await;
        assert_eq!(traces(scene).len(), 3);

        let number = scene.operate(0, ControlPurge::Request).await;
        assert_purged(scene, number).await;
        let scanned = call(scene, 1, Operation::Scan, json!({"TableName": "app"})).await;
        assert_eq!(scanned["Items"], json!([{"id": {"S": "kept"}, "mail": {"S": "kept"}}]));
    });
}

/// The first primary collects, and has no tombstone left once the disk of another has refused.
#[test]
fn a_tombstone_that_only_some_members_have_deleted_is_collected_again() {
    run(&idle(3), async |scene| {
        scene.write(0, put(SECRET, SECRET)).await.unwrap();
        scene.remove(0, delete(SECRET)).await;
        let (first, behind) = (scene.placement(SECRET).0[0], scene.placement(SECRET).0[2]);
        let number = scene.operate(0, ControlPurge::Request).await;
        wait_until(scene, "it collects", |scene| stage(scene) == Some(Stage::Collecting)).await;
        scene.wait(Duration::from_secs(5)).await;
        scene.cluster.disk(behind).storage.exhaust();
        wait_until(scene, "the first has deleted it", |scene| !scene.holds(first, SECRET)).await;
        scene.fill_disk(behind, false);
        assert!(scene.holds(behind, SECRET));
        assert_purged(scene, number).await;
    });
}

#[test]
fn a_second_purge_covers_what_is_deleted_while_the_first_runs_and_later_tombstones_stay() {
    run(&idle(3), async |scene| {
        for key in ["early", SECRET, "late"] {
            scene.write(0, put(key, "v")).await.unwrap();
        }
        scene.remove(0, delete("early")).await;
        let first = scene.operate(0, ControlPurge::Request).await;
        wait_until(scene, "it collects", |scene| stage(scene) == Some(Stage::Collecting)).await;
        scene.remove(0, delete(SECRET)).await;
        let second = scene.operate(1, ControlPurge::Request).await;
        wait_until(scene, "the first has finished", |scene| has_finished(scene, first)).await;
        assert_eq!((scene.holders("early"), scene.holders(SECRET), has_finished(scene, second)), (0, 3, false));

        wait_until(scene, "the second collects", |scene| stage(scene) == Some(Stage::Collecting)).await;
        scene.remove(0, delete("late")).await;
        assert_purged(scene, second).await;
        assert_eq!(scene.holders("late"), 3);
    });
}

#[test]
fn a_purge_begins_anew_when_a_member_joins_and_covers_the_partitions_that_have_moved() {
    run(&Plan { spares: 1, ..idle(3) }, async |scene| {
        delete_without(scene, 2).await;
        scene.restart(&[2]).await;
        let number = scene.operate(0, ControlPurge::Request).await;
        wait_until(scene, "it collects", |scene| stage(scene) == Some(Stage::Collecting)).await;
        assert!(scene.join(3).await);
        assert_purged(scene, number).await;
        assert_eq!(scene.members().len(), 4);
        assert_only_kept_items(scene).await;
    });
}

/// A move can leave a node in a partition only for the tables with a greater N.
#[test]
fn an_additional_replica_keeps_no_copy_of_the_other_tables() {
    run(&idle(4), async |scene| {
        let wide = TableSchema { name: TableName::new("wide").unwrap(), n: Some(4), ..TableSchema::kv() };
        scene.change_tables(TableChange::Create(wide)).await;
        let (additional, record) = (scene.placement("k").1[0], scene.record("k"));
        let wide =
            RecordKey::new(record.partition(), &scene.stage.table("wide").unwrap().storage_name(), &encoded("k"));
        scene.plant(additional, record, Slot::Own, item("k", SECRET).to_bytes()).await;
        scene.plant(additional, wide.clone(), Slot::Own, item("k", "kept").to_bytes()).await;
        let number = scene.operate(0, ControlPurge::Request).await;
        assert_purged(scene, number).await;
        let has_wide = |node| scene.cluster.disk(node).storage.get(Space::Records, wide.as_bytes()).unwrap().is_some();
        assert!((0..4).all(has_wide), "the comparison has covered the wide table");
    });
}

/// A refused write leaves such an entry, which the walks would not look at before its time.
#[test]
fn an_entry_of_the_garbage_list_without_a_record_goes() {
    run(&idle(3), async |scene| {
        let entry = GarbageEntry { fate: Fate::Expires, at_ms: u64::MAX / 2, record: scene.record(SECRET).into() };
        let mut batch = Batch::default();
        batch.put(Space::Meta, entry.to_key(), Bytes::new());
        scene.cluster.disk(1).storage.commit(&batch, Persist::Sync).unwrap();
        let number = scene.operate(0, ControlPurge::Request).await;
        assert_purged(scene, number).await;
    });
}

/// The checkers of the run look for lost writes and for deleted items that come back.
#[test]
fn purges_end_beside_clients_that_write_and_delete_all_the_time() {
    for (table_mode, workload) in [(TableMode::Leaderless, Workload::Recreate), (TableMode::Leader, Workload::Mixed)] {
        run(&Plan { table_mode, workload, clients: 3, keys: 12, think_max_ms: 600, ..idle(4) }, async |scene| {
            scene.employ();
            scene.wait(Duration::from_secs(5)).await;
            let number = scene.operate(0, ControlPurge::Request).await;
            wait_until(scene, "it collects", |scene| stage(scene) >= Some(Stage::Collecting)).await;
            scene.restart(&[1]).await;
            assert_purged(scene, number).await;
        });
    }
}
