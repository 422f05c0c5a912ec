//! Which actor receives which operation of a connection. Each actor names its own in `receives!`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use actix::Recipient;
use actix::dev::RecipientRequest;
use parking_lot::Mutex;
use slipring_dynamo::deadline::Deadline;
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::ring::PartitionId;
use slipring_memory::{Grant, Shortage};
use slipring_messages::batched::{Answers, Batched};
use slipring_metrics::Outcome;
use slipring_system::boxed_task::spawn_boxed;
use slipring_wire::bundle::{Part, PartId};
use slipring_wire::frame::{DENIED_REPLY, Frame, FrameKind, Payload, PayloadError, UNSENT_REPLY, decode_timed};
use slipring_wire::handshake::Role;
use slipring_wire::operation::{BridgeRequest, Operation};
use slipring_wire::outbox::Outbox;
use tokio::time::Instant;
use tracing::warn;

use super::counting::{Arrival, Counter, Counting, ItemRequest};
use super::demands;
use super::guard::{Guard, Review};
use super::refusals::{Refusal, Refusals};
use crate::access;
use crate::coordinator::write_gate::WriteGate;
use crate::current_tables::CurrentTables;

/// Why a connection is closed. Nothing of the frame was acted on.
#[derive(Debug, thiserror::Error)]
pub(super) enum Misbehaviour {
    #[error("operation {number} is unknown to this version")]
    UnknownOperation { number: u16 },
    #[error("{operation:?} is not for the role `{role}`")]
    WrongRole { operation: Operation, role: &'static str },
    #[error("{session} claims to be {claimed}")]
    FalseName { session: NodeId, claimed: NodeId },
    #[error(transparent)]
    Payload(#[from] PayloadError),
}

/// The other side of a connection.
pub(super) struct Caller {
    pub(super) role: Role,
    pub(super) outbox: Outbox,
    /// When this node has accepted the connection, on its boot clock. The times on the connection
    /// count from then, so the dialler must not have had the handshake's last message yet.
    pub(super) accepted_at: Duration,
    /// Only a member has none.
    pub(super) guard: Option<Guard>,
}

impl Caller {
    /// Returns the request, and what is to see its result. A request that the guard refuses is
    /// answered here.
    fn admit<M: BridgeRequest>(&self, part: Part<'_>) -> Result<Option<(M, Option<Review>)>, PayloadError> {
        let message: M = self.decode(part)?;
        let Some(guard) = &self.guard else { return Ok(Some((message, None))) };
        match guard.admit(M::OPERATION, &message, part.payload.len()) {
            Ok(review) => Ok(Some((message, review))),
            Err(refusal) => self.refuse(M::OPERATION, part.id, &refusal).map(|()| None),
        }
    }

    pub(super) fn access_key(&self) -> Option<String> {
        self.guard.as_ref()?.key_id()
    }

    fn refuse(&self, operation: Operation, id: PartId, refusal: &access::Refusal) -> Result<(), PayloadError> {
        let throttled = match refusal {
            access::Refusal::OverRate(limit) => demands::refusal(operation, Shortage::Busy(limit.clone())),
            access::Refusal::Denied(_) => None,
        };
        match throttled {
            Some(error) => self.outbox.push_part(FrameKind::Reply, operation.number(), id, error.as_ref()),
            None => {
                self.outbox.push(FrameKind::Reply, DENIED_REPLY, id.number(), &format!("{:.2000}", refusal.to_string()))
            }
        }
    }

    fn decode<M: BridgeRequest>(&self, part: Part<'_>) -> Result<M, PayloadError> {
        let (mut message, time): (M, _) = decode_timed(M::OPERATION.number(), part.payload)?;
        if let Some(deadline) = message.deadline_mut() {
            *deadline = time.map(|time| Deadline(self.accepted_at.saturating_add(time)));
        }
        Ok(message)
    }
}

/// Where the operations of a connection go, on the worker that serves it.
#[derive(Clone, Default)]
pub(crate) struct Routes {
    routes: BTreeMap<Operation, Arc<dyn Route>>,
}

/// Takes the requests of one operation that came in one read.
trait Route: Send + Sync {
    fn pass_on(&self, parts: Vec<(Part<'_>, Grant)>, caller: &Caller, waited: Duration) -> Result<(), Misbehaviour>;
}

impl Routes {
    /// Has each request of an operation become a message of its own.
    pub(crate) fn each<M: BridgeRequest>(&mut self, receiver: Recipient<M>, of_clients: Option<OfClients<M>>) {
        self.routes.insert(M::OPERATION, Arc::new(Each { receiver, of_clients: of_clients.map(Arc::new) }));
    }

    pub(crate) fn batches<M: BridgeRequest>(&mut self, batches: Batches<M>) {
        self.routes.insert(M::OPERATION, Arc::new(batches));
    }

    /// Operations that no actor receives.
    pub(crate) fn missing(&self) -> Vec<Operation> {
        Operation::ALL.iter().copied().filter(|operation| !self.routes.contains_key(operation)).collect()
    }

    /// Dispatches the requests of one read, ordered by operation.
    pub(super) fn pass_on(&self, requests: Requests<'_>, caller: &Caller) -> Result<(), Misbehaviour> {
        for (operation, parts) in requests.parts {
            let unknown = Misbehaviour::UnknownOperation { number: operation.number() };
            self.routes.get(&operation).ok_or(unknown)?.pass_on(parts, caller, requests.waited)?;
        }
        Ok(())
    }
}

/// The requests of one read, by operation.
#[derive(Default)]
pub(super) struct Requests<'a> {
    parts: BTreeMap<Operation, Vec<(Part<'a>, Grant)>>,
    waited: Duration,
}

impl<'a> Requests<'a> {
    /// For requests that have waited this long to be admitted.
    pub(super) fn after(waited: Duration) -> Self {
        Self { waited, ..Self::default() }
    }

    pub(super) fn add(&mut self, operation: Operation, part: Part<'a>, grant: Grant) {
        self.parts.entry(operation).or_default().push((part, grant));
    }
}

/// Returns the operation of a request, unless it is not for this role. Only peers send bundles.
pub(super) fn operation_of(frame: &Frame, role: &Role) -> Result<Operation, Misbehaviour> {
    let number = if matches!(role, Role::Peer { .. }) { frame.operation_of_parts() } else { frame.operation };
    let operation = Operation::from_number(number).ok_or(Misbehaviour::UnknownOperation { number })?;
    if !operation.is_for(role) {
        return Err(Misbehaviour::WrongRole { operation, role: role.name() });
    }
    Ok(operation)
}

/// What an operation on items needs besides its receiver.
pub(crate) struct OfClients<M: BridgeRequest> {
    counting: Counting<M>,
    refusals: Refusals<M::Error>,
}

impl<M: ItemRequest<Error: Refusal>> OfClients<M> {
    pub(crate) fn new(
        counter: Counter,
        tables: &CurrentTables,
        table: fn(&M) -> &str,
        outcome: fn(&M::Result) -> Outcome,
    ) -> Self {
        let (trace, subject, reason) = (M::trace_mut, M::subject, M::Error::to_string);
        Self { counting: Counting { counter, table, trace, subject, outcome, reason }, refusals: Refusals::new(tables) }
    }
}

impl<M: BridgeRequest> OfClients<M> {
    fn arrival(&self, message: &mut M, caller: &Caller, waited: Duration) -> Arrival {
        let Self { counting, refusals } = self;
        Arrival {
            table: (counting.table)(message).to_owned(),
            view: refusals.tables.assumed(),
            subject: (counting.subject)(message),
            trace: counting.counter.identify((counting.trace)(message)),
            access_key: caller.access_key(),
            waited,
            admitted_at: Instant::now(),
        }
    }
}

/// A request that has not been answered yet.
struct Running {
    id: PartId,
    grant: Mutex<Grant>,
    /// Set for a client's request for items.
    arrival: Option<Arrival>,
    review: Option<Review>,
}

impl Running {
    fn end<M: BridgeRequest>(&self, outbox: &Outbox, mut answer: M::Result, of_clients: Option<&Arc<OfClients<M>>>) {
        if let Some(review) = &self.review {
            review(&mut answer);
        }
        let (Some(of_clients), Some(arrival)) = (of_clients, &self.arrival) else {
            return self.reply(outbox, M::OPERATION, &answer);
        };
        match answer {
            Err(error) if (of_clients.refusals.blames)(&error, &arrival.table).is_some() => {
                let waiting = Self { id: self.id, grant: Mutex::new(self.take_grant()), arrival: None, review: None };
                let (outbox, of_clients, arrival) = (outbox.clone(), Arc::clone(of_clients), arrival.clone());
                spawn_boxed(async move {
                    let error = of_clients.refusals.checked(error, &arrival.table, &arrival.view).await;
                    waiting.count_and_reply(&outbox, &Err(error), &of_clients.counting, &arrival);
                });
            }
            answer => self.count_and_reply(outbox, &answer, &of_clients.counting, arrival),
        }
    }

    fn count_and_reply<M: BridgeRequest>(
        &self,
        outbox: &Outbox,
        answer: &M::Result,
        counting: &Counting<M>,
        arrival: &Arrival,
    ) {
        let reason = || answer.as_ref().err().map(counting.reason).unwrap_or_default();
        counting.counter.end(M::OPERATION, arrival, (counting.outcome)(answer), &reason);
        self.reply(outbox, M::OPERATION, answer);
    }

    fn take_grant(&self) -> Grant {
        std::mem::take(&mut *self.grant.lock())
    }

    /// The memory for the reply stays reserved until the other side has taken it.
    fn reply(&self, outbox: &Outbox, operation: Operation, answer: &dyn Payload) {
        push_reply(outbox, operation, self.id, answer);
        let grant = self.take_grant();
        if let Some(pass) = grant.pass {
            pass.end();
        }
        if let Some(permit) = grant.reply {
            outbox.keep_until_written(permit);
        }
    }
}

struct Each<M: BridgeRequest> {
    receiver: Recipient<M>,
    of_clients: Option<Arc<OfClients<M>>>,
}

impl<M: BridgeRequest> Route for Each<M> {
    fn pass_on(&self, parts: Vec<(Part<'_>, Grant)>, caller: &Caller, waited: Duration) -> Result<(), Misbehaviour> {
        let outbox = &caller.outbox;
        for (part, grant) in parts {
            let Some((mut message, review)) = caller.admit::<M>(part)? else { continue };
            let arrival = self.of_clients.as_ref().map(|it| it.arrival(&mut message, caller, waited));
            let running = Running { id: part.id, grant: Mutex::new(grant), arrival, review };
            spawn_boxed(answer(self.receiver.send(message), outbox.clone(), running, self.of_clients.clone()));
        }
        Ok(())
    }
}

async fn answer<M: BridgeRequest>(
    asked: RecipientRequest<M>,
    outbox: Outbox,
    running: Running,
    of_clients: Option<Arc<OfClients<M>>>,
) {
    // A transaction asks whether its client still waits, before it uses a token again.
    let answered = tokio::select! {
        biased;
        answered = asked => answered,
        () = outbox.closed(), if M::OPERATION == Operation::TransactWrite => return,
    };
    match answered {
        Ok(answer) => running.end(&outbox, answer, of_clients.as_ref()),
        Err(_) => outbox.close(),
    }
}

/// Has the requests that arrive in one read become one batch for each receiver.
pub(crate) struct Batches<M: BridgeRequest> {
    pub(crate) receivers: Vec<Recipient<Batched<M>>>,
    pub(crate) partition: fn(&M) -> PartitionId,
    /// The sender that a request names, where it names one.
    pub(crate) sender: Option<fn(&M) -> &NodeId>,
    pub(crate) gate: Option<Arc<WriteGate>>,
    pub(crate) of_clients: Option<Arc<OfClients<M>>>,
}

impl<M: BridgeRequest> Batches<M> {
    pub(crate) fn to(receivers: Vec<Recipient<Batched<M>>>) -> Self {
        Self { receivers, partition: |_| PartitionId(0), sender: None, gate: None, of_clients: None }
    }
}

impl<M: BridgeRequest> Route for Batches<M> {
    fn pass_on(&self, parts: Vec<(Part<'_>, Grant)>, caller: &Caller, waited: Duration) -> Result<(), Misbehaviour> {
        let Caller { role, outbox, .. } = caller;
        let share = parts.len() / self.receivers.len();
        let mut by_receiver: Vec<(Vec<Running>, Vec<M>)> = Vec::new();
        by_receiver.resize_with(self.receivers.len(), || (Vec::with_capacity(share), Vec::with_capacity(share)));
        for (part, grant) in parts {
            let Some((mut message, review)) = caller.admit::<M>(part)? else { continue };
            if let Some(sender) = self.sender {
                check_name(role, sender(&message))?;
            }
            let receiver = (self.partition)(&message).shard_of(self.receivers.len());
            let (running, requests) = &mut by_receiver[receiver];
            let arrival = self.of_clients.as_ref().map(|it| it.arrival(&mut message, caller, waited));
            running.push(Running { id: part.id, grant: Mutex::new(grant), arrival, review });
            requests.push(message);
        }
        for (receiver, (running, requests)) in self.receivers.iter().zip(by_receiver) {
            if requests.is_empty() {
                continue;
            }
            let replies = outbox.clone();
            let of_clients = self.of_clients.clone();
            let answers = Answers::new(move |at: usize, answer| running[at].end(&replies, answer, of_clients.as_ref()));
            let requests = Batched { requests, answers };
            if let Some(gate) = self.gate.as_ref().filter(|gate| gate.is_closed()) {
                let (gate, receiver, outbox) = (Arc::clone(gate), receiver.clone(), outbox.clone());
                spawn_boxed(async move {
                    gate.pass().await;
                    deliver(&receiver, requests, &outbox);
                });
            } else {
                deliver(receiver, requests, outbox);
            }
        }
        Ok(())
    }
}

/// Closes the connection if the receiver has stopped, so that the other side does not wait forever.
fn deliver<M: BridgeRequest>(receiver: &Recipient<Batched<M>>, requests: Batched<M>, outbox: &Outbox) {
    if receiver.try_send(requests).is_err() {
        outbox.close();
    }
}

/// A connection that came in as one member may not speak for another.
fn check_name(role: &Role, claimed: &NodeId) -> Result<(), Misbehaviour> {
    match role {
        Role::Peer { member, .. } if member.member.id != *claimed => {
            Err(Misbehaviour::FalseName { session: member.member.id.clone(), claimed: claimed.clone() })
        }
        _ => Ok(()),
    }
}

/// A reply that is too large fails its own request only. Other requests share the connection.
fn push_reply(outbox: &Outbox, operation: Operation, id: PartId, answer: &dyn Payload) {
    let Err(error) = outbox.push_part(FrameKind::Reply, operation.number(), id, answer) else { return };
    warn!(%error, "a reply could not be sent, so its request fails");
    if outbox.push(FrameKind::Reply, UNSENT_REPLY, id.number(), &error.to_string()).is_err() {
        outbox.close();
    }
}

#[cfg(test)]
mod tests {
    use actix::{Actor, Context, Handler};
    use slipring_messages::backup::ReleaseHeld;

    use super::*;

    /// Answers at once. Any small request can stand for a write here.
    struct Shard;

    impl Actor for Shard {
        type Context = Context<Self>;
    }

    impl Handler<Batched<ReleaseHeld>> for Shard {
        type Result = ();

        fn handle(&mut self, asked: Batched<ReleaseHeld>, _: &mut Self::Context) {
            asked.answers.give(0, Ok(()));
        }
    }

    #[actix::test]
    async fn the_write_of_a_peer_waits_while_the_gate_is_closed() {
        tokio::time::pause();
        let (gate, outbox, operation) = (Arc::new(WriteGate::default()), Outbox::new(1_024), ReleaseHeld::OPERATION);
        let mut routes = Routes::default();
        routes.batches(Batches { gate: Some(Arc::clone(&gate)), ..Batches::to(vec![Shard.start().recipient()]) });
        let payload = rmp_serde::to_vec(&ReleaseHeld { number: 1 }).unwrap();
        let part = Part { id: PartId::alone(1), payload: &payload };
        let is_answered = async || {
            tokio::time::sleep(Duration::from_secs(1)).await;
            outbox.queued_bytes() > 0
        };
        let caller = Caller { role: Role::Client, outbox: outbox.clone(), accepted_at: Duration::ZERO, guard: None };
        gate.close();
        let mut requests = Requests::default();
        requests.add(operation, part, Grant::default());
        routes.pass_on(requests, &caller).unwrap();
        assert!(!is_answered().await);
        gate.open();
        assert!(is_answered().await);
    }
}
