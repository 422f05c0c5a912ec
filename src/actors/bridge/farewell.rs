//! Closes a connection gracefully when the node stops, so that every request received gets its
//! reply.
//!
//! ```text
//!   farewell ──▶ the other side sends new requests to other nodes
//!            ──▶ all requests are answered, and none has arrived for a moment ──▶ closed
//! ```
//!
//! A client or peer of an older build does not know the farewell, and never falls silent. Its
//! connection is closed between two of its requests.

use std::cell::Cell;
use std::time::Duration;

use slipring_wire::frame::{FAREWELL, Frame, FrameKind};
use slipring_wire::outbox::Outbox;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

/// Requests sent before the farewell was received arrive within this time. It is longer than a
/// round trip between continents.
const QUIET: Duration = Duration::from_millis(250);

/// A side that still sends requests after this time does not understand the farewell.
const FAREWELL_TIMEOUT: Duration = Duration::from_secs(1);

/// How often the connection is checked.
const LOOK_INTERVAL: Duration = Duration::from_millis(10);

/// The requests that have come on a connection.
pub(crate) struct ReceivedRequests {
    count: Cell<u64>,
    last: Cell<Instant>,
}

impl ReceivedRequests {
    pub(crate) fn nothing() -> Self {
        Self { count: Cell::new(0), last: Cell::new(Instant::now()) }
    }

    /// Counts the requests among these frames.
    pub(crate) fn hear(&self, frames: &[Frame]) {
        let requests = frames.iter().filter(|frame| frame.kind == FrameKind::Request).flat_map(Frame::parts).count();
        if requests > 0 {
            self.count.set(self.count.get() + requests as u64);
            self.last.set(Instant::now());
        }
    }

    /// Whether the connection may be closed, at time `since` after the farewell.
    fn is_over(&self, replies: u64, since: Duration) -> bool {
        replies >= self.count.get()
            && (self.last.get().elapsed() >= QUIET && since >= QUIET || since >= FAREWELL_TIMEOUT)
    }
}

/// Waits for the node to shut down, then closes the outbox as soon as that loses no request. It
/// never returns, because the contents of the outbox still have to be sent.
pub(crate) async fn take_leave(mut ends: watch::Receiver<bool>, asked: &ReceivedRequests, outbox: &Outbox) {
    if ends.wait_for(|ends| *ends).await.is_ok() {
        let begun = Instant::now();
        // The push fails if the outbox is already closed, and then no farewell is needed.
        let _ = outbox.push(FrameKind::Ping, FAREWELL, 0, &());
        while !asked.is_over(outbox.replies(), begun.elapsed()) {
            sleep(LOOK_INTERVAL).await;
        }
        outbox.close();
    }
    std::future::pending().await
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use tokio::io::{AsyncReadExt as _, duplex};

    use super::*;

    fn request() -> Frame {
        Frame { kind: FrameKind::Request, operation: 1, id: 1, payload: Bytes::new() }
    }

    /// Shuts down a connection that has received these requests, while `later` runs. Returns how
    /// long it stayed open, and the frames that it sent.
    async fn leave(asked: ReceivedRequests, later: impl AsyncFn(&ReceivedRequests, &Outbox)) -> (Duration, Vec<Frame>) {
        let (outbox, ends) = (Outbox::new(1024), watch::Sender::new(false));
        let (near, mut far) = duplex(1024);
        ends.send_replace(true);
        let begun = Instant::now();
        tokio::select! {
            biased;
            () = take_leave(ends.subscribe(), &asked, &outbox) => {}
            () = async { later(&asked, &outbox).await; std::future::pending().await } => {}
            written = outbox.write_to(near) => written.unwrap(),
        }
        let (open, mut sent, mut frames) = (begun.elapsed(), bytes::BytesMut::new(), Vec::new());
        while far.read_buf(&mut sent).await.unwrap() > 0 {}
        while let Some(frame) = Frame::take(&mut sent, 1024).unwrap() {
            frames.push(frame);
        }
        (open, frames)
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_connection_is_closed_after_a_moment() {
        let (open, sent) = leave(ReceivedRequests::nothing(), async |_, _| {}).await;
        assert!(open >= QUIET && open < FAREWELL_TIMEOUT, "{open:?}");
        assert!(sent.len() == 1 && sent[0].is_farewell(), "{sent:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn pending_requests_are_answered_first_however_long_they_take() {
        let asked = ReceivedRequests::nothing();
        asked.hear(&[request()]);
        let (open, sent) = leave(asked, async |_, outbox| {
            sleep(Duration::from_secs(7)).await;
            outbox.push(FrameKind::Reply, 1, 1, &()).unwrap();
        })
        .await;
        assert!(open >= Duration::from_secs(7) && open < Duration::from_secs(8), "{open:?}");
        assert_eq!(sent.last().map(|frame| frame.kind), Some(FrameKind::Reply));
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_that_keeps_sending_is_closed_between_two_requests() {
        let (open, sent) = leave(ReceivedRequests::nothing(), async |asked, outbox| {
            loop {
                asked.hear(&[request()]);
                sleep(Duration::from_millis(30)).await;
                outbox.push(FrameKind::Reply, 1, 1, &()).unwrap();
                sleep(Duration::from_millis(30)).await;
            }
        })
        .await;
        assert!(open >= FAREWELL_TIMEOUT && open < FAREWELL_TIMEOUT * 2, "{open:?}");
        assert!(sent.len() > 10);
    }
}
