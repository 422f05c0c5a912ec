//! Remembers long runs of keys that hold nothing but tombstones, such as the consumed part of a
//! queue, so that reads can leap over them. It is a cache: forgetting a run is always safe.

use std::ops::Range;

use rangemap::RangeSet;

/// Reading fewer tombstones again costs less than a round trip.
const TOMBSTONES_MIN: usize = 64;

/// With the longest keys, this many runs take 6 MiB.
const RUNS_MAX: usize = 1_024;

/// Storage keys from the start up to, but without, the end.
pub type KeySpan = Range<Vec<u8>>;

/// Returns the span that has only this key.
pub fn span_of(key: &[u8]) -> KeySpan {
    key.to_vec()..[key, &[0]].concat()
}

/// The runs of one shard.
#[derive(Default)]
pub struct DeadRuns(RangeSet<Vec<u8>>);

impl DeadRuns {
    /// Returns the parts of a span that may hold values, in ascending order.
    pub fn unknown(&self, span: &KeySpan) -> Vec<KeySpan> {
        self.0.gaps(span).collect()
    }

    /// Records that a span has no value, as the reading of this many tombstones has shown.
    pub fn learn(&mut self, span: KeySpan, tombstones: usize) {
        if tombstones >= TOMBSTONES_MIN || self.0.overlaps(&span) {
            self.0.insert(span.clone());
            self.make_room(&span.end);
        }
    }

    /// Records that a key may have a value now.
    pub fn revive(&mut self, key: &[u8]) {
        if !self.0.is_empty() {
            self.0.remove(span_of(key));
            self.make_room(key);
        }
    }

    /// Drops the run that follows a key, so that writes which cut up one run evict no other.
    fn make_room(&mut self, key: &[u8]) {
        if self.0.len() > RUNS_MAX {
            let next = self.0.iter().find(|run| run.start[..] > *key);
            let dropped = next.or(self.0.first()).expect("there are runs").clone();
            self.0.remove(dropped);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_into_a_run_neither_grow_the_cache_nor_evict_other_runs() {
        let mut runs = DeadRuns::default();
        runs.learn(vec![0]..vec![1], TOMBSTONES_MIN);
        runs.learn(vec![2]..vec![200], TOMBSTONES_MIN);
        for key in 1_000..5_000_u16 {
            runs.revive(&key.to_be_bytes());
        }
        assert_eq!(runs.0.len(), RUNS_MAX);
        assert_eq!(runs.unknown(&(vec![0]..vec![1])), []);
    }
}
