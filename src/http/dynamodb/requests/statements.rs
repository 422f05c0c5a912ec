//! The parameters of PartiQL's operations.

use slipring_item::AttributeValue;

use super::decode::structure;
use super::items::{ReturnConsumedCapacity, ReturnValuesOnConditionCheckFailure};

structure! {
    /// Runs one statement.
    ExecuteStatement {
        "Statement" => statement: String;
        "Parameters" => parameters: Option<Vec<AttributeValue>>;
        "ConsistentRead" => consistent_read: Option<bool>;
        "NextToken" => next_token: Option<String>;
        /// The maximum number of items to evaluate.
        "Limit" => limit: Option<u32>;
        "ReturnConsumedCapacity" => return_consumed_capacity: Option<ReturnConsumedCapacity>;
        /// What a refusal has.
        "ReturnValuesOnConditionCheckFailure" =>
            return_values_on_condition_check_failure: Option<ReturnValuesOnConditionCheckFailure>;
    }
}

structure! {
    /// Runs statements on single items, each by itself.
    BatchExecuteStatement {
        "Statements" => statements: Vec<ParameterizedStatement>;
        "ReturnConsumedCapacity" => return_consumed_capacity: Option<ReturnConsumedCapacity>;
    }
}

structure! {
    /// Runs statements on single items as one transaction.
    ExecuteTransaction {
        "TransactStatements" => transact_statements: Vec<ParameterizedStatement>;
        /// The idempotency token.
        "ClientRequestToken" => client_request_token: Option<String>;
        "ReturnConsumedCapacity" => return_consumed_capacity: Option<ReturnConsumedCapacity>;
    }
}

structure! {
    /// One statement of a batch or a transaction.
    ParameterizedStatement {
        "Statement" => statement: String;
        "Parameters" => parameters: Option<Vec<AttributeValue>>;
        /// Only for a batch, because a transaction is always consistent.
        "ConsistentRead" => consistent_read: Option<bool>;
        /// What a refusal has.
        "ReturnValuesOnConditionCheckFailure" =>
            return_values_on_condition_check_failure: Option<ReturnValuesOnConditionCheckFailure>;
    }
}
