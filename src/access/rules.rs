//! The role that each operation of the DynamoDB API needs, and what it needs that role for.

use super::need::Role::{self, Admin, Read, Write};
use super::need::{Action, Part, Resource};
use Subject::{Cluster, Elements, PartOfTable, Table, TableOrAll, TableOrNone};

/// What a key must have a right to for an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Subject {
    /// The table that the request names, or one of its indexes.
    Table,
    /// A part of this kind, such as a `stream`, and never the table itself.
    PartOfTable(&'static str),
    /// The table that the request names, or else all tables.
    TableOrAll,
    /// The table that the request names, if it names one.
    TableOrNone,
    /// The table, and objects in a bucket. A role must cover the whole cluster.
    Cluster,
    /// Each of the request's elements, which has an action of its own.
    Elements,
}

/// What an operation needs of an access key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rule {
    /// The action that is named after the operation. A statement that writes needs a higher role,
    /// which is checked once it is parsed.
    pub action: Action,
    pub subject: Subject,
}

impl Rule {
    /// The rules of the operations that this server implements.
    pub const IMPLEMENTED: &[Self] = &[
        Self::new("BatchExecuteStatement", Read, Elements),
        Self::new("BatchGetItem", Read, Table),
        Self::new("BatchWriteItem", Write, Table),
        Self::new("CreateBackup", Admin, Table),
        Self::new("CreateTable", Admin, Table),
        Self::new("DeleteBackup", Admin, PartOfTable("backup")),
        Self::new("DeleteItem", Write, Table),
        Self::new("DeleteTable", Admin, Table),
        Self::new("DescribeBackup", Read, PartOfTable("backup")),
        Self::new("DescribeContinuousBackups", Read, Table),
        Self::new("DescribeEndpoints", Read, TableOrNone),
        Self::new("DescribeExport", Read, PartOfTable("export")),
        Self::new("DescribeImport", Read, PartOfTable("import")),
        Self::new("DescribeLimits", Read, TableOrNone),
        Self::new("DescribeStream", Read, PartOfTable("stream")),
        Self::new("DescribeTable", Read, Table),
        Self::new("DescribeTimeToLive", Read, Table),
        Self::new("ExecuteStatement", Read, Elements),
        Self::new("ExecuteTransaction", Read, Elements),
        Self::new("ExportTableToPointInTime", Admin, Cluster),
        Self::new("GetItem", Read, Table),
        Self::new("GetRecords", Read, PartOfTable("stream")),
        Self::new("GetShardIterator", Read, PartOfTable("stream")),
        Self::new("ImportTable", Admin, Cluster),
        Self::new("ListBackups", Read, TableOrAll),
        Self::new("ListExports", Read, TableOrAll),
        Self::new("ListImports", Read, TableOrAll),
        Self::new("ListStreams", Read, TableOrNone),
        Self::new("ListTables", Read, TableOrNone),
        Self::new("ListTagsOfResource", Read, Table),
        Self::new("PutItem", Write, Table),
        Self::new("Query", Read, Table),
        Self::new("RestoreTableFromBackup", Admin, PartOfTable("backup")),
        Self::new("RestoreTableToPointInTime", Admin, Table),
        Self::new("Scan", Read, Table),
        Self::new("SearchVectors", Read, Table),
        Self::new("TagResource", Admin, Table),
        Self::new("TransactGetItems", Read, Elements),
        Self::new("TransactWriteItems", Write, Elements),
        Self::new("UntagResource", Admin, Table),
        Self::new("UpdateContinuousBackups", Admin, Table),
        Self::new("UpdateItem", Write, Table),
        Self::new("UpdateTable", Admin, Table),
        Self::new("UpdateTimeToLive", Admin, Table),
    ];

    /// The rules of the operations on features that this server lacks.
    const ABSENT: &[Self] = &[
        Self::new("DeleteResourcePolicy", Admin, TableOrNone),
        Self::new("GetResourcePolicy", Read, TableOrNone),
        Self::new("PutResourcePolicy", Admin, TableOrNone),
        Self::new("DescribeContributorInsights", Read, TableOrNone),
        Self::new("ListContributorInsights", Read, TableOrNone),
        Self::new("UpdateContributorInsights", Admin, TableOrNone),
        Self::new("DescribeKinesisStreamingDestination", Read, TableOrNone),
        Self::new("DisableKinesisStreamingDestination", Admin, TableOrNone),
        Self::new("EnableKinesisStreamingDestination", Admin, TableOrNone),
        Self::new("UpdateKinesisStreamingDestination", Admin, TableOrNone),
        Self::new("CreateGlobalTable", Admin, TableOrNone),
        Self::new("DescribeGlobalTable", Read, TableOrNone),
        Self::new("DescribeGlobalTableSettings", Read, TableOrNone),
        Self::new("DescribeTableReplicaAutoScaling", Read, TableOrNone),
        Self::new("ListGlobalTables", Read, TableOrNone),
        Self::new("UpdateGlobalTable", Admin, TableOrNone),
        Self::new("UpdateGlobalTableSettings", Admin, TableOrNone),
        Self::new("UpdateTableReplicaAutoScaling", Admin, TableOrNone),
        Self::new("CancelBulkOperation", Admin, TableOrNone),
        Self::new("DescribeBulkOperation", Read, TableOrNone),
        Self::new("ListBulkOperations", Read, TableOrNone),
        Self::new("StartBulkPutItems", Admin, TableOrNone),
    ];

    const fn new(name: &'static str, role: Role, subject: Subject) -> Self {
        Self { action: Action::new(name, role), subject }
    }

    /// Returns the actions of all operations, including those that this server lacks.
    pub(crate) fn actions() -> impl Iterator<Item = Action> {
        Self::IMPLEMENTED.iter().chain(Self::ABSENT).map(|rule| rule.action)
    }

    /// Finds the rule of an operation. Like a policy, this ignores case.
    ///
    /// The API calls it at compile time, so an operation without a rule does not compile.
    pub const fn of(operation: &str) -> Option<Self> {
        match find(Self::IMPLEMENTED, operation) {
            Some(rule) => Some(rule),
            None => find(Self::ABSENT, operation),
        }
    }

    /// Returns what the requests of an operation concern if an operator names this resource.
    pub fn resource_meant<'a>(operation: &str, typed: &'a str) -> Resource<'a> {
        match (Self::of(operation).map(|rule| rule.subject), Resource::typed(typed)) {
            (Some(PartOfTable(kind)), Resource::Table(table, Part::Whole)) => Resource::Table(table, Part::All(kind)),
            (_, resource) => resource,
        }
    }
}

const fn find(mut rules: &[Rule], operation: &str) -> Option<Rule> {
    while let [rule, rest @ ..] = rules {
        if rule.action.name.eq_ignore_ascii_case(operation) {
            return Some(*rule);
        }
        rules = rest;
    }
    None
}
