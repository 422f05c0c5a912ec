//! The pages that a restore sends straight to the replicas of a table that serves no client yet.
//! `actors::backup::page_writer` says when that is safe.

use actix::Message;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use slipring_dynamo::record_key::RecordKey;
use slipring_dynamo::ring::PartitionId;
use slipring_dynamo::versions::version::{Dot, ReplicaId};
use thiserror::Error;

use super::LinkError;
use super::replica::WriteReplicaError;

/// Stores items under a version that every other write outranks. The request is idempotent.
///
/// The reply comes once the items are durable. A page without items only asks for a receipt.
#[derive(Clone, Debug, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<PageReceipt, RestorePageError>")]
pub struct RestorePage {
    /// The ring epoch that the sender knows.
    pub epoch: u64,
    pub partition: PartitionId,
    /// The dot of every item's version.
    pub dot: Dot,
    /// They belong to one table and to this partition, and have different keys.
    pub items: Vec<RestoredItem>,
}

/// One item of a [`RestorePage`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoredItem {
    pub key: RecordKey,
    /// The encoded item.
    pub item: Bytes,
    /// When the item expires, in ms since the Unix epoch.
    pub expires_at_ms: Option<u64>,
}

/// The reply to [`RestorePage`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PageReceipt {
    /// The replica's data directory and its generation.
    pub replica: ReplicaId,
    /// The share of the time that the replica gives to background work.
    pub speed_percent: u8,
}

/// Why a replica has not acknowledged a page. It may have stored some or all of the items.
#[derive(Clone, Debug, PartialEq, Eq, Error, Serialize, Deserialize)]
pub enum RestorePageError {
    #[error("a key of the page was written while the replica looked it up")]
    Overtaken,
    #[error(transparent)]
    Write(#[from] WriteReplicaError),
    #[error(transparent)]
    Link(#[from] LinkError),
}
