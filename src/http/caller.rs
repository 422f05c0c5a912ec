//! Authenticates a request by its signature. All APIs use this when access keys are configured.

use std::time::SystemTime;

use actix_web::HttpRequest;

use super::dynamodb::ApiError;
use super::dynamodb::signature::{AccessKey, Identity, SignedRequest, verify};

/// Verifies the signature of a request. It covers the method, path, query, signed headers and body.
/// Returns the key that has signed, and the region that it has signed for.
pub(super) fn identify<'a>(
    request: &HttpRequest,
    body: &[u8],
    keys: &'a [AccessKey],
    now: SystemTime,
) -> Result<(&'a AccessKey, String), ApiError> {
    let signed = SignedRequest {
        method: request.method().as_str(),
        path: request.uri().path(),
        query: request.uri().query().unwrap_or_default(),
        headers: request.headers().iter().map(|(name, value)| (name.as_str(), value.as_bytes())).collect(),
        body,
    };
    let Identity { access_key_id, region } = verify(&signed, keys, now)?;
    let key = keys.iter().find(|key| key.id() == access_key_id).ok_or(ApiError::UnrecognizedClient)?;
    Ok((key, region))
}
