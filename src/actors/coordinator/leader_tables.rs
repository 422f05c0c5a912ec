//! What a coordinator does differently for a leader table. It passes plain writes to the leader,
//! and has reads wait for a leader with asynchronous followers.

use std::rc::Rc;

use slipring_dynamo::key_range::KeyRange;
use slipring_dynamo::record_key::RecordKey;
use slipring_dynamo::ring::PartitionId;
use slipring_dynamo::versions::context::Context;
use slipring_dynamo::versions::version::VersionVector;
use slipring_item::{Action, Item, Modification, Step};
use slipring_messages::client::{FailureReason, GetError, PutError, PutReply, ReplicaFailure, WriteOutcome};
use slipring_messages::modify::{Modify, ModifyError};
use slipring_messages::replica::{ReadReplicaError, ScanReplica, WriteReplicaError};
use slipring_messages::{LinkError, TraceId};
use slipring_util::calendar::millis_u32;
use tokio::time::{Instant, timeout_at};

use super::coordination::{Coordination, Terms, ask};

/// The parts of a put or a delete that its record does not keep.
#[derive(Clone)]
pub(crate) struct PlainWrite {
    /// The table's name or binding, as the client gave it.
    pub(crate) table: String,
    pub(crate) ttl_ms: Option<u64>,
}

/// Has the leader write an item, or delete it if `item` is `None`.
pub(super) async fn write_at_leader(
    cx: Rc<Coordination>,
    trace: TraceId,
    key: RecordKey,
    item: Option<bytes::Bytes>,
    PlainWrite { table, ttl_ms }: PlainWrite,
) -> Result<PutReply, PutError> {
    let item = item.as_deref().map(Item::from_bytes).transpose();
    let item = item.map_err(|error| PutError::InvalidItem { reason: error.to_string() })?;
    let siblings = u32::from(item.is_some());
    let modification = Modification { condition: None, action: item.map_or(Action::Delete, Action::Put) };
    let step = match ttl_ms {
        Some(ttl_ms) => Step::ChangeWithTtl { modification, ttl_ms },
        None => Step::Change(modification),
    };
    let timeout_ms = Some(millis_u32(cx.deadline.saturating_duration_since(Instant::now())));
    let modify = Modify { trace, table, key: key.item_key(), step, timeout_ms };
    let written = match &cx.sequencer {
        Some(sequencer) => sequencer.send(modify).await.unwrap_or(Err(LinkError::Stopped.into())),
        None => Err(ModifyError::NotFirst),
    };
    written.map_err(|error| put_error(&cx, &key, error))?;
    // The leader orders the writes, so a context has nothing to say.
    Ok(PutReply { context: Context::new(key.as_bytes(), VersionVector::new()), siblings })
}

fn put_error(cx: &Coordination, key: &RecordKey, error: ModifyError) -> PutError {
    let table = cx.view.stored_table(key.table());
    let quorum = cx.view.quorum_for(table);
    let leader = cx.view.sequencer(key.partition(), table).unwrap_or(&cx.view.local);
    let needed = u32::try_from(quorum.w()).unwrap_or(u32::MAX);
    let at_leader = |reason, outcome| {
        let failures = vec![ReplicaFailure { node: leader.clone(), reason }];
        PutError::QuorumNotReached { needed, got: 0, failures, outcome }
    };
    match error {
        ModifyError::Write(error) => error,
        ModifyError::NoSuchTable { table } | ModifyError::Read(GetError::NoSuchTable { table }) => {
            PutError::NoSuchTable { table }
        }
        ModifyError::Read(GetError::Restoring { table }) => PutError::Restoring { table },
        ModifyError::InvalidKey { reason } => PutError::InvalidKey { reason },
        ModifyError::Refused { reason } => PutError::InvalidItem { reason },
        ModifyError::Overloaded(overloaded)
        | ModifyError::Read(GetError::Overloaded(overloaded))
        | ModifyError::Link(LinkError::Overloaded(overloaded)) => overloaded.into(),
        ModifyError::Read(GetError::QuorumNotReached { failures, .. }) => {
            PutError::QuorumNotReached { needed, got: 0, failures, outcome: WriteOutcome::NotApplied }
        }
        ModifyError::Link(LinkError::Unreachable) => at_leader(FailureReason::Down, WriteOutcome::NotApplied),
        ModifyError::Link(error) => {
            at_leader(FailureReason::Write(WriteReplicaError::Link(error)), WriteOutcome::Unknown)
        }
        ModifyError::Read(_)
        | ModifyError::KeepsSiblings { .. }
        | ModifyError::ConditionFailed { .. }
        | ModifyError::InTransaction
        | ModifyError::PreparedTooLate
        | ModifyError::NotItsTurn
        | ModifyError::NotFirst
        | ModifyError::Stale(_) => at_leader(FailureReason::NoAnswer, WriteOutcome::NotApplied),
    }
}

/// Waits until the leader has committed the writes that it acknowledged without its followers, so
/// that a majority shows them. If it is unreachable, they may be lost, and the read goes on.
pub(super) async fn await_leader(
    cx: &Coordination,
    trace: TraceId,
    table: &str,
    partition: PartitionId,
    terms: Terms,
) -> Result<(), GetError> {
    if !terms.awaits_leader() {
        return Ok(());
    }
    let n = terms.quorum.n();
    let leader = cx.view.topology.sequencer(partition, n).filter(|leader| cx.view.reachable.contains(*leader));
    let recipient = leader.and_then(|leader| cx.replicas.of(leader, partition)).map(|replica| &replica.scan);
    let (epoch, table, range) = (cx.epoch(), table.to_owned(), KeyRange::default());
    let scan = ScanReplica { trace, epoch, partition, table, range, limit: 1, is_consistent: true };
    match timeout_at(cx.deadline, ask(recipient, scan)).await {
        Err(_) | Ok(Err(ReadReplicaError::Link(LinkError::TimedOut))) => {
            Err(GetError::Unavailable { reason: "the followers are too far behind their leader".to_owned() })
        }
        Ok(_) => Ok(()),
    }
}
