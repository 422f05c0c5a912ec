//! One page of a `SELECT`. It runs a query for each partition key that the `WHERE` names, or else a
//! scan, and applies the whole `WHERE` to what they read.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::capacity::Cost;
use super::index_view::IndexView;
use super::page::{Found, PAGE_MAX_BYTES};
use super::table::Table;
use super::{Store, failures};
use crate::http::dynamodb::error::ApiError;
use crate::http::dynamodb::requests::{self, ExecuteStatement, ExpressionValues, Query, Scan, StartKey};
use crate::http::dynamodb::stored_item::StoredItem;
use crate::item::Item;
use crate::item::expression::{Comparator, Condition, DocumentPath, Test};
use crate::item::partiql::{CHARS_MAX, Select, partition_values, sort_test};

/// DynamoDB's limit on the partition keys of one statement.
const PARTITIONS_MAX: usize = 50;

/// The reply to one statement.
#[derive(Default)]
pub(super) struct Rows {
    pub(super) items: Vec<StoredItem>,
    /// How many items a `SELECT` has read.
    pub(super) read: u32,
    pub(super) next_token: Option<String>,
    pub(super) cost: Cost,
}

/// What a `SELECT` reads.
struct Plan {
    /// The key condition of each query, in order. A scan has one `None`.
    parts: Vec<Option<Condition>>,
    is_forward: bool,
    select: Option<requests::Select>,
}

/// Where the next page begins, which is the content of a `NextToken`.
#[derive(Serialize, Deserialize)]
struct Resume {
    /// A hash of the statement, its parameters and the table's id.
    belongs_to: u64,
    part: usize,
    after: Option<bytes::Bytes>,
}

impl Store {
    pub(super) async fn select(
        &self,
        table: &Table,
        (select, condition): (&Select, Option<&Condition>),
        request: &ExecuteStatement,
    ) -> Result<Rows, ApiError> {
        let plan = plan(table, select, condition)?;
        let belongs_to = xxh3_64(&encoded(&(&request.statement, &request.parameters, table.id)));
        let (mut part, mut after) = resumed(request.next_token.as_deref(), belongs_to)?;
        let (mut rows, mut limit, mut bytes, mut is_full) = (Rows::default(), request.limit, 0, false);
        while let Some(keys) = plan.parts.get(part) {
            if is_full {
                let resume = Resume { belongs_to, part, after: after.as_ref().map(Item::to_bytes) };
                rows.next_token = Some(URL_SAFE_NO_PAD.encode(encoded(&resume)));
                break;
            }
            let scan = scan(table, select, &plan, (limit, after.take()), request.consistent_read);
            let found: Found = match keys {
                Some(keys) => self.query_page(query(scan, keys, plan.is_forward)).await?,
                None => self.scan_page(scan).await?,
            };
            for stored in &found.items {
                let item = Item::from_bytes(stored).map_err(failures::damaged)?;
                if condition.is_none_or(|it| it.holds(&item)) {
                    rows.items.push(row(select, &item)?);
                }
            }
            rows.cost += found.cost;
            rows.read += found.scanned;
            (limit, bytes) = (limit.map(|limit| limit.saturating_sub(found.scanned)), bytes + found.bytes);
            is_full = found.last.is_some() || limit == Some(0) || bytes >= PAGE_MAX_BYTES;
            part += usize::from(found.last.is_none());
            after = found.last;
        }
        Ok(rows)
    }
}

/// Columns can overlap, as `a` and `a.b` do, and would then repeat a large value many times.
pub(super) fn row(select: &Select, item: &Item) -> Result<StoredItem, ApiError> {
    let row = StoredItem::new(select.row(item)).map_err(failures::damaged)?;
    if row.size() > 2 * item.size() + CHARS_MAX {
        return Err(ApiError::validation("The columns of the statement overlap, and repeat too much of an item"));
    }
    Ok(row)
}

fn encoded(value: &impl Serialize) -> Vec<u8> {
    rmp_serde::to_vec(value).expect("plain values can be encoded")
}

fn resumed(token: Option<&str>, belongs_to: u64) -> Result<(usize, Option<Item>), ApiError> {
    let Some(token) = token else { return Ok((0, None)) };
    let decode = || {
        let resume: Resume = rmp_serde::from_slice(&URL_SAFE_NO_PAD.decode(token).ok()?).ok()?;
        let after = resume.after.as_deref().map(Item::from_bytes).transpose().ok()?;
        (resume.belongs_to == belongs_to).then_some((resume.part, after))
    };
    let foreign = "The NextToken does not belong to this statement and its parameters, or its table was dropped";
    decode().ok_or_else(|| ApiError::validation(foreign))
}

fn plan(table: &Table, select: &Select, condition: Option<&Condition>) -> Result<Plan, ApiError> {
    let index = select.index.as_ref().map(|name| IndexView::find(table, name, None, None)).transpose()?;
    let names: Vec<&str> = index.as_ref().map_or_else(|| table.key_names().collect(), |it| it.key_names().collect());
    // A local index can fetch the attributes that it does not project.
    let fetches = index.as_ref().is_some_and(|index| !index.is_global) && !select.columns.is_empty();
    let fetched = fetches.then_some(requests::Select::AllAttributes);
    let (partition, sort) = (names[0], names.get(1).copied());
    let Some((condition, values)) = condition.and_then(|it| Some((it, partition_values(it, partition)?))) else {
        if !select.order.is_empty() {
            return Err(ApiError::validation(
                "ORDER BY needs a WHERE clause that names the partition key with = or IN",
            ));
        }
        return Ok(Plan { parts: vec![None], is_forward: true, select: fetched });
    };
    if values.len() > PARTITIONS_MAX {
        return Err(ApiError::validation(format!("A statement can name at most {PARTITIONS_MAX} partition keys")));
    }
    let (descends, is_forward) = match select.order.as_slice() {
        [] => (false, true),
        [(first, descends)] if first == partition => (*descends, true),
        [(first, descends)] if Some(first.as_str()) == sort && values.len() == 1 => (false, !descends),
        [(first, descends), (second, sort_descends)] if first == partition && Some(second.as_str()) == sort => {
            (*descends, !sort_descends)
        }
        _ => {
            return Err(ApiError::validation(
                "ORDER BY can name only the partition key and then the sort key, or the sort key of one partition",
            ));
        }
    };
    let mut parts = Vec::from_iter(values.into_iter().map(|value| {
        let (left, right) = (DocumentPath::attribute(partition).into(), value.clone().into());
        let own = Condition::from(Test::Compare { left, comparator: Comparator::Equal, right });
        let range = sort.and_then(|sort| sort_test(condition, sort)).cloned();
        Some(Condition::all([own].into_iter().chain(range).collect()))
    }));
    if descends {
        parts.reverse();
    }
    Ok(Plan { parts, is_forward, select: fetched })
}

fn scan(
    table: &Table,
    select: &Select,
    plan: &Plan,
    (limit, after): (Option<u32>, Option<Item>),
    consistent_read: Option<bool>,
) -> Scan {
    Scan {
        table_name: table.name.to_string(),
        index_name: select.index.clone(),
        select: plan.select,
        limit,
        exclusive_start_key: after.map(StartKey),
        consistent_read,
        attributes_to_get: None,
        scan_filter: None,
        conditional_operator: None,
        return_consumed_capacity: None,
        total_segments: None,
        segment: None,
        projection_expression: None,
        filter_expression: None,
        expression_attribute_names: None,
        expression_attribute_values: None,
    }
}

/// Narrows a scan to the items that meet a key condition.
fn query(scan: Scan, keys: &Condition, is_forward: bool) -> Query {
    let printed = keys.print();
    Query {
        table_name: scan.table_name,
        index_name: scan.index_name,
        select: scan.select,
        limit: scan.limit,
        exclusive_start_key: scan.exclusive_start_key,
        consistent_read: scan.consistent_read,
        scan_index_forward: Some(is_forward),
        key_condition_expression: Some(printed.text),
        expression_attribute_names: Some(printed.names).filter(|names| !names.is_empty()),
        expression_attribute_values: Some(ExpressionValues(printed.values)),
        attributes_to_get: None,
        query_filter: None,
        conditional_operator: None,
        key_conditions: None,
        return_consumed_capacity: None,
        projection_expression: None,
        filter_expression: None,
    }
}
