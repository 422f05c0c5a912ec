//! Deletes the items whose TTL attribute lies in the past.
//!
//! ```text
//!   a table's list by TTL ──▶ the due items whose sequencer is here ──▶ item::expiry ──▶ deletes
//! ```
//!
//! It keeps a pace of its own, because it must keep up with the writers: it leaves half of the time
//! to requests. A delete is conditional and removes only the version that met the condition, so a
//! renewed item stays. If the node dies, the partition's next sequencer takes over.
//!
//! The node may have missed a change of the setting. So it first finds an item due, then confirms
//! its metadata, and only then deletes the item. Expiry pauses while the metadata has no leader.

use std::time::Duration;

use futures_util::future::join_all;
use slipring_dynamo::indexes::partition_set::PartitionSet;
use slipring_item::due_list::DueList;
use slipring_item::expiry::{expired_by, removal};
use slipring_item::{Item, Step, TableBinding, TableSchema};
use slipring_messages::TraceId;
use slipring_messages::cluster::View;
use slipring_messages::index::ListDue;
use slipring_messages::metadata::ConfirmMetadata;
use slipring_messages::modify::Modify;
use slipring_util::backoff::Backoff;
use tokio::time::{Instant, sleep};

use super::pace;
use crate::background::{self, BackgroundJob, JobError, Outcome};
use crate::cluster::Cluster;

/// The pause between two rounds while a purge waits for them.
const PURGE_INTERVAL: Duration = Duration::from_secs(3);

/// Starts the deletion of expired items. One worker does this for the whole node.
pub(crate) fn start(cluster: &Cluster) {
    let interval = Duration::from_secs(cluster.config().garbage.walk_interval_s);
    let expirer = ItemExpirer { cluster: cluster.clone(), interval };
    background::start_after(interval, cluster, expirer);
}

/// Makes a round through all tables in each step.
struct ItemExpirer {
    cluster: Cluster,
    /// The pause between two rounds.
    interval: Duration,
}

impl BackgroundJob for ItemExpirer {
    const NAME: &str = "expiry";

    fn backoff(&self) -> Backoff {
        Backoff::between(self.interval, self.interval)
    }

    async fn step(&mut self) -> Result<Outcome, JobError> {
        let view = self.cluster.view();
        let round_began = Instant::now();
        let mut failure = None;
        for table in view.tables.iter() {
            let Some(attribute) = &table.settings.ttl_attribute else { continue };
            // A table that fails does not hold up the others.
            let walk = Walk { cluster: &self.cluster, table, attribute, round_began };
            failure = walk.run().await.err().or(failure);
        }
        let is_awaited = view.purges.due_values_ms().is_some();
        let pause = if is_awaited { PURGE_INTERVAL.min(self.interval) } else { self.interval };
        failure.map_or(Ok(Outcome::Idle(pause)), Err)
    }

    fn is_news(before: &View, now: &View) -> bool {
        before.purges.due_values_ms() != now.purges.due_values_ms()
    }
}

/// The expired items of one table.
struct Walk<'a> {
    cluster: &'a Cluster,
    table: &'a TableSchema,
    attribute: &'a str,
    /// When the current round through all tables began.
    round_began: Instant,
}

impl Walk<'_> {
    async fn run(&self) -> Result<(), JobError> {
        let mut next = ListDue::first(DueList::Expiring, self.table, PartitionSet::default(), self.cluster.now_ms());
        while let Some(list) = next.filter(|_| self.is_expiring()) {
            let mut began = Instant::now();
            let page = self.cluster.send(ListDue { partitions: self.own_partitions(), ..list }).await??;
            let now_ms = self.cluster.now_ms();
            let items = page.items.into_iter().filter_map(|(_, bytes)| Item::from_bytes(&bytes).ok());
            let mut removals = items.filter_map(|item| self.removal(&item, now_ms)).peekable();
            if removals.peek().is_some() {
                self.cluster.send(ConfirmMetadata).await??;
            }
            while removals.peek().is_some() && self.is_expiring() {
                let burst = removals.by_ref().take(pace::burst(self.round_began.elapsed()));
                join_all(burst.map(|removal| self.delete(removal))).await;
                sleep(began.elapsed()).await;
                began = Instant::now();
            }
            sleep(began.elapsed()).await;
            next = page.next;
        }
        Ok(())
    }

    /// Whether items still expire by this attribute. None expires during a restore, because the
    /// restore ends by comparing the table with its backup.
    fn is_expiring(&self) -> bool {
        let view = self.cluster.view();
        view.stored_table(&self.table.storage_name()).is_some_and(|table| {
            table.settings.ttl_attribute.as_deref() == Some(self.attribute) && !table.settings.later.is_restoring
        })
    }

    fn own_partitions(&self) -> PartitionSet {
        let view = self.cluster.view();
        let table = view.stored_table(&self.table.storage_name());
        view.ring().partition_ids().filter(|partition| view.sequencer(*partition, table) == Some(&view.local)).collect()
    }

    /// Returns the conditional delete for an item, if it has expired.
    fn removal(&self, item: &Item, now_ms: u64) -> Option<Modify> {
        let until = expired_by(item, self.attribute, now_ms)?;
        Some(Modify {
            trace: TraceId::default(),
            table: TableBinding::of(self.table).to_string(),
            key: self.table.key_of(item).ok()?.to_bytes(),
            step: Step::Expire(removal(self.attribute, until)),
            timeout_ms: None,
        })
    }

    /// An item that could not be deleted is found again in the next round.
    async fn delete(&self, removal: Modify) {
        let outcome = self.cluster.send(removal).await;
        let is_deleted = outcome.is_ok_and(|outcome| outcome.is_ok_and(|modified| modified.old.is_some()));
        if is_deleted {
            self.cluster.metrics().garbage.items_expired.inc();
        }
    }
}
