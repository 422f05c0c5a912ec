//! Splits a query string into names and values.

use percent_encoding::percent_decode_str;

/// Returns the decoded names and values of a query. Invalid UTF-8 is replaced.
pub(super) fn decoded_query(query: &str) -> Vec<(String, String)> {
    let decoded = |text: &str| percent_decode_str(text).decode_utf8_lossy().into_owned();
    raw_query(query).map(|(name, value)| (decoded(name), decoded(value))).collect()
}

pub(super) fn raw_query(query: &str) -> impl Iterator<Item = (&str, &str)> {
    query.split('&').filter(|pair| !pair.is_empty()).map(|pair| pair.split_once('=').unwrap_or((pair, "")))
}
