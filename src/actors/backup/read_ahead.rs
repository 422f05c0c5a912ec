//! Reads the first slices of many ranges at once, so that a small table does not cost a round trip
//! for each partition. The smaller the slices are, the more are read together.

use std::collections::VecDeque;
use std::ops::Range;

use futures_util::future::try_join_all;
use slipring_messages::backup::HeldSlice;

/// The slices that are read together should have this many bytes and records at most.
const BYTES_MAX: usize = 1 << 20;
const RECORDS_MAX: usize = 1_024;

/// This bounds the memory if large ranges follow small ones.
const WIDTH_MAX: usize = 16;

pub(super) struct ReadAhead {
    /// Each slice with the number of its range.
    ready: VecDeque<(usize, HeldSlice)>,
    /// How many slices like each table's latest may be read together.
    widths: Vec<usize>,
}

impl ReadAhead {
    /// The ranges belong to this many tables in turn.
    pub(super) fn new(tables: usize) -> Self {
        Self { ready: VecDeque::new(), widths: vec![1; tables] }
    }

    /// Returns the first slice of the first of these ranges. The caller takes them in order.
    pub(super) async fn first_slice<E>(
        &mut self,
        ranges: Range<usize>,
        read: impl AsyncFn(usize) -> Result<HeldSlice, E>,
    ) -> Result<HeldSlice, E> {
        if self.ready.is_empty() {
            let numbers = ranges.clone().take(self.width_from(ranges.start));
            let slices = try_join_all(numbers.clone().map(|number| read(number))).await?;
            self.ready = numbers.zip(slices).collect();
        }
        let (number, slice) = self.ready.pop_front().expect("there is a range");
        assert_eq!(number, ranges.start, "the ranges are taken in order");
        self.learn(number, &slice);
        Ok(slice)
    }

    fn width_from(&self, first: usize) -> usize {
        let fits =
            |width: &usize| (first..first + width).all(|number| self.widths[number % self.widths.len()] >= *width);
        (1..=WIDTH_MAX).rfind(fits).unwrap_or(1)
    }

    fn learn(&mut self, number: usize, slice: &HeldSlice) {
        let table = number % self.widths.len();
        let fitting = (BYTES_MAX / (slice.bytes() + 1)).min(RECORDS_MAX / (slice.records.len() + 1));
        self.widths[table] = fitting.clamp(1, WIDTH_MAX.min(2 * self.widths[table]));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_tables_do_not_take_a_large_one_along() {
        let ahead = ReadAhead { widths: vec![16, 16, 16, 1], ..ReadAhead::new(4) };
        assert_eq!([0, 2, 3, 4].map(|first| ahead.width_from(first)), [3, 1, 1, 3]);
    }
}
