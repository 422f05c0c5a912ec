//! Coordinates a query by index.
//!
//! ```text
//!   all partitions   read a current replica of each, or else a majority (`sources`)
//!                    ──▶ merge in index order
//!   one partition    read R replicas
//!   then             where replicas disagree, read the item by its key
//! ```
//!
//! An entry only says that the record had this value when the entry was written. So each item is
//! checked again before it is returned.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::stream;
use slipring_dynamo::indexes::entry::EntryPlace;
use slipring_dynamo::indexes::merge::{Cover, Merge, Wanted, share};
use slipring_dynamo::indexes::partition_set::PartitionSet;
use slipring_dynamo::key_range::KeyRange;
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::quorum::Verdict;
use slipring_dynamo::record_key::RecordKey;
use slipring_dynamo::replicas::read_kind::ReadKind;
use slipring_dynamo::ring::PartitionId;
use slipring_dynamo::versions::siblings::{Siblings, Version};
use slipring_item::{Conflict, IndexKeys};
use slipring_messages::TraceId;
use slipring_messages::client::{FailureReason, GetError, ReplicaFailure};
use slipring_messages::index::{
    IndexCost, IndexSlice, IndexedItem, QueryIndex, QueryIndexError, QueryIndexReply, ReadIndex, ReadIndexError,
};
use slipring_wire::budget::PageBudget;
use tokio::time::{Instant, sleep};

use super::coordinate_get::coordinate_get;
use super::coordination::{Coordination, Terms, any_shard};
use super::hedged_reads::{ask_tracked, read_cover, read_quorum};
use super::read_routing::newest_ring;
use super::replicas::{KeyRead, page_order, resolved};
use super::settle_intents::{holds_intent, settle};
use super::sources::{Alone, Sources};

/// The most records requested from a replica at once.
const SLICE_MAX: u32 = 256;

/// How long a request waits for an index that is being built. The index of a new table is ready
/// shortly after the table.
pub(super) const INDEX_BUILD_TIMEOUT: Duration = Duration::from_millis(500);

/// The pause before the replicas are asked again.
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(10);

/// How many items are read by their keys at once.
pub(super) const READS_AT_ONCE: usize = 16;

/// The validated parameters of an index query.
struct Search {
    trace: TraceId,
    /// The name under which the table is stored.
    table: String,
    index: String,
    keys: IndexKeys,
    sources: Sources,
    /// Set if the client names one partition, of which R replicas are read.
    named_partition: Option<PartitionId>,
    cost: Cell<IndexCost>,
    terms: Terms,
    conflict: Conflict,
}

/// Entries with their records, and the index position up to which the list is complete.
type Found = (Vec<(EntryPlace, Siblings)>, Option<Bytes>);

pub(crate) async fn coordinate_index(
    mut cx: Rc<Coordination>,
    query: QueryIndex,
    is_eventual: bool,
    mut budget: PageBudget,
) -> Result<QueryIndexReply, QueryIndexError> {
    let search = Search::new(&cx, &query, is_eventual)?;
    let now = Instant::now();
    let half_time = now + cx.deadline.saturating_duration_since(now) / 2;
    let mut items = Vec::<IndexedItem>::new();
    let mut range = query.range;
    let mut merge = Merge::default();
    let reply = |items, next| QueryIndexReply { items, next, cost: query.reports_cost.then(|| search.cost.get()) };
    cx.metrics.indexes.pages.inc();
    loop {
        let room = query.limit.max(1).saturating_sub(u32::try_from(items.len()).unwrap_or(u32::MAX)).min(SLICE_MAX);
        let (found, covers_up_to) = search.next(&mut cx, &mut merge, &range, room).await?;
        let now_ms = (cx.wall)();
        for (place, siblings) in found {
            let versions = search.shown(&cx, &place, &siblings, now_ms).await?;
            if versions.is_empty() {
                continue;
            }
            if !budget.admit_record(place.as_bytes(), &siblings) {
                let next = items.last().map(|item| item.place.as_bytes().clone());
                return Ok(reply(items, next));
            }
            items.push(IndexedItem { place, versions });
        }
        let Some(last) = covers_up_to else { return Ok(reply(items, None)) };
        let is_enough = items.len() >= query.limit.max(1) as usize || budget.is_mostly_used();
        // Skipping many entries of other partitions is slow. Return a partial page well before the
        // deadline, and let the client continue from it.
        if is_enough || Instant::now() >= half_time {
            return Ok(reply(items, Some(last)));
        }
        range = range.after(last);
    }
}

impl Search {
    fn new(cx: &Coordination, query: &QueryIndex, is_eventual: bool) -> Result<Self, QueryIndexError> {
        let table = cx.view.served_table(&query.table).map_err(GetError::from)?;
        let keys = table.settings.index(&query.index).and_then(|index| table.index_keys(index));
        let keys = keys.ok_or_else(|| {
            let (table, index) = (query.table.clone(), query.index.clone());
            QueryIndexError::NoSuchIndex { table, index }
        })?;
        let ring = cx.view.ring();
        let [first, end] = query.partitions.unwrap_or([PartitionId(0), PartitionId(ring.partitions())]);
        // All items with the same value of the table's partition key lie in one partition.
        let only =
            keys.fixed_value(&table.partition_key.name, &query.range.prefix).map(|value| ring.partition_of(&value));
        let is_wanted =
            |partition: &PartitionId| (first..end).contains(partition) && only.is_none_or(|only| only == *partition);
        let partitions: PartitionSet = ring.partition_ids().filter(is_wanted).collect();
        let stays_in_zone = is_eventual && table.has_leader() && cx.view.keeps_reads_in_zone();
        let named_partition = (first.0.checked_add(1) == Some(end.0) && !stays_in_zone).then_some(first);
        let mut terms = cx.terms(table, query.r, None)?;
        let is_bounded = table.has_leader() && named_partition.is_none() && query.r != Some(1);
        if is_bounded {
            terms = cx.terms(table, None, None)?.without_awaiting_leader();
        }
        let alone = if is_bounded { Alone::if_current(cx, table, &partitions) } else { Alone::Any };
        let stored_as = table.storage_name().into_owned();
        Ok(Self {
            trace: query.trace,
            table: stored_as.clone(),
            index: query.index.clone(),
            keys,
            sources: Sources { kind: ReadKind::page(query.limit), table: stored_as, partitions, terms, alone },
            named_partition,
            cost: Cell::default(),
            terms,
            conflict: table.conflict,
        })
    }

    async fn next(
        &self,
        cx: &mut Rc<Coordination>,
        merge: &mut Merge<Siblings>,
        range: &KeyRange,
        limit: u32,
    ) -> Result<Found, QueryIndexError> {
        let built_by = Instant::now() + INDEX_BUILD_TIMEOUT;
        loop {
            let read = match self.named_partition {
                Some(partition) => self.of_replicas(cx, partition, range, limit).await,
                None => self.of_nodes(cx, merge, range, limit).await,
            };
            match read {
                Err(QueryIndexError::Building { .. }) if Instant::now() < built_by.min(cx.deadline) => {
                    *merge = Merge::default();
                    sleep(RETRY_PAUSE).await;
                }
                read => return read,
            }
        }
    }

    /// Reads the sources of all partitions. Other replicas stand in for late and failed ones.
    async fn of_nodes(
        &self,
        cx: &mut Rc<Coordination>,
        merge: &mut Merge<Siblings>,
        range: &KeyRange,
        limit: u32,
    ) -> Result<Found, QueryIndexError> {
        let needed = if self.terms.has_leader() { self.terms.quorum.r() } else { 1 };
        let all = self.sources.partitions.len();
        loop {
            if !merge.has_sources() {
                let first = self.sources.missing(cx, &Cover::new());
                merge.add_sources(first.ok_or_else(|| not_read(cx, &self.index, needed, std::iter::empty()))?);
            }
            let wanted = merge.wanted(limit, all);
            if wanted.is_empty() {
                let taken = merge.take(range, limit);
                return self.agreed(cx, taken, range, |partition| merge.copies(partition)).await;
            }
            let current: &Coordination = cx;
            let read = |node: NodeId, partitions: PartitionSet| {
                let planned = wanted.iter().find(|one| one.node == node && one.partitions == partitions);
                let limit = planned.map_or_else(|| share(limit, partitions.len(), all), |one| one.limit);
                async move { self.ask_until_current(current, &node, &partitions, range, limit).await }
            };
            let awaited = wanted.iter().map(|one| (one.node.clone(), one.partitions.clone())).collect();
            let covered = read_cover(current, &self.sources, merge.cover(), awaited, read).await;
            for (node, partitions, slice) in covered.answers {
                merge.answered(Wanted { node, partitions, limit }, slice.found, slice.covers_up_to);
            }
            if let Err(failed) = covered.outcome {
                let stale = newest_ring(failed.values());
                let refused = not_read(cx, &self.index, needed, failed.into_iter());
                let Some(stale) = stale else { return Err(refused) };
                *cx = cx.caught_up(stale, &self.table).await.ok_or(refused)?;
                *merge = Merge::default();
            }
        }
    }

    /// Reads R replicas of one partition.
    async fn of_replicas(
        &self,
        cx: &mut Rc<Coordination>,
        partition: PartitionId,
        range: &KeyRange,
        limit: u32,
    ) -> Result<Found, QueryIndexError> {
        let partitions = PartitionSet::from_iter([partition]);
        let kind = self.sources.kind;
        loop {
            let current: &Coordination = cx;
            let (order, needed) = page_order(current, kind, &self.table, partition, self.terms);
            let read = |node| self.ask_until_current(current, node, &partitions, range, limit);
            let tally = read_quorum(current, kind, &order, needed, read, |_: &IndexSlice| false).await;
            if tally.verdict() == Verdict::Reached {
                let slices: Vec<IndexSlice> = tally.into_answers().collect();
                let count = slices.len();
                return self.agreed(cx, merged(slices, range), range, |_| count).await;
            }
            let failures = tally.failures().map(|(at, error)| (order[at].clone(), error.clone()));
            let refused = not_read(cx, &self.index, needed, failures);
            let Some(stale) = newest_ring(tally.failures().map(|(_, error)| error)) else { return Err(refused) };
            *cx = cx.caught_up(stale, &self.table).await.ok_or(refused)?;
        }
    }

    /// Accepts the records on which all replicas agree. The others are read by key, because a
    /// replica may hold an older version with a different indexed value. `replicas` says how many
    /// have been read for a partition.
    async fn agreed(
        &self,
        cx: &Rc<Coordination>,
        (found, covers_up_to): Found,
        range: &KeyRange,
        replicas: impl Fn(PartitionId) -> usize,
    ) -> Result<Found, QueryIndexError> {
        if found.iter().all(|(place, _)| replicas(place.partition()) <= 1) {
            return Ok((found, covers_up_to));
        }
        let mut agreed = Vec::new();
        let mut disputed = BTreeSet::new();
        for copies in found.chunk_by(|(one, _), (other, _)| one == other) {
            let are_equal = copies.windows(2).all(|pair| pair[0].1.fingerprint() == pair[1].1.fingerprint());
            if are_equal && copies.len() == replicas(copies[0].0.partition()) {
                agreed.push(copies[0].clone());
            } else {
                disputed.insert(copies[0].0.record(&self.table));
            }
        }
        let reads = stream::iter(disputed).map(|key| async move {
            let read = KeyRead { trace: self.trace, key: key.clone(), terms: self.terms, conflict: self.conflict };
            coordinate_get(Rc::clone(cx), read).await.map(|siblings| (key, siblings))
        });
        let mut reads = reads.buffer_unordered(READS_AT_ONCE);
        while let Some(read) = reads.next().await {
            let (key, siblings) = read?;
            // The item may have moved again, to a place that no replica has named.
            let places = self.places_of(&key, &siblings).filter(|place| range.contains(place.as_bytes()));
            agreed.extend(places.map(|place| (place, siblings.clone())));
        }
        let (mut agreed, covers_up_to) =
            merged(vec![IndexSlice { found: agreed, covers_up_to, is_behind: false }], range);
        agreed.dedup_by(|(one, _), (other, _)| one == other);
        Ok((agreed, covers_up_to))
    }

    fn places_of(&self, key: &RecordKey, siblings: &Siblings) -> impl Iterator<Item = EntryPlace> {
        let values = siblings.versions().iter().filter_map(|version| version.value.as_ref());
        values.flat_map(|value| self.keys.of_stored(value)).map(|index_key| EntryPlace::new(&index_key, key))
    }

    fn message(
        &self,
        cx: &Coordination,
        partitions: PartitionSet,
        range: &KeyRange,
        limit: u32,
        may_lag: bool,
    ) -> ReadIndex {
        ReadIndex {
            trace: self.trace,
            epoch: cx.epoch(),
            table: self.table.clone(),
            index: self.keys.id(),
            partitions,
            range: range.clone(),
            limit,
            may_lag,
        }
    }

    async fn ask(&self, cx: &Coordination, node: &NodeId, message: ReadIndex) -> Result<IndexSlice, ReadIndexError> {
        let recipient = cx.replicas.of(node, any_shard(self.trace)).map(|replica| &replica.index);
        self.cost.update(|cost| IndexCost::new(cost.nodes_asked + 1, cost.items_loaded));
        cx.metrics.indexes.nodes_asked.inc();
        let slice = ask_tracked(cx, self.sources.kind, node, recipient, message).await;
        let items = slice.as_ref().map_or(0, |slice| slice.found.len() as u64);
        self.cost.update(|cost| IndexCost::new(cost.nodes_asked, cost.items_loaded + items));
        cx.metrics.indexes.items_loaded.inc_by(items);
        slice
    }

    /// Like [`ask`](Self::ask), but a majority takes no slice that may lack a write.
    async fn ask_until_current(
        &self,
        cx: &Coordination,
        node: &NodeId,
        partitions: &PartitionSet,
        range: &KeyRange,
        limit: u32,
    ) -> Result<IndexSlice, ReadIndexError> {
        let may_lag = || match self.named_partition {
            Some(_) => !self.terms.awaits_log(),
            None => self.sources.may_lag(node, partitions),
        };
        let stays_in_zone = cx.view.keeps_reads_in_zone() && may_lag();
        loop {
            let slice = self.ask(cx, node, self.message(cx, partitions.clone(), range, limit, stays_in_zone)).await?;
            if !slice.is_behind || may_lag() {
                return Ok(slice);
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Returns the item's visible versions, or none if the item no longer matches the entry.
    async fn shown(
        &self,
        cx: &Rc<Coordination>,
        place: &EntryPlace,
        siblings: &Siblings,
        now_ms: u64,
    ) -> Result<Vec<Version>, GetError> {
        let found = resolved(siblings.clone(), self.conflict);
        let mut visible: Vec<Version> = found.visible(now_ms).cloned().collect();
        if holds_intent(&visible) {
            visible = settle(cx, self.trace, &place.record(&self.table), visible).await?;
        }
        let has_value = |version: &Version| {
            version.value.as_ref().is_some_and(|value| self.keys.is_key_of(place.index_key(), value))
        };
        Ok(if visible.iter().any(has_value) { visible } else { Vec::new() })
    }
}

pub(super) fn not_read(
    cx: &Coordination,
    index: &str,
    needed: usize,
    failed: impl Iterator<Item = (NodeId, ReadIndexError)>,
) -> QueryIndexError {
    let mut is_building = false;
    let mut failures = Vec::new();
    for (node, error) in failed {
        match error {
            ReadIndexError::Building => is_building = true,
            ReadIndexError::Read(error) => failures.push(ReplicaFailure { node, reason: FailureReason::Read(error) }),
        }
    }
    // A replica that has failed otherwise may have the index, so a retry is worthwhile.
    if is_building && failures.is_empty() {
        return QueryIndexError::Building { index: index.to_owned() };
    }
    let down = cx.view.members.iter().map(|known| &known.member.id).filter(|node| !cx.view.reachable.contains(*node));
    failures.extend(down.map(|node| ReplicaFailure { node: node.clone(), reason: FailureReason::Down }));
    let needed = u32::try_from(needed).unwrap_or(u32::MAX);
    GetError::QuorumNotReached { needed, got: 0, failures }.into()
}

/// Merges slices in the order of the range, up to the position that all of them cover.
fn merged(slices: Vec<IndexSlice>, range: &KeyRange) -> Found {
    let covered = slices.iter().filter_map(|slice| slice.covers_up_to.clone());
    let covers_up_to = covered.reduce(|one, other| range.nearer(one, other));
    let is_covered = |(place, _): &(EntryPlace, Siblings)| {
        covers_up_to.as_ref().is_none_or(|last| range.reaches(place.as_bytes(), last))
    };
    let mut found: Vec<_> = slices.into_iter().flat_map(|slice| slice.found).filter(is_covered).collect();
    found.sort_by(|(one, _), (other, _)| if range.descends { other.cmp(one) } else { one.cmp(other) });
    (found, covers_up_to)
}
