//! Put, get, update and delete one item.

use std::collections::BTreeMap;

use bytes::Bytes;
use slipring_item::capacity::Cost;
use slipring_item::expression::{Condition, ExpressionKind, Projection, Update, UpdateStyle};
use slipring_item::{Action, CodecError, Key, Modification, Step};
use slipring_messages::client::{Get, GetFromPrimaries};
use slipring_messages::modify::{ChangeItem, Changed, Modify, ModifyError, QuorumGet};

use super::table::Table;
use super::{Store, capacity, collections, expressions, failures, legacy};
use crate::dynamodb::endpoint::Reply;
use crate::dynamodb::error::ApiError;
use crate::dynamodb::json_out::JsonWriter;
use crate::dynamodb::operation::Operation;
use crate::dynamodb::requests::{
    ConditionalOperator, DeleteItem, ExpectedAttributeValue, ExpressionNames, ExpressionValues, GetItem, PutItem,
    ReturnValues, ReturnValuesOnConditionCheckFailure, UpdateItem, check_storable,
};
use crate::dynamodb::stored_item::StoredItem;
use crate::request_scope;

/// The item before and after a write, if it was wanted.
pub(super) struct Returned {
    pub(super) old: Option<StoredItem>,
    pub(super) new: Option<StoredItem>,
    /// It tells the indexes apart only if the items were wanted.
    pub(super) cost: Cost,
}

/// The items that the reply to a write is made of.
#[derive(Clone, Copy)]
pub(super) struct Wanted {
    pub(super) old_and_new: bool,
    /// The item that has failed the condition.
    pub(super) on_failure: bool,
}

impl Store {
    pub(super) async fn get_item(&self, get: GetItem) -> Result<Reply, ApiError> {
        let expressions = [("ProjectionExpression", get.projection_expression.is_some())];
        let mut placeholders = expressions::placeholders(get.expression_attribute_names, None, &expressions)?;
        let projection = match expressions::projection(get.projection_expression.as_ref(), &mut placeholders)? {
            None => legacy::attributes(get.attributes_to_get.as_ref())?,
            projection => projection,
        };
        placeholders.check_all_used()?;
        let table = self.table(&get.table_name).await?;
        let key = table.key(&get.key)?;
        let stored = self.read_stored(&table, &key, get.consistent_read).await?;
        let cost = capacity::of_get(&table, stored.as_ref(), get.consistent_read);
        capacity::note_read(&table, &cost);
        if !capacity::is_asked(get.return_consumed_capacity) {
            return reply_of_stored(stored, projection.as_ref()).map_err(failures::damaged);
        }
        let found = StoredItem::optional(stored).map_err(failures::damaged)?;
        Ok(Reply::object(|out| {
            if let Some(item) = &found {
                item.write(out.name("Item"), projection.as_ref());
            }
            capacity::write(out, get.return_consumed_capacity, &get.table_name, &cost);
        }))
    }

    pub(super) async fn put_item(&self, put: PutItem) -> Result<Reply, ApiError> {
        let returns = put.return_values == Some(ReturnValues::AllOld);
        let asked = ConditionParameters {
            text: put.condition_expression,
            names: put.expression_attribute_names,
            values: put.expression_attribute_values,
            expected: put.expected,
            operator: put.conditional_operator,
        };
        let condition = asked.parsed().map_err(|error| error.in_envelope_of(Operation::PutItem))?;
        let table = self.table(&put.table_name).await?;
        let key = table.key_of_item(&put.item)?;
        put.item.validate()?;
        let wanted = Wanted {
            old_and_new: returns || capacity::is_asked(put.return_consumed_capacity),
            on_failure: shows_item(put.return_values_on_condition_check_failure),
        };
        let returned = self.modify(&table, &key, condition, Action::Put(put.item), wanted).await?;
        Ok(Reply::object(|out| {
            if let Some(old) = returned.old.filter(|_| returns) {
                old.write(out.name("Attributes"), None);
            }
            capacity::write(out, put.return_consumed_capacity, &put.table_name, &returned.cost);
            collections::write(out, put.return_item_collection_metrics, &table, &key);
        }))
    }

    pub(super) async fn delete_item(&self, delete: DeleteItem) -> Result<Reply, ApiError> {
        let returns = delete.return_values == Some(ReturnValues::AllOld);
        let asked = ConditionParameters {
            text: delete.condition_expression,
            names: delete.expression_attribute_names,
            values: delete.expression_attribute_values,
            expected: delete.expected,
            operator: delete.conditional_operator,
        };
        let condition = asked.parsed().map_err(|error| error.in_envelope_of(Operation::DeleteItem))?;
        let table = self.table(&delete.table_name).await?;
        let key = table.key(&delete.key)?;
        let wanted = Wanted {
            old_and_new: returns || capacity::is_asked(delete.return_consumed_capacity),
            on_failure: shows_item(delete.return_values_on_condition_check_failure),
        };
        let returned = self.modify(&table, &key, condition, Action::Delete, wanted).await?;
        Ok(Reply::object(|out| {
            if let Some(old) = returned.old.filter(|_| returns) {
                old.write(out.name("Attributes"), None);
            }
            capacity::write(out, delete.return_consumed_capacity, &delete.table_name, &returned.cost);
            collections::write(out, delete.return_item_collection_metrics, &table, &key);
        }))
    }

    pub(super) async fn update_item(&self, mut asked: UpdateItem) -> Result<Reply, ApiError> {
        let (mut update, condition) =
            update_of(&mut asked).map_err(|error| error.in_envelope_of(Operation::UpdateItem))?;
        update.check_size()?;
        let table = self.table(&asked.table_name).await?;
        let key = table.key(&asked.key)?;
        table.bind(&mut update)?;
        check_storable(&update)?;
        let returns = asked.return_values.is_some_and(|returns| returns != ReturnValues::None);
        let wanted = Wanted {
            old_and_new: returns || capacity::is_asked(asked.return_consumed_capacity),
            on_failure: shows_item(asked.return_values_on_condition_check_failure),
        };
        let Returned { old, new, cost } =
            self.modify(&table, &key, condition, Action::Update(update.clone()), wanted).await?;
        let attributes = changed(asked.return_values, &update, old, new);
        Ok(Reply::object(|out| {
            if let Some(attributes) = attributes {
                attributes.write(out.name("Attributes"), None);
            }
            capacity::write(out, asked.return_consumed_capacity, &asked.table_name, &cost);
            collections::write(out, asked.return_item_collection_metrics, &table, &key);
        }))
    }

    pub(super) async fn read(
        &self,
        table: &Table,
        key: &Key,
        consistent: Option<bool>,
    ) -> Result<Option<StoredItem>, ApiError> {
        let stored = self.read_stored(table, key, consistent).await?;
        StoredItem::optional(stored).map_err(failures::damaged)
    }

    /// Reads the stored bytes of an item.
    async fn read_stored(&self, table: &Table, key: &Key, consistent: Option<bool>) -> Result<Option<Bytes>, ApiError> {
        let (trace, name, key) = (self.traces.current(), table.name.as_str().to_owned(), key.to_bytes());
        request_scope::note_key(&key);
        let has_complete_log = table.leadership().is_some_and(|leadership| leadership.conversion.is_none());
        let reply = if consistent == Some(true) && has_complete_log {
            // Plain reads of a leader table are linearizable, and they travel in batches.
            self.get.ask(Get { trace, table: name, key, r: None, timeout_ms: None }).await.map_err(failures::stopped)?
        } else if consistent == Some(true) {
            let (least_epoch, as_stored, puts_back, timeout_ms) = (0, false, false, None);
            let read = QuorumGet { trace, table: name, key, least_epoch, as_stored, puts_back, timeout_ms };
            self.quorum_get.send(read).await?
        } else {
            let get = Get { trace, table: name, key, r: None, timeout_ms: None };
            self.get_from_primaries.ask(GetFromPrimaries(get)).await.map_err(failures::stopped)?
        };
        let reply = reply.map_err(failures::of_get)?;
        let newest = reply.versions.into_iter().max_by_key(|version| version.rank());
        Ok(newest.and_then(|version| version.value))
    }

    /// Writes an item at its sequencer. Writes without a condition go this way too, because a
    /// conditional write would otherwise undo those that overlap with it.
    pub(super) async fn modify(
        &self,
        table: &Table,
        key: &Key,
        condition: Option<Condition>,
        action: Action,
        wanted: Wanted,
    ) -> Result<Returned, ApiError> {
        let record_key = table.record_key(key);
        request_scope::note_key(record_key.key());
        let modify = Modify {
            trace: self.traces.current(),
            table: table.name.as_str().to_owned(),
            key: record_key.item_key(),
            step: Step::Change(Modification { condition, action }),
            timeout_ms: None,
        };
        let change = ChangeItem { modify, record_key: Some(record_key), omits_items: !wanted.old_and_new };
        let reply = self.change.ask(change).await.map_err(failures::stopped)?;
        if let Err(ModifyError::ConditionFailed { present }) = &reply {
            capacity::note_write(table, &capacity::of_refused_write(table, present.as_ref()));
        }
        let Changed { old, new, write_units } = reply.map_err(|error| failures::of_modify(error, wanted.on_failure))?;
        let cost =
            write_units.map_or_else(|| capacity::of_change(table, [&old, &new]), |units| f64::from(units).into());
        capacity::note_write(table, &cost);
        let [old, new] = [old, new].map(|item| StoredItem::optional(item.filter(|_| wanted.old_and_new)));
        Ok(Returned { old: old.map_err(failures::damaged)?, new: new.map_err(failures::damaged)?, cost })
    }
}

/// Builds the reply to a get directly from the stored bytes. It checks only those that it shows.
fn reply_of_stored(stored: Option<Bytes>, projection: Option<&Projection>) -> Result<Reply, CodecError> {
    /// Extra capacity for JSON's braces, quotes, type names and a few escapes.
    const MARKS: usize = 128;
    let stored = match (stored, projection) {
        (None, _) => return Ok(Reply::empty()),
        (Some(whole), None) => whole,
        (Some(whole), Some(projection)) => projection.apply_to_encoded(&whole)?,
    };
    let mut out = JsonWriter::with_capacity(stored.len() + stored.len() / 8 + MARKS);
    let mut written = Ok(());
    out.object(|out| written = out.name("Item").stored_item(&stored));
    written.map(|()| out.into())
}

/// The condition of a put or delete, as an expression or in the legacy form.
pub(super) struct ConditionParameters {
    pub(super) text: Option<String>,
    pub(super) names: Option<ExpressionNames>,
    pub(super) values: Option<ExpressionValues>,
    pub(super) expected: Option<BTreeMap<String, ExpectedAttributeValue>>,
    pub(super) operator: Option<ConditionalOperator>,
}

impl ConditionParameters {
    pub(super) fn parsed(self) -> Result<Option<Condition>, ApiError> {
        let given = [("ConditionExpression", self.text.is_some())];
        let mut placeholders = expressions::placeholders(self.names, self.values, &given)?;
        let condition = match &self.text {
            Some(text) => Some(Condition::parse(ExpressionKind::Condition, text, &mut placeholders)?),
            None => legacy::expected(self.expected, self.operator)?,
        };
        placeholders.check_all_used()?;
        Ok(condition)
    }
}

/// Parses an update and its condition, as expressions or in the legacy form. An empty update only
/// creates the item if it is missing.
fn update_of(asked: &mut UpdateItem) -> Result<(Update, Option<Condition>), ApiError> {
    let given = [
        ("UpdateExpression", asked.update_expression.is_some()),
        ("ConditionExpression", asked.condition_expression.is_some()),
    ];
    let (names, values) = (asked.expression_attribute_names.take(), asked.expression_attribute_values.take());
    let mut placeholders = expressions::placeholders(names, values, &given)?;
    let update = match &asked.update_expression {
        Some(text) => Some(Update::parse(text, &mut placeholders)?),
        None => legacy::updates(asked.attribute_updates.take())?,
    };
    let condition = match &asked.condition_expression {
        Some(text) => Some(Condition::parse(ExpressionKind::Condition, text, &mut placeholders)?),
        None => legacy::expected(asked.expected.take(), asked.conditional_operator)?,
    };
    placeholders.check_all_used()?;
    Ok((update.unwrap_or(Update::nothing(UpdateStyle::Expression)), condition))
}

pub(super) fn shows_item(asked: Option<ReturnValuesOnConditionCheckFailure>) -> bool {
    asked == Some(ReturnValuesOnConditionCheckFailure::AllOld)
}

/// Returns the attributes that `ReturnValues` selects for an update, if any.
fn changed(
    returns: Option<ReturnValues>,
    update: &Update,
    old: Option<StoredItem>,
    new: Option<StoredItem>,
) -> Option<StoredItem> {
    let touched = |item: Option<StoredItem>| item.map(|item| item.touched_by(update)).filter(|item| !item.is_empty());
    match returns {
        None | Some(ReturnValues::None) => None,
        Some(ReturnValues::AllOld) => old,
        Some(ReturnValues::AllNew) => new,
        Some(ReturnValues::UpdatedOld) => touched(old),
        Some(ReturnValues::UpdatedNew) => touched(new),
    }
}
