//! Changes the home during faults, and reads a leader table in each zone.
//!
//! A reader stays in its zone, also while that is cut off or has just returned. Its eventually
//! consistent reads must show every write that is five seconds old.

use std::cell::RefCell;
use std::ops::Range;
use std::time::Duration;

use futures_util::future::{join, join_all};
use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use slipring_item::{Mode, TableName};
use tokio::time::sleep;

use super::requests::set_home;
use crate::workloads::api_clients::ApiClients;
use crate::workloads::bank::BankWorkload;
use crate::workloads::stage::Stage;
use crate::workloads::table_client::TableClient;
use crate::workloads::table_requests::Read;
use crate::world::api_port::ApiPorts;
use crate::world::cluster::fork_rng;
use crate::world::swarm::Plan;

const HOME_PAUSE_MS: Range<u64> = 500..25_000;
const WRITE_PAUSE_MS: Range<u64> = 200..2_000;
const READ_PAUSE_MS: Range<u64> = 1..1_500;

/// A reader chooses among this many of the latest items. About half are five seconds old.
const RECENT_ITEMS: usize = 8;

/// The clients and the operator that know of zones.
pub(crate) struct ZoneWorkload {
    stage: Stage,
    ports: ApiPorts,
    plan: Plan,
    rng: RefCell<StdRng>,
}

impl ZoneWorkload {
    pub(crate) fn new(stage: Stage, ports: ApiPorts, plan: &Plan, rng: StdRng) -> Self {
        Self { stage, ports, plan: plan.clone(), rng: RefCell::new(rng) }
    }

    /// Works until the run is over, and makes its final checks.
    pub(crate) async fn work(self) {
        let using = join(self.use_table(), self.stand_in_for_other_clients());
        join(self.keep_changing_home(), using).await;
    }

    /// A run without the other clients still needs the two that check the order of writes.
    async fn stand_in_for_other_clients(&self) {
        if !self.plan.has_only_zones {
            return;
        }
        let api = ApiClients::new(self.stage.clone(), self.ports.clone(), &self.plan, self.rng());
        let bank = BankWorkload::new(self.stage.clone(), &self.plan, self.rng());
        let (api, bank) = join(api.work(), bank.work()).await;
        join(api.conclude(), bank.conclude()).await;
    }

    async fn keep_changing_home(&self) {
        let mut rng = self.rng();
        while self.pause(HOME_PAUSE_MS).await {
            let mut home = self.plan.zones.names();
            home.shuffle(&mut rng);
            home.truncate(rng.random_range(0..=home.len()));
            let node = self.any_member();
            let outcome = set_home(&self.stage, node, &home).await;
            self.stage.trace.tell(None, format!("through n{node}, {home:?} shall be the home: {outcome:?}"));
        }
    }

    async fn use_table(&self) {
        let Some(table) = self.create_table().await else { return };
        let zones = self.plan.zones.names();
        let reading = join_all(zones.iter().map(|zone| self.keep_reading(&table, zone)));
        join(self.keep_writing(&table), reading).await;
    }

    /// Each try takes a new name, because a failed one may still take effect.
    async fn create_table(&self) -> Option<TableClient> {
        while self.pause(WRITE_PAUSE_MS).await {
            let name = TableName::new(format!("zoned{}", self.stage.trace.now_ms())).ok()?;
            let table =
                TableClient::new(self.stage.clone(), self.ports.clone(), &self.plan, name, Mode::Leader, self.rng());
            if table.create(self.any_member()).await {
                return Some(table);
            }
        }
        None
    }

    /// The writer keeps a node that serves it, so that a zone that is cut off misses many writes.
    async fn keep_writing(&self, table: &TableClient) {
        let mut node = self.any_member();
        while self.pause(WRITE_PAUSE_MS).await {
            if !table.is_known_to(node) || !table.put(node, None).await {
                node = self.any_member();
            }
        }
    }

    async fn keep_reading(&self, table: &TableClient, zone: &str) {
        let mut rng = self.rng();
        while self.pause(READ_PAUSE_MS).await {
            let mut nodes = self.plan.zones.nodes_in(zone);
            nodes.retain(|node| self.stage.roster.serves(*node) && table.is_known_to(*node));
            let Some(&node) = nodes.choose(&mut rng) else { continue };
            let items = table.acknowledged_items();
            let Some(&item) = items[items.len().saturating_sub(RECENT_ITEMS)..].choose(&mut rng) else { continue };
            // Reads of the whole table are rare, because they cost the most.
            let read = match rng.random_range(0..10) {
                0 => Read::Scan,
                1 => Read::IndexQuery,
                2..5 => Read::Query(item),
                _ => Read::Get(item),
            };
            table.read(node, read).await;
        }
    }

    /// Waits for a random time. Returns `false` as soon as the run is over.
    async fn pause(&self, range_ms: Range<u64>) -> bool {
        let mut left = Duration::from_millis(self.rng().random_range(range_ms));
        while !left.is_zero() && !self.stage.over.get() {
            let step = left.min(Duration::from_secs(1));
            sleep(step).await;
            left -= step;
        }
        !self.stage.over.get()
    }

    fn any_member(&self) -> usize {
        self.stage.roster.serving().choose(&mut self.rng()).copied().unwrap_or_default()
    }

    fn rng(&self) -> StdRng {
        fork_rng(&mut self.rng.borrow_mut())
    }
}
