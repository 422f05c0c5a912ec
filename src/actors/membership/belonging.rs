//! Makes sure that this node serves only as a member of its one cluster, and registers its new
//! address if that has changed.
//!
//! ```text
//!   a member refuses this node ──┐
//!   a stranger dials this node ──┼──▶ `inquiry` ──▶ Expelled, or nothing
//!   a former member runs again ──┘        └───────▶ that node is made to ask this one
//!   at the start: no doubt is left ──▶ catch up with the linked members ──▶ serve clients
//!   its address differs from the metadata ──▶ RingChange::Readdress
//! ```
//!
//! A member that was removed while it was down is never notified: the others refuse its links, and
//! its own log ends before the change. The links keep dialling every absent member, so each one
//! that runs gets its say. If the actor dies, so does the process.

use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, ActorFutureExt as _, AsyncContext as _, Context, Handler, Recipient, WrapFuture as _};
use rand::RngExt as _;
use rand::rngs::StdRng;
use slipring_messages::cluster::{Expelled, MemberAddress, SettleDoubt, View, ViewChanged};
use slipring_messages::metadata::{CatchUp, MetadataChanged};
use slipring_messages::ring::ChangeRing;
use slipring_metadata::{Metadata, RingChange};
use slipring_system::boxed_task::spawn_boxed;
use tokio::time::{Instant, timeout};
use tracing::{info, warn};

use super::inquiry::{Answer, Inquirer};
use crate::bridge::peer_register::PeerRegister;

/// How often a node with a new address proposes it.
const PROPOSAL_INTERVAL: Duration = Duration::from_secs(1);

/// How often the former members are called.
const CALL_INTERVAL: Duration = Duration::from_secs(3);

/// The timeout for asking one node, without the lookup of its name.
const INQUIRY_TIMEOUT: Duration = Duration::from_secs(3);

/// How often a starting node checks whether it may serve.
const START_CHECK: Duration = Duration::from_millis(2);

/// A starting node waits this long for its links to come up, and as long again for newer metadata.
const CATCH_UP_MAX: Duration = Duration::from_secs(1);

/// The dependencies and settings of [`Belonging`].
pub struct BelongingParts {
    /// The initial view of the cluster.
    pub view: Arc<View>,
    /// The initial metadata.
    pub metadata: Arc<Metadata>,
    pub inquirer: Inquirer,
    pub register: Arc<PeerRegister>,
    /// Draws nonces.
    pub rng: StdRng,
    /// Notified when this node must stop serving.
    pub expelled: Recipient<Expelled>,
    /// Takes the proposal of a new address.
    pub log: Recipient<ChangeRing>,
    pub catch_up: Recipient<CatchUp>,
}

/// Watches whether this node still belongs to its cluster.
pub struct Belonging {
    parts: BelongingParts,
    is_proposing: bool,
    is_expelled: bool,
}

impl Belonging {
    /// The checks begin when the actor starts.
    pub fn new(parts: BelongingParts) -> Self {
        Self { parts, is_proposing: false, is_expelled: false }
    }

    /// Releases the clients once the node has heard what its members know. A node that was declared
    /// lost is still a member, but its old ring would acknowledge writes that no move copies.
    fn release_clients_when_sure(&mut self, links_due: Instant, ctx: &mut Context<Self>) {
        let BelongingParts { view, register, catch_up, .. } = &self.parts;
        let is_coming_up = |other: &MemberAddress| {
            register.knows_lives(&other.member.id) && !view.reachable.contains(&other.member.id)
        };
        let awaits_links = Instant::now() < links_due && view.members.iter().any(is_coming_up);
        if awaits_links || !register.doubts.are_settled() {
            ctx.run_later(START_CHECK, move |belonging, ctx| belonging.release_clients_when_sure(links_due, ctx));
            return;
        }
        let caught_up = timeout(CATCH_UP_MAX, catch_up.send(CatchUp));
        ctx.spawn(caught_up.into_actor(self).map(|_, belonging, _| {
            if !belonging.is_expelled {
                belonging.parts.register.doubts.release_clients();
            }
        }));
    }

    /// Proposes this node's address until the metadata has it. If most nodes have moved, that takes
    /// until they have found each other.
    fn tell_address(&mut self, ctx: &mut Context<Self>) {
        let node = self.parts.view.local.clone();
        let address = self.parts.inquirer.local.member.address.clone();
        let agreed = self.parts.metadata.members().get(&node);
        if self.is_proposing || agreed.is_none_or(|agreed| agreed.known.address == address) {
            return;
        }
        self.is_proposing = true;
        info!(%node, address, "telling the cluster this node's new address");
        let proposed = self.parts.log.send(ChangeRing { change: RingChange::Readdress { node, address } });
        ctx.spawn(proposed.into_actor(self).map(|answer, belonging, _| {
            belonging.is_proposing = false;
            if let Ok(Err(error)) = answer {
                warn!(%error, "the cluster has not agreed on this node's address yet");
            }
        }));
    }

    fn call_former_members(&mut self, ctx: &mut Context<Self>) {
        for former in due_a_call(&self.parts.view, &self.parts.metadata) {
            let asking = self.ask(former.address.clone());
            ctx.spawn(asking.into_actor(self).map(move |answer, belonging, _| {
                let Some(answer) = answer else { return };
                belonging.heed(&answer);
                let BelongingParts { view, inquirer, .. } = &belonging.parts;
                if !belonging.is_expelled && answer.needs_a_knock(&former, &inquirer.local.member, view) {
                    belonging.knock(former.address);
                }
            }));
        }
    }

    fn ask(&mut self, address: String) -> impl Future<Output = Option<Answer>> + use<> {
        let (inquirer, nonce) = (self.parts.inquirer.clone(), self.parts.rng.random());
        async move {
            let limit = INQUIRY_TIMEOUT + inquirer.connector.lookup_timeout(&address);
            timeout(limit, inquirer.ask(&address, nonce)).await.ok().flatten()
        }
    }

    fn knock(&mut self, address: String) {
        let (inquirer, nonce) = (self.parts.inquirer.clone(), self.parts.rng.random());
        spawn_boxed(async move {
            // The next call tries again.
            let _ = timeout(INQUIRY_TIMEOUT, inquirer.knock(&address, nonce)).await;
        });
    }

    fn heed(&mut self, answer: &Answer) {
        let BelongingParts { inquirer, view, metadata, expelled, .. } = &self.parts;
        if let Some(verdict) = answer.verdict(&inquirer.local, view, metadata) {
            self.is_expelled = true;
            expelled.do_send(verdict);
        }
    }
}

/// Returns the former members whose address no member has taken.
fn due_a_call(view: &View, metadata: &Metadata) -> Vec<MemberAddress> {
    let former = metadata.former_members().iter().map(|former| &former.member.known);
    let is_free = |former: &&MemberAddress| view.members.iter().all(|member| member.address != former.address);
    former.filter(is_free).cloned().collect()
}

impl Actor for Belonging {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Self::Context) {
        ctx.set_mailbox_capacity(0);
        ctx.run_interval(PROPOSAL_INTERVAL, Self::tell_address);
        ctx.run_interval(CALL_INTERVAL, Self::call_former_members);
        let register = Arc::clone(&self.parts.register);
        let cleared = async move { register.cleared().await };
        ctx.spawn(cleared.into_actor(self).map(|cleared, belonging, ctx| {
            if cleared.is_ok() {
                belonging.release_clients_when_sure(Instant::now() + CATCH_UP_MAX, ctx);
            }
        }));
    }
}

impl Handler<SettleDoubt> for Belonging {
    type Result = ();

    fn handle(&mut self, SettleDoubt { address }: SettleDoubt, ctx: &mut Self::Context) {
        let asking = self.ask(address.clone());
        ctx.spawn(asking.into_actor(self).map(move |answer, belonging, _| {
            if let Some(answer) = answer {
                belonging.heed(&answer);
            }
            belonging.parts.register.doubts.settle(&address);
        }));
    }
}

impl Handler<ViewChanged> for Belonging {
    type Result = ();

    fn handle(&mut self, ViewChanged(view): ViewChanged, _: &mut Self::Context) {
        self.parts.view = view;
    }
}

impl Handler<MetadataChanged> for Belonging {
    type Result = ();

    fn handle(&mut self, MetadataChanged(metadata): MetadataChanged, _: &mut Self::Context) {
        self.parts.metadata = metadata;
    }
}
