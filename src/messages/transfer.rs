//! Exports of tables to buckets, and imports from there, in the layout of DynamoDB.

use actix::Message;
use serde::{Deserialize, Serialize};
use slipring_dynamo::node_id::NodeId;
use slipring_item::{TableDefinition, TableSchema, VectorIndex};

use super::admin::AdminError;

/// An export or an import.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transfer {
    /// Identifies both the transfer and its task.
    pub id: u64,
    /// The client's idempotency token.
    pub token: Option<String>,
    /// A hash of the request, by which a repetition is recognized.
    pub request: u64,
    /// The node that runs the transfer.
    pub node: NodeId,
    /// When it began, in ms since the Unix epoch.
    pub began_ms: u64,
    pub table: TableSchema,
    pub table_arn: String,
    pub bucket: String,
    /// The common prefix of the transfer's files in the bucket.
    pub prefix: String,
    pub direction: Direction,
    /// The result, or `None` while the transfer is running.
    pub end: Option<TransferEnd>,
    /// The vector indexes of the table that an import creates.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub vector_indexes: Vec<VectorIndex>,
}

impl Transfer {
    /// The table that an import creates.
    pub fn definition(&self) -> TableDefinition {
        TableDefinition { schema: self.table.clone(), vector_indexes: self.vector_indexes.clone() }
    }
}

/// Whether a transfer is an export or an import.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Direction {
    /// An export from the table's archive.
    Export {
        /// The point in time to export, in ms since the Unix epoch.
        at_ms: u64,
    },
    /// An import into a new table.
    Import(ImportForm),
}

/// The format of the files of an import.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImportForm {
    /// Whether the files are compressed with gzip.
    pub is_gzip: bool,
    /// The delimiter of CSV files. `None` means lines of DynamoDB JSON.
    pub delimiter: Option<u8>,
    /// The names of the columns. `None` takes them from the first line of each file.
    pub header: Option<Vec<String>>,
}

/// The result of a transfer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransferEnd {
    /// When it ended, in ms since the Unix epoch.
    pub at_ms: u64,
    /// Items that were transferred.
    pub items: u64,
    /// The size of those items, in bytes.
    pub bytes: u64,
    /// The number of imported records that are not valid items of the table.
    pub refused: u64,
    /// Why it failed, or why the first record was refused.
    pub failure: Option<String>,
}

/// A request about transfers. The reply lists them, oldest first, or says why they cannot be read.
#[derive(Clone, Debug, Message)]
#[rtype(result = "Result<Result<Vec<Transfer>, String>, AdminError>")]
pub enum AskTransfers {
    /// Starts a transfer. If its id is taken, returns the existing transfer and starts nothing.
    Begin(Box<Transfer>),
    /// Returns the transfer with this id.
    Show(u64),
    /// Returns all transfers.
    List,
}

impl Transfer {
    /// Whether items leave the cluster.
    #[must_use]
    pub const fn is_export(&self) -> bool {
        matches!(self.direction, Direction::Export { .. })
    }

    /// Returns the name of the transfer in the DynamoDB API.
    #[must_use]
    pub fn arn(&self) -> String {
        format!("{}/{}/{:016x}", self.table_arn, if self.is_export() { "export" } else { "import" }, self.id)
    }

    /// Returns the folder of an export's files in the bucket.
    #[must_use]
    pub fn export_folder(&self) -> String {
        let folder = format!("{}/AWSDynamoDB/{:016x}", self.prefix.trim_end_matches('/'), self.id);
        folder.trim_start_matches('/').to_owned()
    }
}
