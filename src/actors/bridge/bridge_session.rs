//! Serves one inbound connection from a node, a client or an admin. It decodes frames into messages
//! for the actors, and sends their replies back.
//!
//! The listener starts it after the handshake. When the connection ends, outstanding replies are
//! dropped, but their requests still take effect.

use std::rc::Rc;
use std::sync::Arc;

use actix::{Actor, Context, Handler, Message};
use prometheus_client::metrics::counter::Counter;
use tracing::warn;

use super::link::FramesArrived;
use super::routes::{Misbehaviour, Requests, Routes};
#[doc(hidden)]
pub use super::session_recipients::SessionRecipients;
use crate::actors::cluster_time::ClusterTime;
use crate::wire::frame::{Frame, FrameKind};
use crate::wire::handshake::Role;
use crate::wire::outbox::Outbox;

/// What all connections of a worker share.
pub struct Surroundings {
    /// This node's clock, which pongs report to peers.
    pub time: Arc<ClusterTime>,
    /// Where operations go.
    pub routes: Routes,
    /// Counts the connections that were closed for protocol violations.
    pub refused: Counter,
}

/// The server side of one connection.
pub struct BridgeSession {
    who: String,
    role: Role,
    outbox: Outbox,
    surroundings: Rc<Surroundings>,
}

/// The connection has ended.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct ConnectionEnded;

impl BridgeSession {
    /// `who` names the other side in the logs.
    pub fn new(who: String, role: Role, outbox: Outbox, surroundings: Rc<Surroundings>) -> Self {
        Self { who, role, outbox, surroundings }
    }

    /// Dispatches the frames of one read. Pings are answered at once.
    fn take(&self, frames: &[Frame]) -> Result<(), Misbehaviour> {
        let mut requests = Requests::default();
        for frame in frames {
            match frame.kind {
                FrameKind::Request => requests.add(frame, &self.role)?,
                FrameKind::Ping => {
                    self.outbox.push(FrameKind::Pong, 0, frame.id, &self.surroundings.time.own_ms())?;
                }
                FrameKind::Reply | FrameKind::Pong => {}
            }
        }
        self.surroundings.routes.pass_on(&requests, &self.role, &self.outbox)
    }
}

impl Actor for BridgeSession {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Self::Context) {
        ctx.set_mailbox_capacity(0);
    }
}

impl Handler<FramesArrived> for BridgeSession {
    type Result = ();

    fn handle(&mut self, FramesArrived(frames): FramesArrived, _: &mut Self::Context) {
        if let Err(misbehaviour) = self.take(&frames) {
            self.surroundings.refused.inc();
            warn!(from = self.who, %misbehaviour, "the connection is closed");
            self.outbox.close();
        }
    }
}

impl Handler<ConnectionEnded> for BridgeSession {
    type Result = ();

    fn handle(&mut self, _: ConnectionEnded, ctx: &mut Self::Context) {
        actix::ActorContext::stop(ctx);
    }
}
