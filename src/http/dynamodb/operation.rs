//! The operations of the API, and the header that names one.

use slipring_access::{Action, Role, Rule};

use super::absent::AbsentOperation;
use super::error::ApiError;
use super::shapes::conform::conform;
use super::shapes::{self, Shape, Structure};

/// Declares each operation once: its name, and the shape of its parameters.
macro_rules! operations {
    ($($name:ident: $shape:path, $doc:literal;)+) => {
        /// An operation of DynamoDB or of its streams.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
        pub enum Operation {
            $(#[doc = $doc] $name,)+
            /// An operation on a feature that this server lacks.
            Absent(AbsentOperation),
        }

        impl Operation {
            /// All operations but those on absent features.
            pub const ALL: &[Self] = &[$(Self::$name),+];

            /// The name, as in the API reference.
            #[must_use]
            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$name => stringify!($name),)+
                    Self::Absent(absent) => absent.name(),
                }
            }

            pub(crate) fn from_name(name: &str) -> Option<Self> {
                match name {
                    $(stringify!($name) => Some(Self::$name),)+
                    _ => AbsentOperation::from_name(name).map(Self::Absent),
                }
            }

            /// Returns the action of the same name.
            pub(crate) fn action(self) -> Action {
                match self {
                    $(Self::$name => const { Rule::of(stringify!($name)).expect("it has a rule").action },)+
                    Self::Absent(absent) => absent.action(),
                }
            }

            /// Returns the shape of the operation's parameters.
            pub(super) fn shape(self) -> &'static Structure {
                match self {
                    $(Self::$name => &$shape,)+
                    Self::Absent(absent) => absent.shape(),
                }
            }
        }
    };
}

operations! {
    BatchExecuteStatement: shapes::statements::BATCH_EXECUTE_STATEMENT, "Runs PartiQL statements, each by itself.";
    BatchGetItem: shapes::batches::BATCH_GET_ITEM, "Reads items of several tables by their keys.";
    BatchWriteItem: shapes::batches::BATCH_WRITE_ITEM, "Puts and deletes items of several tables.";
    CreateBackup: shapes::backups::CREATE_BACKUP, "Takes a backup of a table.";
    CreateTable: shapes::tables::CREATE_TABLE, "Creates a table.";
    DeleteBackup: shapes::backups::DELETE_BACKUP, "Deletes a backup.";
    DeleteItem: shapes::items::DELETE_ITEM, "Deletes an item.";
    DeleteTable: shapes::tables::DELETE_TABLE, "Deletes a table.";
    DescribeBackup: shapes::backups::DESCRIBE_BACKUP, "Describes a backup.";
    DescribeContinuousBackups: shapes::backups::DESCRIBE_CONTINUOUS_BACKUPS, "Says which times of a table can be restored.";
    DescribeEndpoints: shapes::tables::DESCRIBE_ENDPOINTS, "Says where to send requests.";
    DescribeExport: shapes::transfers::DESCRIBE_EXPORT, "Describes an export.";
    DescribeImport: shapes::transfers::DESCRIBE_IMPORT, "Describes an import.";
    DescribeLimits: shapes::tables::DESCRIBE_LIMITS, "Says how much may be provisioned.";
    DescribeStream: shapes::streams::DESCRIBE_STREAM, "Describes a stream and its shards.";
    DescribeTable: shapes::tables::DESCRIBE_TABLE, "Describes a table.";
    DescribeTimeToLive: shapes::tables::DESCRIBE_TIME_TO_LIVE, "Says which attribute makes items expire.";
    ExecuteStatement: shapes::statements::EXECUTE_STATEMENT, "Runs a PartiQL statement.";
    ExecuteTransaction: shapes::statements::EXECUTE_TRANSACTION, "Runs PartiQL statements as one transaction.";
    ExportTableToPointInTime: shapes::transfers::EXPORT_TABLE_TO_POINT_IN_TIME, "Writes a table into a bucket as it was at a time.";
    GetItem: shapes::items::GET_ITEM, "Reads an item by its key.";
    GetRecords: shapes::streams::GET_RECORDS, "Reads records of a stream.";
    GetShardIterator: shapes::streams::GET_SHARD_ITERATOR, "Returns an iterator for a place in a stream.";
    ImportTable: shapes::transfers::IMPORT_TABLE, "Makes a new table of files in a bucket.";
    ListBackups: shapes::backups::LIST_BACKUPS, "Lists the backups.";
    ListExports: shapes::transfers::LIST_EXPORTS, "Lists the exports.";
    ListImports: shapes::transfers::LIST_IMPORTS, "Lists the imports.";
    ListStreams: shapes::streams::LIST_STREAMS, "Lists the streams.";
    ListTables: shapes::tables::LIST_TABLES, "Lists the tables by name.";
    ListTagsOfResource: shapes::tables::LIST_TAGS_OF_RESOURCE, "Lists the tags of a table.";
    PutItem: shapes::items::PUT_ITEM, "Writes a whole item.";
    Query: shapes::queries::QUERY, "Reads the items of a partition key in order.";
    RestoreTableFromBackup: shapes::backups::RESTORE_TABLE_FROM_BACKUP, "Makes a new table of a backup.";
    RestoreTableToPointInTime: shapes::backups::RESTORE_TABLE_TO_POINT_IN_TIME, "Makes a new table of one as it was at a time.";
    Scan: shapes::queries::SCAN, "Reads all items.";
    SearchVectors: shapes::vectors::SEARCH_VECTORS, "Finds the items that are nearest to a vector.";
    TagResource: shapes::tables::TAG_RESOURCE, "Sets tags of a table.";
    TransactGetItems: shapes::transactions::TRANSACT_GET_ITEMS, "Reads items as they are at one time.";
    TransactWriteItems: shapes::transactions::TRANSACT_WRITE_ITEMS, "Writes all items or none.";
    UntagResource: shapes::tables::UNTAG_RESOURCE, "Removes tags of a table.";
    UpdateContinuousBackups: shapes::backups::UPDATE_CONTINUOUS_BACKUPS, "Turns the archive of a table on or off.";
    UpdateItem: shapes::items::UPDATE_ITEM, "Changes attributes of an item.";
    UpdateTable: shapes::tables::UPDATE_TABLE, "Changes a table.";
    UpdateTimeToLive: shapes::tables::UPDATE_TIME_TO_LIVE, "Says which attribute is to make items expire.";
}

/// The supported versions of the two services, which are the prefixes of `X-Amz-Target`.
const VERSION: &str = "DynamoDB_20120810";
const STREAMS_VERSION: &str = "DynamoDBStreams_20120810";

impl Operation {
    /// Returns the part of `X-Amz-Target` before the dot.
    #[must_use]
    pub fn service(self) -> &'static str {
        match self {
            Self::DescribeStream | Self::GetRecords | Self::GetShardIterator | Self::ListStreams => STREAMS_VERSION,
            _ => VERSION,
        }
    }

    /// A statement that writes needs more, which is checked once it is parsed.
    pub(super) fn role(self) -> Role {
        self.action().role
    }

    pub(crate) fn runs_statements(self) -> bool {
        matches!(self, Self::ExecuteStatement | Self::BatchExecuteStatement | Self::ExecuteTransaction)
    }

    /// Fits hand-written parameters to this operation, and returns those that it would ignore.
    pub fn conform(self, parameters: &mut serde_json::Value) -> Vec<String> {
        let mut unknown = Vec::new();
        conform(parameters, Shape::Structure(self.shape()), "", &mut unknown);
        unknown
    }

    /// Reads the header `X-Amz-Target`, such as `DynamoDB_20120810.GetItem`.
    ///
    /// # Errors
    ///
    /// [`ApiError::UnknownOperation`] if the header is missing, belongs to another service, or
    /// names an unknown operation.
    pub fn from_target(target: Option<&[u8]>) -> Result<Self, ApiError> {
        let (service, name) = target
            .and_then(|target| std::str::from_utf8(target).ok())
            .and_then(|target| target.trim().split_once('.'))
            .ok_or(ApiError::UnknownOperation { message: None })?;
        let operation = Self::from_name(name).filter(|operation| operation.service() == service);
        operation.ok_or(ApiError::UnknownOperation { message: None })
    }
}

impl ApiError {
    /// Returns the error as `operation` reports it. Single-item writes prefix an invalid value or
    /// expression with "1 validation error detected: ".
    #[must_use]
    pub fn in_envelope_of(self, operation: Operation) -> Self {
        match operation {
            Operation::PutItem | Operation::UpdateItem | Operation::DeleteItem => self.in_envelope(),
            _ => self,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Operation;
    use crate::dynamodb::error::ApiError;

    fn refusal(target: Option<&[u8]>) -> Option<String> {
        match Operation::from_target(target) {
            Err(ApiError::UnknownOperation { message }) => message.map(|message| message.into_owned()),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn every_operation_is_found_by_its_target() {
        for operation in Operation::ALL {
            let target = format!("{}.{}", operation.service(), operation.name());
            assert_eq!(Operation::from_target(Some(target.as_bytes())), Ok(*operation));
        }
    }

    #[test]
    fn an_unknown_operation_is_refused_without_a_message() {
        let none: [Option<&[u8]>; 9] = [
            None,
            Some(b""),
            Some(b"whatever"),
            Some(b"DynamoDB_20120810"),
            Some(b"DynamoDB_20120810."),
            Some(b"DynamoDB_20120810.ListTable"),
            Some(b"DynamoDB_20120810.getItem"),
            Some(b"DynamoDBStreams_20120810.ListTables"),
            Some(b"DynamoDB_20120810.\xFF"),
        ];
        for target in none {
            assert_eq!(refusal(target), None, "{target:?}");
        }
    }
}
