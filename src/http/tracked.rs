//! Follows a request of either API from its arrival to its end, and then counts and logs it.
//!
//! The server drops a handler whose client hangs up. The slowest requests end that way, because
//! SDKs time out, so dropping a [`Tracked`] reports its request as abandoned.
//!
//! A request that gets no line formats nothing. Every text from a client is cut, and is given to
//! `tracing` as a string, which both log formats quote and escape.

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use actix_web::HttpRequest;
use slipring_actors::access::Account;
use slipring_dynamo::alarm::Fate;
use slipring_dynamo::node_id::NodeId;
use slipring_item::Key;
use slipring_messages::Overloaded;
use slipring_metrics::{Ended, Listing};
use tokio::time::Instant;
use tracing::{Level, event};

use super::body::{self, Body};
use super::connections::connection_slots;
use super::entrance::{Entrance, LOGGED_BYTES_MAX, client_address};
use super::request_counter::Answered;
use super::request_log::{Problem, RequestLog, amazon_trace, application_trace};
use super::request_scope::{self, Notes};

/// A verbose line has this much of a body, a path or a message.
const VERBOSE_BYTES_MAX: usize = 2_048;

/// The error under which the history counts a request whose client has hung up.
const ABANDONED: &str = "(abandoned)";

/// What does not change during a request.
#[derive(Clone, Copy)]
pub(super) struct Arrival<'a> {
    pub(super) http: &'a HttpRequest,
    pub(super) entrance: &'a Entrance,
    /// The id that the client gets with the reply.
    pub(super) id: &'a dyn Display,
    pub(super) operation: &'static str,
    /// A long poll is never slow, and its client may hang up whenever it likes.
    pub(super) is_long_poll: bool,
    pub(super) has_table: &'a dyn Fn(&str) -> bool,
}

/// How a request was answered.
#[derive(Clone, Copy)]
pub(super) struct Ending {
    pub(super) status: u16,
    pub(super) error: Option<&'static str>,
    pub(super) is_throttled: bool,
    pub(super) reply_bytes: usize,
}

/// A request that has not been answered yet.
pub(super) struct Tracked<'a> {
    arrival: Arrival<'a>,
    arrived_at: Instant,
    /// The first table, as the client has named it. It need not exist.
    pub(super) table: String,
    /// The ARN of that table, once a call of the DynamoDB API is throttled.
    pub(super) table_arn: Option<String>,
    /// Whether the request can be refused even after it has run.
    pub(super) is_read: bool,
    /// Whether its key's own rate has refused it, which says nothing about the node's capacity.
    pub(super) is_over_rate: bool,
    /// The account of its verified key.
    account: Option<Arc<Account>>,
    request_bytes: Option<usize>,
    /// How long its body has taken to arrive, once it has.
    receiving: Option<Duration>,
    /// The beginning of the body, if the log is verbose.
    body: Option<String>,
    is_reported: bool,
}

impl<'a> Tracked<'a> {
    pub(super) fn begin(arrival: Arrival<'a>, is_read: bool) -> Self {
        Self {
            arrival,
            arrived_at: Instant::now(),
            table: String::new(),
            table_arn: None,
            is_read,
            is_over_rate: false,
            account: None,
            request_bytes: None,
            receiving: None,
            body: None,
            is_reported: false,
        }
    }

    pub(super) fn note_body(&mut self, body: &Body) {
        self.request_bytes = Some(body.bytes.len());
        self.receiving = Some(self.arrived_at.elapsed());
        if self.arrival.entrance.request_log.is_verbose
            && !body.bytes.is_empty()
            && let Ok(unpacked) = body::unpacked(self.arrival.http, &body.bytes)
        {
            let beginning = &unpacked[..unpacked.len().min(VERBOSE_BYTES_MAX)];
            self.body = Some(String::from_utf8_lossy(beginning).into_owned());
        }
    }

    /// Counts the request and its connection for its verified key. Fails if that key already has
    /// its share of the connections.
    pub(super) fn charge_to(&mut self, key: &str) -> Result<(), Overloaded> {
        let entrance = self.arrival.entrance;
        let account = self.account.insert(entrance.access.account(key));
        account.count_request(self.request_bytes.unwrap_or(0));
        connection_slots::claim(account, entrance.key_count())
    }

    /// Forgets a request that is not a call of the API, such as a browser's preflight.
    pub(super) fn dismiss(mut self) {
        self.is_reported = true;
    }

    /// `message` returns the text of the error, if there is one.
    pub(super) fn end(mut self, ending: Ending, message: impl FnOnce() -> Option<String>) {
        self.report(Some(ending), message);
    }

    /// An abandoned request has no `ending`.
    fn report(&mut self, ending: Option<Ending>, message: impl FnOnce() -> Option<String>) {
        self.is_reported = true;
        let Arrival { entrance, operation, is_long_poll, has_table, .. } = self.arrival;
        let now = Instant::now();
        let took = now - self.arrived_at;
        let notes = request_scope::notes();
        let units = request_scope::take_units();
        let answered = Answered {
            table: &self.table,
            operation,
            is_read: self.is_read,
            status: ending.map(|ending| ending.status),
            error: ending.map_or(Some(ABANDONED), |ending| ending.error),
            is_throttled: ending.is_some_and(|ending| ending.is_throttled),
            fate: if self.is_over_rate { Fate::OverRate } else { fate(ending, notes) },
            took: (!is_long_poll).then_some(took),
            request_bytes: self.request_bytes.unwrap_or(0),
            reply_bytes: ending.map_or(0, |ending| ending.reply_bytes),
            units: &units,
        };
        let is_slow = !is_long_poll && entrance.request_log.is_slow(took);
        let problem = match answered.status {
            None => Some(Problem::Abandoned),
            Some(500..) => Some(Problem::Failed),
            Some(_) if notes.unprocessed.is_some() => Some(Problem::PartlyFailed),
            Some(_) => is_slow.then_some(Problem::Slow),
        };
        entrance.counter.count(answered, has_table, now);
        if answered.is_throttled && !self.is_over_rate {
            entrance.metrics.tables.throttled.inc();
        }
        if let (Some(account), Some(ending)) = (&self.account, ending) {
            account.count_reply(ending.reply_bytes, ending.is_throttled);
        }
        if is_slow {
            entrance.metrics.tables.slow.inc();
        }
        let is_listed = problem.is_some() && entrance.metrics.slow_requests.has_room();
        let left_out = entrance.request_log.admit(problem, &entrance.problem_pace, now.into_std());
        if !is_listed && left_out.is_none() {
            return;
        }
        // The message of a refusal may quote values.
        let has_failed = problem == Some(Problem::Failed);
        let message = if has_failed || entrance.request_log.is_verbose { message() } else { None };
        let unprocessed = request_scope::unprocessed_reason();
        if is_listed {
            self.list(ending, took, message.clone().filter(|_| has_failed).or_else(|| unprocessed.clone()));
        }
        if let Some(left_out) = left_out {
            self.log(problem, ending, took, message.or(unprocessed).as_deref(), left_out);
        }
    }

    fn ended<'b>(&'b self, ending: Option<Ending>, took: Duration, key: Option<&'b Key>) -> Ended<'b> {
        let notes = request_scope::notes();
        Ended {
            trace: request_scope::trace(),
            took,
            receiving: self.receiving.unwrap_or_default(),
            admission: notes.waited,
            has_failed: fate(ending, notes) == Fate::Failed,
            table: &self.table,
            key,
        }
    }

    /// Adds the request to the list that `slow` shows.
    fn list(&self, ending: Option<Ending>, took: Duration, reason: Option<String>) {
        let Arrival { http, entrance, id, operation, has_table, .. } = self.arrival;
        let listing = Listing {
            id: id.to_string(),
            operation,
            table: has_table(&self.table).then(|| self.table.clone()),
            status: ending.map(|ending| ending.status),
            error: ending.and_then(|ending| ending.error),
            reason,
            access_key: entrance.claimed_key(http),
        };
        entrance.metrics.slow_requests.list(&self.ended(ending, took, request_scope::key().as_ref()), listing);
    }

    fn log(
        &self,
        problem: Option<Problem>,
        ending: Option<Ending>,
        took: Duration,
        reason: Option<&str>,
        left_out: u64,
    ) {
        let Arrival { http, entrance, id, operation, has_table, .. } = self.arrival;
        let is_verbose = entrance.request_log.is_verbose;
        // What a malformed request has in place of a table may be a key or a value.
        let table = Some(self.table.as_str()).filter(|table| !table.is_empty() && (is_verbose || has_table(table)));
        let key = entrance.claimed_key(http);
        let path = http.uri().path_and_query().map(|path| path.as_str()).filter(|path| is_verbose && *path != "/");
        let header = |name: &str| http.headers().get(name)?.to_str().ok();
        let trace_id = header("traceparent").and_then(application_trace);
        let trace_id = trace_id.or_else(|| amazon_trace(header("x-amzn-trace-id")?));
        let notes = request_scope::notes();
        let item_key = problem.and_then(|_| request_scope::key());
        let wait = problem.map(|_| entrance.metrics.slow_requests.blame(&self.ended(ending, took, item_key.as_ref())));
        let peers = Vec::from_iter(wait.iter().flat_map(|wait| &wait.nodes).map(NodeId::as_str)).join(",");
        macro_rules! line {
            ($level:expr, $text:literal) => {
                event!(
                    target: RequestLog::TARGET,
                    $level,
                    %id,
                    %operation,
                    table = table.map(|table| cut(table, VERBOSE_BYTES_MAX)),
                    index = request_scope::index(),
                    key = key.as_deref().map(|key| cut(key, LOGGED_BYTES_MAX)),
                    address = client_address(http),
                    status = ending.map(|ending| ending.status),
                    error = ending.and_then(|ending| ending.error),
                    reason = reason.map(|reason| cut(reason, VERBOSE_BYTES_MAX)),
                    took_ms = milliseconds(took),
                    waited_ms = milliseconds(notes.waited),
                    waited_for = (!peers.is_empty()).then_some(peers.as_str()),
                    stage = wait.as_ref().map(|wait| wait.stage.name()),
                    stage_ms = wait.as_ref().map(|wait| milliseconds(wait.lasted)),
                    scanned = notes.scanned,
                    returned = notes.returned,
                    unprocessed = notes.unprocessed,
                    request_bytes = self.request_bytes,
                    reply_bytes = ending.map(|ending| ending.reply_bytes),
                    trace_id,
                    left_out = (left_out > 0).then_some(left_out),
                    path = path.map(|path| cut(path, VERBOSE_BYTES_MAX)),
                    body = self.body,
                    $text
                )
            };
        }
        match problem {
            Some(Problem::Abandoned) => line!(Level::WARN, "a request was abandoned"),
            Some(Problem::Failed) => line!(Level::WARN, "a request has failed"),
            Some(Problem::PartlyFailed) => line!(Level::WARN, "a request has failed in part"),
            Some(Problem::Slow) => line!(Level::WARN, "a request was slow"),
            None => line!(Level::INFO, "a request was answered"),
        }
    }
}

impl Drop for Tracked<'_> {
    fn drop(&mut self) {
        if !self.is_reported && !self.arrival.is_long_poll {
            self.report(None, || None);
        }
    }
}

/// A batch or a transaction may have a harmless status although some of its items have failed.
fn fate(ending: Option<Ending>, notes: Notes) -> Fate {
    match ending {
        None | Some(Ending { status: 500.., .. }) => Fate::Failed,
        Some(_) if notes.unprocessed.is_some() => Fate::Failed,
        Some(ending) if ending.is_throttled || notes.has_throttled_item => Fate::Throttled,
        Some(_) => Fate::Served,
    }
}

fn cut(text: &str, bytes_max: usize) -> &str {
    &text[..text.floor_char_boundary(bytes_max)]
}

/// Rounds to a tenth.
fn milliseconds(duration: Duration) -> f64 {
    (duration.as_secs_f64() * 10_000.0).round() / 10.0
}

#[cfg(test)]
mod tests {
    use std::rc::Rc;

    use actix_web::test::TestRequest;
    use slipring_dynamo::alarm::Fates;
    use slipring_messages::TraceId;
    use slipring_metrics::Metrics;

    use super::*;
    use crate::Admission;

    /// Runs one request, and returns how the node's meters have counted it.
    async fn counted(serve: impl FnOnce(Tracked<'_>)) -> [u64; 3] {
        let metrics = Metrics::new();
        let entrance = Entrance::new(&Admission::default(), &metrics, &Rc::default());
        let http = TestRequest::post().to_http_request();
        let has_table = &|_: &str| true;
        let arrival =
            Arrival { http: &http, entrance: &entrance, id: &1, operation: "put", is_long_poll: false, has_table };
        request_scope::within(TraceId(1), async { serve(Tracked::begin(arrival, false)) }).await;
        let Fates { served, failed, throttled } = metrics.history.take_reading().fates;
        [served, failed, throttled]
    }

    fn answer(tracked: Tracked<'_>, status: u16) {
        let error = (status >= 400).then_some("error");
        tracked.end(Ending { status, error, is_throttled: status == 429, reply_bytes: 0 }, || None);
    }

    #[actix::test]
    async fn the_mistakes_of_clients_are_no_failures() {
        for (status, expected) in [(200, [1, 0, 0]), (412, [1, 0, 0]), (503, [0, 1, 0]), (429, [0, 0, 1])] {
            assert_eq!(counted(|tracked| answer(tracked, status)).await, expected, "{status}");
        }
        let exceed_rate = |mut tracked: Tracked<'_>| {
            tracked.is_over_rate = true;
            answer(tracked, 429);
        };
        assert_eq!(counted(exceed_rate).await, [0, 0, 0]);
    }

    #[actix::test]
    async fn abandoned_requests_and_parts_of_batches_are_failures() {
        assert_eq!(counted(|_| {}).await, [0, 1, 0]);
        let fail_an_item = |tracked: Tracked<'_>| {
            request_scope::note_unprocessed(&"no quorum");
            answer(tracked, 200);
        };
        assert_eq!(counted(fail_an_item).await, [0, 1, 0]);
        let throttle_an_item = |tracked: Tracked<'_>| {
            request_scope::note_throttled_item();
            answer(tracked, 200);
        };
        assert_eq!(counted(throttle_an_item).await, [0, 0, 1]);
    }
}
