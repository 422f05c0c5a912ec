//! Counts a large reply against the node's memory until its client has read it.

use std::cell::RefCell;
use std::io;
use std::pin::Pin;
use std::rc::{Rc, Weak};
use std::task::{Context, Poll};

use actix_web::body::{BodySize, BoxBody, MessageBody};
use actix_web::dev::ServiceResponse;
use actix_web::{HttpMessage, HttpRequest};
use bytes::Bytes;
use slipring_memory::{Permit, Pool, STALL_MAX, Tenant};
use slipring_messages::Overloaded;
use tokio::time::sleep;

/// A larger reply is sent in chunks of this size, because actix-http copies each chunk into a
/// buffer that the connection keeps.
const CHUNK_BYTES: usize = 64 << 10;

/// Passes a request's permit on to its reply. JSON can be ten times as large as the stored items,
/// so a read is throttled after all if its reply does not fit.
pub(super) fn reserve(
    request: &HttpRequest,
    permit: Option<Permit>,
    reply_bytes: usize,
    is_read: bool,
) -> Result<(), Overloaded> {
    let Some(permit) = permit.filter(|_| reply_bytes > CHUNK_BYTES) else { return Ok(()) };
    if is_read {
        permit.check_room(reply_bytes)?;
    }
    request.extensions_mut().insert(permit);
    Ok(())
}

/// Every response passes here, whether or not its request has reserved memory for it.
pub(super) fn hold(response: ServiceResponse, pool: &Pool) -> ServiceResponse {
    if !matches!(response.response().body().size(), BodySize::Sized(bytes) if bytes > CHUNK_BYTES as u64) {
        return response;
    }
    let reserved = response.request().extensions_mut().remove::<Permit>();
    response.map_body(|_, body| {
        let bytes = match body.try_into_bytes() {
            Ok(bytes) => bytes,
            Err(body) => return body,
        };
        let length = bytes.len();
        let mut permit = reserved.unwrap_or_else(|| pool.charge(Tenant::default(), 0));
        permit.resize(length);
        let unsent = Rc::new(RefCell::new(Some(Unsent { bytes, _permit: permit })));
        actix_rt::spawn(free_if_stalled(Rc::downgrade(&unsent), length, pool.clone()));
        BoxBody::new(HeldReply { length, unsent })
    })
}

struct Unsent {
    bytes: Bytes,
    _permit: Permit,
}

struct HeldReply {
    length: usize,
    /// `None` once the reply has been given up.
    unsent: Rc<RefCell<Option<Unsent>>>,
}

async fn free_if_stalled(unsent: Weak<RefCell<Option<Unsent>>>, mut left_before: usize, pool: Pool) {
    loop {
        sleep(STALL_MAX).await;
        let Some(unsent) = unsent.upgrade() else { return };
        let left = unsent.borrow().as_ref().map_or(0, |unsent| unsent.bytes.len());
        if left == left_before && pool.is_short() {
            unsent.take();
            return;
        }
        left_before = left;
    }
}

impl MessageBody for HeldReply {
    type Error = io::Error;

    fn size(&self) -> BodySize {
        BodySize::Sized(self.length as u64)
    }

    fn poll_next(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Option<io::Result<Bytes>>> {
        Poll::Ready(match self.unsent.borrow_mut().as_mut() {
            None => Some(Err(io::Error::other("the client stopped reading while others needed the memory"))),
            Some(Unsent { bytes, .. }) if bytes.is_empty() => None,
            Some(Unsent { bytes, .. }) => Some(Ok(bytes.split_to(bytes.len().min(CHUNK_BYTES)))),
        })
    }
}
