//! Decides how many records go into one page, so that the page fits into a frame.

use slipring_dynamo::versions::siblings::Siblings;

/// The page size limit even with larger frames, because other messages wait behind a page.
const PAGE_MAX_BYTES: usize = 4 * 1024 * 1024;

/// An upper bound for an encoded version without its value, or for an encoded span of a context.
const VERSION_OVERHEAD_BYTES: usize = 64;

/// The bytes that one page may still take.
#[derive(Clone, Copy, Debug)]
pub struct PageBudget {
    max_bytes: usize,
    used_bytes: usize,
}

impl PageBudget {
    /// A page gets half of a frame, which leaves room for its cursor and for rough estimates.
    pub fn for_frame(frame_max_bytes: usize) -> Self {
        Self { max_bytes: PAGE_MAX_BYTES.min(frame_max_bytes / 2), used_bytes: 0 }
    }

    /// The same budget, lowered to `max_bytes` if it is larger.
    pub fn at_most(self, max_bytes: usize) -> Self {
        Self { max_bytes: self.max_bytes.min(max_bytes), ..self }
    }

    pub fn free_bytes(&self) -> usize {
        self.max_bytes.saturating_sub(self.used_bytes)
    }

    /// Counts a record of this size if it fits. The first record always fits, or a reader could
    /// never get past a large one.
    pub fn admit(&mut self, bytes: usize) -> bool {
        let fits = self.used_bytes == 0 || self.used_bytes + bytes <= self.max_bytes;
        if fits {
            self.used_bytes += bytes;
        }
        fits
    }

    /// Like [`admit`](Self::admit), for a record that is not encoded yet.
    pub fn admit_record(&mut self, key: &[u8], siblings: &Siblings) -> bool {
        let overhead = (siblings.versions().len() + siblings.context().spans().len()) * VERSION_OVERHEAD_BYTES;
        self.admit(key.len() + siblings.payload_bytes() + overhead)
    }

    /// Whether the page is full enough to be sent. Fetching more records would mostly be wasted.
    pub fn is_mostly_used(&self) -> bool {
        self.used_bytes > self.max_bytes / 2
    }
}

impl Default for PageBudget {
    fn default() -> Self {
        Self { max_bytes: PAGE_MAX_BYTES, used_bytes: 0 }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::PageBudget;

    proptest! {
        #[test]
        fn a_page_has_one_record_or_fits_into_half_a_frame(sizes in prop::collection::vec(1..800_usize, 1..20)) {
            let mut budget = PageBudget::for_frame(1_000);
            let page: Vec<usize> = sizes.iter().copied().take_while(|bytes| budget.admit(*bytes)).collect();
            let bytes: usize = page.iter().sum();
            prop_assert!(page.len() == 1 || (bytes > 0 && bytes <= 500));
            prop_assert!(sizes.get(page.len()).is_none_or(|refused| bytes + refused > 500));
        }
    }
}
