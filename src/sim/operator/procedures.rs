//! The commands of an operator, and the waits for their effects. Each has a time limit.

use std::collections::BTreeMap;
use std::error::Error;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use slipring_client::CallError;
use slipring_dynamo::node_id::NodeId;
use slipring_item::{TableName, TableSchema};
use slipring_messages::metadata::{ChangeTables, RecoverError, RecoverMetadata};
use slipring_messages::repair::DescribeRepair;
use slipring_messages::ring::{ChangeRing, CommitPlan, DescribePlan, StageNode};
use slipring_messages::streams::StreamRecord;
use slipring_metadata::{RingChange, TableChange};
use slipring_wire::operation::BridgeRequest;
use tokio::time::{Instant, sleep};

use super::application::{Application, TABLES};
use crate::workloads::stage::Stage;
use crate::world::cluster::Cluster;
use crate::world::roster::described;
use crate::world::swarm::Plan;

/// A command succeeds within this time, and so does a write to a connected majority.
pub(super) const REACTION_MAX: Duration = Duration::from_secs(30);

/// A move or a refill ends within this time.
pub(super) const COPYING_MAX: Duration = Duration::from_secs(240);

/// After this time, nodes have noticed a failure, and a node that is back has its hints.
const REST: Duration = Duration::from_secs(12);

const LOOK_INTERVAL: Duration = Duration::from_millis(250);

/// The error says what has not happened in time.
pub(super) type Progress<T = ()> = Result<T, String>;

/// Repeats an attempt until it succeeds.
pub(super) async fn within<T>(limit: Duration, mut attempt: impl AsyncFnMut() -> Progress<T>) -> Progress<T> {
    let deadline = Instant::now() + limit;
    loop {
        match attempt().await {
            Err(_) if Instant::now() < deadline => sleep(LOOK_INTERVAL).await,
            outcome => return outcome.map_err(|last| format!("after {limit:?}, {last}")),
        }
    }
}

pub(super) fn ensure(holds: bool, otherwise: &str) -> Progress {
    if holds { Ok(()) } else { Err(otherwise.to_owned()) }
}

pub(super) fn table_name(name: &str) -> TableName {
    TableName::new(name).expect("the operator's tables have valid names")
}

pub(super) struct Operator<'a> {
    pub(super) plan: &'a Plan,
    pub(super) cluster: &'a mut Cluster,
    pub(super) stage: &'a Stage,
    pub(super) application: &'a Rc<Application>,
    /// The first machine that has never been started.
    pub(super) next_spare: usize,
    /// Every record that the stream has ever shown, by its number.
    pub(super) seen: BTreeMap<u64, StreamRecord>,
    pub(super) rng: StdRng,
}

impl<'a> Operator<'a> {
    pub(super) fn new(
        plan: &'a Plan,
        cluster: &'a mut Cluster,
        stage: &'a Stage,
        application: &'a Rc<Application>,
        rng: StdRng,
    ) -> Self {
        Self { plan, cluster, stage, application, next_spare: plan.nodes, seen: BTreeMap::new(), rng }
    }

    pub(super) fn tell(&self, what: &str) {
        self.stage.trace.tell(None, format!("operator: {what}"));
    }

    pub(super) async fn rest(&self) {
        sleep(REST).await;
    }

    /// Returns up to `count` of the members that are not lost, in random order.
    pub(super) fn pick(&mut self, count: usize) -> Vec<usize> {
        let mut members = self.stage.roster.serving();
        members.shuffle(&mut self.rng);
        members.truncate(count);
        members
    }

    pub(super) fn names<C: FromIterator<NodeId>>(&self, nodes: &[usize]) -> C {
        nodes.iter().map(|node| self.stage.roster.name(*node)).collect()
    }

    pub(super) async fn ask<M>(&mut self, node: usize, request: &M) -> Progress<Result<M::Reply, CallError<M::Error>>>
    where
        M: BridgeRequest<Error: Error + 'static>,
    {
        let reply = self.stage.ask("operator", node, self.rng.random(), request).await;
        reply.ok_or_else(|| format!("n{node} takes no connection"))
    }

    /// Sends a command to any member, once.
    pub(super) async fn attempt<M: BridgeRequest<Error: Error + 'static>>(
        &mut self,
        request: &M,
    ) -> Progress<M::Reply> {
        let node = self.pick(1)[0];
        self.ask(node, request).await?.map_err(|error| format!("{:?} fails: {error}", M::OPERATION))
    }

    async fn command<M: BridgeRequest<Error: Error + 'static>>(&mut self, request: &M) -> Progress<M::Reply> {
        within(REACTION_MAX, async || self.attempt(request).await).await
    }

    pub(super) async fn change_tables(&mut self, change: TableChange) -> Progress {
        self.command(&ChangeTables { change }).await.map(drop)
    }

    pub(super) async fn change_ring(&mut self, change: RingChange) -> Progress {
        self.tell(&format!("{change:?}"));
        self.command(&ChangeRing { change }).await.map(drop)
    }

    /// Like [`change_ring`](Self::change_ring), for a move that may end by itself meanwhile.
    pub(super) async fn change_move(&mut self, change: RingChange) -> Progress {
        self.tell(&format!("{change:?}"));
        let request = ChangeRing { change };
        let roster = &self.stage.roster;
        let is_cancel = matches!(request.change, RingChange::Cancel { .. });
        let is_due = || roster.newest().topology().transition().is_some_and(|moving| !(is_cancel && moving.returns()));
        let attempt = async || match self.attempt(&request).await {
            Err(error) if is_due() => Err(error),
            _ => Ok(()),
        };
        within(REACTION_MAX, attempt).await
    }

    pub(super) async fn create_table(&mut self, name: &str, n: u8) -> Progress {
        self.tell(&format!("creates {name} with N = {n}"));
        let schema = TableSchema { name: table_name(name), n: Some(n), ..TableSchema::kv().with_leader() };
        self.change_tables(TableChange::Create(schema)).await
    }

    /// Starts a new machine, and stages it to join or to replace a dead member.
    pub(super) async fn stage_spare(&mut self, replaces: Option<NodeId>) -> Progress<usize> {
        let spare = self.next_spare;
        self.next_spare += 1;
        self.cluster.start(spare);
        self.tell(&format!("stages n{spare} in place of {replaces:?}"));
        self.command(&StageNode { address: self.stage.addresses[spare].clone(), replaces }).await?;
        Ok(spare)
    }

    pub(super) async fn commit(&mut self) -> Progress {
        let attempt = async || {
            let plan = self.attempt(&DescribePlan).await?;
            self.attempt(&CommitPlan { planned_at: plan.planned_at }).await
        };
        within(REACTION_MAX, attempt).await.map(drop)
    }

    /// Waits until nothing moves, and shuts down the nodes that have left.
    pub(super) async fn finish_move(&mut self) -> Progress {
        let roster = &self.stage.roster;
        let has_ended = async || {
            let known = roster.newest();
            let has_leavers = known.members().keys().any(|node| known.is_leaving(node));
            let state = format!("the move has not ended: {}", described(known.topology()));
            ensure(known.topology().transition().is_none() && !has_leavers, &state)
        };
        within(COPYING_MAX, has_ended).await?;
        for former in (0..self.next_spare).filter(|node| !roster.is_member(*node)) {
            roster.retire(former, false);
        }
        self.cluster.obey().await;
        Ok(())
    }

    /// Destroys these machines, and recovers the metadata log if they were most of its voters.
    pub(super) async fn lose(&mut self, nodes: &[usize]) -> Progress {
        for node in nodes {
            self.stage.roster.retire(*node, true);
        }
        self.cluster.obey().await;
        self.rest().await;
        let recover = async || {
            let survivor = self.pick(1)[0];
            let request = RecoverMetadata { lost: self.names(nodes), confirm: Some(self.stage.roster.name(survivor)) };
            match self.ask(survivor, &request).await? {
                Ok(_) => self.tell(&format!("has recovered the metadata log on n{survivor}")),
                Err(CallError::Refused(RecoverError::HasLeader { .. })) => {}
                Err(error) => return Err(format!("the metadata log is not recovered: {error}")),
            }
            Ok(())
        };
        within(REACTION_MAX, recover).await
    }

    /// Restarts a member with an empty disk, and waits until it has been refilled.
    pub(super) async fn replace_disk(&mut self, node: usize) -> Progress {
        self.stage.roster.renew(node);
        self.cluster.obey().await;
        self.wait_until_refilled(node).await
    }

    pub(super) async fn wait_until_refilled(&mut self, node: usize) -> Progress {
        let is_refilled = async || {
            let status = self.ask(node, &DescribeRepair).await?;
            ensure(status.is_ok_and(|status| status.refill.is_none()), &format!("n{node} is not refilled"))
        };
        within(COPYING_MAX, is_refilled).await
    }

    /// Returns a table and a key for each partition of each table.
    pub(super) fn probes(&self) -> Vec<(&'static str, String)> {
        let mut keys = BTreeMap::new();
        for key in (0..).map(|number| format!("probe{number}")) {
            keys.insert(self.cluster.record_key(&key).map(|record| record.partition()), key);
            if keys.len() == self.plan.partitions as usize {
                break;
            }
        }
        keys.into_values().flat_map(|key| TABLES.map(|table| (table, key.clone()))).collect()
    }

    pub(super) async fn restart_all(&mut self) {
        let members = self.pick(usize::MAX);
        self.cluster.crash(&members, false).await;
        for node in members {
            self.cluster.start(node);
        }
    }

    /// Writes to every partition once, whether or not that succeeds.
    pub(super) async fn write_probes_through(&self, node: usize) {
        join_all(self.probes().iter().map(|(table, key)| self.application.put(node, table, key))).await;
    }

    /// Checks that every partition answers a consistent read through this node.
    pub(super) async fn expect_reads_through(&self, node: usize) -> Progress {
        let application = self.application;
        let reads = self.probes().into_iter().map(|(table, key)| {
            within(REACTION_MAX, async move || {
                let get = application.get(node, table, &key, true).await;
                get.map_err(|error| format!("{key} of {table} cannot be read through n{node}: {error}"))
            })
        });
        try_join_all(reads).await.map(drop)
    }

    /// Checks that every partition takes a write through this node, and that transactions go on.
    pub(super) async fn expect_progress_through(&self, node: usize) -> Progress {
        let application = self.application;
        let probes = self.probes().into_iter().map(|(table, key)| {
            within(REACTION_MAX, async move || {
                let put = application.put(node, table, &key).await;
                put.map_err(|error| format!("{key} of {table} takes no write through n{node}: {error}"))
            })
        });
        try_join_all(probes).await?;
        let before = application.passes();
        within(REACTION_MAX, async || ensure(application.passes() > before, "no transaction commits")).await
    }
}
