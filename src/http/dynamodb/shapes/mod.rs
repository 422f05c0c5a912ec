//! Static descriptions (shapes) of each operation's parameters, and the two checks that use them.
//!
//! ```text
//!   Structure ── Member "TableName": required ── Shape::Text { pattern, lengths, values }
//!             └─ Member "Key":       required ── Shape::Values: attribute values by name
//!
//!   types        a wrong JSON type          -> SerializationException, only the first
//!   constraints  missing, too long, ...     -> ValidationException, up to ten at once
//! ```
//!
//! The shapes follow the service model that AWS publishes with its client libraries. Members are
//! listed in the order in which DynamoDB reports violations, if that is known. It differs from the
//! order of the model, which is used otherwise.
//!
//! Types are checked first, over the whole body. As in DynamoDB, unknown members are ignored, and a
//! null counts as absent.

pub(super) mod absent;
pub(super) mod backups;
pub(super) mod batches;
pub(super) mod conform;
mod constraints;
mod echo;
mod indexes;
pub(super) mod items;
mod place;
pub(super) mod queries;
pub(super) mod statements;
pub(super) mod streams;
pub(super) mod tables;
pub(super) mod transactions;
pub(super) mod transfers;
mod types;
pub(super) mod vectors;

pub(super) use types::{boolean_of, whole_of};

use super::error::ApiError;
use super::json::Json;

/// An object with named members.
#[derive(Debug)]
pub(super) struct Structure {
    /// The name of the type in the service model, which some error messages contain.
    pub(super) name: &'static str,
    pub(super) members: &'static [Member],
}

/// A member of a [`Structure`].
#[derive(Debug)]
pub(super) struct Member {
    pub(super) name: &'static str,
    pub(super) presence: Presence,
    pub(super) shape: Shape,
}

/// Whether a member must be there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Presence {
    Optional,
    /// A missing member is reported together with the other violations.
    Required,
    /// A missing member is reported first, with this message.
    RequiredFirst(&'static str),
}

/// The type and constraints of a JSON value.
#[derive(Clone, Copy, Debug)]
pub(super) enum Shape {
    Text(Text),
    Boolean,
    /// 32 bits.
    Integer(Range),
    /// 64 bits.
    Long(Range),
    /// The value of an attribute: an object that names its type.
    Value,
    /// A map from names to attribute values.
    Values,
    Structure(&'static Structure),
    List(&'static List),
    Map(&'static Map),
}

/// The constraints of a string.
#[derive(Clone, Copy, Debug)]
pub(super) struct Text {
    pub(super) kind: Kind,
    /// In UTF-16 units, as DynamoDB counts.
    pub(super) lengths: Lengths,
}

/// The meaning of a string, which decides how it is checked.
#[derive(Clone, Copy, Debug)]
pub(super) enum Kind {
    Any,
    /// One of these strings.
    Enumeration(&'static [&'static str]),
    /// A string that matches a regular expression of the service model, which `matches` implements.
    Pattern {
        expression: &'static str,
        matches: fn(&str) -> bool,
    },
    /// The name of a table or index: `[a-zA-Z0-9_.-]+`.
    Name,
    /// Like `Name`, but DynamoDB checks the length before the pattern.
    NewName,
    /// The table name or ARN of an item operation.
    TableOfItems,
    /// The table name or ARN of a table operation. Its length is checked first, and has its own
    /// message.
    Table,
    /// The name or ARN of a table to create. Its length is checked first.
    NewTable,
}

/// The allowed lengths of a string, list or map.
#[derive(Clone, Copy, Debug)]
pub(super) struct Lengths {
    pub(super) min: usize,
    pub(super) max: usize,
}

/// The allowed values of a number.
#[derive(Clone, Copy, Debug)]
pub(super) struct Range {
    pub(super) min: i64,
    pub(super) max: i64,
}

/// An array.
#[derive(Debug)]
pub(super) struct List {
    pub(super) element: Shape,
    pub(super) lengths: Lengths,
    /// Whether DynamoDB prints a list that has a wrong length. For some lists it prints only the
    /// path, with capitalized member names.
    pub(super) is_shown: bool,
}

/// An object with names of the client's choice.
#[derive(Debug)]
pub(super) struct Map {
    pub(super) value: Shape,
    pub(super) lengths: Lengths,
    /// What the keys name, and how DynamoDB reports invalid ones.
    pub(super) names: Names,
    /// The allowed lengths of the values, if they are lists.
    pub(super) value_lengths: Lengths,
}

/// The names in a [`Map`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Names {
    Any,
    /// Attribute names.
    OfAttributes,
    /// Table names, checked with the other constraints. The error prints the map as JSON.
    OfTables,
    /// Table names, checked only after everything else has passed.
    OfTablesLast,
}

impl Lengths {
    pub(super) const ANY: Self = Self { min: 0, max: usize::MAX };
}

impl Range {
    pub(super) const ANY: Self = Self { min: i64::MIN, max: i64::MAX };
}

/// The pattern of a table or index name.
pub(super) const NAME_PATTERN: &str = "[a-zA-Z0-9_.-]+";

/// The allowed lengths of a table or index name.
pub(super) const NAME_LENGTHS: Lengths = Lengths { min: 3, max: 255 };

pub(super) fn is_name(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'.' | b'-'))
}

pub(crate) use slipring_access::table_of;

/// Like [`table_of`], but leaves any other ARN whole, so that it fails as a name. Otherwise
/// `DeleteTable` with the ARN of an index or a backup would delete their table.
pub(crate) fn table_named_by(name_or_arn: &str) -> &str {
    let table = table_of(name_or_arn);
    let is_of_table = name_or_arn.split(':').nth(2) == Some("dynamodb") && name_or_arn.matches('/').count() == 1;
    if is_of_table { table } else { name_or_arn }
}

/// Constructors for writing shapes concisely.
mod words {
    use super::{Kind, Lengths, List, Map, Member, Names, Presence, Range, Shape, Structure, Text};

    pub(super) const TEXT: Shape = text(0, usize::MAX);
    pub(super) const BOOLEAN: Shape = Shape::Boolean;
    pub(super) const VALUE: Shape = Shape::Value;
    pub(super) const VALUES: Shape = Shape::Values;
    pub(super) const LONG: Shape = Shape::Long(Range::ANY);

    pub(super) const fn required(name: &'static str, shape: Shape) -> Member {
        Member { name, presence: Presence::Required, shape }
    }

    pub(super) const fn optional(name: &'static str, shape: Shape) -> Member {
        Member { name, presence: Presence::Optional, shape }
    }

    pub(super) const fn required_first(name: &'static str, shape: Shape, words: &'static str) -> Member {
        Member { name, presence: Presence::RequiredFirst(words), shape }
    }

    /// Returns the `TableName` member of a table operation.
    pub(super) const fn table_name(kind: Kind) -> Member {
        let words = "The parameter 'TableName' is required but was not present in the request";
        required_first("TableName", named(kind, 0, usize::MAX), words)
    }

    pub(super) const fn text(min: usize, max: usize) -> Shape {
        Shape::Text(Text { kind: Kind::Any, lengths: Lengths { min, max } })
    }

    pub(super) const fn one_of(values: &'static [&'static str]) -> Shape {
        Shape::Text(Text { kind: Kind::Enumeration(values), lengths: Lengths::ANY })
    }

    pub(super) const fn named(kind: Kind, min: usize, max: usize) -> Shape {
        Shape::Text(Text { kind, lengths: Lengths { min, max } })
    }

    pub(super) const fn pattern(expression: &'static str, matches: fn(&str) -> bool, min: usize, max: usize) -> Shape {
        named(Kind::Pattern { expression, matches }, min, max)
    }

    pub(super) const fn integer(min: i64, max: i64) -> Shape {
        Shape::Integer(Range { min, max })
    }

    pub(super) const fn long(min: i64, max: i64) -> Shape {
        Shape::Long(Range { min, max })
    }

    pub(super) const fn structure(structure: &'static Structure) -> Shape {
        Shape::Structure(structure)
    }

    pub(super) const fn list(list: &'static List) -> Shape {
        Shape::List(list)
    }

    pub(super) const fn list_of(element: Shape, min: usize, max: usize) -> List {
        List { element, lengths: Lengths { min, max }, is_shown: true }
    }

    pub(super) const fn map(map: &'static Map) -> Shape {
        Shape::Map(map)
    }

    pub(super) const fn map_of(value: Shape) -> Map {
        Map { value, lengths: Lengths::ANY, names: Names::Any, value_lengths: Lengths::ANY }
    }

    pub(super) const fn by_attribute(value: Shape) -> Map {
        Map { names: Names::OfAttributes, ..map_of(value) }
    }

    /// The table name or ARN of an item operation.
    pub(super) const TABLE_OF_ITEMS: Shape = named(Kind::TableOfItems, 0, usize::MAX);

    /// The name of an index.
    pub(super) const INDEX: Shape = named(Kind::Name, 3, 255);
}

impl Structure {
    /// Checks the parameters of an operation.
    ///
    /// # Errors
    ///
    /// [`ApiError::Serialization`] for a wrong JSON type, and [`ApiError::Validation`] otherwise.
    /// Both have DynamoDB's messages.
    pub(super) fn check(&'static self, body: &Json<'_>) -> Result<(), ApiError> {
        types::check(body, self)?;
        constraints::check(body, self)
    }
}
