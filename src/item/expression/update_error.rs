//! The errors of updates, with DynamoDB's messages.

use crate::codec::CodecError;
use crate::number::NumberError;
use crate::value::ItemError;

/// Why an update cannot be applied. Nothing was stored. Correct the request, or read the item and
/// try again.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UpdateError {
    /// The parent of a changed path is missing, or is not the list or map that the path requires.
    /// Create the parent first.
    #[error("The document path provided in the update expression is invalid for update")]
    InvalidPath,
    /// An operand refers to a missing attribute. Give a default with `if_not_exists`.
    #[error("The provided expression refers to an attribute that does not exist in the item")]
    AttributeMissing,
    /// An operation needs a number, list or set, but the item has another type there.
    #[error("An operand in the update expression has an incorrect data type")]
    OperandType,
    /// Like `OperandType`, with the message for the legacy `AttributeUpdates`.
    #[error("Type mismatch for attribute to update")]
    TypeMismatch,
    /// A sum or difference is too large for a number, or needs more than 38 digits.
    #[error("Number overflow. Attempting to store a number with magnitude larger than supported range")]
    NumberOverflow,
    /// A sum or difference is too near zero for a number.
    #[error("Number underflow. Attempting to store a number with magnitude smaller than supported range")]
    NumberUnderflow,
    /// The item would be larger than an item may be.
    #[error("Item size to update has exceeded the maximum allowed size")]
    ItemTooLarge,
    /// The item would be nested deeper than an item may be.
    #[error("Nesting Levels have exceeded supported limits")]
    ItemTooDeep,
    /// The item would break another limit.
    #[error("One or more parameter values were invalid: {reason}")]
    BadItem {
        /// The limit that was broken.
        reason: ItemError,
    },
    /// The update changes an attribute of the key. Put the item under another key instead.
    #[error(
        "One or more parameter values were invalid: Cannot update attribute {attribute}. \
         This attribute is part of the key"
    )]
    ChangesKey {
        /// The name of the attribute.
        attribute: String,
    },
    /// An index key would get a type other than the declared one.
    #[error("The update expression attempted to update the secondary index key to unsupported type")]
    IndexKeyType,
    /// The key of an index would be empty.
    #[error(
        "One or more parameter values are not valid. The update expression attempted to update a secondary index key to a value that is not supported. \
         The AttributeValue for a key attribute cannot contain an empty {what} value."
    )]
    IndexKeyEmpty {
        /// Either `string` or `binary`.
        what: &'static str,
    },
}

/// Why an update of an encoded item has failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum UpdateFailure {
    #[error(transparent)]
    Refused(#[from] UpdateError),
    #[error(transparent)]
    Damaged(#[from] CodecError),
}

impl UpdateError {
    /// DynamoDB uses the same message for a sum that is too large and for one that is too precise.
    pub(super) fn of_number(error: NumberError) -> Self {
        match error {
            NumberError::Underflow => Self::NumberUnderflow,
            NumberError::Overflow | NumberError::TooPrecise { .. } | NumberError::Malformed => Self::NumberOverflow,
        }
    }

    pub(super) fn of_item(error: ItemError) -> Self {
        match error {
            ItemError::TooLarge { .. } => Self::ItemTooLarge,
            ItemError::TooDeep { .. } => Self::ItemTooDeep,
            reason => Self::BadItem { reason },
        }
    }
}
