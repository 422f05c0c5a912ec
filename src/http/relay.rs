//! Passes the requests below `/console` to the console's thread, so that no page delays a worker.

use std::io;
use std::net::TcpListener;

use actix_web::dev::Payload;
use actix_web::http::header::{self, HeaderMap, HeaderName};
use actix_web::http::{Method, StatusCode};
use actix_web::{App, HttpRequest, HttpResponse, HttpServer, web};
use bytes::Bytes;
use futures_util::{Stream, StreamExt as _, stream};
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

use super::body::BODY_DEADLINE;
use super::connections::client_deadline::{pause_deadline, restart_deadline};
use super::entrance::client_address;
use super::surface::{self, Surface};

/// How many chunks of a body may wait for their reader.
const CHUNKS_MAX: usize = 2;

/// This much of an unwanted body is read, because a client that still sends may miss the reply.
const DISCARDED_BYTES_MAX: usize = 16 << 20;

const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
                      form-action 'self'; base-uri 'none'; frame-ancestors 'none'";

/// The way to the console.
#[derive(Clone, Debug)]
pub struct Relay(pub mpsc::UnboundedSender<Exchange>);

impl Relay {
    /// Serves nothing but the console, until the process is told to stop. No reply may be streamed.
    pub async fn serve_alone(self, listener: TcpListener) -> io::Result<()> {
        let application = move || {
            let endpoint = ConsoleEndpoint { relay: self.clone(), refusal: None };
            App::new().configure(|config| endpoint.register(config)).service(web::redirect("/", "console/"))
        };
        HttpServer::new(application).workers(1).shutdown_timeout(1).listen(listener)?.run().await
    }
}

/// A request, and the channel for its reply.
pub struct Exchange {
    pub request: Request,
    pub body: Chunks,
    pub reply: oneshot::Sender<Reply>,
}

pub struct Request {
    pub method: Method,
    /// The path after `/console/`.
    pub path: String,
    pub query: String,
    pub headers: HeaderMap,
    /// Where the request comes from, for the log.
    pub address: String,
}

impl Request {
    /// Returns a header's value, unless it is missing or not ASCII.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }
}

pub struct Reply {
    pub status: StatusCode,
    pub(crate) headers: Vec<(HeaderName, String)>,
    pub(crate) body: ReplyBody,
}

impl Reply {
    /// Has the headers that keep a browser from doing more than showing the body.
    pub fn new(content_type: &str, body: ReplyBody) -> Self {
        let headers = [
            (header::CONTENT_TYPE, content_type),
            (header::CONTENT_SECURITY_POLICY, POLICY),
            (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
            (header::CROSS_ORIGIN_RESOURCE_POLICY, "same-origin"),
            // With `no-referrer`, browsers would also withhold the `Origin` of our own forms.
            (header::REFERRER_POLICY, "same-origin"),
            (header::CACHE_CONTROL, "no-store"),
        ];
        Self { status: StatusCode::OK, headers: headers.map(|(name, value)| (name, value.to_owned())).into(), body }
    }

    pub fn empty(status: StatusCode) -> Self {
        Self::new("text/plain", ReplyBody::Whole(Bytes::new())).with_status(status)
    }

    pub fn with_status(self, status: StatusCode) -> Self {
        Self { status, ..self }
    }

    /// Sets a header, in place of an earlier value.
    pub fn with_header(mut self, name: HeaderName, value: impl Into<String>) -> Self {
        self.headers.retain(|(own, _)| *own != name);
        self.headers.push((name, value.into()));
        self
    }
}

pub enum ReplyBody {
    Whole(Bytes),
    Streamed(Chunks),
}

/// A body that travels between threads. Its sender ends it with `None`, so that a body that is cut
/// off never looks complete.
pub struct Chunks(mpsc::Receiver<Option<Bytes>>);

impl Chunks {
    pub fn channel() -> (mpsc::Sender<Option<Bytes>>, Self) {
        let (sender, receiver) = mpsc::channel(CHUNKS_MAX);
        (sender, Self(receiver))
    }

    /// Returns the next chunk, or `None` at the end.
    pub async fn next(&mut self) -> io::Result<Option<Bytes>> {
        self.0.recv().await.ok_or_else(|| io::Error::new(io::ErrorKind::UnexpectedEof, "the transfer was cut off"))
    }

    /// The client's deadline runs only while the body waits for the client to read.
    fn into_stream(self) -> impl Stream<Item = io::Result<Bytes>> {
        stream::try_unfold(self, async |mut chunks| {
            pause_deadline();
            let chunk = chunks.next().await;
            restart_deadline();
            Ok(chunk?.map(|bytes| (bytes, chunks)))
        })
    }
}

/// The console's entry on one worker.
pub(super) struct ConsoleEndpoint {
    pub(super) relay: Relay,
    /// If set, every request is refused in this way.
    pub(super) refusal: Option<(StatusCode, String)>,
}

impl ConsoleEndpoint {
    pub(super) fn register(self, config: &mut web::ServiceConfig) {
        surface::register(self, web::service(["/console", "/console/{rest:.*}"]), config);
    }
}

impl Surface for ConsoleEndpoint {
    async fn serve(&self, request: &HttpRequest, payload: Payload) -> HttpResponse {
        if let Some((status, reason)) = &self.refusal {
            return HttpResponse::build(*status).content_type("text/plain; charset=utf-8").body(reason.clone());
        }
        let Some(path) = request.path().strip_prefix("/console/") else {
            // Like all links of the console, this one is relative, so that it works behind a proxy.
            return HttpResponse::SeeOther().insert_header(("location", "console/")).finish();
        };
        let request = Request {
            method: request.method().clone(),
            path: path.to_owned(),
            query: request.query_string().to_owned(),
            headers: request.headers().clone(),
            address: client_address(request),
        };
        let ((chunks, body), (reply, replied)) = (Chunks::channel(), oneshot::channel());
        // If the console is gone, `replied` fails.
        let _ = self.relay.0.send(Exchange { request, body, reply });
        let ((), Ok(Reply { status, headers, body })) = tokio::join!(forward(payload, chunks), replied) else {
            return HttpResponse::ServiceUnavailable().finish();
        };
        let mut response = HttpResponse::build(status);
        for header in headers {
            response.append_header(header);
        }
        match body {
            ReplyBody::Whole(bytes) => response.body(bytes),
            ReplyBody::Streamed(chunks) => response.streaming(chunks.into_stream()),
        }
    }
}

async fn forward(mut payload: Payload, chunks: mpsc::Sender<Option<Bytes>>) {
    let mut discarded = 0;
    while discarded <= DISCARDED_BYTES_MAX {
        let Ok(Ok(chunk)) = timeout(BODY_DEADLINE, payload.next()).await.map(Option::transpose) else { return };
        let length = chunk.as_ref().map(Bytes::len);
        let is_unwanted = chunks.send(chunk).await.is_err();
        let Some(length) = length else { return };
        discarded += if is_unwanted { length } else { 0 };
    }
}
