//! Items as JSON, in two dialects, both without loss.
//!
//! ```text
//!                 plain                          DynamoDB
//!   S             "x"                            {"S": "x"}
//!   N             1.5                            {"N": "1.5"}
//!   BOOL, NULL    true, null                     {"BOOL": true}, {"NULL": true}
//!   L             [1, "x"]                       {"L": [{"N": "1"}, {"S": "x"}]}
//!   M             {"a": 1}                       {"M": {"a": {"N": "1"}}}
//!   B             {"$binary": "AAEC"}            {"B": "AAEC"}
//!   SS            {"$stringSet": ["a", "b"]}     {"SS": ["a", "b"]}
//!   NS            {"$numberSet": [1, 2.5]}       {"NS": ["1", "2.5"]}
//!   BS            {"$binarySet": ["AAEC"]}       {"BS": ["AAEC"]}
//!   M {$binary…}  {"$map": {"$binary": …}}       {"M": {"$binary": …}}
//! ```
//!
//! Plain JSON is for people and files. An object whose only member is one of the five tags is never
//! a map. A map that would look like that is wrapped in `$map`, and `$map` around any other map is
//! refused. So items and documents correspond one to one, except for spelling: `1.0` comes back as
//! `1`, and sets come back sorted. The top level of an item is always a map of attributes, so tags
//! have no meaning there.
//!
//! DynamoDB's dialect follows its API (API reference, `AttributeValue`) and is equally strict.
//!
//! Numbers are converted as decimal text, never through a float. Base64 uses the standard alphabet
//! with padding. One limitation comes from `serde_json`, which parses an object whose only member
//! is `$serde_json::private::Number` as a number.

mod dynamodb;
mod error;
mod parts;
mod plain;
mod raw;
mod unique;

pub use dynamodb::{item_from_dynamodb_json, item_to_dynamodb_json, value_from_dynamodb_json, value_to_dynamodb_json};
pub use error::JsonError;
pub use plain::{item_from_json, item_to_json, value_from_json, value_to_json};
#[doc(hidden)]
pub use raw::Raw;
pub use unique::UniqueJson;

#[cfg(test)]
mod tests;
