//! The mistakes that tools of this kind make. Each is built in between the job and its endpoints,
//! where it changes a request or a reply as faulty code would, to show that the tests find it.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures_util::future::LocalBoxFuture;
use serde_json::{Value, json};
use slipring_item::Raw;
use tokio::time::Instant;

use super::fake_network::Server;
use super::fake_table::{TABLE, id_of};
use crate::endpoint::{Endpoint, Fault, Reply};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mistake {
    UnprocessedKeyIsMissing,
    UnprocessedItemIsWritten,
    WriteWithoutAnswerHasFailed,
    /// This one is built into the state file.
    NoWaitAfterCrash,
    SequenceNumberFitsU128,
    BatchNamesKeyTwice,
    DeletesAreLeftOut,
    LastRecordsAreIgnored,
    EmptyPageEndsShard,
    ShardBeginsAtLatest,
    OnlyFirstPageOfShards,
    /// It applies each record's own state, so a child that is read before its parent is undone.
    ChildrenBeforeParents,
    WaitsForExpiredParent,
    TrimIsSkipped,
    NestedBinaryIsEncodedTwice,
    ReadsAreEventual,
    CredentialsAreNotRenewed,
    RefusalIsSwallowed,
    TableIdIsNotChecked,
}

/// An endpoint, with at most one mistake before it.
pub(super) struct Mistaken {
    server: Rc<Server>,
    mistake: Option<Mistake>,
    /// For each key, whether the last record that was read of it says that it is deleted.
    is_removed: RefCell<BTreeMap<usize, bool>>,
}

impl Mistaken {
    pub(super) fn new(server: &Rc<Server>, mistake: Option<Mistake>) -> Box<Self> {
        Box::new(Self { server: Rc::clone(server), mistake, is_removed: RefCell::default() })
    }

    fn distort_request(mistake: Mistake, operation: &str, request: &mut Value) {
        match (mistake, operation) {
            (Mistake::SequenceNumberFitsU128, "GetShardIterator") => {
                if let Some(number) = request["SequenceNumber"].as_str() {
                    request["SequenceNumber"] = number.parse().unwrap_or(u128::MAX).to_string().into();
                }
            }
            (Mistake::ShardBeginsAtLatest, "GetShardIterator")
                if request["ShardIteratorType"] == "AT_SEQUENCE_NUMBER" =>
            {
                request["ShardIteratorType"] = json!("LATEST");
            }
            (Mistake::BatchNamesKeyTwice, "BatchGetItem") => {
                let keys = request["RequestItems"][TABLE]["Keys"].as_array_mut().unwrap();
                keys.extend(keys.get(1).cloned());
            }
            (Mistake::NestedBinaryIsEncodedTwice, "BatchWriteItem") => {
                let writes = request["RequestItems"][TABLE].as_array_mut().unwrap().iter_mut();
                for bytes in writes.filter_map(|write| write.pointer_mut("/PutRequest/Item/nested/L/0/B")) {
                    *bytes = STANDARD.encode(bytes.as_str().unwrap()).into();
                }
            }
            (Mistake::ReadsAreEventual, "BatchGetItem") => {
                request["RequestItems"][TABLE]["ConsistentRead"] = json!(false)
            }
            _ => {}
        }
    }

    fn distort_reply(&self, mistake: Mistake, operation: &str, reply: &mut Value) {
        match (mistake, operation) {
            (Mistake::UnprocessedKeyIsMissing, "BatchGetItem") => reply["UnprocessedKeys"] = json!({}),
            (Mistake::UnprocessedItemIsWritten, "BatchWriteItem") => reply["UnprocessedItems"] = json!({}),
            (Mistake::DeletesAreLeftOut, "GetRecords") => {
                reply["Records"].as_array_mut().unwrap().retain(|record| record["eventName"] != "REMOVE");
            }
            (Mistake::LastRecordsAreIgnored, "GetRecords") if reply["NextShardIterator"].is_null() => {
                reply["Records"] = json!([])
            }
            (Mistake::EmptyPageEndsShard, "GetRecords") if reply["Records"] == json!([]) => {
                reply["NextShardIterator"] = Value::Null
            }
            (Mistake::OnlyFirstPageOfShards, "DescribeStream") => {
                reply["StreamDescription"]["LastEvaluatedShardId"] = Value::Null
            }
            (Mistake::WaitsForExpiredParent, "DescribeStream") => {
                let has_expired =
                    |parent: &Value| parent.as_str().is_some_and(|id| !self.server.table.borrow().has_shard(id));
                reply["StreamDescription"]["Shards"]
                    .as_array_mut()
                    .unwrap()
                    .retain(|shard| !has_expired(&shard["ParentShardId"]));
            }
            (Mistake::ChildrenBeforeParents, "GetRecords") => {
                for record in reply["Records"].as_array().unwrap() {
                    self.is_removed
                        .borrow_mut()
                        .insert(id_of(&record["dynamodb"]["Keys"]), record["eventName"] == "REMOVE");
                }
            }
            (Mistake::ChildrenBeforeParents, "BatchGetItem") => {
                let items = reply["Responses"][TABLE].as_array_mut().unwrap();
                items.retain(|item| self.is_removed.borrow().get(&id_of(item)) != Some(&true));
            }
            (Mistake::TableIdIsNotChecked, "DescribeTable") => {
                reply["Table"]["TableId"] = format!("{:p}", self.server).into()
            }
            _ => {}
        }
    }

    async fn send_with(&self, mistake: Mistake, operation: &'static str, mut request: Value) -> Result<Value, Fault> {
        Self::distort_request(mistake, operation, &mut request);
        match (mistake, self.server.serve(operation, &request).await) {
            (Mistake::WriteWithoutAnswerHasFailed, Err(Fault::NoAnswer(reason))) => Err(Fault::NotSent(reason)),
            (Mistake::RefusalIsSwallowed, Err(fault)) if operation == "BatchWriteItem" && fault.blames_items() => {
                Ok(json!({}))
            }
            (Mistake::TrimIsSkipped, Err(Fault::Refused { code, .. })) if code == "TrimmedDataAccessException" => {
                let shard = request["ShardIterator"].as_str().unwrap().split(' ').next();
                let oldest = json!({"ShardId": shard, "ShardIteratorType": "TRIM_HORIZON"});
                let iterator = self.server.table.borrow_mut().answer("GetShardIterator", &oldest)?;
                Ok(json!({"Records": [], "NextShardIterator": iterator["ShardIterator"]}))
            }
            (Mistake::TrimIsSkipped, Err(Fault::Refused { code, .. }))
                if code == "ResourceNotFoundException" && operation == "GetRecords" =>
            {
                Ok(json!({"Records": []}))
            }
            (_, outcome) => outcome.map(|mut reply| {
                self.distort_reply(mistake, operation, &mut reply);
                reply
            }),
        }
    }
}

impl Endpoint for Mistaken {
    fn send(
        &self,
        operation: &'static str,
        request: Bytes,
        reply_max: usize,
    ) -> LocalBoxFuture<'_, Result<Reply, Fault>> {
        Box::pin(async move {
            let request = serde_json::from_slice(&request).unwrap();
            let body = Raw::of(&match self.mistake {
                Some(mistake) => self.send_with(mistake, operation, request).await?,
                None => self.server.serve(operation, &request).await?,
            });
            if body.as_bytes().len() > reply_max {
                return Err(Fault::TooLarge);
            }
            self.server.largest_reply.update(|largest| largest.max(body.as_bytes().len()));
            Ok(Reply { body, date_ms: Some(self.server.table.borrow().date_s(Instant::now()) * 1_000) })
        })
    }

    fn forget_credentials(&self) {
        if self.mistake != Some(Mistake::CredentialsAreNotRenewed) {
            self.server.key_has_expired.set(false);
        }
    }
}
