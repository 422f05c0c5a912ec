//! Measures in items and bytes how far a restore or an import has come with its current table.

use std::sync::Arc;

use parking_lot::Mutex;
use slipring_backup::Entry;
use slipring_dynamo::progress::Standing;
use slipring_dynamo::stats::Count;
use slipring_item::TableName;
use slipring_messages::progress::Work;

/// The latest standing of a task. Clones share it, also across threads.
#[derive(Clone, Default)]
pub(super) struct Gauge(Arc<Mutex<Option<(Work, Standing)>>>);

impl Gauge {
    pub(super) fn show_checking(&self, table: &TableName, standing: Standing) {
        *self.0.lock() = Some((Work::Restore { table: table.to_string(), is_checking: true }, standing));
    }

    pub(super) fn show_writing(&self, table: &TableName, standing: Standing) {
        *self.0.lock() = Some((Work::Restore { table: table.to_string(), is_checking: false }, standing));
    }

    pub(super) fn clear(&self) {
        self.0.lock().take();
    }

    pub(super) fn read(&self) -> Option<(Work, Standing)> {
        self.0.lock().clone()
    }
}

/// What is known of a source before it is written.
#[derive(Clone, Copy, Debug)]
pub(super) enum Size {
    Unknown,
    Keys(u64),
    Counted(Count),
}

impl Size {
    pub(super) fn keys(self) -> Option<u64> {
        match self {
            Self::Unknown => None,
            Self::Keys(keys) => Some(keys),
            Self::Counted(count) => Some(count.items),
        }
    }
}

/// Counts entries as an import counts its items.
pub(super) fn count_of(entries: &[Entry]) -> Count {
    let bytes = entries.iter().flat_map(Entry::values).map(|value| value.item.len() as u64).sum();
    Count { items: entries.len() as u64, bytes }
}

/// What the runs of a restore have written of one source.
pub(super) struct Tally {
    size: Size,
    /// The keys that earlier runs have written. Their bytes are not recorded.
    earlier_keys: u64,
    written: Count,
}

impl Tally {
    pub(super) fn new(size: Size, earlier_keys: u64) -> Self {
        Self { size, earlier_keys, written: Count::default() }
    }

    pub(super) fn add(&mut self, written: Count) {
        self.written += written;
    }

    /// The parts of a source tell how far it has come only if its size is unknown.
    pub(super) fn standing(&self, [part, parts]: [usize; 2]) -> Standing {
        let mut done = self.estimate(self.earlier_keys);
        done += self.written;
        let left = match self.size {
            Size::Unknown => {
                let (partitions_done, partitions_left) = (part as u32, parts.saturating_sub(part) as u32);
                return Standing { partitions_done, partitions_left, done, left: None };
            }
            Size::Keys(keys) => self.estimate(keys.saturating_sub(done.items)),
            Size::Counted(total) => {
                Count { items: total.items.saturating_sub(done.items), bytes: total.bytes.saturating_sub(done.bytes) }
            }
        };
        Standing { done, left: Some(left), ..Standing::default() }
    }

    /// Takes these items to have the mean size of those that were counted.
    fn estimate(&self, items: u64) -> Count {
        let sample = if let Size::Counted(total) = self.size { total } else { self.written };
        let bytes = u128::from(sample.bytes) * u128::from(items) / u128::from(sample.items.max(1));
        Count { items, bytes: bytes as u64 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the standing of a run that writes 10 items of 50 bytes after 20 of an earlier run.
    fn resumed(size: Size) -> Standing {
        let mut tally = Tally::new(size, 20);
        tally.add(Count { items: 10, bytes: 500 });
        tally.standing([1, 4])
    }

    #[test]
    fn bytes_that_were_not_counted_are_estimated_from_those_that_were() {
        let import = resumed(Size::Counted(Count { items: 100, bytes: 1_000 }));
        assert_eq!(
            (import.done, import.left),
            (Count { items: 30, bytes: 700 }, Some(Count { items: 70, bytes: 300 }))
        );
        assert_eq!(resumed(Size::Keys(100)).total(), Some(Count { items: 100, bytes: 5_000 }));
    }

    #[test]
    fn a_source_of_unknown_size_is_measured_in_parts() {
        let Standing { partitions_done, partitions_left, left, .. } = resumed(Size::Unknown);
        assert_eq!((partitions_done, partitions_left, left), (1, 3, None));
    }
}
