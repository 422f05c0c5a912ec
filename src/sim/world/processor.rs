//! A processor of finite speed, on which the workers of a node take turns.
//!
//! ```text
//!   run queue ──▶ some tasks run, and are charged ──▶ none runs until that time has passed ──┐
//!       ▲────────────────────────────────────────────────────────────────────────────────────┘
//! ```
//!
//! So a request waits in the run queue at each of its steps, as it does on a saturated thread. The
//! control actors and the commit thread do not wait, because a real node gives them threads of
//! their own.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::Poll;
use std::time::Duration;

use slipring_wire::frame::count_frames;
use tokio::task::LocalSet;
use tokio::time::{Instant, sleep_until};

use super::resource::Resource;

/// The cost of reading a client's request and of answering it. A throttled one costs no more.
const ARRIVAL_UNITS: usize = 250;

/// The further cost of a request that is not throttled, on the node that its client has asked.
const SERVICE_UNITS: usize = 5_000;

/// The cost of a frame, for its sender and again for its receiver.
const FRAME_UNITS: usize = 400;
const BYTE_UNITS: usize = 2;

/// Timers are rounded up to this, so a stall ends that much earlier and loses no time.
const TIMER_STEP: Duration = Duration::from_millis(1);

/// The processor of one node. Clones share it.
#[derive(Clone)]
pub(crate) struct Processor(pub(super) Resource);

impl Processor {
    pub(super) fn charge_arrival(&self) {
        self.0.spend(ARRIVAL_UNITS);
    }

    pub(super) fn charge_service(&self) {
        self.0.spend(SERVICE_UNITS);
    }

    /// Charges for one write to a connection, or for one read.
    pub(super) fn charge_frames(&self, bytes: &[u8]) {
        let frames = count_frames(bytes).unwrap_or(1) as usize;
        self.0.spend(frames * FRAME_UNITS + bytes.len() * BYTE_UNITS);
    }

    /// Runs these tasks for as long as the calling process lives.
    pub(super) async fn run(self, mut tasks: LocalSet) {
        loop {
            let running = poll_fn(|cx| {
                // A ready set is only idle, and may be woken again.
                let _ = Pin::new(&mut tasks).poll(cx);
                if self.0.free_at() > Instant::now() + TIMER_STEP { Poll::Ready(()) } else { Poll::Pending }
            });
            running.await;
            sleep_until(self.0.free_at() - TIMER_STEP).await;
        }
    }
}
