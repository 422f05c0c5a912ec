//! Takes an authenticated request from its body to its reply, within the node's memory.

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::Arc;

use actix_web::HttpRequest;
use futures_util::FutureExt as _;
use futures_util::future::join_all;
use slipring_access::Role;
use slipring_actors::access::{Attempt, Authorized, Details, Refusal};
use slipring_dynamo::stats::RecordSizes;
use slipring_item::footprint::{Footprint, SLOT_BYTES};
use slipring_item::partiql::without_leading_comments;
use slipring_memory::{Demand, Grant, Memory, Shortage};
use slipring_messages::cluster::View;

use super::{Api, Caller, Reply};
use crate::assumptions::authorized_in;
use crate::body::{self, Body};
use crate::dynamodb::demand::{self, first_table};
use crate::dynamodb::json::{Json, Parsed};
use crate::dynamodb::operations::{FactFinder, Reach};
use crate::dynamodb::requests::{SearchVectors, parsed};
use crate::dynamodb::signature::AccessKey;
use crate::dynamodb::{ApiError, Operation, Request};
use crate::entrance::{Entrance, client_address};
use crate::held_reply;
use crate::request_scope::{self, waiting_for_memory};
use crate::running::Running;
use crate::tracked::Tracked;

/// The longest name of a table.
const TABLE_BYTES_MAX: usize = 255;

pub(super) struct Call<'a, 't> {
    http: &'a HttpRequest,
    entrance: &'a Entrance,
    key: Option<&'a AccessKey>,
    operation: Operation,
    /// It learns the request's table once the body is parsed.
    tracked: &'a mut Tracked<'t>,
}

impl<'a, 't> Call<'a, 't> {
    /// Like DynamoDB, this reports a body that is not JSON before an unknown operation.
    pub(super) fn new(
        http: &'a HttpRequest,
        entrance: &'a Entrance,
        key: Option<&'a AccessKey>,
        operation: Result<Operation, ApiError>,
        body: &Body,
        tracked: &'a mut Tracked<'t>,
    ) -> Result<Self, ApiError> {
        if operation.is_err() && !body.bytes.is_empty() {
            parse(&body::unpacked(http, &body.bytes)?, &entrance.memory)?;
        }
        Ok(Self { http, entrance, key, operation: operation?, tracked })
    }

    pub(super) async fn run(&mut self, api: &impl Api, body: Body, caller: &Caller<'_>) -> Result<Reply, ApiError> {
        let (request, mut grant) = self.admit(api, body, caller).await?;
        let mut view = None;
        if self.key.is_some_and(|key| key.rights().needs_facts()) {
            view = Box::pin(api.view_with_all(&Reach::of(&request).tables, caller)).await?;
        }
        let authorized = self.authorize(api, &request, view.clone())?;
        let running = Running::take_from(&mut grant, &self.entrance.memory);
        let reply = running.during(pin!(authorized_in(view, api.run(request, caller)))).await;
        let reply = reply.inspect_err(|error| authorized.report_failure(error.name()))?;
        held_reply::reserve(self.http, grant.reply, reply.as_bytes().len(), self.tracked.is_read)
            .map_err(Shortage::Busy)?;
        Ok(reply)
    }

    /// A request that has to wait keeps only its body meanwhile, and is parsed again afterwards.
    async fn admit(&mut self, api: &impl Api, body: Body, caller: &Caller<'_>) -> Result<(Request, Grant), ApiError> {
        let memory = &self.entrance.memory;
        let (tenant, values, work, extent, tables) = {
            let text = body::unpacked(self.http, &body.bytes)?;
            let Parsed { json, is_cut } = parse(&text, memory)?;
            self.look_over(&json);
            if self.operation == Operation::SearchVectors {
                SearchVectors::check_body(&text)?;
            }
            let tenant = self.entrance.tenant(self.key.map_or("", AccessKey::id), &self.tracked.table);
            request_scope::note_tenant(tenant);
            let values = demand::value_bytes(&json);
            let work = demand::work(self.operation, &json, text.len(), self.tracked.is_read);
            let extent = demand::extent(self.operation, &json);
            let tables = if memory.needs_sizes(extent) { demand::tables(&json) } else { BTreeSet::new() };
            if let Some(sizes) = record_sizes(api, &tables).now_or_never()
                && let Some(grant) =
                    memory.try_admit(tenant, Demand { values, work, reply: memory.reserve_for(extent, sizes) })
            {
                return Ok((self.decode(Parsed { json, is_cut }, caller)?, grant));
            }
            (tenant, values, work, extent, tables)
        };
        let reply = memory.reserve_for(extent, record_sizes(api, &tables).await);
        let grant = Box::pin(waiting_for_memory(memory.admit(tenant, Demand { values, reply, work }))).await?;
        let text = body::unpacked(self.http, &body.bytes)?;
        Ok((self.decode(parsed(&text)?, caller)?, grant))
    }

    fn decode(&self, Parsed { json, is_cut }: Parsed<'_>, caller: &Caller<'_>) -> Result<Request, ApiError> {
        caller.home().checking(self.operation, json, |json| Request::from_json(self.operation, Parsed { json, is_cut }))
    }

    /// Notes what the metrics and the shares go by, before any value is built.
    fn look_over(&mut self, json: &Json<'_>) {
        let table = first_table(json).filter(|name| name.len() <= TABLE_BYTES_MAX);
        self.tracked.table = table.unwrap_or_default().to_owned();
        if self.operation.runs_statements() {
            self.tracked.is_read = only_selects(json);
        }
    }

    /// With a `view`, the needs get the facts that conditions ask about.
    fn authorize(
        &mut self,
        api: &impl Api,
        request: &Request,
        view: Option<Arc<View>>,
    ) -> Result<Authorized, ApiError> {
        // Without a key, the needs matter only to the audit record of an administrative action.
        let needs_matter = self.key.is_some() || self.operation.role() == Role::Admin;
        let finder = view.zip(self.key).map(|(view, key)| FactFinder::new(view, key.rights()));
        let needs = if needs_matter { request.needs(finder.as_ref()) } else { Vec::new() };
        let details = || {
            let (backup, new_table) = request.backup_and_new_table();
            Details {
                action: request.operation().name().to_owned(),
                address: client_address(self.http),
                backup: backup.map(str::to_owned),
                new_table: new_table.map(str::to_owned),
                parameters: None,
            }
        };
        let key = self.key.map(AccessKey::holder);
        let attempt = Attempt { key, needs: &needs, items: request.item_count(), details: &details };
        match self.entrance.access.authorize(attempt) {
            Ok(authorized) => {
                self.entrance.access.log_bulk_reads(attempt, |table| api.has_table(table) || api.has_stream(table));
                Ok(authorized)
            }
            Err(Refusal::Denied(denial)) => Err(ApiError::AccessDenied { message: denial.to_string().into() }),
            Err(Refusal::OverRate(limit)) => {
                self.tracked.is_over_rate = true;
                Err(Shortage::Busy(limit).into())
            }
        }
    }
}

/// Returns the sizes of these tables together, unless there is no table or one is unknown.
async fn record_sizes(api: &impl Api, tables: &BTreeSet<String>) -> Option<RecordSizes> {
    let mut sum = None::<RecordSizes>;
    for sizes in join_all(tables.iter().map(|table| api.record_sizes(table))).await {
        *sum.get_or_insert_default() += &sizes?;
    }
    sum
}

/// Refuses a body whose tree alone would be too large. Only a long one can be.
fn parse<'a>(text: &'a [u8], memory: &Memory) -> Result<Parsed<'a>, ApiError> {
    if memory.check_size(text.len() * SLOT_BYTES).is_err() {
        memory.check_size(Footprint::of_json(text, 2 * SLOT_BYTES).decoded())?;
    }
    parsed(text)
}

/// Whether a request has statements, and all of them begin with `SELECT`.
fn only_selects(json: &Json<'_>) -> bool {
    match (json.get("Statement"), json.get("Statements"), json.get("TransactStatements")) {
        (Some(Json::Text(text)), None, None) => {
            without_leading_comments(text).get(..6).is_some_and(|verb| verb.eq_ignore_ascii_case("SELECT"))
        }
        (None, Some(Json::Array(all)), None) | (None, None, Some(Json::Array(all))) => all.iter().all(only_selects),
        _ => false,
    }
}
