//! Query and scan: pages of about 1 MiB, filtered after they are read.

use std::ops::Bound;

use bytes::Bytes;
use slipring_dynamo::indexes::entry::EntryPlace;
use slipring_dynamo::key_range::KeyRange;
use slipring_dynamo::record_key::RecordKey;
use slipring_dynamo::ring::PartitionId;
use slipring_item::expression::{
    Condition, ExpressionKind, KeyCondition, KeyTerms, SortTest, check_old_query_filter, check_query_filter,
};
use slipring_item::{Key, KeyValue};
use slipring_messages::client;
use slipring_messages::client::ScanCursor;
use slipring_messages::filtered::{FilteredRead, Rows};
use slipring_messages::index::QueryIndex;
use slipring_messages::search::{SearchPlace, Slice};

use super::index_view::IndexView;
use super::page::{Found, Page, PageSpec};
use super::table::{Table, check_size};
use super::{Store, capacity, expressions, failures, legacy};
use crate::dynamodb::endpoint::Reply;
use crate::dynamodb::error::ApiError;
use crate::dynamodb::requests::{Query, Scan, Select, StartKey};
use crate::large_reads::LargeRead;
use crate::request_scope;

impl Store {
    pub(super) async fn run_query(&self, query: Query) -> Result<Reply, ApiError> {
        let (table, select, capacity) = (query.table_name.clone(), query.select, query.return_consumed_capacity);
        self.query_page(query).await?.reply(&table, select == Some(Select::Count), capacity)
    }

    pub(super) async fn run_scan(&self, scan: Scan) -> Result<Reply, ApiError> {
        let (table, select, capacity) = (scan.table_name.clone(), scan.select, scan.return_consumed_capacity);
        self.scan_page(scan).await?.reply(&table, select == Some(Select::Count), capacity)
    }

    async fn query_page(&self, query: Query) -> Result<Found, ApiError> {
        let given = [
            ("ProjectionExpression", query.projection_expression.is_some()),
            ("FilterExpression", query.filter_expression.is_some()),
            ("KeyConditionExpression", query.key_condition_expression.is_some()),
        ];
        let (names, values) = (query.expression_attribute_names, query.expression_attribute_values);
        let mut placeholders = expressions::placeholders(names, values, &given)?;
        let filter_text = query.filter_expression.as_ref();
        let filter = expressions::condition(ExpressionKind::Filter, filter_text, &mut placeholders)?;
        let old_filter = legacy::filter(query.query_filter, query.conditional_operator)?;
        let projection = match expressions::projection(query.projection_expression.as_ref(), &mut placeholders)? {
            None => legacy::attributes(query.attributes_to_get.as_ref())?,
            projection => projection,
        };
        let terms = match (&query.key_condition_expression, query.key_conditions) {
            (Some(text), _) => KeyTerms::parse(text, &mut placeholders)?,
            (None, Some(conditions)) => legacy::key_conditions(conditions, query.index_name.is_some())?,
            (None, None) => {
                return Err(ApiError::validation(
                    "Either the KeyConditions or KeyConditionExpression parameter must be specified in the request.",
                ));
            }
        };
        placeholders.check_all_used()?;
        let shown = [
            ("ProjectionExpression", query.projection_expression.is_some()),
            ("AttributesToGet", query.attributes_to_get.is_some()),
        ];
        check_select(query.select, shown, query.index_name.is_some()).map_err(ApiError::in_envelope)?;
        let table = self.table(&query.table_name).await?;
        let _turn = self.large_reads.admit(LargeRead::Query).await.map_err(failures::of_get)?;
        if let Some(name) = &query.index_name {
            let index = IndexView::find(&table, name, query.select, query.consistent_read)?;
            let forward = query.scan_index_forward.unwrap_or(true);
            let (range, partitions) = index.range(terms, forward, query.exclusive_start_key.as_ref())?;
            filter.as_ref().map_or(Ok(()), |filter| check_query_filter(filter, index.key_names()))?;
            old_filter.as_ref().map_or(Ok(()), |filter| check_old_query_filter(filter, index.key_names()))?;
            let (filter, limit) = (filter.or(old_filter), query.limit);
            index.check_projection(projection.as_ref())?;
            index.check_filter(filter.as_ref())?;
            let mut page =
                Page::new(&table, PageSpec { index: Some(&index), filter, projection, select: query.select, limit });
            self.read_index(&mut page, &index, range, partitions, query.consistent_read).await?;
            return page.finish(1, query.consistent_read);
        }
        let keys = terms.for_keys(&table.partition_key, table.sort_key.as_ref())?;
        check_sizes(&keys)?;
        if let Some(filter) = &filter {
            check_query_filter(filter, table.key_names())?;
        }
        if let Some(filter) = &old_filter {
            check_old_query_filter(filter, table.key_names())?;
        }
        let mut range = range_of(&keys, query.scan_index_forward.unwrap_or(true));
        if let Some(start) = &query.exclusive_start_key {
            range = range.after(start_within(&table, &keys, start)?.to_bytes());
        }
        let (filter, limit) = (filter.or(old_filter), query.limit);
        let mut page = Page::new(&table, PageSpec { index: None, filter, projection, select: query.select, limit });
        self.read_partition(&mut page, &keys.partition, range, query.consistent_read).await?;
        page.finish(1, query.consistent_read)
    }

    /// Fills the page with items that have one partition key.
    pub(super) async fn read_partition(
        &self,
        page: &mut Page<'_>,
        partition: &KeyValue,
        range: KeyRange,
        consistent: Option<bool>,
    ) -> Result<(), ApiError> {
        let table = page.table;
        let partition_key = Key { partition: partition.clone(), sort: None }.partition_bytes();
        request_scope::note_key(&partition_key);
        let query = client::Query {
            trace: self.traces.current(),
            table: table.binding(),
            partition_key,
            range,
            limit: page.room(),
            r: table.replicas_to_read(consistent),
            timeout_ms: None,
        };
        self.fill(page, Slice::Key(query), consistent).await
    }

    /// Reads the slice, and those that follow it, until the page is full.
    async fn fill(&self, page: &mut Page<'_>, mut slice: Slice, consistent: Option<bool>) -> Result<(), ApiError> {
        loop {
            let bounded = page.bounded_with_sums();
            let filtered = FilteredRead { slice: slice.clone(), bounded, is_eventual: consistent != Some(true) };
            let Rows { rows, next } = self.filtered.send(filtered).await?.map_err(failures::of_index_query)?;
            let covered = match (&slice, &next) {
                (Slice::Key(_), Some(SearchPlace::After(key))) => Some(key.as_ref()),
                (Slice::Scan(_), Some(SearchPlace::Scanned(cursor))) => cursor.after.as_ref().map(RecordKey::key),
                _ => None,
            };
            page.take_in_time(rows, covered);
            let Some(next) = next.filter(|_| !page.is_full()) else { return Ok(()) };
            slice.continue_at(next);
            slice.set_limit(page.room());
        }
    }

    async fn scan_page(&self, scan: Scan) -> Result<Found, ApiError> {
        let given = [
            ("ProjectionExpression", scan.projection_expression.is_some()),
            ("FilterExpression", scan.filter_expression.is_some()),
        ];
        let (names, values) = (scan.expression_attribute_names, scan.expression_attribute_values);
        let mut placeholders = expressions::placeholders(names, values, &given)?;
        let filter = match &scan.filter_expression {
            Some(text) => Some(Condition::parse(ExpressionKind::Filter, text, &mut placeholders)?),
            None => legacy::filter(scan.scan_filter, scan.conditional_operator)?,
        };
        let projection = match expressions::projection(scan.projection_expression.as_ref(), &mut placeholders)? {
            None => legacy::attributes(scan.attributes_to_get.as_ref())?,
            projection => projection,
        };
        placeholders.check_all_used()?;
        let shown = [
            ("ProjectionExpression", scan.projection_expression.is_some()),
            ("AttributesToGet", scan.attributes_to_get.is_some()),
        ];
        check_select(scan.select, shown, scan.index_name.is_some()).map_err(ApiError::in_envelope)?;
        let segment = Segment::of(scan.segment, scan.total_segments)?;
        let table = self.table(&scan.table_name).await?;
        let _turn = self.large_reads.admit(LargeRead::Scan).await.map_err(failures::of_get)?;
        let index = scan.index_name.as_ref();
        let index = index.map(|name| IndexView::find(&table, name, scan.select, scan.consistent_read)).transpose()?;
        index.as_ref().map_or(Ok(()), |index| index.check_projection(projection.as_ref()))?;
        let index = index.map(|index| index.in_segment(segment.number, segment.of));
        let (select, limit) = (scan.select, scan.limit);
        let mut page = Page::new(&table, PageSpec { index: index.as_ref(), filter, projection, select, limit });
        self.read_segment(&mut page, &segment, scan.exclusive_start_key.as_ref(), scan.consistent_read).await?;
        // The last page pays for the partitions that DynamoDB would have passed.
        let parts = if page.is_full() { 1 } else { capacity::parts_of_scan(&table, segment.of) };
        page.finish(parts, scan.consistent_read)
    }

    /// Fills the page with the items of a segment, from its table or its index.
    pub(super) async fn read_segment(
        &self,
        page: &mut Page<'_>,
        segment: &Segment,
        start: Option<&StartKey>,
        consistent: Option<bool>,
    ) -> Result<(), ApiError> {
        let (table, index) = (page.table, page.index());
        let [begin, until] = segment.partitions(table.partitions());
        if let Some(index) = index.filter(|index| index.is_global) {
            let place = start.map(|start| index.place(start)).transpose()?;
            let partitions = index.segment.is_none().then_some([begin, until]);
            if place.as_ref().is_some_and(|place| !has_place(index, partitions, place)) {
                return Err(segment.foreign_start());
            }
            let range = place.into_iter().fold(KeyRange::default(), KeyRange::after);
            return self.read_index(page, index, range, partitions, None).await;
        }
        let mut cursor = ScanCursor { partition: begin, after: None };
        if let Some(start) = start {
            // A local index is scanned in the order of the table.
            let start = index.map_or(Ok(start.clone()), |index| index.start_in_table(start))?;
            cursor = segment.resumed(table, &start)?;
        }
        let scan = client::Scan {
            trace: self.traces.current(),
            table: table.binding(),
            cursor: Some(cursor),
            until: Some(until),
            limit: page.room(),
            r: table.replicas_to_read(consistent),
            timeout_ms: None,
        };
        self.fill(page, Slice::Scan(scan), consistent).await
    }

    /// Fills the page with items in the order of an index.
    pub(super) async fn read_index(
        &self,
        page: &mut Page<'_>,
        index: &IndexView<'_>,
        range: KeyRange,
        partitions: Option<[PartitionId; 2]>,
        consistent: Option<bool>,
    ) -> Result<(), ApiError> {
        let query = QueryIndex {
            trace: self.traces.current(),
            table: page.table.binding(),
            index: index.schema.name.clone(),
            partitions,
            range,
            limit: page.room(),
            r: page.table.replicas_to_read(consistent),
            timeout_ms: None,
            reports_cost: false,
        };
        self.fill(page, Slice::Index(query), consistent).await
    }
}

/// Validates `Select`. `shown` lists the projection parameters and whether each is present.
fn check_select(select: Option<Select>, shown: [(&str, bool); 2], of_index: bool) -> Result<(), ApiError> {
    let given = shown.into_iter().find(|(_, is_given)| *is_given).map(|(name, _)| name);
    let together = |parameter: &str, what: &str| {
        Err(ApiError::validation(format!("Cannot specify the {parameter} when choosing to get {what}")))
    };
    match (select, given) {
        (Some(Select::Count), Some(parameter)) => together(parameter, "only the Count"),
        (Some(Select::AllAttributes), Some(parameter)) => together(parameter, "ALL_ATTRIBUTES"),
        (Some(Select::AllProjectedAttributes), Some(parameter)) => together(parameter, "ALL_PROJECTED_ATTRIBUTES"),
        (Some(Select::AllProjectedAttributes), None) if !of_index => {
            Err(ApiError::validation("ALL_PROJECTED_ATTRIBUTES can be used only when Querying using an IndexName"))
        }
        (Some(Select::SpecificAttributes), None) => Err(ApiError::validation(
            "Must specify the AttributesToGet or ProjectionExpression when choosing to get SPECIFIC_ATTRIBUTES",
        )),
        _ => Ok(()),
    }
}

/// Checks that the values in a key condition are within the size limits of keys.
fn check_sizes(keys: &KeyCondition) -> Result<(), ApiError> {
    let key = |sort: Option<&KeyValue>| Key { partition: keys.partition.clone(), sort: sort.cloned() };
    let values = match keys.sort.as_ref().map(|(_, test)| test) {
        None => [None; 2],
        Some(SortTest::Between(from, to)) => [Some(from), Some(to)],
        Some(
            SortTest::Equal(value)
            | SortTest::Less(value)
            | SortTest::LessOrEqual(value)
            | SortTest::Greater(value)
            | SortTest::GreaterOrEqual(value)
            | SortTest::BeginsWith(value),
        ) => [Some(value), None],
    };
    values.into_iter().try_for_each(|sort| check_size(&key(sort)))
}

/// Returns the key range that a condition selects.
fn range_of(keys: &KeyCondition, forward: bool) -> KeyRange {
    let key = |sort: &KeyValue| Key { partition: keys.partition.clone(), sort: Some(sort.clone()) };
    let bytes = |sort: &KeyValue| key(sort).to_bytes();
    let all = KeyRange {
        descends: !forward,
        ..KeyRange::prefix(Key { partition: keys.partition.clone(), sort: None }.partition_bytes())
    };
    let Some((_, test)) = &keys.sort else { return all };
    let between = |from: Bound<Bytes>, to: Bound<Bytes>| KeyRange { from, to, ..all.clone() };
    match test {
        SortTest::Equal(value) => between(Bound::Included(bytes(value)), Bound::Included(bytes(value))),
        SortTest::Less(value) => between(Bound::Unbounded, Bound::Excluded(bytes(value))),
        SortTest::LessOrEqual(value) => between(Bound::Unbounded, Bound::Included(bytes(value))),
        SortTest::Greater(value) => between(Bound::Excluded(bytes(value)), Bound::Unbounded),
        SortTest::GreaterOrEqual(value) => between(Bound::Included(bytes(value)), Bound::Unbounded),
        SortTest::Between(from, to) => between(Bound::Included(bytes(from)), Bound::Included(bytes(to))),
        SortTest::BeginsWith(value) => KeyRange { prefix: key(value).prefix_bytes(), ..all },
    }
}

/// Returns the key after which a query resumes. The key must satisfy the query's key condition.
fn start_within(table: &Table, keys: &KeyCondition, StartKey(start): &StartKey) -> Result<Key, ApiError> {
    let key = table.key(start).map_err(|_| ApiError::validation("The provided starting key is invalid"))?;
    if key.partition != keys.partition {
        return Err(ApiError::validation(
            "The provided starting key is outside query boundaries based on provided conditions",
        ));
    }
    if let (Some((_, test)), Some(sort)) = (&keys.sort, &key.sort)
        && !admits(test, sort)
    {
        return Err(ApiError::validation("The provided starting key does not match the range key predicate"));
    }
    Ok(key)
}

/// Returns whether a sort key passes the test. Both must have the key's type.
fn admits(test: &SortTest<KeyValue>, sort: &KeyValue) -> bool {
    match test {
        SortTest::Equal(value) => sort == value,
        SortTest::Less(value) => sort < value,
        SortTest::LessOrEqual(value) => sort <= value,
        SortTest::Greater(value) => sort > value,
        SortTest::GreaterOrEqual(value) => sort >= value,
        SortTest::Between(from, to) => (from..=to).contains(&sort),
        SortTest::BeginsWith(value) => match (sort, value) {
            (KeyValue::S(sort), KeyValue::S(begin)) => sort.starts_with(begin.as_str()),
            (KeyValue::B(sort), KeyValue::B(begin)) => sort.starts_with(begin),
            _ => false,
        },
    }
}

/// Whether an entry belongs to the index's segment, or to these partitions.
fn has_place(index: &IndexView<'_>, partitions: Option<[PartitionId; 2]>, place: &Bytes) -> bool {
    let Some([begin, until]) = partitions else { return index.lens(false).covers(place) };
    EntryPlace::from_bytes(place.clone()).is_some_and(|place| (begin..until).contains(&place.partition()))
}

/// One segment of a parallel scan. That of a table is a range of the ring's partitions.
pub(super) struct Segment {
    number: u32,
    of: u32,
}

impl Segment {
    pub(super) const WHOLE: Self = Self { number: 0, of: 1 };

    fn of(segment: Option<u32>, total: Option<u32>) -> Result<Self, ApiError> {
        match (segment, total) {
            (None, None) => Ok(Self::WHOLE),
            (Some(number), Some(of)) if number < of => Ok(Self { number, of }),
            (Some(_), Some(_)) => Err(ApiError::validation(
                "The Segment parameter is zero-based and must be less than parameter TotalSegments",
            )),
            (Some(_), None) => Err(ApiError::validation(
                "The TotalSegments parameter is required but was not present in the request when Segment parameter is present",
            )),
            (None, Some(_)) => Err(ApiError::validation(
                "The Segment parameter is required but was not present in the request when parameter TotalSegments is present",
            )),
        }
    }

    /// Returns the segment's partitions as a half-open range. If there are more segments than
    /// partitions, some segments are empty.
    fn partitions(&self, count: u32) -> [PartitionId; 2] {
        let border = |number: u32| {
            let place = u64::from(number) * u64::from(count) / u64::from(self.of);
            PartitionId(u32::try_from(place).unwrap_or(count))
        };
        [border(self.number), border(self.number + 1)]
    }

    fn foreign_start(&self) -> ApiError {
        ApiError::validation(format!(
            "The provided starting key is invalid: Invalid ExclusiveStartKey. Please use ExclusiveStartKey with correct Segment. TotalSegments: {} Segment: {}",
            self.of, self.number
        ))
    }

    fn resumed(&self, table: &Table, StartKey(start): &StartKey) -> Result<ScanCursor, ApiError> {
        let key = table.key(start).map_err(|_| ApiError::validation("The provided starting key is invalid"))?;
        let partition = table.partition_of(&key);
        let [begin, end] = self.partitions(table.partitions());
        if !(begin..end).contains(&partition) {
            return Err(self.foreign_start());
        }
        let after = Some(RecordKey::new(partition, &table.stored_as(), &key.to_bytes()));
        Ok(ScanCursor { partition, after })
    }
}

#[cfg(test)]
mod tests {
    use std::ops::RangeBounds as _;

    use proptest::prelude::*;
    use slipring_item::Key;

    use super::{KeyCondition, KeyValue, Segment, SortTest, admits, range_of};

    fn text(text: &str) -> KeyValue {
        KeyValue::S(text.to_owned())
    }

    fn tests(one: &str, other: &str) -> [SortTest<KeyValue>; 7] {
        let (least, greatest) = (one.min(other), one.max(other));
        [
            SortTest::Equal(text(one)),
            SortTest::Less(text(one)),
            SortTest::LessOrEqual(text(one)),
            SortTest::Greater(text(one)),
            SortTest::GreaterOrEqual(text(one)),
            SortTest::Between(text(least), text(greatest)),
            SortTest::BeginsWith(text(one)),
        ]
    }

    proptest! {
        /// The bytes between the bounds of a range are those of the sort keys that the condition
        /// admits.
        #[test]
        fn a_range_holds_what_its_condition_admits(one in "[\0ab]{1,3}", other in "[\0ab]{1,3}", sort in "[\0ab]{1,4}") {
            for test in tests(&one, &other) {
                let admitted = admits(&test, &text(&sort));
                let (partition_name, partition) = ("p".to_owned(), text("p"));
                let keys = KeyCondition { partition_name, partition, sort: Some(("s".to_owned(), test.clone())) };
                let range = range_of(&keys, true);
                let bytes = Key { partition: text("p"), sort: Some(text(&sort)) }.to_bytes();
                let within = bytes.starts_with(&range.prefix) && (range.from, range.to).contains(&bytes);
                prop_assert_eq!(within, admitted, "{:?} and {:?}", test, sort);
            }
        }

        /// Every partition is in one segment.
        #[test]
        fn segments_cover_the_ring_once(count in 1..2_000_u32, of in 1..5_000_u32) {
            let mut next = 0;
            for number in 0..of {
                let [begin, end] = Segment { number, of }.partitions(count);
                prop_assert_eq!(begin.0, next);
                prop_assert!(end >= begin);
                next = end.0;
            }
            prop_assert_eq!(next, count);
        }
    }
}
