//! Executes KV requests. Each becomes a message to the actors, and their result becomes the reply.
//!
//! ```text
//!   GET an item           Get, repeated during a long poll        siblings, context
//!   GET a partition key   Query                                   items, next
//!   GET a table           the messages of `search`                items, next
//!   PUT                   Put                                     number of siblings, context
//!   DELETE                Delete                                  number of siblings, context
//!   with a precondition   Modify                                  number of siblings
//! ```
//!
//! Nothing here knows how items are replicated.

use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use slipring_dynamo::versions::context::Context;
use slipring_dynamo::versions::replaceable::Seen;
use slipring_item::{
    Action, Conflict, Item, Key, KeyError, KeyValue, Mode, Modification, Step, TableBinding, TableSchema,
};
use slipring_messages::TraceId;
use slipring_messages::client::{Delete, Get, GetReply, Put, PutError, PutReply, Query};
use slipring_messages::cluster::View;
use slipring_messages::modify::Modify;
use tokio::time::{Instant, sleep};

use super::address::{self, Address, AddressedItems};
use super::allowance::Allowance;
use super::document::{self, Form};
use super::failure::KvError;
use super::long_poll::{Pauses, Waiters};
use super::parameters::{
    DeleteParameters, PutParameters, RangeParameters, ReadParameters, SearchParameters, SharedParameters,
};
use super::permit::Permit;
use super::precondition::{Precondition, entity_tag};
use super::range::Range;
use super::{cursor, failure, search};
use crate::large_reads::LargeRead;
use crate::request_scope;
use crate::store::Store;

/// The result of a successful request.
#[derive(Debug, PartialEq)]
pub(super) enum KvReply {
    /// A body, with the context and entity tag if the request is about one key.
    Body { body: String, context: Option<Context>, tag: Option<String> },
    /// A long poll ended without a version that the request's context has not seen.
    NotModified,
}

/// A request that has been admitted.
pub(super) struct KvRequest<'a> {
    pub(super) store: &'a Store,
    pub(super) permit: &'a Permit<'a>,
    /// The view in which the conditions of its key's policies were evaluated, if it has any.
    pub(super) authorized_view: Option<Arc<View>>,
    pub(super) allowance: &'a Allowance<'a>,
    pub(super) waiters: &'a Rc<Waiters>,
    /// Set when the server is shutting down, which ends long polls.
    pub(super) closing: &'a AtomicBool,
    pub(super) trace: TraceId,
    pub(super) path: &'a str,
    pub(super) query: &'a str,
    /// The versions of the key that the client has seen.
    pub(super) context: Option<Context>,
    /// The condition of a write.
    pub(super) precondition: Option<Precondition>,
}

impl KvRequest<'_> {
    async fn view_with(&self, table: &str) -> Result<Arc<View>, KvError> {
        match &self.authorized_view {
            Some(view) => Ok(Arc::clone(view)),
            None => Ok(self.store.view_with(table).await?),
        }
    }

    pub(super) async fn get(self) -> Result<KvReply, KvError> {
        if let Some(name) = address::of_table(self.path)? {
            let asked = SearchParameters::parse(self.query)?;
            let view = self.view_with(&name).await?;
            let table = known(&view, &name)?;
            check_n(&view, table, asked.basics)?;
            let running = self.allowance.admit_page().await?;
            let body = running.during(search::page(self.store, self.trace, &view, table, &asked)).await?;
            return Ok(KvReply::Body { body, context: None, tag: None });
        }
        let address = Address::parse(self.path)?;
        let view = self.view_with(&address.table).await?;
        let table = known(&view, &address.table)?;
        match address.place(table)? {
            AddressedItems::Item(key) => {
                let asked = ReadParameters::parse(self.query)?;
                check_n(&view, table, asked.basics)?;
                self.get_item(table, &key, asked).await
            }
            AddressedItems::Range(partition) => {
                let asked = RangeParameters::parse(self.query)?;
                check_n(&view, table, asked.basics)?;
                let running = self.allowance.admit_page().await?;
                running.during(self.get_range(table, partition, &asked)).await
            }
        }
    }

    pub(super) async fn put(self, body: &[u8]) -> Result<KvReply, KvError> {
        let address = Address::parse(self.path)?;
        let asked = PutParameters::parse(self.query)?;
        let view = self.view_with(&address.table).await?;
        let table = known(&view, &address.table)?;
        check_n(&view, table, asked.basics)?;
        let key = whole_key(&address, table)?;
        let item = with_key(asked.basics.form.read(body)?, table, key.clone())?;
        if let Some(precondition) = self.precondition {
            check_alone(precondition, asked.w, self.context.as_ref())?;
            let tag = entity_tag(&item);
            let modification =
                Modification { condition: Some(precondition.in_table(table)?), action: Action::Put(item) };
            let step = match asked.ttl_ms {
                Some(ttl_ms) => Step::ChangeWithTtl { modification, ttl_ms },
                None => Step::Change(modification),
            };
            self.modify(table, &key, step, asked.basics).await?;
            return Ok(KvReply::Body { body: document::of_change(1), context: None, tag: Some(tag) });
        }
        let tag = (table.mode() != Mode::Siblings).then(|| entity_tag(&item));
        // A later table of this name could have another attribute as its partition key.
        let binding = self.authorized_view.is_some().then(|| TableBinding::of(table).to_string());
        let put = Put {
            trace: self.trace,
            table: binding.unwrap_or(address.table),
            item: item.to_bytes(),
            context: self.context,
            ttl_ms: asked.ttl_ms,
            w: asked.w,
            timeout_ms: asked.basics.timeout_ms,
        };
        drop(item);
        request_scope::note_key(&key.to_bytes());
        let answer = self.store.put.ask(put);
        let reply = answer.await.map_err(|_| failure::lost())?;
        written(reply, tag)
    }

    /// Sends a conditional write to the key's sequencer.
    async fn modify(
        &self,
        table: &TableSchema,
        key: &Key,
        step: Step,
        basics: SharedParameters,
    ) -> Result<(), KvError> {
        let modify = Modify {
            trace: self.trace,
            table: table.name.to_string(),
            key: key.to_bytes(),
            step,
            timeout_ms: basics.timeout_ms,
        };
        request_scope::note_key(&modify.key);
        self.store.modify.send(modify).await.map_err(|_| failure::lost())?.map(drop).map_err(KvError::from)
    }

    pub(super) async fn delete(self) -> Result<KvReply, KvError> {
        let address = Address::parse(self.path)?;
        let asked = DeleteParameters::parse(self.query)?;
        let view = self.view_with(&address.table).await?;
        let table = known(&view, &address.table)?;
        check_n(&view, table, asked.basics)?;
        let key = whole_key(&address, table)?;
        if let Some(precondition) = self.precondition {
            check_alone(precondition, asked.w, self.context.as_ref())?;
            let modification = Modification { condition: Some(precondition.in_table(table)?), action: Action::Delete };
            self.modify(table, &key, Step::Change(modification), asked.basics).await?;
            return Ok(KvReply::Body { body: document::of_change(0), context: None, tag: None });
        }
        let delete = Delete {
            trace: self.trace,
            table: address.table,
            key: key.to_bytes(),
            context: self.context,
            w: asked.w,
            timeout_ms: asked.basics.timeout_ms,
        };
        request_scope::note_key(&delete.key);
        let reply = self.store.delete.send(delete).await.map_err(|_| failure::lost())?;
        written(reply, None)
    }

    async fn get_item(self, table: &TableSchema, key: &Key, asked: ReadParameters) -> Result<KvReply, KvError> {
        let get = Get {
            trace: self.trace,
            table: table.name.to_string(),
            key: key.to_bytes(),
            r: asked.r,
            timeout_ms: asked.basics.timeout_ms,
        };
        request_scope::note_key(&get.key);
        let form = asked.basics.form;
        match asked.wait {
            None => found(form, table.conflict, self.look(&get).await?),
            Some(wait) => self.poll_for_change(&get, wait, form, table.conflict).await,
        }
    }

    /// Reads repeatedly until it finds a version that the context has not seen, or `wait` has
    /// passed. An error of the first read is returned at once. Later transient errors are retried.
    async fn poll_for_change(
        self,
        get: &Get,
        wait: Duration,
        form: Form,
        conflict: Conflict,
    ) -> Result<KvReply, KvError> {
        let _waiter = self.waiters.enter(request_scope::tenant())?;
        let deadline = Instant::now() + wait;
        let mut pauses = Pauses::begin();
        let mut last: Result<GetReply, KvError> = Ok(self.look(get).await?);
        loop {
            let outcome = match last {
                Ok(reply) if self.has_unseen_version(&reply)? => return found(form, conflict, reply),
                Err(error) if !error.is_transient() => return Err(error),
                outcome => outcome.map(drop),
            };
            self.allowance.take();
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() || self.closing.load(Ordering::Relaxed) {
                return outcome.map(|()| KvReply::NotModified);
            }
            sleep(pauses.next().map_or(left, |pause| pause.min(left))).await;
            self.waiters.metrics.looks.inc();
            last = self.look(get).await;
        }
    }

    fn has_unseen_version(&self, reply: &GetReply) -> Result<bool, KvError> {
        let Some(seen) = &self.context else { return Ok(!reply.context.is_empty()) };
        if let Some(written) = seen.written_item(&reply.context)? {
            let stored = reply.versions.first().and_then(|version| version.value.as_deref());
            return Ok(Seen::of(stored) != Seen::Item(written));
        }
        let dots = reply.versions.iter().map(|version| &version.dot);
        Ok(!seen.covers(&reply.context, dots)?)
    }

    async fn look(&self, get: &Get) -> Result<GetReply, KvError> {
        let running = self.allowance.admit_get().await?;
        self.permit.confirm(slipring_access::Action::GET_ITEM)?;
        let answer = running.during(self.store.get.ask(get.clone()));
        Ok(answer.await.map_err(|_| KvError::NotServing)??)
    }

    async fn get_range(
        self,
        table: &TableSchema,
        partition: KeyValue,
        asked: &RangeParameters,
    ) -> Result<KvReply, KvError> {
        self.permit.confirm(slipring_access::Action::QUERY)?;
        let range = Range::of(table, partition, asked)?;
        let query = Query {
            trace: self.trace,
            table: table.name.to_string(),
            partition_key: range.partition_key,
            range: range.keys,
            limit: asked.limit,
            r: asked.r,
            timeout_ms: asked.basics.timeout_ms,
        };
        request_scope::note_key(&query.partition_key);
        let _turn = self.store.large_reads.admit(LargeRead::Query).await?;
        let reply = self.store.query.send(query).await.map_err(|_| KvError::NotServing)??;
        let items = reply.items.iter().map(|versions| asked.basics.form.siblings(versions));
        let items = items.collect::<Result<Vec<_>, _>>()?;
        let next = reply.next.map(|last| cursor::to_text(&table.storage_name(), asked.descends, &last));
        Ok(KvReply::Body { body: document::of_range(items, next), context: None, tag: None })
    }
}

/// Finds a table. The internal table of transactions is hidden from clients.
fn known<'a>(view: &'a View, name: &str) -> Result<&'a TableSchema, KvError> {
    let known = view.table(name).filter(|table| !table.is_hidden());
    known.ok_or_else(|| KvError::NoSuchTable { table: name.to_owned() })
}

/// Checks that a request's `n` equals the table's N, which is fixed when the table is created.
fn check_n(view: &View, table: &TableSchema, basics: SharedParameters) -> Result<(), KvError> {
    let n = table.n.map_or(view.quorum.n(), usize::from);
    match basics.n {
        Some(asked) if usize::from(asked) != n => Err(KvError::InvalidQuorum {
            reason: format!(
                "n = {asked}: items of the table {} have n = {n} replicas, which only `slipring-admin alter` changes; leave n out",
                table.name
            ),
        }),
        _ => Ok(()),
    }
}

/// Returns the key of a write, which must include the sort key if the table has one.
fn whole_key(address: &Address, table: &TableSchema) -> Result<Key, KvError> {
    match (address.place(table)?, &table.sort_key) {
        (AddressedItems::Item(key), _) => Ok(key),
        (AddressedItems::Range(_), sort) => {
            let attribute = sort.as_ref().map(|sort| sort.name.clone()).unwrap_or_default();
            Err(KeyError::MissingSortKey { attribute }.into())
        }
    }
}

/// Adds the key from the path to the item. If the item already has key attributes, they must match.
fn with_key(mut item: Item, table: &TableSchema, key: Key) -> Result<Item, KvError> {
    let other = |error: slipring_item::OtherKey| KvError::InvalidKey { reason: error.to_string() };
    table.partition_key.fill(&mut item, key.partition).map_err(other)?;
    if let (Some(attribute), Some(value)) = (&table.sort_key, key.sort) {
        attribute.fill(&mut item, value).map_err(other)?;
    }
    item.validate()?;
    Ok(item)
}

/// Refuses what a conditional write would ignore. It always waits for the table's W, because the
/// next one relies on that. An entity tag says all that a context does, but `*` says less.
fn check_alone(precondition: Precondition, w: Option<u8>, context: Option<&Context>) -> Result<(), KvError> {
    if w.is_some() {
        return Err(KvError::parameter("w", "cannot go together with If-Match or If-None-Match"));
    }
    if precondition == Precondition::Exists && context.is_some() {
        let reason = "* cannot go together with X-Slipring-Context: send the ETag of the GET, or only the context";
        return Err(KvError::parameter("If-Match", reason));
    }
    Ok(())
}

fn found(form: Form, conflict: Conflict, reply: GetReply) -> Result<KvReply, KvError> {
    let GetReply { versions, context } = reply;
    if versions.is_empty() {
        // Without siblings, only the empty context keeps a put from replacing an item that is new.
        let is_needed = conflict == Conflict::Lww || !context.is_empty();
        return Err(KvError::NoSuchItem { context: is_needed.then_some(context) });
    }
    let value = versions.iter().find_map(|version| version.value.as_deref()).filter(|_| conflict == Conflict::Lww);
    let tag = value.map(Item::from_bytes).transpose()?.as_ref().map(entity_tag);
    let body = document::of_key(form.siblings(&versions)?, &context);
    Ok(KvReply::Body { body, context: Some(context), tag })
}

fn written(reply: Result<PutReply, PutError>, tag: Option<String>) -> Result<KvReply, KvError> {
    let PutReply { context, siblings } = reply?;
    Ok(KvReply::Body { body: document::of_key(siblings, &context), context: Some(context), tag })
}
