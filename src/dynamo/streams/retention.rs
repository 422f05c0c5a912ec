//! The bounds on what a shard keeps.

/// How much a shard keeps.
#[derive(Clone, Copy, Debug)]
pub struct Retention {
    pub max_age_ms: u64,
    pub max_bytes: u64,
}

impl Retention {
    pub fn has_expired(&self, since_ms: u64, now_ms: u64) -> bool {
        now_ms.saturating_sub(since_ms) >= self.max_age_ms
    }
}
