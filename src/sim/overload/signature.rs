//! Signs requests with AWS Signature Version 4, so that a node can tell its clients' keys apart.

use hmac::{Hmac, KeyInit as _, Mac as _};
use sha2::{Digest as _, Sha256};
use slipring_http::dynamodb::signature::AccessKey;
use slipring_util::calendar::utc;

use crate::world::http_port::HttpRequest;

const ALGORITHM: &str = "AWS4-HMAC-SHA256";
const SECRET: &str = "simulated";

pub(super) fn access_key(id: &str) -> AccessKey {
    AccessKey::new(id, SECRET)
}

/// Adds a date and a signature, which covers all headers.
pub(super) fn sign(request: &mut HttpRequest, key_id: &str, now_ms: u64) {
    let digits: String = utc(now_ms).chars().filter(char::is_ascii_digit).collect();
    let date = format!("{}T{}Z", &digits[..8], &digits[8..14]);
    let scope = format!("{}/local/dynamodb/aws4_request", &digits[..8]);
    request.headers.push(("x-amz-date", date.clone()));
    request.headers.sort();

    let names = request.headers.iter().map(|(name, _)| *name).collect::<Vec<_>>().join(";");
    let lines: Vec<String> = request.headers.iter().map(|(name, value)| format!("{name}:{value}")).collect();
    let canonical = format!("POST\n/\n\n{}\n\n{names}\n{}", lines.join("\n"), hash(&request.body));
    let text = format!("{ALGORITHM}\n{date}\n{scope}\n{}", hash(canonical.as_bytes()));

    let key = scope.split('/').fold(format!("AWS4{SECRET}").into_bytes(), |key, part| hmac(&key, part));
    let signature = hex::encode(hmac(&key, &text));
    let header = format!("{ALGORITHM} Credential={key_id}/{scope}, SignedHeaders={names}, Signature={signature}");
    request.headers.push(("authorization", header));
}

fn hash(bytes: &[u8]) -> String {
    hex::encode(Sha256::digest(bytes))
}

fn hmac(key: &[u8], text: &str) -> Vec<u8> {
    let mac = Hmac::<Sha256>::new_from_slice(key).expect("HMAC takes keys of any length");
    mac.chain_update(text).finalize().into_bytes().to_vec()
}
