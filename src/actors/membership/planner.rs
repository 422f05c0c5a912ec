//! Runs an operator's membership commands. It identifies a node that waits to be joined, describes
//! what a plan would move, and commits the plan.
//!
//! Admin sessions send to it, and the metadata log makes the changes durable. It decides nothing:
//! `metadata` determines what may be staged and who will own what. If it dies, so does the process.
//! Staged changes are in the log.

use std::cell::OnceCell;
use std::rc::Rc;
use std::sync::Arc;

use actix::{
    Actor, ActorFutureExt as _, Context, Handler, Recipient, ResponseActFuture, ResponseFuture, WrapFuture as _,
};
use futures_util::future::join_all;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use slipring_dynamo::census::Count;
use slipring_dynamo::feature_level::FeatureLevel;
use slipring_dynamo::node_id::NodeId;
use slipring_messages::cluster::ClusterIdentity;
use slipring_messages::counts::CountStoredItems;
use slipring_messages::health::{DescribePlannedSurvival, PlannedSurvival};
use slipring_messages::metadata::{ChangeError, MetadataChanged};
use slipring_messages::ring::{
    ChangeRing, CommitPlan, DescribePlan, NEWCOMER_PATIENCE, PlanDescription, PlannedNode, StageError, StageNode,
};
use slipring_metadata::{CommandError, Enrolled, Metadata, Plan, RingChange, StagedChange};
use slipring_storage::Storage;
use slipring_wire::handshake::Secret;
use slipring_wire::transport::Connector;
use tokio::time::timeout;
use tracing::info;

use super::founding::{LocalIdentity, ask_node};
use crate::backup::blocking::Blocking;
use crate::disk_usage::DiskUsage;
use crate::survival::after_plan;

/// The dependencies and settings of a [`Planner`].
pub struct PlannerParts {
    /// This node's identity.
    pub local: LocalIdentity,
    pub cluster: ClusterIdentity,
    pub secret: Option<Secret>,
    pub connector: Rc<dyn Connector>,
    /// Takes the proposals.
    pub log: Recipient<ChangeRing>,
    /// Used to estimate the size of a copy of a partition.
    pub storage: Arc<dyn Storage>,
    /// Where the calls run that may wait for the storage.
    pub aside: Blocking,
    /// `anti_entropy.bytes_per_s`: how fast partitions are fetched.
    pub bytes_per_s: u64,
    /// Seeds the nonces.
    pub seed: u64,
}

/// The actor that runs an operator's membership commands.
pub struct Planner {
    parts: Rc<PlannerParts>,
    metadata: Option<Arc<Metadata>>,
    /// The plan for this metadata. It is kept because claiming a large ring takes seconds.
    plan: OnceCell<Result<(Plan, RingChange), CommandError>>,
    usage: DiskUsage,
    shards: Vec<Recipient<CountStoredItems>>,
    records_per_s: u64,
    rng: StdRng,
}

impl Planner {
    /// The planner knows no members until it receives the metadata.
    pub fn new(parts: PlannerParts) -> Self {
        let rng = StdRng::seed_from_u64(parts.seed);
        let usage = DiskUsage::of(&parts.storage, parts.aside);
        Self {
            parts: Rc::new(parts),
            metadata: None,
            plan: OnceCell::new(),
            usage,
            shards: Vec::new(),
            records_per_s: 1,
            rng,
        }
    }

    /// Lets the estimates also count the items, whose rate limits a move of small ones.
    pub(crate) fn counting_items(self, shards: Vec<Recipient<CountStoredItems>>, records_per_s: u64) -> Self {
        Self { shards, records_per_s, ..self }
    }

    /// Returns the bytes and the items that this node stores.
    fn stored(&self) -> impl Future<Output = Count> + use<> {
        let usage = self.usage.clone().read();
        let counts = join_all(self.shards.iter().map(|shard| shard.send(CountStoredItems)));
        async move { Count { bytes: usage.await.used_bytes, items: counts.await.into_iter().flatten().sum() } }
    }

    fn plan(&self) -> Result<(Plan, RingChange), ChangeError> {
        let metadata = self.metadata.as_ref().ok_or(ChangeError::NoLeader)?;
        Ok(self.plan.get_or_init(|| metadata.plan()).clone()?)
    }

    fn describe(&self, stored: Count) -> Result<PlanDescription, ChangeError> {
        let (plan, commit) = self.plan()?;
        let RingChange::Commit { planned_at, .. } = commit else { return Err(ChangeError::NoLeader) };
        let copies_here = plan.nodes.get(&self.parts.local.member.member.id).map_or(0, |[before, _]| before.copies);
        let bytes_per_copy = stored.bytes / u64::from(copies_here.max(1));
        let bytes = bytes_per_copy * plan.fetches.len() as u64;
        let fetches_of = |node: &NodeId| plan.fetches.iter().filter(|(_, fetcher)| fetcher == node).count();
        // Nodes fetch in parallel, so the busiest one determines the duration.
        let most = plan.nodes.keys().map(fetches_of).max().unwrap_or(0) as u64;
        let seconds_for_bytes = (bytes_per_copy * most).div_ceil(self.parts.bytes_per_s.max(1));
        let seconds_for_items = (stored.items / u64::from(copies_here.max(1)) * most).div_ceil(self.records_per_s);
        let count = |number: usize| u32::try_from(number).unwrap_or(u32::MAX);
        let planned = |(node, [before, after]): (&NodeId, &[slipring_metadata::Share; 2])| PlannedNode {
            node: node.clone(),
            before: *before,
            after: *after,
            fetches: count(fetches_of(node)),
        };
        Ok(PlanDescription {
            planned_at,
            staged: self.metadata.as_ref().map(|metadata| metadata.staged().to_vec()).unwrap_or_default(),
            owners: [count(plan.movement.owners), count(plan.movement.owners_least)],
            copies: [count(plan.movement.copies), count(plan.movement.copies_least)],
            bytes,
            seconds: seconds_for_bytes.max(seconds_for_items),
            nodes: plan.nodes.iter().map(planned).collect(),
            fewest_replicas: count(plan.fewest_replicas),
            balance: plan.ring.balance(),
        })
    }
}

/// Identifies the node that waits to be joined at this address.
async fn identify_newcomer(
    parts: &PlannerParts,
    address: &str,
    required: FeatureLevel,
    nonce: [u8; 16],
) -> Result<Enrolled, StageError> {
    let refused = |reason: String| StageError::NotWaiting { address: address.to_owned(), reason };
    if !parts.storage.is_durable() {
        return Err(refused("this cluster is an in-memory node, which takes no other members".to_owned()));
    }
    let asked = ask_node(&parts.local, address, parts.connector.as_ref(), parts.secret.as_ref(), nonce);
    let answer = timeout(NEWCOMER_PATIENCE, asked).await.map_err(|_| refused("no answer".to_owned()))?;
    let (welcome, level) = answer.map_err(|error| refused(error.to_string()))?;
    if let Some(founded) = welcome.founded {
        let reason = match founded.identity.uuid == parts.cluster.uuid {
            true => format!("it is {} and a member already", welcome.member.member.id),
            false => format!("it belongs to another cluster of that name already ({})", founded.identity.uuid),
        };
        return Err(refused(reason));
    }
    if level < required {
        return Err(refused(format!("its version is too old for the cluster's feature level {required}: upgrade it")));
    }
    if welcome.member.address != address {
        // The other members will dial the advertised address.
        info!(
            address,
            advertises = welcome.member.address,
            "the joining node advertises a different address from the one given"
        );
    }
    Ok(Enrolled { known: welcome.member, log_id: welcome.directory })
}

impl Actor for Planner {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Self::Context) {
        ctx.set_mailbox_capacity(0);
    }
}

impl Handler<MetadataChanged> for Planner {
    type Result = ();

    fn handle(&mut self, MetadataChanged(metadata): MetadataChanged, _: &mut Self::Context) {
        self.metadata = Some(metadata);
        self.plan = OnceCell::new();
    }
}

impl Handler<StageNode> for Planner {
    type Result = ResponseFuture<Result<NodeId, StageError>>;

    fn handle(&mut self, StageNode { address, replaces }: StageNode, _: &mut Self::Context) -> Self::Result {
        let (parts, nonce) = (Rc::clone(&self.parts), self.rng.random());
        let required = self.metadata.as_ref().map_or(FeatureLevel::CURRENT, |metadata| metadata.feature_level());
        Box::pin(async move {
            let newcomer = identify_newcomer(&parts, &address, required, nonce).await?;
            let node = newcomer.known.member.id.clone();
            let change = match replaces {
                Some(dead) => StagedChange::Replace { dead, with: newcomer },
                None => StagedChange::Join(newcomer),
            };
            let agreed = parts.log.send(ChangeRing { change: RingChange::Stage(change) }).await;
            agreed.unwrap_or(Err(ChangeError::Unknown))?;
            Ok(node)
        })
    }
}

impl Handler<DescribePlan> for Planner {
    type Result = ResponseActFuture<Self, Result<PlanDescription, ChangeError>>;

    fn handle(&mut self, _: DescribePlan, _: &mut Self::Context) -> Self::Result {
        Box::pin(self.stored().into_actor(self).map(|stored, planner, _| planner.describe(stored)))
    }
}

impl Handler<DescribePlannedSurvival> for Planner {
    type Result = Result<PlannedSurvival, ChangeError>;

    fn handle(&mut self, _: DescribePlannedSurvival, _: &mut Self::Context) -> Self::Result {
        let metadata = self.metadata.as_ref().ok_or(ChangeError::NoLeader)?;
        let (plan, _) = self.plan()?;
        Ok(after_plan(metadata, plan.ring))
    }
}

impl Handler<CommitPlan> for Planner {
    type Result = ResponseFuture<Result<u64, ChangeError>>;

    fn handle(&mut self, CommitPlan { planned_at }: CommitPlan, _: &mut Self::Context) -> Self::Result {
        let (plan, log) = (self.plan(), self.parts.log.clone());
        Box::pin(async move {
            let (_, mut change) = plan?;
            if let RingChange::Commit { planned_at: planned, .. } = &mut change {
                // The log refuses it if something else has been staged since the operator looked.
                *planned = planned_at;
            }
            log.send(ChangeRing { change }).await.unwrap_or(Err(ChangeError::Unknown))
        })
    }
}
