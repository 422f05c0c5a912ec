//! The HTTP handler of `/`, which serves an [`Api`].
//!
//! ```text
//!   request ── body::read ── OPTIONS: preflight     GET: health      not POST or not JSON: 404
//!                 │
//!                 └ POST ── X-Amz-Target ── signature, or no foreign page ── gunzip ── JSON
//!                                                                                       │
//!   reply <── request id, CORS, crc32, gzip ── Reply or ApiError <── Api::run ── Request┘
//! ```
//!
//! The whole body is read before any reply, so that a client that is still sending receives the
//! error. If the body is too large or too slow, the connection is closed. The checks run in
//! DynamoDB's order, with one exception: a required signature is verified before the body is
//! decompressed and parsed. So an unauthenticated request costs no more than a hash. A request gets
//! its memory between the JSON and the `Request`, and its rights are checked on the `Request`.

mod call;
mod reply;
mod request_id;
mod throttling;

use std::borrow::Cow;
use std::cell::RefCell;
use std::future::Future;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use actix_web::dev::Payload;
use actix_web::http::Method;
use actix_web::http::header::{self, HeaderName, HeaderValue};
use actix_web::{HttpRequest, HttpResponse, web};
use rand::SeedableRng;
use rand::rngs::StdRng;
use reply::HttpReply;
use slipring_config::{AccountId, Dialect, Role};
use slipring_dynamo::stats::RecordSizes;
use slipring_memory::Shortage;
use slipring_messages::cluster::View;

use self::call::Call;
use self::request_id::RequestId;
use self::throttling::{Throttled, is_throttling};
use super::arn::Home;
use super::error::ApiError;
use super::json_out::JsonWriter;
use super::operation::Operation;
use super::requests::Request;
use super::signature::{self, AccessKey, DYNAMODB, Identity};
use crate::body::{self, BODY_DEADLINE, Body, BodyError};
use crate::entrance::Entrance;
use crate::front_page::front_page;
use crate::pages::{ForeignPage, Pages};
use crate::surface::{self, Surface};
use crate::tracked::{Arrival, Ending, Tracked};
use crate::{Health, request_scope};

/// The header that names the operation.
const TARGET: HeaderName = HeaderName::from_static("x-amz-target");

/// The region of a request whose signature names none.
const DEFAULT_REGION: &str = "us-east-1";

/// Executes operations. It runs on the connection's thread, so it need not be `Send`.
pub trait Api {
    /// Executes an operation and returns its reply.
    fn run(&self, request: Request, caller: &Caller<'_>) -> impl Future<Output = Result<Reply, ApiError>>;

    /// Returns a view in which all of these tables are ready, or else a confirmed one. Without a
    /// view, no condition of a policy can be evaluated.
    fn view_with_all(
        &self,
        _tables: &[String],
        _caller: &Caller<'_>,
    ) -> impl Future<Output = Result<Option<Arc<View>>, ApiError>> {
        std::future::ready(Ok(None))
    }

    /// Returns the current time, for checking the age of signatures.
    fn time(&self) -> SystemTime {
        SystemTime::now()
    }

    /// Only a table that exists becomes a label of metrics.
    fn has_table(&self, _name: &str) -> bool {
        false
    }

    /// Whether a table of this name has a stream, which may have outlived it.
    fn has_stream(&self, _table: &str) -> bool {
        false
    }

    /// Returns how large the records of a table are. Without that, requests reserve the worst case.
    fn record_sizes(&self, _table: &str) -> impl Future<Output = Option<RecordSizes>> {
        std::future::ready(None)
    }
}

static X_FORWARDED_PROTO: header::HeaderName = header::X_FORWARDED_PROTO;

/// The sender of a request, and the host and region that it has addressed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Caller<'a> {
    /// The host that the client has sent the request to, with its port.
    pub host: Cow<'a, str>,
    /// The region that the request is signed for, whether or not the signature was checked.
    pub region: Option<Cow<'a, str>>,
    /// The account of the cluster, which all callers belong to.
    pub account: AccountId,
    /// The key that has signed the request. `None` if the node has no access keys.
    pub key: Option<&'a AccessKey>,
    /// The `Authorization` header, whether or not the signature was checked.
    pub authorization: Option<&'a [u8]>,
    /// The protocol that a proxy has named in `X-Forwarded-Proto`.
    pub forwarded_protocol: Option<&'a [u8]>,
}

impl Caller<'_> {
    /// Returns the region and the account in the ARNs of the request and of its reply.
    pub(super) fn home(&self) -> Home<'_> {
        Home { region: self.region.as_deref().unwrap_or(DEFAULT_REGION), account: self.account }
    }

    /// Returns the id of the access key. A node without access keys takes the client's word for it.
    pub(crate) fn key_id(&self) -> Option<&str> {
        self.key.map(AccessKey::id).or_else(|| signature::claimed_key_id(self.authorization?))
    }
}

/// A reply with status 200.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reply(Vec<u8>);

impl Reply {
    /// Builds a JSON object from the members that `fields` writes.
    #[must_use]
    pub(crate) fn object(fields: impl FnOnce(&mut JsonWriter)) -> Self {
        let mut out = JsonWriter::default();
        out.object(fields);
        Self(out.into_bytes())
    }

    /// Returns `{}`.
    #[must_use]
    pub fn empty() -> Self {
        Self(b"{}".to_vec())
    }

    /// A reply without a body, for the operations that have no output at all.
    pub(super) fn without_body() -> Self {
        Self(Vec::new())
    }

    /// Returns the JSON body.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }
}

impl From<JsonWriter> for Reply {
    fn from(out: JsonWriter) -> Self {
        Self(out.into_bytes())
    }
}

/// The settings of the resource, and the [`Api`] behind it.
pub struct Endpoint<A> {
    api: A,
    entrance: Entrance,
    pages: Pages,
    health: Health,
    /// The scheme of the URLs on the front page.
    scheme: &'static str,
    /// Whether browsers are sent on to the console.
    has_console: bool,
    dialect: Dialect,
    account: AccountId,
    body_deadline: Duration,
    clock: Option<fn() -> SystemTime>,
    request_ids: RefCell<StdRng>,
}

impl<A: Api + 'static> Endpoint<A> {
    /// Creates an endpoint that requires no signatures and refuses all web pages.
    pub fn new(api: A) -> Self {
        Self {
            api,
            entrance: Entrance::default(),
            pages: Pages::default(),
            health: Health::default(),
            scheme: "http",
            has_console: false,
            dialect: Dialect::Aws,
            account: AccountId::default(),
            body_deadline: BODY_DEADLINE,
            clock: None,
            request_ids: RefCell::new(StdRng::from_seed(seed())),
        }
    }

    /// Requires requests to be signed with one of these keys. An empty list disables the check.
    #[must_use]
    pub fn keys(self, keys: Vec<AccessKey>) -> Self {
        self.entrance.set_keys(keys);
        self
    }

    pub(crate) fn entrance(self, entrance: Entrance) -> Self {
        Self { entrance, ..self }
    }

    /// Allows requests from web pages of these origins.
    #[must_use]
    #[cfg(test)]
    pub(crate) fn origins(mut self, origins: crate::Origins) -> Self {
        self.pages.origins = origins;
        self
    }

    /// Sets the allowed origins and host names.
    #[must_use]
    pub fn pages(self, pages: Pages) -> Self {
        Self { pages, ..self }
    }

    /// Sets the health state that `GET /` reports.
    #[must_use]
    pub fn health(self, health: Health) -> Self {
        Self { health, ..self }
    }

    pub(crate) fn scheme(self, scheme: &'static str) -> Self {
        Self { scheme, ..self }
    }

    pub(crate) fn console(self, has_console: bool) -> Self {
        Self { has_console, ..self }
    }

    pub(crate) fn dialect(self, dialect: Dialect) -> Self {
        Self { dialect, ..self }
    }

    pub(crate) fn account(self, account: AccountId) -> Self {
        Self { account, ..self }
    }

    /// Draws the ids of requests from this seed.
    pub(crate) fn request_ids(self, seed: u64) -> Self {
        Self { request_ids: RefCell::new(StdRng::seed_from_u64(seed)), ..self }
    }

    /// Sets the timeout for receiving a body.
    #[must_use]
    #[cfg(test)]
    pub(crate) fn body_deadline(self, body_deadline: Duration) -> Self {
        Self { body_deadline, ..self }
    }

    /// Overrides the clock for checking the age of signatures.
    #[must_use]
    pub fn clock(self, clock: fn() -> SystemTime) -> Self {
        Self { clock: Some(clock), ..self }
    }

    /// Adds the resource `/` to a worker's application.
    pub fn register(self, config: &mut web::ServiceConfig) {
        surface::register(self, web::service("/"), config);
    }

    /// Also returns the rest of the request, if its body could not be read.
    async fn answer(
        &self,
        request: &HttpRequest,
        mut payload: Payload,
        id: &RequestId,
    ) -> (HttpReply, Option<Payload>) {
        let operation = Operation::from_target(value(request, &TARGET));
        let known = operation.as_ref().ok().copied();
        let arrival = Arrival {
            http: request,
            entrance: &self.entrance,
            id,
            operation: known.map_or("(unknown)", Operation::name),
            is_long_poll: false,
            has_table: &|table| self.api.has_table(table),
        };
        let mut tracked = Tracked::begin(arrival, known.is_none_or(|operation| operation.role() == Role::Read));
        let body = match body::read(request, &mut payload, self.body_deadline, &self.entrance).await {
            Ok(body) => body,
            Err(error) => return (conclude(tracked, Err(error.into())), Some(payload)),
        };
        if request.method() != Method::POST || !(body.bytes.is_empty() || is_json(request)) {
            tracked.dismiss();
            return (self.answer_without_api(request), None);
        }
        tracked.note_body(&body);
        let outcome = self.run(request, operation, body, &mut tracked).await;
        (conclude(tracked, outcome), None)
    }

    fn answer_without_api(&self, request: &HttpRequest) -> HttpReply {
        match *request.method() {
            Method::OPTIONS if request.headers().contains_key(header::ORIGIN) => HttpReply::preflight(),
            Method::GET | Method::HEAD => self.status_reply(request),
            _ => HttpReply::not_found(),
        }
    }

    /// Answers `GET /` with the console or a page for browsers, and with DynamoDB's health line
    /// otherwise.
    fn status_reply(&self, request: &HttpRequest) -> HttpReply {
        let (host, held_up) = (host(request), self.health.held_up());
        let wants_html = value(request, &header::ACCEPT).is_some_and(|types| types.starts_with(b"text/html"));
        let user_agent = value(request, &header::USER_AGENT).unwrap_or_default();
        let is_person = wants_html && self.dialect.shows_pages_to(user_agent);
        match (is_person, held_up) {
            (true, None) if self.has_console => HttpReply::to_console(),
            (true, held_up) => {
                HttpReply::page(held_up.is_none(), front_page(&format!("{}://{host}", self.scheme), held_up.as_deref()))
            }
            (false, _) => match (self.health.unready(), self.dialect.probe_refusal()) {
                (Some(why), _) => HttpReply::unhealthy(&why.message),
                (None, Some(refusal)) => HttpReply::json(400, refusal.into()),
                (None, None) => HttpReply::healthy(&host),
            },
        }
    }

    async fn run(
        &self,
        request: &HttpRequest,
        operation: Result<Operation, ApiError>,
        body: Body,
        tracked: &mut Tracked<'_>,
    ) -> Result<Reply, ApiError> {
        if let Some(limit) = &body.throttled {
            operation?;
            return Err(Shortage::Busy(limit.clone()).into());
        }
        if self.entrance.requires_signature(&self.entrance.keys()) {
            operation.clone()?;
        }
        let now = || self.clock.map_or_else(|| self.api.time(), |clock| clock());
        let identity = self.entrance.identify(request, &body.bytes, DYNAMODB, now)?;
        let caller = self.caller(request, identity.as_ref())?;
        if let Some(key) = caller.key {
            tracked.charge_to(key.id()).map_err(Shortage::Busy)?;
        }
        let mut call = Call::new(request, &self.entrance, caller.key, operation, &body, tracked)?;
        let reply = call.run(&self.api, body, &caller).await;
        if reply.as_ref().is_err_and(is_throttling) && !tracked.table.is_empty() {
            tracked.table_arn = Some(caller.home().arn_of(&tracked.table));
        }
        reply.map_err(|error| error.in_dialect(self.dialect))
    }

    fn caller<'a>(&self, request: &'a HttpRequest, identity: Option<&'a Identity>) -> Result<Caller<'a>, ApiError> {
        let authorization = value(request, &header::AUTHORIZATION);
        let (key, region) = if let Some(Identity { key, region }) = identity {
            (Some(key), Some(Cow::from(region)))
        } else {
            self.pages.check(request)?;
            (None, authorization.and_then(signature::claimed_region).map(Cow::Borrowed))
        };
        let forwarded_protocol = value(request, &X_FORWARDED_PROTO);
        Ok(Caller { host: host(request), region, account: self.account, key, authorization, forwarded_protocol })
    }
}

impl<A: Api + 'static> Surface for Endpoint<A> {
    async fn serve(&self, request: &HttpRequest, payload: Payload) -> HttpResponse {
        let id = RequestId::draw(&mut self.request_ids.borrow_mut());
        let (answer, unread) = request_scope::within(id.trace(), self.answer(request, payload, &id)).await;
        answer.into_response(request, unread, &self.pages.origins, &id)
    }
}

/// Counts and logs a call of the API, and returns its reply.
fn conclude(tracked: Tracked<'_>, outcome: Result<Reply, ApiError>) -> HttpReply {
    let (reply, error) = match outcome {
        Ok(Reply(json)) => (HttpReply::json(200, json), None),
        Err(error) => {
            let (is_read, is_over_rate) = (tracked.is_read, tracked.is_over_rate);
            let throttled = Throttled { is_read, is_over_rate, table_arn: tracked.table_arn.as_deref() };
            let json = error.to_json_with(|out| throttled.write(out, &error));
            (HttpReply::json(error.status(), json), Some(error))
        }
    };
    let ending = Ending {
        status: error.as_ref().map_or(200, ApiError::status),
        error: error.as_ref().map(ApiError::name),
        is_throttled: matches!(error, Some(ApiError::Throttling { .. })),
        reply_bytes: reply.body_bytes(),
    };
    tracked.end(ending, || Some(error?.message()?.into()));
    reply
}

/// Returns whether the `Content-Type` is one of the two JSON types that DynamoDB accepts.
fn is_json(request: &HttpRequest) -> bool {
    matches!(body::content_type(request), b"application/json" | b"application/x-amz-json-1.0")
}

impl From<ForeignPage> for ApiError {
    fn from(page: ForeignPage) -> Self {
        Self::AccessDenied { message: page.message().into() }
    }
}

impl From<Shortage> for ApiError {
    fn from(shortage: Shortage) -> Self {
        match shortage {
            Shortage::Busy(limit) => Self::Throttling { message: limit.to_string().into() },
            Shortage::TooLarge { .. } => Self::validation(shortage.to_string()),
        }
    }
}

impl From<BodyError> for ApiError {
    fn from(error: BodyError) -> Self {
        match error {
            BodyError::TooLarge => Self::RequestTooLarge,
            BodyError::TooSlow => Self::RequestTimeout,
            BodyError::Broken => Self::Serialization { message: None },
            BodyError::UnknownEncoding => Self::serialization("The Content-Encoding of the request is not supported"),
        }
    }
}

fn value<'a>(request: &'a HttpRequest, name: &HeaderName) -> Option<&'a [u8]> {
    request.headers().get(name).map(HeaderValue::as_bytes)
}

fn host(request: &HttpRequest) -> Cow<'_, str> {
    let named = value(request, &header::HOST).map(String::from_utf8_lossy);
    named.or_else(|| request.uri().authority().map(|host| host.as_str().into())).unwrap_or_default()
}

/// Returns a random seed for request ids. They only need to differ, so the time is a sufficient
/// fallback.
fn seed() -> [u8; 32] {
    let mut seed = [0; 32];
    if getrandom::fill(&mut seed).is_err() {
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        seed[..16].copy_from_slice(&now.as_nanos().to_le_bytes());
    }
    seed
}

#[cfg(test)]
mod tests;
