//! Remembers the latest long waits of this node, and the requests that have suffered.
//!
//! Both HTTP APIs and the bridge list their requests here, so all are judged alike.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use slipring_dynamo::history::waits::{Absence, Blame, Stage, Wait, blame};
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::record_key::RecordKey;
use slipring_item::{Key, KeyValue};
use slipring_messages::TraceId;
use slipring_messages::cluster::View;
use slipring_messages::history::{SlowDetails, SlowReport, SlowRequest, WaitsForPeer};
use slipring_util::calendar::millis;
use tokio::time::Instant;

use super::history::table_name;
use super::registry::Registry;

const WAITS_MAX: usize = 1_024;
const REQUESTS_MAX: usize = 200;

/// The list takes this many requests in a second, because judging more would add to an overload.
const REQUESTS_PER_SECOND: usize = 20;

/// A key, an access key's id and a reason are cut after this many bytes.
const TEXT_BYTES_MAX: usize = 300;

/// A report sums up the waits of this time.
const WAITS_SHOWN: Duration = Duration::from_secs(300);

#[derive(Default)]
pub struct SlowRequests {
    waits: Mutex<VecDeque<Noted>>,
    /// Each with the time of its end.
    requests: Mutex<VecDeque<(Instant, SlowRequest)>>,
    view: Mutex<Option<Arc<View>>>,
    trace_ranges: AtomicU64,
    by_stage: Family<[(&'static str, &'static str); 1], Counter>,
}

/// A request that has ended. Its times show which node it has waited for.
#[derive(Clone, Copy)]
pub struct Ended<'a> {
    pub trace: Option<TraceId>,
    pub took: Duration,
    /// How long its body has taken to arrive.
    pub receiving: Duration,
    /// How long it has waited for its turn or for memory.
    pub admission: Duration,
    /// Whether the cluster has failed it, or its client has hung up.
    pub has_failed: bool,
    /// As its client has named it. It need not exist.
    pub table: &'a str,
    /// The key of its only item, or the partition key of its query.
    pub key: Option<&'a Key>,
}

/// What the list shows of a request besides.
pub struct Listing {
    pub id: String,
    pub operation: &'static str,
    /// `None` unless it exists.
    pub table: Option<String>,
    pub status: Option<u16>,
    pub error: Option<&'static str>,
    pub reason: Option<String>,
    pub access_key: Option<String>,
}

/// A long wait of some requests.
struct Noted {
    node: Option<NodeId>,
    stage: Stage,
    traces: Vec<TraceId>,
    began: Instant,
    ended: Arc<OnceLock<Instant>>,
}

impl Noted {
    fn until(&self, now: Instant) -> Instant {
        self.ended.get().copied().unwrap_or(now)
    }
}

/// A wait ends when this is dropped.
pub struct OngoingWait(Arc<OnceLock<Instant>>);

impl Drop for OngoingWait {
    fn drop(&mut self) {
        self.0.get_or_init(Instant::now);
    }
}

impl SlowRequests {
    pub(super) fn new(registry: &mut Registry) -> Self {
        let own = Self::default();
        let help = "Waits of 50 ms or more for a leader, a failover, a follower or a replica, by that stage";
        registry.register("long_waits", help, own.by_stage.clone());
        own
    }

    /// Notes that the requests with these ids wait for a peer, or for this node.
    pub fn wait(&self, node: Option<NodeId>, stage: Stage, traces: Vec<TraceId>, began: Instant) -> OngoingWait {
        self.by_stage.get_or_create(&[("stage", stage.name())]).inc();
        let ended = Arc::default();
        push(&self.waits, Noted { node, stage, traces, began, ended: Arc::clone(&ended) }, WAITS_MAX);
        OngoingWait(ended)
    }

    /// Returns the first of many ids that no other caller gets, nor an earlier process.
    pub fn first_trace(&self, now_ms: u64) -> u64 {
        let range = self.trace_ranges.fetch_add(1, Ordering::Relaxed);
        // The multiplication spreads neighbours over all 64 bits.
        (now_ms ^ (range << 48)).wrapping_mul(0x9E37_79B9_7F4A_7C15)
    }

    /// Takes note of which members can be reached.
    pub fn follow(&self, view: &Arc<View>) {
        *lock(&self.view) = Some(Arc::clone(view));
    }

    /// Returns what has held up a request that has just ended.
    pub fn blame(&self, ended: &Ended<'_>) -> Blame {
        let mut waits = ended.trace.map(|trace| self.waits_of(trace, ended.took)).unwrap_or_default();
        let own = [(Stage::Client, ended.receiving), (Stage::Admission, ended.admission)];
        waits.extend(own.map(|(stage, lasted)| Wait { node: None, stage, lasted, is_over: true }));
        let view = lock(&self.view).clone();
        let absence = ended.has_failed.then(|| view.map(|view| absence(&view, ended)).unwrap_or_default());
        blame(&waits, ended.took, absence)
    }

    /// Returns the waits of a request since it has arrived, and those for any follower.
    fn waits_of(&self, trace: TraceId, took: Duration) -> Vec<Wait> {
        let now = Instant::now();
        let arrived_at = now.checked_sub(took).unwrap_or(now);
        let waits = lock(&self.waits);
        let related = waits.iter().filter(|noted| noted.stage == Stage::Follower || noted.traces.contains(&trace));
        let during_request = |noted: &Noted| Wait {
            node: noted.node.clone(),
            stage: noted.stage,
            lasted: noted.until(now).saturating_duration_since(noted.began.max(arrived_at)),
            is_over: noted.ended.get().is_some(),
        };
        related.map(during_request).collect()
    }

    /// Whether the list takes another request now.
    pub fn has_room(&self) -> bool {
        let requests = lock(&self.requests);
        let earlier = requests.iter().nth_back(REQUESTS_PER_SECOND - 1);
        earlier.is_none_or(|(ended, _)| ended.elapsed() >= Duration::from_secs(1))
    }

    pub fn list(&self, ended: &Ended<'_>, listing: Listing) {
        let Blame { nodes, stage, lasted } = self.blame(ended);
        let text = |value: &KeyValue| cut(value.to_text());
        let request = SlowRequest {
            at_ms: 0,
            id: listing.id,
            operation: listing.operation.to_owned(),
            table: listing.table,
            status: listing.status,
            error: listing.error.map(str::to_owned),
            took_ms: millis(ended.took),
            waited_for: nodes.first().cloned(),
            stage: stage.name().to_owned(),
            stage_ms: millis(lasted),
            details: Some(SlowDetails {
                missing: if stage == Stage::Quorum { nodes } else { Vec::new() },
                reason: listing.reason.map(cut),
                access_key: listing.access_key.map(cut),
                key: ended.key.map(|key| text(&key.partition)),
                sort: ended.key.and_then(|key| key.sort.as_ref()).map(text),
            }),
        };
        push(&self.requests, (Instant::now(), request), REQUESTS_MAX);
    }

    /// `now_ms` is the time of the wall clock.
    pub fn report(&self, now_ms: u64, with_details: bool) -> SlowReport {
        let now = Instant::now();
        let mut report = SlowReport::default();
        for (ended, request) in lock(&self.requests).iter() {
            let mut request = request.clone();
            request.at_ms = now_ms.saturating_sub(millis(now - *ended));
            request.details = request.details.filter(|_| with_details);
            report.requests.push(request);
        }
        let mut sums: BTreeMap<(NodeId, Stage), (u64, Duration)> = BTreeMap::new();
        for noted in lock(&self.waits).iter().filter(|noted| now - noted.until(now) < WAITS_SHOWN) {
            let Some(peer) = noted.node.clone() else { continue };
            let (count, longest) = sums.entry((peer, noted.stage)).or_default();
            *count += 1;
            *longest = (noted.until(now) - noted.began).max(*longest);
        }
        for ((peer, stage), (count, longest)) in sums {
            report.waits.push(WaitsForPeer::new(peer, stage.name().to_owned(), count, millis(longest)));
        }
        report
    }
}

/// Returns the unreachable replicas of a request's key. A request without one may need any member.
/// So does a request that has a quorum of replicas, if the metadata log has none.
fn absence(view: &View, ended: &Ended<'_>) -> Absence {
    let table = view.table(&table_name(ended.table));
    let quorum = view.quorum_for(table);
    let absent =
        |nodes: Vec<&NodeId>| Vec::from_iter(nodes.into_iter().filter(|node| !view.reachable.contains(*node)).cloned());
    let is_too_many = |nodes: &[NodeId]| nodes.len() + quorum.r().max(quorum.w()) > quorum.n();
    if let Some((table, key)) = table.zip(ended.key) {
        let partition = RecordKey::of_item(view.ring(), table, key).partition();
        let mut nodes = absent(view.topology.holders(partition, quorum.n()));
        nodes.sort();
        let breaks_quorum = is_too_many(&nodes);
        if breaks_quorum || view.reaches_a_majority() {
            return Absence { nodes, breaks_quorum, is_exact: true };
        }
    }
    let nodes = absent(view.member_ids().collect());
    Absence { breaks_quorum: is_too_many(&nodes) || !view.reaches_a_majority(), nodes, is_exact: false }
}

fn cut(mut text: String) -> String {
    if text.len() > TEXT_BYTES_MAX {
        text.truncate(text.floor_char_boundary(TEXT_BYTES_MAX));
        text.push('…');
    }
    text
}

fn push<T>(latest: &Mutex<VecDeque<T>>, new: T, most: usize) {
    let mut latest = lock(latest);
    if latest.len() == most {
        latest.pop_front();
    }
    latest.push_back(new);
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock()
}
