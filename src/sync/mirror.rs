//! Makes keys of the target equal to those of the source.
//!
//! A write without an answer may take effect later, over a newer one. Its key stays in doubt, which
//! is saved with the state, and is refreshed again once that write can no longer come.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::time::Duration;

use futures_util::future::try_join;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use serde_json::{Value, json};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep};

use super::claims::Claims;
use super::description::Description;
use super::error::SyncError;
use super::items::{Digest, Key, Version, take_array};
use super::rate::Lane;
use super::side::{Backoff, Call, Side};
use super::state::{CutOver, Refusal, TableState};
use super::stream::Iterators;
use super::table::{READ_KEYS_MAX, Table};

/// DynamoDB's limit on the items of one `BatchWriteItem`.
pub(super) const WRITE_ITEMS_MAX: usize = 25;

/// How many batches of one page are under way at once.
pub(super) const BATCHES_AT_ONCE: usize = 4;

/// How many refreshes of a job hold items at once.
const REFRESHES_MAX: usize = 8;

/// The job stops if the target refuses more items of a table than this.
const REFUSED_MAX: usize = 1_000;

/// Scans wait while this many keys are in doubt.
const DOUBTS_MAX: usize = 10_000;

/// How often the tables' identities are checked.
const CHECK_EVERY: Duration = Duration::from_secs(10);

const TICK: Duration = Duration::from_millis(100);

/// What the tables of a job share.
pub(super) struct Shared {
    pub(super) source: Side,
    pub(super) target: Side,
    pub(super) segments: usize,
    /// For how long a write without an answer may still take effect.
    pub(super) late_write: Duration,
    /// Tells the user something.
    pub(super) say: Box<dyn Fn(&str)>,
    refreshes: Semaphore,
}

impl Shared {
    pub(super) fn new(
        [source, target]: [Side; 2],
        segments: usize,
        late_write: Duration,
        say: Box<dyn Fn(&str)>,
    ) -> Self {
        Self { source, target, segments, late_write, say, refreshes: Semaphore::new(REFRESHES_MAX) }
    }

    pub(super) fn set_patience(&self, patience: Duration) {
        self.source.patience.set(patience);
        self.target.patience.set(patience);
    }
}

/// One table while it is being copied.
pub(super) struct Mirror<'a> {
    pub(super) shared: &'a Shared,
    pub(super) name: String,
    target_name: String,
    keys: Vec<String>,
    /// Its `doubts` and `refused` are empty, because the fields below hold them.
    pub(super) state: RefCell<TableState>,
    /// The keys in doubt, each with the time from which a refresh settles it.
    doubts: RefCell<BTreeMap<Digest, (Key, Instant)>>,
    refused: RefCell<BTreeMap<Digest, Refusal>>,
    /// The first iterators of shards in which no record has been found yet.
    pub(super) iterators: RefCell<Iterators>,
    pub(super) claims: Claims,
    writes_under_way: Cell<usize>,
    is_stopping: Cell<bool>,
}

/// A write that is under way. If it ends in doubt, even by being dropped, so do its keys.
struct Writing<'a> {
    mirror: &'a Mirror<'a>,
    versions: &'a [&'a Version],
    call: Call,
}

impl Drop for Writing<'_> {
    fn drop(&mut self) {
        self.mirror.writes_under_way.update(|count| count - 1);
        if self.call.is_in_doubt.get() {
            self.versions.iter().for_each(|version| self.mirror.doubt(version.key.clone()));
        }
    }
}

impl<'a> Mirror<'a> {
    pub(super) fn new(shared: &'a Shared, name: &str, mut state: TableState, iterators: Iterators) -> Self {
        let doubts = std::mem::take(&mut state.doubts);
        let refused = state.refused.drain(..).map(|refusal| (Digest::of(&refusal.key), refusal)).collect();
        let mirror = Self {
            shared,
            name: name.to_owned(),
            target_name: state.target.clone(),
            keys: state.keys.clone(),
            state: RefCell::new(state),
            doubts: RefCell::default(),
            refused: RefCell::new(refused),
            iterators: RefCell::new(iterators),
            claims: Claims::default(),
            writes_under_way: Cell::new(0),
            is_stopping: Cell::new(false),
        };
        doubts.into_iter().for_each(|key| mirror.doubt(Key::new(key)));
        mirror
    }

    pub(super) fn source(&self) -> Table<'_> {
        Table { side: &self.shared.source, name: &self.name, keys: &self.keys }
    }

    pub(super) fn target(&self) -> Table<'_> {
        Table { side: &self.shared.target, name: &self.target_name, keys: &self.keys }
    }

    pub(super) fn say(&self, text: &str) {
        (self.shared.say)(&format!("{}: {text}", self.name));
    }

    /// Returns the state to save.
    pub(super) fn checkpoint(&self) -> TableState {
        let doubts = self.doubts.borrow().values().map(|(key, _)| key.json.clone()).collect();
        let refused = self.refused.borrow().values().cloned().collect();
        TableState { doubts, refused, ..self.state.borrow().clone() }
    }

    /// Reads these keys at the source, and puts or deletes them at the target.
    pub(super) async fn refresh(&self, mut keys: Vec<Key>, lane: Lane) -> Result<(), SyncError> {
        // A batch may not name a key twice.
        keys.sort_unstable_by_key(|key| key.id);
        keys.dedup_by_key(|key| key.id);
        let batches = stream::iter(keys.chunks(READ_KEYS_MAX)).map(|keys| self.refresh_batch(keys, lane));
        batches.buffer_unordered(BATCHES_AT_ONCE).try_collect().await
    }

    async fn refresh_batch(&self, keys: &[Key], lane: Lane) -> Result<(), SyncError> {
        let _turn = self.shared.refreshes.acquire().await;
        let claim = self.claims.claim(keys.iter().map(|key| key.id).collect()).await;
        let began = Instant::now();
        let mut found = self.source().get(keys.iter().collect(), lane).await?;
        if found.len() < keys.len() {
            // A new source of the same name lacks every item, and a new target has its own.
            self.check_tables().await?;
        }
        let versions: Vec<Version> =
            keys.iter().map(|key| Version { key: key.clone(), item: found.remove(&key.id) }).collect();
        let writes =
            stream::iter(versions.chunks(WRITE_ITEMS_MAX)).map(|batch| self.write(batch.iter().collect(), lane));
        writes.buffer_unordered(BATCHES_AT_ONCE).try_collect::<()>().await?;
        let mut doubts = self.doubts.borrow_mut();
        for key in keys {
            if doubts.get(&key.id).is_some_and(|(_, settles_at)| *settles_at <= began) {
                doubts.remove(&key.id);
            }
        }
        claim.refreshed();
        Ok(())
    }

    /// Writes one batch of claimed keys. Items that the target refuses are noted.
    pub(super) async fn write(&self, batch: Vec<&Version>, lane: Lane) -> Result<(), SyncError> {
        if self.write_unless_refused(batch.clone(), lane).await?.is_none() {
            return Ok(());
        }
        // One bad item makes the whole batch fail.
        for version in batch {
            let Some(reason) = self.write_unless_refused(vec![version], lane).await? else { continue };
            let refusal = Refusal { key: version.key.json.clone(), reason };
            let mut refused = self.refused.borrow_mut();
            if refused.insert(version.key.id, refusal.clone()).is_none() {
                self.say(&format!("the target refuses the item {}: {}", refusal.key, refusal.reason));
            }
            if refused.len() > REFUSED_MAX {
                return Err(SyncError::Conflict(format!(
                    "the target refuses more than {REFUSED_MAX} items of `{}`",
                    self.name
                )));
            }
        }
        Ok(())
    }

    /// Returns the reason if the target refuses the batch for its content.
    async fn write_unless_refused(&self, mut batch: Vec<&Version>, lane: Lane) -> Result<Option<String>, SyncError> {
        let (mut stuck_since, mut backoff) = (Instant::now(), Backoff::new());
        while !batch.is_empty() {
            let unprocessed = match self.send_batch(&batch, lane).await {
                Err(SyncError::Request { fault, .. }) if fault.blames_items() => return Ok(Some(fault.to_string())),
                sent => sent?,
            };
            if unprocessed.len() < batch.len() {
                (stuck_since, backoff) = (Instant::now(), Backoff::new());
            }
            for Version { key, .. } in &batch {
                if unprocessed.contains(&key.id) {
                    // A write that has timed out within the server is also returned as unprocessed.
                    self.doubt(key.clone());
                } else {
                    self.refused.borrow_mut().remove(&key.id);
                }
            }
            batch.retain(|version| unprocessed.contains(&version.key.id));
            if !batch.is_empty() {
                self.shared.target.throttled();
                self.shared.target.pause_for_rest("BatchWriteItem", stuck_since, &mut backoff).await?;
            }
        }
        Ok(None)
    }

    /// Returns the keys that the target has left unprocessed.
    async fn send_batch(&self, versions: &[&Version], lane: Lane) -> Result<BTreeSet<Digest>, SyncError> {
        if self.is_stopping.get() {
            return std::future::pending().await;
        }
        let mut request = json!({"RequestItems": {}});
        request["RequestItems"][&self.target_name] = versions.iter().map(|version| write_request(version)).collect();
        self.writes_under_way.update(|count| count + 1);
        let writing =
            Writing { mirror: self, versions, call: Call::of_items("BatchWriteItem", request, lane, versions.len()) };
        let mut reply = self.shared.target.send(&writing.call).await?;
        let rest = take_array(&mut reply, &format!("/UnprocessedItems/{}", self.target_name)).unwrap_or_default();
        let id_of = |request: &Value| {
            let key = Key::of_item(
                request.pointer("/PutRequest/Item").or(request.pointer("/DeleteRequest/Key"))?,
                &self.keys,
            )?;
            versions.iter().any(|version| version.key.id == key.id).then_some(key.id)
        };
        rest.iter().map(id_of).collect::<Option<_>>().ok_or_else(|| self.shared.target.bad_reply("BatchWriteItem"))
    }

    fn doubt(&self, key: Key) {
        self.doubts.borrow_mut().insert(key.id, (key, Instant::now() + self.shared.late_write));
    }

    /// Waits while so many keys are in doubt that the state would grow large.
    pub(super) async fn keep_doubts_few(&self) {
        while self.doubts.borrow().len() >= DOUBTS_MAX {
            sleep(TICK).await;
        }
    }

    /// Fails if the source is another table now, or has another stream.
    async fn check_source(&self) -> Result<(), SyncError> {
        let found = self.source().find().await?;
        let state = self.state.borrow();
        let table = check_identity(self.source(), found, &state.source_identity)?;
        let may_be_gone = state.cut_over == CutOver::Begun && table.latest_stream().is_none();
        if state.stream.is_some() && state.stream.as_deref() != table.latest_stream() && !may_be_gone {
            return Err(SyncError::StreamChanged { table: self.name.clone() });
        }
        Ok(())
    }

    pub(super) async fn check_tables(&self) -> Result<(), SyncError> {
        try_join(self.check_source(), self.check_target()).await.map(drop)
    }

    pub(super) async fn check_target(&self) -> Result<(), SyncError> {
        let found = self.target().find().await?;
        check_identity(self.target(), found, &self.state.borrow().target_identity).map(drop)
    }

    /// Notes this in the state, because the evidence expires with the stream's records.
    pub(super) fn source_went_back(&self) -> SyncError {
        self.state.borrow_mut().source_went_back = true;
        SyncError::SourceWentBack { table: self.name.clone() }
    }

    /// Tries the refused items again, and returns how many are still refused.
    pub(super) async fn retry_refused(&self) -> Result<usize, SyncError> {
        let keys = self.refused.borrow().values().map(|refusal| Key::new(refusal.key.clone())).collect();
        self.refresh(keys, Lane::Scan).await?;
        Ok(self.refused_count())
    }

    pub(super) fn refused_count(&self) -> usize {
        self.refused.borrow().len()
    }

    /// Settles doubts, tries refused items again and checks the tables, until something fails.
    pub(super) async fn maintain(&self) -> Result<Infallible, SyncError> {
        let (mut checked_at, mut retried_at) = (Instant::now(), Instant::now());
        loop {
            sleep(TICK).await;
            let now = Instant::now();
            let due = self.doubts.borrow().values().filter(|(_, at)| *at <= now).map(|(key, _)| key.clone()).collect();
            self.refresh(due, Lane::Stream).await?;
            if checked_at.elapsed() >= CHECK_EVERY {
                self.check_tables().await?;
                checked_at = Instant::now();
            }
            if retried_at.elapsed() >= self.shared.late_write {
                self.retry_refused().await?;
                retried_at = Instant::now();
            }
        }
    }

    /// Returns at a moment when no write is under way, and none can still take effect.
    pub(super) async fn settled(&self) {
        if !self.doubts.borrow().is_empty() {
            let seconds = self.shared.late_write.as_secs();
            self.say(&format!("waiting about {seconds} s, because a write without an answer may still take effect"));
        }
        while !self.doubts.borrow().is_empty() || !self.claims.is_idle() {
            sleep(TICK).await;
        }
    }

    /// Lets no further write begin, and waits for those that are under way.
    pub(super) async fn stop_writing(&self) {
        self.is_stopping.set(true);
        while self.writes_under_way.get() > 0 {
            sleep(TICK).await;
        }
    }
}

/// Fails unless the table that was found is the one with which the job began.
pub(super) fn check_identity(
    table: Table<'_>,
    found: Option<Description>,
    identity: &str,
) -> Result<Description, SyncError> {
    found.filter(|found| found.identity() == identity).ok_or_else(|| {
        SyncError::Conflict(format!(
            "`{}` at the {} is gone, or is not the table with which this job began: remove the state file to begin again",
            table.name, table.side.name
        ))
    })
}

fn write_request(Version { key, item }: &Version) -> Value {
    match item {
        Some(item) => json!({"PutRequest": {"Item": item}}),
        None => json!({"DeleteRequest": {"Key": key.json}}),
    }
}
