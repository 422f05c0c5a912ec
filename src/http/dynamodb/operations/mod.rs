//! Executes the operations. Typed requests become messages to the actors, and the actors' results
//! become replies.
//!
//! ```text
//!   Request ── validate against the table's schema
//!           ──▶ Get, Put, Delete, Query, Scan, Modify, ChangeTables ──▶ Reply
//! ```
//!
//! | file | contents |
//! |---|---|
//! | `access`, `reach` | the actions and the resources that each request needs |
//! | `facts`, `parameters` | what the conditions of a policy can ask about a request |
//! | `table` | a table's schema, and key validation with DynamoDB's messages |
//! | `legacy` | the legacy parameters, as conditions, projections and updates |
//! | `items`, `queries`, `batches`, `transactions` | item operations |
//! | `statements`, `selects` | PartiQL's operations; the pages of a `SELECT` |
//! | `select_plan`, `branches` | what a `SELECT` reads; the queries of its `WHERE` |
//! | `admin_statements` | the statements that arrive over the bridge |
//! | `page`, `index_view` | one page of a query or scan; an index as a request sees it |
//! | `tables`, `definitions`, `describe`, `settings` | table operations |
//! | `table_update`, `throughput` | `UpdateTable`; billing modes and their units |
//! | `vectors`, `vector_definitions` | `SearchVectors`; the definitions of vector indexes |
//! | `backups`, `overrides` | table backups; the settings that a restore overrides |
//! | `archives`, `restore_window` | point-in-time recovery; the times that it offers |
//! | `transfers`, `transfer_view` | exports and imports |
//! | `streams`, `stream_names`, `stream_record` | DynamoDB Streams; its names; its records |
//! | `capacity`, `collections` | consumed capacity; item collection metrics |
//! | `quotas` | DynamoDB's limits that span several parameters |
//! | `failures` | converts the actors' errors to API errors |
//!
//! A request has passed the check of its access key before it gets here.
//!
//! Nothing here knows how items are replicated. Every write goes to the sequencer of its key, which
//! serializes the writes of that key.

mod absent;
mod access;
mod admin_statements;
mod archives;
mod backups;
mod batches;
mod branches;
mod capacity;
mod collections;
mod definitions;
mod describe;
mod encryption;
mod facts;
mod failures;
mod index_view;
mod items;
mod legacy;
mod overrides;
mod page;
mod parameters;
mod queries;
mod quotas;
mod reach;
mod restore_window;
mod select_plan;
mod selects;
mod settings;
mod statements;
mod stream_names;
mod stream_record;
mod streams;
mod table;
mod table_update;
mod tables;
mod throughput;
mod transactions;
mod transfer_view;
mod transfers;
mod vector_definitions;
mod vectors;

use std::sync::Arc;

use slipring_messages::cluster::View;

use super::arn;
use super::endpoint::{Api, Caller, Reply};
use super::error::ApiError;
use super::expressions;
use super::requests::Request;
use crate::assumptions;
use crate::store::{Store, is_ready};
pub(crate) use batches::Quota;
pub(crate) use facts::FactFinder;
pub(crate) use reach::Reach;
pub use select_plan::refusal_of_select;
pub(crate) use stream_record::LambdaRecord;
use table::Table;

impl Api for Store {
    async fn run(&self, request: Request, caller: &Caller<'_>) -> Result<Reply, ApiError> {
        assumptions::noting(async {
            let outcome = match request {
                Request::PutItem(put) => self.put_item(*put).await,
                Request::GetItem(get) => self.get_item(*get).await,
                // Boxed, so that puts and gets do not carry a future as large as the largest one.
                request => Box::pin(self.run_any(request, caller)).await,
            };
            self.checking_refusal(outcome).await
        })
        .await
    }

    async fn view_with_all(&self, tables: &[String], _: &Caller<'_>) -> Result<Option<Arc<View>>, ApiError> {
        let has_all = |view: &View| tables.iter().all(|table| is_ready(view, table));
        self.view_where(has_all).await.map(Some).map_err(failures::of_get)
    }
}

impl Store {
    /// Like [`Api::run`], but a batch returns the items beyond `quota` as unprocessed.
    pub(crate) async fn run_part_of_batch(
        &self,
        request: Request,
        quota: Quota,
        caller: &Caller<'_>,
    ) -> Result<Reply, ApiError> {
        match request {
            Request::BatchGetItem(batch) => Box::pin(self.batch_get(*batch, quota)).await,
            Request::BatchWriteItem(batch) => Box::pin(self.batch_write(*batch, quota)).await,
            request => self.run(request, caller).await,
        }
    }

    /// SDKs do not retry an invalid request, so it must be invalid for the current tables.
    async fn checking_refusal<T>(&self, outcome: Result<T, ApiError>) -> Result<T, ApiError> {
        if outcome.as_ref().is_err_and(failures::is_invalid) {
            Box::pin(self.check_refusal()).await.map_err(failures::of_get)?;
        }
        outcome
    }

    async fn run_any(&self, request: Request, caller: &Caller<'_>) -> Result<Reply, ApiError> {
        if is_about_definitions(&request) {
            self.confirmed_view().await.map_err(failures::of_get)?;
        }
        match request {
            Request::PutItem(put) => self.put_item(*put).await,
            Request::GetItem(get) => self.get_item(*get).await,
            Request::UpdateItem(update) => self.update_item(*update).await,
            Request::DeleteItem(delete) => self.delete_item(*delete).await,
            Request::Query(query) => self.run_query(*query).await,
            Request::Scan(scan) => self.run_scan(*scan).await,
            Request::SearchVectors(search) => self.run_search(*search).await,
            Request::BatchGetItem(batch) => self.batch_get(*batch, Quota::UNLIMITED).await,
            Request::BatchWriteItem(batch) => self.batch_write(*batch, Quota::UNLIMITED).await,
            Request::ExecuteStatement(execute) => self.execute_statement(*execute).await,
            Request::BatchExecuteStatement(batch) => self.execute_batch(*batch).await,
            Request::ExecuteTransaction(execute) => self.execute_transaction(*execute).await,
            Request::CreateTable(create) => self.create_table(*create, caller).await,
            Request::UpdateTable(update) => self.update_table(*update, caller).await,
            Request::DeleteTable(delete) => self.delete_table(*delete, caller).await,
            Request::DescribeTable(describe) => self.describe_table(*describe, caller).await,
            Request::ListTables(list) => Ok(self.list_tables(&list, caller)),
            Request::CreateBackup(create) => self.create_backup(*create, caller).await,
            Request::DescribeBackup(describe) => self.describe_backup(*describe, caller).await,
            Request::DeleteBackup(delete) => self.delete_backup(*delete, caller).await,
            Request::ListBackups(list) => self.list_backups(*list, caller).await,
            Request::RestoreTableFromBackup(restore) => self.restore_table(*restore, caller).await,
            Request::UpdateContinuousBackups(update) => self.update_continuous_backups(*update).await,
            Request::DescribeContinuousBackups(describe) => self.describe_continuous_backups(*describe).await,
            Request::RestoreTableToPointInTime(restore) => self.restore_time(*restore, caller).await,
            Request::ExportTableToPointInTime(export) => self.export_table(*export, caller).await,
            Request::ImportTable(import) => self.import_table(*import, caller).await,
            Request::DescribeExport(describe) => self.describe_export(*describe, caller).await,
            Request::DescribeImport(describe) => self.describe_import(*describe, caller).await,
            Request::ListExports(list) => self.list_exports(*list, caller).await,
            Request::ListImports(list) => self.list_imports(*list, caller).await,
            Request::ListStreams(list) => self.list_streams(&list, caller),
            Request::DescribeStream(describe) => self.describe_stream(*describe, caller).await,
            Request::GetShardIterator(get) => self.get_shard_iterator(*get, caller).await,
            Request::GetRecords(get) => self.get_records(*get, caller).await,
            Request::TagResource(tag) => self.tag(*tag).await,
            Request::UntagResource(untag) => self.untag(*untag).await,
            Request::ListTagsOfResource(list) => self.list_tags(*list).await,
            Request::DescribeTimeToLive(describe) => self.describe_ttl(*describe).await,
            Request::UpdateTimeToLive(update) => self.update_ttl(*update).await,
            Request::DescribeLimits(_) => Ok(settings::limits()),
            Request::DescribeEndpoints(_) => Ok(settings::endpoints(caller)),
            Request::TransactGetItems(get) => self.transact_get(*get).await,
            Request::TransactWriteItems(write) => self.transact_write(*write).await,
            Request::Absent(asked) => self.answer_absent(*asked).await,
        }
    }

    /// Finds a table that this API can serve, even one that is being restored.
    async fn any_table(&self, name: &str) -> Result<Table, ApiError> {
        Table::find(self.view_with(name).await.map_err(failures::of_get)?, name)
    }

    /// Finds a table for an item operation. A table that is still being restored counts as missing.
    async fn table(&self, name_or_arn: &str) -> Result<Table, ApiError> {
        let name = arn::table_in(self.account, name_or_arn)?;
        let table = self.any_table(name).await?;
        if table.settings.later.is_restoring { Err(ApiError::table_not_found()) } else { Ok(table) }
    }
}

/// Whether the answer follows from the definitions of tables, and no replica would check them.
fn is_about_definitions(request: &Request) -> bool {
    matches!(
        request,
        Request::UpdateTable(_)
            | Request::DeleteTable(_)
            | Request::DescribeTable(_)
            | Request::ListTables(_)
            | Request::CreateBackup(_)
            | Request::RestoreTableFromBackup(_)
            | Request::UpdateContinuousBackups(_)
            | Request::DescribeContinuousBackups(_)
            | Request::RestoreTableToPointInTime(_)
            | Request::ExportTableToPointInTime(_)
            | Request::ImportTable(_)
            | Request::ListStreams(_)
            | Request::DescribeStream(_)
            | Request::TagResource(_)
            | Request::UntagResource(_)
            | Request::ListTagsOfResource(_)
            | Request::DescribeTimeToLive(_)
            | Request::UpdateTimeToLive(_)
    )
}
