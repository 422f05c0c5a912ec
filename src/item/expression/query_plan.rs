//! Chooses how to find the items that meet a condition: by the table's key, by an index, or by a
//! full scan.
//!
//! ```text
//!   city = "Oslo" and age > 30
//!
//!   by-city-and-age   narrows by both attributes     chosen: it uses the most
//!   by-city           narrows by one attribute
//!   the table's key   its partition key is not compared for equality
//! ```
//!
//! A plan decides how many items are read, and never which are found. The condition is tested on
//! each item that is read, and an index is chosen only if it holds every match. For `city = "Oslo"`
//! alone, by-city-and-age does not: it has no entry for an item without an age.

use super::ast::Condition;
use super::index_condition::IndexCondition;
use super::key_condition::{KeyTerm, KeyTest, SortTest, term_of};
use crate::index_keys::IndexKeys;
use crate::key_attribute::KeyAttribute;
use crate::schema::TableSchema;
use crate::value::AttributeValue;

/// The access path of a query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Access {
    /// Under one partition key of the table.
    Key(IndexCondition),
    /// In a range of the index with this name.
    Index(String, IndexCondition),
    /// In a scan of the whole table.
    Scan,
}

/// An access path that the planner has considered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Considered {
    /// The name of the index, or `None` for the table's key.
    pub index: Option<String>,
    /// The attributes of its key that narrow the search.
    pub uses: Vec<String>,
    /// The first attribute of the partition key that the condition does not test for equality.
    pub lacks: Option<String>,
    /// The first key attribute that a matching item may lack. The index omits such an item, so it
    /// is used only when it is named.
    pub omits: Option<String>,
}

/// How a condition is answered, and why.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueryPlan {
    /// The chosen access path.
    pub access: Access,
    /// All candidates, starting with the table's key.
    pub considered: Vec<Considered>,
}

impl QueryPlan {
    /// Chooses the access path that narrows the search by the most attributes. Ties go to the
    /// table's key, then to the index that was created first. `only` names the index to use, even
    /// if it omits matching items.
    #[must_use]
    pub fn of(table: &TableSchema, condition: &Condition, only: Option<&str>) -> Self {
        let terms = terms(condition);
        let own = IndexKeys {
            partition: vec![table.partition_key.clone()],
            sort: table.sort_key.clone().into_iter().collect(),
        };
        let indexes = table.settings.local_indexes.iter().chain(&table.settings.global_indexes);
        let indexes = indexes.filter_map(|index| Some((Some(&index.name), table.index_keys(index)?)));
        let (mut access, mut most, mut considered) = (Access::Scan, 0, Vec::new());
        for (index, keys) in std::iter::once((None, own.clone())).chain(indexes) {
            let (found, uses, lacks) = narrowed(&terms, &keys);
            let omits = keys.attributes().find(|attribute| !is_in_every_match(attribute, &terms, &own));
            let omits = omits.filter(|_| lacks.is_none()).map(|attribute| attribute.name.clone());
            let is_wanted = only.map_or(omits.is_none(), |only| index.is_some_and(|index| index == only));
            if let Some(found) = found.filter(|_| uses.len() > most && is_wanted) {
                most = uses.len();
                access = match index {
                    None => Access::Key(found),
                    Some(index) => Access::Index(index.clone(), found),
                };
            }
            considered.push(Considered { index: index.cloned(), uses, lacks, omits });
        }
        Self { access, considered }
    }
}

/// Returns the tests of single attributes that every match must pass.
fn terms(condition: &Condition) -> Vec<KeyTerm> {
    match condition {
        Condition::All(conditions) => conditions.iter().flat_map(terms).collect(),
        Condition::Test(test) => term_of(test.as_ref().clone()).into_iter().collect(),
        Condition::Any(_) | Condition::Not(_) => Vec::new(),
    }
}

fn tests<'a>(terms: &'a [KeyTerm], name: &'a str) -> impl Iterator<Item = &'a KeyTest<AttributeValue>> {
    terms.iter().filter(move |term| term.attribute == name).map(|term| &term.test)
}

/// Whether every match has this attribute with this type. That holds for the table's own key, and
/// for an attribute that is compared with a value of the type, because other types never compare.
fn is_in_every_match(attribute: &KeyAttribute, terms: &[KeyTerm], table_key: &IndexKeys) -> bool {
    let requires_type = |test: &KeyTest<AttributeValue>| match test {
        KeyTest::Range(test) => test.values().all(|value| value.type_name() == attribute.kind.type_name()),
        KeyTest::NotIndexable => false,
    };
    table_key.attributes().any(|own| own == attribute) || tests(terms, &attribute.name).any(requires_type)
}

/// Returns the key range that the terms select, the attributes that it uses, and the first
/// attribute of the partition key that is not tested for equality.
fn narrowed(terms: &[KeyTerm], keys: &IndexKeys) -> (Option<IndexCondition>, Vec<String>, Option<String>) {
    let (mut equal, mut uses) = (Vec::new(), Vec::new());
    for (attribute, max_bytes) in keys.with_limits() {
        // Entries hold only the beginning of an overlong value, so such a value cannot be a bound.
        let bound = |value: &AttributeValue| attribute.key_value(value).filter(|value| value.fits(max_bytes));
        let value = tests(terms, &attribute.name).find_map(|test| match test {
            KeyTest::Range(SortTest::Equal(value)) => bound(value),
            _ => None,
        });
        if let Some(value) = value {
            equal.push(value);
            uses.push(attribute.name.clone());
            continue;
        }
        if equal.len() < keys.partition.len() {
            return (None, Vec::new(), Some(attribute.name.clone()));
        }
        let next = tests(terms, &attribute.name).find_map(|test| match test {
            KeyTest::Range(test) => test.clone().try_map(|value| bound(&value).ok_or(())).ok(),
            KeyTest::NotIndexable => None,
        });
        uses.extend(next.is_some().then(|| attribute.name.clone()));
        return (Some(IndexCondition { equal, next }), uses, None);
    }
    (Some(IndexCondition { equal, next: None }), uses, None)
}

#[cfg(test)]
mod tests {
    use super::{Access, Condition, QueryPlan};
    use crate::{Billing, IndexSchema, KeyAttribute, KeyKind, Projected, TableSchema, TableSettings};

    fn table() -> TableSchema {
        let attribute = |name: &str, kind| KeyAttribute { name: name.to_owned(), kind };
        let index = |name: &str, partition: &str, sort: Option<&str>| IndexSchema {
            name: name.to_owned(),
            partition_key: partition.to_owned(),
            sort_key: sort.map(str::to_owned),
            projection: Projected::All,
            billing: Billing::PayPerRequest,
        };
        let attributes = vec![attribute("city", KeyKind::S), attribute("age", KeyKind::N)];
        let global_indexes = vec![index("by-city", "city", None), index("by-city-and-age", "city", Some("age"))];
        let settings = TableSettings { attributes, global_indexes, ..TableSettings::default() };
        TableSchema { partition_key: attribute("id", KeyKind::S), settings, ..TableSchema::kv() }
    }

    fn chosen(text: &str, only: Option<&str>) -> String {
        let plan = QueryPlan::of(&table(), &Condition::from_plain_text(text).unwrap(), only);
        assert_eq!(plan.considered.len(), 3);
        match plan.access {
            Access::Key(_) => "key".to_owned(),
            Access::Index(name, _) => name,
            Access::Scan => "scan".to_owned(),
        }
    }

    #[test]
    fn the_most_selective_key_is_chosen() {
        let table = [
            ("id = 'a'", "key"),
            ("id = 'a' and city = 'Oslo'", "key"),
            ("city = 'Oslo'", "by-city"),
            ("city = 'Oslo' and age > 30", "by-city-and-age"),
            ("city = 'Oslo' and age > '30'", "by-city"),
            ("age > 30", "scan"),
            ("city > 'Oslo'", "scan"),
            ("city = 'Oslo' or age > 30", "scan"),
            ("not city = 'Oslo'", "scan"),
            ("city = 7", "scan"),
            ("(city = 'Oslo' or city = 'Rome') and id = 'a'", "key"),
        ];
        for (text, expected) in table {
            assert_eq!(chosen(text, None), expected, "{text}");
        }
        assert_eq!(chosen("id = 'a' and city = 'Oslo'", Some("by-city")), "by-city");
    }
}
