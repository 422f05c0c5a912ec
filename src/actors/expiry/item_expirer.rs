//! Deletes the items whose TTL attribute lies in the past.
//!
//! ```text
//!   a table's list by TTL ──▶ the due items whose sequencer is here ──▶ item::expiry ──▶ deletes
//! ```
//!
//! It leaves half of the time to requests. A delete is conditional and removes only the version
//! that met the condition, so a renewed item stays. If the node dies, the partition's next
//! sequencer takes over.
//!
//! The node may have missed a change of the setting. So it first finds an item due, then confirms
//! its metadata, and only then deletes the item. Expiry pauses while the metadata has no leader.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, Context, MailboxError, Recipient};
use futures_util::future::join_all;
use slipring_dynamo::indexes::partition_set::PartitionSet;
use slipring_item::due_list::DueList;
use slipring_item::expiry::{expired_by, removal};
use slipring_item::{Item, Step, TableBinding, TableSchema};
use slipring_messages::TraceId;
use slipring_messages::cluster::{View, WallClock};
use slipring_messages::index::ListDue;
use slipring_messages::metadata::ConfirmMetadata;
use slipring_messages::modify::Modify;
use slipring_metrics::Metrics;
use slipring_system::boxed_task::spawn_boxed;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tracing::debug;

use super::pace;

/// The dependencies and settings of an [`ItemExpirer`].
pub struct ExpirerParts {
    /// Finds the expired items.
    pub due: Recipient<ListDue>,
    /// Deletes items.
    pub modify: Recipient<Modify>,
    /// Confirms that the view is current.
    pub confirm: Recipient<ConfirmMetadata>,
    /// The current view of the cluster.
    pub views: watch::Receiver<Arc<View>>,
    pub wall: WallClock,
    /// `garbage.walk_interval_s`.
    pub walk_interval: Duration,
    pub metrics: Metrics,
}

/// The actor that deletes expired items.
pub struct ItemExpirer(Rc<ExpirerParts>);

impl ItemExpirer {
    /// The first round begins when the actor starts.
    pub fn new(parts: ExpirerParts) -> Self {
        Self(Rc::new(parts))
    }
}

impl Actor for ItemExpirer {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Self::Context) {
        ctx.set_mailbox_capacity(0);
        spawn_boxed(go_round(Rc::clone(&self.0)));
    }
}

/// Goes through all tables in a loop, until the shard stops.
async fn go_round(parts: Rc<ExpirerParts>) {
    loop {
        sleep(parts.walk_interval).await;
        let view = Arc::clone(&*parts.views.borrow());
        let began = Instant::now();
        for table in view.tables.iter() {
            let Some(attribute) = &table.settings.ttl_attribute else { continue };
            let walk = Walk { parts: &parts, table, attribute, round_began: began };
            if walk.run().await.is_err() {
                return;
            }
        }
    }
}

/// The expired items of one table.
struct Walk<'a> {
    parts: &'a ExpirerParts,
    table: &'a TableSchema,
    attribute: &'a str,
    /// When the current round through all tables began.
    round_began: Instant,
}

impl Walk<'_> {
    async fn run(&self) -> Result<(), MailboxError> {
        let mut next = ListDue::first(DueList::Expiring, self.table, PartitionSet::default(), (self.parts.wall)());
        while let Some(list) = next.filter(|_| self.is_expiring()) {
            let mut began = Instant::now();
            let page = match self.parts.due.send(ListDue { partitions: self.own_partitions(), ..list }).await? {
                Ok(page) => page,
                Err(error) => {
                    debug!(%error, table = %self.table.name, "a walk through expired items has stopped early");
                    return Ok(());
                }
            };
            let now_ms = (self.parts.wall)();
            let items = page.items.into_iter().filter_map(|(_, bytes)| Item::from_bytes(&bytes).ok());
            let mut removals = items.filter_map(|item| self.removal(&item, now_ms)).peekable();
            if removals.peek().is_some()
                && let Err(error) = self.parts.confirm.send(ConfirmMetadata).await?
            {
                debug!(%error, table = %self.table.name, "expired items stay until the next round");
                return Ok(());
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
        let view = self.parts.views.borrow();
        view.stored_table(&self.table.storage_name()).is_some_and(|table| {
            table.settings.ttl_attribute.as_deref() == Some(self.attribute) && !table.settings.later.is_restoring
        })
    }

    fn own_partitions(&self) -> PartitionSet {
        let view = self.parts.views.borrow();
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
        let outcome = self.parts.modify.send(removal).await;
        let is_deleted = outcome.is_ok_and(|outcome| outcome.is_ok_and(|modified| modified.old.is_some()));
        if is_deleted {
            self.parts.metrics.garbage.items_expired.inc();
        }
    }
}
