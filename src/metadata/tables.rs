//! The list of all tables. Its revisions share the schemas that they have in common, so a change of
//! one table copies no other, and two revisions are compared by pointers.

use std::ops::{Index, IndexMut};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use slipring_item::{TableSchema, TransactionTables};

/// The tables, sorted by name. A clone copies nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Tables(Arc<Vec<Arc<TableSchema>>>);

impl Tables {
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &TableSchema> + ExactSizeIterator + Clone {
        self.0.iter().map(Arc::as_ref)
    }

    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the place of the table with this name, or else the place that it would take.
    pub fn place(&self, name: &str) -> Result<usize, usize> {
        self.0.binary_search_by(|table| table.name.as_str().cmp(name))
    }

    /// The table may be hidden, or draining.
    pub fn named(&self, name: &str) -> Option<&TableSchema> {
        self.place(name).ok().map(|at| &self[at])
    }

    /// Whether this table exists, in whatever form.
    pub(super) fn has(&self, table: &TableSchema) -> bool {
        self.named(table.name.as_str()).is_some_and(|own| own.id == table.id)
    }

    pub fn of_transactions(&self) -> TransactionTables<'_> {
        TransactionTables::among(&self.0)
    }

    /// Returns the schemas that only `before` has, and those that only this list has.
    pub fn differences<'a>(&'a self, before: &'a Self) -> [Vec<&'a TableSchema>; 2] {
        if Arc::ptr_eq(&self.0, &before.0) {
            return Default::default();
        }
        let unequal = unequal(before.0.iter(), self.0.iter(), |table| &table.name);
        unequal.map(|tables| tables.into_iter().map(Arc::as_ref).collect())
    }

    /// Returns the tables of `before` that no longer exist. Their names may have passed to others.
    pub fn gone_since<'a>(&'a self, before: &'a Self) -> Vec<&'a TableSchema> {
        let [mut former, _] = self.differences(before);
        former.retain(|table| !self.has(table));
        former
    }

    pub(super) fn insert(&mut self, table: TableSchema) {
        let at = self.place(table.name.as_str()).expect_err("no other table has this name");
        Arc::make_mut(&mut self.0).insert(at, Arc::new(table));
    }

    pub(super) fn retain(&mut self, keeps: impl Fn(&TableSchema) -> bool) {
        Arc::make_mut(&mut self.0).retain(|table| keeps(table));
    }

    /// Lends out the chosen tables for a change. Only these are copied.
    pub(super) fn chosen_mut(
        &mut self,
        is_chosen: impl Fn(&TableSchema) -> bool,
    ) -> impl Iterator<Item = &mut TableSchema> {
        Arc::make_mut(&mut self.0).iter_mut().filter(move |table| is_chosen(table)).map(Arc::make_mut)
    }
}

/// Walks through two lists that are sorted by `key`. Returns the elements that only the first has,
/// and those that only the second has.
pub(super) fn unequal<T: PartialEq + Copy, K: Ord>(
    first: impl Iterator<Item = T>,
    second: impl Iterator<Item = T>,
    key: impl Fn(T) -> K,
) -> [Vec<T>; 2] {
    let (mut only_first, mut only_second) = (Vec::new(), Vec::new());
    let mut second = second.peekable();
    for one in first {
        while let Some(other) = second.next_if(|other| *other != one && key(*other) < key(one)) {
            only_second.push(other);
        }
        if second.next_if_eq(&one).is_none() {
            only_first.push(one);
        }
    }
    only_second.extend(second);
    [only_first, only_second]
}

impl Index<usize> for Tables {
    type Output = TableSchema;

    fn index(&self, at: usize) -> &TableSchema {
        &self.0[at]
    }
}

impl IndexMut<usize> for Tables {
    fn index_mut(&mut self, at: usize) -> &mut TableSchema {
        Arc::make_mut(&mut Arc::make_mut(&mut self.0)[at])
    }
}

impl<'a> IntoIterator for &'a Tables {
    type Item = &'a TableSchema;
    type IntoIter = std::iter::Map<std::slice::Iter<'a, Arc<TableSchema>>, fn(&Arc<TableSchema>) -> &TableSchema>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.iter().map(Arc::as_ref)
    }
}

/// The tables must be sorted by name.
impl From<Vec<TableSchema>> for Tables {
    fn from(tables: Vec<TableSchema>) -> Self {
        Self(Arc::new(tables.into_iter().map(Arc::new).collect()))
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::btree_map;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn the_walk_finds_exactly_what_the_other_list_lacks(
            first in btree_map(0..12_u8, 0..2_u8, 0..10),
            second in btree_map(0..12_u8, 0..2_u8, 0..10),
        ) {
            let only_first = Vec::from_iter(first.iter().filter(|(key, value)| second.get(key) != Some(value)));
            let only_second = Vec::from_iter(second.iter().filter(|(key, value)| first.get(key) != Some(value)));
            prop_assert_eq!(unequal(first.iter(), second.iter(), |(key, _)| key), [only_first, only_second]);
        }
    }
}
