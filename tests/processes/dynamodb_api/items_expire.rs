//! `UpdateTimeToLive` has items deleted once their time is over, by real nodes and their own
//! clocks.

use std::time::{SystemTime, UNIX_EPOCH};

use crate::support::cluster::{Cluster, ask, refusal};
use crate::support::dynamodb::{Connection, create_table};
use serde_json::{Value, json};

fn seconds_from_now(seconds: i64) -> String {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970").as_secs();
    (i64::try_from(now).expect("not so late") + seconds).to_string()
}

fn put(connection: &mut Connection, id: &str, until: &Value) {
    let item = json!({"id": {"S": id}, "until": until});
    let answer = connection.ask("PutItem", &json!({"TableName": "sessions", "Item": item})).expect("an answer");
    assert!(answer.is_done(), "{}", answer.error());
}

fn is_there(connection: &mut Connection, id: &str) -> bool {
    let get = json!({"TableName": "sessions", "Key": {"id": {"S": id}}, "ConsistentRead": true});
    let answer = connection.ask("GetItem", &get).expect("an answer");
    assert!(answer.is_done(), "{}", answer.error());
    answer.json().get("Item").is_some()
}

#[test]
fn items_go_when_their_time_is_over() {
    let cluster = Cluster::start_with(2, &[("garbage.walk_interval_s", "1")]);
    create_table(&cluster.nodes[0].http, "sessions");
    let mut connection = Connection::open(&cluster.nodes[1].http).expect("the node takes connections");
    let number = |seconds: i64| json!({"N": seconds_from_now(seconds)});
    for at in 0..20 {
        put(&mut connection, &format!("over{at}"), &number(-60));
        put(&mut connection, &format!("later{at}"), &number(3_600));
        put(&mut connection, &format!("text{at}"), &json!({"S": seconds_from_now(-60)}));
    }
    let specification = json!({"AttributeName": "until", "Enabled": true});
    let update = json!({"TableName": "sessions", "TimeToLiveSpecification": specification});
    assert!(connection.ask("UpdateTimeToLive", &update).expect("an answer").is_done());
    cluster.nodes[0].wait_until("all are gone whose time is over", || {
        (0..20).all(|at| !is_there(&mut connection, &format!("over{at}")))
    });
    for at in 0..20 {
        assert!(is_there(&mut connection, &format!("later{at}")) && is_there(&mut connection, &format!("text{at}")));
    }
    assert!(cluster.metric_sum("slipring_items_expired_total") >= 20.0);
    // The same from the command line.
    let node = &cluster.nodes[0];
    assert_eq!(ask(node, &["describe", "sessions"])["ttl_attribute"], "until");
    assert_eq!(ask(node, &["alter", "sessions", "--no-ttl-attribute"])["ttl_attribute"], Value::Null);
    assert_eq!(ask(node, &["alter", "sessions", "--ttl-attribute", "end"])["ttl_attribute"], "end");
    assert_eq!(ask(node, &["alter", "sessions", "--expired", "hidden"])["hides_expired"], true);
    for at in 0..20 {
        let id = format!("hidden{at}");
        let item = json!({"id": {"S": id}, "end": number(-60)});
        let answer = connection.ask("PutItem", &json!({"TableName": "sessions", "Item": item})).expect("an answer");
        assert!(answer.is_done() && !is_there(&mut connection, &id), "{id}: {}", answer.error());
    }
    let (code, why) = refusal(node, &["alter", "kv", "--expired", "hidden"]);
    assert!(code == 2 && why.contains("put --ttl"), "{code}: {why}");
    let (code, why) = refusal(node, &["alter", "kv", "--ttl-attribute", "end"]);
    assert!(code == 2 && why.contains("put --ttl"), "{code}: {why}");
}
