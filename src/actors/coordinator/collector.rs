//! Collects the rows of one reply to a query or a scan, and filters the records that no replica
//! has filtered.

use std::sync::Arc;

use slipring_dynamo::versions::siblings::{Siblings, Version};
use slipring_item::CodecError;
use slipring_messages::client::GetError;
use slipring_messages::filtered::{BoundedPushdown, Row, RowPlace};
use slipring_messages::pushdown::{Evaluator, Verdict};
use slipring_storage::{Priority, Readers, Storage};
use slipring_wire::budget::PageBudget;
use tokio::sync::oneshot;

/// A filter may pass over this many bytes before the worker serves other requests. An item that
/// needs more goes to a reader's thread.
const PASSED_BYTES_MAX: usize = 256 << 10;

/// The rows so far. Without a pushdown, each has all visible versions of its item.
pub(super) struct Collector<'a> {
    pub(super) rows: Vec<Row>,
    pub(super) budget: PageBudget,
    limit: usize,
    /// The number and the total size of the items in the rows.
    items: usize,
    size: usize,
    has_left_out: bool,
    bounded: Option<(&'a BoundedPushdown, Evaluator<'a>)>,
    /// `None` if the engine is in memory.
    readers: Option<Arc<dyn Readers>>,
    passes: usize,
    passed_bytes: usize,
}

impl<'a> Collector<'a> {
    pub(super) fn new(
        limit: u32,
        budget: PageBudget,
        bounded: Option<&'a BoundedPushdown>,
        readers: Option<Arc<dyn Readers>>,
    ) -> Self {
        Self {
            rows: Vec::new(),
            budget,
            limit: limit.max(1) as usize,
            items: 0,
            size: 0,
            has_left_out: false,
            passes: bounded.map_or(0, |bounded| bounded.pushdown.passes()),
            bounded: bounded.map(|bounded| (bounded, bounded.pushdown.evaluator())),
            readers,
            passed_bytes: 0,
        }
    }

    pub(super) fn limit(&self) -> usize {
        self.limit
    }

    pub(super) fn items(&self) -> usize {
        self.items
    }

    fn max_size(&self) -> usize {
        self.bounded.as_ref().map_or(usize::MAX, |(bounded, _)| bounded.max_size)
    }

    /// Returns what is left of the request's pushdown.
    pub(super) fn bounded(&self) -> Option<BoundedPushdown> {
        let (bounded, _) = self.bounded.as_ref()?;
        Some(BoundedPushdown {
            pushdown: Arc::clone(&bounded.pushdown),
            max_size: bounded.max_size.saturating_sub(self.size),
            summable: bounded.summable.min(self.limit).saturating_sub(self.items),
        })
    }

    pub(super) fn has_room(&self) -> bool {
        self.items < self.limit && self.size <= self.max_size()
    }

    /// Whether the reply should go without another slice.
    pub(super) fn is_full(&self) -> bool {
        self.has_left_out || !self.has_room() || self.budget.is_mostly_used()
    }

    /// Returns how many more items are wanted, judging by the sizes of those so far.
    pub(super) fn room(&self) -> usize {
        let by_count = self.limit - self.items;
        let average = self.size.checked_div(self.items).unwrap_or(0);
        let by_size = self.max_size().saturating_sub(self.size).checked_div(average);
        // Too few would cost another round trip.
        by_size.map_or(by_count, |rows| by_count.min(rows.saturating_add(rows / 8 + 1)))
    }

    /// Adds a row that a replica has judged, if it fits. A sum must fit as a whole. It may not if
    /// its replica has not seen all earlier items, and the next read then begins with its items.
    pub(super) fn add(&mut self, place: RowPlace, verdict: Verdict) -> bool {
        let has_room = match &verdict {
            Verdict::Summed(_) => {
                self.items + verdict.items() <= self.limit && self.size + verdict.size() <= self.max_size()
            }
            _ => self.has_room(),
        };
        let fits = has_room && self.budget.admit(size_of::<Row>() + place.as_bytes().len() + verdict.payload_bytes());
        if fits {
            self.push(place, verdict);
        }
        self.has_left_out |= !fits;
        fits
    }

    /// Adds the row of a record, if it fits. Its `visible` versions hold no intent.
    pub(super) async fn add_record(
        &mut self,
        place: RowPlace,
        record: &Siblings,
        visible: Vec<Version>,
    ) -> Result<bool, GetError> {
        let fits = self.has_room() && self.budget.admit_record(place.as_bytes(), record);
        if fits {
            let verdict = self.judge(visible, record.payload_bytes()).await?;
            self.push(place, verdict);
        }
        self.has_left_out |= !fits;
        Ok(fits)
    }

    fn push(&mut self, place: RowPlace, verdict: Verdict) {
        self.items += verdict.items();
        self.size += verdict.size();
        self.rows.push(Row { place, verdict });
    }

    async fn judge(&mut self, visible: Vec<Version>, bytes: usize) -> Result<Verdict, GetError> {
        let Some((bounded, evaluator)) = &mut self.bounded else { return Ok(Verdict::Versions(visible)) };
        let damaged = |_: CodecError| GetError::Damaged;
        let work = self.passes * bytes;
        if let Some(readers) = self.readers.as_ref().filter(|_| work > PASSED_BYTES_MAX) {
            let (pushdown, (sender, verdict)) = (Arc::clone(&bounded.pushdown), oneshot::channel());
            let priority = if pushdown.is_costly() { Priority::CostlyPage } else { Priority::Page };
            let judge = move |_: &dyn Storage| pushdown.evaluator().judge(visible);
            readers.read(priority, judge, move |verdict| drop(sender.send(verdict)));
            let stopped = |_| GetError::Unavailable { reason: "the node is stopping".to_owned() };
            return verdict.await.map_err(stopped)?.map_err(damaged);
        }
        self.passed_bytes += work;
        if self.passed_bytes > PASSED_BYTES_MAX {
            self.passed_bytes = 0;
            tokio::task::yield_now().await;
        }
        evaluator.judge(visible).map_err(damaged)
    }
}
