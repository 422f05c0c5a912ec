//! The arguments that name an index or an attribute.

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
        Ok(Self { name: attribute_name(name)?, kind })
    }
}

/// Parses the name of an attribute. A space around it is hard to see, and would make it match no
/// item. So such a name needs backquotes, as in a condition, and so does one that looks like a
/// list.
pub(super) fn attribute_name(text: &str) -> Result<String, String> {
    let quoted = text.strip_prefix('`').and_then(|rest| rest.strip_suffix('`'));
    let name = quoted.unwrap_or_else(|| text.trim());
    if name.is_empty() {
        return Err("the name of an attribute is missing".to_owned());
    }
    if quoted.is_none() && name != text {
        return Err(format!(
            "the name {text:?} begins or ends with a space: type {name:?}, or enclose it in backquotes to keep the space"
        ));
    }
    if quoted.is_none() && name.contains([',', '=', '(', '{']) {
        return Err(format!(
            "{name:?} would be the name of one attribute: type only a name, such as `id`, and give a sort key with \
             `--sort`, or enclose this name in backquotes"
        ));
    }
    Ok(name.to_owned())
}

/// Parses an element of a list of attributes, in which spaces may surround the commas.
pub(super) fn listed_attribute(text: &str) -> Result<String, String> {
    attribute_name(text.trim())
}

/// Like [`listed_attribute`], for an attribute with a type.
pub(super) fn listed_key(text: &str) -> Result<KeyAttributeArgument, String> {
    text.trim().parse()
}
