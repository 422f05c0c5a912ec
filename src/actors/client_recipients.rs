//! Where the requests of clients go on a worker: what the bridge and HTTP have in common.

use std::sync::Arc;

use actix::Recipient;
use tokio::sync::watch;

use crate::messages::backup::BackupRecipients;
use crate::messages::client::{Delete, Get, GetFromPrimaries, Put, Query, Scan};
use crate::messages::cluster::{TakeLeave, View};
use crate::messages::index::{DescribeIndexes, QueryIndex};
use crate::messages::metadata::ChangeTables;
use crate::messages::modify::{Modify, ReadSurely};
use crate::messages::together::Together;
use crate::messages::transaction::{TransactGet, TransactWrite};

/// Where the requests of clients go, whichever way they come.
#[derive(Clone)]
pub struct ClientRecipients {
    /// Writes an item.
    pub put: Recipient<Together<Put>>,
    /// Reads an item.
    pub get: Recipient<Together<Get>>,
    /// Deletes an item.
    pub delete: Recipient<Delete>,
    /// Reads a slice of a table.
    pub scan: Recipient<Scan>,
    /// Reads items of one partition key.
    pub query: Recipient<Query>,
    /// Reads items in the order of an index.
    pub query_index: Recipient<QueryIndex>,
    /// Changes an item as it is.
    pub modify: Recipient<Modify>,
    /// Changes several items.
    pub transact_write: Recipient<TransactWrite>,
    /// Reads several items at one time.
    pub transact_get: Recipient<TransactGet>,
    /// Changes the tables.
    pub change_tables: Recipient<ChangeTables>,
}

/// What a worker gives to its HTTP API.
#[derive(Clone)]
pub struct WorkerDoors {
    /// The same as for its bridge.
    pub clients: ClientRecipients,
    /// Reads that no stand-in answers.
    pub get_from_primaries: Recipient<Together<GetFromPrimaries>>,
    /// Reads that no acknowledged write is missing from.
    pub surely: Recipient<ReadSurely>,
    /// How far indexes are.
    pub indexes: Recipient<DescribeIndexes>,
    /// Backups of this node.
    pub backups: BackupRecipients,
    /// The cluster as it is.
    pub views: watch::Receiver<Arc<View>>,
    /// Ends the connections of its bridge.
    pub leave: Recipient<TakeLeave>,
}
