//! The role that each operation needs, and the tables on which it needs it.
//!
//! A rule must read a table's name exactly as its operation does. Otherwise one ARN could name an
//! allowed table here and another one there.

use super::describe::table_of_arn;
use super::stream_names::ShardIterator;
use crate::config::Role::{self, Admin, Read, Write};
use crate::config::Scope;
use crate::http::dynamodb::error::ApiError;
use crate::http::dynamodb::operation::Operation;
use crate::http::dynamodb::requests::{Request, TransactWriteItem};
use crate::http::dynamodb::shapes::table_of;
use crate::http::dynamodb::signature::AccessKey;
use crate::item::partiql::Statement;

/// Refuses the whole request unless the key may do all of it.
pub(super) fn authorize(key: &AccessKey, request: &Request) -> Result<(), ApiError> {
    let (role, scope) = rule(request);
    check(key, request.operation(), role, &scope)
}

/// Refuses the whole request unless the key may run all of its statements.
pub(super) fn authorize_statements<'a>(
    key: Option<&AccessKey>,
    operation: Operation,
    statements: impl IntoIterator<Item = &'a Statement>,
) -> Result<(), ApiError> {
    let Some(key) = key else { return Ok(()) };
    let role = |statement: &Statement| if statement.is_read() { Read } else { Write };
    statements.into_iter().try_for_each(|statement| check(key, operation, role(statement), &one(&statement.table)))
}

fn check(key: &AccessKey, operation: Operation, role: Role, scope: &Scope<'_>) -> Result<(), ApiError> {
    key.rights().check(role, scope).map_err(|denial| {
        let (id, operation) = (key.id(), operation.name());
        let message = format!("User: {id} is not authorized to perform: dynamodb:{operation} because {denial}");
        ApiError::AccessDenied { message: message.into() }
    })
}

fn rule(request: &Request) -> (Role, Scope<'_>) {
    match request {
        Request::GetItem(it) => (Read, one(&it.table_name)),
        Request::Query(it) => (Read, one(&it.table_name)),
        Request::Scan(it) => (Read, one(&it.table_name)),
        Request::BatchGetItem(it) => (Read, each(it.request_items.keys().map(|name| table_of(name)))),
        Request::TransactGetItems(it) => (Read, each(it.transact_items.iter().map(|item| &*item.get.table_name))),
        Request::DescribeTable(it) => (Read, one(&it.table_name)),
        Request::DescribeTimeToLive(it) => (Read, one(&it.table_name)),
        Request::DescribeContinuousBackups(it) => (Read, one(&it.table_name)),
        Request::DescribeBackup(it) => (Read, one(table_of(&it.backup_arn))),
        Request::DescribeExport(it) => (Read, one(table_of(&it.arn))),
        Request::DescribeImport(it) => (Read, one(table_of(&it.arn))),
        Request::ListTagsOfResource(it) => (Read, one_or_all(table_of_arn(&it.resource_arn))),
        Request::DescribeStream(it) => (Read, one(table_of(&it.stream_arn))),
        Request::GetShardIterator(it) => (Read, one(table_of(&it.stream_arn))),
        Request::GetRecords(it) => {
            (Read, one_or_all(ShardIterator::parse(&it.shard_iterator).map(|it| table_of(it.arn))))
        }
        // Without a table, it leaves out the streams of other keys.
        Request::ListStreams(it) => (Read, each(it.table_name.as_deref())),
        Request::ListBackups(it) => (Read, one_or_all(it.table_name.as_deref().map(table_of))),
        Request::ListExports(it) => (Read, one_or_all(it.table.as_deref().map(table_of))),
        Request::ListImports(it) => (Read, one_or_all(it.table.as_deref().map(table_of))),
        // `ListTables` leaves out the tables of other keys.
        Request::ListTables(_) | Request::DescribeLimits(_) | Request::DescribeEndpoints(_) => (Read, each([])),
        // These call `authorize_statements` once they have parsed their statements.
        Request::ExecuteStatement(_) | Request::BatchExecuteStatement(_) | Request::ExecuteTransaction(_) => {
            (Read, each([]))
        }

        Request::PutItem(it) => (Write, one(&it.table_name)),
        Request::UpdateItem(it) => (Write, one(&it.table_name)),
        Request::DeleteItem(it) => (Write, one(&it.table_name)),
        Request::BatchWriteItem(it) => (Write, each(it.request_items.keys().map(|name| table_of(name)))),
        Request::TransactWriteItems(it) => (Write, each(it.transact_items.iter().flat_map(tables_of))),

        Request::CreateTable(it) => (Admin, one(&it.table_name)),
        Request::UpdateTable(it) => (Admin, one(&it.table_name)),
        Request::DeleteTable(it) => (Admin, one(&it.table_name)),
        Request::UpdateTimeToLive(it) => (Admin, one(&it.table_name)),
        Request::UpdateContinuousBackups(it) => (Admin, one(&it.table_name)),
        Request::TagResource(it) => (Admin, one_or_all(table_of_arn(&it.resource_arn))),
        Request::UntagResource(it) => (Admin, one_or_all(table_of_arn(&it.resource_arn))),
        Request::CreateBackup(it) => (Admin, one(&it.table_name)),
        Request::DeleteBackup(it) => (Admin, one(table_of(&it.backup_arn))),
        Request::RestoreTableFromBackup(it) => (Admin, each([table_of(&it.backup_arn), &it.target_table_name])),
        Request::RestoreTableToPointInTime(it) => {
            let sources = it.source_table_name.iter().chain(&it.source_table_arn).map(|source| table_of(source));
            (Admin, each(sources.chain([&*it.target_table_name])))
        }
        // These use the node's key for the bucket, where the exports of all tables may lie.
        Request::ExportTableToPointInTime(_) | Request::ImportTable(_) => (Admin, Scope::AllTables),
    }
}

fn one(table: &str) -> Scope<'_> {
    each([table])
}

fn each<'a>(tables: impl IntoIterator<Item = &'a str>) -> Scope<'a> {
    Scope::Tables(tables.into_iter().collect())
}

fn one_or_all(table: Option<&str>) -> Scope<'_> {
    table.map_or(Scope::AllTables, one)
}

fn tables_of(
    TransactWriteItem { condition_check, put, delete, update }: &TransactWriteItem,
) -> impl Iterator<Item = &str> {
    let named = [
        condition_check.as_ref().map(|check| &*check.table_name),
        put.as_ref().map(|put| &*put.table_name),
        delete.as_ref().map(|delete| &*delete.table_name),
        update.as_ref().map(|update| &*update.table_name),
    ];
    named.into_iter().flatten()
}
