//! The arguments that name an index, or an attribute of a key.

use std::str::FromStr;

use clap::Args;
use slipring_item::KeyKind;

/// Which index.
#[derive(Clone, Debug, PartialEq, Args)]
pub struct IndexName {
    /// The table
    pub table: String,
    /// The index
    pub index: String,
}

/// An attribute and its type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyAttributeArgument {
    /// The attribute's name.
    pub name: String,
    /// The type of its values.
    pub kind: KeyKind,
}

impl FromStr for KeyAttributeArgument {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (name, kind) = text.rsplit_once(':').unwrap_or((text, "S"));
        let kind = match kind {
            "S" | "s" => KeyKind::S,
            "N" | "n" => KeyKind::N,
            "B" | "b" => KeyKind::B,
            other => return Err(format!("the type of a key is S, N or B, not {other:?}")),
        };
        Ok(Self { name: name.to_owned(), kind })
    }
}
