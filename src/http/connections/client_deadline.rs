//! Closes a connection whose client takes too long to send a request or to read a response.
//!
//! ```text
//!   waiting for the client ──── a request's head is complete ───▶ a handler runs: no deadline
//!   (the deadline runs)    ◀─── the handler returns ─────────────
//! ```
//!
//! actix-http has a timer only for the first head of a connection, and for a connection that is
//! completely idle. This deadline also covers later heads, bodies that no handler reads, and
//! responses that the client does not read. A handler that reads a body bounds that itself.

use std::cell::Cell;
use std::future::Future;
use std::time::Duration;

use actix_web::Error;
use actix_web::body::{BodySize, MessageBody as _};
use actix_web::dev::ServiceResponse;
use tokio::time::{Instant, sleep_until};

/// A client gets more time after a large response, enough to read it at this rate.
const READ_BYTES_PER_SECOND_MIN: u64 = 16 * 1024;

tokio::task_local! {
    /// The state of the connection that the current task serves. actix-http runs the handlers of a
    /// connection in that task, one at a time.
    static WAITING_SINCE: Cell<Option<Instant>>;
}

/// Runs `connection` until it ends, or until it has waited `timeout` for its client.
pub(crate) async fn serve_with_deadline(timeout: Duration, connection: impl Future) {
    let serving = async {
        tokio::select! {
            biased;
            _ = connection => {}
            () = expired(timeout) => {}
        }
    };
    WAITING_SINCE.scope(Cell::new(Some(Instant::now())), serving).await;
}

/// Requests only update a cell and do not reset the timer, which fires once per `timeout`.
async fn expired(timeout: Duration) {
    loop {
        let now = Instant::now();
        let since = WAITING_SINCE.with(Cell::get).unwrap_or(now);
        if since + timeout <= now {
            return;
        }
        sleep_until(since.min(now) + timeout).await;
    }
}

/// Stops the deadline of the current connection, because the client waits for the server.
pub(crate) fn pause_deadline() {
    WAITING_SINCE.with(|since| since.set(None));
}

/// Gives the client of the current connection its full time again.
pub(crate) fn restart_deadline() {
    WAITING_SINCE.with(|since| since.set(Some(Instant::now())));
}

/// Suspends the deadline of the current connection while `handler` runs.
pub(crate) async fn suspend_deadline(
    handler: impl Future<Output = Result<ServiceResponse, Error>>,
) -> Result<ServiceResponse, Error> {
    pause_deadline();
    let response = handler.await;
    let bytes = match response.as_ref().map(|response| response.response().body().size()) {
        Ok(BodySize::Sized(bytes)) => bytes,
        _ => 0,
    };
    let read_by = Instant::now() + Duration::from_secs(bytes / READ_BYTES_PER_SECOND_MIN);
    WAITING_SINCE.with(|since| since.set(Some(read_by)));
    response
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use actix_web::HttpResponse;
    use actix_web::test::TestRequest;
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn neither_a_slow_handler_nor_a_large_response_counts_against_the_client() {
        let started = Instant::now();
        let handler = async {
            sleep(Duration::from_secs(500)).await;
            Ok(TestRequest::default().to_srv_response(HttpResponse::Ok().body(vec![0_u8; 1 << 20])))
        };
        let connection = async {
            suspend_deadline(handler).await.unwrap();
            pending::<()>().await;
        };
        serve_with_deadline(Duration::from_secs(60), connection).await;
        assert_eq!(started.elapsed().as_secs(), 500 + 64 + 60);
    }
}
