//! Where the requests of a worker's HTTP surfaces go: the recipients of its actors, and the cluster
//! as it is.
//!
//! The DynamoDB API and the KV API send their messages through it. It decides nothing, and knows
//! nothing of replication.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime};

use actix::Recipient;
use tokio::sync::watch;
use tokio::time::timeout;

use super::gathering::Gathering;
use super::item_counts::Census;
use crate::messages::TraceId;
use crate::messages::backup::BackupRecipients;
use crate::messages::client::{Delete, Get, GetFromPrimaries, Put, Query, Scan};
use crate::messages::cluster::View;
use crate::messages::index::{DescribeIndexes, QueryIndex};
use crate::messages::metadata::ChangeTables;
use crate::messages::modify::{Modify, ReadSurely};
use crate::messages::transaction::{TransactGet, TransactWrite};

/// How long a node waits to hear of a table that it does not know: another one may have created it
/// a moment ago.
const HEARSAY: Duration = Duration::from_millis(200);

/// How long a worker waits to hear of a table that its node has just created: that comes from
/// another thread, which may be slow.
pub(super) const CREATED: Duration = Duration::from_secs(5);

/// Where requests go, on one worker.
pub struct Store {
    /// Puts by quorum.
    pub put: Gathering<Put>,
    /// Gets.
    pub get: Gathering<Get>,
    /// Gets that no stand-in answers.
    pub get_from_primaries: Gathering<GetFromPrimaries>,
    /// Deletes by quorum.
    pub delete: Recipient<Delete>,
    /// Gets that no acknowledged write is missing from.
    pub surely: Recipient<ReadSurely>,
    /// Items of one partition key.
    pub query: Recipient<Query>,
    /// Items in the order of an index.
    pub query_index: Recipient<QueryIndex>,
    /// How far indexes are.
    pub indexes: Recipient<DescribeIndexes>,
    /// Backups of this node.
    pub backups: BackupRecipients,
    /// Slices of a table.
    pub scan: Recipient<Scan>,
    /// Changes that depend on what an item is.
    pub modify: Recipient<Modify>,
    /// Changes of several items, all or none.
    pub transact_write: Recipient<TransactWrite>,
    /// Reads of several items at one time.
    pub transact_get: Recipient<TransactGet>,
    /// Changes of tables.
    pub change_tables: Recipient<ChangeTables>,
    /// The cluster as it is.
    pub views: watch::Receiver<Arc<View>>,
    /// The wall clock, in ms since the Unix epoch.
    pub wall: Arc<dyn Fn() -> u64 + Send + Sync>,
    /// Names requests.
    pub traces: Traces,
    /// How many items tables have.
    pub census: Census,
}

/// Numbers for requests, different in each worker's life.
pub struct Traces(AtomicU64);

impl Traces {
    /// Numbers from here on.
    pub fn from(first: u64) -> Self {
        Self(AtomicU64::new(first))
    }

    pub(super) fn next(&self) -> TraceId {
        TraceId(self.0.fetch_add(1, Ordering::Relaxed))
    }
}

impl Store {
    /// The time that the node goes by.
    pub(super) fn time(&self) -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_millis((self.wall)())
    }

    pub(super) fn view(&self) -> Arc<View> {
        Arc::clone(&*self.views.borrow())
    }

    /// The view, as soon as the table is in it. Other nodes may know a table that this one does not
    /// know yet, so it waits a moment for that.
    pub(super) async fn view_with(&self, table: &str) -> Arc<View> {
        let view = self.view();
        if view.table(table).is_none() && view.members.len() > 1 {
            self.hear_of(table, HEARSAY).await;
        }
        self.view()
    }

    /// The same for the end of a table's restore.
    pub(super) async fn view_with_restored(&self, table: &str) -> Arc<View> {
        self.wait_for(HEARSAY, |view| view.table(table).is_none_or(|table| !table.settings.later.is_restoring)).await;
        self.view()
    }

    /// Waits until this worker knows a table of this name, and no longer than that.
    pub(super) async fn hear_of(&self, table: &str, patience: Duration) {
        self.wait_for(patience, |view| view.table(table).is_some()).await;
    }

    /// Waits until this worker knows of a change that has been made, and no longer than that takes.
    pub(super) async fn wait_until(&self, is_so: impl Fn(&View) -> bool) {
        self.wait_for(CREATED, is_so).await;
    }

    async fn wait_for(&self, patience: Duration, is_so: impl Fn(&View) -> bool) {
        let mut views = self.views.clone();
        // Nothing heard is an answer, too.
        let _ = timeout(patience, views.wait_for(|view| is_so(view))).await;
    }
}
