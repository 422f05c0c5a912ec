//! The shapes of PartiQL's operations.

use super::items::{CONSUMED_CAPACITY, ON_CONDITION_FAILURE};
use super::words::{BOOLEAN, VALUE, integer, list, list_of, optional, required, structure, text};
use super::{List, Member, Structure};

const STATEMENT: Member = required("Statement", text(1, 8_192));
const PARAMETERS: Member = optional("Parameters", list(&VALUE_LIST));
const CONSISTENT_READ: Member = optional("ConsistentRead", BOOLEAN);
const CAPACITY: Member = optional("ReturnConsumedCapacity", CONSUMED_CAPACITY);
const ON_FAILURE: Member = optional("ReturnValuesOnConditionCheckFailure", ON_CONDITION_FAILURE);

static VALUE_LIST: List = list_of(VALUE, 1, usize::MAX);

pub(crate) static EXECUTE_STATEMENT: Structure = Structure {
    name: "ExecuteStatementInput",
    members: &[
        STATEMENT,
        PARAMETERS,
        CONSISTENT_READ,
        optional("NextToken", text(1, 32_768)),
        CAPACITY,
        optional("Limit", integer(1, i64::MAX)),
        ON_FAILURE,
    ],
};

pub(crate) static BATCH_EXECUTE_STATEMENT: Structure =
    Structure { name: "BatchExecuteStatementInput", members: &[required("Statements", list(&BATCH)), CAPACITY] };

static BATCH: List = list_of(structure(&BATCH_STATEMENT), 1, 25);

static BATCH_STATEMENT: Structure =
    Structure { name: "BatchStatementRequest", members: &[STATEMENT, PARAMETERS, CONSISTENT_READ, ON_FAILURE] };

pub(crate) static EXECUTE_TRANSACTION: Structure = Structure {
    name: "ExecuteTransactionInput",
    members: &[
        required("TransactStatements", list(&TRANSACTION)),
        optional("ClientRequestToken", text(1, 36)),
        CAPACITY,
    ],
};

static TRANSACTION: List = list_of(structure(&TRANSACT_STATEMENT), 1, 100);

static TRANSACT_STATEMENT: Structure =
    Structure { name: "ParameterizedStatement", members: &[STATEMENT, PARAMETERS, ON_FAILURE] };
