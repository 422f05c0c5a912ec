//! Converts the legacy parameters to the same types that expressions are parsed into.

use std::collections::BTreeMap;

use slipring_item::expression::{
    AttributeUpdate, ComparisonOperator, Condition, ConditionalOperator, ExpectedAttribute, KeyTerms, LegacyCondition,
    LegacyError, Projection, Update, UpdateAction,
};

use crate::dynamodb::error::ApiError;
use crate::dynamodb::requests;
use crate::dynamodb::requests::{AttributeAction, AttributeValueUpdate, ExpectedAttributeValue};

/// Converts `Expected` to a condition.
pub(super) fn expected(
    expected: Option<BTreeMap<String, ExpectedAttributeValue>>,
    operator: Option<requests::ConditionalOperator>,
) -> Result<Option<Condition>, ApiError> {
    let attributes = expected.unwrap_or_default().into_iter().map(|(attribute, asked)| {
        let operator = asked.comparison_operator.map(comparison);
        let (exists, value, values) = (asked.exists, asked.value, asked.attribute_value_list);
        (attribute, ExpectedAttribute { exists, value, operator, values })
    });
    Ok(Condition::of_expected(attributes.collect(), operator.map(conditional))?)
}

/// Converts `QueryFilter` or `ScanFilter` to a condition.
pub(super) fn filter(
    filter: Option<BTreeMap<String, requests::Condition>>,
    operator: Option<requests::ConditionalOperator>,
) -> Result<Option<Condition>, ApiError> {
    Ok(Condition::of_filter(conditions(filter.unwrap_or_default()), operator.map(conditional))?)
}

/// Converts `KeyConditions`.
pub(super) fn key_conditions(
    asked: BTreeMap<String, requests::Condition>,
    of_index: bool,
) -> Result<KeyTerms, ApiError> {
    let terms = if of_index { KeyTerms::of_index_key_conditions } else { KeyTerms::of_key_conditions };
    Ok(terms(conditions(asked))?)
}

/// Converts `AttributeUpdates` to an update.
pub(super) fn updates(asked: Option<BTreeMap<String, AttributeValueUpdate>>) -> Result<Option<Update>, ApiError> {
    let Some(asked) = asked else { return Ok(None) };
    let update = |(attribute, AttributeValueUpdate { action, value })| {
        let action = match action {
            None | Some(AttributeAction::Put) => UpdateAction::Put,
            Some(AttributeAction::Add) => UpdateAction::Add,
            Some(AttributeAction::Delete) => UpdateAction::Delete,
        };
        (attribute, AttributeUpdate { action, value })
    };
    Ok(Some(Update::of_attribute_updates(asked.into_iter().map(update).collect())?))
}

/// Converts `AttributesToGet` to a projection.
pub(super) fn attributes(asked: Option<&Vec<String>>) -> Result<Option<Projection>, ApiError> {
    Ok(asked.map(|names| Projection::of_attributes_to_get(names.clone())).transpose()?)
}

fn conditions(asked: BTreeMap<String, requests::Condition>) -> BTreeMap<String, LegacyCondition> {
    let condition = |(attribute, asked): (String, requests::Condition)| {
        let operator = comparison(asked.comparison_operator);
        (attribute, LegacyCondition { operator, values: asked.attribute_value_list.unwrap_or_default() })
    };
    asked.into_iter().map(condition).collect()
}

fn comparison(operator: requests::ComparisonOperator) -> ComparisonOperator {
    match operator {
        requests::ComparisonOperator::Eq => ComparisonOperator::Eq,
        requests::ComparisonOperator::Ne => ComparisonOperator::Ne,
        requests::ComparisonOperator::In => ComparisonOperator::In,
        requests::ComparisonOperator::Le => ComparisonOperator::Le,
        requests::ComparisonOperator::Lt => ComparisonOperator::Lt,
        requests::ComparisonOperator::Ge => ComparisonOperator::Ge,
        requests::ComparisonOperator::Gt => ComparisonOperator::Gt,
        requests::ComparisonOperator::Between => ComparisonOperator::Between,
        requests::ComparisonOperator::NotNull => ComparisonOperator::NotNull,
        requests::ComparisonOperator::Null => ComparisonOperator::Null,
        requests::ComparisonOperator::Contains => ComparisonOperator::Contains,
        requests::ComparisonOperator::NotContains => ComparisonOperator::NotContains,
        requests::ComparisonOperator::BeginsWith => ComparisonOperator::BeginsWith,
    }
}

fn conditional(operator: requests::ConditionalOperator) -> ConditionalOperator {
    match operator {
        requests::ConditionalOperator::And => ConditionalOperator::And,
        requests::ConditionalOperator::Or => ConditionalOperator::Or,
    }
}

impl From<LegacyError> for ApiError {
    fn from(error: LegacyError) -> Self {
        Self::validation(error.to_string())
    }
}
