//! The faults that tests have injected, and which request each of them hits.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::dynamodb::operations::{Quota, Reach};
use crate::dynamodb::{ApiError, CancellationReason, Operation, Request};

const PENDING_MAX: usize = 1_000;

/// A delayed request keeps its memory meanwhile.
const DELAY_MS_MAX: u64 = 600_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Kind {
    Throttle,
    Unprocessed,
    Conflict,
    DropReply,
    ServerError,
    Delay,
}

/// A fault as a test describes it. It hits the next `count` requests that match all its members.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Fault {
    kind: Kind,
    #[serde(default = "once")]
    count: u32,
    table: Option<String>,
    operation: Option<String>,
    access_key: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    delay_ms: Option<u64>,
}

fn once() -> u32 {
    1
}

/// What happens to a request that a fault hits.
#[derive(Debug, PartialEq)]
pub(super) enum Effect {
    Refuse(ApiError),
    /// A batch processes some of its items, and returns the others.
    ProcessOnly(Quota),
    DropReply,
    /// The request is executed at once, and its reply waits.
    DelayReply(Duration),
}

/// Why a fault is not accepted. One that can never hit would let a test pass by mistake.
#[derive(Debug, PartialEq, Eq, Error)]
pub(super) enum FaultError {
    #[error("`count` must be at least 1")]
    NoCount,
    #[error("a fault of the kind `delay`, and no other, needs `delay_ms` from 1 to {DELAY_MS_MAX}")]
    WrongDelay,
    #[error("there is no operation {0:?}: write it as DynamoDB's API reference does, such as PutItem")]
    UnknownOperation(String),
    #[error("a fault of the kind `{}` cannot hit {}", .0.name(), .1.name())]
    Impossible(Kind, Operation),
    #[error("{PENDING_MAX} faults are pending already: clear them with DELETE /testing/faults")]
    TooMany,
}

/// The pending faults, oldest first.
#[derive(Default, Serialize)]
pub(super) struct Faults {
    pending: Vec<Fault>,
}

impl Faults {
    pub(super) fn add(&mut self, fault: Fault) -> Result<(), FaultError> {
        fault.check()?;
        if self.pending.len() >= PENDING_MAX {
            return Err(FaultError::TooMany);
        }
        self.pending.push(fault);
        Ok(())
    }

    /// Removes the faults that name this access key, or all faults.
    pub(super) fn clear(&mut self, access_key: Option<&str>) {
        self.pending.retain(|fault| access_key.is_some() && fault.access_key.as_deref() != access_key);
    }

    /// Uses up one count of the oldest fault that matches the request.
    pub(super) fn take(&mut self, request: &Request, access_key: Option<&str>) -> Option<(Kind, Effect)> {
        if self.pending.is_empty() {
            return None;
        }
        let reach = Reach::of(request);
        let fault = self.pending.iter_mut().find(|fault| fault.matches(request.operation(), &reach, access_key))?;
        let hit = (fault.kind, fault.effect(request, &reach));
        fault.count -= 1;
        self.pending.retain(|fault| fault.count > 0);
        Some(hit)
    }
}

impl Fault {
    fn check(&self) -> Result<(), FaultError> {
        if self.count == 0 {
            return Err(FaultError::NoCount);
        }
        match (self.kind, self.delay_ms) {
            (Kind::Delay, Some(1..=DELAY_MS_MAX)) => {}
            (Kind::Delay, _) | (_, Some(_)) => return Err(FaultError::WrongDelay),
            _ => {}
        }
        let Some(name) = &self.operation else { return Ok(()) };
        match Operation::from_name(name) {
            None => Err(FaultError::UnknownOperation(name.clone())),
            Some(operation) if self.kind.can_hit(operation) => Ok(()),
            Some(operation) => Err(FaultError::Impossible(self.kind, operation)),
        }
    }

    fn matches(&self, operation: Operation, reach: &Reach, access_key: Option<&str>) -> bool {
        let is_its_operation = match (&self.operation, self.kind) {
            (Some(name), _) => name == operation.name(),
            (None, Kind::Throttle | Kind::ServerError | Kind::Delay) => uses_capacity(operation),
            (None, Kind::Unprocessed) => is_batch(operation),
            (None, Kind::Conflict) => is_transaction(operation),
            (None, Kind::DropReply) => reach.writes_items,
        };
        is_its_operation
            && self.table.as_ref().is_none_or(|table| reach.tables.contains(table))
            && self.access_key.as_deref().is_none_or(|key| Some(key) == access_key)
    }

    fn effect(&self, request: &Request, reach: &Reach) -> Effect {
        let operation = request.operation();
        match self.kind {
            Kind::Throttle if uses_capacity(operation) => Effect::Refuse(ApiError::ProvisionedThroughputExceeded),
            Kind::Throttle => Effect::Refuse(ApiError::Throttling { message: "Rate exceeded".into() }),
            Kind::Unprocessed => self.half_of(&reach.tables, &batch_sizes(request)),
            Kind::Conflict if is_transaction(operation) => Effect::Refuse(self.cancellation(&reach.tables)),
            Kind::Conflict => Effect::Refuse(ApiError::TransactionConflict),
            Kind::DropReply => Effect::DropReply,
            Kind::ServerError => {
                Effect::Refuse(ApiError::InternalServerError { message: "Internal server error".into() })
            }
            Kind::Delay => Effect::DelayReply(Duration::from_millis(self.delay_ms.unwrap_or_default())),
        }
    }

    /// Processes half of the items of the fault's table. `sizes` has their number for each table.
    fn half_of(&self, tables: &[String], sizes: &[usize]) -> Effect {
        let is_hit = |table: &String| self.table.as_ref().is_none_or(|own| own == table);
        let hit: usize = tables.iter().zip(sizes).filter(|(table, _)| is_hit(table)).map(|(_, size)| size).sum();
        match sizes {
            // DynamoDB never returns all items of a batch as unprocessed.
            [1] => Effect::Refuse(ApiError::ProvisionedThroughputExceeded),
            _ => Effect::ProcessOnly(Quota { table: self.table.clone(), items: hit / 2 }),
        }
    }

    /// Blames the first action on the fault's table. `tables` has the table of each action.
    fn cancellation(&self, tables: &[String]) -> ApiError {
        let blamed = tables.iter().position(|table| Some(table) == self.table.as_ref()).unwrap_or(0);
        let reason = |at| if at == blamed { CancellationReason::conflict() } else { CancellationReason::NONE };
        ApiError::TransactionCanceled { reasons: (0..tables.len()).map(reason).collect() }
    }
}

impl Kind {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Throttle => "throttle",
            Self::Unprocessed => "unprocessed",
            Self::Conflict => "conflict",
            Self::DropReply => "drop-reply",
            Self::ServerError => "server-error",
            Self::Delay => "delay",
        }
    }

    fn can_hit(self, operation: Operation) -> bool {
        match self {
            Self::Throttle | Self::DropReply | Self::ServerError | Self::Delay => true,
            Self::Unprocessed => is_batch(operation),
            Self::Conflict => is_transaction(operation) || may_write_one_item(operation),
        }
    }
}

fn is_batch(operation: Operation) -> bool {
    matches!(operation, Operation::BatchGetItem | Operation::BatchWriteItem)
}

fn is_transaction(operation: Operation) -> bool {
    matches!(operation, Operation::TransactGetItems | Operation::TransactWriteItems | Operation::ExecuteTransaction)
}

fn may_write_one_item(operation: Operation) -> bool {
    use Operation::{DeleteItem, ExecuteStatement, PutItem, UpdateItem};
    matches!(operation, PutItem | UpdateItem | DeleteItem | ExecuteStatement)
}

fn uses_capacity(operation: Operation) -> bool {
    use Operation::{BatchExecuteStatement, GetItem, Query, Scan};
    matches!(operation, GetItem | Query | Scan | BatchExecuteStatement)
        || may_write_one_item(operation)
        || is_batch(operation)
        || is_transaction(operation)
}

fn batch_sizes(request: &Request) -> Vec<usize> {
    match request {
        Request::BatchGetItem(batch) => batch.request_items.values().map(|asked| asked.keys.len()).collect(),
        Request::BatchWriteItem(batch) => batch.request_items.values().map(Vec::len).collect(),
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;
    use serde_json::{Value, json};

    use super::{Effect, Fault, FaultError, Faults, Kind};
    use crate::dynamodb::{ApiError, CancellationReason, Operation, Request};

    fn fault(json: &Value) -> Fault {
        serde_json::from_str(&json.to_string()).unwrap()
    }

    fn pending(json: &Value) -> Faults {
        Faults { pending: vec![fault(json)] }
    }

    fn request(operation: Operation, json: &Value) -> Request {
        Request::read(operation, json.to_string().as_bytes()).unwrap()
    }

    #[test]
    fn a_fault_that_can_never_hit_is_refused() {
        let add = |json| Faults::default().add(fault(&json)).unwrap_err();
        assert_eq!(add(json!({"kind": "throttle", "count": 0})), FaultError::NoCount);
        assert_eq!(add(json!({"kind": "delay"})), FaultError::WrongDelay);
        assert_eq!(add(json!({"kind": "throttle", "delay_ms": 5})), FaultError::WrongDelay);
        assert_eq!(add(json!({"kind": "throttle", "operation": "put"})), FaultError::UnknownOperation("put".into()));
        let impossible = FaultError::Impossible(Kind::Unprocessed, Operation::Scan);
        assert_eq!(add(json!({"kind": "unprocessed", "operation": "Scan"})), impossible);
    }

    #[test]
    fn only_a_statement_that_writes_loses_its_reply() {
        let mut faults = pending(&json!({"kind": "drop-reply", "table": "notes"}));
        let mut take = |text| faults.take(&request(Operation::ExecuteStatement, &json!({"Statement": text})), None);
        assert_eq!(take("SELECT * FROM notes"), None);
        assert_eq!(take("DELETE FROM other WHERE id = 'a'"), None);
        assert_eq!(take("DELETE FROM notes WHERE id = 'a'"), Some((Kind::DropReply, Effect::DropReply)));
    }

    #[test]
    fn a_fault_can_hit_the_export_of_one_table() {
        let mut faults =
            pending(&json!({"kind": "server-error", "operation": "ExportTableToPointInTime", "table": "notes"}));
        let export = json!({"TableArn": "arn:aws:dynamodb:us-east-1:000000000000:table/notes", "S3Bucket": "bucket"});
        assert!(faults.take(&request(Operation::ExportTableToPointInTime, &export), None).is_some());
    }

    #[test]
    fn a_conflict_blames_the_first_action_on_its_table() {
        let actions =
            ["one", "two", "two"].map(|table| json!({"Get": {"TableName": table, "Key": {"id": {"S": "a"}}}}));
        let transaction = request(Operation::TransactGetItems, &json!({"TransactItems": actions}));
        let (_, effect) = pending(&json!({"kind": "conflict", "table": "two"})).take(&transaction, None).unwrap();
        let reasons = vec![CancellationReason::NONE, CancellationReason::conflict(), CancellationReason::NONE];
        assert_eq!(effect, Effect::Refuse(ApiError::TransactionCanceled { reasons }));
    }

    proptest! {
        #[test]
        fn a_fault_hits_exactly_the_first_matching_requests(
            count in 1..5_usize,
            calls in vec(("one|two", "ann|bob", any::<bool>()), 0..40),
        ) {
            let mut faults = pending(&json!({"kind": "throttle", "count": count, "table": "one", "access_key": "ann"}));
            let mut left = count;
            for (table, key, is_scan) in calls {
                let operation = if is_scan { Operation::Scan } else { Operation::DescribeTable };
                let hit = faults.take(&request(operation, &json!({"TableName": table})), Some(&key));
                prop_assert_eq!(hit.is_some(), left > 0 && is_scan && table == "one" && key == "ann");
                left -= usize::from(hit.is_some());
            }
        }
    }
}
