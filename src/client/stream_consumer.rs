//! Reads a table's stream through any member, and keeps its place.

use std::time::Duration;

use slipring_messages::client::GetError;
use slipring_messages::streams::{DescribeStreams, StreamDescription, StreamError, StreamRecord};
use slipring_wire::operation::BridgeRequest;
use tokio::time::sleep;

use super::errors::{CallError, RouteError};
use super::router::Router;
use super::stream_place::StreamPlace;

/// The pause after all shards have had nothing new.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Why a stream could not be read. The consumer keeps its place, so you can try again.
pub type ConsumeError = RouteError<StreamError>;

/// A reader of all shards of one stream. It returns the changes of each item in order.
///
/// Save [`place`](Self::place) once you have handled a batch. A consumer that resumes there gets
/// exactly the records that follow.
///
/// ```no_run
/// use slipring_client::{Router, RouterOptions, StreamConsumer, StreamPlace};
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let router = Router::connect(&["127.0.0.1:7400"], RouterOptions::default()).await?;
/// let place = match std::fs::read_to_string("orders.place") {
///     Ok(saved) => saved.parse()?,
///     Err(_) => StreamPlace::oldest(&router.newest_stream("orders").await?),
/// };
/// let mut consumer = StreamConsumer::resume(router, place).await?;
/// while let Some(records) = consumer.next().await? {
///     for record in records {
///         println!("{:?}: {:?}", record.change.kind, record.change.images()?);
///     }
///     std::fs::write("orders.place", consumer.place().to_string())?;
/// }
/// # Ok(())
/// # }
/// ```
pub struct StreamConsumer {
    router: Router,
    place: StreamPlace,
    /// The shard that is asked first, so that a busy one does not starve the others.
    turn: usize,
}

impl StreamConsumer {
    /// Creates a consumer that goes on from `place`.
    ///
    /// # Errors
    ///
    /// [`StreamError::NotFound`] if the place belongs to no stream of this cluster.
    pub async fn resume(router: Router, place: StreamPlace) -> Result<Self, ConsumeError> {
        let described = ask(&router, &DescribeStreams { table: None, stream: Some(place.stream()) }).await?;
        match described.iter().any(|stream| place.is_in(stream)) {
            true => Ok(Self { router, place, turn: 0 }),
            false => Err(RouteError::Refused(StreamError::NotFound)),
        }
    }

    /// Returns the place after the last batch.
    #[must_use]
    pub fn place(&self) -> &StreamPlace {
        &self.place
    }

    /// Waits for the next records of one shard. Returns `None` once the stream is turned off and
    /// has no more. Dropping the future loses no record.
    ///
    /// # Errors
    ///
    /// [`StreamError::Trimmed`] if records that were not read have expired or are lost.
    /// [`GetError::InvalidKey`] if a recovery has undone records that were read. Other errors may
    /// pass.
    pub async fn next(&mut self) -> Result<Option<Vec<StreamRecord>>, ConsumeError> {
        loop {
            let (reads, mut have_all_ended) = (self.place.reads(u32::MAX), true);
            for _ in 0..reads.len() {
                let read = &reads[self.turn % reads.len()];
                self.turn = self.turn.wrapping_add(1);
                let page = ask(&self.router, read).await?;
                self.place.advance(read.shard, page.next);
                if !page.records.is_empty() {
                    return Ok(Some(page.records));
                }
                have_all_ended &= page.has_ended;
            }
            if have_all_ended {
                return Ok(None);
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}

impl Router {
    /// Describes the newest stream of a table.
    ///
    /// # Errors
    ///
    /// [`StreamError::NotFound`] if the table has none.
    pub async fn newest_stream(&self, table: &str) -> Result<StreamDescription, ConsumeError> {
        let mut described = ask(self, &DescribeStreams { table: Some(table.to_owned()), stream: None }).await?;
        described.pop().ok_or(RouteError::Refused(StreamError::NotFound))
    }
}

/// Asks one member after another, because one may be cut off, or not know a new stream yet.
async fn ask<M: BridgeRequest<Error = StreamError>>(router: &Router, request: &M) -> Result<M::Reply, ConsumeError> {
    let mut failure = None;
    for (node, client) in router.connections() {
        let is_missing = |error: &StreamError| {
            matches!(error, StreamError::NotFound | StreamError::Read(GetError::NoSuchTable { .. }))
        };
        match client.request(request).await {
            Ok(reply) => return Ok(reply),
            Err(CallError::Refused(error)) if is_final(&error) => return Err(RouteError::Refused(error)),
            // Any other failure leaves open whether the stream exists.
            Err(CallError::Refused(error)) if is_missing(&error) => {
                failure.get_or_insert(RouteError::Refused(error));
            }
            Err(CallError::Refused(error)) => failure = Some(RouteError::Refused(error)),
            Err(error) => failure = Some(RouteError::Unanswered { node, reason: error.to_string() }),
        }
    }
    Err(failure.unwrap_or_else(|| router.nobody_connected()))
}

fn is_final(error: &StreamError) -> bool {
    matches!(error, StreamError::Trimmed { .. } | StreamError::Read(GetError::InvalidKey { .. }))
}
