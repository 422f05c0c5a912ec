//! Carries an item's own time to live into an export. `put --ttl` stores it beside the item, where
//! no file format has a place for it.

use slipring_item::expiry::is_hidden_by;
use slipring_item::{AttributeValue, Item, Number, TableSchema};

use crate::cli::command::ExportArguments;

/// What an export does with such times.
pub(super) enum OwnTtl {
    /// They are left out, and the export is not whole.
    Counted,
    /// The user has accepted their loss.
    Dropped,
    /// Each becomes this attribute. An item may have it already if it is the table's TTL attribute.
    Written { attribute: String, is_of_table: bool },
}

/// What became of one item's time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Carried {
    AsAsked,
    Lost,
    /// The item uses the attribute for something else.
    NameTaken,
}

impl OwnTtl {
    pub(super) fn of(arguments: &ExportArguments, table: &TableSchema) -> Self {
        let is_of_table = arguments.ttl_attribute == table.settings.ttl_attribute;
        match arguments.ttl_attribute.clone() {
            Some(attribute) => Self::Written { attribute, is_of_table },
            None if arguments.without_ttl => Self::Dropped,
            None => Self::Counted,
        }
    }

    /// Adds the time at which the stored item expires to its attributes, if that was asked for.
    pub(super) fn carry(&self, item: &mut Item, expires_at_ms: Option<u64>) -> Carried {
        // A table that hides expired items also stores the time of their attribute.
        let is_own = |at_ms: &u64| item.iter().all(|(name, _)| !is_hidden_by(item, name, *at_ms));
        let own_s = expires_at_ms.filter(is_own).map(|at_ms| Number::from(at_ms / 1_000));
        let (attribute, is_of_table) = match self {
            Self::Counted if own_s.is_some() => return Carried::Lost,
            Self::Counted | Self::Dropped => return Carried::AsAsked,
            Self::Written { attribute, is_of_table } => (attribute, *is_of_table),
        };
        let until = match (item.get(attribute), own_s) {
            (Some(_), _) if !is_of_table => return Carried::NameTaken,
            (_, None) => return Carried::AsAsked,
            (Some(AttributeValue::N(until)), Some(own_s)) => own_s.min(*until),
            (_, Some(own_s)) => own_s,
        };
        item.insert(attribute.clone(), AttributeValue::N(until));
        Carried::AsAsked
    }
}
