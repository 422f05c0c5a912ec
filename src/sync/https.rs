//! Sends signed requests over HTTP or HTTPS. It follows no redirect and uses no proxy, so it only
//! contacts the endpoints that the user has named.

use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use chrono::DateTime;
use futures_util::future::LocalBoxFuture;
use object_store::aws::{AwsAuthorizer, AwsCredential};
use object_store::client::HttpRequest;
use reqwest::header::{CONTENT_TYPE, DATE, HeaderMap};
use reqwest::{Certificate, Client, Method, Response, StatusCode, Url};
use serde_json::Value;
use slipring_config::read_text;
use slipring_item::Raw;
use slipring_system::https_client::{direct_client, innermost_cause};

use super::credentials::Credentials;
use super::endpoint::{Endpoint, FOREIGN_CODE, Fault, Reply};
use super::error::SyncError;
use super::settings::{SideSettings, aws_region, parse_endpoint};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

const STREAM_OPERATIONS: [&str; 3] = ["DescribeStream", "GetShardIterator", "GetRecords"];

/// A server's message is cut to this many characters.
const MESSAGE_CHARS: usize = 400;

/// A real server.
pub(super) struct HttpEndpoint {
    client: Client,
    tables: Url,
    streams: Url,
    region: String,
    credentials: Credentials,
}

impl HttpEndpoint {
    /// Does not contact the server yet.
    pub(super) fn new(side: &str, settings: &SideSettings, timeout: Duration) -> Result<Self, SyncError> {
        settings.check(side)?;
        let tables = parse_endpoint(side, &settings.endpoint)?;
        let streams = parse_endpoint(side, settings.streams_endpoint.as_ref().unwrap_or(&settings.endpoint))?;
        let region = settings.region.as_deref().or(aws_region(&tables)).unwrap_or("us-east-1").to_owned();
        let needs_tls = tables.scheme() != "http" || streams.scheme() != "http";
        let mut builder = direct_client(needs_tls).connect_timeout(CONNECT_TIMEOUT).timeout(timeout);
        if let Some(path) = &settings.ca_file {
            builder = builder.tls_certs_merge(read_authorities(path)?);
        }
        let unusable = |error| SyncError::Settings(format!("no client for the {side}: {}", innermost_cause(&error)));
        Ok(Self {
            client: builder.build().map_err(unusable)?,
            tables,
            streams,
            region,
            credentials: Credentials::new(settings),
        })
    }

    async fn post(&self, operation: &'static str, body: Bytes, reply_max: usize) -> Result<Reply, Fault> {
        let (url, service) = match STREAM_OPERATIONS.contains(&operation) {
            true => (&self.streams, "DynamoDBStreams"),
            false => (&self.tables, "DynamoDB"),
        };
        let key = self.credentials.get().await.map_err(Fault::NoCredentials)?;
        let headers = self.signed(url, &format!("{service}_20120810.{operation}"), &body, &key);
        let headers = headers.map_err(|error| Fault::NotSent(error.to_string()))?;
        let response =
            self.client.post(url.clone()).headers(headers).body(body).send().await.map_err(transport_fault)?;
        let (status, date_ms) = (response.status(), date_ms(response.headers()));
        let body = Raw::parse(&read_body(response, reply_max).await?);
        if !status.is_success() {
            return Err(refusal(status, &body.map(|body| body.to_value()).unwrap_or_default(), &key));
        }
        let body = body.ok_or_else(|| Fault::NoAnswer("the reply is not JSON".to_owned()))?;
        Ok(Reply { body, date_ms })
    }

    fn signed(
        &self,
        url: &Url,
        target: &str,
        body: &Bytes,
        key: &AwsCredential,
    ) -> Result<HeaderMap, Box<dyn std::error::Error>> {
        let mut request = HttpRequest::new(body.clone().into());
        *request.method_mut() = Method::POST;
        *request.uri_mut() = url.as_str().parse()?;
        request.headers_mut().insert(CONTENT_TYPE, "application/x-amz-json-1.0".parse()?);
        request.headers_mut().insert("x-amz-target", target.parse()?);
        AwsAuthorizer::new(key, "dynamodb", &self.region).try_authorize(&mut request, None)?;
        Ok(request.into_parts().0.headers)
    }
}

impl Endpoint for HttpEndpoint {
    fn send(
        &self,
        operation: &'static str,
        request: Bytes,
        reply_max: usize,
    ) -> LocalBoxFuture<'_, Result<Reply, Fault>> {
        Box::pin(self.post(operation, request, reply_max))
    }

    fn forget_credentials(&self) {
        self.credentials.forget();
    }
}

fn read_authorities(path: &Path) -> Result<Vec<Certificate>, SyncError> {
    let unusable = |reason: String| SyncError::Settings(format!("the CA file {}: {reason}", path.display()));
    let text = read_text(path).map_err(unusable)?;
    let authorities = Certificate::from_pem_bundle(text.as_bytes()).ok().filter(|found| !found.is_empty());
    authorities.ok_or_else(|| unusable("it has no certificate in PEM form".to_owned()))
}

async fn read_body(mut response: Response, max_bytes: usize) -> Result<Bytes, Fault> {
    let announced = response.content_length().unwrap_or_default();
    if announced > max_bytes as u64 {
        return Err(Fault::TooLarge);
    }
    let mut body = Vec::with_capacity(announced as usize);
    while let Some(chunk) = response.chunk().await.map_err(transport_fault)? {
        if body.len() + chunk.len() > max_bytes {
            return Err(Fault::TooLarge);
        }
        body.extend_from_slice(&chunk);
    }
    Ok(body.into())
}

fn transport_fault(error: reqwest::Error) -> Fault {
    let mut cause = innermost_cause(&error);
    if cause.contains("invalid peer certificate") {
        cause += " (name a private CA with --ca-file)";
    }
    if error.is_connect() { Fault::NotSent(cause) } else { Fault::NoAnswer(cause) }
}

fn date_ms(headers: &HeaderMap) -> Option<u64> {
    let date = DateTime::parse_from_rfc2822(headers.get(DATE)?.to_str().ok()?).ok()?;
    date.timestamp_millis().try_into().ok()
}

/// A shorter secret is a stand-in's dummy, and taking it out would garble ordinary words.
const SECRET_MIN_BYTES: usize = 4;

/// AWS quotes a request whose signature is wrong, with its session token, so that is taken out.
fn refusal(status: StatusCode, body: &Value, key: &AwsCredential) -> Fault {
    let code = body["__type"].as_str().and_then(|name| name.rsplit('#').next());
    let message = body["message"].as_str().or(body["Message"].as_str());
    let mut message = message.unwrap_or("the reply gives no reason").to_owned();
    for secret in key.token.iter().chain([&key.secret_key]).filter(|secret| secret.len() >= SECRET_MIN_BYTES) {
        message = message.replace(secret, "(secret)");
    }
    let message = message.chars().take_while(|c| !c.is_control()).take(MESSAGE_CHARS).collect();
    Fault::Refused {
        status: status.as_u16(),
        code: code.map_or_else(|| format!("{FOREIGN_CODE}{status}"), str::to_owned),
        message,
    }
}
