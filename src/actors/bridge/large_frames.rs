//! Keeps a link open while a large frame crosses it. Pings and their answers queue behind that
//! frame, so a busy peer would look dead, and lose its requests in flight and its leaderships.

use std::cell::Cell;
use std::time::Duration;

use slipring_wire::frame::FrameKind;
use slipring_wire::outbox::Outbox;
use tokio::time::Instant;

use super::peer_register::Entry;

/// A longer frame may arrive in several packets, and is no ping.
pub(super) const SMALL_FRAME_BYTES: usize = 1_024;

/// The least time between two receipts.
const RECEIPT_INTERVAL: Duration = Duration::from_millis(300);

/// Tells a peer that its large frames are arriving.
#[derive(Default)]
pub(super) struct Receipts {
    last: Cell<Option<Instant>>,
}

impl Receipts {
    /// Call it after each read. `announced` is the length of the frame that is incomplete.
    pub(super) fn after_read(&self, announced: usize, peer: &Entry, outbox: &Outbox) {
        if announced <= SMALL_FRAME_BYTES || self.last.get().is_some_and(|last| last.elapsed() < RECEIPT_INTERVAL) {
            return;
        }
        self.last.set(Some(Instant::now()));
        peer.hear_part_of_frame();
        // No ping has the number 0, so every version takes this for a mere sign of life.
        let _ = outbox.push(FrameKind::Pong, 0, 0, &());
    }
}
