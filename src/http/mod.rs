//! LAYER 4. The HTTP port: the DynamoDB API at `/`, the KV API at `/kv`, `/health` and `/metrics`.
//! Its worker threads also host the shards of the hot-path actors.
//!
//! The APIs read every request's body, because an unread body closes the connection. `/health` and
//! `/metrics` read none, so they never wait for a client.
//!
//! Both APIs share the recipients of their worker (`store`), the bounds of bodies (`body`), who may
//! ask (`caller`) and which web pages may (`pages`), and what they are to the server (`surface`).

mod body;
mod caller;
mod client_deadline;
mod closing_listener;
pub mod dynamodb;
mod front_page;
pub mod gathering;
mod hosts;
pub mod item_counts;
pub mod kv;
mod origins;
mod pages;
mod server;
pub mod store;
mod surface;

use std::net::TcpListener;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::{Duration, Instant, SystemTime};

use actix_rt::ArbiterHandle;
use actix_web::http::header::ContentType;
use actix_web::{HttpResponse, web};
use tokio::sync::mpsc::UnboundedSender;

use crate::messages::Overloaded;
use crate::metrics::Metrics;
use dynamodb::signature::AccessKey;
use dynamodb::{Api, ApiError, Caller, Endpoint, Reply, Request};
pub use hosts::Hosts;
// The released name.
pub use item_counts as census;
use kv::KvEndpoint;
pub use origins::Origins;
pub use pages::Pages;
pub use server::Server;
use store::Store;

/// What the configuration has for `limits.connections` by default.
const CONNECTIONS_MAX: usize = 1024;

/// A connection is closed if the head of its next request is not complete after this time. It may
/// be idle for half of it.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(60);

/// Whether the node serves, and if not, what it waits for.
#[derive(Clone, Default)]
pub struct Health {
    waiting_for: Arc<Mutex<Option<String>>>,
    stopping: Arc<AtomicBool>,
    asked: Arc<Mutex<Option<Instant>>>,
}

impl Health {
    /// A node that does not serve yet.
    pub fn starting() -> Self {
        let health = Self::default();
        health.wait_for("starting");
        health
    }

    /// It waits for something.
    pub fn wait_for(&self, what: &str) {
        *self.waiting_for.lock().unwrap_or_else(PoisonError::into_inner) = Some(what.to_owned());
    }

    /// It serves.
    pub fn ready(&self) {
        *self.waiting_for.lock().unwrap_or_else(PoisonError::into_inner) = None;
    }

    /// It serves on for a moment, and shall be asked no more.
    pub fn stopping(&self) {
        self.stopping.store(true, Ordering::Relaxed);
    }

    /// Whether `/health` has been asked for within this time, as load balancers do.
    pub fn was_asked_within(&self, time: Duration) -> bool {
        self.asked.lock().unwrap_or_else(PoisonError::into_inner).is_some_and(|asked| asked.elapsed() < time)
    }

    /// Why the node does not serve, if it does not.
    fn held_up(&self) -> Option<String> {
        match self.stopping.load(Ordering::Relaxed) {
            true => Some("it is stopping".to_owned()),
            false => self.waiting_for(),
        }
    }

    fn waiting_for(&self) -> Option<String> {
        self.waiting_for.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

/// A thread of the server: actors can be started there, and its API has a store once the door is
/// opened.
pub struct Worker {
    /// The thread.
    pub arbiter: ArbiterHandle,
    /// Where its requests go.
    pub door: Door,
}

/// Where the requests of a worker go, once its actors run.
#[derive(Clone, Default)]
pub struct Door {
    store: Arc<OnceLock<Store>>,
    /// The limit that keeps all requests out.
    full: Option<Overloaded>,
    /// The server takes no new connections: nothing shall wait for long.
    closing: Arc<AtomicBool>,
}

/// Why a request finds no store. Nothing was done.
enum Closed {
    /// The worker's actors do not run yet.
    NotServing,
    /// A limit is reached.
    Full(Overloaded),
}

impl Door {
    fn of(closing: &Arc<AtomicBool>) -> Self {
        Self { closing: Arc::clone(closing), ..Self::default() }
    }

    /// A door that never opens.
    fn full(limit: Overloaded) -> Self {
        Self { full: Some(limit), ..Self::default() }
    }

    /// Lets requests in. A door that is open stays as it is.
    pub fn open(&self, store: Store) {
        // It is opened once, when the worker's actors have started.
        let _ = self.store.set(store);
    }

    fn enter(&self) -> Result<&Store, Closed> {
        match &self.full {
            Some(limit) => Err(Closed::Full(limit.clone())),
            None => self.store.get().ok_or(Closed::NotServing),
        }
    }

    fn store(&self) -> Option<&Store> {
        self.store.get()
    }

    /// The time that the node goes by, which may be known better than its clock shows it.
    fn time(&self) -> SystemTime {
        self.store().map_or_else(SystemTime::now, Store::time)
    }
}

/// Who may ask, and how many may wait.
#[derive(Clone, Debug)]
pub struct Admission {
    /// Requests of both APIs must be signed with one of these, unless there is none.
    pub keys: Vec<AccessKey>,
    /// Web pages of these origins may use both APIs.
    pub origins: Origins,
    /// Unsigned requests may come by these host names.
    pub hosts: Hosts,
    /// So many connections are served at once.
    pub connections_max: usize,
    /// So many reads of the KV API may wait for news at once, on each worker.
    pub long_polls_max: usize,
}

impl Default for Admission {
    fn default() -> Self {
        Self {
            keys: Vec::new(),
            origins: Origins::None,
            hosts: Hosts::default(),
            connections_max: CONNECTIONS_MAX,
            long_polls_max: 0,
        }
    }
}

impl Api for Door {
    async fn run(&self, request: Request, caller: &Caller<'_>) -> Result<Reply, ApiError> {
        match self.enter() {
            Ok(store) => store.run(request, caller).await,
            Err(Closed::Full(limit)) => Err(ApiError::Throttling { message: limit.to_string().into() }),
            Err(Closed::NotServing) => {
                Err(ApiError::ServiceUnavailable { message: "the node does not serve yet: see /health".into() })
            }
        }
    }

    fn time(&self) -> SystemTime {
        Self::time(self)
    }
}

/// Starts the server with `workers` threads and reports each of them.
pub fn serve(
    listener: TcpListener,
    workers: usize,
    health: Health,
    metrics: Metrics,
    admission: Admission,
    started: UnboundedSender<Worker>,
) -> std::io::Result<Server> {
    server::start(listener, workers, &Site { health, metrics, admission, client_timeout: CLIENT_TIMEOUT }, &started)
}

/// What the applications of all workers have in common.
#[derive(Clone)]
struct Site {
    health: Health,
    metrics: Metrics,
    admission: Admission,
    client_timeout: Duration,
}

impl Site {
    /// Paths are tried in this order. The DynamoDB API has one and most of the requests; to try
    /// those of the KV API takes regular expressions.
    fn register(&self, config: &mut web::ServiceConfig, door: Door) {
        let Admission { keys, origins, hosts, long_polls_max, .. } = self.admission.clone();
        let pages = Pages { origins, hosts, refused: self.metrics.process.http_refused_pages.clone() };
        let health = self.health.clone();
        Endpoint::new(door.clone()).keys(keys.clone()).pages(pages.clone()).health(health).register(config);
        KvEndpoint::new(door, long_polls_max, self.metrics.kv.clone()).keys(keys).pages(pages).register(config);
        config.app_data(web::Data::new(self.health.clone())).app_data(web::Data::new(self.metrics.clone()));
        let health = web::resource("/health").route(web::get().to(show_health)).route(web::head().to(show_health));
        let metrics = web::resource("/metrics").route(web::get().to(show_metrics)).route(web::head().to(show_metrics));
        config.service(health).service(metrics);
    }
}

async fn show_health(health: web::Data<Health>) -> HttpResponse {
    *health.asked.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now());
    if health.stopping.load(Ordering::Relaxed) {
        return HttpResponse::ServiceUnavailable().json(serde_json::json!({ "status": "stopping" }));
    }
    match health.waiting_for() {
        None => HttpResponse::Ok().json(serde_json::json!({ "status": "ready" })),
        Some(what) => {
            HttpResponse::ServiceUnavailable().json(serde_json::json!({ "status": "starting", "waiting_for": what }))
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
