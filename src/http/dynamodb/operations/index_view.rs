//! An index as a request sees it: the attributes that it projects, and where a page resumes.

use std::collections::BTreeSet;

use bytes::Bytes;
use slipring_dynamo::indexes::entry::EntryPlace;
use slipring_dynamo::key_range::KeyRange;
use slipring_dynamo::record_key::RecordKey;
use slipring_dynamo::ring::PartitionId;
use slipring_item::expression::{Condition, DocumentPath, IndexCondition, KeySpan, KeyTerms, Projection};
use slipring_item::{IndexKeys, IndexSchema, Item, Key, KeyValue, Projected};
use slipring_messages::pushdown::{IndexLens, IndexSegment};

use super::table::{Table, check_size};
use crate::dynamodb::error::ApiError;
use crate::dynamodb::requests::{Select, StartKey};

/// An index that a request names.
pub(super) struct IndexView<'a> {
    table: &'a Table,
    pub(super) schema: &'a IndexSchema,
    pub(super) keys: IndexKeys,
    pub(super) is_global: bool,
    /// Whether all attributes of the items are wanted.
    pub(super) wants_all: bool,
    /// Whether a filter sees the attributes that the index lacks, which DynamoDB's never does.
    pub(super) filters_items: bool,
    /// Set if a parallel scan divides the index by its own partition keys.
    pub(super) segment: Option<IndexSegment>,
}

impl<'a> IndexView<'a> {
    /// Finds the index, and checks that it supports `select` and `consistent`.
    pub(super) fn find(
        table: &'a Table,
        name: &str,
        select: Option<Select>,
        consistent: Option<bool>,
    ) -> Result<Self, ApiError> {
        let unknown = || ApiError::validation(format!("The table does not have the specified index: {name}"));
        if table.vector_indexes().iter().any(|index| index.name == name) {
            return Err(ApiError::validation(format!("Only SearchVectors can read the vector index {name}")));
        }
        let schema = table.settings.index(name).ok_or_else(unknown)?;
        let keys = table.index_keys(schema).ok_or_else(unknown)?;
        let is_global = table.settings.global_indexes.iter().any(|index| index.name == name);
        if is_global && consistent == Some(true) {
            return Err(ApiError::validation("Consistent reads are not supported on global secondary indexes"));
        }
        let wants_all = select == Some(Select::AllAttributes);
        if is_global && wants_all && schema.projection != Projected::All {
            return Err(ApiError::validation(format!(
                "One or more parameter values were invalid: Select type ALL_ATTRIBUTES is not supported for global secondary index {name} because its projection type is not ALL"
            )));
        }
        Ok(Self { table, schema, keys, is_global, wants_all, filters_items: false, segment: None })
    }

    /// Narrows a global index to a segment, so that each of its partition keys is in one. The
    /// ring's partitions divide it instead if they achieve the same, or if they always have.
    pub(super) fn in_segment(self, number: u32, of: u32) -> Self {
        let follows_ring = self.keys.partition.iter().any(|part| part.name == self.table.partition_key.name);
        let is_hashed = of > 1 && !follows_ring && self.table.hashes_index_segments();
        Self { segment: is_hashed.then_some(IndexSegment { number, of }), ..self }
    }

    pub(super) fn key_names(&self) -> impl Iterator<Item = &str> {
        self.keys.attributes().map(|part| part.name.as_str())
    }

    pub(super) fn projects(&self, attribute: &str) -> bool {
        let is_named = match &self.schema.projection {
            Projected::All => true,
            Projected::KeysOnly => false,
            Projected::Include(names) => names.iter().any(|name| name == attribute),
        };
        is_named || self.table.key_names().chain(self.key_names()).any(|key| key == attribute)
    }

    /// Returns the attributes of an entry, including the keys. `None` stands for all.
    pub(super) fn projected(&self) -> Option<BTreeSet<String>> {
        self.table.projected_names(self.schema)
    }

    /// Whether a request shows attributes that a local index must fetch from its table.
    pub(super) fn fetches(&self, projection: Option<&Projection>) -> bool {
        let names_others = projection.is_some_and(|projection| self.missing(projection.paths()).is_some());
        self.schema.projection != Projected::All && (self.wants_all || names_others)
    }

    /// If a request `fetches`, its filter sees whole items, and they fill its page.
    pub(super) fn lens(&self, fetches: bool) -> IndexLens {
        let projected = if fetches { None } else { self.projected() };
        IndexLens { keys: self.keys.clone(), projected, is_local: self.filters_items, segment: self.segment }
    }

    /// Refuses a query's filter on attributes that the index lacks. As in DynamoDB, a scan is not
    /// refused for that: its filter sees them as absent, unless the scan fetches.
    pub(super) fn check_filter(&self, filter: Option<&Condition>) -> Result<(), ApiError> {
        let missing = filter.filter(|_| !self.filters_items).and_then(|filter| self.missing(filter.paths()));
        let Some(missing) = missing else { return Ok(()) };
        Err(ApiError::invalid_parameter(format_args!(
            "Secondary index {} does not project one or more filter attributes: [{missing}]",
            self.schema.name
        )))
    }

    /// Refuses a projection of attributes that a global index lacks.
    pub(super) fn check_projection(&self, projection: Option<&Projection>) -> Result<(), ApiError> {
        projection.map_or(Ok(()), |projection| self.check_columns(projection.paths()))
    }

    /// Refuses to show attributes that a global index lacks.
    pub(super) fn check_columns<'p>(&self, paths: impl IntoIterator<Item = &'p DocumentPath>) -> Result<(), ApiError> {
        let Some(missing) = self.missing(paths).filter(|_| self.is_global) else { return Ok(()) };
        let index = &self.schema.name;
        Err(ApiError::invalid_parameter(format_args!("Global secondary index {index} does not project [{missing}]")))
    }

    /// Lists the attributes that the index does not project.
    fn missing<'p>(&self, paths: impl IntoIterator<Item = &'p DocumentPath>) -> Option<String> {
        let names = paths.into_iter().map(DocumentPath::root);
        let missing: BTreeSet<&str> = names.filter(|name| !self.projects(name)).collect();
        (!missing.is_empty()).then(|| in_hash_order(missing).join(", "))
    }

    /// Returns the attributes of a `LastEvaluatedKey`: the keys of the table and of the index.
    fn place_attributes(&self, item: &Item) -> Item {
        let names = self.table.key_names().chain(self.key_names());
        names.filter_map(|name| Some((name.to_owned(), item.get(name)?.clone()))).collect()
    }

    /// Returns the index range that a query reads and, for a local index, the partition that holds
    /// it.
    pub(super) fn range(
        &self,
        terms: KeyTerms,
        forward: bool,
        start: Option<&StartKey>,
    ) -> Result<(KeyRange, Option<[PartitionId; 2]>), ApiError> {
        let condition = terms.for_index(&self.keys)?;
        self.check_sizes(&condition)?;
        let span = condition.span();
        let partitions = self.partitions(&condition.equal[0]);
        let place = start.map(|start| self.place(start)).transpose()?;
        if let Some(place) = &place {
            let of_partition = KeySpan::new(&condition.equal[..self.keys.partition.len()], None);
            if !of_partition.holds(place) {
                return Err(ApiError::validation(
                    "The provided starting key is outside query boundaries based on provided conditions",
                ));
            }
            if !span.holds(place) {
                return Err(ApiError::validation("The provided starting key does not match the range key predicate"));
            }
        }
        let range = KeyRange { prefix: span.prefix, from: span.from, to: span.to, descends: !forward };
        Ok((place.into_iter().fold(range, KeyRange::after), partitions))
    }

    /// Returns the ring's partition that holds a partition key of a local index, as a range.
    pub(super) fn partitions(&self, partition_key: &KeyValue) -> Option<[PartitionId; 2]> {
        if self.is_global {
            return None;
        }
        let partition = self.table.partition_of(&Key { partition: partition_key.clone(), sort: None });
        Some([partition, PartitionId(partition.0 + 1)])
    }

    fn check_sizes(&self, condition: &IndexCondition) -> Result<(), ApiError> {
        let (partition, sort) = condition.equal.split_at(self.keys.partition.len());
        let key =
            |partition: &KeyValue, sort: Option<&KeyValue>| Key { partition: partition.clone(), sort: sort.cloned() };
        partition.iter().try_for_each(|value| check_size(&key(value, None)))?;
        let next = condition.next.iter().flat_map(|test| test.values());
        sort.iter().chain(next).try_for_each(|value| check_size(&key(&partition[0], Some(value))))
    }

    /// Returns the position of an `ExclusiveStartKey` in the index.
    pub(super) fn place(&self, StartKey(start): &StartKey) -> Result<Bytes, ApiError> {
        let invalid = || ApiError::validation("The provided starting key is invalid");
        let index_key = self.keys.of_item(start).ok_or_else(invalid)?;
        if self.place_attributes(start).len() != start.len() {
            return Err(invalid());
        }
        let record = self.record(start).ok_or_else(invalid)?;
        Ok(EntryPlace::new(&index_key, &record).as_bytes().clone())
    }

    /// Reduces the start key of an index to the table's key attributes.
    pub(super) fn start_in_table(&self, start: &StartKey) -> Result<StartKey, ApiError> {
        self.place(start)?;
        let names = self.table.key_names();
        let own = names.filter_map(|name| Some((name.to_owned(), start.0.get(name)?.clone())));
        Ok(StartKey(own.collect()))
    }

    /// Returns the record key of an item.
    fn record(&self, item: &Item) -> Option<RecordKey> {
        let key = self.table.key_of(item).ok()?;
        Some(RecordKey::new(self.table.partition_of(&key), &self.table.stored_as(), &key.to_bytes()))
    }
}

/// Sorts names by their buckets in Java's `HashSet`, from which DynamoDB's messages list them.
fn in_hash_order(names: BTreeSet<&str>) -> Vec<&str> {
    let buckets = (names.len() * 4).div_ceil(3).next_power_of_two().max(16);
    let mut names = Vec::from_iter(names);
    names.sort_by_cached_key(|name| {
        let hash = name.encode_utf16().fold(0_u32, |hash, unit| hash.wrapping_mul(31).wrapping_add(unit.into()));
        (hash ^ (hash >> 16)) as usize % buckets
    });
    names
}

#[cfg(test)]
mod tests {
    use super::in_hash_order;

    #[test]
    fn names_are_listed_by_their_buckets() {
        // The hash of one letter is its code, and that of `p` is a multiple of 16.
        assert_eq!(in_hash_order(["b", "o", "p", "q"].into()), ["p", "q", "b", "o"]);
    }
}
