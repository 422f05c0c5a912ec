//! The types that a column of CSV can have, as `import --type` names them.

use std::collections::BTreeMap;
use std::str::FromStr;

use slipring_item::{AttributeValue, KeyKind, TableSchema};

const NAMES: [(&str, ColumnType); 6] = [
    ("S", ColumnType::Text),
    ("N", ColumnType::Number),
    ("B", ColumnType::Binary),
    ("BOOL", ColumnType::Boolean),
    ("JSON", ColumnType::Json),
    ("DYNAMODB", ColumnType::DynamoDb),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ColumnType {
    Text,
    Number,
    Binary,
    Boolean,
    /// Any value, in plain JSON.
    Json,
    /// A list, map or set as the AWS console writes it, or else plain JSON.
    DynamoDb,
}

/// A column with its type, written `COLUMN:TYPE`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TypedColumn {
    pub(crate) name: String,
    pub(crate) kind: ColumnType,
}

impl ColumnType {
    /// A table declares the types of its keys, of its index keys and of its TTL attribute.
    pub(crate) fn declared(table: &TableSchema) -> BTreeMap<String, Self> {
        let ttl = table.settings.ttl_attribute.iter().map(|name| (name.clone(), Self::Number));
        let keys = table.settings.attributes.iter().chain([&table.partition_key]).chain(&table.sort_key);
        ttl.chain(keys.map(|key| (key.name.clone(), key.kind.into()))).collect()
    }

    /// The type that reads this value back from its exported cell.
    pub(crate) fn of(value: &AttributeValue) -> Self {
        match value {
            AttributeValue::S(_) => Self::Text,
            AttributeValue::N(_) => Self::Number,
            AttributeValue::B(_) => Self::Binary,
            AttributeValue::Bool(_) => Self::Boolean,
            _ => Self::Json,
        }
    }

    /// Returns the type that reads the cells of both types. No type reads both bare strings and
    /// other values.
    pub(crate) fn join(self, other: Self) -> Option<Self> {
        match (self, other) {
            _ if self == other => Some(self),
            (Self::Text, _) | (_, Self::Text) => None,
            (Self::DynamoDb, _) | (_, Self::DynamoDb) => Some(Self::DynamoDb),
            _ => Some(Self::Json),
        }
    }

    fn name(self) -> &'static str {
        NAMES.iter().find(|(_, kind)| *kind == self).map_or("S", |(name, _)| name)
    }
}

impl From<KeyKind> for ColumnType {
    fn from(kind: KeyKind) -> Self {
        match kind {
            KeyKind::S => Self::Text,
            KeyKind::N => Self::Number,
            KeyKind::B => Self::Binary,
        }
    }
}

impl TypedColumn {
    /// The `--type` options for those columns that are not texts, quoted for a shell.
    pub(crate) fn options<'a>(columns: impl Iterator<Item = (&'a str, ColumnType)>) -> Option<String> {
        let option = |(name, kind): (&str, ColumnType)| {
            let is_plain = name.chars().all(|letter| letter.is_alphanumeric() || "_.-".contains(letter));
            let quoted = if is_plain { name.to_owned() } else { format!("'{}'", name.replace('\'', r"'\''")) };
            format!("--type{}{quoted}:{}", if name.starts_with('-') { '=' } else { ' ' }, kind.name())
        };
        let options: Vec<String> = columns.filter(|(_, kind)| *kind != ColumnType::Text).map(option).collect();
        (!options.is_empty()).then(|| options.join(" "))
    }
}

impl FromStr for TypedColumn {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let typed = text.rsplit_once(':').and_then(|(name, wanted)| {
            let (_, kind) = NAMES.iter().find(|(known, _)| known.eq_ignore_ascii_case(wanted))?;
            Some(Self { name: name.to_owned(), kind: *kind })
        });
        typed.ok_or("write COLUMN:TYPE, where TYPE is S, N, B, BOOL, JSON or DYNAMODB")
    }
}
