//! `tables` and `describe`.

use std::collections::BTreeMap;

use serde::Serialize;

use super::grid::Grid;
use super::index::DefinitionView;
use super::restore::RestoreView;
use super::status::QuorumView;
use super::units::duration;
use crate::admin::answer::{Paint, View};
use crate::item::{Conflict, KeyAttribute, TableSchema};
use crate::messages::index::IndexRow;

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct TableView {
    pub name: String,
    pub partition_key: KeyView,
    pub sort_key: Option<KeyView>,
    /// `siblings` or `lww`.
    pub conflict: Conflict,
    /// N, R and W: the table's own, or else the cluster's.
    pub quorum: QuorumView,
    /// Which of `n`, `r` and `w` the table sets itself.
    pub own_quorum: Vec<String>,
    /// The attribute that says when an item expires, if there is one.
    pub ttl_attribute: Option<String>,
    /// Whether reads hide expired items that are not deleted yet.
    pub hides_expired: bool,
    /// The indexes, by name. Omitted if there are none.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub indexes: BTreeMap<String, DefinitionView>,
    /// Each index's largest lag on any replica, or `null` if no node reports it. Only `describe`
    /// fills this in.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub index_lag_s: BTreeMap<String, Option<u64>>,
    /// The restore or import that fills the table, or has filled it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restore: Option<RestoreView>,
}

/// A key attribute.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct KeyView {
    pub name: String,
    /// `S`, `N` or `B`.
    #[serde(rename = "type")]
    pub kind: String,
}

impl From<&KeyAttribute> for KeyView {
    fn from(key: &KeyAttribute) -> Self {
        Self { name: key.name.clone(), kind: key.kind.to_string() }
    }
}

impl TableView {
    /// `cluster` is the quorum that applies unless the table sets its own.
    pub fn new(table: &TableSchema, cluster: QuorumView) -> Self {
        let own = [("n", table.n), ("r", table.r), ("w", table.w)];
        let indexes = table.settings.local_indexes.iter().chain(&table.settings.global_indexes);
        Self {
            name: table.name.as_str().to_owned(),
            partition_key: (&table.partition_key).into(),
            sort_key: table.sort_key.as_ref().map(KeyView::from),
            conflict: table.conflict,
            quorum: QuorumView {
                n: table.n.unwrap_or(cluster.n),
                r: table.r.unwrap_or(cluster.r),
                w: table.w.unwrap_or(cluster.w),
            },
            own_quorum: own.iter().filter(|(_, own)| own.is_some()).map(|(name, _)| (*name).to_owned()).collect(),
            ttl_attribute: table.settings.ttl_attribute.clone(),
            hides_expired: table.settings.later.hides_expired,
            indexes: indexes.map(|index| (index.name.clone(), DefinitionView::new(table, index))).collect(),
            index_lag_s: BTreeMap::new(),
            restore: RestoreView::of(table),
        }
    }

    /// Adds the lag of each index.
    #[must_use]
    pub fn with_lag(mut self, rows: &[IndexRow]) -> Self {
        self.index_lag_s = rows.iter().map(|row| (row.index.clone(), row.lag_s())).collect();
        self
    }

    fn index_text(&self, name: &str, index: &DefinitionView) -> String {
        let lag = match self.index_lag_s.get(name) {
            None => String::new(),
            Some(None) => "; how far it is behind is not known".to_owned(),
            Some(Some(0)) => "; not behind".to_owned(),
            Some(Some(lag_s)) => format!("; {} behind on a replica", duration(*lag_s)),
        };
        format!("{name}: {}{lag}", index.text())
    }

    fn key_text(key: Option<&KeyView>) -> String {
        key.map_or("-".to_owned(), |key| format!("{} ({})", key.name, key.kind))
    }

    fn conflict_text(&self) -> &'static str {
        match self.conflict {
            Conflict::Siblings => "siblings",
            Conflict::Lww => "lww",
        }
    }

    fn quorum_text(&self) -> String {
        let QuorumView { n, r, w } = self.quorum;
        format!("n {n}, r {r}, w {w}")
    }
}

impl View for TableView {
    fn text(&self, _: Paint) -> String {
        let own = match self.own_quorum.as_slice() {
            [] => "the cluster's".to_owned(),
            own => format!("its own {}", own.join(", ")),
        };
        let meaning = match self.conflict {
            Conflict::Siblings => "concurrent writes are all kept, and a client merges them",
            Conflict::Lww => "the latest write wins",
        };
        let hidden = if self.hides_expired { ", and hidden at once" } else { "" };
        let expiry = self
            .ttl_attribute
            .as_ref()
            .map(|attribute| ("expiry", format!("items are deleted once the time in `{attribute}` is over{hidden}")));
        let lines = [
            ("table", self.name.clone()),
            ("partition key", Self::key_text(Some(&self.partition_key))),
            ("sort key", Self::key_text(self.sort_key.as_ref())),
            ("quorum", format!("{} ({own})", self.quorum_text())),
            ("conflict", format!("{}: {meaning}", self.conflict_text())),
        ];
        let indexes = self.indexes.iter().map(|(name, index)| ("index", self.index_text(name, index)));
        let lines =
            lines.into_iter().chain(expiry).chain(indexes).chain(self.restore.iter().flat_map(RestoreView::lines));
        lines.map(|(name, value)| format!("{name:<13}  {value}\n")).collect()
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub struct TablesView(pub Vec<TableView>);

impl View for TablesView {
    fn text(&self, paint: Paint) -> String {
        let mut grid = Grid::new(&["TABLE", "PARTITION KEY", "SORT KEY", "CONFLICT", "QUORUM"], paint);
        for table in &self.0 {
            let is_restoring = table.restore.as_ref().is_some_and(|restore| restore.in_progress);
            grid.row([
                if is_restoring { format!("{} (being restored)", table.name) } else { table.name.clone() },
                TableView::key_text(Some(&table.partition_key)),
                TableView::key_text(table.sort_key.as_ref()),
                table.conflict_text().to_owned(),
                table.quorum_text(),
            ]);
        }
        grid.text()
    }
}
