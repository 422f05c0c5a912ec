//! Errors in converting JSON to items.

use crate::number::NumberError;
use crate::value::MAX_DEPTH;

/// Why a JSON document is not an item or value. Nothing was stored. Each variant has the path of
/// the fault from the root of the document, such as `$.a.b[3]`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JsonError {
    /// A JSON value has the wrong kind.
    #[error("{path}: expected {expected}, found {found}")]
    WrongKind {
        /// The path of the value.
        path: String,
        /// The kind that is required, such as "an array".
        expected: &'static str,
        /// The kind that was found, such as "a string".
        found: &'static str,
    },
    /// A number is malformed or does not fit. Round it, or send a string.
    #[error("{path}: {reason}")]
    BadNumber {
        /// The path of the number.
        path: String,
        /// The error from parsing the number.
        reason: NumberError,
    },
    /// Bytes are not in base64. Use the standard alphabet, with padding.
    #[error("{path}: not bytes in base64 (standard alphabet, padded)")]
    BadBase64 {
        /// The path of the value.
        path: String,
    },
    /// A set has no members. Leave the attribute out instead.
    #[error("{path}: a set cannot be empty")]
    EmptySet {
        /// The path of the set.
        path: String,
    },
    /// A member of a set equals an earlier one. Leave it out.
    #[error("{path}: the set has this member already")]
    DuplicateMember {
        /// The path of the duplicate.
        path: String,
    },
    /// A value is nested deeper than the 32 levels of an item. Flatten the document, or send it as
    /// text.
    #[error("{path}: nested deeper than {MAX_DEPTH} levels")]
    TooDeep {
        /// The path of the first value that is too deep.
        path: String,
    },
    /// In DynamoDB's dialect: a value needs exactly one type. Write it as in `{"S": "x"}`.
    #[error("{path}: a value has one type, as in {{\"S\": \"x\"}}; this has {count}")]
    NotOneType {
        /// The path of the value.
        path: String,
        /// The number of types that the value names.
        count: usize,
    },
    /// In DynamoDB's dialect: the type is none of the ten.
    #[error("{path}: {found:?} is no type; the types are S, N, B, BOOL, NULL, L, M, SS, NS and BS")]
    UnknownType {
        /// The path of the value.
        path: String,
        /// The unknown type name.
        found: String,
    },
    /// In DynamoDB's dialect: a null is written `{"NULL": true}` and in no other way.
    #[error("{path}: the value of NULL must be true")]
    NullNotTrue {
        /// The path of the value of NULL.
        path: String,
    },
    /// In the plain dialect: `$map` may wrap only a map that looks like a tag. Leave it out.
    #[error("{path}: this map needs no $map around it")]
    NeedlessMapTag {
        /// The path of the map.
        path: String,
    },
}
