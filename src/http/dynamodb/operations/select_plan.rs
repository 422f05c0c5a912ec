//! Decides what a `SELECT` reads, in which order, and what it costs.

use std::borrow::Cow;

use bytes::Bytes;
use slipring_dynamo::key_range::KeyRange;
use slipring_item::expression::{Condition, KeySelection, KeySpan, check_query_filter};
use slipring_item::partiql::Select;
use slipring_item::{IndexKeys, KeyValue};

use super::branches::{self, Branch};
use super::index_view::IndexView;
use super::table::Table;
use crate::dynamodb::error::ApiError;

/// The attributes of an `ORDER BY`, and whether each descends.
type Order = [(String, bool)];

/// Which statements are accepted.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Rules {
    /// Those that DynamoDB accepts.
    DynamoDb,
    /// All that can be run. `slipring-admin` and the console have these rules.
    Own,
}

pub(super) struct Plan<'a> {
    /// `None` if the statement must scan.
    pub(super) named: Option<NamedKeys<'a>>,
    /// Whether DynamoDB would scan, which it may do although the statement names its keys.
    pub(super) costs_a_scan: bool,
    /// The answer to the page after the named keys, if the query of another branch is invalid.
    pub(super) refusal: Option<ApiError>,
}

/// What a `SELECT` reads by key.
pub(super) struct NamedKeys<'a> {
    condition: Cow<'a, Condition>,
    keys: &'a IndexKeys,
    /// The partition keys, in the order of the reply.
    pub(super) partitions: Vec<Vec<KeyValue>>,
    /// Whether the sort keys descend.
    descends: bool,
}

impl Rules {
    /// Finds the index of a statement, and refuses columns that it cannot show.
    pub(super) fn index<'a>(
        self,
        table: &'a Table,
        name: &str,
        select: &Select,
        consistent: Option<bool>,
    ) -> Result<IndexView<'a>, ApiError> {
        if self == Self::DynamoDb {
            check_index(table, name)?;
        }
        let mut index = IndexView::find(table, name, None, None)?;
        if index.is_global && consistent == Some(true) {
            return Err(ApiError::validation("Strongly consistent read is not supported on Global Secondary Indexes"));
        }
        index.check_columns(&select.columns)?;
        index.wants_all = select.columns.iter().any(|column| !index.projects(column.root()));
        index.filters_items = self == Self::Own && !index.is_global;
        Ok(index)
    }

    pub(super) fn plan<'a>(
        self,
        keys: &'a IndexKeys,
        index: Option<&IndexView<'_>>,
        order: &Order,
        condition: Option<&'a Condition>,
    ) -> Result<Plan<'a>, ApiError> {
        let Some(condition) = condition else {
            self.check_unordered(order, "Must have WHERE clause in the statement when using ORDER BY clause.")?;
            return Ok(Plan { named: None, costs_a_scan: true, refusal: None });
        };
        let mut plan = match self {
            Self::DynamoDb => plan_of_branches(keys, index, condition)?,
            Self::Own => plan_of_keys(keys, index, condition)?,
        };
        let loses_order = self == Self::DynamoDb && plan.costs_a_scan && branches::joins_choices(condition, keys);
        match plan.named.as_mut().filter(|_| !loses_order) {
            Some(named) => named.sort(self, order)?,
            None => self.check_unordered(
                order,
                "Must have at least one non-optional hash key condition in WHERE clause when using ORDER BY clause.",
            )?,
        }
        Ok(plan)
    }

    fn check_unordered(self, order: &Order, of_dynamodb: &'static str) -> Result<(), ApiError> {
        match self {
            _ if order.is_empty() => Ok(()),
            Self::DynamoDb => Err(ApiError::validation(of_dynamodb)),
            Self::Own => {
                Err(ApiError::validation("ORDER BY needs a WHERE clause that names the partition key with = or IN"))
            }
        }
    }
}

/// Returns why this API refuses to read these keys for a `SELECT` that the console has run.
pub fn refusal_of_select(keys: &IndexKeys, select: &Select, condition: Option<&Condition>) -> Option<ApiError> {
    if let Err(reason) = check_single_attributes(keys) {
        return Some(ApiError::validation(reason));
    }
    Rules::DynamoDb.plan(keys, None, &select.order, condition).map_or_else(Some, |plan| plan.refusal)
}

/// Refuses an index that DynamoDB's statements cannot read.
pub(super) fn check_index(table: &Table, name: &str) -> Result<(), ApiError> {
    if table.vector_indexes().iter().any(|index| index.name == name) {
        return Err(ApiError::validation("Scan operation not supported on this index type"));
    }
    let keys = table.settings.index(name).and_then(|index| table.index_keys(index));
    let keys = keys.ok_or_else(|| ApiError::validation("The table does not have the specified index"))?;
    check_single_attributes(&keys).map_err(ApiError::validation)
}

pub(super) fn check_single_attributes(keys: &IndexKeys) -> Result<(), &'static str> {
    if keys.partition.len() > 1 || keys.sort.len() > 1 {
        return Err(
            "PartiQL statements cannot be executed on tables with multi-attribute HASH keys or multi-attribute RANGE keys.",
        );
    }
    Ok(())
}

fn plan_of_keys<'a>(
    keys: &'a IndexKeys,
    index: Option<&IndexView<'_>>,
    condition: &'a Condition,
) -> Result<Plan<'a>, ApiError> {
    let named = NamedKeys::of(Cow::Borrowed(condition), keys)?;
    if let (Some(index), Some(_)) = (index, &named) {
        index.check_filter(Some(condition))?;
    }
    Ok(Plan { costs_a_scan: named.is_none(), named, refusal: None })
}

/// As in DynamoDB, the valid branches are read before an invalid one is refused.
fn plan_of_branches<'a>(
    keys: &'a IndexKeys,
    index: Option<&IndexView<'_>>,
    condition: &'a Condition,
) -> Result<Plan<'a>, ApiError> {
    let Some(branches) = branches::of(condition, keys)? else {
        // Reading only the named partition keys finds the same items as DynamoDB's scan.
        let named = NamedKeys::of(Cow::Borrowed(condition), keys).ok().flatten();
        let named = named.filter(|named| !named.partitions.is_empty());
        return Ok(Plan { named, costs_a_scan: true, refusal: None });
    };
    let (mut valid, mut refusal) = (Vec::new(), None);
    for branch in branches {
        match check_filter(&branch, keys, index) {
            Ok(()) => valid.push(branch.keys),
            Err(error) => refusal = refusal.or(Some(error)),
        }
    }
    match refusal {
        Some(refusal) if valid.is_empty() => Err(refusal),
        refusal => {
            let named = NamedKeys::of(Cow::Owned(Condition::any(valid)), keys)?;
            Ok(Plan { named, costs_a_scan: false, refusal })
        }
    }
}

fn check_filter(branch: &Branch, keys: &IndexKeys, index: Option<&IndexView<'_>>) -> Result<(), ApiError> {
    let Some(filter) = &branch.filter else { return Ok(()) };
    check_query_filter(filter, keys.attributes().map(|key| key.name.as_str()))?;
    index.map_or(Ok(()), |index| index.check_filter(Some(filter)))
}

impl<'a> NamedKeys<'a> {
    /// Returns `None` if the condition does not name its partition keys.
    fn of(condition: Cow<'a, Condition>, keys: &'a IndexKeys) -> Result<Option<Self>, ApiError> {
        let partitions = KeySelection { condition: &condition, keys }.partitions()?;
        Ok(partitions.map(|partitions| Self { condition, keys, partitions, descends: false }))
    }

    fn sort(&mut self, rules: Rules, order: &Order) -> Result<(), ApiError> {
        let is_partition_key = |name: &String| self.keys.partition[0].name == *name;
        let is_sort_key = |name: &String| self.keys.sort.first().is_some_and(|sort| sort.name == *name);
        let (partitions_descend, descends) = match order {
            [] => (false, false),
            // Without the sort key, DynamoDB reads each partition backwards.
            [(first, descends)] if is_partition_key(first) => (*descends, rules == Rules::DynamoDb),
            [(first, descends)] if is_sort_key(first) && self.partitions.len() <= 1 => (false, *descends),
            [(first, descends), (second, sort_descends)] if is_partition_key(first) && is_sort_key(second) => {
                (*descends, *sort_descends)
            }
            [(first, _)] if is_sort_key(first) && rules == Rules::DynamoDb => {
                return Err(ApiError::validation(
                    "Must have hash key in ORDER BY clause when more than one hash key condition specified in WHERE clause.",
                ));
            }
            _ => {
                return Err(ApiError::validation(
                    "ORDER BY can name only the partition key and then the sort key, or the sort key of one partition",
                ));
            }
        };
        if partitions_descend {
            self.partitions.reverse();
        }
        self.descends = descends;
        Ok(())
    }

    /// Returns the ranges of a partition key that come after a position, in the order of the reply.
    pub(super) fn ranges(&self, partition: &[KeyValue], after: Option<&Bytes>) -> Result<Vec<KeyRange>, ApiError> {
        let selection = KeySelection { condition: &self.condition, keys: self.keys };
        let mut ranges = Vec::new();
        for span in selection.spans(partition)? {
            let lowest = branches::lowest(&span).clone();
            let KeySpan { prefix, from, to } = span;
            let range = KeyRange { prefix, from, to, descends: self.descends };
            match after {
                Some(after) if range.contains(after) => ranges.push(range.after(after.clone())),
                Some(after) if range.reaches(&lowest, after) => {}
                _ => ranges.push(range),
            }
        }
        if self.descends {
            ranges.reverse();
        }
        Ok(ranges)
    }
}
