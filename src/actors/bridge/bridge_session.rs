//! Serves one inbound connection from a node, a client or an admin. It decodes frames into messages
//! for the actors, and sends their replies back.
//!
//! The listener starts it after the handshake. When the connection ends, outstanding replies are
//! dropped, but the requests that have begun still take effect.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, AsyncContext, Context, Handler, Message};
use prometheus_client::metrics::counter::Counter;
use slipring_memory::{Grant, Memory, Shortage};
use slipring_messages::TraceId;
use slipring_messages::cluster::View;
use slipring_metrics::Outcome;
use slipring_system::boxed_task::spawn_boxed;
use slipring_wire::bundle::{Part, PartId};
use slipring_wire::frame::{Frame, FrameKind, PADDING, Timed, UNSENT_REPLY};
use slipring_wire::handshake::Role;
use slipring_wire::operation::Operation;
use slipring_wire::outline::Outline;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};
use tracing::warn;

use super::counting::{self, Arrival, Subject};
use super::demands::{Need, refusal};
use super::intake::Intake;
use super::level_gate::LevelGate;
use super::link::FramesArrived;
use super::routes::{Caller, Misbehaviour, Requests, Routes, operation_of};
use crate::access::AccessCheck;
use crate::boot_clock::BootClock;
use crate::cluster_time::ClusterTime;

/// How long a request waits for the level gate. A new cluster opens it within this time.
const GATE_TIMEOUT: Duration = Duration::from_secs(3);

/// After one or two of these without a request, the audit log gets the totals of an admin's work.
const ADMIN_SWEEP_INTERVAL: Duration = Duration::from_secs(15);

/// An application pauses often, and must not fill the log with that.
const CLIENT_SWEEP_INTERVAL: Duration = Duration::from_secs(3_600);

/// What all connections of a worker share.
pub(crate) struct Surroundings {
    /// This node's clock, which pongs report to peers.
    pub time: Arc<ClusterTime>,
    /// The clock of the deadlines in peers' requests.
    pub clock: Arc<BootClock>,
    /// Where operations go.
    pub routes: Routes,
    /// Counts the requests of clients that no route gets.
    pub counter: counting::Counter,
    pub access: AccessCheck,
    /// Tell the check which table an id stands for.
    pub views: watch::Receiver<Arc<View>>,
    pub memory: Memory,
    /// Counts the requests that were refused for lack of memory.
    pub throttled: Counter,
    /// Counts the connections that were closed for protocol violations.
    pub refused: Counter,
    /// Counts the writes whose client had hung up.
    pub late_writes: Counter,
}

/// The server side of one connection.
pub(crate) struct BridgeSession {
    who: String,
    caller: Caller,
    surroundings: Rc<Surroundings>,
    level_gate: Arc<LevelGate>,
    pub(super) intake: Rc<Intake>,
}

/// A request has waited for the level gate and for its memory.
#[derive(Message)]
#[rtype(result = "()")]
struct Waited {
    operation: Operation,
    frame: Frame,
    since: Instant,
    outcome: Result<Grant, Obstacle>,
}

/// Why a request is refused after its wait.
enum Obstacle {
    LevelGate,
    Memory(Shortage),
}

/// The connection has ended.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct ConnectionEnded;

impl BridgeSession {
    /// `who` names the other side in the logs.
    pub(super) fn new(who: String, caller: Caller, surroundings: Rc<Surroundings>, level_gate: Arc<LevelGate>) -> Self {
        let intake = Rc::new(Intake::new(surroundings.memory.clone(), &who));
        Self { who, caller, surroundings, level_gate, intake }
    }

    /// Dispatches the frames of one read. Pings are answered at once.
    fn take(&self, frames: &[Frame], ctx: &Context<Self>) -> Result<(), Misbehaviour> {
        let mut requests = Requests::default();
        for frame in frames {
            match frame.kind {
                FrameKind::Request => {
                    let operation = operation_of(frame, &self.caller.role)?;
                    for part in frame.parts() {
                        let part = part?;
                        if self.is_abandoned(operation) {
                            continue;
                        }
                        let need = Need::of(operation, part.payload, self.intake.connection);
                        let may_begin = self.level_gate.admits(operation);
                        match may_begin.then(|| need.try_admit(&self.surroundings.memory)).flatten() {
                            Some(grant) => requests.add(operation, part, grant),
                            None => self.wait(operation, frame.unbundled(part), need, ctx),
                        }
                    }
                }
                FrameKind::Ping => self.answer_ping(frame.id)?,
                FrameKind::Pong if frame.operation == PADDING && matches!(self.caller.role, Role::Peer { .. }) => {
                    // The link's next ping shows a full outbox.
                    let _ = self.caller.outbox.push(FrameKind::Pong, PADDING, 0, &frame.payload);
                }
                FrameKind::Reply | FrameKind::Pong => {}
            }
            self.intake.left(frame);
        }
        self.surroundings.routes.pass_on(requests, &self.caller)
    }

    /// A peer also learns the time on this connection, so that it can translate its deadlines.
    fn answer_ping(&self, id: u64) -> Result<(), Misbehaviour> {
        let Caller { role, outbox, accepted_at, .. } = &self.caller;
        let time = matches!(role, Role::Peer { .. }).then(|| self.surroundings.clock.now() - *accepted_at);
        let pong = Timed { payload: &self.surroundings.time.own_ms(), time };
        Ok(outbox.push_part(FrameKind::Pong, 0, PartId::alone(id), &pong)?)
    }

    /// Whether a request is a write whose client has hung up. That client may have written again
    /// through another node since.
    fn is_abandoned(&self, operation: Operation) -> bool {
        use Operation::{ChangeTables, Delete, Modify, Put, RunStatement, TransactWrite};
        let is_write = matches!(operation, Put | Delete | Modify | TransactWrite | RunStatement | ChangeTables);
        let is_abandoned = is_write && self.caller.outbox.is_closed();
        if is_abandoned {
            self.surroundings.late_writes.inc();
        }
        is_abandoned
    }

    fn wait(&self, operation: Operation, frame: Frame, need: Need, ctx: &Context<Self>) {
        self.intake.waits(&frame);
        let memory = self.surroundings.memory.clone();
        let level_gate = Arc::clone(&self.level_gate);
        let (session, since) = (ctx.address(), Instant::now());
        spawn_boxed(async move {
            let has_passed =
                level_gate.admits(operation) || timeout(GATE_TIMEOUT, level_gate.until_open()).await.is_ok();
            let outcome =
                if has_passed { need.admit(&memory).await.map_err(Obstacle::Memory) } else { Err(Obstacle::LevelGate) };
            session.do_send(Waited { operation, frame, since, outcome });
        });
    }

    fn take_waited(&self, Waited { operation, frame, since, outcome }: Waited) -> Result<(), Misbehaviour> {
        self.intake.left(&frame);
        if self.is_abandoned(operation) {
            return Ok(());
        }
        if matches!(outcome, Err(Obstacle::Memory(Shortage::Busy(_)))) {
            self.surroundings.throttled.inc();
            self.count_throttled(operation, &frame, since.elapsed());
        }
        let id = PartId::alone(frame.id);
        match outcome {
            Ok(grant) => {
                let mut requests = Requests::after(since.elapsed());
                requests.add(operation, Part { id, payload: &frame.payload }, grant);
                self.surroundings.routes.pass_on(requests, &self.caller)?;
            }
            Err(Obstacle::LevelGate) => {
                let reason =
                    format!("the node has not served the request, because it waits for {}", LevelGate::awaited());
                self.caller.outbox.push(FrameKind::Reply, UNSENT_REPLY, frame.id, &reason)?;
            }
            Err(Obstacle::Memory(shortage)) => match refusal(operation, shortage.clone()) {
                Some(error) => {
                    self.caller.outbox.push_part(FrameKind::Reply, operation.number(), id, error.as_ref())?
                }
                None => self.caller.outbox.push(FrameKind::Reply, UNSENT_REPLY, frame.id, &shortage.to_string())?,
            },
        }
        Ok(())
    }

    fn count_throttled(&self, operation: Operation, frame: &Frame, waited: Duration) {
        let Surroundings { counter, views, .. } = &*self.surroundings;
        let arrival = Arrival {
            table: Outline::of(&frame.payload).table.unwrap_or_default().to_owned(),
            view: Arc::clone(&views.borrow()),
            subject: Subject::Many,
            trace: counter.identify(&mut TraceId::default()),
            access_key: self.caller.access_key(),
            waited,
            admitted_at: Instant::now(),
        };
        counter.end(operation, &arrival, Outcome::Overloaded, &String::new);
    }

    /// A revoked key is served nothing from the first moment. This only frees its connection.
    fn sweep(&mut self, _: &mut Context<Self>) {
        let Some(guard) = &self.caller.guard else { return };
        guard.sweep();
        if guard.is_revoked() {
            self.caller.outbox.close();
        }
    }

    fn close(&self, misbehaviour: &Misbehaviour) {
        self.surroundings.refused.inc();
        warn!(from = self.who, %misbehaviour, "the connection is closed");
        self.caller.outbox.close();
    }
}

impl Actor for BridgeSession {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Self::Context) {
        ctx.set_mailbox_capacity(0);
        let interval = match self.caller.role {
            Role::Peer { .. } => return,
            Role::Admin => ADMIN_SWEEP_INTERVAL,
            Role::Client => CLIENT_SWEEP_INTERVAL,
        };
        ctx.run_interval(interval, Self::sweep);
    }
}

impl Handler<FramesArrived> for BridgeSession {
    type Result = ();

    fn handle(&mut self, FramesArrived(frames): FramesArrived, ctx: &mut Self::Context) {
        if let Err(misbehaviour) = self.take(&frames, ctx) {
            self.close(&misbehaviour);
        }
    }
}

impl Handler<Waited> for BridgeSession {
    type Result = ();

    fn handle(&mut self, waited: Waited, _: &mut Self::Context) {
        if let Err(misbehaviour) = self.take_waited(waited) {
            self.close(&misbehaviour);
        }
    }
}

impl Handler<ConnectionEnded> for BridgeSession {
    type Result = ();

    fn handle(&mut self, _: ConnectionEnded, ctx: &mut Self::Context) {
        actix::ActorContext::stop(ctx);
    }
}
