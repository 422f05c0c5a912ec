//! Archives the modelled table and the bank's accounts during faults, and tests point-in-time
//! recovery at the end.
//!
//! ```text
//!   any time that an archive holds    the modelled table matches the `TableModel`, and the
//!                                     accounts have the right total
//!   everything healed                 the archives reach the present soon, and the cluster
//!                                     restores from them
//! ```

use std::path::PathBuf;
use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::StdRng;
use slipring_backup::archive::{Chain, Replay};
use slipring_backup::{Folder, FolderError};
use slipring_item::{Item, TableSchema};
use slipring_messages::archive::ListArchives;
use slipring_messages::backup::BackupTask;
use tokio::time::{Instant, sleep};

use super::backup_tasks::{items_of, restored, run_task};
use super::bank;
use super::stage::Stage;
use super::table_model::{self, TableModel};
use crate::world::clock::BEGINNING_MS;
use crate::world::swarm::Plan;

/// How many random times are checked in each span of an archive.
const TIMES: usize = 10;

/// The largest error of a clock that is not broken.
const CLOCK_ERROR_MS: u64 = 300;

/// After everything is healed, an archive reaches the present within this time.
const RECOVERY_MAX: Duration = Duration::from_secs(120);

/// Turns archiving on and checks the archives.
pub(crate) struct PointInTimeWorkload {
    stage: Stage,
    rng: StdRng,
    folder: PathBuf,
    model: TableModel,
    /// Whether a disk may lose acknowledged writes in this run.
    may_forget: bool,
    /// Whether clocks may be so wrong that an archive's times cannot be matched with the model's.
    breaks_clocks: bool,
}

impl PointInTimeWorkload {
    pub(crate) fn new(stage: Stage, plan: &Plan, folder: PathBuf, model: TableModel, rng: StdRng) -> Self {
        let may_forget = plan.faults.iter().any(|fault| fault.makes_forget());
        let breaks_clocks = plan.faults.iter().any(|fault| fault.breaks_clocks());
        Self { stage, rng, folder, model, may_forget, breaks_clocks }
    }

    /// Writes the modelled table and turns archiving on, until the run ends.
    pub(crate) async fn work(mut self) -> Self {
        let writing = self.model.clone().write(self.stage.clone(), crate::world::cluster::fork_rng(&mut self.rng));
        tokio::join!(writing, self.turn_archives_on());
        self
    }

    async fn turn_archives_on(&mut self) {
        while !self.stage.over.get() {
            sleep(Duration::from_millis(self.rng.random_range(500..4_000))).await;
            for name in [table_model::TABLE, bank::TABLE] {
                if self.table(name).is_some_and(|table| table.archive_id().is_none()) {
                    let node = self.rng.random_range(0..self.stage.addresses.len());
                    let task = BackupTask::Archive { table: name.to_owned(), days: Some(1) };
                    run_task(&self.stage, &mut self.rng, node, task).await;
                }
            }
        }
    }

    fn table(&self, name: &str) -> Option<TableSchema> {
        self.stage.roster.newest().tables().iter().find(|table| table.name.as_str() == name).cloned()
    }

    /// Checks the archives of the healed cluster, and restores the modelled table from its archive.
    pub(crate) async fn conclude(mut self) {
        sleep(Duration::from_millis(2 * CLOCK_ERROR_MS)).await;
        for name in [table_model::TABLE, bank::TABLE] {
            let Some(id) = self.table(name).and_then(|table| table.archive_id()) else { continue };
            let present = self.reach_the_present(name).await;
            if let Err(error) = self.check_archive(name, id) {
                self.stage.report(format!("the archive of {name} cannot be read: {error}"));
            }
            if let Some([from_ms, until_ms]) = present.filter(|_| name == table_model::TABLE && !self.may_forget) {
                let at_ms = (!self.breaks_clocks).then(|| self.rng.random_range(from_ms..=until_ms));
                let task = BackupTask::RestoreTime {
                    table: name.to_owned(),
                    at_ms,
                    target: "then".to_owned(),
                    settings: None,
                    left_out: Vec::new(),
                };
                if let Some(items) = restored(&self.stage, &mut self.rng, task, "then").await {
                    self.compare("restored", &items, at_ms.unwrap_or(until_ms));
                }
            }
        }
    }

    /// Waits until the table's archive reaches the present, and returns that span.
    async fn reach_the_present(&mut self, name: &str) -> Option<[u64; 2]> {
        let healed = Instant::now();
        while !self.stage.roster.lacks_a_member() {
            let now_ms = BEGINNING_MS.unsigned_abs() + self.stage.trace.now_ms();
            let asked = ListArchives { table: Some(name.to_owned()), up_to_ms: Some(now_ms) };
            let node = self.stage.roster.serving().first().copied().unwrap_or_default();
            let listed = self.stage.ask("historian", node, self.rng.random(), &asked).await;
            let archive = listed.and_then(|listed| listed.ok()?.ok()?.pop());
            let span = archive.as_ref().and_then(|archive| archive.spans.last().copied());
            if span.is_some_and(|[_, until_ms]| (now_ms..now_ms + 5_000).contains(&until_ms)) {
                return span;
            }
            if self.may_forget {
                break;
            }
            if healed.elapsed() > RECOVERY_MAX {
                let problem = archive.and_then(|archive| archive.problem);
                self.stage.report(format!("the archive of {name} stays at {span:?} after the healing: {problem:?}"));
                break;
            }
            sleep(Duration::from_secs(1)).await;
        }
        None
    }

    fn check_archive(&mut self, name: &str, id: u64) -> Result<(), FolderError> {
        let chain = Chain::open(&Folder::open(&self.folder)?, id)?;
        let Some(head) = chain.head(None)? else { return Ok(()) };
        for [from_ms, until_ms] in head.heading.timeline.spans().repeat(TIMES) {
            let at_ms = self.rng.random_range(from_ms..=until_ms);
            let items = items_of(Replay::of(&chain, &head, at_ms, &self.folder)?)?;
            let until_ms = at_ms.saturating_sub(BEGINNING_MS.unsigned_abs()) + CLOCK_ERROR_MS;
            if name == table_model::TABLE && !self.breaks_clocks && !self.model.had_written(&items, until_ms) {
                self.stage.report(format!("the archived chronicle has at {at_ms} what was not written by then"));
            }
            if self.may_forget {
                continue;
            }
            let balances: Vec<i64> = items.iter().filter_map(bank::balance_of).collect();
            if name == bank::TABLE && balances.iter().map(|balance| balance - bank::BALANCE).sum::<i64>() != 0 {
                self.stage.report(format!("the money in the archive is not all there at {at_ms}: {balances:?}"));
            }
            if name == table_model::TABLE && !self.breaks_clocks {
                self.compare("archived", &items, at_ms);
            }
        }
        Ok(())
    }

    fn compare(&self, which: &str, items: &[Item], at_ms: u64) {
        let at_ms = at_ms.saturating_sub(BEGINNING_MS.unsigned_abs());
        match self.model.compare(items, [at_ms.saturating_sub(CLOCK_ERROR_MS), at_ms + CLOCK_ERROR_MS]) {
            Ok(keys) => self
                .stage
                .trace
                .tell(None, format!("point-in-time recovery: the {which} chronicle equals the model in {keys} keys")),
            Err(difference) => self.stage.report(format!("the {which} chronicle {difference}")),
        }
    }
}
