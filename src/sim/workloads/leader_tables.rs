//! Converts the tables of the bank and of the DynamoDB API's clients to leader tables, and changes
//! the N of the latter, through random nodes and during faults.
//!
//! ```text
//!   everything healed   conversions and moves finish soon, unless a member is missing or a disk
//!                       was rolled back
//! ```

use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use slipring_item::TableSchema;
use slipring_messages::metadata::ChangeTables;
use slipring_metadata::{Alteration, QuorumChoice, TableChange};
use tokio::time::{Instant, sleep};

use super::stage::Stage;
use super::{api_request, bank};
use crate::world::fault::Fault;
use crate::world::roster::described;
use crate::world::swarm::{Plan, TableMode};

const TABLES: [&str; 2] = [api_request::TABLE, bank::TABLE];

/// How often the metadata is looked at, and a change that was not taken is requested again.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The time between two changes of N, in ms.
const RESIZE_PAUSE_MS: std::ops::Range<u64> = 20_000..100_000;

/// The operator that converts tables and changes their N.
pub(crate) struct LeaderTableWorkload {
    stage: Stage,
    rng: StdRng,
    mode: TableMode,
    other_n: Option<u8>,
    settle_timeout: Duration,
    /// Whether a voter may return with an old disk, which can break the log of metadata.
    may_be_set_back: bool,
}

impl LeaderTableWorkload {
    pub(crate) fn new(stage: Stage, plan: &Plan, seed: u64) -> Self {
        let (rng, may_be_set_back) = (StdRng::seed_from_u64(seed), plan.faults.contains(&Fault::StaleDisk));
        let settle_timeout = plan.settle_timeout();
        Self { stage, rng, mode: plan.table_mode, other_n: plan.other_n, settle_timeout, may_be_set_back }
    }

    /// Changes the tables until the faults are healed.
    pub(crate) async fn work(mut self) -> Self {
        if let TableMode::Converted { after_ms } = self.mode {
            self.pause(after_ms).await;
            while !self.stage.at_rest.get() && !TABLES.iter().all(|name| self.stage.is_led(name)) {
                self.convert().await;
                sleep(POLL_INTERVAL).await;
            }
        }
        while let Some(other_n) = self.other_n.filter(|_| !self.stage.at_rest.get()) {
            let pause_ms = self.rng.random_range(RESIZE_PAUSE_MS);
            self.pause(pause_ms).await;
            self.resize(other_n).await;
        }
        self
    }

    /// Waits for this time, or until the faults are healed.
    async fn pause(&self, ms: u64) {
        let end = Instant::now() + Duration::from_millis(ms);
        while Instant::now() < end && !self.stage.at_rest.get() {
            sleep(POLL_INTERVAL.min(end - Instant::now())).await;
        }
    }

    /// Requests the conversions that have not begun.
    async fn convert(&mut self) {
        for name in TABLES {
            if let Some(table) = self.stage.table(name).filter(|table| !table.has_leader()) {
                self.change(TableChange::ConvertToLeader { table: table.name }).await;
            }
        }
    }

    /// Switches between the cluster's N and the other one.
    async fn resize(&mut self, other_n: u8) {
        let table = self.stage.table(api_request::TABLE).filter(TableSchema::has_leader);
        let Some(table) = table.filter(|_| !self.stage.at_rest.get()) else { return };
        let n = if table.n.is_some() { QuorumChoice::Default } else { QuorumChoice::Exactly(other_n) };
        let alteration = Alteration { table: table.name, n, r: QuorumChoice::Keep, w: QuorumChoice::Keep };
        self.change(TableChange::Alter(alteration)).await;
    }

    async fn change(&mut self, change: TableChange) {
        let (node, request) = (self.rng.random_range(0..self.stage.addresses.len()), ChangeTables { change });
        let outcome = self.stage.ask("converter", node, self.rng.random(), &request).await;
        self.stage.trace.tell(None, format!("leader tables: {:?} through n{node}: {outcome:?}", request.change));
    }

    /// Checks that the healed cluster finishes the conversions and the change of N.
    pub(crate) async fn conclude(mut self) {
        if self.mode == TableMode::Leaderless || self.may_be_set_back {
            return;
        }
        let healed = Instant::now();
        while let Some(what) = self.unfinished().filter(|_| !self.stage.roster.lacks_a_member()) {
            if healed.elapsed() > self.settle_timeout {
                return self.stage.report(format!("{} s after the healing {what}", self.settle_timeout.as_secs()));
            }
            self.convert().await;
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Describes a conversion or a change of N that has not finished.
    fn unfinished(&self) -> Option<String> {
        let known = self.stage.roster.newest();
        if self.other_n.is_some() && known.topology().transition().is_some() {
            return Some(format!("N is still changing: {}", described(known.topology())));
        }
        let table = TABLES.iter().filter(|name| !self.stage.is_led(name)).find_map(|name| self.stage.table(name))?;
        Some(format!("{} is not converted: {:?}", table.name, table.leadership()))
    }
}
