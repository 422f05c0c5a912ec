//! Takes backups through random nodes during faults. The bank workload transfers money at the same
//! time, so a backup that is not a consistent snapshot has the wrong total.
//!
//! ```text
//!   every backup        its accounts add up to their opening balances
//!                       it contains a marker that was written before it
//!                       its copy of the modelled table matches the `TableModel`
//!   everything healed   a backup succeeds soon, and the cluster can restore a random one
//! ```

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use slipring_backup::{BackupName, Folder, FolderError, TableReader, check};
use slipring_item::{AttributeValue, Item};
use slipring_messages::TraceId;
use slipring_messages::backup::BackupTask;
use slipring_messages::client::Put;
use tokio::time::{Instant, sleep};

use super::backup_tasks::{items_of, restored, run_task};
use super::bank;
use super::stage::Stage;
use super::table_model::{self, TableModel};
use crate::world::swarm::Plan;

/// The time between two backups, in ms.
const PAUSE_MS: std::ops::Range<u64> = 1_000..15_000;

/// After everything is healed, a backup can be taken within this time.
const RECOVERY_MAX: Duration = Duration::from_secs(120);

/// The key prefix of the marker item that is written before each backup.
const MARK: &str = "archivists-mark";

/// Takes backups and checks their contents.
pub(crate) struct BackupWorkload {
    stage: Stage,
    rng: StdRng,
    folder: PathBuf,
    model: TableModel,
    /// Whether a disk may lose acknowledged writes in this run.
    may_forget: bool,
    taken: u64,
    /// The backups that contain the modelled table, each with the time range of its snapshot.
    instants: Vec<(String, [u64; 2])>,
    /// Whether all copies of an item are damaged. Then backups fail until the item is rewritten.
    has_unreadable_item: bool,
}

impl BackupWorkload {
    pub(crate) fn new(stage: Stage, plan: &Plan, folder: PathBuf, model: TableModel, rng: StdRng) -> Self {
        let may_forget = plan.faults.iter().any(|fault| fault.makes_forget());
        Self { stage, rng, folder, model, instants: Vec::new(), may_forget, taken: 0, has_unreadable_item: false }
    }

    /// Takes backups until the run ends.
    pub(crate) async fn work(mut self) -> Self {
        while !self.stage.over.get() {
            sleep(Duration::from_millis(self.rng.random_range(PAUSE_MS))).await;
            let node = self.rng.random_range(0..self.stage.addresses.len());
            self.back_up(node).await;
        }
        self
    }

    /// Checks that the healed cluster can take a backup and restore one.
    pub(crate) async fn conclude(mut self) {
        let healed = Instant::now();
        // A dead member that awaits its replacement cannot take part in the snapshot.
        while !self.stage.roster.lacks_a_member() {
            let node = self.stage.roster.serving().first().copied().unwrap_or_default();
            if self.back_up(node).await || self.has_unreadable_item {
                return self.restore_one().await;
            }
            if healed.elapsed() > RECOVERY_MAX {
                return self.stage.report("no backup can be taken after the healing".to_owned());
            }
            sleep(Duration::from_secs(1)).await;
        }
    }

    /// Takes a backup and checks it. Returns whether the backup was taken.
    pub(crate) async fn back_up(&mut self, node: usize) -> bool {
        self.taken += 1;
        let (name, mark) = (format!("backup-{}", self.taken), self.taken);
        let is_marked = self.mark(node, mark).await;
        let task = BackupTask::Create { name: name.clone(), tables: Vec::new(), title: String::new() };
        let began_ms = self.stage.trace.now_ms();
        match run_task(&self.stage, &mut self.rng, node, task).await {
            Some(Ok(_)) => {
                self.check_backup(&name, is_marked.then_some(mark), [began_ms, self.stage.trace.now_ms()]);
                true
            }
            Some(Err(why)) => {
                self.has_unreadable_item = why.contains("no replica can read an item");
                self.stage.trace.tell(None, format!("backups: no {name} through n{node}: {why}"));
                false
            }
            None => false,
        }
    }

    async fn restore_one(&mut self) {
        let Some((name, instant)) = self.instants.choose(&mut self.rng).cloned() else { return };
        let tables = vec![[table_model::TABLE.to_owned(), "restored".to_owned()]];
        let task = BackupTask::Restore { name: name.clone(), tables, settings: None, left_out: Vec::new() };
        if let Some(items) = restored(&self.stage, &mut self.rng, task, "restored").await {
            self.compare(&format!("the restored {name}"), &items, instant);
        }
    }

    fn compare(&self, name: &str, items: &[Item], instant: [u64; 2]) {
        match self.model.compare(items, instant) {
            Ok(keys) => self.stage.trace.tell(None, format!("backups: {name} equals the model in {keys} keys")),
            Err(difference) => self.stage.report(format!("the chronicle of {name} {difference}")),
        }
    }

    /// Writes a marker item. Returns whether the write was acknowledged.
    async fn mark(&mut self, node: usize, mark: u64) -> bool {
        let key = AttributeValue::S(format!("{MARK}-{mark}"));
        let item = Item::from_iter([("key", key)]).to_bytes();
        let (trace, table) = (TraceId(self.rng.random()), "kv".to_owned());
        let put = Put { trace, table, item, context: None, ttl_ms: None, w: None, timeout_ms: None };
        let nonce = self.rng.random();
        matches!(self.stage.ask("archivist", node, nonce, &put).await, Some(Ok(_)))
    }

    fn check_backup(&mut self, name: &str, mark: Option<u64>, instant: [u64; 2]) {
        let contents = match read(&self.folder, name) {
            Ok(contents) => contents,
            Err(error) => return self.stage.report(format!("{name} cannot be read: {error}")),
        };
        let accounts = contents.get(bank::TABLE).map(Vec::as_slice).unwrap_or_default();
        let balances: Vec<i64> = accounts.iter().filter_map(bank::balance_of).collect();
        let expected = i64::try_from(balances.len()).unwrap_or(0) * bank::BALANCE;
        self.stage.trace.tell(None, format!("backups: {name} has {balances:?}"));
        if self.may_forget {
            return;
        }
        if balances.iter().sum::<i64>() != expected {
            self.stage.report(format!("the money in {name} is no longer {expected}: {balances:?}"));
        }
        if let Some(items) = contents.get(table_model::TABLE) {
            self.compare(name, items, instant);
            self.instants.push((name.to_owned(), instant));
        }
        let wanted = mark.map(|mark| AttributeValue::S(format!("{MARK}-{mark}")));
        let is_there = |wanted: &AttributeValue| {
            contents.get("kv").is_some_and(|items| items.iter().any(|item| item.get("key") == Some(wanted)))
        };
        if wanted.is_some_and(|wanted| !is_there(&wanted)) {
            self.stage.report(format!("{name} lacks a write that was acknowledged before"));
        }
    }
}

/// The items of each table of a backup.
pub(crate) fn read(folder: &Path, name: &str) -> Result<BTreeMap<String, Vec<Item>>, String> {
    let name: BackupName = name.parse().map_err(|_| "its name".to_owned())?;
    let text = |error: FolderError| error.to_string();
    let folder = Folder::open(folder).map_err(text)?;
    let checked = check(&folder, &name).map_err(text)?;
    if let Some(problem) = checked.problems.first() {
        return Err(problem.clone());
    }
    let (manifest, folder) = (Arc::new(folder.manifest(&name).map_err(text)?), Arc::new(folder));
    let tables = manifest.tables.iter().enumerate().map(|(at, table)| {
        let items = items_of(TableReader::new(Arc::clone(&folder), Arc::clone(&manifest), at));
        Ok((table.schema.name.to_string(), items.map_err(text)?))
    });
    tables.collect()
}
