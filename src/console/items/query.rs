//! The query that an address of the page Items spells.
//!
//! | field | meaning |
//! |---|---|
//! | `table`, `index` | what is read |
//! | `key`, `sort` | its keys; an index with more key attributes has `key2`, `sort2` and so on |
//! | `sort-is`, `sort-upper` | how a sort key is compared, and the upper bound of `between` |
//! | `where` | a further condition, or a statement in place of all these |
//! | `descending`, `limit` | the order, and the size of a page |
//! | `column`, `by`, `reverse` | each chosen column; the one by which the page is sorted |
//! | `after`, `read`, `found` | where the page begins, and the counts of the pages before it |

use slipring_admin::command::QueryArguments;
use slipring_admin::usage::UsageError;
use slipring_item::expression::{Condition, typed_name, typed_value};
use slipring_item::{IndexKeys, KeyAttribute, TableSchema};

use crate::console::fields::{Fields, address};

pub(crate) const PAGE_SIZES: [&str; 4] = ["10", "25", "50", "100"];

pub(super) const PAGE_SIZE: u32 = 25;

pub(crate) const SORT_OPERATORS: [&str; 7] = ["=", "<", "<=", ">", ">=", "between", "begins with"];

/// The fields that belong to one page of a result.
pub(crate) const PAGING: [&str; 3] = ["after", "read", "found"];

pub(crate) struct ItemQuery<'a> {
    pub(crate) table: &'a TableSchema,
    pub(crate) fields: &'a Fields,
}

/// The form's field for one attribute of a key.
pub(crate) struct KeyField {
    pub(crate) name: String,
    pub(crate) attribute: KeyAttribute,
    pub(crate) is_sort: bool,
}

/// Returns the key of an index, or else that of the table.
pub(crate) fn keys_of(table: &TableSchema, index: Option<&str>) -> IndexKeys {
    let of_index = index.and_then(|name| table.index_keys(table.settings.index(name)?));
    of_index.unwrap_or_else(|| IndexKeys {
        partition: vec![table.partition_key.clone()],
        sort: Vec::from_iter(table.sort_key.clone()),
    })
}

impl ItemQuery<'_> {
    pub(crate) fn key_fields(&self) -> Vec<KeyField> {
        let IndexKeys { partition, sort } = keys_of(self.table, self.fields.get("index"));
        let mut fields = Vec::new();
        for (stem, attributes) in [("key", partition), ("sort", sort)] {
            for (at, attribute) in attributes.into_iter().enumerate() {
                let name = if at == 0 { stem.to_owned() } else { format!("{stem}{}", at + 1) };
                fields.push(KeyField { name, attribute, is_sort: stem == "sort" });
            }
        }
        fields
    }

    pub(crate) fn limit(&self) -> u32 {
        let chosen = self.fields.get("limit").filter(|size| PAGE_SIZES.contains(size));
        chosen.and_then(|size| size.parse().ok()).unwrap_or(PAGE_SIZE)
    }

    /// Joins the keys and the further condition into the arguments of `query`.
    pub(crate) fn arguments(&self) -> Result<QueryArguments, UsageError> {
        let mut terms = Vec::new();
        for field in self.key_fields() {
            terms.extend(self.term(&field)?);
        }
        if let Some(typed) = self.fields.get("where").map(str::trim).filter(|typed| !typed.is_empty()) {
            let has_or = matches!(Condition::from_plain_text(typed)?, Condition::Any(_));
            let enclosed = format!("({typed})");
            // The language refuses a second pair of parentheses.
            let needs_them = has_or && !terms.is_empty() && Condition::from_plain_text(&enclosed).is_ok();
            terms.push(if needs_them { enclosed } else { typed.to_owned() });
        }
        Ok(QueryArguments {
            table: self.table.name.to_string(),
            condition: (!terms.is_empty()).then(|| terms.join(" and ")),
            index: self.fields.get("index").map(str::to_owned),
            descending: self.fields.get("descending").is_some(),
            limit: Some(self.limit()),
        })
    }

    fn term(&self, KeyField { name: field, attribute, .. }: &KeyField) -> Result<Option<String>, UsageError> {
        let Some(text) = self.fields.get(field) else { return Ok(None) };
        let literal = |text: &str| attribute.value_from_text(text).map(|value| typed_value(&value));
        let (name, value) = (typed_name(&attribute.name), literal(text)?);
        let operator = self.fields.get(&format!("{field}-is")).filter(|operator| SORT_OPERATORS.contains(operator));
        Ok(Some(match operator.unwrap_or("=") {
            "between" => {
                format!("{name} between {value} and {}", literal(self.fields.text(&format!("{field}-upper")))?)
            }
            "begins with" => format!("begins_with({name}, {value})"),
            operator => format!("{name} {operator} {value}"),
        }))
    }

    /// Returns the fields of the address, apart from the named ones.
    pub(crate) fn fields_without(&self, names: &[&str]) -> Vec<(&str, &str)> {
        let kept = self.fields.iter().filter(|(name, _)| !names.contains(name) && !["table", "recent"].contains(name));
        [("table", self.table.name.as_str())].into_iter().chain(kept).collect()
    }

    /// Returns the address with these fields in place of the present ones.
    pub(crate) fn address_with(&self, changes: &[(&str, &str)]) -> String {
        let names: Vec<&str> = changes.iter().map(|(name, _)| *name).collect();
        address("items", &[&self.fields_without(&names), changes].concat())
    }

    /// Returns `read` or `found`.
    pub(crate) fn before(&self, count: &str) -> u64 {
        self.fields.text(count).parse::<u32>().unwrap_or(0).into()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use slipring_item::{AttributeValue, Item, KeyKind};

    use super::{Condition, Fields, ItemQuery, KeyAttribute, TableSchema, address};

    proptest! {
        #[test]
        fn a_key_field_matches_exactly_its_text(
            name in "[a `.\"é]{1,5}|and|true|b64",
            key in "[an '\"`\\\\\n)]{1,8}",
            further in "|x = 1 or x = 2|\\(x = 1 or x = 2\\)|\\(x = 1\\) or \\(x = 2\\)",
        ) {
            let partition_key = KeyAttribute { name: name.clone(), kind: KeyKind::S };
            let table = TableSchema { partition_key, ..TableSchema::kv() };
            let fields = Fields::parse(&address("", &[("key", &key), ("where", &further)]).as_bytes()[1..]);
            let typed = ItemQuery { table: &table, fields: &fields }.arguments().unwrap().condition.unwrap();
            let condition = Condition::from_plain_text(&typed).unwrap();
            let x = ("x".to_owned(), AttributeValue::N(2_u64.into()));
            let matches = |key: &str| condition.holds(&Item::from_iter([(name.clone(), AttributeValue::S(key.into())), x.clone()]));
            prop_assert!(matches(&key) && !matches("other"), "{typed}");
        }
    }
}
