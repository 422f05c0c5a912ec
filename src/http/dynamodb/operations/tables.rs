//! Create, change, delete, describe and list tables.

use std::collections::BTreeSet;

use super::definitions::{
    check_definitions, first_of_parts, index_schema, keys, limits, set_global_indexes, set_local_indexes, undefined,
};
use super::describe::Standing;
use super::{Store, describe, failures};
use crate::http::dynamodb::endpoint::{Caller, Reply};
use crate::http::dynamodb::error::ApiError;
use crate::http::dynamodb::requests::{
    AttributeDefinition, BillingMode, CreateTable, DeleteTable, DescribeTable, GlobalSecondaryIndexUpdate, ListTables,
    OnDemandThroughput, ProvisionedThroughput, ScalarType, SseSpecification, StreamSpecification, TableClass, Tag,
    UpdateTable,
};
use crate::item::{
    Billing, Conflict, Echoed, IndexLimits, KeyAttribute, KeyKind, SettingChange, TableId, TableName, TableSchema,
    TableSettings,
};
use crate::messages::index::DescribeIndexes;
use crate::messages::metadata::ChangeTables;
use crate::metadata::TableChange;

/// The most names that one reply to `ListTables` has.
const NAMES_MAX: usize = 100;

/// The shortest name that requests may have.
const NAME_CHARS_MIN: usize = 3;

impl Store {
    pub(super) async fn create_table(&self, create: CreateTable, caller: &Caller<'_>) -> Result<Reply, ApiError> {
        let schema = self.schema(&create)?;
        self.change(&create.table_name, TableChange::Create(schema)).await?;
        self.hear_of(&create.table_name, crate::http::store::CREATED).await;
        let table = self.table(&create.table_name).await?;
        Ok(Reply::object(|out| {
            out.name("TableDescription");
            describe::write(out, &table, &Standing::just("ACTIVE"), caller);
        }))
    }

    pub(super) async fn describe_table(&self, asked: DescribeTable, caller: &Caller<'_>) -> Result<Reply, ApiError> {
        let table = self.known_table(&asked.table_name).await?;
        let partitions = self.view().ring().partitions();
        let counts = self.census.look(&table, partitions, &self.scan, self.traces.next());
        let building = self.unfinished_indexes(&table).await;
        let status = if table.settings.later.is_restoring { "CREATING" } else { "ACTIVE" };
        let standing = Standing { status, counts, building };
        Ok(Reply::object(|out| {
            out.name("Table");
            describe::write(out, &table, &standing, caller);
        }))
    }

    pub(super) async fn delete_table(&self, delete: DeleteTable, caller: &Caller<'_>) -> Result<Reply, ApiError> {
        let table = self.known_table(&delete.table_name).await?;
        let name = table.name.clone();
        self.change(&delete.table_name, TableChange::Drop { table: name }).await?;
        Ok(Reply::object(|out| {
            out.name("TableDescription");
            describe::write(out, &table, &Standing::just("DELETING"), caller);
        }))
    }

    pub(super) async fn update_table(&self, update: UpdateTable, caller: &Caller<'_>) -> Result<Reply, ApiError> {
        let table = self.table_to_change(&update.table_name).await?;
        let mut changes = changes(&table, &update)?;
        let mut next = echoed(
            table.settings.echoed.clone(),
            update.on_demand_throughput.as_ref(),
            update.sse_specification.as_ref(),
        );
        if table.settings.billing != Billing::PayPerRequest && update.billing_mode == Some(BillingMode::PayPerRequest) {
            next.by_request_since_ms = Some((self.wall)());
        }
        if next != table.settings.echoed {
            changes.push(SettingChange::Echo(next));
        }
        if changes.is_empty() && !update.is_for_the_service() {
            return Err(ApiError::validation(
                "At least one of ProvisionedThroughput, BillingMode, UpdateStreamEnabled, GlobalSecondaryIndexUpdates or SSESpecification or ReplicaUpdates is required",
            ));
        }
        let added = changes.iter().filter_map(|change| match change {
            SettingChange::AddIndex(index, _) => Some(index.name.clone()),
            _ => None,
        });
        // A new index is not whole before this answer.
        let building: BTreeSet<String> = added.collect();
        let table = if changes.is_empty() { table } else { self.configured(table, changes).await? };
        let status = if building.is_empty() { "ACTIVE" } else { "UPDATING" };
        let standing = Standing { building, ..Standing::just(status) };
        Ok(Reply::object(|out| {
            out.name("TableDescription");
            describe::write(out, &table, &standing, caller);
        }))
    }

    /// The names of the global indexes that not all nodes have built.
    async fn unfinished_indexes(&self, table: &super::Table) -> BTreeSet<String> {
        if table.settings.global_indexes.is_empty() {
            return BTreeSet::new();
        }
        let asked = DescribeIndexes { table: Some(table.name.to_string()) };
        let rows = self.indexes.send(asked).await.ok().and_then(Result::ok).unwrap_or_default();
        rows.into_iter().filter(|row| !row.is_built()).map(|row| row.index).collect()
    }

    /// The table after the changes.
    async fn configured(&self, table: super::Table, changes: Vec<SettingChange>) -> Result<super::Table, ApiError> {
        let name = table.name.as_str();
        let would_change = table.configured(&changes).is_ok_and(|next| next != table.settings);
        self.change(name, TableChange::Configure { table: table.name.clone(), changes }).await?;
        if would_change {
            // This worker hears of it a moment later than the log.
            self.wait_until(|view| view.table(name).is_none_or(|now| now.settings != table.settings)).await;
        }
        self.known_table(name).await
    }

    pub(super) fn list_tables(&self, list: &ListTables) -> Reply {
        let view = self.view();
        let start = list.exclusive_start_table_name.as_deref().unwrap_or_default();
        let limit = list.limit.and_then(|limit| usize::try_from(limit).ok()).unwrap_or(NAMES_MAX).min(NAMES_MAX);
        let shown = view.tables.iter().filter(|table| table.conflict == Conflict::Lww);
        // A shorter name can be chosen elsewhere, and no operation of this API takes it.
        let shown = shown.map(|table| table.name.as_str()).filter(|name| name.len() >= NAME_CHARS_MIN);
        let mut names = shown.filter(|name| *name > start);
        let page: Vec<&str> = names.by_ref().take(limit).collect();
        let more = names.next().is_some();
        Reply::object(|out| {
            out.name("TableNames").texts(&page);
            if let Some(last) = page.last().filter(|_| more) {
                out.name("LastEvaluatedTableName").text(last);
            }
        })
    }

    /// A table, or what operations on tables say where there is none.
    pub(super) async fn known_table(&self, name: &str) -> Result<super::Table, ApiError> {
        self.any_table(name).await.map_err(|error| match error {
            ApiError::ResourceNotFound { .. } => ApiError::no_such_table(name),
            error => error,
        })
    }

    /// A table that is being restored keeps its settings until it is `ACTIVE`.
    pub(super) async fn table_to_change(&self, name: &str) -> Result<super::Table, ApiError> {
        self.view_with_restored(name).await;
        let table = self.known_table(name).await?;
        if table.settings.later.is_restoring {
            return Err(ApiError::ResourceInUse { message: format!("Table is being restored: {name}").into() });
        }
        Ok(table)
    }

    pub(super) async fn change(&self, name: &str, change: TableChange) -> Result<(), ApiError> {
        let answer = self.change_tables.send(ChangeTables { change }).await?;
        answer.map(|_| ()).map_err(|error| failures::of_change(error, name))
    }

    pub(super) fn schema(&self, create: &CreateTable) -> Result<TableSchema, ApiError> {
        let defined = &create.attribute_definitions;
        let (partition, sort) = keys(&create.key_schema)?;
        let mut settings = TableSettings {
            created_ms: (self.wall)(),
            uuid: uuid::Uuid::new_v4().as_u128(),
            attributes: defined.iter().map(key_attribute).collect(),
            billing: billing(create.billing_mode, create.provisioned_throughput.as_ref())?,
            is_infrequent: create.table_class == Some(TableClass::StandardInfrequentAccess),
            deletion_protected: create.deletion_protection_enabled.unwrap_or(false),
            echoed: echoed(Echoed::default(), create.on_demand_throughput.as_ref(), create.sse_specification.as_ref()),
            tags: create.tags.iter().flatten().map(|Tag { key, value }| (key.clone(), value.clone())).collect(),
            ..TableSettings::default()
        };
        check_stream(create.stream_specification.as_ref())?;
        set_local_indexes(&mut settings, create.local_secondary_indexes.as_deref().unwrap_or_default())?;
        let billing = settings.billing;
        set_global_indexes(&mut settings, create.global_secondary_indexes.as_deref().unwrap_or_default(), |index| {
            new_index_billing(billing, &index.index_name, index.provisioned_throughput.as_ref())
        })?;
        check_definitions(partition, sort, &settings)?;
        let attribute = |name: &str| {
            let found = settings.attributes.iter().find(|known| known.name == name);
            found.cloned().ok_or_else(|| undefined([name], &settings.attributes))
        };
        let schema = TableSchema {
            name: table_name(&create.table_name)?,
            id: TableId::default(),
            partition_key: attribute(partition)?,
            sort_key: sort.map(attribute).transpose()?,
            n: None,
            r: None,
            w: None,
            conflict: Conflict::Lww,
            settings,
        };
        schema.validate().map_err(|error| ApiError::validation(error.to_string()))?;
        Ok(schema)
    }
}

impl UpdateTable {
    /// Whether it asks for something that the service has and this server accepts without a use for
    /// it.
    fn is_for_the_service(&self) -> bool {
        self.on_demand_throughput.is_some() || self.warm_throughput.is_some() || self.sse_specification.is_some()
    }
}

/// With what is asked for now.
pub(super) fn echoed(
    before: Echoed,
    on_demand: Option<&OnDemandThroughput>,
    encryption: Option<&SseSpecification>,
) -> Echoed {
    let units = |asked: &OnDemandThroughput| [asked.max_read_request_units, asked.max_write_request_units];
    let encrypted_with = match encryption {
        None => before.encrypted_with,
        Some(asked) if asked.enabled != Some(true) => None,
        Some(asked) => Some(asked.kms_master_key_id.clone().unwrap_or_default()),
    };
    Echoed { on_demand: on_demand.map(units).or(before.on_demand), encrypted_with, ..before }
}

fn table_name(name: &str) -> Result<TableName, ApiError> {
    TableName::new(name).map_err(|error| ApiError::validation(error.to_string()))
}

fn key_attribute(definition: &AttributeDefinition) -> KeyAttribute {
    let kind = match definition.attribute_type {
        ScalarType::S => KeyKind::S,
        ScalarType::N => KeyKind::N,
        ScalarType::B => KeyKind::B,
    };
    KeyAttribute { name: definition.attribute_name.clone(), kind }
}

/// A stream can only be off.
fn check_stream(asked: Option<&StreamSpecification>) -> Result<(), ApiError> {
    let Some(asked) = asked else { return Ok(()) };
    if asked.stream_enabled {
        return Err(ApiError::validation("Streams are not supported by this server: leave StreamSpecification out"));
    }
    match asked.stream_view_type {
        None => Ok(()),
        Some(_) => Err(ApiError::validation(
            "One or more parameter values were invalid: StreamViewType cannot be specified when StreamEnabled is false",
        )),
    }
}

fn billing(mode: Option<BillingMode>, throughput: Option<&ProvisionedThroughput>) -> Result<Billing, ApiError> {
    match (mode, throughput) {
        (Some(BillingMode::PayPerRequest), Some(_)) => Err(ApiError::validation(
            "One or more parameter values were invalid: Neither ReadCapacityUnits nor WriteCapacityUnits can be specified when BillingMode is PAY_PER_REQUEST",
        )),
        (Some(BillingMode::PayPerRequest), None) => Ok(Billing::PayPerRequest),
        (_, Some(throughput)) => Ok(provisioned(throughput)),
        (_, None) => Err(ApiError::validation(
            "One or more parameter values were invalid: ReadCapacityUnits and WriteCapacityUnits must both be specified when BillingMode is PROVISIONED",
        )),
    }
}

pub(super) fn provisioned(throughput: &ProvisionedThroughput) -> Billing {
    Billing::Provisioned { read: throughput.read_capacity_units, write: throughput.write_capacity_units }
}

fn index_billing(table: Billing, throughput: Option<&ProvisionedThroughput>) -> Billing {
    throughput.map_or(table, provisioned)
}

/// An index that is created with its table says what is provisioned for it where its table does,
/// and only there.
fn new_index_billing(
    table: Billing,
    index: &str,
    throughput: Option<&ProvisionedThroughput>,
) -> Result<Billing, ApiError> {
    let invalid =
        |what: String| Err(ApiError::validation(format!("One or more parameter values were invalid: {what}")));
    match (table, throughput) {
        (Billing::Provisioned { .. }, None) => {
            invalid(format!("ProvisionedThroughput is not specified for index: {index}"))
        }
        (Billing::PayPerRequest, Some(_)) => invalid(format!(
            "ProvisionedThroughput should not be specified for index: {index} when BillingMode is PAY_PER_REQUEST"
        )),
        (table, throughput) => Ok(index_billing(table, throughput)),
    }
}

/// What an `UpdateTable` changes.
fn changes(table: &TableSchema, update: &UpdateTable) -> Result<Vec<SettingChange>, ApiError> {
    let mut changes = Vec::new();
    check_stream(update.stream_specification.as_ref())?;
    match (update.billing_mode, &update.provisioned_throughput) {
        (None, None) => {}
        (None, Some(_)) if table.settings.billing == Billing::PayPerRequest => {
            return Err(ApiError::validation(
                "One or more parameter values were invalid: Neither ReadCapacityUnits nor WriteCapacityUnits can be specified when BillingMode is PAY_PER_REQUEST",
            ));
        }
        (mode, throughput) => {
            let next = billing(mode, throughput.as_ref())?;
            check_throughput_changes(table.settings.billing, next)?;
            changes.push(SettingChange::Billing(next));
        }
    }
    changes.extend(update.deletion_protection_enabled.map(SettingChange::DeletionProtected));
    let infrequent = |class| SettingChange::Infrequent(class == TableClass::StandardInfrequentAccess);
    changes.extend(update.table_class.map(infrequent));
    let attributes: Vec<KeyAttribute> = update.attribute_definitions.iter().flatten().map(key_attribute).collect();
    for index in update.global_secondary_index_updates.iter().flatten() {
        changes.extend(index_change(table, index, &attributes)?);
    }
    Ok(changes)
}

fn check_throughput_changes(present: Billing, next: Billing) -> Result<(), ApiError> {
    match (present, next) {
        (Billing::Provisioned { read, write }, Billing::Provisioned { .. }) if present == next => {
            Err(ApiError::validation(format!(
                "The provisioned throughput for the table will not change. The requested value equals the current value. \
                 Current ReadCapacityUnits provisioned for the table: {read}. Requested ReadCapacityUnits: {read}. \
                 Current WriteCapacityUnits provisioned for the table: {write}. Requested WriteCapacityUnits: {write}. \
                 Refer to the Amazon DynamoDB Developer Guide for current limits and how to request higher limits."
            )))
        }
        _ => Ok(()),
    }
}

fn index_change(
    table: &TableSchema,
    update: &GlobalSecondaryIndexUpdate,
    attributes: &[KeyAttribute],
) -> Result<Vec<SettingChange>, ApiError> {
    let known = |name: &str| match table.settings.global_indexes.iter().any(|index| index.name == name) {
        true => Ok(()),
        false => Err(ApiError::ResourceNotFound {
            message: "Requested resource not found: The table does not have the specified index".into(),
        }),
    };
    match (&update.create, &update.update, &update.delete) {
        (Some(create), None, None) => {
            let billing = index_billing(table.settings.billing, create.provisioned_throughput.as_ref());
            let (first, further) = first_of_parts(&create.key_schema)?;
            let schema = index_schema(&create.index_name, &first, &create.projection, billing)?;
            if table.settings.index(&schema.name).is_some() {
                return Err(ApiError::validation(format!(
                    "Attempting to create an index which already exists: {}",
                    schema.name
                )));
            }
            let keys: Vec<&str> = create.key_schema.iter().map(|element| element.attribute_name.as_str()).collect();
            // Those that the table has defined already do not count.
            if keys.iter().any(|name| !attributes.iter().any(|known| known.name == *name)) {
                return Err(undefined(keys, &[]));
            }
            let of_index: Vec<KeyAttribute> =
                attributes.iter().filter(|known| keys.contains(&known.name.as_str())).cloned().collect();
            let further = further.map(|further| SettingChange::FurtherKeys(schema.name.clone(), further));
            let (on_demand, warm) = (create.on_demand_throughput.as_ref(), create.warm_throughput.as_ref());
            let limits = limits(IndexLimits::default(), on_demand, warm);
            let limits = limits.map(|limits| SettingChange::IndexLimits(schema.name.clone(), limits));
            Ok(std::iter::once(SettingChange::AddIndex(schema, of_index)).chain(further).chain(limits).collect())
        }
        (None, Some(change), None) => {
            known(&change.index_name)?;
            let billing = index_billing(table.settings.billing, change.provisioned_throughput.as_ref());
            let name = &change.index_name;
            let before = table.settings.later.limits.get(name).copied().unwrap_or_default();
            let limits = limits(before, change.on_demand_throughput.as_ref(), change.warm_throughput.as_ref());
            let limits = limits.map(|limits| SettingChange::IndexLimits(name.clone(), limits));
            Ok(std::iter::once(SettingChange::IndexBilling(name.clone(), billing)).chain(limits).collect())
        }
        (None, None, Some(delete)) => {
            known(&delete.index_name)?;
            Ok(vec![SettingChange::DropIndex(delete.index_name.clone())])
        }
        _ => Err(ApiError::validation(
            "One or more parameter values were invalid: One of GlobalSecondaryIndexUpdate.Update, GlobalSecondaryIndexUpdate.Create, GlobalSecondaryIndexUpdate.Delete must be specified",
        )),
    }
}
