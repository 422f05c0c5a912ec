//! Parses the expressions of a request.

use slipring_item::expression::{
    Condition, ExpressionError, ExpressionKind, KeyConditionError, Parameters, Placeholders, Projection, UpdateError,
};

use crate::dynamodb::error::ApiError;
use crate::dynamodb::requests::{ExpressionNames, ExpressionValues};

/// Builds the placeholders of a request. `expressions` lists each expression parameter and whether
/// it is present.
pub(super) fn placeholders(
    names: Option<ExpressionNames>,
    values: Option<ExpressionValues>,
    expressions: &[(&'static str, bool)],
) -> Result<Placeholders, ApiError> {
    let parameters = Parameters { expressions, legacy: &[], names: names.is_some(), values: values.is_some() };
    parameters.check()?;
    Ok(Placeholders::new(names, values.map(|values| values.0))?)
}

/// Parses a condition or filter, if present.
pub(super) fn condition(
    kind: ExpressionKind,
    text: Option<&String>,
    placeholders: &mut Placeholders,
) -> Result<Option<Condition>, ApiError> {
    Ok(text.map(|text| Condition::parse(kind, text, placeholders)).transpose()?)
}

/// Parses a projection, if present.
pub(super) fn projection(
    text: Option<&String>,
    placeholders: &mut Placeholders,
) -> Result<Option<Projection>, ApiError> {
    Ok(text.map(|text| Projection::parse(text, placeholders)).transpose()?)
}

impl From<ExpressionError> for ApiError {
    fn from(error: ExpressionError) -> Self {
        Self::validation(error.to_string())
    }
}

impl From<KeyConditionError> for ApiError {
    fn from(error: KeyConditionError) -> Self {
        Self::validation(error.to_string())
    }
}

impl From<UpdateError> for ApiError {
    fn from(error: UpdateError) -> Self {
        Self::validation(error.to_string())
    }
}
