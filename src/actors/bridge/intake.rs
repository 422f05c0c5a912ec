//! Paces the reads from a client's connection, so that its frames stay within the node's memory.
//! Peers are never paced, because their pings and log entries must not wait.

use std::cell::{Cell, RefCell};

use bytes::Bytes;
use slipring_memory::{Memory, Permit, STALL_MAX, Tenant};
use slipring_wire::frame::Frame;
use slipring_wire::outbox::Outbox;
use tokio::sync::Notify;
use tokio::time::sleep;

/// A frame up to this size fits into the connection's own buffer.
const SMALL_FRAME_BYTES: usize = 64 << 10;

/// Reading pauses while the frames that are not admitted yet take more than this.
const WAITING_MAX_BYTES: usize = 256 << 10;

/// What a waiting frame takes beside its payload.
const TASK_BYTES: usize = 512;

pub(super) struct Intake {
    memory: Memory,
    pub(super) connection: Tenant,
    waiting_bytes: Cell<usize>,
    relieved: Notify,
    /// The permit for the large frame that is arriving.
    arriving: RefCell<Option<Permit>>,
    reads: Cell<u64>,
}

/// A payload that keeps its permit for as long as it exists.
struct Counted {
    payload: Bytes,
    _permit: Permit,
}

impl AsRef<[u8]> for Counted {
    fn as_ref(&self) -> &[u8] {
        &self.payload
    }
}

impl Intake {
    pub(super) fn new(memory: Memory, who: &str) -> Self {
        Self {
            memory,
            connection: Tenant::of(who, ""),
            waiting_bytes: Cell::new(0),
            relieved: Notify::new(),
            arriving: RefCell::new(None),
            reads: Cell::new(0),
        }
    }

    /// Waits until more may be read. `announced` is the length of the incomplete frame.
    pub(super) async fn before_read(&self, announced: usize) {
        self.reads.set(self.reads.get() + 1);
        while self.waiting_bytes.get() > WAITING_MAX_BYTES {
            self.relieved.notified().await;
        }
        if announced > SMALL_FRAME_BYTES && self.arriving.borrow().is_none() {
            let permit = self.memory.bodies.wait_for(Tenant::default(), announced).await;
            self.arriving.replace(Some(permit));
        }
    }

    /// Counts the frames of one read as waiting, until each has [left](Self::left).
    pub(super) fn arrived(&self, frames: &mut [Frame]) {
        if let Some(first) = frames.first_mut()
            && let Some(permit) = self.arriving.take()
        {
            first.payload = Bytes::from_owner(Counted { payload: first.payload.clone(), _permit: permit });
        }
        for frame in frames {
            self.waits(frame);
        }
    }

    pub(super) fn waits(&self, frame: &Frame) {
        self.waiting_bytes.set(self.waiting_bytes.get() + frame.payload.len() + TASK_BYTES);
    }

    pub(super) fn left(&self, frame: &Frame) {
        let before = self.waiting_bytes.get();
        self.waiting_bytes.set(before - frame.payload.len() - TASK_BYTES);
        if before > WAITING_MAX_BYTES {
            self.relieved.notify_one();
        }
    }

    /// Returns once the client has stalled in the middle of a frame or of a reply, while others
    /// need that memory.
    pub(super) async fn stalled(&self, outbox: &Outbox) {
        let current_read = || self.arriving.borrow().as_ref().map(|_| self.reads.get());
        loop {
            let read = current_read();
            let write = outbox.current_write();
            sleep(STALL_MAX).await;
            let blocks_bodies = read.is_some() && read == current_read() && self.memory.bodies.is_short();
            let blocks_replies = write.is_some() && write == outbox.current_write() && self.memory.replies.is_short();
            if blocks_bodies || blocks_replies {
                return;
            }
        }
    }
}
