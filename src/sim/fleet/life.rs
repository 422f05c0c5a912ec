//! A new cluster grows by a tenth, loses a zone, and is restarted node by node, while clients work.
//! It must lose no write, and shed no healthy node.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use slipring_dynamo::node_id::NodeId;
use slipring_messages::ring::{CommitPlan, DescribePlan, StageNode};
use tokio::time::{Instant, sleep};

use crate::liveness::Ward;
use crate::liveness::clients::Load;
use crate::world::zone_layout::ZoneLayout;

const LOAD: Load = Load { clients: 4, think_max_ms: 200, shelves: 1_024 };

/// The clients work for this long between two looks at the cluster.
const STEP: Duration = Duration::from_secs(1);

/// Each event has had its effect after this time.
const EVENT_MAX: Duration = Duration::from_secs(180);

/// A node that has started counts as healthy after this time.
const STARTING: Duration = Duration::from_secs(20);

const LOST_ZONE: &str = "c";
const ZONE_AWAY_STEPS: u32 = 20;

struct Life<'a> {
    ward: &'a mut Ward,
    /// Since when each member runs. It lacks those that are down.
    running: BTreeMap<usize, Instant>,
    sidelined: BTreeSet<NodeId>,
}

/// Plays all events, and reports what goes wrong to the ward's stage.
pub(crate) async fn live(ward: &mut Ward, zones: &ZoneLayout) {
    ward.clients.load = LOAD;
    let running = ward.stage.roster.serving().into_iter().map(|node| (node, Instant::now() - STARTING)).collect();
    let mut life = Life { ward, running, sidelined: BTreeSet::new() };
    if let Err(what) = life.play(zones).await {
        life.ward.stage.report(what);
    }
}

impl Life<'_> {
    async fn play(&mut self, zones: &ZoneLayout) -> Result<(), String> {
        self.work_until("all founders lead", Self::is_whole).await?;
        self.grow().await?;
        self.lose_zone(zones.nodes_in(LOST_ZONE)).await?;
        for node in 0..self.ward.cluster.count() {
            self.restart(node).await?;
        }
        self.work_until("all restarted nodes lead", Self::is_whole).await
    }

    async fn grow(&mut self) -> Result<(), String> {
        let spares = self.running.len()..self.ward.cluster.count();
        for spare in spares.clone() {
            let address = self.ward.stage.addresses[spare].clone();
            self.ward.ask(0, &StageNode { address, replaces: None }).await.ok_or("a spare was not staged")?;
        }
        let plan = self.ward.ask(0, &DescribePlan).await.ok_or("there is no plan of the joins")?;
        self.ward.ask(0, &CommitPlan { planned_at: plan.planned_at }).await.ok_or("the joins were not committed")?;
        self.running.extend(spares.map(|spare| (spare, Instant::now())));
        let has_moved = |life: &Self| life.ward.stage.roster.newest().topology().transition().is_none();
        self.work_until("all partitions have moved", |life| has_moved(life) && life.is_whole()).await
    }

    async fn lose_zone(&mut self, lost: Vec<usize>) -> Result<(), String> {
        self.running.retain(|node, _| !lost.contains(node));
        self.ward.cluster.lose_zone(LOST_ZONE).await;
        for _ in 0..ZONE_AWAY_STEPS {
            self.work().await;
        }
        self.expect_service("without a zone").await?;
        self.ward.cluster.return_zone(LOST_ZONE);
        self.running.extend(lost.into_iter().map(|node| (node, Instant::now())));
        self.work_until("the zone leads again", Self::is_whole).await?;
        self.expect_service("after the zone's return").await
    }

    async fn restart(&mut self, node: usize) -> Result<(), String> {
        self.ward.kill(node).await;
        self.ward.cluster.start(node);
        self.running.insert(node, Instant::now());
        self.work_until("a restarted node reaches all members", |life| life.reaches_all(node)).await
    }

    async fn expect_service(&mut self, when: &str) -> Result<(), String> {
        let began = Instant::now();
        self.work().await;
        self.work().await;
        let failed = self.ward.clients.attempts_since(began).into_iter().find(|attempt| attempt.error.is_some());
        failed.map_or(Ok(()), |attempt| Err(format!("{when}, {attempt}")))
    }

    fn reaches_all(&self, node: usize) -> bool {
        self.ward.view(node).is_some_and(|view| view.reachable.len() == self.running.len())
    }

    fn is_whole(&self) -> bool {
        self.sidelined.is_empty() && self.running.keys().all(|node| self.reaches_all(*node))
    }

    async fn work_until(&mut self, what: &str, has_happened: impl Fn(&Self) -> bool) -> Result<(), String> {
        let began = Instant::now();
        while began.elapsed() < EVENT_MAX {
            self.work().await;
            if has_happened(self) {
                self.ward.stage.trace.tell(None, format!("{what} after {} s", began.elapsed().as_secs()));
                return Ok(());
            }
        }
        Err(format!("it takes more than {} s until {what}", EVENT_MAX.as_secs()))
    }

    /// Lets the clients work for a step, and checks which nodes were sidelined meanwhile.
    async fn work(&mut self) {
        let nodes = Vec::from_iter(self.running.keys().copied());
        tokio::join!(self.ward.clients.work(&nodes, STEP), sleep(STEP));
        let stage = &self.ward.stage;
        let sidelined = stage.roster.newest().topology().sidelined().clone();
        for name in sidelined.difference(&self.sidelined) {
            let since = stage.roster.place(name).and_then(|node| self.running.get(&node));
            if since.is_some_and(|since| since.elapsed() >= STARTING) {
                stage.report(format!("the healthy node {name} was shed"));
            }
        }
        self.sidelined = sidelined;
    }
}
