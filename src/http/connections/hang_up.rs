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
use tokio::io::{AsyncRead, AsyncWrite, Interest, ReadBuf};
use tokio::net::TcpStream;

tokio::task_local! {
    /// The state of the connection that the current task serves.
    pub(super) static HAS_HUNG_UP: Arc<AtomicBool>;
}

/// A socket that notes when its client has closed it, even before all its bytes are read.
pub(super) struct WatchedStream {
    pub(super) stream: TcpStream,
    pub(super) has_hung_up: Arc<AtomicBool>,
}

impl AsyncRead for WatchedStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let read = std::task::ready!(Pin::new(&mut self.stream).poll_read(cx, buffer));
        // The runtime knows this from the event that has woken the task, so it costs no system call.
        let readiness = self.stream.ready(Interest::READABLE).now_or_never();
        if matches!(readiness, Some(Ok(readiness)) if readiness.is_read_closed()) {
            self.has_hung_up.store(true, Ordering::Relaxed);
        }
        Poll::Ready(read)
    }
}

impl AsyncWrite for WatchedStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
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
        if may_write && HAS_HUNG_UP.with(|flag| flag.load(Ordering::Relaxed)) {
            late_writes.inc_by(u64::from(!has_begun));
            return Poll::Ready(Err(ErrorRequestTimeout("the client has closed its connection")));
        }
        has_begun = true;
        handler.as_mut().poll(cx)
    })
    .await
}
