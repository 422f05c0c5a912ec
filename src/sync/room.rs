//! Bounds the memory of the replies that carry items. Only a few exist at a time, and one that is
//! too large is dropped unread and asked for again in smaller parts.

use std::cell::RefCell;
use std::collections::BTreeMap;

use slipring_item::Raw;
use tokio::sync::{Semaphore, SemaphorePermit};

use super::endpoint::Fault;
use super::error::SyncError;

const SLOTS: u32 = 8;
pub(super) const SLOT_BYTES: usize = 2 << 20;

/// The longest JSON of one item is about 18 MB, if it holds only numbers like 1E125. A stream's
/// record can have two images of it.
pub(super) const REPLY_MAX_BYTES: usize = 40 << 20;

/// The room for the replies to one operation.
pub(super) struct Room {
    slots: Semaphore,
    /// For the tables and streams whose replies were too large, how many items fit into a slot.
    fitting: RefCell<BTreeMap<String, usize>>,
}

/// A reply, which keeps its slot.
pub(super) struct Placed<'a> {
    pub(super) body: Raw,
    /// How many items it was asked for.
    pub(super) asked: usize,
    pub(super) slot: SemaphorePermit<'a>,
}

impl Room {
    pub(super) fn new() -> Self {
        Self { slots: Semaphore::new(SLOTS as usize), fitting: RefCell::default() }
    }

    /// Reads as many of the `wanted` items of a table or stream as fit. `send` gets their number,
    /// and the most bytes of its reply.
    pub(super) async fn read(
        &self,
        name: &str,
        wanted: usize,
        send: impl AsyncFn(usize, usize) -> Result<Raw, SyncError>,
    ) -> Result<Placed<'_>, SyncError> {
        let mut needs_all = false;
        loop {
            let (slots, reply_max) = if needs_all { (SLOTS, REPLY_MAX_BYTES) } else { (1, SLOT_BYTES) };
            let slot = self.slots.acquire_many(slots).await.expect("the room is never closed");
            let fitting = if needs_all { Some(1) } else { self.fitting.borrow().get(name).copied() };
            let asked = wanted.min(fitting.unwrap_or(usize::MAX));
            match send(asked, reply_max).await {
                Ok(body) => {
                    if asked < wanted && body.as_bytes().len() < SLOT_BYTES / 2 {
                        self.fitting.borrow_mut().insert(name.to_owned(), 2 * asked);
                    }
                    return Ok(Placed { body, asked, slot });
                }
                Err(SyncError::Request { fault: Fault::TooLarge, .. }) if !needs_all => {
                    self.fitting.borrow_mut().insert(name.to_owned(), asked.div_ceil(4));
                    needs_all = asked == 1;
                }
                Err(error) => return Err(error),
            }
        }
    }
}
