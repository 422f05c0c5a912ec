//! How a connection ends when its node stops: no request that the other side has sent is left
//! without its answer.
//!
//! ```text
//!   farewell ──▶ the other side asks other nodes from now on
//!            ──▶ all is answered, and nothing has come for a moment ──▶ closed
//! ```
//!
//! A client or peer of an older build does not know the farewell, and never falls silent. Its
//! connection is closed between two of its requests.

use std::cell::Cell;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use crate::wire::frame::{FAREWELL, Frame, FrameKind};
use crate::wire::outbox::Outbox;

/// What was sent before the farewell arrived is here by then: longer than a round trip between
/// continents.
const QUIET: Duration = Duration::from_millis(250);

/// A side that still asks after this time does not know the farewell.
const PATIENCE: Duration = Duration::from_secs(1);

/// How often is looked.
const LOOK_INTERVAL: Duration = Duration::from_millis(10);

/// The requests that have come on a connection.
pub(crate) struct Asked {
    count: Cell<u64>,
    last: Cell<Instant>,
}

impl Asked {
    /// None so far.
    pub(crate) fn nothing() -> Self {
        Self { count: Cell::new(0), last: Cell::new(Instant::now()) }
    }

    /// These have come.
    pub(crate) fn hear(&self, frames: &[Frame]) {
        let requests = frames.iter().filter(|frame| frame.kind == FrameKind::Request).count();
        if requests > 0 {
            self.count.set(self.count.get() + requests as u64);
            self.last.set(Instant::now());
        }
    }

    /// Whether the connection may be closed, so long after the farewell.
    fn is_over(&self, replies: u64, since: Duration) -> bool {
        replies >= self.count.get() && (self.last.get().elapsed() >= QUIET && since >= QUIET || since >= PATIENCE)
    }
}

/// Waits for the node's end, and then closes the outbox as soon as no request is lost by it. This
/// never returns, because what is in the outbox still has to go out.
pub(crate) async fn take_leave(mut ends: watch::Receiver<bool>, asked: &Asked, outbox: &Outbox) {
    if ends.wait_for(|ends| *ends).await.is_ok() {
        let begun = Instant::now();
        // One that is closed already needs no farewell.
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

    /// A connection on which this has come says goodbye; `later` is what happens then. How long it
    /// stayed open, and what it sent.
    async fn leave(asked: Asked, later: impl AsyncFn(&Asked, &Outbox)) -> (Duration, Vec<Frame>) {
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
        let (open, sent) = leave(Asked::nothing(), async |_, _| {}).await;
        assert!(open >= QUIET && open < PATIENCE, "{open:?}");
        assert!(sent.len() == 1 && sent[0].is_farewell(), "{sent:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn what_was_asked_is_answered_first_however_long_it_takes() {
        let asked = Asked::nothing();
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
    async fn who_goes_on_asking_is_cut_off_between_two_requests() {
        let (open, sent) = leave(Asked::nothing(), async |asked, outbox| {
            loop {
                asked.hear(&[request()]);
                sleep(Duration::from_millis(30)).await;
                outbox.push(FrameKind::Reply, 1, 1, &()).unwrap();
                sleep(Duration::from_millis(30)).await;
            }
        })
        .await;
        assert!(open >= PATIENCE && open < PATIENCE * 2, "{open:?}");
        assert!(sent.len() > 10);
    }
}
