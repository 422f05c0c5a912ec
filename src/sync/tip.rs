//! Tells whether an empty page means that the reader of a shard has caught up. DynamoDB returns
//! many empty pages on the way through a quiet stretch, and does not say which time they cover.

/// A reader that gets a record of at most this age is at the tip of its shard.
const FRESH_MS: u64 = 5_000;

/// A reader is taken to be there after this many empty pages in a row, which take five minutes.
const EMPTY_PAGES_MAX: u32 = 1_200;

#[derive(Default)]
pub(super) struct Tip {
    was_fresh: bool,
    empty_pages: u32,
}

impl Tip {
    /// Notes the time of a page's last record, and returns it.
    pub(super) fn record(&mut self, made_ms: u64, now_ms: u64) -> u64 {
        *self = Self { was_fresh: now_ms.saturating_sub(made_ms) <= FRESH_MS, empty_pages: 0 };
        made_ms
    }

    /// Notes an empty page, and returns whether the shard has no unread record.
    pub(super) fn empty_page(&mut self) -> bool {
        self.empty_pages = self.empty_pages.saturating_add(1);
        self.was_fresh || self.empty_pages > EMPTY_PAGES_MAX
    }
}
