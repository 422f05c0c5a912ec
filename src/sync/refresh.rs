//! Makes keys of the target equal to those of the source. Unless it is certain that the source has
//! changed an item, the target's is saved first.

use std::time::Duration;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use slipring_item::Raw;
use tokio::time::{Instant, sleep};

use super::error::SyncError;
use super::items::{Key, Version};
use super::mirror::{Mirror, TICK};
use super::rate::Lane;
use super::saved_items::file_name;
use super::table::READ_KEYS_MAX;
use super::write::WRITE_ITEMS_MAX;

/// How many batches of one page are under way at once.
pub(super) const BATCHES_AT_ONCE: usize = 4;

/// How often the tables' identities are checked, and their definitions compared.
const CHECK_EVERY: Duration = Duration::from_secs(10);

/// The occasions on which items are saved, as the names of the files have them.
const REPAIR: &str = "repair";
const INTERRUPTION: &str = "interruption";

/// Items that are saved this far apart belong to different interruptions and files.
const INTERRUPTION_GAP: Duration = Duration::from_secs(60);

/// Why keys are written.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    /// The source has changed them at this time of its clock, or later.
    ChangedSince(u64),
    Repair,
}

impl Cause {
    /// The keys were changed at an unknown time.
    pub(super) const CHANGED: Self = Self::ChangedSince(0);
}

impl Mirror<'_> {
    /// Reads these keys at the source, and puts or deletes them at the target.
    pub(super) async fn refresh(&self, mut keys: Vec<Key>, cause: Cause, lane: Lane) -> Result<(), SyncError> {
        // A batch may not name a key twice.
        keys.sort_unstable_by_key(|key| key.id);
        keys.dedup_by_key(|key| key.id);
        let batches = stream::iter(keys.chunks(READ_KEYS_MAX)).map(|keys| self.refresh_batch(keys, cause, lane));
        batches.buffer_unordered(BATCHES_AT_ONCE).try_collect().await
    }

    async fn refresh_batch(&self, keys: &[Key], cause: Cause, lane: Lane) -> Result<(), SyncError> {
        let claim = self.claims.claim(keys.iter().map(|key| key.id).collect()).await;
        let began = Instant::now();
        let apply = async |versions: Vec<Version>| {
            if versions.iter().any(|version| version.item.is_none()) {
                // A new source of the same name lacks every item, and a new target has its own.
                self.check_tables().await?;
            }
            let versions = Vec::from_iter(&versions);
            self.save_replaced(&versions, cause, lane).await?;
            let writes = stream::iter(versions.chunks(WRITE_ITEMS_MAX)).map(|batch| self.write(batch, lane));
            writes.buffer_unordered(BATCHES_AT_ONCE).try_collect().await
        };
        self.source().get(keys.iter().collect(), lane, apply).await?;
        let mut doubts = self.doubts.borrow_mut();
        for key in keys {
            if doubts.get(&key.id).is_some_and(|(_, settles_at)| *settles_at <= began) {
                doubts.remove(&key.id);
            }
        }
        claim.refreshed();
        Ok(())
    }

    /// Saves the target's items that these versions replace, if they may be the last copies.
    pub(super) async fn save_replaced(&self, versions: &[&Version], cause: Cause, lane: Lane) -> Result<(), SyncError> {
        let occasion = match cause {
            Cause::Repair => REPAIR,
            Cause::ChangedSince(time_ms) if self.was_interrupted_since(time_ms) => INTERRUPTION,
            Cause::ChangedSince(_) => return Ok(()),
        };
        let save = async |replaced: Vec<Version>| {
            let items: Vec<Raw> = replaced.into_iter().filter_map(|version| version.item).collect();
            if items.is_empty() {
                return Ok(());
            }
            self.confirm_history().await?;
            self.save(occasion, &items)
        };
        self.target().compare(versions.iter().copied(), lane, save).await
    }

    fn save(&self, occasion: &'static str, items: &[Raw]) -> Result<(), SyncError> {
        let mut files = self.files.borrow_mut();
        files.retain(|occasion, (_, written_at)| *occasion == REPAIR || written_at.elapsed() < INTERRUPTION_GAP);
        let is_new = !files.contains_key(occasion);
        let file = files.remove(occasion).map_or_else(|| file_name(self.target().name, occasion), |(file, _)| file);
        let path = self.shared.vault.save(&file, items)?;
        files.insert(occasion, (file, Instant::now()));
        if is_new {
            self.say(&format!("saving the target's items to {path} before they are replaced"));
        }
        let mut state = self.state.borrow_mut();
        state.counts.saved += items.len() as u64;
        state.saved_to = Some(path);
        Ok(())
    }

    /// Tries the refused items again, and returns how many are still refused.
    pub(super) async fn retry_refused(&self, cause: Cause) -> Result<usize, SyncError> {
        let keys = self.refused.borrow().values().map(|refusal| refusal.key.clone().into()).collect();
        self.refresh(keys, cause, Lane::Scan).await?;
        Ok(self.refused_count())
    }

    /// Settles doubts, tries refused items again and checks the tables, until something fails.
    pub(super) async fn maintain(&self) -> Result<!, SyncError> {
        let (mut checked_at, mut retried_at) = (Instant::now(), Instant::now());
        loop {
            sleep(TICK).await;
            let now = Instant::now();
            let due = self.doubts.borrow().values().filter(|(_, at)| *at <= now).map(|(key, _)| key.clone()).collect();
            self.refresh(due, Cause::CHANGED, Lane::Stream).await?;
            if checked_at.elapsed() >= CHECK_EVERY {
                self.check_tables().await?;
                self.compare_definitions().await?;
                checked_at = Instant::now();
            }
            if retried_at.elapsed() >= self.shared.late_write {
                self.retry_refused(Cause::ChangedSince(self.shared.source.time_ms())).await?;
                retried_at = Instant::now();
            }
        }
    }
}
