//! The action and the role that each operation needs.

use super::Operation;
use crate::access::{Action, Role};

impl Operation {
    /// A statement that writes needs more, which is checked once it is parsed.
    pub(super) fn role(self) -> Role {
        match self {
            Self::GetItem
            | Self::Query
            | Self::Scan
            | Self::SearchVectors
            | Self::BatchGetItem
            | Self::TransactGetItems
            | Self::DescribeTable
            | Self::DescribeTimeToLive
            | Self::DescribeContinuousBackups
            | Self::DescribeBackup
            | Self::DescribeExport
            | Self::DescribeImport
            | Self::ListTagsOfResource
            | Self::DescribeStream
            | Self::GetShardIterator
            | Self::GetRecords
            | Self::ListStreams
            | Self::ListBackups
            | Self::ListExports
            | Self::ListImports
            | Self::ListTables
            | Self::DescribeLimits
            | Self::DescribeEndpoints
            | Self::ExecuteStatement
            | Self::BatchExecuteStatement
            | Self::ExecuteTransaction => Role::Read,
            Self::PutItem | Self::UpdateItem | Self::DeleteItem | Self::BatchWriteItem | Self::TransactWriteItems => {
                Role::Write
            }
            Self::CreateTable
            | Self::UpdateTable
            | Self::DeleteTable
            | Self::UpdateTimeToLive
            | Self::UpdateContinuousBackups
            | Self::TagResource
            | Self::UntagResource
            | Self::CreateBackup
            | Self::DeleteBackup
            | Self::RestoreTableFromBackup
            | Self::RestoreTableToPointInTime
            | Self::ExportTableToPointInTime
            | Self::ImportTable => Role::Admin,
            Self::Absent(absent) => absent.role(),
        }
    }

    /// Returns the action of the same name.
    pub(crate) fn action(self) -> Action {
        Action::new(self.name(), self.role())
    }

    /// Whether it needs the actions of its elements, and none of its own name.
    pub(crate) fn needs_other_actions(self) -> bool {
        self.runs_statements() || matches!(self, Self::TransactGetItems | Self::TransactWriteItems)
    }

    pub(in crate::http) fn runs_statements(self) -> bool {
        matches!(self, Self::ExecuteStatement | Self::BatchExecuteStatement | Self::ExecuteTransaction)
    }
}
