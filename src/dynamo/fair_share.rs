//! Shares a capacity among tenants whose number is unknown.
//!
//! A tenant may hold a multiple of what is still free. So a busy one gets most of an idle node, and
//! several busy ones get equal parts and leave room for the next. Network switches share their
//! buffers in this way (Choudhury and Hahne, "Dynamic queue length thresholds", 1998).

/// A tenant alone gets three quarters.
const MULTIPLE: usize = 3;

/// Returns the most that one tenant can hold.
pub fn largest_share(capacity: usize) -> usize {
    capacity / (MULTIPLE + 1) * MULTIPLE
}

/// Returns the capacity of which one tenant can hold this much.
pub fn capacity_for(share: usize) -> usize {
    share.saturating_add(share / MULTIPLE)
}

/// Returns how much more a tenant that has `held` may take of what is `free`.
pub fn room(held: usize, free: usize) -> usize {
    if held == 0 { free } else { free.saturating_mul(MULTIPLE).saturating_sub(held) / (MULTIPLE + 1) }
}

/// Whether a tenant that has `held` may take `more` of what is `free`.
pub fn is_within_share(held: usize, more: usize, free: usize) -> bool {
    free.checked_sub(more).is_some_and(|left| held == 0 || held + more <= left.saturating_mul(MULTIPLE))
}
