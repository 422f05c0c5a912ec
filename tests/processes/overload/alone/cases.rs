//! The most expensive requests of each operation. The operations come from the lists that the node
//! dispatches on, so a new one needs a case here.

use bytes::BytesMut;
use serde_json::{Value, json};
use slipring_dynamo::key_range::KeyRange;
use slipring_http::dynamodb::Operation;
use slipring_item::{Action, Key, KeyValue, Modification, Step, TableId, item_from_dynamodb_json};
use slipring_messages::index::QueryIndex;
use slipring_messages::modify::Modify;
use slipring_messages::statement::RunStatement;
use slipring_messages::streams::{DescribeStreamSource, DescribeStreams, ReadStream, StreamStart};
use slipring_messages::transaction::{TransactGet, TransactWrite, TransactedWrite};
use slipring_messages::vectors::SearchVectors;
use slipring_messages::{TraceId, client};
use slipring_wire::frame::{FrameKind, encode};
use slipring_wire::handshake::Role;
use slipring_wire::operation::{BridgeRequest, Operation as Native};

use crate::security::roles;
use crate::support::{dynamodb, http_client};

pub const TABLE: &str = "items";

/// Stands for the table's value in a request, so that the test need not copy its tree.
const VALUE: &str = "the value";

const BODY_BYTES_MAX: usize = 16_000_000;

/// A native client sends this many small requests before it reads a reply.
const PIPELINED: u64 = 20;

/// One request, as it is sent.
pub struct Case {
    pub name: String,
    pub bytes: Vec<u8>,
    /// The number of frames, or `None` for HTTP.
    pub frames: Option<u64>,
}

/// A table whose items all have this value.
pub struct Stored {
    pub value: Value,
    pub shard_iterator: Value,
    pub stream: TableId,
}

pub fn key(number: usize) -> Value {
    json!({"id": {"S": "all"}, "at": {"S": number.to_string()}})
}

pub fn item(number: usize, value: &Value) -> Value {
    let at = number.to_string();
    json!({"id": {"S": "all"}, "at": {"S": at}, "tag": {"S": "any"}, "place": {"L": [{"N": at}]}, "v": value})
}

pub fn all(stored: &Stored) -> Vec<Case> {
    let value = stored.value.to_string();
    let mut cases = Vec::new();
    for &operation in Operation::ALL {
        for (number, request) in of_dynamodb(operation, stored, BODY_BYTES_MAX / value.len()).iter().enumerate() {
            let body = request.to_string().replace(&format!("{VALUE:?}"), &value);
            let bytes = dynamodb::request(operation.name(), body.as_bytes());
            cases.push(Case { name: format!("{} {number}", operation.name()), bytes, frames: None });
        }
    }
    cases.extend(of_kv_and_console(&value));
    let is_of_clients = |operation: &&Native| operation.is_for(&Role::Client) || **operation == Native::RunStatement;
    cases.extend(Native::ALL.iter().filter(is_of_clients).map(|operation| of_bridge(*operation, stored)));
    cases
}

/// `fitting` values fill the largest body.
fn of_dynamodb(operation: Operation, stored: &Stored, fitting: usize) -> Vec<Value> {
    use Operation as Op;
    let each = |count: usize, one: &dyn Fn(usize) -> Value| (0..count).map(one).collect::<Value>();
    let put = |number| json!({"TableName": TABLE, "Item": item(number, &json!(VALUE)), "ReturnValues": "ALL_OLD"});
    let get = |number| json!({"TableName": TABLE, "Key": key(number), "ProjectionExpression": "v"});
    let failing = |number| {
        json!({
            "TableName": TABLE, "Key": key(number), "ConditionExpression": "attribute_not_exists(v)",
            "ReturnValuesOnConditionCheckFailure": "ALL_OLD",
        })
    };
    let select =
        |number| json!({"Statement": format!("SELECT * FROM {TABLE} WHERE id = 'all' AND \"at\" = '{number}'")});
    let set = |number, value| {
        json!({
            "Statement": format!("UPDATE {TABLE} SET v = ? WHERE id = 'all' AND \"at\" = '{number}'"), "Parameters": [value],
        })
    };
    let overlapping: Vec<String> = (0..900).map(|number| format!("v[{number}]")).chain(["v".to_owned()]).collect();
    match operation {
        Op::PutItem => vec![put(0)],
        Op::GetItem => vec![get(0), json!({"TableName": TABLE, "Key": key(0)})],
        Op::DeleteItem => vec![failing(0)],
        Op::UpdateItem => updates(),
        Op::Query => vec![json!({
            "TableName": TABLE, "IndexName": "tags", "KeyConditionExpression": "tag = :tag",
            "ExpressionAttributeValues": {":tag": {"S": "any"}},
        })],
        Op::Scan => vec![
            json!({"TableName": TABLE, "ConsistentRead": true}),
            json!({
                "TableName": TABLE, "FilterExpression": format!("v IN ({})", [":v"; 10].join(",")),
                "ExpressionAttributeValues": {":v": VALUE},
            }),
        ],
        Op::BatchGetItem => vec![json!({"RequestItems": {TABLE: {"Keys": each(100, &key)}}})],
        Op::BatchWriteItem => {
            vec![json!({"RequestItems": {TABLE: each(fitting.min(25), &|at| json!({"PutRequest": put(at)}))}})]
        }
        Op::TransactGetItems => {
            [10, 100].map(|count| json!({"TransactItems": each(count, &|at| json!({"Get": get(at)}))})).into()
        }
        Op::TransactWriteItems => vec![
            json!({"TransactItems": each(10, &|at| json!({"Put": put(at)}))}),
            json!({"TransactItems": each(100, &|at| json!({"ConditionCheck": failing(at)}))}),
        ],
        Op::ExecuteStatement => vec![
            json!({"Statement": format!("SELECT {} FROM {TABLE}", overlapping.join(","))}),
            set(0, json!({"L": vec![VALUE; fitting]})),
        ],
        Op::BatchExecuteStatement => vec![
            json!({"Statements": each(25, &select)}),
            json!({"Statements": each(fitting.min(25), &|at| set(at, json!(VALUE)))}),
        ],
        Op::ExecuteTransaction => vec![
            json!({"TransactStatements": each(10, &select)}),
            json!({"TransactStatements": each(10, &|at| set(at, json!(VALUE)))}),
        ],
        Op::SearchVectors => [10, 100]
            .map(|count| json!({"TableName": TABLE, "IndexName": "near", "TopK": count, "SearchVector": [{"N": "1"}]}))
            .into(),
        Op::GetRecords => vec![json!({"ShardIterator": stored.shard_iterator})],
        // These take no items, so their largest input is one that they ignore.
        Op::DeleteTable => vec![padded(operation, "missing", fitting)],
        Op::Absent(_)
        | Op::CreateBackup
        | Op::CreateTable
        | Op::DeleteBackup
        | Op::DescribeBackup
        | Op::DescribeContinuousBackups
        | Op::DescribeEndpoints
        | Op::DescribeExport
        | Op::DescribeImport
        | Op::DescribeLimits
        | Op::DescribeStream
        | Op::DescribeTable
        | Op::DescribeTimeToLive
        | Op::ExportTableToPointInTime
        | Op::GetShardIterator
        | Op::ImportTable
        | Op::ListBackups
        | Op::ListExports
        | Op::ListImports
        | Op::ListStreams
        | Op::ListTables
        | Op::ListTagsOfResource
        | Op::RestoreTableFromBackup
        | Op::RestoreTableToPointInTime
        | Op::TagResource
        | Op::UntagResource
        | Op::UpdateContinuousBackups
        | Op::UpdateTable
        | Op::UpdateTimeToLive => vec![padded(operation, TABLE, fitting)],
    }
}

fn updates() -> Vec<Value> {
    let update = |text: &str, values: Value| {
        json!({
            "TableName": TABLE, "Key": key(0), "UpdateExpression": text, "ExpressionAttributeValues": values,
            "ReturnValues": "ALL_NEW", "ReturnConsumedCapacity": "TOTAL",
        })
    };
    let copies: Vec<String> = (0..400).map(|number| format!("c{number}=v")).collect();
    vec![
        update("SET v = :v", json!({":v": VALUE})),
        update("ADD n :one", json!({":one": {"N": "1"}})),
        update(&format!("SET {}", copies.join(",")), Value::Null),
    ]
}

fn padded(operation: Operation, table: &str, values: usize) -> Value {
    let mut request = roles::parameters(operation, table);
    // Some are just small enough to be admitted.
    let is_large = Operation::ALL.iter().position(|it| *it == operation).is_some_and(|at| at % 4 == 3);
    request["Padding"] = json!(vec![VALUE; if is_large { values } else { values / 8 }]);
    request
}

fn of_kv_and_console(value: &str) -> Vec<Case> {
    let item = format!(r#"{{"v": {value}}}"#);
    let requests = [
        (format!("PUT /kv/{TABLE}/other/0?form=dynamodb"), item.clone()),
        (format!("DELETE /kv/{TABLE}/other/0"), item.clone()),
        (format!("GET /kv/{TABLE}/all/0"), String::new()),
        (format!("GET /kv/{TABLE}/all/0?wait_ms=1000"), String::new()),
        (format!("GET /kv/{TABLE}/all?limit=1000"), String::new()),
        (format!("GET /kv/{TABLE}?limit=1000"), String::new()),
        (format!("GET /console/items?table={TABLE}"), String::new()),
        ("POST /console/run".to_owned(), format!("line=scan+{TABLE}+--limit+100")),
    ];
    let case = |(name, body): (String, String)| {
        let bytes = http_client::request(&name, "Host: localhost\r\nOrigin: http://localhost\r\n", body.as_bytes());
        Case { name, bytes, frames: None }
    };
    requests.map(case).into()
}

fn of_bridge(operation: Native, stored: &Stored) -> Case {
    let (trace, table, timeout_ms, r, limit) = (TraceId::default(), TABLE.to_owned(), None, None, 1_000);
    let key_at =
        |number: usize| Key { partition: KeyValue::S("all".to_owned()), sort: Some(KeyValue::S(number.to_string())) };
    let key = key_at(0).to_bytes();
    let item = |number| item_from_dynamodb_json(&item(number, &stored.value)).expect("an item");
    let put = |number| Modification { condition: None, action: Action::Put(item(number)) };
    match operation {
        Native::Put => {
            framed(&client::Put { table, item: item(0).to_bytes(), ..crate::support::cluster::put("a", "", None) })
        }
        Native::Delete => {
            framed(&client::Delete { trace, table, key: key_at(100).to_bytes(), context: None, w: None, timeout_ms })
        }
        Native::Get => framed(&client::Get { trace, table, key, r, timeout_ms }),
        Native::Where => framed(&client::Where { trace, table, key }),
        Native::Scan => framed(&client::Scan { trace, table, cursor: None, until: None, limit, r, timeout_ms }),
        Native::Query => {
            let partition_key = key_at(0).partition_bytes();
            let range = KeyRange::prefix(partition_key.clone());
            framed(&client::Query { trace, table, partition_key, range, limit, r, timeout_ms })
        }
        Native::QueryIndex => {
            let index = "tags".to_owned();
            framed(&QueryIndex {
                trace,
                table,
                index,
                partitions: None,
                range: KeyRange::default(),
                limit,
                r,
                timeout_ms,
                reports_cost: false,
            })
        }
        Native::SearchVectors => framed(&SearchVectors::new(trace, table, "near".to_owned(), vec![1.0], 30)),
        Native::Modify => framed(&Modify { trace, table, key, step: Step::Change(put(0)), timeout_ms }),
        Native::TransactWrite => {
            let write =
                |at| TransactedWrite { table: table.clone(), key: key_at(at).to_bytes(), modification: put(at) };
            framed(&TransactWrite { trace, writes: (0..10).map(write).collect(), token: None, timeout_ms })
        }
        Native::TransactGet => {
            let keys = (0..40).map(|at| (table.clone(), key_at(at).to_bytes())).collect();
            framed(&TransactGet { trace, keys, timeout_ms })
        }
        Native::ListTables => framed(&client::ListTables),
        Native::DescribeTables => framed(&client::DescribeTables),
        Native::ReadStream => {
            framed(&ReadStream { trace, stream: stored.stream, shard: 0, start: StreamStart::Oldest, limit })
        }
        Native::DescribeStreams => framed(&DescribeStreams { table: None, stream: None }),
        Native::DescribeStreamSource => framed(&DescribeStreamSource::new(stored.stream)),
        Native::RunStatement => framed(&RunStatement::new(format!("SELECT * FROM {TABLE}"), limit, None)),
        other => panic!("{other:?} needs a case"),
    }
}

fn framed<M: BridgeRequest>(request: &M) -> Case {
    let mut bytes = BytesMut::new();
    let mut frames = 0;
    while frames < PIPELINED && bytes.len() < 100_000 {
        frames += 1;
        encode(&mut bytes, FrameKind::Request, M::OPERATION.number(), frames, request, 16 << 20).expect("a frame");
    }
    Case { name: format!("native {:?}", M::OPERATION), bytes: bytes.into(), frames: Some(frames) }
}
