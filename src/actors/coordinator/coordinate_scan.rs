//! Coordinates scans and queries, one partition at a time. It reads R replicas and merges their
//! slices up to the last key that all of them cover. If one is silent for half of the remaining
//! time, it asks another.

use std::rc::Rc;

use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::time::{Instant, timeout_at};

use super::coordinate_get::newest;
use super::coordination::{Coordination, Terms, ask};
use super::leader_tables::await_leader;
use super::replicas::{may_be_stalled, nearest_first, resolved};
use super::settle_intents::{holds_intent, settle};
use crate::dynamo::key_range::KeyRange;
use crate::dynamo::quorum::{ReadTally, Verdict};
use crate::dynamo::record_key::RecordKey;
use crate::dynamo::replicas::copies::Quorum;
use crate::dynamo::ring::PartitionId;
use crate::dynamo::ring::preference_list::{Replica, Role};
use crate::dynamo::versions::siblings::{Siblings, Version};
use crate::item::Conflict;
use crate::messages::TraceId;
use crate::messages::client::{
    FailureReason, GetError, Query, QueryReply, ReplicaFailure, Scan, ScanCursor, ScanReply,
};
use crate::messages::replica::{ReadReplicaError, ScanReplica, ScanSlice};
use crate::wire::budget::PageBudget;

/// The most records requested from a replica at once.
const SLICE_MAX: u32 = 1_000;

type Tally = ReadTally<ScanSlice, ReadReplicaError>;

/// A key range to read from one partition.
struct PartitionRead<'a> {
    trace: TraceId,
    /// The name under which the table is stored.
    table: &'a str,
    partition: PartitionId,
    range: KeyRange,
    terms: Terms,
    conflict: Conflict,
    limit: u32,
}

/// Collects visible items until the page is full.
struct Gathered {
    items: Vec<Vec<Version>>,
    budget: PageBudget,
    limit: u32,
    now_ms: u64,
}

impl Gathered {
    fn new(limit: u32, budget: PageBudget, now_ms: u64) -> Self {
        Self { items: Vec::new(), budget, limit: limit.max(1), now_ms }
    }

    /// Returns the limit for the next slice, or 0 if the page is full.
    fn room(&self) -> u32 {
        let left = self.limit.saturating_sub(u32::try_from(self.items.len()).unwrap_or(u32::MAX));
        if self.budget.is_mostly_used() { 0 } else { left.min(SLICE_MAX) }
    }

    /// Adds the visible versions of these records, with intents resolved. Returns how many records
    /// it consumed. The rest do not fit into the reply.
    async fn take(
        &mut self,
        cx: &Rc<Coordination>,
        trace: TraceId,
        records: &[(RecordKey, Siblings)],
    ) -> Result<usize, GetError> {
        self.items.reserve(records.len());
        for (taken, (key, siblings)) in records.iter().enumerate() {
            let mut visible: Vec<Version> = siblings.visible(self.now_ms).cloned().collect();
            if holds_intent(&visible) {
                visible = settle(cx, trace, key, visible).await?;
            }
            if visible.is_empty() {
                continue;
            }
            if !self.budget.admit_record(key.key(), siblings) {
                return Ok(taken);
            }
            self.items.push(visible);
        }
        Ok(records.len())
    }
}

pub(crate) async fn coordinate_scan(
    mut cx: Rc<Coordination>,
    scan: Scan,
    budget: PageBudget,
) -> Result<ScanReply, GetError> {
    let found = cx.view.served_table(&scan.table)?;
    let (terms, conflict, stored) = (cx.terms(found, scan.r, None)?, found.conflict, found.storage_name().into_owned());
    let mut gathered = Gathered::new(scan.limit, budget, (cx.wall)());
    let mut cursor = scan.cursor.unwrap_or(ScanCursor { partition: PartitionId(0), after: None });
    // Scanning many partitions is slow. Return a partial page well before the deadline, and let the
    // client continue from it.
    let (half_time, mut has_moved) = (half_time(&cx), false);
    let end = |cx: &Coordination| scan.until.map_or(u32::MAX, |until| until.0).min(cx.view.ring().partitions());
    while cursor.partition.0 < end(&cx) {
        let limit = gathered.room();
        if limit == 0 || (has_moved && Instant::now() >= half_time) {
            return Ok(ScanReply { items: gathered.items, next: Some(cursor) });
        }
        has_moved = true;
        let all = KeyRange::default();
        let range = cursor.after.as_ref().map_or(all.clone(), |last| all.after(Bytes::copy_from_slice(last.key())));
        let (partition, trace, table) = (cursor.partition, scan.trace, stored.as_str());
        let part = PartitionRead { trace, table, partition, range, terms, conflict, limit };
        let (records, covers_up_to) = scan_partition(&mut cx, &part).await?;
        let taken = gathered.take(&cx, trace, &records).await?;
        if taken < records.len() {
            let after = records[..taken].last().map(|(key, _)| key.clone()).or(cursor.after);
            return Ok(ScanReply { items: gathered.items, next: Some(ScanCursor { partition, after }) });
        }
        cursor = match covers_up_to {
            Some(last) => ScanCursor { after: Some(last), ..cursor },
            None => ScanCursor { partition: PartitionId(cursor.partition.0 + 1), after: None },
        };
    }
    Ok(ScanReply { items: gathered.items, next: None })
}

fn half_time(cx: &Coordination) -> Instant {
    let now = Instant::now();
    now + cx.deadline.saturating_duration_since(now) / 2
}

pub(crate) async fn coordinate_query(
    mut cx: Rc<Coordination>,
    query: Query,
    is_eventual: bool,
    budget: PageBudget,
) -> Result<QueryReply, GetError> {
    let found = cx.view.served_table(&query.table)?;
    let (terms, conflict, stored) =
        (cx.terms(found, query.r, None)?, found.conflict, found.storage_name().into_owned());
    if !query.range.prefix.starts_with(&query.partition_key) {
        let reason = "the range of a query must lie within its partition key".to_owned();
        return Err(GetError::InvalidKey { reason });
    }
    let partition = cx.view.ring().partition_of(&query.partition_key);
    let terms = if is_eventual { cx.eventually(terms, &stored, partition) } else { terms };
    let mut gathered = Gathered::new(query.limit, budget, (cx.wall)());
    let (mut range, mut next, half_time) = (query.range, None, half_time(&cx));
    loop {
        let limit = gathered.room();
        // A page without items would look like the end of the range to a stream's leader.
        if limit == 0 || (!gathered.items.is_empty() && Instant::now() >= half_time) {
            return Ok(QueryReply { items: gathered.items, next });
        }
        let (trace, table) = (query.trace, stored.as_str());
        let part = PartitionRead { trace, table, partition, range: range.clone(), terms, conflict, limit };
        let (records, covers_up_to) = scan_partition(&mut cx, &part).await?;
        let taken = gathered.take(&cx, trace, &records).await?;
        if taken < records.len() {
            let next = records[..taken].last().map(|(key, _)| Bytes::copy_from_slice(key.key())).or(next);
            return Ok(QueryReply { items: gathered.items, next });
        }
        match covers_up_to {
            None => return Ok(QueryReply { items: gathered.items, next: None }),
            Some(last) => {
                let last = Bytes::copy_from_slice(last.key());
                range = range.after(last.clone());
                next = Some(last);
            }
        }
    }
}

/// Reads a range, and retries whenever a replica reports a newer ring. Returns the merged records
/// in order, and the last key that all replicas covered.
async fn scan_partition(
    cx: &mut Rc<Coordination>,
    part: &PartitionRead<'_>,
) -> Result<(Vec<(RecordKey, Siblings)>, Option<RecordKey>), GetError> {
    loop {
        await_leader(cx, part.trace, part.table, part.partition, part.terms).await?;
        let (tally, order, quorum) = scan_once(cx, part).await;
        if tally.verdict() == Verdict::Reached {
            return Ok(merged(tally, part));
        }
        let failed = not_reached(&order, &tally, quorum);
        let Some(stale) = newest(tally.failures().map(|(_, error)| error)) else { return Err(failed) };
        *cx = cx.caught_up(stale).await.ok_or(failed)?;
    }
}

async fn scan_once(cx: &Coordination, part: &PartitionRead<'_>) -> (Tally, Vec<Replica>, Quorum) {
    let (list, quorum) = cx.replicas_of(part.table, part.partition, part.terms);
    // A fallback holds only hints, so it cannot tell that a key is absent.
    let primaries = |replica: &Replica| matches!(replica.role, Role::Primary);
    let mut order: Vec<Replica> = nearest_first(cx, &list).into_iter().filter(primaries).collect();
    order.sort_by_key(|replica| may_be_stalled(cx, &replica.node));
    let read = |at: usize| {
        let recipient = cx.replicas.of(&order[at].node, part.partition).map(|r| &r.scan);
        let message = part.message(cx.epoch());
        async move { (at, ask(recipient, message).await) }
    };
    let (mut tally, mut replies) = (Tally::new(quorum.r(), order.len()), FuturesUnordered::new());
    while tally.verdict() == Verdict::Pending {
        replies.extend(std::iter::from_fn(|| tally.ask()).map(read));
        let patience = if tally.can_ask_another() { half_time(cx) } else { cx.deadline };
        let Ok(Some((at, outcome))) = timeout_at(patience, replies.next()).await else {
            let Some(spare) = tally.ask_another() else { break };
            replies.push(read(spare));
            continue;
        };
        if outcome.as_ref().is_ok_and(|slice| slice.has_gaps) {
            tally.need_another();
        }
        tally.record(at, outcome);
    }
    (tally, order, quorum)
}

impl PartitionRead<'_> {
    fn message(&self, epoch: u64) -> ScanReplica {
        let (trace, partition, table) = (self.trace, self.partition, self.table.to_owned());
        let (range, limit, is_consistent) = (self.range.clone(), self.limit, self.terms.awaits_log());
        ScanReplica { trace, epoch, partition, table, range, limit, is_consistent }
    }
}

/// Merges the replies up to the last key that all of them cover. Also returns that key.
fn merged(tally: Tally, part: &PartitionRead<'_>) -> (Vec<(RecordKey, Siblings)>, Option<RecordKey>) {
    let PartitionRead { range, conflict, .. } = part;
    let covered = tally.answers().filter_map(|(_, slice)| slice.covers_up_to.clone());
    let covers_up_to = covered.reduce(|one, other| range.nearer(one, other));
    let mut slices = tally.into_answers().map(|slice| slice.records);
    let mut records = slices.next().unwrap_or_default();
    records.extend(slices.flatten());
    records.retain(|(key, _)| covers_up_to.as_ref().is_none_or(|last| range.reaches(key, last)));
    records.sort_by(|(one, _), (other, _)| if range.descends { other.cmp(one) } else { one.cmp(other) });
    records.dedup_by(|(key, copy), (kept_key, kept)| {
        if key == kept_key {
            kept.merge(copy);
        }
        key == kept_key
    });
    (records.into_iter().map(|(key, found)| (key, resolved(found, *conflict))).collect(), covers_up_to)
}

fn not_reached(order: &[Replica], tally: &Tally, quorum: Quorum) -> GetError {
    let failures = tally
        .failures()
        .map(|(at, error)| ReplicaFailure { node: order[at].node.clone(), reason: FailureReason::Read(error.clone()) })
        .collect();
    let count = |number: usize| u32::try_from(number).unwrap_or(u32::MAX);
    GetError::QuorumNotReached { needed: count(quorum.r()), got: count(tally.answered()), failures }
}
