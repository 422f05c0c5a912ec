//! The HTTP port: the DynamoDB API and STS at `/`, the KV API at `/kv`, `/health`, `/metrics` and
//! the way to `/console`. Its worker threads also host the shards of the hot-path actors.
//!
//! The APIs read every request's body, because an unread body closes the connection. `/health` and
//! `/metrics` read none, so they never wait for a client.
//!
//! Both APIs share the recipients of their worker (`store`), the limits on bodies (`body`),
//! authentication and memory (`entrance`), the request log (`tracked`), the checks against foreign
//! web pages (`pages`), and their registration with the server (`surface`).
//!
//! `triggers` goes the other way: it posts the records of streams to the operator's URLs.

#![warn(unreachable_pub)]

mod assumptions;
mod body;
mod connections;
pub mod dynamodb;
mod entrance;
mod front_page;
mod health;
mod held_reply;
mod hosts;
mod in_process;
pub mod item_counts;
mod kv;
pub mod large_reads;
mod origins;
mod pages;
pub mod relay;
mod request_counter;
mod request_log;
mod request_scope;
mod running;
mod session_cache;
pub mod store;
pub mod sts;
mod surface;
mod table_sizes;
mod testing;
mod tracked;
pub mod triggers;

use std::net::TcpListener;
use std::rc::Rc;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime};

use actix_rt::ArbiterHandle;
use actix_web::http::StatusCode;
use actix_web::http::header::ContentType;
use actix_web::{HttpResponse, web};
use slipring_actors::access::AccessCheck;
use slipring_actors::bridge::statement_relay::AttachEvaluator;
use slipring_config::{AccessKeyPair, AccountId, Dialect};
use slipring_dynamo::stats::RecordSizes;
use slipring_memory::Memory;
use slipring_messages::Overloaded;
use slipring_messages::cluster::View;
use slipring_messages::statement::{RunStatement, StatementFailure, StatementPage};
use slipring_metrics::{Metrics, StatementMetrics};
use slipring_wire::tls::TlsPort;
use tokio::sync::mpsc::UnboundedSender;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use self::connections::{connection_slots, server};
use self::entrance::Entrance;
use self::health::{show_liveness, show_readiness};
pub use connections::server::Server;
use dynamodb::signature::AccessKey;
use dynamodb::{Api, ApiError, Caller, Endpoint, Reply, Request};
pub use health::Health;
pub use hosts::{Hosts, is_loopback};
pub use in_process::InProcessApi;
use kv::KvEndpoint;
pub use origins::Origins;
pub use pages::Pages;
use relay::ConsoleEndpoint;
pub use relay::Relay;
pub use request_log::RequestLog;
use store::Store;
use sts::{Issuers, StsEndpoint};
use testing::TestingEndpoint;
pub use testing::{Database, DatabaseOrder, Testing};

/// The default of `limits.connections`.
const CONNECTIONS_MAX: usize = 1024;

/// A connection is closed if the head of its next request is not complete after this time. It may
/// be idle for half of that time.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(60);

/// How often a call that waits for the node's start checks its handle.
const START_CHECK_INTERVAL: Duration = Duration::from_millis(10);

const NOT_SERVING: &str = "the node does not serve yet: see /health";

const TLS_REQUIRED: &str = "this node requires TLS: use an https:// endpoint";

/// A worker thread of the server. Actors can be started on it, and it serves requests once its
/// [`StoreHandle`] is opened.
pub struct Worker {
    pub arbiter: ArbiterHandle,
    /// Connects the worker's HTTP handlers to its actors.
    pub store_handle: StoreHandle,
}

/// Gives a worker's HTTP handlers access to its [`Store`], once its actors are running.
#[derive(Clone, Default)]
pub struct StoreHandle {
    store: Arc<OnceLock<Store>>,
    /// If set, requests are refused for this reason.
    shut: Option<Closed>,
    statements: StatementMetrics,
    /// Set once the server stops accepting connections, so that long polls end early.
    closing: Arc<AtomicBool>,
    /// `None` on a durable node.
    testing: Option<Testing>,
    dialect: Dialect,
}

/// Why a request cannot reach the store. The request was not executed.
#[derive(Clone)]
enum Closed {
    /// The worker's actors are not running yet.
    NotServing,
    /// A limit is reached.
    Full(Overloaded),
    /// The connection is not encrypted, and has to be.
    LacksTls,
}

impl Closed {
    fn as_refusal(&self) -> (StatusCode, String) {
        match self {
            Self::NotServing => (StatusCode::SERVICE_UNAVAILABLE, NOT_SERVING.to_owned()),
            Self::Full(limit) => (StatusCode::SERVICE_UNAVAILABLE, limit.to_string()),
            Self::LacksTls => (StatusCode::FORBIDDEN, TLS_REQUIRED.to_owned()),
        }
    }
}

impl StoreHandle {
    fn of(closing: &Arc<AtomicBool>, site: &Site) -> Self {
        Self {
            closing: Arc::clone(closing),
            statements: site.metrics.statements.clone(),
            testing: site.admission.testing.clone(),
            dialect: site.admission.dialect,
            ..Self::default()
        }
    }

    /// Returns a handle that refuses every request.
    fn shut(reason: Closed) -> Self {
        Self { shut: Some(reason), ..Self::default() }
    }

    /// Starts serving requests from `store`. Later calls have no effect.
    pub fn open(&self, store: Store) {
        // It is opened once, when the worker's actors have started.
        let _ = self.store.set(store);
    }

    /// Returns what runs the statements of `slipring-admin` and the console behind this handle.
    pub fn evaluator(&self) -> AttachEvaluator {
        let store_handle = self.clone();
        AttachEvaluator(Box::new(move |statement| Box::pin(store_handle.clone().run_statement(statement))))
    }

    async fn run_statement(self, statement: RunStatement) -> Result<StatementPage, StatementFailure> {
        let store = self.store().ok_or_else(StatementFailure::not_serving)?;
        let page = request_scope::within(statement.trace, store.run_statement(statement)).await;
        self.count_statements("sql", page.as_ref().err());
        Ok(page?)
    }

    fn count_statements(&self, operation: &'static str, error: Option<&ApiError>) {
        let outcome = error.map_or("ok", |error| if error.status() < 500 { "refused" } else { "failed" });
        self.statements.answered(operation, outcome);
    }

    fn enter(&self) -> Result<&Store, Closed> {
        match &self.shut {
            Some(Closed::Full(_)) if connection_slots::is_served_though_spare() => {}
            Some(reason) => return Err(reason.clone()),
            None => {}
        }
        self.store.get().ok_or(Closed::NotServing)
    }

    async fn wait_until_open(&self, time_limit: Duration) {
        let deadline = Instant::now() + time_limit;
        while matches!(self.enter(), Err(Closed::NotServing)) && Instant::now() < deadline {
            sleep(START_CHECK_INTERVAL).await;
        }
    }

    fn store(&self) -> Option<&Store> {
        self.store.get()
    }

    /// Returns the node's time, which may be more accurate than its system clock.
    fn time(&self) -> SystemTime {
        self.store().map_or_else(SystemTime::now, Store::time)
    }
}

/// The server's access control and concurrency limits.
#[derive(Clone, Debug)]
pub struct Admission {
    /// Requests to both APIs must be signed with one of these keys, unless the list is empty and
    /// the node has no key file.
    pub keys: Vec<AccessKey>,
    /// Replaces `keys` whenever it changes.
    pub key_changes: Option<watch::Receiver<Vec<AccessKeyPair>>>,
    pub access: AccessCheck,
    /// Their tokens can be exchanged for sessions.
    pub issuers: Issuers,
    pub memory: Memory,
    /// Web pages of these origins may use both APIs.
    pub origins: Origins,
    /// The host names that unsigned requests may use.
    pub hosts: Hosts,
    /// The maximum number of connections that are served at once.
    pub connections_max: usize,
    /// The maximum number of concurrent long polls of the KV API on each worker.
    pub long_polls_max: usize,
    /// `None` serves only plain HTTP.
    pub tls: Option<TlsPort>,
    /// `None` serves no console.
    pub console: Option<Relay>,
    /// `None` refuses the routes under `/testing`, as a durable node must.
    pub testing: Option<Testing>,
    pub request_log: RequestLog,
    /// The server whose answers the DynamoDB API gives.
    pub dialect: Dialect,
    /// The account in ARNs.
    pub account: AccountId,
}

impl Default for Admission {
    fn default() -> Self {
        Self {
            keys: Vec::new(),
            key_changes: None,
            access: AccessCheck::default(),
            issuers: Issuers::default(),
            memory: Memory::default(),
            origins: Origins::None,
            hosts: Hosts::default(),
            connections_max: CONNECTIONS_MAX,
            long_polls_max: 0,
            tls: None,
            console: None,
            testing: None,
            request_log: RequestLog::default(),
            dialect: Dialect::Aws,
            account: AccountId::default(),
        }
    }
}

impl StoreHandle {
    async fn enter_api(&self) -> Result<&Store, ApiError> {
        if let Some(time_limit) = self.dialect.wait_for_start() {
            self.wait_until_open(time_limit).await;
        }
        self.enter().map_err(|closed| match closed {
            Closed::LacksTls => ApiError::AccessDenied { message: TLS_REQUIRED.into() },
            Closed::Full(limit) => ApiError::Throttling { message: limit.to_string().into() },
            Closed::NotServing => ApiError::ServiceUnavailable { message: NOT_SERVING.into() },
        })
    }
}

impl Api for StoreHandle {
    async fn run(&self, request: Request, caller: &Caller<'_>) -> Result<Reply, ApiError> {
        let store = self.enter_api().await?;
        let operation = request.operation();
        let reply = match &self.testing {
            None => store.run(request, caller).await,
            Some(testing) => Box::pin(testing.run(store, request, caller)).await,
        };
        if operation.runs_statements() {
            self.count_statements(operation.name(), reply.as_ref().err());
        }
        reply
    }

    async fn view_with_all(&self, tables: &[String], caller: &Caller<'_>) -> Result<Option<Arc<View>>, ApiError> {
        let store = self.enter_api().await?;
        match &self.testing {
            None => store.view_with_all(tables, caller).await,
            Some(testing) => testing.view_with_all(store, tables, caller).await,
        }
    }

    fn time(&self) -> SystemTime {
        Self::time(self)
    }

    fn has_table(&self, name: &str) -> bool {
        self.store().is_some_and(|store| store.views.borrow().table(name).is_some())
    }

    fn has_stream(&self, table: &str) -> bool {
        self.store().is_some_and(|store| !store.views.borrow().streams_named(table).is_empty())
    }

    async fn record_sizes(&self, table: &str) -> Option<RecordSizes> {
        if self.testing.as_ref().is_some_and(Testing::separates_databases) {
            return None;
        }
        self.store()?.sizes_of(table).await
    }
}

/// Starts the server with `workers` threads, and sends each [`Worker`] to `started`.
pub fn serve(
    listener: TcpListener,
    workers: usize,
    health: Health,
    metrics: Metrics,
    admission: Admission,
    started: UnboundedSender<Worker>,
) -> std::io::Result<Server> {
    let health = health.with_metrics(&metrics);
    server::start(listener, workers, &Site { health, metrics, admission, client_timeout: CLIENT_TIMEOUT }, &started)
}

/// The state that the applications of all workers share.
#[derive(Clone)]
struct Site {
    health: Health,
    metrics: Metrics,
    admission: Admission,
    client_timeout: Duration,
}

impl Site {
    /// Registers all routes. They are tried in this order. `/` comes first, because it has most of
    /// the requests, while the KV API's paths need regular expressions.
    fn register(&self, config: &mut web::ServiceConfig, store_handle: StoreHandle) {
        let problem_pace = Rc::default();
        let entrance = || Entrance::new(&self.admission, &self.metrics, &problem_pace);
        let Admission { origins, hosts, long_polls_max, tls, console, .. } = self.admission.clone();
        let pages = Pages { origins, hosts, refused: self.metrics.process.http_refused_pages.clone() };
        let (health, scheme) = (self.health.clone(), if tls.is_some() { "https" } else { "http" });
        let issuers = self.admission.issuers.clone();
        StsEndpoint::new(store_handle.clone(), entrance(), pages.clone(), issuers).register(config);
        Endpoint::new(store_handle.clone())
            .entrance(entrance())
            .pages(pages.clone())
            .health(health)
            .scheme(scheme)
            .console(console.is_some())
            .dialect(self.admission.dialect)
            .account(self.admission.account)
            .register(config);
        let refusal = store_handle.shut.as_ref().map(Closed::as_refusal);
        KvEndpoint::new(store_handle.clone(), long_polls_max, self.metrics.kv.clone())
            .entrance(entrance())
            .pages(pages.clone())
            .register(config);
        TestingEndpoint { store_handle, entrance: entrance(), pages }.register(config);
        config.app_data(web::Data::new(self.health.clone())).app_data(web::Data::new(self.metrics.clone()));
        let health =
            web::resource("/health").route(web::get().to(show_readiness)).route(web::head().to(show_readiness));
        let metrics = web::resource("/metrics").route(web::get().to(show_metrics)).route(web::head().to(show_metrics));
        let live =
            web::resource("/health/live").route(web::get().to(show_liveness)).route(web::head().to(show_liveness));
        config.service(health).service(live).service(metrics);
        if let Some(relay) = console {
            ConsoleEndpoint { relay, refusal }.register(config);
        }
    }
}

async fn show_metrics(metrics: web::Data<Metrics>) -> HttpResponse {
    let text = metrics.render();
    HttpResponse::Ok()
        .insert_header(ContentType(
            "application/openmetrics-text; version=1.0.0; charset=utf-8".parse().unwrap_or(mime()),
        ))
        .body(text)
}

fn mime() -> actix_web::mime::Mime {
    actix_web::mime::TEXT_PLAIN_UTF_8
}
