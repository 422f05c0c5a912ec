//! The parameters of `SearchVectors`.

use slipring_item::AttributeValue;

use super::decode::structure;
use super::items::ReturnConsumedCapacity;
use super::values::{ExpressionNames, ExpressionValues};

structure! {
    /// Finds the items whose vectors are nearest to this one.
    SearchVectors {
        "TableName" => table_name: String;
        "IndexName" => index_name: String;
        "SearchVector" => search_vector: Vec<AttributeValue>;
        /// How many items to return, 1..=100.
        "TopK" => top_k: u32;
        "SearchConditionExpression" => search_condition_expression: Option<String>;
        "ProjectionExpression" => projection_expression: Option<String>;
        "ExpressionAttributeNames" => expression_attribute_names: Option<ExpressionNames>;
        "ExpressionAttributeValues" => expression_attribute_values: Option<ExpressionValues>;
        "ReturnConsumedCapacity" => return_consumed_capacity: Option<ReturnConsumedCapacity>;
    }
}
