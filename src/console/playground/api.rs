//! Calls the DynamoDB API as an SDK behind a load balancer would: the nodes take turns, and a
//! request that fails is sent to the next one. A new node gets its first turn once it is healthy.

use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use serde_json::Value;
use tokio::time::{Instant, sleep};

const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);

/// No attempt begins later than this. It outlasts the change of a leader.
const RETRY_FOR: Duration = Duration::from_secs(10);

/// The pause after each node has been tried.
const ROUND_PAUSE: Duration = Duration::from_millis(200);

/// An operation with its parameters. It must be safe to repeat.
pub(super) type Call = (&'static str, Value);

pub(super) struct Answer {
    pub(super) body: Value,
    pub(super) was_retried: bool,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum CallError {
    #[error("{name}: {message}")]
    Refused { name: String, message: String },
    #[error("{0}")]
    Unavailable(String),
}

pub(super) struct Api {
    http: reqwest::Client,
    nodes: Mutex<Vec<String>>,
    turn: AtomicUsize,
}

impl Api {
    pub(super) fn new() -> io::Result<Self> {
        // The client insists on a provider, although it uses no TLS. One may be installed already.
        #[expect(deprecated, reason = "the other one is a much larger library in C")]
        let _ = rustls::crypto::ring::default_provider().install_default();
        let http = reqwest::Client::builder().no_proxy().tls_certs_only([]).timeout(ATTEMPT_TIMEOUT);
        Ok(Self { http: http.build().map_err(io::Error::other)?, nodes: Mutex::default(), turn: AtomicUsize::new(0) })
    }

    /// A node that waits to be joined would refuse its share of the requests.
    pub(super) async fn add_node(&self, address: String) {
        let health = format!("http://{address}/health");
        while !self.http.get(&health).send().await.is_ok_and(|reply| reply.status().is_success()) {
            sleep(ROUND_PAUSE).await;
        }
        let mut nodes = self.nodes.lock();
        if !nodes.contains(&address) {
            nodes.push(address);
        }
    }

    pub(super) async fn call(&self, call: &Call) -> Result<Answer, CallError> {
        let turn = self.turn.fetch_add(1, Ordering::Relaxed);
        let began = Instant::now();
        let mut failure = None;
        while began.elapsed() < RETRY_FOR {
            let mut nodes = self.nodes.lock().clone();
            let first = turn % nodes.len().max(1);
            nodes.rotate_left(first);
            for node in &nodes {
                match self.attempt(node, call).await {
                    Err(CallError::Unavailable(reason)) => failure = Some(reason),
                    settled => return Ok(Answer { body: settled?, was_retried: failure.is_some() }),
                }
            }
            sleep(ROUND_PAUSE).await;
        }
        Err(CallError::Unavailable(failure.unwrap_or_else(|| "no node of the playground serves".to_owned())))
    }

    async fn attempt(&self, node: &str, (operation, parameters): &Call) -> Result<Value, CallError> {
        let no_answer = |_| CallError::Unavailable(format!("{node} does not answer"));
        let request = self
            .http
            .post(format!("http://{node}/"))
            .header("content-type", "application/x-amz-json-1.0")
            .header("x-amz-target", format!("DynamoDB_20120810.{operation}"))
            .body(parameters.to_string());
        let response = request.send().await.map_err(no_answer)?;
        let status = response.status();
        let body: Value = serde_json::from_slice(&response.bytes().await.map_err(no_answer)?).unwrap_or_default();
        if status.is_success() {
            return Ok(body);
        }
        let name = body["__type"].as_str().and_then(|name| name.rsplit('#').next()).unwrap_or_default().to_owned();
        let message = body["message"].as_str().unwrap_or_default().to_owned();
        match status.is_server_error() || name == "ThrottlingException" {
            true => Err(CallError::Unavailable(message)),
            false => Err(CallError::Refused { name, message }),
        }
    }
}
