//! A running cluster with tables and clients, whose nodes and links can be made sick.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use slipring_config::Config;
use slipring_item::{AttributeValue, Item, StreamSettings, StreamView};
use slipring_messages::backup::BackupTask;
use slipring_messages::cluster::View;
use slipring_messages::health::{DescribeHealth, Warning};
use slipring_messages::metadata::{ChangeTables, DescribeMetadata};
use slipring_metadata::TableChange;
use slipring_wire::operation::BridgeRequest;
use tempfile::TempDir;
use tokio::time::{Instant, sleep};

use super::clients::Clients;
use super::requests::{Kind, LEADERLESS, LED, SIBLINGS, schema};
use crate::workloads::backup_tasks::{run_task, scan_table};
use crate::workloads::backups;
use crate::workloads::stage::Stage;
use crate::world::cluster::{Cluster, SimError, fork_rng};
use crate::world::network::Network;
use crate::world::sickness::{Affliction, Sickness};
use crate::world::swarm::Plan;
use crate::world::trace::Trace;

const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// The nodes have this long to learn of the tables, and to measure their healthy links.
const SETTLING: Duration = Duration::from_secs(4);

/// A healthy cluster creates a table, or repairs its replicas, within this time.
const HEALTHY_MAX: Duration = Duration::from_secs(90);

/// While its table is written, a trigger delivers a record at least this often.
const DELIVERY_GAP_MAX: Duration = Duration::from_secs(8);

/// The cluster of the liveness phase.
pub(crate) struct Ward {
    pub(crate) cluster: Cluster,
    pub(crate) stage: Stage,
    pub(crate) clients: Clients,
    afflictions: Vec<Affliction>,
    backups: TempDir,
}

impl Ward {
    /// Starts a healthy cluster, and creates its tables.
    pub(crate) async fn open(seed: u64, plan: &Plan, configure: fn(&mut Config)) -> Result<Self, SimError> {
        Self::open_with(seed, plan, |cluster| cluster.configure(configure)).await
    }

    /// Like [`open`](Self::open), with any change of the cluster before its nodes start.
    pub(crate) async fn open_with(
        seed: u64,
        plan: &Plan,
        prepare: impl FnOnce(&mut Cluster),
    ) -> Result<Self, SimError> {
        let mut rng = StdRng::seed_from_u64(seed ^ 1 << 54);
        let trace = Trace::begin();
        let network = Network::new(fork_rng(&mut rng), plan.delay, trace.clone());
        network.spread(plan.spread);
        let backups = tempfile::tempdir()?;
        trace.ignore(backups.path());
        let mut cluster = Cluster::found(plan, &network, &trace, fork_rng(&mut rng))?;
        cluster.configure(|config| config.backup.directory = Some(backups.path().to_owned()));
        prepare(&mut cluster);
        if let Some(receiver) = cluster.receiver() {
            receiver.received.borrow_mut().failure_rate = 0.0;
        }
        (0..cluster.count()).for_each(|at| cluster.start(at));
        let stage = Stage::new(plan, &cluster, &network, &trace);
        let clients = Clients::new(stage.clone(), cluster.api_ports(), plan.workers, rng);
        let ward = Self { cluster, stage, clients, afflictions: Vec::new(), backups };

        let shards = plan.streams.map_or(1, |streams| streams.shards);
        let stream = StreamSettings { view: StreamView::NewAndOldImages, shards, created_ms: 1 };
        ward.create(LED, TableChange::CreateWithStream(schema(LED).with_leader(), stream)).await;
        ward.create(LEADERLESS, TableChange::Create(schema(LEADERLESS))).await;
        sleep(SETTLING).await;
        Ok(ward)
    }

    pub(crate) async fn create(&self, table: &str, change: TableChange) {
        let request = ChangeTables { change };
        let began = Instant::now();
        while self.stage.table(table).is_none() {
            if began.elapsed() > HEALTHY_MAX {
                return self.stage.report(format!("a healthy cluster has not created {table}"));
            }
            sleep(RETRY_PAUSE).await;
            self.ask(0, &request).await;
        }
    }

    pub(crate) async fn ask<M: BridgeRequest>(&self, node: usize, request: &M) -> Option<M::Reply>
    where
        M::Error: std::error::Error + 'static,
    {
        let nonce = self.clients.fork_rng().random();
        self.stage.ask("operator", node, nonce, request).await?.ok()
    }

    pub(crate) fn strike(&mut self, sickness: Sickness) {
        self.stage.trace.tell(None, format!("from now on, {sickness}"));
        self.afflictions.push(sickness.strike(&self.cluster, &self.stage.network));
    }

    /// Ends all sicknesses.
    pub(crate) fn cure(&mut self) {
        for affliction in self.afflictions.drain(..) {
            affliction.cure(&self.cluster);
        }
    }

    /// Kills a node. Its connections are reset, because a close would wait behind their backlog.
    pub(crate) async fn kill(&mut self, node: usize) {
        self.cluster.crash(&[node], false).await;
        for other in &self.stage.addresses {
            self.stage.network.reset(&self.stage.addresses[node], other);
        }
    }

    /// Returns the view of a running node.
    pub(crate) fn view(&self, node: usize) -> Option<Arc<View>> {
        self.cluster.api_ports().connect(node, 0).map(|port| port.view())
    }

    pub(crate) fn is_sidelined(&self, node: usize) -> bool {
        self.stage.roster.newest().topology().sidelined().contains(&self.stage.roster.name(node))
    }

    pub(crate) async fn metadata_leader(&self) -> Option<usize> {
        let leader = self.ask(0, &DescribeMetadata).await?.leader?;
        self.stage.roster.place(&leader)
    }

    pub(crate) async fn warnings(&self, node: usize) -> Vec<Warning> {
        self.ask(node, &DescribeHealth).await.map(|health| health.warnings).unwrap_or_default()
    }

    /// Counts the records that the trigger has delivered.
    pub(crate) fn delivered(&self) -> u64 {
        self.cluster.receiver().map_or(0, |receiver| receiver.received.borrow().replay.records())
    }

    /// Waits for the trigger's next delivery, and records that as a request.
    pub(super) async fn await_delivery(&self, node: usize) {
        let began = Instant::now();
        let before = self.delivered();
        while self.delivered() == before && began.elapsed() < DELIVERY_GAP_MAX {
            sleep(RETRY_PAUSE).await;
        }
        let outcome = if self.delivered() > before { Ok(()) } else { Err("no node has delivered a record".to_owned()) };
        self.clients.record(Kind::Trigger, node, began, outcome);
    }

    /// Takes a backup, and records that as a request.
    pub(super) async fn back_up(&self, node: usize) {
        let began = Instant::now();
        let outcome = self.take_backup(node).await;
        self.clients.record(Kind::Backup, node, began, outcome);
    }

    async fn take_backup(&self, node: usize) -> Result<(), String> {
        let name = format!("backup-{}", self.stage.trace.now_ms());
        let acknowledged = self.clients.acknowledged(LED);
        let task = BackupTask::Create { name: name.clone(), tables: Vec::new(), title: String::new() };
        run_task(&self.stage, &mut self.clients.fork_rng(), node, task).await.ok_or("the backup has not ended")??;
        let items = backups::read(self.backups.path(), &name)?.remove(LED).unwrap_or_default();
        if let Err(what) = has_all(&items, acknowledged) {
            self.stage.report(format!("{name}: {what}"));
        }
        Ok(())
    }

    /// Heals the cluster, checks that it has every acknowledged write, and stops it.
    pub(crate) async fn close(&mut self) {
        self.cure();
        (0..self.cluster.count()).for_each(|at| self.cluster.start(at));
        for table in [LED, LEADERLESS, SIBLINGS] {
            self.expect_writes(table).await;
        }
        if let Some(what) = self.cluster.receiver().and_then(|receiver| receiver.received.borrow().disorder.clone()) {
            self.stage.report(format!("at the trigger, {what}"));
        }
        self.cluster.end().await;
    }

    /// Scans repeatedly, because a small or sloppy quorum may miss a write until it is repaired.
    async fn expect_writes(&self, table: &str) {
        let began = Instant::now();
        loop {
            sleep(RETRY_PAUSE).await;
            let items = scan_table(&self.stage, &mut self.clients.fork_rng(), 0, table).await;
            let Err(what) = items.and_then(|items| has_all(&items, self.clients.acknowledged(table))) else { return };
            if began.elapsed() > HEALTHY_MAX {
                return self.stage.report(format!("{table} after the healing: {what}"));
            }
        }
    }
}

fn has_all(items: &[Item], mut keys: BTreeSet<String>) -> Result<(), String> {
    for item in items {
        if let Some(AttributeValue::S(key)) = item.get("key") {
            keys.remove(key);
        }
    }
    keys.first().map_or(Ok(()), |key| Err(format!("{key} was acknowledged, and is lost")))
}
