//! Bounds the entries in all logs that one worker leads. Followers hold the same entries, so this
//! bounds their memory too.

use std::collections::BTreeMap;

use slipring_item::TableId;

use crate::fair_share::is_within_share;

/// A table with a stream gets no more than this on any machine, because its shard must be able to
/// take the backlog of all leaders within a request's timeout.
const STREAMED_MAX_BYTES: usize = 8 << 20;

/// The sizes of each table's logs, in bytes.
#[derive(Debug, Default)]
pub struct Backlog {
    tables: BTreeMap<TableId, usize>,
    total: usize,
}

impl Backlog {
    /// Records that one of a table's logs has grown or shrunk.
    pub fn resize(&mut self, table: TableId, before: usize, after: usize) {
        self.total = self.total + after - before;
        let held = self.tables.entry(table).or_default();
        *held = *held + after - before;
        if *held == 0 {
            self.tables.remove(&table);
        }
    }

    /// Whether the logs hold a good part of what a table may have.
    pub fn is_filling(&self, capacity: usize) -> bool {
        self.total > capacity.min(STREAMED_MAX_BYTES) / 4
    }

    /// Whether the table may add an entry. Its first one always fits, so that no table can block
    /// another. The error is the size of the table's backlog.
    pub fn check(&self, table: TableId, has_stream: bool, bytes: usize, capacity: usize) -> Result<(), usize> {
        let Some(&held) = self.tables.get(&table) else { return Ok(()) };
        let outruns_stream = has_stream && held + bytes > STREAMED_MAX_BYTES;
        let fits = !outruns_stream && is_within_share(held, bytes, capacity.saturating_sub(self.total));
        if fits { Ok(()) } else { Err(held) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_with_a_backlog_slows_only_its_own_writers() {
        let mut backlog = Backlog::default();
        backlog.resize(TableId(1), 0, 400);
        backlog.resize(TableId(1), 0, 350);
        backlog.resize(TableId(2), 0, 10);
        assert_eq!(backlog.check(TableId(1), true, 50, 1_000), Err(750));
        assert_eq!(backlog.check(TableId(2), true, 50, 1_000), Ok(()));
        backlog.resize(TableId(1), 400, 0);
        assert_eq!(backlog.check(TableId(1), true, 50, 1_000), Ok(()));
    }
}
