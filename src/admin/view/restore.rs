//! The state of a restored or imported table, as `describe` shows it.

use serde::Serialize;
use slipring_item::TableSchema;

use super::units;

/// The restore or import that fills a table, or has filled it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct RestoreView {
    /// The table is not served while this is true.
    pub in_progress: bool,
    /// The source of the items. Unknown for a restore that an earlier version started.
    pub from: Option<String>,
    /// The point in time that is restored.
    pub at: Option<String>,
    /// The node that does the work.
    pub node: Option<String>,
    /// The attribute by which the original's items expired. The restore has turned expiry off.
    pub original_ttl_attribute: Option<String>,
    /// Why the last attempt failed.
    pub last_error: Option<String>,
}

impl RestoreView {
    pub(crate) fn of(table: &TableSchema) -> Option<Self> {
        let (in_progress, restore) = (table.settings.later.is_restoring, table.settings.later.restore.as_deref());
        (in_progress || restore.is_some()).then(|| Self {
            in_progress,
            from: restore.map(|restore| restore.origin.to_string()),
            at: restore.map(|restore| units::utc(restore.origin.at_ms)),
            node: restore.map(|restore| restore.node.clone()),
            original_ttl_attribute: restore.and_then(|restore| restore.ttl_attribute.clone()),
            last_error: restore.and_then(|restore| restore.last_error.clone()),
        })
    }

    /// Labelled lines for `describe`.
    pub(super) fn lines(&self) -> impl Iterator<Item = (&'static str, String)> {
        let state = match (&self.from, &self.at, &self.node) {
            (Some(from), _, Some(node)) if self.in_progress => {
                ("state", format!("not served: {node} is restoring it from {from}"))
            }
            (Some(from), Some(at), _) => ("origin", format!("restored from {from}, as of {at}")),
            _ => ("state", "not served: its restore was interrupted, so repeat that command".to_owned()),
        };
        std::iter::once(state).chain(self.last_error.clone().map(|error| ("last error", error)))
    }
}
