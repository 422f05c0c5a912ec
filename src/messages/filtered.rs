//! Queries and scans that have a [`Pushdown`].
//!
//! ```text
//!  FilteredRead       API to coordinator: read the next rows of a range, an index or a table
//!  FilteredReads      API to coordinator: read those of several partition keys
//!  FilterRanges       coordinator to a replica that may answer alone: filter ranges of a table
//!  FilterIndex        the same for the entries of an index
//!  SurveyPartitions   coordinator to replica: say which partitions hold records, and where
//!                     their logs end
//! ```

use std::sync::Arc;

use actix::Message;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use slipring_dynamo::indexes::entry::EntryPlace;
use slipring_dynamo::indexes::partition_set::PartitionSet;
use slipring_dynamo::leaders::log::Position;
use slipring_dynamo::record_key::RecordKey;
use slipring_dynamo::ring::PartitionId;
use slipring_dynamo::versions::siblings::Version;

use super::TraceId;
use super::client::{GetError, QueryRanges, QueryReply, ScanCursor, ScanReply};
use super::index::{IndexSlice, QueryIndexError, ReadIndex, ReadIndexError};
use super::pushdown::{Filtered, Pushdown, Verdict};
use super::replica::{ReadReplicaError, ScanRanges, ScanSlice};
use super::search::{SearchPlace, Slice};

/// A pushdown, and the size of the items at which its read ends.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct BoundedPushdown {
    pub pushdown: Arc<Pushdown>,
    /// The read ends with the first item that takes the sum of the sizes beyond this.
    pub max_size: usize,
    /// How many of the first items a replica may sum. It needs `FeatureLevel::SAFE_DEFAULTS`. No
    /// sum reaches beyond these items or beyond `max_size`, so a page never ends inside one.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub summable: usize,
}

fn is_zero(count: &usize) -> bool {
    *count == 0
}

/// Reads about as many rows as the slice's limit says.
#[derive(Clone, Debug, PartialEq, Message)]
#[rtype(result = "Result<Rows, QueryIndexError>")]
pub struct FilteredRead {
    pub slice: Slice,
    pub bounded: BoundedPushdown,
    /// Whether the read need not see the latest writes.
    pub is_eventual: bool,
}

/// The reply has rows for each range that was begun. Only the last of those can be incomplete.
#[derive(Clone, Debug, PartialEq, Message)]
#[rtype(result = "Result<Vec<Rows<Bytes>>, GetError>")]
pub struct FilteredReads {
    pub query: QueryRanges,
    pub bounded: BoundedPushdown,
}

/// Makes a coordinator apply all pushdowns itself, and make no survey. Tests compare the pages of
/// such a coordinator with the usual ones.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "()")]
pub struct ReadPlainly;

/// The visible items of a slice, whether or not they have passed the filter. Each has a row, unless
/// it is part of a sum.
#[derive(Clone, Debug, PartialEq)]
pub struct Rows<P = SearchPlace> {
    pub rows: Vec<Row>,
    /// Where the next slice begins. `None` after the last slice.
    pub next: Option<P>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Row {
    pub place: RowPlace,
    pub verdict: Verdict,
}

/// Where an item was found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RowPlace {
    Table(RecordKey),
    Index(EntryPlace),
}

impl<P> Rows<P> {
    pub fn map_next<Q>(self, map: impl FnOnce(P) -> Q) -> Rows<Q> {
        Rows { rows: self.rows, next: self.next.map(map) }
    }

    fn into_versions(self) -> (Vec<Vec<Version>>, Option<P>) {
        (self.rows.into_iter().map(|row| row.verdict.into_versions()).collect(), self.next)
    }
}

impl RowPlace {
    /// Returns the item's key, as `Key::to_bytes` encodes it.
    pub fn item_key(&self) -> &[u8] {
        match self {
            Self::Table(key) => key.key(),
            Self::Index(place) => place.item_key(),
        }
    }

    pub fn as_bytes(&self) -> &Bytes {
        match self {
            Self::Table(key) => key.as_bytes(),
            Self::Index(place) => place.as_bytes(),
        }
    }

    pub fn record(&self) -> Option<&RecordKey> {
        match self {
            Self::Table(key) => Some(key),
            Self::Index(_) => None,
        }
    }

    pub fn into_entry(self) -> Option<EntryPlace> {
        match self {
            Self::Table(_) => None,
            Self::Index(place) => Some(place),
        }
    }
}

impl From<Rows<Bytes>> for QueryReply {
    fn from(rows: Rows<Bytes>) -> Self {
        let (items, next) = rows.into_versions();
        Self { items, next }
    }
}

impl From<Rows<ScanCursor>> for ScanReply {
    fn from(rows: Rows<ScanCursor>) -> Self {
        let (items, next) = rows.into_versions();
        Self { items, next }
    }
}

/// What a replica needs to filter its records for a coordinator.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct FilterTerms {
    pub bounded: BoundedPushdown,
    /// The coordinator's time, which decides what has expired.
    pub now_ms: u64,
    /// Where the logs of a majority have ended, for a consistent read. The replica waits until its
    /// records are complete through these entries, or else fails with `Unfilled`.
    pub log_ends: Occupied,
}

/// Like [`ScanRanges`], for a replica that answers alone.
#[derive(Clone, Debug, PartialEq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<Vec<ScanSlice<Filtered>>, ReadReplicaError>")]
pub struct FilterRanges {
    pub scan: ScanRanges,
    pub terms: FilterTerms,
}

impl FilterRanges {
    /// Returns the partition whose shard takes the request.
    pub fn first_partition(&self) -> PartitionId {
        self.scan.ranges.first().map_or(PartitionId(0), |(partition, _)| *partition)
    }
}

/// Like [`ReadIndex`], for a replica that answers alone.
#[derive(Clone, Debug, PartialEq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<IndexSlice<Filtered>, ReadIndexError>")]
pub struct FilterIndex {
    pub read: ReadIndex,
    pub terms: FilterTerms,
}

/// Asks which of these partitions may hold a record of a table on this replica.
#[derive(Clone, Debug, PartialEq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<Occupied, ReadReplicaError>")]
pub struct SurveyPartitions {
    pub trace: TraceId,
    /// The ring epoch that the sender knows.
    pub epoch: u64,
    /// The name under which the table is stored.
    pub table: String,
    pub partitions: PartitionSet,
}

/// Partitions, each with the position of the last entry in its log.
pub type Occupied = Vec<(PartitionId, Position)>;
