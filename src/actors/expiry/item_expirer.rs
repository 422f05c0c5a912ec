//! Deletes the items whose TTL attribute lies in the past.
//!
//! ```text
//!   each partition whose sequencer is here ──▶ a slice of the table ──▶ item::expiry ──▶ deletes
//! ```
//!
//! It scans continuously, and pauses after each slice so that requests go first. A delete is
//! conditional and removes only the version that met the condition, so a renewed item stays. If the
//! node dies, the partition's next sequencer takes over.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, Context, MailboxError, Recipient};
use futures_util::{StreamExt as _, stream};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tracing::debug;

use super::pace::Pace;
use crate::actors::sequencer::modify_in_turn::newest;
use crate::dynamo::ring::PartitionId;
use crate::item::expiry::{expired_by, removal};
use crate::item::{Item, Step, TableSchema};
use crate::messages::TraceId;
use crate::messages::client::{Scan, ScanCursor};
use crate::messages::cluster::{View, WallClock};
use crate::messages::modify::Modify;
use crate::messages::transaction::ReadRecords;
use crate::metrics::Metrics;
use crate::system::boxed_task::spawn_boxed;

/// How many items are read at once.
const SLICE: u32 = 256;

/// The dependencies and settings of an [`ItemExpirer`].
pub struct ExpirerParts {
    /// Reads slices of tables.
    pub records: Recipient<ReadRecords>,
    /// Deletes items.
    pub modify: Recipient<Modify>,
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
    /// The scan begins when the actor starts.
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

/// Scans all tables in a loop, until the coordinator stops.
async fn go_round(parts: Rc<ExpirerParts>) {
    loop {
        sleep(parts.walk_interval).await;
        let view = Arc::clone(&*parts.views.borrow());
        let began = Instant::now();
        for table in view.tables.iter() {
            let Some(attribute) = &table.settings.ttl_attribute else { continue };
            for partition in view.ring().partition_ids() {
                let walk = Walk { parts: &parts, table, attribute, partition, round_began: began };
                if walk.run().await.is_err() {
                    return;
                }
            }
        }
    }
}

/// One table in one partition.
struct Walk<'a> {
    parts: &'a ExpirerParts,
    table: &'a TableSchema,
    attribute: &'a str,
    partition: PartitionId,
    /// When the current round through all tables began.
    round_began: Instant,
}

impl Walk<'_> {
    async fn run(&self) -> Result<(), MailboxError> {
        let mut next = Some(ScanCursor { partition: self.partition, after: None });
        while let Some(cursor) = next.filter(|_| self.is_due_here()) {
            let reply = match self.parts.records.send(ReadRecords(self.slice(cursor))).await? {
                Ok(reply) => reply,
                Err(error) => {
                    debug!(%error, table = %self.table.name, "a walk through expired items has stopped early");
                    return Ok(());
                }
            };
            next = reply.next;
            if reply.items.is_empty() {
                continue;
            }
            let now_ms = (self.parts.wall)();
            let items = reply.items.into_iter().filter_map(newest).filter_map(|bytes| Item::from_bytes(&bytes).ok());
            let removals: Vec<Modify> = items.filter_map(|item| self.removal(&item, now_ms)).collect();
            let pace = Pace::after(self.round_began.elapsed());
            for burst in removals.chunks(pace.burst) {
                let began = Instant::now();
                stream::iter(burst).for_each_concurrent(pace.together, |removal| self.delete(removal)).await;
                sleep(Pace::pause(began.elapsed())).await;
            }
            if removals.is_empty() {
                sleep(Pace::pause(Duration::ZERO)).await;
            }
        }
        Ok(())
    }

    /// Whether items still expire by this attribute, and it is this node that deletes them. None
    /// expires during a restore, because the restore ends by comparing the table with its backup.
    fn is_due_here(&self) -> bool {
        let view = self.parts.views.borrow();
        let Some(table) = view.tables.iter().find(|table| table.id == self.table.id) else { return false };
        table.settings.ttl_attribute.as_deref() == Some(self.attribute)
            && !table.settings.later.is_restoring
            && view.sequencer(self.partition, Some(table)) == Some(&view.local)
    }

    /// Reads from one replica only, because each delete checks the item again.
    fn slice(&self, cursor: ScanCursor) -> Scan {
        Scan {
            trace: TraceId::BACKGROUND,
            table: self.table.name.to_string(),
            cursor: Some(cursor),
            until: Some(PartitionId(self.partition.0 + 1)),
            limit: SLICE,
            r: Some(1),
            timeout_ms: None,
        }
    }

    /// Returns the conditional delete for an item, if it has expired.
    fn removal(&self, item: &Item, now_ms: u64) -> Option<Modify> {
        let until = expired_by(item, self.attribute, now_ms)?;
        Some(Modify {
            trace: TraceId::default(),
            table: self.table.name.to_string(),
            key: self.table.key_of(item).ok()?.to_bytes(),
            step: Step::Expire(removal(self.attribute, until)),
            timeout_ms: None,
        })
    }

    /// An item that could not be deleted is found again in the next round.
    async fn delete(&self, removal: &Modify) {
        let outcome = self.parts.modify.send(removal.clone()).await;
        let is_deleted = outcome.is_ok_and(|outcome| outcome.is_ok_and(|modified| modified.old.is_some()));
        if is_deleted {
            self.parts.metrics.garbage.items_expired.inc();
        }
    }
}
