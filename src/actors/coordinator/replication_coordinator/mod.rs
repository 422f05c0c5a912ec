//! Runs client requests. It validates each one, gives it the current view, and starts the task that
//! coordinates it.
//!
//! The bridge sessions and the HTTP API of the same worker send to it. It decides nothing about
//! versions (a replica does) or about reachability (`RingManager` does). If it dies, requests in
//! flight are lost, but acknowledged writes are not.

mod pages;

use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, Addr, Context, Handler, MessageResult, ResponseFuture};
use slipring_dynamo::load::hot_keys::HotKeys;
use slipring_dynamo::record_key::RecordKey;
use slipring_dynamo::versions::context;
use slipring_dynamo::versions::precedence::later_leader_epoch;
use slipring_dynamo::versions::siblings::Change;
use slipring_dynamo::versions::version::VersionVector;
use slipring_item::{Conflict, Item, Key, TableSchema, expiry};
use slipring_messages::Overloaded;
use slipring_messages::admin::AdminError;
use slipring_messages::batched::{Answers, Batched};
use slipring_messages::client::{
    Delete, DescribeTables, FailureReason, Get, GetError, GetFromPrimaries, GetReply, ListTables, Put, PutError,
    PutReply, ReplicaFailure, Where, WhereReply,
};
use slipring_messages::cluster::{View, ViewChanged};
use slipring_messages::limit::Limit;
use slipring_messages::load::{CountKeys, Enlist, RankKeyGroups, RankKeys};
use slipring_messages::modify::{QuorumGet, WriteSequenced};
use slipring_messages::replica::StaleEpoch;
use slipring_messages::vectors::{Neighbours, SearchError, SearchVectors};
use slipring_metrics::Outcome;
use slipring_util::calendar::millis;
use slipring_wire::budget::PageBudget;
use tokio::time::Instant;

use super::coordinate_get::coordinate_get;
use super::coordinate_gets::{GetAnswers, PlacedRead, ReadGroup, coordinate_gets, reply};
use super::coordinate_put::{
    KeyWrite, PlacedWrite, PutAnswers, WriteGroup, coordinate_put, coordinate_puts, put_back, remove_version,
};
use super::coordinate_scan::Pager;
use super::coordinate_vectors::{SEARCH_TIMEOUTS, coordinate_vectors};
use super::coordinate_where::coordinate_where;
use super::coordination::{Coordination, Permit, Terms, grouped};
use super::covers::Covers;
use super::follower_reads::FollowerReads;
use super::item_checks::check_index_rules;
use super::ordered_writes::PlainWrite;
use super::read_routing::ReadRouting;
use super::replicas::KeyRead;
use super::settle_intents::{holds_intent, not_put_back, settle};
use crate::cluster::{Cluster, receives};
use crate::load::load_monitor::{KEYS_MAX, LOAD_DECAY};
use crate::shared_progress::SharedProgress;

/// One worker's coordinator.
pub(crate) struct ReplicationCoordinator {
    cluster: Cluster,
    /// The view that `routing` and `covers` follow.
    view: Arc<View>,
    request_timeout: Duration,
    inflight: Rc<Cell<usize>>,
    inflight_max: usize,
    routing: Rc<ReadRouting>,
    /// The keys that this worker's clients request most.
    keys: HotKeys,
    pager: Pager,
    follower_reads: Rc<FollowerReads>,
    covers: Rc<Covers>,
    reads_plainly: bool,
    started: Instant,
}

receives! { ReplicationCoordinator with pages:
    Batched<Put> => batched_counted(|put| &put.table, Outcome::of_put),
    Batched<Get> => batched_counted(|get| &get.table, Outcome::of_get),
    Delete => each_counted(|delete| &delete.table, Outcome::of_put),
    SearchVectors => each_counted(|search| &search.table, Outcome::of_search),
    Where => each(),
    ListTables => each(),
    DescribeTables => each(),
    Batched<GetFromPrimaries>,
    WriteSequenced,
    QuorumGet,
    CountKeys,
}

/// `progress` tells which replicas of leader tables are current, and `seed` seeds their choice.
pub(crate) fn start(cluster: &Cluster, progress: Arc<SharedProgress>, seed: u64) -> Addr<ReplicationCoordinator> {
    let (context, config) = (cluster.context(), cluster.config());
    let budget = PageBudget::for_frame(config.bridge.frame_max_bytes);
    let coordinator = cluster.start(ReplicationCoordinator {
        cluster: cluster.clone(),
        view: cluster.view(),
        request_timeout: context.request_timeout(),
        inflight: Rc::default(),
        inflight_max: config.limits.inflight_requests,
        routing: Rc::new(ReadRouting::new(config.routing.reads, seed, context.metrics.clone())),
        keys: HotKeys::new(KEYS_MAX, LOAD_DECAY),
        pager: Pager { budget, readers: context.readers.clone(), with_long_queries: Rc::default() },
        follower_reads: FollowerReads::new(cluster, progress),
        covers: Rc::default(),
        reads_plainly: false,
        started: Instant::now(),
    });
    cluster.subscribe(coordinator.clone());
    cluster.notify(Enlist { keys: coordinator.clone().recipient(), groups: coordinator.clone().recipient() });
    coordinator
}

impl ReplicationCoordinator {
    /// Admits `count` requests that share one context.
    fn begin(&self, count: usize, timeout_ms: Option<u32>) -> Result<Rc<Coordination>, Overloaded> {
        self.begin_within(self.request_timeout, count, timeout_ms)
    }

    fn begin_within(
        &self,
        most: Duration,
        count: usize,
        timeout_ms: Option<u32>,
    ) -> Result<Rc<Coordination>, Overloaded> {
        let permit = Permit::take(&self.inflight, count, self.inflight_max).ok_or_else(|| self.shed())?;
        let asked = timeout_ms.map(|ms| Duration::from_millis(ms.into()));
        let allowed = asked.map_or(most, |asked| asked.min(most));
        Ok(Rc::new(Coordination {
            view: Arc::clone(&self.view),
            is_newer: false,
            deadline: Instant::now() + allowed,
            routing: Rc::clone(&self.routing),
            cluster: self.cluster.clone(),
            permit: Rc::new(permit),
            follower_reads: Rc::clone(&self.follower_reads),
            covers: Rc::clone(&self.covers),
            reads_plainly: self.reads_plainly,
        }))
    }

    /// Admits requests in groups of equal timeout, up to the in-flight limit. Each request beyond
    /// the limit is refused individually.
    fn begin_all<M>(
        &self,
        requests: Vec<M>,
        timeout_ms: impl Fn(&M) -> Option<u32>,
        refuse: impl Fn(usize, Overloaded),
    ) -> Vec<Admitted<M>> {
        let mut by_timeout: BTreeMap<Option<u32>, Vec<(usize, M)>> = BTreeMap::new();
        for (place, request) in requests.into_iter().enumerate() {
            by_timeout.entry(timeout_ms(&request)).or_default().push((place, request));
        }
        let mut begun = Vec::with_capacity(by_timeout.len());
        for (timeout_ms, mut requests) in by_timeout {
            let free = self.inflight_max.saturating_sub(self.inflight.get());
            let refused = requests.split_off(requests.len().min(free));
            begun.extend(self.begin(requests.len(), timeout_ms).map(|cx| Admitted { cx, requests }));
            refused.into_iter().for_each(|(place, _)| refuse(place, self.shed()));
        }
        begun
    }

    fn now_ms(&self) -> u64 {
        millis(self.started.elapsed())
    }

    /// A sequencer counts the writes that it applies.
    fn count_write(&mut self, write: &KeyWrite, now_ms: u64) {
        if !write.needs_sequencer() {
            self.keys.count_item(&write.key, now_ms);
        }
    }

    fn shed(&self) -> Overloaded {
        self.cluster.metrics().shed.inc();
        Limit::InflightRequests.reached(self.inflight_max as u64)
    }

    fn check_delete(&self, delete: &Delete) -> Result<(Rc<Coordination>, KeyWrite), PutError> {
        self.cluster.context().clock.check_no_stall()?;
        let cx = self.begin(1, delete.timeout_ms)?;
        let table = cx.view.served_table(&delete.table)?;
        let key = Key::from_bytes(&delete.key).map_err(|error| PutError::InvalidKey { reason: error.to_string() })?;
        table.check_key(&key)?;
        let terms = cx.terms(table, None, delete.w)?;
        let key = cx.record_key(table, &key);
        let context = seen(table, delete.context.as_ref(), &key)?;
        let change = Change { value: None, expires_at_ms: None, leader_epoch: 0 };
        let conflict = table.conflict;
        let (trace, plain) =
            (delete.trace, Some(PlainWrite { table: delete.table.clone(), ttl_ms: None, w: delete.w }));
        let write = KeyWrite { trace, key, terms, conflict, context, change, decided_in: None, above: None, plain };
        Ok((cx, write))
    }

    fn check_sequenced(&self, write: &WriteSequenced) -> Result<(Rc<Coordination>, KeyWrite), PutError> {
        let cx = self.begin(1, write.timeout_ms)?;
        if cx.epoch() != write.epoch {
            return Err(PutError::RingMoved);
        }
        let table = cx.view.served_table(&write.table)?;
        let key = Key::from_bytes(&write.key).map_err(|error| PutError::InvalidKey { reason: error.to_string() })?;
        let (terms, conflict) = (cx.terms(table, None, None)?.strictly(), table.conflict);
        let key = cx.record_key(table, &key);
        let context = Some(write.seen.for_key(key.as_bytes())?.clone());
        let expires_at_ms =
            expiry::expires_at_ms(write.item.as_deref(), write.expires_at_ms, &table.settings, cx.cluster.now_ms());
        let change = Change { value: write.item.clone(), expires_at_ms, leader_epoch: 0 };
        let decided_in = Some(write.epoch);
        let write = KeyWrite {
            trace: write.trace,
            key,
            terms,
            conflict,
            context,
            change,
            decided_in,
            above: None,
            plain: None,
        };
        Ok((cx, write))
    }

    fn check_quorum_get(&self, read: &QuorumGet) -> Result<(Rc<Coordination>, KeyRead), GetError> {
        let cx = self.begin(1, read.timeout_ms)?;
        let table = cx.view.served_table(&read.table)?;
        let key = Key::from_bytes(&read.key).map_err(|error| GetError::InvalidKey { reason: error.to_string() })?;
        let (key, conflict) = (cx.record_key(table, &key), table.conflict);
        // A sequencer that has lost its disk has lost its clock's ceiling too. A failed write from
        // before the loss can be on any one replica, and the next write must outrank it.
        let asks_all = read.least_epoch > 0 && self.cluster.context().unfilled.contains(key.partition());
        let terms = if asks_all { cx.terms_of_all_others(table)? } else { cx.sure_terms(table)? };
        Ok((cx, KeyRead { trace: read.trace, key, terms, conflict }))
    }

    fn check_get(&self, get: &Get) -> Result<(Rc<Coordination>, KeyRead), GetError> {
        let cx = self.begin(1, get.timeout_ms)?;
        let read = key_read(&cx, get)?;
        Ok((cx, read))
    }
}

/// Requests that were admitted together.
struct Admitted<M> {
    cx: Rc<Coordination>,
    /// Each request with its index in the batch.
    requests: Vec<(usize, M)>,
}

fn key_read(cx: &Coordination, get: &Get) -> Result<KeyRead, GetError> {
    let table = cx.view.served_table(&get.table)?;
    let key = Key::from_bytes(&get.key).map_err(|error| GetError::InvalidKey { reason: error.to_string() })?;
    table.check_key(&key)?;
    let terms = cx.terms(table, get.r, None)?;
    Ok(KeyRead { trace: get.trace, key: cx.record_key(table, &key), terms, conflict: table.conflict })
}

fn key_write(cx: &Coordination, put: Put) -> Result<KeyWrite, PutError> {
    cx.cluster.context().clock.check_no_stall()?;
    let table = cx.view.served_table(&put.table)?;
    let item = Item::from_bytes(&put.item).map_err(|error| PutError::InvalidItem { reason: error.to_string() })?;
    item.validate().map_err(|error| PutError::InvalidItem { reason: error.to_string() })?;
    let key = cx.record_key(table, &table.key_of(&item)?);
    check_index_rules(&cx.view, table, &item)?;
    let terms = cx.terms(table, None, put.w)?;
    // Once a restore has ended, consistent reads must find its items without waiting for hints.
    let terms = if table.settings.later.is_restoring { terms.strictly() } else { terms };
    let context = seen(table, put.context.as_ref(), &key)?;
    let now_ms = cx.cluster.now_ms();
    let own = put.ttl_ms.map(|ttl| now_ms.saturating_add(ttl));
    let expires_at_ms = expiry::expires_at_ms(Some(&put.item), own, &table.settings, now_ms);
    let change = Change { value: Some(put.item), expires_at_ms, leader_epoch: 0 };
    let conflict = table.conflict;
    let (trace, plain) = (put.trace, Some(PlainWrite { table: put.table, ttl_ms: put.ttl_ms, w: put.w }));
    Ok(KeyWrite { trace, key, terms, conflict, context, change, decided_in: None, above: None, plain })
}

/// Returns the versions that a write supersedes: those in its context. Without a context it
/// supersedes nothing, or everything (`None`) on an `lww` table.
fn seen(
    table: &TableSchema,
    context: Option<&context::Context>,
    key: &RecordKey,
) -> Result<Option<VersionVector>, context::ContextError> {
    match (context, table.conflict) {
        (Some(context), _) => Ok(Some(context.for_key(key.as_bytes())?.clone())),
        (None, Conflict::Siblings) => Ok(Some(VersionVector::new())),
        (None, Conflict::Lww) => Ok(None),
    }
}

impl Actor for ReplicationCoordinator {
    type Context = Context<Self>;
}

/// Groups a batch of puts by their replicas. Each group has its own task, so a slow replica delays
/// only the writes that need it.
impl Handler<Batched<Put>> for ReplicationCoordinator {
    type Result = ();

    fn handle(&mut self, Batched { requests, answers }: Batched<Put>, _: &mut Self::Context) {
        let measured = self.cluster.metrics().request("put");
        let answers: PutAnswers = Answers::new(move |place, reply| {
            measured.count(Outcome::of_put(&reply));
            answers.give(place, reply);
        });
        let refuse = |place, overloaded: Overloaded| answers.give(place, Err(overloaded.into()));
        let now_ms = self.now_ms();
        for Admitted { cx, requests } in self.begin_all(requests, |put| put.timeout_ms, refuse) {
            let checked = requests.into_iter().filter_map(|(place, put)| match key_write(&cx, put) {
                Ok(write) => {
                    self.count_write(&write, now_ms);
                    Some(PlacedWrite::new(&cx, place, write))
                }
                Err(refused) => {
                    answers.give(place, Err(refused));
                    None
                }
            });
            for group in grouped::<WriteGroup>(&cx, checked) {
                actix::spawn(coordinate_puts(Rc::clone(&cx), group, answers.clone()));
            }
        }
    }
}

impl Handler<Delete> for ReplicationCoordinator {
    type Result = ResponseFuture<Result<PutReply, PutError>>;

    fn handle(&mut self, delete: Delete, _: &mut Self::Context) -> Self::Result {
        let (checked, measured) = (self.check_delete(&delete), self.cluster.metrics().request("delete"));
        if let Ok((_, write)) = &checked {
            self.count_write(write, self.now_ms());
        }
        let blind = delete.context.is_none();
        Box::pin(async move {
            let reply = match checked {
                Ok((cx, write)) if blind && write.conflict == Conflict::Siblings => {
                    delete_what_is_there(cx, write).await
                }
                Ok((cx, write)) => coordinate_put(cx, write).await,
                Err(refused) => Err(refused),
            };
            measured.finish(Outcome::of_put(&reply));
            reply
        })
    }
}

impl Handler<WriteSequenced> for ReplicationCoordinator {
    type Result = ResponseFuture<Result<PutReply, PutError>>;

    fn handle(&mut self, write: WriteSequenced, _: &mut Self::Context) -> Self::Result {
        let checked = self.check_sequenced(&write);
        Box::pin(async move {
            match (checked?, write.expired) {
                ((cx, write), Some(expired)) => remove_version(cx, write, &expired).await,
                ((cx, write), None) => coordinate_put(cx, write).await,
            }
        })
    }
}

impl Handler<QuorumGet> for ReplicationCoordinator {
    type Result = ResponseFuture<Result<GetReply, GetError>>;

    fn handle(&mut self, read: QuorumGet, _: &mut Self::Context) -> Self::Result {
        let QuorumGet { least_epoch, as_stored, puts_back, .. } = read;
        let checked = self.check_quorum_get(&read);
        // A sequencer's read is part of another request, so it is not counted as a get.
        let measured = (!as_stored).then(|| self.cluster.metrics().request("get"));
        if let Ok((_, read)) = checked.as_ref()
            && !as_stored
        {
            self.keys.count_item(&read.key, self.now_ms());
        }
        Box::pin(async move {
            let reply = match checked {
                Ok((cx, read)) => quorum_get(cx, read, least_epoch, as_stored, puts_back).await,
                Err(refused) => Err(refused),
            };
            if let Some(measured) = measured {
                measured.finish(Outcome::of_get(&reply));
            }
            reply
        })
    }
}

async fn quorum_get(
    mut cx: Rc<Coordination>,
    read: KeyRead,
    least_epoch: u64,
    as_stored: bool,
    puts_back: bool,
) -> Result<GetReply, GetError> {
    if cx.epoch() < least_epoch {
        // The caller has learned of the new ring slightly before this coordinator.
        cx = cx.caught_up(StaleEpoch { epoch: least_epoch }, read.key.table()).await.unwrap_or(cx);
    }
    let decides = least_epoch > 0;
    let found = loop {
        let found = coordinate_get(Rc::clone(&cx), read.clone()).await?;
        let leader_epoch = cx.view.topology.leader_epoch(read.key.partition());
        let Some(epoch) = later_leader_epoch(&found, leader_epoch).filter(|_| decides) else { break found };
        // A write based on this read would lose to the version from the later leader epoch, so
        // catch up first.
        let stale = StaleEpoch { epoch };
        cx = cx.caught_up(stale, read.key.table()).await.ok_or_else(|| too_old(&cx, read.terms, stale))?;
    };
    if puts_back && !found.is_empty() {
        put_back(Rc::clone(&cx), read.clone(), found.clone()).await.map_err(not_put_back)?;
    }
    let found = cx.readable(read.key.table(), found);
    let GetReply { versions, context } =
        reply(found, read.key.as_bytes(), if as_stored && decides { 0 } else { cx.cluster.now_ms() });
    if as_stored || !holds_intent(&versions) {
        return Ok(GetReply { versions, context });
    }
    let settled = settle(&cx, read.trace, &read.key, versions).await?;
    Ok(GetReply { versions: settled.into(), context })
}

/// The error of a read that needs a ring which this node has not learned in time.
fn too_old(cx: &Coordination, terms: Terms, stale: StaleEpoch) -> GetError {
    let failure = ReplicaFailure { node: cx.view.local.clone(), reason: FailureReason::Read(stale.into()) };
    let needed = u32::try_from(terms.quorum.r()).unwrap_or(u32::MAX);
    GetError::QuorumNotReached { needed, got: 0, failures: vec![failure] }
}

/// Runs a delete without a context: reads the current versions, then deletes exactly those.
async fn delete_what_is_there(cx: Rc<Coordination>, write: KeyWrite) -> Result<PutReply, PutError> {
    let read = KeyRead { trace: write.trace, key: write.key.clone(), terms: write.terms, conflict: write.conflict };
    let found = coordinate_get(Rc::clone(&cx), read).await.map_err(PutError::CannotReadFirst)?;
    // This timestamp comes from replicas, so it is exempt from the skew check on client contexts.
    // On an `lww` table `above` stays unset, because the delete must insist on its rank like any
    // write.
    let above = found.latest().filter(|_| write.conflict == Conflict::Siblings);
    coordinate_put(cx, KeyWrite { context: Some(found.context().clone()), above, ..write }).await
}

impl ReplicationCoordinator {
    /// Groups a batch of gets in the same way as puts. `terms_of` may change whom they ask.
    fn get_all(&mut self, requests: Vec<Get>, answers: GetAnswers, terms_of: fn(&Coordination, &KeyRead) -> Terms) {
        let measured = self.cluster.metrics().request("get");
        let answers: GetAnswers = Answers::new(move |place, reply| {
            measured.count(Outcome::of_get(&reply));
            answers.give(place, reply);
        });
        let refuse = |place, overloaded: Overloaded| answers.give(place, Err(overloaded.into()));
        let now_ms = self.now_ms();
        for Admitted { cx, requests } in self.begin_all(requests, |get| get.timeout_ms, refuse) {
            let checked = requests.into_iter().filter_map(|(place, get)| match key_read(&cx, &get) {
                Ok(read) => {
                    self.keys.count_item(&read.key, now_ms);
                    Some(PlacedRead::new(&cx, place, KeyRead { terms: terms_of(&cx, &read), ..read }))
                }
                Err(refused) => {
                    answers.give(place, Err(refused));
                    None
                }
            });
            for group in grouped::<ReadGroup>(&cx, checked) {
                actix::spawn(coordinate_gets(Rc::clone(&cx), group, answers.clone()));
            }
        }
    }
}

impl Handler<Batched<Get>> for ReplicationCoordinator {
    type Result = ();

    fn handle(&mut self, Batched { requests, answers }: Batched<Get>, _: &mut Self::Context) {
        self.get_all(requests, answers, |_, read| read.terms);
    }
}

impl Handler<Batched<GetFromPrimaries>> for ReplicationCoordinator {
    type Result = ();

    fn handle(&mut self, Batched { requests, answers }: Batched<GetFromPrimaries>, _: &mut Self::Context) {
        self.get_all(requests.into_iter().map(|get| get.0).collect(), answers, |cx, read| {
            cx.eventually(read.terms.strictly(), read.key.table(), read.key.partition())
        });
    }
}

impl Handler<SearchVectors> for ReplicationCoordinator {
    type Result = ResponseFuture<Result<Neighbours, SearchError>>;

    fn handle(&mut self, search: SearchVectors, _: &mut Self::Context) -> Self::Result {
        let begun = self.begin_within(self.request_timeout * SEARCH_TIMEOUTS, 1, search.timeout_ms);
        let measured = self.cluster.metrics().request("search");
        Box::pin(async move {
            let reply = match begun {
                Ok(cx) => coordinate_vectors(cx, search).await,
                Err(overloaded) => Err(GetError::from(overloaded).into()),
            };
            measured.finish(Outcome::of_search(&reply));
            reply
        })
    }
}

impl Handler<Where> for ReplicationCoordinator {
    type Result = ResponseFuture<Result<WhereReply, GetError>>;

    fn handle(&mut self, at: Where, _: &mut Self::Context) -> Self::Result {
        let get = Get { trace: at.trace, table: at.table, key: at.key, r: None, timeout_ms: None };
        let checked = self.check_get(&get);
        Box::pin(async move {
            let (cx, read) = checked?;
            Ok(coordinate_where(cx, read).await)
        })
    }
}

impl Handler<ListTables> for ReplicationCoordinator {
    type Result = Result<Vec<TableSchema>, AdminError>;

    fn handle(&mut self, _: ListTables, ctx: &mut Self::Context) -> Self::Result {
        self.handle(DescribeTables, ctx)
    }
}

impl Handler<DescribeTables> for ReplicationCoordinator {
    type Result = Result<Vec<TableSchema>, AdminError>;

    fn handle(&mut self, _: DescribeTables, _: &mut Self::Context) -> Self::Result {
        Ok(self.view.listed_tables().cloned().collect())
    }
}

impl Handler<RankKeys> for ReplicationCoordinator {
    type Result = MessageResult<RankKeys>;

    fn handle(&mut self, RankKeys { keys }: RankKeys, _: &mut Self::Context) -> Self::Result {
        MessageResult(self.keys.keys(self.now_ms()).first(keys))
    }
}

impl Handler<RankKeyGroups> for ReplicationCoordinator {
    type Result = MessageResult<RankKeyGroups>;

    fn handle(&mut self, RankKeyGroups(grouping): RankKeyGroups, _: &mut Self::Context) -> Self::Result {
        MessageResult(self.keys.groups(grouping, self.now_ms()))
    }
}

impl Handler<CountKeys> for ReplicationCoordinator {
    type Result = ();

    fn handle(&mut self, CountKeys(keys): CountKeys, _: &mut Self::Context) {
        let now_ms = self.now_ms();
        for key in keys {
            self.keys.count_item(&key, now_ms);
        }
    }
}

impl Handler<ViewChanged> for ReplicationCoordinator {
    type Result = ();

    fn handle(&mut self, ViewChanged(view): ViewChanged, _: &mut Self::Context) {
        self.routing.view_changed(&view);
        self.follower_reads.view_changed(&self.view, &view);
        self.covers = Rc::default();
        self.view = view;
    }
}
