//! Detects that this node has been removed from the cluster, and registers its new address if that
//! has changed.
//!
//! ```text
//!   its address differs from the metadata ──▶ RingChange::Readdress
//!   it reaches no majority ──▶ asks the next absent member, as an admin would
//!                          ──▶ newer metadata without this node? ──▶ LeftCluster
//! ```
//!
//! A member that was replaced while it was down is never notified: the others refuse its links, and
//! its own log ends before the change. Without this actor it would forever accept requests that it
//! cannot serve. If the actor dies, so does the process.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::{
    Actor, ActorContext as _, ActorFutureExt as _, AsyncContext as _, Context, Handler, Recipient, WrapFuture as _,
};
use rand::RngExt as _;
use rand::rngs::StdRng;
use slipring_dynamo::node_id::NodeId;
use slipring_messages::cluster::{ClusterIdentity, LeftCluster, MemberAddress, View, ViewChanged};
use slipring_messages::metadata::{DescribeMetadata, MetadataChanged};
use slipring_messages::ring::ChangeRing;
use slipring_metadata::RingChange;
use slipring_wire::handshake::{Hello, Role, Secret, Welcome, greet};
use slipring_wire::question;
use slipring_wire::transport::{ByteStream, Connector};
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

/// How often a node that reaches no majority asks the next member.
const ASK_INTERVAL: Duration = Duration::from_secs(1);

/// The timeout for querying one member.
const QUERY_TIMEOUT: Duration = Duration::from_secs(3);

/// How long a member's listener may take to learn of a change from its log.
const PROPAGATION_WAIT: Duration = Duration::from_millis(200);

/// The dependencies and settings of [`Belonging`].
pub struct BelongingParts {
    /// The initial view of the cluster.
    pub view: Arc<View>,
    pub cluster: ClusterIdentity,
    pub secret: Option<Secret>,
    pub connector: Rc<dyn Connector>,
    /// Draws nonces.
    pub rng: StdRng,
    /// Notified when this node is no longer a member.
    pub left: Recipient<LeftCluster>,
    /// Where others reach this node.
    pub address: String,
    /// Takes the proposal of a new address.
    pub log: Recipient<ChangeRing>,
}

/// Watches whether this node still belongs to its cluster.
pub struct Belonging {
    parts: BelongingParts,
    /// The revision of this node's metadata, or `None` before it arrives.
    revision: Option<u64>,
    /// This node's address according to the metadata.
    agreed: Option<String>,
    is_proposing: bool,
    /// The member that was asked last.
    asked: Option<NodeId>,
    is_asking: bool,
}

/// A member's report of who belongs to the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
struct MemberReport {
    /// The list of members is from this revision or a later one.
    revision: u64,
    members: Vec<NodeId>,
}

impl MemberReport {
    /// Whether the report proves that `node` was removed. It does if it is newer than the node's
    /// own metadata and lacks the node.
    fn excludes(&self, node: &NodeId, own_revision: Option<u64>) -> bool {
        own_revision.is_some_and(|own| self.revision > own) && !self.members.contains(node)
    }
}

impl Belonging {
    /// The checks begin when the actor starts.
    pub fn new(parts: BelongingParts) -> Self {
        Self { parts, revision: None, agreed: None, is_proposing: false, asked: None, is_asking: false }
    }

    fn look(&mut self, ctx: &mut Context<Self>) {
        self.tell_address(ctx);
        // Nodes that were removed together still reach each other.
        let View { members, reachable, .. } = &*self.parts.view;
        if self.is_asking || 2 * reachable.len() > members.len() {
            return;
        }
        let Some(member) = self.next_member().cloned() else { return };
        self.is_asking = true;
        self.asked = Some(member.member.id.clone());
        let question = MemberQuery {
            connector: Rc::clone(&self.parts.connector),
            address: member.address.clone(),
            cluster: self.parts.cluster.clone(),
            secret: self.parts.secret.clone(),
            nonces: [self.parts.rng.random(), self.parts.rng.random()],
        };
        let asking = async move { timeout(QUERY_TIMEOUT, question.ask()).await.ok().flatten() };
        ctx.spawn(asking.into_actor(self).map(move |told, watch, ctx| watch.hear(&member, told, ctx)));
    }

    /// Proposes this node's address until the metadata has it. If most nodes have moved, that takes
    /// until they have found each other.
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

    /// Picks the unreachable members round-robin.
    fn next_member(&self) -> Option<&MemberAddress> {
        let View { members, reachable, .. } = &*self.parts.view;
        let others = || members.iter().filter(|known| !reachable.contains(&known.member.id));
        let after = |known: &&MemberAddress| self.asked.as_ref().is_none_or(|asked| known.member.id > *asked);
        others().find(after).or_else(|| others().next())
    }

    fn hear(&mut self, member: &MemberAddress, told: Option<MemberReport>, ctx: &mut Context<Self>) {
        self.is_asking = false;
        let local = &self.parts.view.local;
        if told.is_some_and(|told| told.excludes(local, self.revision)) {
            warn!(node = %local, said_by = %member.member.id, "this node is no longer a member: it was replaced or removed while it was offline");
            self.parts.left.do_send(LeftCluster);
            ctx.stop();
        }
    }
}

struct MemberQuery {
    connector: Rc<dyn Connector>,
    address: String,
    cluster: ClusterIdentity,
    secret: Option<Secret>,
    nonces: [[u8; 16]; 2],
}

impl MemberQuery {
    /// Returns `None` if no member answers at the address.
    async fn ask(&self) -> Option<MemberReport> {
        let (mut stream, _) = self.introduce(self.nonces[0]).await?;
        let status = question::ask(stream.as_mut(), &DescribeMetadata).await?;
        sleep(PROPAGATION_WAIT).await;
        // The members are fetched after the revision, so they are at least as new.
        let (_, welcome) = self.introduce(self.nonces[1]).await?;
        let members = welcome.founded?.members.into_iter().map(|known| known.member.id).collect();
        Some(MemberReport { revision: status.epoch, members })
    }

    async fn introduce(&self, nonce: [u8; 16]) -> Option<(Box<dyn ByteStream>, Welcome)> {
        let ClusterIdentity { name, uuid } = self.cluster.clone();
        let hello = Hello { cluster_name: Some(name), cluster_uuid: Some(uuid), role: Role::Admin, nonce };
        let mut stream = self.connector.connect(&self.address).await.ok()?;
        let (welcome, _) = greet(stream.as_mut(), &hello, None, self.secret.as_ref()).await.ok()?;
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
    use super::{MemberReport, NodeId};

    #[test]
    fn only_newer_metadata_can_exclude_a_node() {
        let node = |name: &str| NodeId::new(name).unwrap();
        let told = MemberReport { revision: 7, members: vec![node("a"), node("b")] };
        assert!(told.excludes(&node("c"), Some(6)));
        assert!(!told.excludes(&node("c"), Some(7)), "c may have joined since");
        assert!(!told.excludes(&node("c"), None), "c has only just begun");
        assert!(!told.excludes(&node("b"), Some(6)));
    }
}
