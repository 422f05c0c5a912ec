//! What the code that serves a request notes about it, however deep in the call stack.
//!
//! Outside of a request, such as in the simulator, the notes go nowhere.

use std::cell::{Cell, RefCell};
use std::time::{Duration, Instant};

use slipring_item::Key;
use slipring_memory::Tenant;
use slipring_messages::TraceId;
use slipring_metrics::Units;
use smallvec::SmallVec;

tokio::task_local! {
    static SCOPE: Scope;
}

struct Scope {
    trace: TraceId,
    tenant: Cell<Tenant>,
    notes: Cell<Notes>,
    index: RefCell<Option<String>>,
    key: RefCell<NotedKey>,
    unprocessed_reason: RefCell<Option<String>>,
    units: RefCell<UnitsByTable>,
}

#[derive(Default)]
enum NotedKey {
    #[default]
    None,
    /// Most keys need no allocation.
    One(SmallVec<u8, 64>),
    Several,
}

type UnitsByTable = SmallVec<(String, Units), 1>;

/// The figures of a request so far.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Notes {
    /// How long it has waited for memory.
    pub(super) waited: Duration,
    /// How many items its pages have read.
    pub(super) scanned: Option<u64>,
    /// How many of them have passed the filter.
    pub(super) returned: Option<u64>,
    /// How many items of its batch have failed with a server error.
    pub(super) unprocessed: Option<u64>,
    /// Whether an item of its batch or transaction was throttled.
    pub(super) has_throttled_item: bool,
}

/// Runs `work` as the request with this trace id.
pub(super) fn within<F: Future>(trace: TraceId, work: F) -> impl Future<Output = F::Output> {
    let (tenant, notes, index, key, unprocessed_reason, units) = Default::default();
    SCOPE.scope(Scope { trace, tenant, notes, index, key, unprocessed_reason, units }, work)
}

pub(super) fn trace() -> Option<TraceId> {
    SCOPE.try_with(|scope| scope.trace).ok()
}

/// Returns whose share the request takes.
pub(super) fn tenant() -> Tenant {
    SCOPE.try_with(|scope| scope.tenant.get()).unwrap_or_default()
}

pub(super) fn note_tenant(tenant: Tenant) {
    let _ = SCOPE.try_with(|scope| scope.tenant.set(tenant));
}

pub(super) fn notes() -> Notes {
    SCOPE.try_with(|scope| scope.notes.get()).unwrap_or_default()
}

pub(super) fn index() -> Option<String> {
    SCOPE.try_with(|scope| scope.index.borrow().clone()).unwrap_or_default()
}

pub(super) fn note_index(name: &str) {
    let _ = SCOPE.try_with(|scope| scope.index.replace(Some(name.to_owned())));
}

/// Notes the encoded key of an item, or the partition key of a query.
pub(super) fn note_key(bytes: &[u8]) {
    let _ = SCOPE.try_with(|scope| {
        let mut noted = scope.key.borrow_mut();
        match &*noted {
            NotedKey::None => *noted = NotedKey::One(bytes.into()),
            NotedKey::One(known) if known[..] == *bytes => {}
            NotedKey::One(_) | NotedKey::Several => *noted = NotedKey::Several,
        }
    });
}

/// Returns the request's key, if it has exactly one.
pub(super) fn key() -> Option<Key> {
    let key = SCOPE.try_with(|scope| match &*scope.key.borrow() {
        NotedKey::One(bytes) => Key::from_bytes(bytes).ok(),
        NotedKey::None | NotedKey::Several => None,
    });
    key.unwrap_or_default()
}

pub(super) fn note_items(scanned: u64, returned: u64) {
    update(|notes| {
        *notes.scanned.get_or_insert(0) += scanned;
        *notes.returned.get_or_insert(0) += returned;
    });
}

/// Adds to the capacity units that the request has consumed in a table.
pub(super) fn note_units(table: &str, units: Units) {
    let _ = SCOPE.try_with(|scope| {
        let mut noted = scope.units.borrow_mut();
        match noted.iter_mut().find(|(name, _)| name == table) {
            Some((_, sum)) => *sum += units,
            None => noted.push((table.to_owned(), units)),
        }
    });
}

pub(super) fn take_units() -> UnitsByTable {
    SCOPE.try_with(|scope| scope.units.take()).unwrap_or_default()
}

/// Counts a failed item of a batch. Only the first one's reason is kept.
pub(super) fn note_unprocessed(reason: &impl ToString) {
    update(|notes| *notes.unprocessed.get_or_insert(0) += 1);
    let _ = SCOPE.try_with(|scope| {
        scope.unprocessed_reason.borrow_mut().get_or_insert_with(|| reason.to_string());
    });
}

pub(super) fn note_throttled_item() {
    update(|notes| notes.has_throttled_item = true);
}

pub(super) fn unprocessed_reason() -> Option<String> {
    SCOPE.try_with(|scope| scope.unprocessed_reason.borrow().clone()).unwrap_or_default()
}

/// Counts the time of `wait` as a wait for memory, even if the client hangs up meanwhile.
pub(super) async fn waiting_for_memory<F: Future>(wait: F) -> F::Output {
    let _timer = WaitTimer(Instant::now());
    wait.await
}

struct WaitTimer(Instant);

impl Drop for WaitTimer {
    fn drop(&mut self) {
        update(|notes| notes.waited += self.0.elapsed());
    }
}

fn update(change: impl FnOnce(&mut Notes)) {
    let _ = SCOPE.try_with(|scope| {
        let mut notes = scope.notes.get();
        change(&mut notes);
        scope.notes.set(notes);
    });
}
