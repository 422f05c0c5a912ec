//! The canonical request, which both client and server sign.
//!
//! ```text
//!   POST                                      method
//!   /                                         path, without . and .., encoded once more
//!   a=1&b=2                                   query, encoded and sorted
//!   host:localhost:8000                       the signed headers, one line each
//!   x-amz-target:DynamoDB_20120810.GetItem
//!
//!   host;x-amz-target                         their names
//!   e3b0c44298fc1c14...                       SHA-256 of the body
//! ```

use std::borrow::Cow;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, percent_encode};
use sha2::{Digest, Sha256};

use super::SignedRequest;
use super::presented::{Presented, SignatureLocation};
use super::query::raw_query;

/// What a client may send in place of the hash of the body.
const UNSIGNED_PAYLOAD: &[u8] = b"UNSIGNED-PAYLOAD";

/// A signature encodes everything but letters, digits and `-._~`.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

pub(super) fn canonical_request(request: &SignedRequest<'_>, presented: &Presented<'_>) -> Vec<u8> {
    let mut canonical = Vec::with_capacity(512);
    canonical.extend_from_slice(request.method.as_bytes());
    canonical.push(b'\n');
    canonical.extend_from_slice(canonical_path(request.path).as_bytes());
    canonical.push(b'\n');
    canonical.extend_from_slice(canonical_query(request.query, presented.place).as_bytes());
    canonical.push(b'\n');
    for name in presented.signed_headers.split(';') {
        write_header(request, name, &mut canonical);
    }
    canonical.push(b'\n');
    canonical.extend_from_slice(presented.signed_headers.as_bytes());
    canonical.push(b'\n');
    match request.header("x-amz-content-sha256") {
        Some(UNSIGNED_PAYLOAD) => canonical.extend_from_slice(UNSIGNED_PAYLOAD),
        // Always hash the body, so that a wrong hash from the client fails the signature check.
        _ => canonical.extend_from_slice(hex::encode(Sha256::digest(request.body)).as_bytes()),
    }
    canonical
}

/// Writes all values of a header on one line, with whitespace collapsed.
fn write_header(request: &SignedRequest<'_>, name: &str, canonical: &mut Vec<u8>) {
    let name = name.to_ascii_lowercase();
    canonical.extend_from_slice(name.as_bytes());
    canonical.push(b':');
    let values = request.headers.iter().filter(|(header, _)| *header == name);
    for (at, (_, value)) in values.enumerate() {
        if at > 0 {
            canonical.push(b',');
        }
        let words = value.split(u8::is_ascii_whitespace).filter(|word| !word.is_empty());
        for (at, word) in words.enumerate() {
            if at > 0 {
                canonical.push(b' ');
            }
            canonical.extend_from_slice(word);
        }
    }
    canonical.push(b'\n');
}

pub(super) fn canonical_path(path: &str) -> Cow<'_, str> {
    if path == "/" || path.is_empty() {
        return Cow::Borrowed("/");
    }
    let mut segments: Vec<&str> = Vec::new();
    for segment in path.split('/') {
        match segment {
            "" | "." => {}
            ".." => {
                segments.pop();
            }
            segment => segments.push(segment),
        }
    }
    let mut canonical: String = segments.iter().map(|segment| format!("/{}", encoded(segment.as_bytes()))).collect();
    // A trailing slash is kept, and the root always has one.
    if canonical.is_empty() || path.ends_with('/') {
        canonical.push('/');
    }
    Cow::Owned(canonical)
}

/// The query, sorted by its encoded names and values, without the signature itself.
fn canonical_query(query: &str, place: SignatureLocation) -> String {
    let normalized = |text| encoded(&Cow::from(percent_decode_str(text)));
    let mut pairs: Vec<(String, String)> = raw_query(query)
        .map(|(name, value)| (normalized(name), normalized(value)))
        .filter(|(name, _)| place == SignatureLocation::Header || name != "X-Amz-Signature")
        .collect();
    pairs.sort_unstable();
    let pairs: Vec<String> = pairs.into_iter().map(|(name, value)| format!("{name}={value}")).collect();
    pairs.join("&")
}

pub(super) fn encoded(bytes: &[u8]) -> String {
    percent_encode(bytes, RESERVED).to_string()
}
