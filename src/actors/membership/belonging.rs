//! Finds out that the cluster has gone on without this node, and has it agree on where this node is
//! reached.
//!
//! ```text
//!   has another address than in the metadata ──▶ RingChange::Readdress
//!   reaches no member ──▶ asks the next member, as an admin would
//!                     ──▶ newer metadata without this node? ──▶ LeftCluster
//! ```
//!
//! A member that was replaced while it was down does not hear of it: the others refuse its links,
//! and its own log ends before. It would take requests for ever that it cannot serve. If the watch
//! dies, so does the process.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::{
    Actor, ActorContext as _, ActorFutureExt as _, AsyncContext as _, Context, Handler, Recipient, WrapFuture as _,
};
use rand::RngExt as _;
use rand::rngs::StdRng;
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use crate::dynamo::node_id::NodeId;
use crate::messages::cluster::{ClusterIdentity, LeftCluster, MemberAddress, View, ViewChanged};
use crate::messages::metadata::{DescribeMetadata, MetadataChanged};
use crate::messages::ring::ChangeRing;
use crate::metadata::RingChange;
use crate::wire::handshake::{Hello, Role, Secret, Welcome, dial};
use crate::wire::question;
use crate::wire::transport::{ByteStream, Connector};

/// How often a node that reaches no other asks the next member.
const ASK_INTERVAL: Duration = Duration::from_secs(1);

/// Bound of one question.
const PATIENCE: Duration = Duration::from_secs(3);

/// Within this time a member tells its listener what its log has just learned.
const SPREAD: Duration = Duration::from_millis(200);

/// What [`Belonging`] is told.
pub struct BelongingParts {
    /// The cluster at the start.
    pub view: Arc<View>,
    /// Which cluster.
    pub cluster: ClusterIdentity,
    /// The cluster's secret.
    pub secret: Option<Secret>,
    /// Dials.
    pub connector: Rc<dyn Connector>,
    /// Draws nonces.
    pub rng: StdRng,
    /// Told that this node is no member any more.
    pub left: Recipient<LeftCluster>,
    /// Where others reach this node.
    pub address: String,
    /// Has a change agreed on.
    pub log: Recipient<ChangeRing>,
}

/// Watches whether this node still belongs to its cluster.
pub struct Belonging {
    parts: BelongingParts,
    /// The newest metadata that this node knows; `None`: not known yet.
    revision: Option<u64>,
    /// Where the cluster reaches this node, as is agreed on.
    agreed: Option<String>,
    is_proposing: bool,
    /// Who was asked last.
    asked: Option<NodeId>,
    is_asking: bool,
}

/// What a member knows.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Told {
    /// Its metadata are this old, or newer.
    revision: u64,
    members: Vec<NodeId>,
}

impl Told {
    /// Metadata only ever go on: where newer ones lack a node that knows older ones, it has been
    /// taken out of them.
    fn excludes(&self, node: &NodeId, own_revision: Option<u64>) -> bool {
        own_revision.is_some_and(|own| self.revision > own) && !self.members.contains(node)
    }
}

impl Belonging {
    /// Begins to watch when it is started.
    pub fn new(parts: BelongingParts) -> Self {
        Self { parts, revision: None, agreed: None, is_proposing: false, asked: None, is_asking: false }
    }

    fn look(&mut self, ctx: &mut Context<Self>) {
        self.tell_address(ctx);
        let View { local, reachable, .. } = &*self.parts.view;
        if self.is_asking || reachable.iter().any(|node| node != local) {
            return;
        }
        let Some(member) = self.next_member().cloned() else { return };
        self.is_asking = true;
        self.asked = Some(member.member.id.clone());
        let question = Question {
            connector: Rc::clone(&self.parts.connector),
            address: member.address.clone(),
            cluster: self.parts.cluster.clone(),
            secret: self.parts.secret.clone(),
            nonces: [self.parts.rng.random(), self.parts.rng.random()],
        };
        let asking = async move { timeout(PATIENCE, question.ask()).await.ok().flatten() };
        ctx.spawn(asking.into_actor(self).map(move |told, watch, ctx| watch.hear(&member, told, ctx)));
    }

    /// Until it is agreed on: where most have moved it takes until they have found each other.
    fn tell_address(&mut self, ctx: &mut Context<Self>) {
        let address = self.parts.address.clone();
        if self.is_proposing || self.agreed.as_ref().is_none_or(|agreed| *agreed == address) {
            return;
        }
        self.is_proposing = true;
        let node = self.parts.view.local.clone();
        info!(%node, address, "telling the cluster this node's new address");
        let proposed = self.parts.log.send(ChangeRing { change: RingChange::Readdress { node, address } });
        ctx.spawn(proposed.into_actor(self).map(|answer, watch, _| {
            watch.is_proposing = false;
            if let Ok(Err(error)) = answer {
                warn!(%error, "the cluster has not agreed on this node's address yet");
            }
        }));
    }

    /// In turn.
    fn next_member(&self) -> Option<&MemberAddress> {
        let View { local, members, .. } = &*self.parts.view;
        let others = || members.iter().filter(|known| known.member.id != *local);
        let after = |known: &&MemberAddress| self.asked.as_ref().is_none_or(|asked| known.member.id > *asked);
        others().find(after).or_else(|| others().next())
    }

    fn hear(&mut self, member: &MemberAddress, told: Option<Told>, ctx: &mut Context<Self>) {
        self.is_asking = false;
        let local = &self.parts.view.local;
        if told.is_some_and(|told| told.excludes(local, self.revision)) {
            warn!(node = %local, said_by = %member.member.id, "the cluster has gone on without this node: it was replaced, or taken out, while it was away");
            self.parts.left.do_send(LeftCluster);
            ctx.stop();
        }
    }
}

struct Question {
    connector: Rc<dyn Connector>,
    address: String,
    cluster: ClusterIdentity,
    secret: Option<Secret>,
    nonces: [[u8; 16]; 2],
}

impl Question {
    /// `None`: no member answers there.
    async fn ask(&self) -> Option<Told> {
        let (mut stream, _) = self.introduce(self.nonces[0]).await?;
        let status = question::ask(stream.as_mut(), &DescribeMetadata).await?;
        sleep(SPREAD).await;
        // Asked for later than the revision, the members are no older.
        let (_, welcome) = self.introduce(self.nonces[1]).await?;
        let members = welcome.founded?.members.into_iter().map(|known| known.member.id).collect();
        Some(Told { revision: status.epoch, members })
    }

    async fn introduce(&self, nonce: [u8; 16]) -> Option<(Box<dyn ByteStream>, Welcome)> {
        let ClusterIdentity { name, uuid } = self.cluster.clone();
        let hello = Hello { cluster_name: Some(name), cluster_uuid: Some(uuid), role: Role::Admin, nonce };
        let mut stream = self.connector.connect(&self.address).await.ok()?;
        let welcome = dial(stream.as_mut(), &hello, self.secret.as_ref()).await.ok()?;
        Some((stream, welcome))
    }
}

impl Actor for Belonging {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Self::Context) {
        ctx.set_mailbox_capacity(0);
        ctx.run_interval(ASK_INTERVAL, Self::look);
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
        self.revision = Some(metadata.revision());
        self.agreed = metadata.members().get(&self.parts.view.local).map(|own| own.known.address.clone());
    }
}

#[cfg(test)]
mod tests {
    use super::{NodeId, Told};

    #[test]
    fn only_newer_metadata_can_exclude_a_node() {
        let node = |name: &str| NodeId::new(name).unwrap();
        let told = Told { revision: 7, members: vec![node("a"), node("b")] };
        assert!(told.excludes(&node("c"), Some(6)));
        assert!(!told.excludes(&node("c"), Some(7)), "c may have joined since");
        assert!(!told.excludes(&node("c"), None), "c has only just begun");
        assert!(!told.excludes(&node("b"), Some(6)));
    }
}
