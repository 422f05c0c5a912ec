//! Accepts connections, distributes them to the workers, and shuts down without losing a request.
//!
//! ```text
//!   listener ──▶ acceptor ──▶ the worker with the fewest connections ──▶ actix-http ──▶ the APIs
//!                   └─ `connection_slots` decides what happens over the connection limit
//!
//!   open ── close ──▶ no new connections; each reply is the last on its connection
//!        ── drain ──▶ idle connections are closed
//! ```
//!
//! Each reply is also the last while the node is not ready. A balancer of connections would
//! otherwise never get the chance to send that client to another node.
//!
//! actix-web's own server does not fit here. It cannot refuse connections, it cannot stop listening
//! while its workers keep running, and the workers host actors that are still needed after HTTP
//! stops.

use std::future::{Future, IntoFuture};
use std::io::{self, ErrorKind};
use std::net::{SocketAddr, TcpListener, TcpStream as StdStream};
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use actix_http::error::DispatchError;
use actix_http::{HttpService, KeepAlive, Protocol};
use actix_rt::Arbiter;
use actix_service::{IntoServiceFactory as _, Service, ServiceFactory as _, ServiceFactoryExt as _, map_config};
use actix_web::dev::{AppConfig, ServiceResponse};
use actix_web::http::ConnectionType;
use actix_web::{App, Error};
use parking_lot::{Mutex, MutexGuard};
use slipring_messages::Overloaded;
use slipring_metrics::ProcessMetrics;
use slipring_wire::tls::{Accepted, TlsPort};
use slipring_wire::transport::ByteStream;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::{Notify, watch};
use tokio::time::{sleep, timeout};
use tracing::{debug, error, warn};

use super::client_deadline::{serve_with_deadline, suspend_deadline};
use super::closing_listener::ignore_attempts;
use super::connection_slots::{CURRENT, Current, Occupant, Slots};
use super::hang_up::{HANG_UP, WatchedStream, while_connected};
use crate::health::Readiness;
use crate::held_reply::hold;
use crate::{Closed, Site, StoreHandle, Worker};

/// An idle connection is closed after this time. Client libraries keep idle connections for a
/// while. The shorter this timeout, the more often a request races with the close.
const IDLE_MAX: Duration = Duration::from_secs(30);

/// How long a closing connection waits for the client to read the end of its reply.
const DISCONNECT_MAX: Duration = Duration::from_secs(1);

/// The most displaced connections that may still be open.
const DISPLACED_MAX: usize = 8;

/// The maximum lifetime of a spare connection.
const SPARE_MAX: Duration = Duration::from_secs(5);

/// How long a closing server waits for TCP handshakes in progress: a few local round trips.
const HANDSHAKE_MAX: Duration = Duration::from_millis(10);

/// The pause after `accept` fails, for example because too many files are open.
const ACCEPT_RETRY: Duration = Duration::from_millis(100);

/// The shutdown phase of a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    Open,
    Closing,
    Draining,
}

/// The state that the acceptor, the workers and the connections share.
struct Traffic {
    phase: watch::Sender<Phase>,
    closing: Arc<AtomicBool>,
    open: AtomicUsize,
    slots: Arc<Mutex<Slots>>,
    max: usize,
    emptied: Notify,
    /// Whether the listener's backlog may still hold connections.
    accepting: watch::Sender<bool>,
    metrics: ProcessMetrics,
}

/// A handle to a running server. As a future, it completes once the server has been closed and its
/// last connection has ended.
#[derive(Clone)]
pub struct Server(Arc<Traffic>);

impl Server {
    /// Stops accepting connections, and closes each open connection after its next reply.
    ///
    /// Idle connections stay open, because a request may be in transit and would be lost.
    pub fn close(&self) {
        self.0.closing.store(true, Ordering::Relaxed);
        self.0.phase.send_if_modified(|phase| std::mem::replace(phase, Phase::Closing.max(*phase)) < Phase::Closing);
    }

    /// Closes the idle connections, and stops waiting for further requests on the others.
    pub fn drain(&self) {
        self.close();
        self.0.phase.send_replace(Phase::Draining);
    }

    /// Returns once the server is closed and no connection is open. A connection in the backlog
    /// counts as open, because its client may already have sent a request.
    pub async fn emptied(&self) {
        // This cannot fail, because `self` owns the sender.
        let _ = self.0.accepting.subscribe().wait_for(|accepting| !accepting).await;
        loop {
            let mut emptied = pin!(self.0.emptied.notified());
            // Register before checking the count, so that a close in between is not missed.
            emptied.as_mut().enable();
            if self.0.open.load(Ordering::Acquire) == 0 {
                return;
            }
            emptied.await;
        }
    }
}

impl IntoFuture for Server {
    type Output = io::Result<()>;
    type IntoFuture = Pin<Box<dyn Future<Output = io::Result<()>>>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move {
            self.0.reaches(Phase::Closing).await;
            self.emptied().await;
            Ok(())
        })
    }
}

impl Traffic {
    async fn reaches(&self, wanted: Phase) {
        // This cannot fail, because `self` owns the sender.
        let _ = self.phase.subscribe().wait_for(|phase| *phase >= wanted).await;
    }

    fn slots(&self) -> MutexGuard<'_, Slots> {
        self.slots.lock()
    }

    fn enter(self: &Arc<Self>, worker: &WorkerQueue) -> ConnectionSlot {
        self.open.fetch_add(1, Ordering::Relaxed);
        worker.open.fetch_add(1, Ordering::Relaxed);
        let mut slots = self.slots();
        let occupant = slots.enter(std::time::Instant::now());
        self.metrics.http_connections.set(slots.len() as i64);
        if occupant.is_spare {
            self.metrics.http_refused_connections.inc();
        }
        ConnectionSlot { traffic: Arc::clone(self), at_worker: Arc::clone(&worker.open), occupant }
    }

    /// Waits until the workers have closed the displaced connections, which still hold their files.
    async fn displaced_are_closed(&self) {
        while self.open.load(Ordering::Relaxed) > self.slots().len() + DISPLACED_MAX {
            sleep(Duration::from_millis(1)).await;
        }
    }
}

/// Counts one connection as open until it is dropped.
struct ConnectionSlot {
    traffic: Arc<Traffic>,
    at_worker: Arc<AtomicUsize>,
    occupant: Arc<Occupant>,
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        self.at_worker.fetch_sub(1, Ordering::Relaxed);
        let mut slots = self.traffic.slots();
        slots.leave(&self.occupant);
        self.traffic.metrics.http_connections.set(slots.len() as i64);
        if self.traffic.open.fetch_sub(1, Ordering::Release) == 1 {
            self.traffic.emptied.notify_waiters();
        }
    }
}

/// A connection on its way to a worker.
struct Arrival {
    stream: StdStream,
    slot: ConnectionSlot,
}

/// A worker, as the acceptor sees it.
struct WorkerQueue {
    open: Arc<AtomicUsize>,
    arrivals: UnboundedSender<Arrival>,
}

/// Starts the worker threads and the acceptor thread, and sends each [`Worker`] to `started`.
pub(crate) fn start(
    listener: TcpListener,
    workers: usize,
    site: &Site,
    started: &UnboundedSender<Worker>,
) -> io::Result<Server> {
    listener.set_nonblocking(true)?;
    let (metrics, max) = (site.metrics.process.clone(), site.admission.connections_max);
    metrics.http_connections_max.set(i64::try_from(max).unwrap_or(i64::MAX));
    let traffic = Arc::new(Traffic {
        phase: watch::Sender::new(Phase::Open),
        closing: Arc::default(),
        open: AtomicUsize::new(0),
        slots: Arc::new(Mutex::new(Slots::new(max))),
        max,
        emptied: Notify::new(),
        accepting: watch::Sender::new(true),
        metrics,
    });
    let mut queues = Vec::new();
    for _ in 0..workers {
        let (arrivals, arriving) = unbounded_channel();
        let (arbiter, store_handle) = (Arbiter::try_new()?, StoreHandle::of(&traffic.closing, site));
        let parts = (site.clone(), store_handle.clone(), Arc::clone(&traffic));
        arbiter.spawn_fn(move || drop(actix_rt::spawn(receive(arriving, parts))));
        queues.push(WorkerQueue { open: Arc::default(), arrivals });
        // The receiver is gone only when the process is ending.
        let _ = started.send(Worker { arbiter: arbiter.handle(), store_handle });
    }
    let acceptor = Acceptor { workers: queues, next: 0, traffic: Arc::clone(&traffic) };
    let accepting = Arc::clone(&traffic);
    Arbiter::try_new()?.spawn(async move {
        acceptor.accept_from(listener).await;
        accepting.accepting.send_replace(false);
    });
    Ok(Server(traffic))
}

struct Acceptor {
    workers: Vec<WorkerQueue>,
    next: usize,
    traffic: Arc<Traffic>,
}

impl Acceptor {
    async fn accept_from(mut self, listener: TcpListener) {
        let listener = match tokio::net::TcpListener::from_std(listener) {
            Ok(listener) => listener,
            Err(error) => return error!(%error, "the HTTP listener could not be started"),
        };
        let traffic = Arc::clone(&self.traffic);
        let mut closing = pin!(traffic.reaches(Phase::Closing));
        let mut is_failing = false;
        loop {
            let accepted = tokio::select! {
                biased;
                () = &mut closing => break,
                accepted = listener.accept() => accepted.and_then(|(stream, _)| stream.into_std()),
            };
            match accepted {
                Ok(stream) => {
                    is_failing = false;
                    self.deal(stream);
                    traffic.displaced_are_closed().await;
                }
                Err(error) if is_client_abort(&error) => {}
                Err(error) => {
                    // The error repeats until a file descriptor is free, so log it only once.
                    if !std::mem::replace(&mut is_failing, true) {
                        warn!(%error, "an HTTP connection could not be accepted");
                    }
                    sleep(ACCEPT_RETRY).await;
                }
            }
        }
        if let Ok(listener) = listener.into_std() {
            if let Err(error) = ignore_attempts(&listener) {
                // Some kernels allow it only to root, so an operator has nothing to mend.
                debug!(%error, "HTTP connections that arrive during shutdown may be reset");
            }
            sleep(HANDSHAKE_MAX).await;
            // The kernel has accepted these connections, and their clients may already have sent
            // requests.
            while let Ok((stream, _)) = listener.accept() {
                self.deal(stream);
            }
        }
    }

    /// Sends a connection to the worker with the fewest connections. Ties are broken round-robin.
    fn deal(&mut self, stream: StdStream) {
        let count = self.workers.len();
        let in_turn = (0..count).map(|at| (self.next + at) % count);
        let Some(at) = in_turn.min_by_key(|at| self.workers[*at].open.load(Ordering::Relaxed)) else { return };
        self.next = at + 1;
        let worker = &self.workers[at];
        // A worker is gone only when the process is ending.
        let _ = worker.arrivals.send(Arrival { stream, slot: self.traffic.enter(worker) });
    }
}

/// Returns whether the client gave up before its connection was accepted.
fn is_client_abort(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::ConnectionAborted | ErrorKind::ConnectionReset | ErrorKind::Interrupted)
}

/// Serves the connections of one worker.
async fn receive(
    mut arriving: UnboundedReceiver<Arrival>,
    (site, store_handle, traffic): (Site, StoreHandle, Arc<Traffic>),
) {
    let limit = Overloaded { limit: "limits.connections".to_owned(), max: traffic.max as u64 };
    let spare_handle = StoreHandle { shut: Some(Closed::Full(limit)), ..store_handle.clone() };
    let served = dispatcher(&site, store_handle, KeepAlive::Timeout(IDLE_MAX), &traffic).await;
    let full = dispatcher(&site, spare_handle, KeepAlive::Disabled, &traffic).await;
    let plain = dispatcher(&site, StoreHandle::shut(Closed::LacksTls), KeepAlive::Disabled, &traffic).await;
    let (Ok(served), Ok(full), Ok(plain)) = (served, full, plain) else {
        return error!("an HTTP worker did not start");
    };
    let shared = Rc::new((site, [served, full, plain]));
    while let Some(Arrival { stream, slot }) = arriving.recv().await {
        let shared = Rc::clone(&shared);
        actix_rt::spawn(async move {
            let (site, services) = &*shared;
            let current = Current { occupant: Arc::clone(&slot.occupant), slots: Arc::clone(&slot.traffic.slots) };
            let serving = CURRENT.scope(current, serve(stream, &slot, site, services));
            let serving = HANG_UP.scope(Arc::default(), serving);
            tokio::select! {
                biased;
                () = serving => {}
                () = slot.occupant.displaced.notified() => {}
            }
        });
    }
}

async fn serve(
    stream: StdStream,
    slot: &ConnectionSlot,
    site: &Site,
    [served, full, plain]: &[impl Service<Connection>; 3],
) {
    let address = stream.peer_addr().ok();
    let Some(accepted) = begun(stream, site.admission.tls.as_ref(), slot).await else { return };
    let Accepted { stream, lacks_tls, is_encrypted } = accepted;
    slot.occupant.is_encrypted.store(is_encrypted, Ordering::Relaxed);
    let service = match (lacks_tls, slot.occupant.is_spare) {
        (true, _) => plain,
        (false, true) => full,
        (false, false) => served,
    };
    let serving = serve_with_deadline(site.client_timeout, service.call((stream, Protocol::Http1, address)));
    match slot.occupant.is_spare {
        true => drop(timeout(SPARE_MAX, serving).await),
        false => serving.await,
    }
}

/// Keeps the connection from being displaced while `handler` runs, and notes whether its request is
/// one that only a client of the APIs can make.
async fn occupy(handler: impl Future<Output = Result<ServiceResponse, Error>>) -> Result<ServiceResponse, Error> {
    let occupant = CURRENT.with(|current| Arc::clone(&current.occupant));
    occupant.begin_request();
    let mut response = handler.await?;
    let path = response.request().path();
    let is_probe =
        path.starts_with("/health") || path == "/metrics" || (path == "/" && response.request().method().is_safe());
    occupant.end_request(!is_probe && !response.status().is_client_error(), std::time::Instant::now());
    if occupant.is_unwanted() {
        response.response_mut().head_mut().set_connection_type(ConnectionType::Close);
    }
    Ok(response)
}

/// Waits for the first bytes of a connection. One that stays idle is closed silently, because an
/// unsolicited response confuses clients.
async fn begun(stream: StdStream, tls: Option<&TlsPort>, slot: &ConnectionSlot) -> Option<Accepted> {
    stream.set_nonblocking(true).ok()?;
    // Otherwise the end of a reply waits for the client's delayed acknowledgement.
    stream.set_nodelay(true).ok()?;
    let stream = TcpStream::from_std(stream).ok()?;
    let watched = |stream| WatchedStream { stream, hang_up: HANG_UP.get() };
    let idle_timeout = if slot.occupant.is_spare { SPARE_MAX } else { IDLE_MAX };
    let accepted = async {
        let Some(tls) = tls else {
            stream.readable().await?;
            return Ok(Accepted { stream: Box::new(watched(stream)), lacks_tls: false, is_encrypted: false });
        };
        let Accepted { stream, lacks_tls, is_encrypted } = tls.accept_over(stream, watched).await?;
        // Only a read shows whether a request follows the handshake. Larger reads skip this buffer.
        let mut stream = BufReader::with_capacity(1, stream);
        stream.fill_buf().await?;
        io::Result::Ok(Accepted { stream: Box::new(stream), lacks_tls, is_encrypted })
    };
    tokio::select! {
        biased;
        accepted = timeout(idle_timeout, accepted) => accepted.ok()?.ok(),
        () = slot.traffic.reaches(Phase::Draining) => None,
    }
}

/// A connection as actix-http takes it.
type Connection = (Box<dyn ByteStream>, Protocol, Option<SocketAddr>);

/// Builds the service that reads requests from connections and passes them to the APIs behind
/// `store_handle`.
async fn dispatcher(
    site: &Site,
    store_handle: StoreHandle,
    keep_alive: KeepAlive,
    traffic: &Arc<Traffic>,
) -> Result<impl Service<Connection, Response = (), Error = DispatchError> + use<>, ()> {
    let (closing, draining) = (Arc::clone(&traffic.closing), Arc::clone(traffic));
    let replies = site.admission.memory.replies.clone();
    let app = App::new().configure(|config| site.register(config, store_handle));
    let late_writes = site.metrics.late_writes.clone();
    let app = app.wrap_fn(move |request, routes| {
        // The console acts for a person, who repeats nothing through another node.
        let may_write = !request.method().is_safe() && !request.path().starts_with("/console");
        let handler = while_connected(may_write, routes.call(request), late_writes.clone());
        occupy(suspend_deadline(handler))
    });
    let readiness = Rc::new(Readiness::of(site.health.clone()));
    let surfaces = app.into_factory();
    let surfaces = surfaces.map_err(|error: Error| error.error_response()).map(move |mut answer: ServiceResponse| {
        if closing.load(Ordering::Relaxed) || !readiness.is_ready() {
            answer.response_mut().head_mut().set_connection_type(ConnectionType::Close);
        }
        hold(answer, &replies)
    });
    let http = HttpService::build()
        .keep_alive(keep_alive)
        .client_request_timeout(IDLE_MAX)
        .client_disconnect_timeout(DISCONNECT_MAX)
        // When a client disconnects, drop its running handler. This matters most for long polls.
        .h1_allow_half_closed(false)
        .graceful_shutdown_signal(move || {
            let draining = Arc::clone(&draining);
            async move { draining.reaches(Phase::Draining).await }
        });
    http.finish(map_config(surfaces, |()| AppConfig::default())).new_service(()).await
}

/// Tests admission and shutdown with real connections to a server without actors.
#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::io::{Read as _, Write as _};
    use std::net::{SocketAddr, TcpListener, TcpStream};
    use std::sync::mpsc::channel;
    use std::time::{Duration, Instant};

    use slipring_metrics::Metrics;
    use tokio::sync::mpsc::unbounded_channel;

    use crate::{Admission, CLIENT_TIMEOUT, Health, Server, Site};

    const TIMEOUT: Duration = Duration::from_secs(60);

    /// A server on a thread of its own, which ends with the server.
    struct Running {
        address: SocketAddr,
        server: Server,
        metrics: Metrics,
        health: Health,
        thread: std::thread::JoinHandle<()>,
    }

    fn start(connections_max: usize) -> Running {
        start_with_timeout(connections_max, CLIENT_TIMEOUT)
    }

    fn start_with_timeout(connections_max: usize, client_timeout: Duration) -> Running {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let (metrics, admission) = (Metrics::new(), Admission { connections_max, ..Admission::default() });
        let (tell, told) = channel();
        let health = Health::default();
        let site = Site { health: health.clone(), metrics: metrics.clone(), admission, client_timeout };
        let thread = std::thread::spawn(move || {
            let (started, _workers) = unbounded_channel();
            actix_rt::System::new().block_on(async move {
                let server = super::start(listener, 2, &site, &started).unwrap();
                tell.send(server.clone()).unwrap();
                server.await.unwrap();
            });
        });
        Running { address, server: told.recv().unwrap(), metrics, health, thread }
    }

    impl Running {
        fn connect(&self) -> TcpStream {
            let stream = TcpStream::connect(self.address).unwrap();
            stream.set_read_timeout(Some(TIMEOUT)).unwrap();
            stream
        }
    }

    /// Sends a GET request, and reads the whole response.
    fn ask(stream: &mut TcpStream, path: &str) -> String {
        write!(stream, "GET {path} HTTP/1.1\r\nHost: a\r\n\r\n").unwrap();
        let (mut answer, mut byte) = (Vec::new(), [0]);
        while !answer.ends_with(b"\r\n\r\n") {
            stream.read_exact(&mut byte).unwrap();
            answer.push(byte[0]);
        }
        let head = String::from_utf8(answer).unwrap().to_ascii_lowercase();
        let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")).unwrap();
        let mut body = vec![0; length.parse().unwrap()];
        stream.read_exact(&mut body).unwrap();
        head + &String::from_utf8(body).unwrap()
    }

    /// Returns whether the server closes the connection without sending more.
    fn is_closed(stream: &mut TcpStream) -> bool {
        let mut rest = Vec::new();
        stream.read_to_end(&mut rest).map_or(true, |_| rest.is_empty())
    }

    /// Client libraries leave connections idle for longer than the five seconds that servers
    /// usually allow.
    #[test]
    #[ignore = "slow"]
    fn a_connection_may_idle_before_and_after_its_first_request() {
        let running = start(10);
        let mut stream = running.connect();
        for _ in 0..2 {
            std::thread::sleep(Duration::from_secs(6));
            assert!(ask(&mut stream, "/health").starts_with("http/1.1 200"));
        }
    }

    #[test]
    fn a_client_that_stops_within_a_request_loses_its_connection() {
        let running = start_with_timeout(10, Duration::from_secs(1));
        let unfinished = [
            "POST / HTT",
            "GET /health HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\n{",
            "GET /metrics HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n9\r\n{",
            "PUT /nowhere HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n9\r\n{",
        ];
        let streams = unfinished.map(|request| {
            let mut stream = running.connect();
            write!(stream, "GET /health HTTP/1.1\r\nHost: a\r\n\r\n").unwrap();
            stream.read_exact(&mut [0]).unwrap();
            stream.write_all(request.as_bytes()).unwrap();
            stream
        });
        for (mut stream, request) in streams.into_iter().zip(unfinished) {
            let ended = stream.read_to_end(&mut Vec::new()).map_err(|error| error.kind());
            assert_matches!(ended, Ok(_) | Err(std::io::ErrorKind::ConnectionReset), "{request}: {ended:?}");
        }
    }

    #[test]
    fn a_connection_over_the_limit_gets_429_but_health_still_answers() {
        let running = start(2);
        let mut served = [running.connect(), running.connect()];
        for stream in &mut served {
            assert!(ask(stream, "/kv/kv/a").contains("not_serving"));
        }
        let mut refused = running.connect();
        let answer = ask(&mut refused, "/kv/kv/a");
        assert!(answer.starts_with("http/1.1 429") && answer.contains("limits.connections = 2"), "{answer}");
        assert!(is_closed(&mut refused));
        assert!(ask(&mut running.connect(), "/health").starts_with("http/1.1 200"));
        assert!(running.metrics.process.http_refused_connections.get() >= 2);
        let [gone, mut stays] = served;
        drop(gone);
        let begun = Instant::now();
        while !ask(&mut running.connect(), "/kv/kv/a").contains("not_serving") {
            assert!(begun.elapsed() < TIMEOUT, "there is room again");
        }
        assert!(ask(&mut stays, "/kv/kv/a").contains("not_serving"));
    }

    #[test]
    fn far_too_many_connections_are_closed_at_once() {
        let running = start(1);
        let many: Vec<TcpStream> = (0..60).map(|_| running.connect()).collect();
        let begun = Instant::now();
        while running.metrics.process.http_refused_connections.get() < 59 {
            assert!(begun.elapsed() < TIMEOUT, "all have arrived");
            std::thread::sleep(Duration::from_millis(5));
        }
        let open = running.metrics.process.http_connections.get();
        assert!(open <= 33, "{open} of {} are open", many.len());
    }

    #[test]
    fn a_server_that_closes_answers_once_more_on_each_connection() {
        let running = start(10);
        let (mut asks, mut rests) = (running.connect(), running.connect());
        for stream in [&mut asks, &mut rests] {
            assert!(!ask(stream, "/health").contains("connection: close"));
        }
        running.server.close();
        let begun = Instant::now();
        while TcpStream::connect(running.address).is_ok() {
            assert!(begun.elapsed() < TIMEOUT, "it listens no more");
        }
        assert!(ask(&mut asks, "/health").contains("connection: close"));
        assert!(is_closed(&mut asks));
        assert!(!running.thread.is_finished());
        running.server.drain();
        assert!(is_closed(&mut rests));
        running.thread.join().unwrap();
    }

    #[test]
    fn each_reply_is_the_last_on_its_connection_while_the_node_is_not_ready() {
        let running = start(10);
        let is_last = |stream: &mut TcpStream| ask(stream, "/kv/kv/a").contains("connection: close");
        let mut kept = running.connect();
        assert!(!is_last(&mut kept));
        running.health.set_connecting(true);
        let begun = Instant::now();
        while !is_last(&mut kept) {
            assert!(begun.elapsed() < TIMEOUT, "the worker notices");
            std::thread::sleep(Duration::from_millis(5));
        }
        assert!(is_closed(&mut kept));
        running.health.set_connecting(false);
        assert!(!is_last(&mut running.connect()));
    }

    /// Exiting now would reset the connection, although its client has sent a request.
    #[test]
    fn a_connection_that_waits_at_the_listener_counts_as_open() {
        for _ in 0..10 {
            let running = start(10);
            let mut early = running.connect();
            write!(early, "GET /health HTTP/1.1\r\nHost: a\r\n\r\n").unwrap();
            running.server.close();
            // A connection that was accepted just before the close stays open after its reply.
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
            runtime.block_on(async {
                let _ = tokio::time::timeout(Duration::from_secs(1), running.server.emptied()).await;
            });
            early.set_nonblocking(true).unwrap();
            let mut answer = [0; 12];
            early.read_exact(&mut answer).expect("the answer is there");
            assert_eq!(&answer, b"HTTP/1.1 200");
        }
    }
}
