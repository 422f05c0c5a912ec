//! What every request of both APIs passes: it is authenticated, gets its memory, and is counted.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::{Instant, SystemTime};

use actix_web::HttpRequest;
use slipring_actors::access::{AccessCheck, Credentials};
use slipring_config::AccessKeyPair;
use slipring_memory::{Memory, Tenant};
use slipring_metrics::{Metrics, SecurityMetrics};
use slipring_system::AUDIT;
use tokio::sync::watch;
use tracing::warn;

use super::Admission;
use super::dynamodb::ApiError;
use super::dynamodb::signature::{AccessKey, Identity, SignedRequest, verify};
use super::request_counter::RequestCounter;
use super::request_log::{LinePace, RequestLog};
use super::session_cache::SessionCache;

/// A worker logs this many refused signatures in a second, and counts all.
const REFUSALS_PER_SECOND: u32 = 1;

/// A text from a client is cut off after this many bytes in the log.
pub(super) const LOGGED_BYTES_MAX: usize = 128;

/// The entrance of one API on one worker. The default requires no signatures.
#[derive(Default)]
pub(super) struct Entrance {
    /// The keys that sign requests themselves.
    keys: RefCell<Rc<[AccessKey]>>,
    roles: Cell<usize>,
    sessions: SessionCache,
    key_changes: RefCell<Option<watch::Receiver<Vec<AccessKeyPair>>>>,
    pub(super) access: AccessCheck,
    pub(super) memory: Memory,
    security: SecurityMetrics,
    pub(super) counter: RequestCounter,
    pub(super) request_log: RequestLog,
    /// Both APIs of a worker share it.
    pub(super) problem_pace: Rc<LinePace>,
    pub(super) metrics: Metrics,
    refusal_pace: LinePace,
}

impl Entrance {
    pub(super) fn new(admission: &Admission, metrics: &Metrics, problem_pace: &Rc<LinePace>) -> Self {
        let mut key_changes = admission.key_changes.clone();
        if let Some(changes) = &mut key_changes {
            changes.mark_changed();
        }
        Self {
            keys: RefCell::new(admission.keys.clone().into()),
            roles: Cell::new(0),
            sessions: SessionCache::default(),
            key_changes: RefCell::new(key_changes),
            access: admission.access.clone(),
            memory: admission.memory.clone(),
            security: metrics.security.clone(),
            counter: RequestCounter::new(metrics),
            request_log: admission.request_log,
            problem_pace: Rc::clone(problem_pace),
            metrics: metrics.clone(),
            refusal_pace: LinePace::default(),
        }
    }

    pub(super) fn set_keys(&self, keys: Vec<AccessKey>) {
        self.keys.replace(keys.into());
    }

    /// Whether requests must be signed, given the current `keys`.
    pub(super) fn requires_signature(&self, keys: &[AccessKey]) -> bool {
        self.access.has_key_file() || !keys.is_empty() || self.roles.get() > 0
    }

    /// Returns the current access keys.
    pub(super) fn keys(&self) -> Rc<[AccessKey]> {
        if let Some(changes) = self.key_changes.borrow_mut().as_mut()
            && changes.has_changed().unwrap_or(true)
        {
            let current = changes.borrow_and_update();
            let (roles, keys): (Vec<_>, Vec<_>) = current.iter().partition(|key| key.is_role());
            self.set_keys(keys.into_iter().map(|key| Credentials::from(key).into()).collect());
            self.roles.set(roles.len());
            self.sessions.clear();
        }
        Rc::clone(&self.keys.borrow())
    }

    /// Returns whose share a request of this key takes. `what` is usually its table.
    pub(super) fn tenant(&self, key: &str, what: &str) -> Tenant {
        Tenant::of_key(key, self.key_count(), what)
    }

    pub(super) fn key_count(&self) -> usize {
        self.keys.borrow().len() + self.roles.get()
    }

    /// Whether the request will be refused whatever its body is, because it names no known key.
    pub(super) fn is_from_stranger(&self, request: &HttpRequest) -> bool {
        self.requires_signature(&self.keys()) && self.claimed_key(request).is_none()
    }

    /// Returns the id of the key or the role that a request names, without verifying its signature.
    /// Returns no unknown id, because that may be a secret that was pasted into the wrong field.
    pub(super) fn claimed_key(&self, request: &HttpRequest) -> Option<String> {
        let (keys, request) = (self.keys(), signed(request, b""));
        let id = request.claimed_key()?;
        if !self.requires_signature(&keys) {
            return Some(id).filter(|id| !id.is_empty());
        }
        self.find(&id, &request, &keys).map(|key| key.id().to_owned())
    }

    /// The token of a fixed key is ignored, because a client may have a stray one.
    fn find(&self, id: &str, request: &SignedRequest<'_>, keys: &[AccessKey]) -> Option<AccessKey> {
        if let Some(key) = keys.iter().find(|key| key.id() == id) {
            return Some(key.clone());
        }
        let session = self.sessions.open(&request.session_token()?, &self.access);
        session.filter(|session| session.credentials().access_key_id() == id)
    }

    /// Verifies the signature of a request. It covers the method, path, query, signed headers and
    /// body. Returns `None` if the node requires no signatures.
    pub(super) fn identify(
        &self,
        request: &HttpRequest,
        body: &[u8],
        service: &str,
        now: impl FnOnce() -> SystemTime,
    ) -> Result<Option<Identity>, ApiError> {
        let keys = self.keys();
        if !self.requires_signature(&keys) {
            return Ok(None);
        }
        let signed = signed(request, body);
        let verified = verify(&signed, service, |id| self.find(id, &signed, &keys), now());
        verified.map(Some).inspect_err(|error| self.report_refusal(request, reason_of(error)))
    }

    pub(super) fn report_refusal(&self, request: &HttpRequest, reason: &'static str) {
        self.security.authentication_failed(reason);
        if self.refusal_pace.admit(REFUSALS_PER_SECOND, Instant::now()).is_some() {
            let key = self.claimed_key(request);
            warn!(target: AUDIT, reason, key, address = client_address(request), "a request was not authenticated");
        }
    }
}

fn signed<'a>(request: &'a HttpRequest, body: &'a [u8]) -> SignedRequest<'a> {
    SignedRequest {
        method: request.method().as_str(),
        path: request.uri().path(),
        query: request.uri().query().unwrap_or_default(),
        headers: request.headers().iter().map(|(name, value)| (name.as_str(), value.as_bytes())).collect(),
        body,
    }
}

fn reason_of(refusal: &ApiError) -> &'static str {
    match refusal {
        ApiError::MissingAuthenticationToken => "unsigned",
        ApiError::UnrecognizedClient => "unknown_key",
        ApiError::ExpiredToken => "expired_session",
        _ => "invalid_signature",
    }
}

/// Returns the address of the connection, and the client that a proxy says it speaks for.
pub(super) fn client_address(request: &HttpRequest) -> String {
    let address = request.peer_addr().map(|address| address.to_string()).unwrap_or_default();
    // A proxy appends its line to those that the client has sent.
    let forwarded = request.headers().get_all("x-forwarded-for").last().and_then(|value| value.to_str().ok());
    match forwarded {
        Some(client) => format!("{address} for {}", &client[client.len().saturating_sub(LOGGED_BYTES_MAX)..]),
        None => address,
    }
}
