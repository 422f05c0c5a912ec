//! Reads key ranges from R replicas, and merges their slices up to the last key that all cover.
//!
//! Many ranges take one message to each node. Whatever goes wrong there, the first range is then
//! read alone, which asks further replicas and follows a newer ring.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use actix::Recipient;
use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use tokio::time::{Instant, timeout_at};

use super::coordinate_get::newest;
use super::coordination::{Coordination, Terms, ask};
use super::leader_tables::await_leader;
use super::replicas::{may_be_stalled, nearest, resolved};
use super::scan_ranges::scan_ranges;
use crate::dynamo::feature_level::FeatureLevel;
use crate::dynamo::key_range::KeyRange;
use crate::dynamo::node_id::NodeId;
use crate::dynamo::quorum::{ReadTally, Verdict};
use crate::dynamo::record_key::RecordKey;
use crate::dynamo::ring::PartitionId;
use crate::dynamo::ring::preference_list::Role;
use crate::dynamo::versions::siblings::Siblings;
use crate::item::Conflict;
use crate::messages::TraceId;
use crate::messages::client::{FailureReason, GetError, ReplicaFailure};
use crate::messages::replica::{ReadReplicaError, ScanRanges, ScanReplica, ScanSlice};
use crate::messages::together::Together;
use crate::wire::budget::PageBudget;

/// How many leaders of asynchronous followers are asked at once. Each may answer with one record.
const LEADERS_AT_ONCE: usize = 16;

type Tally = ReadTally<ScanSlice, ReadReplicaError>;

pub(super) type Range = (PartitionId, KeyRange);

/// Where the other members take reads of many ranges.
pub(super) type RangePeers = Rc<BTreeMap<NodeId, Recipient<Together<ScanRanges>>>>;

/// The beginning of a range, as a quorum has it.
pub(super) struct Merged {
    /// In the order of the range.
    pub(super) records: Vec<(RecordKey, Siblings)>,
    /// `None` if the records reach the end of the range.
    pub(super) covers_up_to: Option<RecordKey>,
}

/// The reads of one request in one table.
pub(super) struct RangeReader {
    pub(super) cx: Rc<Coordination>,
    pub(super) trace: TraceId,
    /// The name under which the table is stored.
    pub(super) table: String,
    pub(super) terms: Terms,
    pub(super) stores_stream: bool,
    conflict: Conflict,
    peers: RangePeers,
    /// The nodes that have failed a read of many ranges. They are asked last from then on.
    avoided: BTreeSet<NodeId>,
}

impl RangeReader {
    pub(super) fn new(
        cx: Rc<Coordination>,
        peers: RangePeers,
        trace: TraceId,
        table: &str,
        r: Option<u8>,
    ) -> Result<Self, GetError> {
        let schema = cx.view.served_table(table)?;
        Ok(Self {
            trace,
            table: schema.storage_name().into_owned(),
            terms: cx.terms(schema, r, None)?,
            stores_stream: schema.stream().is_some(),
            conflict: schema.conflict,
            peers,
            avoided: BTreeSet::new(),
            cx,
        })
    }

    pub(super) fn half_time(&self) -> Instant {
        let now = Instant::now();
        now + self.cx.deadline.saturating_duration_since(now) / 2
    }

    /// Reads about `limit` records from the first range or ranges.
    pub(super) async fn read(
        &mut self,
        ranges: &[Range],
        limit: u32,
        budget: PageBudget,
    ) -> Result<Vec<Merged>, GetError> {
        if ranges.len() > 1 && self.cx.view.feature_level >= FeatureLevel::BATCHED_READS {
            let ready = Box::pin(self.await_leaders(ranges)).await;
            let merged = Box::pin(self.read_together(&ranges[..ready], limit, budget)).await;
            if !merged.is_empty() {
                return Ok(merged);
            }
        }
        Ok(vec![self.read_alone(&ranges[0], limit).await?])
    }

    /// Like [`read`](Self::read) of one range, but first has the replicas pass its tombstones. A
    /// key that has no value on any replica of a quorum has none in their merge either.
    pub(super) async fn read_past_tombstones(&mut self, range: &Range, limit: u32) -> Result<Merged, GetError> {
        if self.cx.view.feature_level < FeatureLevel::BATCHED_READS {
            return self.read_alone(range, limit).await;
        }
        let passed = self.read_alone(range, 0).await?;
        let Some(first) = &passed.covers_up_to else { return Ok(passed) };
        let (partition, keys) = range.clone();
        self.read_alone(&(partition, keys.starting_at(Bytes::copy_from_slice(first.key()))), limit).await
    }

    /// Returns the replicas in the order in which they are asked, and how many must answer.
    fn replicas(&self, partition: PartitionId) -> (Vec<NodeId>, usize) {
        let (list, quorum) = self.cx.replicas_of(&self.table, partition, self.terms);
        // A fallback holds only hints, so it cannot tell that a key is absent.
        let primaries = nearest(&self.cx, &list).filter(|replica| replica.role == Role::Primary);
        let mut order: Vec<NodeId> = primaries.map(|replica| replica.node.clone()).collect();
        order.sort_by_key(|node| (self.avoided.contains(node), may_be_stalled(&self.cx, node)));
        (order, quorum.r())
    }

    /// Returns how many of the first ranges have all their acknowledged writes on a majority.
    async fn await_leaders(&self, ranges: &[Range]) -> usize {
        if !self.terms.awaits_leader() {
            return ranges.len();
        }
        let waits = ranges.iter().take(LEADERS_AT_ONCE).map(|(partition, _)| {
            timeout_at(self.half_time(), await_leader(&self.cx, self.trace, &self.table, *partition, self.terms))
        });
        join_all(waits).await.iter().take_while(|outcome| matches!(outcome, Ok(Ok(())))).count()
    }

    /// Returns the first ranges, as far as all their replicas have come. There may be none.
    async fn read_together(&mut self, ranges: &[Range], limit: u32, budget: PageBudget) -> Vec<Merged> {
        let mut quorums = Vec::new();
        let mut shares: BTreeMap<NodeId, Vec<Range>> = BTreeMap::new();
        for range in ranges {
            let (mut nodes, needed) = self.replicas(range.0);
            nodes.truncate(needed);
            if nodes.len() < needed || nodes.iter().any(|node| self.avoided.contains(node)) {
                break;
            }
            for node in &nodes {
                shares.entry(node.clone()).or_default().push(range.clone());
            }
            quorums.push(nodes);
        }
        // All replies together take no more memory than those for a single range.
        let requests = shares.iter().map(|(node, share)| {
            let max_bytes = budget.free_bytes() * share.len() / quorums.len();
            self.ask_for_ranges(node, share.clone(), limit, max_bytes)
        });
        let replies = join_all(requests).await;
        let mut slices = BTreeMap::new();
        for (node, reply) in shares.into_keys().zip(replies) {
            match reply.filter(|reply| !reply.iter().any(|slice| slice.has_gaps)) {
                Some(reply) => _ = slices.insert(node, reply.into_iter()),
                None => _ = self.avoided.insert(node),
            }
        }
        let merged = ranges.iter().zip(quorums).map_while(|((_, range), nodes)| {
            let copies: Option<Vec<_>> = nodes.iter().map(|node| slices.get_mut(node)?.next()).collect();
            Some(merge(copies?, range, self.conflict))
        });
        merged.collect()
    }

    async fn ask_for_ranges(
        &self,
        node: &NodeId,
        ranges: Vec<Range>,
        limit: u32,
        max_bytes: usize,
    ) -> Option<Vec<ScanSlice>> {
        let scan = ScanRanges {
            trace: self.trace,
            epoch: self.cx.epoch(),
            table: self.table.clone(),
            ranges,
            limit,
            max_bytes,
            is_consistent: self.terms.awaits_log(),
        };
        if *node == self.cx.view.local {
            let patience = self.half_time().saturating_duration_since(Instant::now()) / 2;
            return scan_ranges(&self.cx.replicas, scan, PageBudget::default(), patience).await.ok();
        }
        timeout_at(self.half_time(), ask(self.peers.get(node), scan)).await.ok()?.ok()
    }

    /// Reads one range, and retries whenever a replica reports a newer ring.
    async fn read_alone(&mut self, (partition, range): &Range, limit: u32) -> Result<Merged, GetError> {
        loop {
            await_leader(&self.cx, self.trace, &self.table, *partition, self.terms).await?;
            let scan = ScanReplica {
                trace: self.trace,
                epoch: self.cx.epoch(),
                partition: *partition,
                table: self.table.clone(),
                range: range.clone(),
                limit,
                is_consistent: self.terms.awaits_log(),
            };
            let (order, needed) = self.replicas(*partition);
            let tally = self.ask_quorum(&order, needed, &scan).await;
            if tally.verdict() == Verdict::Reached {
                return Ok(merge(tally.into_answers().collect(), range, self.conflict));
            }
            if let Some(terms) = self.terms.or_majority() {
                self.terms = terms;
                continue;
            }
            let failed = not_reached(&order, &tally, needed);
            let Some(stale) = newest(tally.failures().map(|(_, error)| error)) else { return Err(failed) };
            self.cx = self.cx.caught_up(stale, &self.table).await.ok_or(failed)?;
            self.avoided.clear();
        }
    }

    /// If a replica is silent for half of the remaining time, another one is asked.
    async fn ask_quorum(&self, order: &[NodeId], needed: usize, scan: &ScanReplica) -> Tally {
        let read = |at: usize| {
            let recipient = self.cx.replicas.of(&order[at], scan.partition).map(|replica| &replica.scan);
            async move { (at, ask(recipient, scan.clone()).await) }
        };
        let (mut tally, mut replies) = (Tally::new(needed, order.len()), FuturesUnordered::new());
        while tally.verdict() == Verdict::Pending {
            replies.extend(std::iter::from_fn(|| tally.ask()).map(read));
            let patience = if tally.can_ask_another() { self.half_time() } else { self.cx.deadline };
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
        tally
    }
}

fn merge(slices: Vec<ScanSlice>, range: &KeyRange, conflict: Conflict) -> Merged {
    let covered = slices.iter().filter_map(|slice| slice.covers_up_to.clone());
    let covers_up_to = covered.reduce(|one, other| range.nearer(one, other));
    let mut slices = slices.into_iter().map(|slice| slice.records);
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
    let records = records.into_iter().map(|(key, found)| (key, resolved(found, conflict))).collect();
    Merged { records, covers_up_to }
}

fn not_reached(order: &[NodeId], tally: &Tally, needed: usize) -> GetError {
    let failures = tally
        .failures()
        .map(|(at, error)| ReplicaFailure { node: order[at].clone(), reason: FailureReason::Read(error.clone()) })
        .collect();
    let count = |number: usize| u32::try_from(number).unwrap_or(u32::MAX);
    GetError::QuorumNotReached { needed: count(needed), got: count(tally.answered()), failures }
}
