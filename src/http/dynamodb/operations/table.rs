//! A table's schema, and the validation of keys against it with DynamoDB's error messages.

use std::ops::Deref;
use std::sync::Arc;

use slipring_dynamo::feature_level::FeatureLevel;
use slipring_dynamo::record_key::RecordKey;
use slipring_item::capacity::BilledTable;
use slipring_item::expression::{SelectionError, Update, UpdateStyle};
use slipring_item::{
    AttributeValue, Conflict, IndexKeyError, IndexKeyRules, IndexKeys, Item, Key, KeyAttribute, KeyError, KeyPart,
    KeyValue, TableBinding, TableDefinition, TableSchema, VectorIndex,
};
use slipring_messages::cluster::View;

use crate::dynamodb::error::ApiError;

/// A table, with the cluster view in which it was found.
pub(super) struct Table {
    view: Arc<View>,
    at: usize,
}

impl Deref for Table {
    type Target = TableSchema;

    fn deref(&self) -> &TableSchema {
        &self.view.tables[self.at]
    }
}

/// This API serves only tables in which the last write wins.
pub(super) fn refuse_siblings(table: &TableSchema) -> Result<(), ApiError> {
    match table.conflict {
        Conflict::Lww => Ok(()),
        Conflict::Siblings => Err(ApiError::validation(format!(
            "The table {} keeps siblings, which this API cannot show: use a table from CreateTable, or from \
             `slipring-admin create TABLE --key ATTR --mode leader`",
            table.name
        ))),
    }
}

impl Table {
    /// Finds a table by name. Refuses tables that keep siblings, which this API cannot show.
    pub(super) fn find(view: Arc<View>, name: &str) -> Result<Self, ApiError> {
        let at = view.tables.place(name);
        let is_visible = |table: &TableSchema| !table.is_hidden() && !view.dropped_tables.contains(table.id);
        let at = at.ok().filter(|at| is_visible(&view.tables[*at])).ok_or_else(ApiError::table_not_found)?;
        refuse_siblings(&view.tables[at])?;
        Ok(Self { view, at })
    }

    /// Names this table in the reads for one page, so that none reaches a later table of that name.
    /// While it is being restored, the name is refused.
    pub(super) fn binding(&self) -> String {
        TableBinding { restore_run: None, ..TableBinding::of(self) }.to_string()
    }

    /// Returns R for a read. A consistent read asks enough replicas to overlap every acknowledged
    /// write. `None` means the table's default.
    pub(super) fn replicas_to_read(&self, consistent: Option<bool>) -> Option<u8> {
        let quorum = self.view.quorum_for(Some(self));
        // The default of a leader table is a majority, and follows a change of its N.
        let consistent = consistent.unwrap_or(false) && !self.has_leader();
        consistent.then(|| quorum.r().max(quorum.n() - quorum.w() + 1)).and_then(|r| u8::try_from(r).ok())
    }

    /// Returns the table's newest stream, which may be closed.
    pub(super) fn latest_stream(&self) -> Option<slipring_item::Stream> {
        self.view.streams_of(self.id).pop().map(|(_, stream)| stream)
    }

    pub(super) fn definition(&self) -> TableDefinition {
        self.view.definition(self)
    }

    pub(super) fn vector_indexes(&self) -> &[VectorIndex] {
        self.view.vector_indexes.of(self.id)
    }

    pub(super) fn billed(&self) -> BilledTable<'_> {
        self.view.billed(self)
    }

    /// Returns what all indexes require of an item.
    pub(super) fn index_rules(&self) -> IndexKeyRules {
        self.view.index_rules(self)
    }

    /// Whether all nodes understand the messages of this level.
    pub(super) fn has_level(&self, level: FeatureLevel) -> bool {
        self.view.feature_level >= level
    }

    pub(super) fn hashes_index_segments(&self) -> bool {
        self.view.hashes_index_segments(self.id)
    }

    /// The number of partitions of the ring.
    pub(super) fn partitions(&self) -> u32 {
        self.view.ring().partitions()
    }

    /// Returns the ring partition of a key.
    pub(super) fn partition_of(&self, key: &Key) -> slipring_dynamo::ring::PartitionId {
        self.view.ring().partition_of(&key.partition_bytes())
    }

    pub(super) fn record_key(&self, key: &Key) -> RecordKey {
        RecordKey::of_item(self.view.ring(), self, key)
    }

    /// The name under which its items are stored.
    pub(super) fn stored_as(&self) -> String {
        self.storage_name().into_owned()
    }

    pub(super) fn key_names(&self) -> impl Iterator<Item = &str> {
        key_parts(self).map(|part| part.name.as_str())
    }

    /// Returns the table's key in the form of an index's.
    pub(super) fn own_keys(&self) -> IndexKeys {
        IndexKeys { partition: vec![self.partition_key.clone()], sort: Vec::from_iter(self.sort_key.clone()) }
    }

    /// Validates a `Key` parameter, which must have the key attributes and no others.
    pub(super) fn key(&self, key: &Item) -> Result<Key, ApiError> {
        let parts = key_parts(self).count();
        if key.len() != parts {
            return Err(no_match());
        }
        if !self.has_key_in(key) {
            return Err(no_match());
        }
        self.check_not_empty(key)?;
        self.key_of(key).map_err(|error| size_error(&error).unwrap_or_else(no_match))
    }

    /// Returns the key of an item in a batch. DynamoDB's error messages are less specific there.
    pub(super) fn key_within(&self, item: &Item) -> Result<Key, ApiError> {
        if self.has_key_in(item) { self.key_of_item(item) } else { Err(no_match()) }
    }

    /// Returns whether the item has all key attributes, with the right types.
    fn has_key_in(&self, item: &Item) -> bool {
        let fits =
            |part: &KeyAttribute| item.get(&part.name).is_some_and(|value| value.type_name() == part.kind.type_name());
        key_parts(self).all(fits)
    }

    /// Returns the key of a whole item, after validating its keys and vectors.
    pub(super) fn key_of_item(&self, item: &Item) -> Result<Key, ApiError> {
        for part in key_parts(self) {
            let invalid =
                |what: String| ApiError::validation(format!("One or more parameter values were invalid: {what}"));
            match item.get(&part.name) {
                None => return Err(invalid(format!("Missing the key {} in the item", part.name))),
                Some(value) if value.type_name() != part.kind.type_name() => {
                    let (expected, actual) = (part.kind, value.type_name());
                    let name = &part.name;
                    return Err(invalid(format!("Type mismatch for key {name} expected: {expected} actual: {actual}")));
                }
                Some(value) => check_not_empty(part, value)?,
            }
        }
        let key = self.key_of(item).map_err(|error| size_error(&error).unwrap_or_else(no_match))?;
        let rules = self.index_rules();
        rules.check(item)?;
        rules.check_vectors(None, item).map_err(|error| ApiError::validation(error.to_string()))?;
        Ok(key)
    }

    /// Checks that no key attribute of the table or of an index is an empty string or empty binary.
    pub(super) fn check_not_empty(&self, item: &Item) -> Result<(), ApiError> {
        let of = |part: &KeyAttribute| item.get(&part.name).map_or(Ok(()), |value| check_not_empty(part, value));
        key_parts(self).try_for_each(of)?;
        let rules = self.index_rules();
        let empty = rules.violations(None, item).find(|error| matches!(error, IndexKeyError::Empty { .. }));
        empty.map_or(Ok(()), |error| Err(error.into()))
    }

    /// Checks that an update leaves the table's key unchanged, and restricts the index keys that it
    /// sets to their types.
    pub(super) fn bind(&self, update: &mut Update) -> Result<(), ApiError> {
        update.check_keys(self.key_names())?;
        let rules = self.index_rules();
        // DynamoDB words these refusals like those of a put, unlike those of an expression.
        if update.style == UpdateStyle::AttributeUpdates {
            rules.check(&update.assigned())?;
        }
        update.index_keys = rules.attributes().map(|attribute| (attribute.name.clone(), attribute.kind)).collect();
        Ok(())
    }
}

impl From<IndexKeyError> for ApiError {
    fn from(error: IndexKeyError) -> Self {
        Self::validation(error.to_string())
    }
}

impl From<SelectionError> for ApiError {
    fn from(error: SelectionError) -> Self {
        match &error {
            SelectionError::Size(error) => size_error(error).unwrap_or_else(no_match),
            SelectionError::Value(_) | SelectionError::TooManyPartitions => Self::validation(error.to_string()),
        }
    }
}

fn key_parts(table: &TableSchema) -> impl Iterator<Item = &KeyAttribute> {
    std::iter::once(&table.partition_key).chain(&table.sort_key)
}

fn no_match() -> ApiError {
    ApiError::validation("The provided key element does not match the schema")
}

fn check_not_empty(part: &KeyAttribute, value: &AttributeValue) -> Result<(), ApiError> {
    let Some(what) = value.empty_key() else { return Ok(()) };
    Err(ApiError::validation(format!(
        "One or more parameter values are not valid. The AttributeValue for a key attribute cannot contain an empty {what} value. Key: {}",
        part.name
    )))
}

/// Checks the size limits of the partition key and the sort key.
pub(super) fn check_size(key: &Key) -> Result<(), ApiError> {
    key.check_size().map_err(|error| size_error(&error).unwrap_or_else(no_match))
}

fn size_error(error: &KeyError) -> Option<ApiError> {
    let KeyError::TooLong { part, .. } = error else { return None };
    Some(ApiError::validation(match part {
        KeyPart::Partition => {
            "One or more parameter values were invalid: Size of hashkey has exceeded the maximum size limit of2048 bytes"
        }
        KeyPart::Sort => {
            "One or more parameter values were invalid: Aggregated size of all range keys has exceeded the size limit of 1024 bytes"
        }
    }))
}

/// Converts a key value to an attribute value.
pub(super) fn attribute(value: &KeyValue) -> AttributeValue {
    AttributeValue::from(value.clone())
}
