//! Reads key ranges from R replicas, and merges their slices up to the last key that all cover.
//! In an eventually consistent read, one current replica counts for R.
//!
//! Many ranges take one message to each node. If too few of those succeed, the ranges are read one
//! by one, because that also takes slices with gaps.

use std::collections::BTreeMap;
use std::rc::Rc;

use actix::Recipient;
use bytes::Bytes;
use futures_util::future::join_all;
use slipring_dynamo::feature_level::FeatureLevel;
use slipring_dynamo::indexes::merge::Cover;
use slipring_dynamo::indexes::partition_set::PartitionSet;
use slipring_dynamo::key_range::KeyRange;
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::quorum::{ReadTally, Verdict};
use slipring_dynamo::record_key::RecordKey;
use slipring_dynamo::replicas::read_kind::ReadKind;
use slipring_dynamo::ring::PartitionId;
use slipring_dynamo::versions::siblings::Siblings;
use slipring_item::Conflict;
use slipring_messages::TraceId;
use slipring_messages::client::{FailureReason, GetError, ReplicaFailure};
use slipring_messages::replica::{ReadReplicaError, ScanRanges, ScanReplica, ScanSlice};
use slipring_messages::together::Together;
use slipring_wire::budget::PageBudget;
use tokio::time::{Instant, timeout_at};

use super::coordination::{Coordination, Terms};
use super::hedged_reads::{ask_tracked, read_cover, read_quorum, tracked};
use super::leader_tables::await_leader;
use super::read_routing::newest_ring;
use super::replicas::{page_order, resolved};
use super::scan_ranges::scan_ranges;
use super::sources::{Alone, Sources};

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
    /// Whether many ranges may share a message. That ends once it has failed.
    reads_together: bool,
    /// Whether a current replica may answer alone. That also ends once it has failed.
    trusts_current: bool,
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
            reads_together: cx.view.feature_level >= FeatureLevel::BATCHED_READS,
            trusts_current: false,
            cx,
        })
    }

    /// Makes the reads of a leader table eventually consistent.
    pub(super) fn trust_current_replicas(&mut self) {
        self.terms = self.terms.without_awaiting_leader();
        self.trusts_current = self.terms.has_leader();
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
        if ranges.len() > 1 && self.reads_together {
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

    /// Returns the first ranges, as far as a quorum has come. There may be none.
    async fn read_together(&mut self, ranges: &[Range], limit: u32, budget: PageBudget) -> Vec<Merged> {
        let partitions: PartitionSet = ranges.iter().map(|(partition, _)| *partition).collect();
        let alone = match self.cx.view.stored_table(&self.table) {
            Some(table) if self.trusts_current => Alone::if_current(&self.cx, table, &partitions),
            _ => Alone::Never,
        };
        let sources =
            Sources { kind: ReadKind::page(limit), table: self.table.clone(), partitions, terms: self.terms, alone };
        let Some(first) = sources.missing(&self.cx, &Cover::new()) else { return Vec::new() };
        let read = |node: NodeId, partitions: PartitionSet| {
            let share: Vec<Range> = ranges.iter().filter(|range| partitions.contains(range.0)).cloned().collect();
            // All replies together take no more memory than those for a single range.
            let max_bytes = budget.free_bytes() * share.len() / ranges.len();
            let is_consistent = self.terms.awaits_log() && !sources.may_lag(&node, &partitions);
            self.ask_for_ranges(node, share, limit, max_bytes, is_consistent)
        };
        let covered = read_cover(&self.cx, &sources, Cover::new(), first, read).await;
        let merged = self.merge_ranges(&sources, ranges, covered.answers);
        if let Err(failed) = covered.outcome {
            let newer = match newest_ring(failed.values()) {
                Some(stale) => self.cx.caught_up(stale, &self.table).await,
                None => None,
            };
            match newer {
                Some(newer) => self.cx = newer,
                None => self.reads_together = false,
            }
        }
        merged
    }

    /// Merges the first ranges, as far as each has the slices of a current replica or a quorum.
    fn merge_ranges(
        &self,
        sources: &Sources,
        ranges: &[Range],
        answers: Vec<(NodeId, PartitionSet, Vec<ScanSlice>)>,
    ) -> Vec<Merged> {
        let mut answers: Vec<_> =
            answers.into_iter().map(|(node, partitions, slices)| (node, partitions, slices.into_iter())).collect();
        let merged = ranges.iter().map_while(|(partition, range)| {
            let mut copies = Vec::new();
            let mut has_current = false;
            for (node, partitions, slices) in &mut answers {
                if partitions.contains(*partition)
                    && let Some(slice) = slices.next()
                {
                    has_current |= sources.suffices(node, *partition);
                    copies.push(slice);
                }
            }
            let (_, quorum) = self.cx.replicas_of(&self.table, *partition, self.terms);
            (has_current || copies.len() >= quorum.r()).then(|| merge(copies, range, self.conflict))
        });
        merged.collect()
    }

    async fn ask_for_ranges(
        &self,
        node: NodeId,
        ranges: Vec<Range>,
        limit: u32,
        max_bytes: usize,
        is_consistent: bool,
    ) -> Result<Vec<ScanSlice>, ReadReplicaError> {
        let scan = ScanRanges {
            trace: self.trace,
            epoch: self.cx.epoch(),
            table: self.table.clone(),
            ranges,
            limit,
            max_bytes,
            is_consistent,
        };
        let kind = ReadKind::page(limit);
        let slices = if node == self.cx.view.local {
            let replicas = Rc::clone(&self.cx.replicas);
            let time_slice = self.cx.deadline.saturating_duration_since(Instant::now()) / 4;
            let request = async move { scan_ranges(&replicas, scan, PageBudget::default(), time_slice).await };
            tracked(&self.cx, kind, &node, request).await?
        } else {
            ask_tracked(&self.cx, kind, &node, self.peers.get(&node), scan).await?
        };
        if slices.iter().any(|slice| slice.has_gaps) {
            return Err(ReadReplicaError::Unfilled);
        }
        Ok(slices)
    }

    /// Reads one range, and retries whenever a replica reports a newer ring.
    async fn read_alone(&mut self, (partition, range): &Range, limit: u32) -> Result<Merged, GetError> {
        loop {
            await_leader(&self.cx, self.trace, &self.table, *partition, self.terms).await?;
            let terms = match self.trusts_current && !self.cx.is_newer {
                true => self.cx.eventually(self.terms, &self.table, *partition),
                false => self.terms,
            };
            let scan = ScanReplica {
                trace: self.trace,
                epoch: self.cx.epoch(),
                partition: *partition,
                table: self.table.clone(),
                range: range.clone(),
                limit,
                is_consistent: terms.awaits_log(),
            };
            let kind = ReadKind::page(limit);
            let (order, needed) = page_order(&self.cx, kind, &self.table, *partition, terms);
            let read = |node| self.ask_for_range(node, scan.clone());
            let tally = read_quorum(&self.cx, kind, &order, needed, read, |slice: &ScanSlice| slice.has_gaps).await;
            if tally.verdict() == Verdict::Reached {
                return Ok(merge(tally.into_answers().collect(), range, self.conflict));
            }
            if terms.or_majority().is_some() {
                self.trusts_current = false;
                continue;
            }
            let failed = not_reached(&order, &tally, needed);
            let Some(stale) = newest_ring(tally.failures().map(|(_, error)| error)) else { return Err(failed) };
            self.cx = self.cx.caught_up(stale, &self.table).await.ok_or(failed)?;
        }
    }

    async fn ask_for_range(&self, node: &NodeId, scan: ScanReplica) -> Result<ScanSlice, ReadReplicaError> {
        let recipient = self.cx.replicas.of(node, scan.partition).map(|replica| &replica.scan);
        ask_tracked(&self.cx, ReadKind::page(scan.limit), node, recipient, scan).await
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
