//! The parameters of `Query` and `Scan`.

use std::collections::BTreeMap;

use slipring_item::{AttributeValue, Item};

use super::decode::{Decode, Wording, enumeration, structure};
use super::items::{ComparisonOperator, ConditionalOperator, ReturnConsumedCapacity};
use super::values::{ExpressionNames, ExpressionValues};
use crate::dynamodb::error::ApiError;
use crate::dynamodb::json::Json;

enumeration! {
    /// The attributes that a query or scan returns.
    Select {
        "ALL_ATTRIBUTES" => AllAttributes,
        "ALL_PROJECTED_ATTRIBUTES" => AllProjectedAttributes,
        "SPECIFIC_ATTRIBUTES" => SpecificAttributes,
        "COUNT" => Count,
    }
}

structure! {
    /// A legacy condition on one attribute.
    Condition {
        "ComparisonOperator" => comparison_operator: ComparisonOperator;
        "AttributeValueList" => attribute_value_list: Option<Vec<AttributeValue>>;
    }
}

/// The key after which a query or scan resumes.
#[derive(Clone, Debug, PartialEq)]
pub struct StartKey(pub Item);

impl Decode for StartKey {
    fn decode(json: Json<'_>, words: Wording) -> Result<Self, ApiError> {
        // DynamoDB adds no prefix to messages that contain one of these.
        const UNPREFIXED: [&str; 5] =
            ["contains duplicates", "number set", "numeric value", "significant digits", "number with magnitude"];
        Item::decode(json, words).map(Self).map_err(|error| match error {
            ApiError::Validation { message }
                if words == Wording::Older && !UNPREFIXED.iter().any(|part| message.contains(part)) =>
            {
                ApiError::validation(format!("The provided starting key is invalid: {message}"))
            }
            error => error,
        })
    }
}

structure! {
    /// Reads the items of a partition key in order.
    Query {
        "TableName" => table_name: String;
        "IndexName" => index_name: Option<String>;
        "Select" => select: Option<Select>;
        /// The legacy form of `ProjectionExpression`.
        "AttributesToGet" => attributes_to_get: Option<Vec<String>>;
        /// The maximum number of items to evaluate, before the filter.
        "Limit" => limit: Option<u32>;
        "ConsistentRead" => consistent_read: Option<bool>;
        /// The legacy form of `FilterExpression`.
        "QueryFilter" => query_filter: Option<BTreeMap<String, Condition>>;
        "ConditionalOperator" => conditional_operator: Option<ConditionalOperator>;
        /// Whether the order is ascending, which is the default.
        "ScanIndexForward" => scan_index_forward: Option<bool>;
        "ExclusiveStartKey" => exclusive_start_key: Option<StartKey>;
        /// The legacy form of `KeyConditionExpression`.
        "KeyConditions" => key_conditions: Option<BTreeMap<String, Condition>>;
        "ReturnConsumedCapacity" => return_consumed_capacity: Option<ReturnConsumedCapacity>;
        "ProjectionExpression" => projection_expression: Option<String>;
        "FilterExpression" => filter_expression: Option<String>;
        "KeyConditionExpression" => key_condition_expression: Option<String>;
        "ExpressionAttributeNames" => expression_attribute_names: Option<ExpressionNames>;
        "ExpressionAttributeValues" => expression_attribute_values: Option<ExpressionValues>;
    }
}

structure! {
    /// Reads all items.
    Scan {
        "TableName" => table_name: String;
        "IndexName" => index_name: Option<String>;
        /// The legacy form of `ProjectionExpression`.
        "AttributesToGet" => attributes_to_get: Option<Vec<String>>;
        /// The maximum number of items to evaluate, before the filter.
        "Limit" => limit: Option<u32>;
        "Select" => select: Option<Select>;
        /// The legacy form of `FilterExpression`.
        "ScanFilter" => scan_filter: Option<BTreeMap<String, Condition>>;
        "ConditionalOperator" => conditional_operator: Option<ConditionalOperator>;
        "ExclusiveStartKey" => exclusive_start_key: Option<StartKey>;
        "ReturnConsumedCapacity" => return_consumed_capacity: Option<ReturnConsumedCapacity>;
        /// The number of segments of a parallel scan.
        "TotalSegments" => total_segments: Option<u32>;
        /// The segment to scan, counted from 0.
        "Segment" => segment: Option<u32>;
        "ProjectionExpression" => projection_expression: Option<String>;
        "FilterExpression" => filter_expression: Option<String>;
        "ExpressionAttributeNames" => expression_attribute_names: Option<ExpressionNames>;
        "ExpressionAttributeValues" => expression_attribute_values: Option<ExpressionValues>;
        "ConsistentRead" => consistent_read: Option<bool>;
    }
}
