//! Keeps a form from acting twice if its request is sent again.
//!
//! A browser repeats a request by itself when a connection that it has used before breaks, and so
//! do some proxies. The script therefore gives each submission a key, which the node remembers.

use std::cell::RefCell;
use std::collections::VecDeque;

use slipring_http::relay::Request;
use thiserror::Error;
use xxhash_rust::xxh3::xxh3_128;

/// A repeat follows within seconds, so this many keys reach back far enough.
const KEYS_MAX: usize = 1_024;

/// Why a request was not carried out.
#[derive(Debug, Error)]
pub(crate) enum Repeat {
    #[error("this request has arrived before, and its answer was lost: check what it has done before you repeat it")]
    Resent,
    /// A reload or the Back button would send such a form again.
    #[error("nothing was done, because the page's scripts were not running: go back, and try again")]
    WithoutScript,
}

/// The hashes of the latest keys, the newest first.
#[derive(Default)]
pub(crate) struct Submissions(RefCell<VecDeque<u128>>);

impl Submissions {
    /// Admits each submission once.
    pub(crate) fn admit(&self, request: &Request) -> Result<(), Repeat> {
        if request.header("sec-fetch-mode") == Some("navigate") {
            return Err(Repeat::WithoutScript);
        }
        let Some(key) = request.header("idempotency-key") else { return Ok(()) };
        let hash = xxh3_128(key.as_bytes());
        let mut known = self.0.borrow_mut();
        if known.contains(&hash) {
            return Err(Repeat::Resent);
        }
        known.push_front(hash);
        known.truncate(KEYS_MAX);
        Ok(())
    }
}
