//! Why a statement is refused: in DynamoDB's words, and in plainer ones for a person who types it.

use crate::expression::{ExpressionError, Problem};
use crate::number::NumberError;

const MALFORMED: &str = "Statement wasn't well formed, can't be processed: ";

/// Why a statement was refused. It is displayed as DynamoDB's message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct StatementError {
    message: String,
    explanation: String,
}

impl StatementError {
    /// Says what is wrong and where, which DynamoDB's message often leaves out.
    pub fn explanation(&self) -> &str {
        &self.explanation
    }
}

pub(super) type Parsed<T> = Result<T, StatementError>;

/// Where a token stands, in characters. Lines and columns count from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Span {
    pub(super) line: usize,
    pub(super) column: usize,
    pub(super) length: usize,
}

impl Span {
    /// Returns an error of syntax. `detail` is DynamoDB's, and `plain` is that of the explanation.
    pub(super) fn malformed(self, detail: &str, plain: &str) -> StatementError {
        let explanation = self.place(&format!("{MALFORMED}{plain}"));
        StatementError { message: format!("{MALFORMED}{detail}"), explanation }
    }

    /// Returns an error of meaning.
    pub(super) fn refuse(self, mistake: Mistake) -> StatementError {
        let Self { line, column, length } = self;
        let text = mistake.to_string();
        let explanation = self.place(&mistake.plain().unwrap_or_else(|| text.trim_end_matches('.').to_owned()));
        let message = if mistake.has_position() { format!("{text} at {line}:{column}:{length}") } else { text };
        StatementError { message, explanation }
    }

    fn place(self, what: &str) -> String {
        format!("{what} at line {}, column {}", self.line, self.column)
    }
}

/// What is wrong with a well-formed statement. `under` is a place in a literal, like `root.a[0]`.
#[derive(Debug, thiserror::Error)]
pub(super) enum Mistake {
    #[error("Number of parameters in request and statement don't match.")]
    Parameters,
    #[error("Unsupported operation: {0}")]
    NoStatement(&'static str),
    #[error("Unsupported clause: {0}")]
    Clause(&'static str),
    #[error("Unsupported token in expression: {0}")]
    Token(&'static str),
    #[error("Aliasing is not supported")]
    Alias,

    #[error("Unexpected from source")]
    NoTable,
    #[error("Only select from a single table or index is supported.")]
    Join,
    #[error("A path may contain at most 2 components in the FROM clause")]
    LongSource,
    #[error("Table name should be within the length [3, 255] and only contain 'a-z', 'A-Z', '0-9', '-', '_', '.'.")]
    TableName,
    #[error("FROM clause may only contain a single table name in data manipulation statements")]
    InsertIntoIndex,
    #[error("This operation is not supported on an index")]
    ChangeOfIndex,
    #[error("Operations on indices are not supported in transactions")]
    CheckOfIndex,

    #[error("Select projection doesn't support value or pivot keywords")]
    SelectValue,
    #[error("Duplicate identifiers in select clause: {0}")]
    RepeatedColumn(String),
    #[error("Argument to ORDER BY must be of type VariableReference. Type: {0}")]
    OrderTerm(&'static str),
    #[error(
        "Unsupported operation: Inserting multiple items in a single statement is not supported, use \"INSERT INTO \
         tableName VALUE item\" instead"
    )]
    SeveralItems,
    #[error(
        "Unsupported format in item expression. Please use struct format {{...}} to express item values for insert \
         statement."
    )]
    NoItem,
    #[error("RETURNING is not supported in INSERT")]
    ReturningOfInsert,
    #[error("Invalid returning clause: RETURNING {0} *. Only RETURNING ALL OLD * is allowed in DELETE statements.")]
    ReturningOfDelete(&'static str),
    #[error("Invalid syntax with multiple returning elements in RETURNING clause")]
    SeveralReturnings,
    #[error("Expected '*' after ( MODIFIED | ALL ) ( NEW | OLD ) in RETURNING clause")]
    ReturnedColumn,

    #[error("Unexpected path component")]
    NoPath,
    #[error("Path component cannot be an empty string")]
    EmptyName,
    #[error("List index is not within the allowable range; index: [{0}]")]
    ListIndex(String),
    #[error("Wildcard path component like a[*].b are not supported")]
    Wildcard,
    #[error("Unpivot path component like a.*.b are not supported")]
    Unpivot,

    #[error("{} under {under}", number_message(*.error))]
    Number { error: NumberError, under: String },
    #[error("Unsupported data type: {found} under key {under}")]
    NoValue { found: String, under: String },
    #[error("Tuple keys must be of type String. Actual type: {found} under {under}")]
    TupleKey { found: &'static str, under: String },
    #[error("Duplicate keys in tuple. Key: {name} under {under}")]
    RepeatedKey { name: String, under: String },
    #[error("Empty bags are not supported")]
    EmptyBag,
    #[error("Unsupported data type in Bag. DynamoDB only supports either numbers or strings in bags")]
    BagType,
    #[error("Unexpected data type {found} in {set} Set under key {under}")]
    MixedBag { found: &'static str, set: &'static str, under: String },
    #[error("One or more parameter values were invalid: Input collection [{0}] contains duplicates.")]
    RepeatedText(String),
    #[error("Input collection contains duplicates")]
    RepeatedNumber,
    #[error(
        "Nesting Levels have exceeded supported limits: Attributes in the item have nested levels beyond supported \
         limit"
    )]
    DeepValue,
    #[error("One or more parameter values were invalid: {0}")]
    InvalidValue(String),

    #[error("Unrecognized function: {0}")]
    Function(String),
    #[error("WHERE clause must contain an expression that resolves to a boolean")]
    NoCondition,
    #[error("The arguments to AND/OR must be Expressions")]
    NoConditionBeside,
    #[error("The argument to NOT must be a Type or Expression")]
    NoConditionToNegate,
    #[error("Unsupported operator in Condition Expression. Operator: {0}")]
    OperatorInCondition(&'static str),
    #[error("MISSING must be compared using IS operator")]
    ComparedMissing,
    #[error("The left hand side argument to IS must be a Variable Reference, Literal, or Path")]
    OperandOfIs,
    #[error(
        "Unsupported data type for IS operator: {0}. Supported data types are [MISSING, NULL, BOOLEAN, BLOB, STRING, \
         NUMERIC, STRUCT, TUPLE, LIST]"
    )]
    TypeOfIs(&'static str),
    #[error(
        "IN operator must have a left hand argument of type Variable Reference and right hand argument of type Seq \
         with at least one member"
    )]
    OperandOfIn,

    #[error("Unsupported operator in Update Expression. Operator: {0}")]
    OperatorInUpdate(&'static str),
    #[error("IS operator is not supported in update expressions")]
    IsInUpdate,
    #[error("{0} must have exactly two arguments")]
    SetArguments(&'static str),
    #[error("The first argument to {0} must equal the assignment value")]
    SetTarget(&'static str),
    #[error("The second argument to {0} must be a value with type SET")]
    SetMembers(&'static str),

    /// What the same condition, update or projection is refused for as an expression.
    #[error("{0}")]
    Expression(String),
}

impl Mistake {
    /// Whether DynamoDB appends the line, the column and the length of the token.
    fn has_position(&self) -> bool {
        matches!(
            self,
            Self::Clause(_)
                | Self::NoPath
                | Self::NoValue { .. }
                | Self::TupleKey { .. }
                | Self::RepeatedKey { .. }
                | Self::BagType
                | Self::MixedBag { .. }
                | Self::Function(_)
                | Self::SetArguments(_)
                | Self::SetTarget(_)
                | Self::SetMembers(_)
        )
    }

    /// Returns plainer words, if DynamoDB's do not say what to type.
    fn plain(&self) -> Option<String> {
        let words = match self {
            Self::Number { error, .. } => return Some(error.to_string()),
            Self::NoStatement(_) => STATEMENT_EXPECTED,
            Self::Clause("LIMIT") => "use `sql \"STATEMENT\" --limit N`, not LIMIT",
            Self::NoTable => "expected the name of a table, which needs double quotes if it has a hyphen,",
            Self::InsertIntoIndex | Self::ChangeOfIndex | Self::CheckOfIndex => "only a SELECT can name an index",
            Self::OrderTerm(_) | Self::NoPath | Self::EmptyName | Self::OperandOfIs => "expected a name",
            Self::NoItem => "expected an item",
            Self::ReturningOfDelete(_) => "a DELETE can only have RETURNING ALL OLD *",
            Self::ListIndex(_) => "expected a position in a list, or a name in quotes",
            Self::NoValue { .. } => "expected a value, such as a string in single quotes,",
            Self::TupleKey { .. } => "expected a name in single quotes",
            Self::RepeatedKey { .. } => "the map has this name twice",
            Self::EmptyBag => "a set cannot be empty",
            Self::BagType | Self::MixedBag { .. } | Self::RepeatedText(_) | Self::RepeatedNumber => {
                "a set holds distinct strings or numbers of one type"
            }
            Self::NoCondition | Self::NoConditionBeside | Self::NoConditionToNegate => "expected a comparison",
            Self::OperandOfIn => "expected a list of values",
            _ => return None,
        };
        Some(words.to_owned())
    }
}

pub(super) const STATEMENT_EXPECTED: &str = "expected SELECT, INSERT, UPDATE, DELETE or EXISTS";

impl From<Problem> for Mistake {
    fn from(problem: Problem) -> Self {
        Self::Expression(problem.to_string())
    }
}

/// A statement has no parameter such as `ConditionExpression` that the message could name.
impl From<ExpressionError> for Mistake {
    fn from(error: ExpressionError) -> Self {
        match error {
            ExpressionError::Invalid { problem, .. } => Self::from(*problem),
            other => Self::Expression(other.to_string()),
        }
    }
}

fn number_message(error: NumberError) -> &'static str {
    match error {
        NumberError::Malformed => "The parameter cannot be converted to a numeric value",
        NumberError::TooPrecise { .. } => "Attempting to store more than 38 significant digits in a Number",
        NumberError::Overflow => {
            "Number overflow. Attempting to store a number with magnitude larger than supported range"
        }
        NumberError::Underflow => {
            "Number underflow. Attempting to store a number with magnitude smaller than supported range"
        }
    }
}
