//! Real connections to a server without actors: which it lets in, what it says to the others, and
//! how it ends.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::mpsc::channel;
use std::time::{Duration, Instant};

use tokio::sync::mpsc::unbounded_channel;

use crate::http::{Admission, CLIENT_TIMEOUT, Health, Server, Site};
use crate::metrics::Metrics;

const PATIENCE: Duration = Duration::from_secs(60);

/// A server on a thread of its own, which ends with the server.
struct Running {
    address: SocketAddr,
    server: Server,
    metrics: Metrics,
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
    let counts = metrics.clone();
    let thread = std::thread::spawn(move || {
        let (started, _workers) = unbounded_channel();
        actix_rt::System::new().block_on(async move {
            let site = Site { health: Health::default(), metrics: counts, admission, client_timeout };
            let server = super::start(listener, 2, &site, &started).unwrap();
            tell.send(server.clone()).unwrap();
            server.await.unwrap();
        });
    });
    Running { address, server: told.recv().unwrap(), metrics, thread }
}

impl Running {
    fn connect(&self) -> TcpStream {
        let stream = TcpStream::connect(self.address).unwrap();
        stream.set_read_timeout(Some(PATIENCE)).unwrap();
        stream
    }
}

/// Asks, and reads the whole answer.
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

/// Whether the other side closes without another word.
fn is_closed(stream: &mut TcpStream) -> bool {
    let mut rest = Vec::new();
    stream.read_to_end(&mut rest).map_or(true, |_| rest.is_empty())
}

/// Client libraries do so: five seconds, which are usual in servers, are too few.
#[test]
fn a_connection_may_rest_before_its_first_request_and_after_it() {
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
        assert!(matches!(ended, Ok(_) | Err(std::io::ErrorKind::ConnectionReset)), "{request}: {ended:?}");
    }
}

#[test]
fn one_connection_too_many_is_told_so_and_an_operator_still_sees_how_it_is() {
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
        assert!(begun.elapsed() < PATIENCE, "there is room again");
    }
    assert!(ask(&mut stays, "/kv/kv/a").contains("not_serving"));
}

#[test]
fn far_too_many_connections_are_closed_at_once() {
    let running = start(1);
    let many: Vec<TcpStream> = (0..60).map(|_| running.connect()).collect();
    let begun = Instant::now();
    while running.metrics.process.http_refused_connections.get() < 59 {
        assert!(begun.elapsed() < PATIENCE, "all have arrived");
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
        assert!(begun.elapsed() < PATIENCE, "it listens no more");
    }
    assert!(ask(&mut asks, "/health").contains("connection: close"));
    assert!(is_closed(&mut asks));
    assert!(!running.thread.is_finished());
    running.server.drain();
    assert!(is_closed(&mut rests));
    running.thread.join().unwrap();
}

/// A node that ended now would break it off, although its client has asked.
#[test]
fn a_connection_that_waits_at_the_listener_counts_as_open() {
    for _ in 0..10 {
        let running = start(10);
        let mut early = running.connect();
        write!(early, "GET /health HTTP/1.1\r\nHost: a\r\n\r\n").unwrap();
        running.server.close();
        // One that was accepted just before the close stays open behind its answer.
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
