//! The parameters of single-item operations.

use std::collections::BTreeMap;

use slipring_item::{AttributeValue, Item};

use super::decode::{enumeration, structure};
use super::values::{ExpressionNames, ExpressionValues};

enumeration! {
    /// How much detail about consumed capacity the reply includes.
    ReturnConsumedCapacity {
        "INDEXES" => Indexes,
        "TOTAL" => Total,
        "NONE" => None,
    }
}

enumeration! {
    /// Whether the reply includes the size of the item collection.
    ReturnItemCollectionMetrics {
        "SIZE" => Size,
        "NONE" => None,
    }
}

enumeration! {
    /// The attributes that the reply to a write includes.
    ReturnValues {
        "NONE" => None,
        "ALL_OLD" => AllOld,
        "UPDATED_OLD" => UpdatedOld,
        "ALL_NEW" => AllNew,
        "UPDATED_NEW" => UpdatedNew,
    }
}

enumeration! {
    /// Whether the error for a failed condition includes the current item.
    ReturnValuesOnConditionCheckFailure {
        "ALL_OLD" => AllOld,
        "NONE" => None,
    }
}

enumeration! {
    /// How legacy conditions are combined.
    ConditionalOperator {
        /// The default.
        "AND" => And,
        "OR" => Or,
    }
}

enumeration! {
    /// The comparison of a legacy condition.
    ComparisonOperator {
        "EQ" => Eq,
        "NE" => Ne,
        "IN" => In,
        "LE" => Le,
        "LT" => Lt,
        "GE" => Ge,
        "GT" => Gt,
        /// Both bounds are inclusive.
        "BETWEEN" => Between,
        /// The attribute exists.
        "NOT_NULL" => NotNull,
        /// The attribute does not exist.
        "NULL" => Null,
        /// A collection contains the member, or a string contains the substring.
        "CONTAINS" => Contains,
        "NOT_CONTAINS" => NotContains,
        "BEGINS_WITH" => BeginsWith,
    }
}

enumeration! {
    /// The action of a legacy update.
    AttributeAction {
        /// Adds to a number, or adds members to a set.
        "ADD" => Add,
        /// Sets the attribute. The default.
        "PUT" => Put,
        /// Removes the attribute, or removes members from a set.
        "DELETE" => Delete,
    }
}

structure! {
    /// A legacy condition on one attribute.
    ExpectedAttributeValue {
        "Value" => value: Option<AttributeValue>;
        "Exists" => exists: Option<bool>;
        "ComparisonOperator" => comparison_operator: Option<ComparisonOperator>;
        "AttributeValueList" => attribute_value_list: Option<Vec<AttributeValue>>;
    }
}

structure! {
    /// A legacy update of one attribute.
    AttributeValueUpdate {
        "Action" => action: Option<AttributeAction>;
        "Value" => value: Option<AttributeValue>;
    }
}

structure! {
    /// Writes a whole item.
    PutItem {
        "TableName" => table_name: String;
        "Item" => item: Item;
        /// The legacy form of `ConditionExpression`.
        "Expected" => expected: Option<BTreeMap<String, ExpectedAttributeValue>>;
        "ConditionalOperator" => conditional_operator: Option<ConditionalOperator>;
        /// Only `NONE` and `ALL_OLD` are valid here.
        "ReturnValues" => return_values: Option<ReturnValues>;
        "ReturnConsumedCapacity" => return_consumed_capacity: Option<ReturnConsumedCapacity>;
        "ReturnItemCollectionMetrics" => return_item_collection_metrics: Option<ReturnItemCollectionMetrics>;
        "ConditionExpression" => condition_expression: Option<String>;
        "ExpressionAttributeNames" => expression_attribute_names: Option<ExpressionNames>;
        "ExpressionAttributeValues" => expression_attribute_values: Option<ExpressionValues>;
        /// What a refusal has.
        "ReturnValuesOnConditionCheckFailure" =>
            return_values_on_condition_check_failure: Option<ReturnValuesOnConditionCheckFailure>;
    }
}

structure! {
    /// Reads an item by its key.
    GetItem {
        "TableName" => table_name: String;
        "Key" => key: Item;
        /// The legacy form of `ProjectionExpression`.
        "AttributesToGet" => attributes_to_get: Option<Vec<String>>;
        "ConsistentRead" => consistent_read: Option<bool>;
        "ReturnConsumedCapacity" => return_consumed_capacity: Option<ReturnConsumedCapacity>;
        "ProjectionExpression" => projection_expression: Option<String>;
        "ExpressionAttributeNames" => expression_attribute_names: Option<ExpressionNames>;
    }
}

structure! {
    /// Changes attributes of an item.
    UpdateItem {
        "TableName" => table_name: String;
        "Key" => key: Item;
        /// The legacy form of `UpdateExpression`.
        "AttributeUpdates" => attribute_updates: Option<BTreeMap<String, AttributeValueUpdate>>;
        /// The legacy form of `ConditionExpression`.
        "Expected" => expected: Option<BTreeMap<String, ExpectedAttributeValue>>;
        "ConditionalOperator" => conditional_operator: Option<ConditionalOperator>;
        "ReturnValues" => return_values: Option<ReturnValues>;
        "ReturnConsumedCapacity" => return_consumed_capacity: Option<ReturnConsumedCapacity>;
        "ReturnItemCollectionMetrics" => return_item_collection_metrics: Option<ReturnItemCollectionMetrics>;
        "UpdateExpression" => update_expression: Option<String>;
        "ConditionExpression" => condition_expression: Option<String>;
        "ExpressionAttributeNames" => expression_attribute_names: Option<ExpressionNames>;
        "ExpressionAttributeValues" => expression_attribute_values: Option<ExpressionValues>;
        /// What a refusal has.
        "ReturnValuesOnConditionCheckFailure" =>
            return_values_on_condition_check_failure: Option<ReturnValuesOnConditionCheckFailure>;
    }
}

structure! {
    /// Deletes an item.
    DeleteItem {
        "TableName" => table_name: String;
        "Key" => key: Item;
        /// The legacy form of `ConditionExpression`.
        "Expected" => expected: Option<BTreeMap<String, ExpectedAttributeValue>>;
        "ConditionalOperator" => conditional_operator: Option<ConditionalOperator>;
        /// Only `NONE` and `ALL_OLD` are valid here.
        "ReturnValues" => return_values: Option<ReturnValues>;
        "ReturnConsumedCapacity" => return_consumed_capacity: Option<ReturnConsumedCapacity>;
        "ReturnItemCollectionMetrics" => return_item_collection_metrics: Option<ReturnItemCollectionMetrics>;
        "ConditionExpression" => condition_expression: Option<String>;
        "ExpressionAttributeNames" => expression_attribute_names: Option<ExpressionNames>;
        "ExpressionAttributeValues" => expression_attribute_values: Option<ExpressionValues>;
        /// What a refusal has.
        "ReturnValuesOnConditionCheckFailure" =>
            return_values_on_condition_check_failure: Option<ReturnValuesOnConditionCheckFailure>;
    }
}
