//! Notes the tables whose definitions a request has used, so that its refusal can be checked.
//!
//! Outside of [`noting`], the notes go nowhere.

use std::cell::RefCell;
use std::sync::Arc;

use slipring_messages::cluster::View;
use smallvec::SmallVec;

tokio::task_local! {
    static NOTES: RefCell<Notes>;
    static AUTHORIZED_VIEW: Option<Arc<View>>;
}

#[derive(Default)]
struct Notes {
    /// Each table as its place in a view, which takes no allocation.
    tables: SmallVec<(Arc<View>, usize), 2>,
    is_view_confirmed: bool,
}

/// Runs one request.
pub(super) fn noting<F: Future>(request: F) -> impl Future<Output = F::Output> {
    NOTES.scope(RefCell::default(), request)
}

/// Runs a request in the view in which the conditions of its policies were evaluated, if any.
/// Another table of the same name could have another partition key.
pub(super) fn authorized_in<F: Future>(view: Option<Arc<View>>, request: F) -> impl Future<Output = F::Output> {
    AUTHORIZED_VIEW.scope(view, request)
}

pub(super) fn authorized_view() -> Option<Arc<View>> {
    AUTHORIZED_VIEW.try_get().ok().flatten()
}

pub(super) fn note_table(view: &Arc<View>, name: &str) {
    if let Ok(at) = view.tables.place(name) {
        let _ = NOTES.try_with(|notes| notes.borrow_mut().tables.push((Arc::clone(view), at)));
    }
}

/// Returns the names of the tables, each with the view in which it was found.
pub(super) fn tables() -> Vec<(Arc<View>, String)> {
    let named = |(view, at): &(Arc<View>, usize)| (Arc::clone(view), view.tables[*at].name.to_string());
    NOTES.try_with(|notes| notes.borrow().tables.iter().map(named).collect()).unwrap_or_default()
}

pub(super) fn note_confirmed() {
    let _ = NOTES.try_with(|notes| notes.borrow_mut().is_view_confirmed = true);
}

/// Whether the view has been confirmed since the request began.
pub(super) fn is_view_confirmed() -> bool {
    NOTES.try_with(|notes| notes.borrow().is_view_confirmed).unwrap_or(false)
}
