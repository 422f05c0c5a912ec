//! Decodes request types from JSON, and provides the macros that declare those types.
//!
//! The JSON has already been checked against `shapes`, so only attribute values can still be
//! invalid. If a shape and its type disagree, the request is refused and nothing panics.

use std::collections::BTreeMap;

use crate::dynamodb::error::ApiError;
use crate::dynamodb::json::Json;
use crate::dynamodb::shapes::{boolean_of, table_of, whole_of};

/// The wording of the error for an invalid value. DynamoDB has two validation layers with different
/// messages, and each operation uses one of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Wording {
    Current,
    Older,
}

/// A type that JSON can be decoded to.
pub(super) trait Decode: Sized {
    /// Decodes a JSON value that is not null.
    fn decode(json: Json<'_>, words: Wording) -> Result<Self, ApiError>;

    /// Returns the value of an absent member, or an error if the member is required.
    fn absent(member: &str) -> Result<Self, ApiError> {
        Err(ApiError::validation(format!("The parameter '{member}' is required but was not present in the request")))
    }
}

/// Returns the error for JSON that passed the shape check but does not fit the Rust type.
pub(super) fn misfit() -> ApiError {
    ApiError::Serialization { message: None }
}

impl Decode for String {
    fn decode(json: Json<'_>, _: Wording) -> Result<Self, ApiError> {
        match json {
            Json::Text(text) => Ok(text.into_owned()),
            _ => Err(misfit()),
        }
    }
}

impl Decode for bool {
    fn decode(json: Json<'_>, _: Wording) -> Result<Self, ApiError> {
        match json {
            Json::Boolean(boolean) => Ok(boolean),
            Json::Text(text) => boolean_of(&text).ok_or_else(misfit),
            _ => Err(misfit()),
        }
    }
}

impl Decode for i64 {
    fn decode(json: Json<'_>, _: Wording) -> Result<Self, ApiError> {
        match json {
            Json::Number(number) => whole_of(&number).ok_or_else(misfit),
            _ => Err(misfit()),
        }
    }
}

impl Decode for u64 {
    fn decode(json: Json<'_>, words: Wording) -> Result<Self, ApiError> {
        Self::try_from(i64::decode(json, words)?).map_err(|_| misfit())
    }
}

/// A time in ms since the Unix epoch. Clients send seconds with a fraction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timestamp(pub u64);

impl Decode for Timestamp {
    fn decode(json: Json<'_>, _: Wording) -> Result<Self, ApiError> {
        let Json::Number(number) = json else { return Err(misfit()) };
        number.parse::<f64>().map(|seconds| Self((seconds * 1_000.0).round() as u64)).map_err(|_| misfit())
    }
}

impl Decode for u32 {
    fn decode(json: Json<'_>, words: Wording) -> Result<Self, ApiError> {
        Self::try_from(i64::decode(json, words)?).map_err(|_| misfit())
    }
}

impl<T: Decode> Decode for Option<T> {
    fn decode(json: Json<'_>, words: Wording) -> Result<Self, ApiError> {
        T::decode(json, words).map(Some)
    }

    fn absent(_: &str) -> Result<Self, ApiError> {
        Ok(None)
    }
}

impl<T: Decode> Decode for Vec<T> {
    fn decode(json: Json<'_>, words: Wording) -> Result<Self, ApiError> {
        match json {
            // A null in a list is ignored, like any other null.
            Json::Array(elements) => elements
                .into_iter()
                .filter(|element| !element.is_null())
                .map(|element| T::decode(element, words))
                .collect(),
            _ => Err(misfit()),
        }
    }
}

impl<T: Decode> Decode for BTreeMap<String, T> {
    fn decode(json: Json<'_>, words: Wording) -> Result<Self, ApiError> {
        match json {
            Json::Object(fields) => fields
                .into_iter()
                .filter(|(_, value)| !value.is_null())
                .map(|(name, value)| Ok((name.into_owned(), T::decode(value, words)?)))
                .collect(),
            _ => Err(misfit()),
        }
    }
}

/// The name of a table, which clients may send within an ARN. Item operations keep the ARN instead,
/// because their `ConsumedCapacity` repeats it.
pub(super) fn name_of_table(json: Json<'_>, _: Wording) -> Result<String, ApiError> {
    match json {
        Json::Text(text) => Ok(table_of(&text).to_owned()),
        _ => Err(misfit()),
    }
}

/// Declares a structure with the JSON name, field and type of each member. Members are decoded in
/// declaration order, whatever their order in the body. A function after the type replaces the
/// type's own decoder for that field.
macro_rules! structure {
    (
        $(#[$doc:meta])*
        $name:ident { $($(#[$field_doc:meta])* $member:literal => $field:ident: $type:ty $(, $with:path)?;)* }
    ) => {
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq)]
        pub struct $name {
            $($(#[$field_doc])* pub $field: $type,)*
        }

        impl $crate::dynamodb::requests::decode::Decode for $name {
            fn decode(
                json: $crate::dynamodb::json::Json<'_>,
                words: $crate::dynamodb::requests::decode::Wording,
            ) -> Result<Self, $crate::dynamodb::error::ApiError> {
                $(let mut $field = None;)*
                let $crate::dynamodb::json::Json::Object(members) = json else {
                    return Err($crate::dynamodb::requests::decode::misfit());
                };
                for (name, value) in members {
                    if value.is_null() {
                        continue;
                    }
                    match name.as_ref() {
                        $($member => $field = Some(value),)*
                        _ => {}
                    }
                }
                Ok(Self {
                    $($field: match $field {
                        Some(value) => $crate::dynamodb::requests::decode::structure!(
                            @decode value, words, $type $(, $with)?
                        )?,
                        None => <$type as $crate::dynamodb::requests::decode::Decode>::absent($member)?,
                    },)*
                })
            }
        }
    };
    (@decode $value:ident, $words:ident, $type:ty) => {
        <$type as $crate::dynamodb::requests::decode::Decode>::decode($value, $words)
    };
    (@decode $value:ident, $words:ident, $type:ty, $with:path) => {
        $with($value, $words)
    };
}

/// Declares an enum, and the JSON string of each variant.
macro_rules! enumeration {
    ($(#[$doc:meta])* $name:ident { $($(#[$variant_doc:meta])* $word:literal => $variant:ident,)+ }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum $name {
            $($(#[$variant_doc])* $variant,)+
        }

        impl $name {
            /// Returns the variant's JSON string.
            #[must_use]
            pub fn word(self) -> &'static str {
                match self {
                    $(Self::$variant => $word,)+
                }
            }
        }

        impl $crate::dynamodb::requests::decode::Decode for $name {
            fn decode(
                json: $crate::dynamodb::json::Json<'_>,
                _: $crate::dynamodb::requests::decode::Wording,
            ) -> Result<Self, $crate::dynamodb::error::ApiError> {
                match &json {
                    $($crate::dynamodb::json::Json::Text(text) if text == $word => Ok(Self::$variant),)+
                    _ => Err($crate::dynamodb::requests::decode::misfit()),
                }
            }
        }
    };
}

pub(super) use {enumeration, structure};
