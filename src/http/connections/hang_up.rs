//! Keeps a node from beginning a write whose client has hung up, because that client may have
//! written again through another node since.
//!
//! actix-http drops the handler of a closed connection, but polls it once before that.

use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};

use actix_web::Error;
use actix_web::dev::ServiceResponse;
use actix_web::error::ErrorRequestTimeout;
use futures_util::FutureExt as _;
use prometheus_client::metrics::counter::Counter;
use slipring_wire::transport::ByteStream;
use tokio::io::{AsyncRead, AsyncWrite, Interest, ReadBuf};
use tokio::net::TcpStream;

tokio::task_local! {
    /// The state of the connection that the current task serves.
    pub(super) static HANG_UP: Arc<HangUp>;
}

#[derive(Default)]
pub(super) struct HangUp {
    is_seen: AtomicBool,
    /// Whether a handler was dropped for it. Its write may be under way, so the client must get no
    /// answer, even if it has closed only its sending side.
    has_ended_a_write: AtomicBool,
}

/// A socket that notes when its client has closed it, even before all its bytes are read.
pub(super) struct WatchedStream {
    pub(super) stream: TcpStream,
    pub(super) hang_up: Arc<HangUp>,
}

impl ByteStream for WatchedStream {}

impl AsyncRead for WatchedStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let read = std::task::ready!(Pin::new(&mut self.stream).poll_read(cx, buffer));
        // The runtime knows this from the event that has woken the task, so it costs no system
        // call.
        let readiness = self.stream.ready(Interest::READABLE).now_or_never();
        if matches!(readiness, Some(Ok(readiness)) if readiness.is_read_closed()) {
            self.hang_up.is_seen.store(true, Ordering::Relaxed);
        }
        Poll::Ready(read)
    }
}

impl AsyncWrite for WatchedStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        if self.hang_up.has_ended_a_write.load(Ordering::Relaxed) {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

/// Runs a handler that may write only while its client is connected.
pub(super) async fn while_connected(
    may_write: bool,
    handler: impl Future<Output = Result<ServiceResponse, Error>>,
    late_writes: Counter,
) -> Result<ServiceResponse, Error> {
    let mut handler = pin!(handler);
    let mut has_begun = false;
    poll_fn(|cx| {
        if may_write && HANG_UP.with(|hang_up| hang_up.is_seen.load(Ordering::Relaxed)) {
            HANG_UP.with(|hang_up| hang_up.has_ended_a_write.store(true, Ordering::Relaxed));
            late_writes.inc_by(u64::from(!has_begun));
            return Poll::Ready(Err(ErrorRequestTimeout("the client has closed its connection")));
        }
        has_begun = true;
        handler.as_mut().poll(cx)
    })
    .await
}
