//! Bounds the entries in all logs that one worker leads. Followers hold the same entries, so this
//! bounds their memory too.

use std::collections::BTreeMap;

use super::log::LogId;
use crate::dynamo::fair_share::is_within_share;
use crate::item::TableId;

/// A table with a stream gets no more than this on any machine, because its shard must be able to
/// take the backlog of all leaders within a request's timeout.
const STREAMED_MAX_BYTES: usize = 8 << 20;

/// The sizes of the logs, in bytes.
#[derive(Debug, Default)]
pub(crate) struct Backlog {
    logs: BTreeMap<LogId, usize>,
    tables: BTreeMap<TableId, usize>,
    total: usize,
}

impl Backlog {
    /// Records the size of a log, which is 0 if another node leads it. Returns its previous size.
    pub(crate) fn set(&mut self, id: LogId, bytes: usize) -> usize {
        let before = if bytes == 0 { self.logs.remove(&id) } else { self.logs.insert(id, bytes) }.unwrap_or(0);
        if before != bytes {
            self.total = self.total + bytes - before;
            let table = self.tables.entry(id.table).or_default();
            *table = *table + bytes - before;
            if *table == 0 {
                self.tables.remove(&id.table);
            }
        }
        before
    }

    /// Returns the table's logs that hold entries.
    pub(crate) fn logs_of(&self, table: TableId) -> Vec<LogId> {
        self.logs.keys().copied().filter(|id| id.table == table).collect()
    }

    /// Whether the table may add an entry. Its first one always fits, so that no table can block
    /// another. The error is the size of the table's backlog.
    pub(crate) fn check(&self, table: TableId, has_stream: bool, bytes: usize, capacity: usize) -> Result<(), usize> {
        let Some(&held) = self.tables.get(&table) else { return Ok(()) };
        let outruns_stream = has_stream && held + bytes > STREAMED_MAX_BYTES;
        let fits = !outruns_stream && is_within_share(held, bytes, capacity.saturating_sub(self.total));
        if fits { Ok(()) } else { Err(held) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dynamo::ring::PartitionId;

    #[test]
    fn a_table_with_a_backlog_slows_only_its_own_writers() {
        let mut backlog = Backlog::default();
        let log = |table, partition| LogId { partition: PartitionId(partition), table: TableId(table) };
        backlog.set(log(1, 0), 400);
        backlog.set(log(1, 1), 350);
        backlog.set(log(2, 0), 10);
        assert_eq!(backlog.check(TableId(1), true, 50, 1_000), Err(750));
        assert_eq!(backlog.check(TableId(2), true, 50, 1_000), Ok(()));
        backlog.set(log(1, 0), 0);
        assert_eq!(backlog.check(TableId(1), true, 50, 1_000), Ok(()));
    }
}
