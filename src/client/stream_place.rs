//! A consumer's place in a stream, which it can save as text.

use std::fmt;
use std::str::FromStr;

use slipring_dynamo::timelines::has_leapt;
use slipring_item::TableId;
use slipring_messages::TraceId;
use slipring_messages::streams::{ReadStream, StreamDescription, StreamStart};
use thiserror::Error;

/// The next record of each shard of one stream. Its text looks like `7-1798117200007-41.12`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamPlace {
    stream: TableId,
    /// Tells the stream from one with the same id in another cluster.
    created_ms: u64,
    /// 0 stands for the oldest record that is kept.
    next: Vec<u64>,
}

/// The text is not a [`StreamPlace`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("not a valid stream position: expected one like 7-1798117200007-41")]
pub struct StreamPlaceError;

impl StreamPlace {
    /// Returns the place of the oldest records that are kept.
    #[must_use]
    pub fn oldest(stream: &StreamDescription) -> Self {
        Self { stream: stream.id, created_ms: stream.settings.created_ms, next: vec![0; stream.shards.len()] }
    }

    /// Returns the place before the last `count` records of each shard, as they were when the
    /// stream was described. With 0, only later records follow.
    ///
    /// # Errors
    ///
    /// The reason why a shard could not be described.
    pub fn before_last(stream: &StreamDescription, count: u64) -> Result<Self, String> {
        let next = stream.shards.iter().map(|shard| {
            let contents = shard.contents.clone()?;
            let next = contents.next.saturating_sub(count).max(contents.first);
            // The oldest records may be those of an earlier timeline.
            Ok((count == 0 || next > contents.first || has_leapt(next)).then_some(next))
        });
        let next = next.map(|next| next.map(Option::unwrap_or_default)).collect::<Result<_, String>>()?;
        Ok(Self { next, ..Self::oldest(stream) })
    }

    /// Whether this is a place in that stream.
    #[must_use]
    pub fn is_in(&self, stream: &StreamDescription) -> bool {
        (self.stream, self.created_ms, self.next.len()) == (stream.id, stream.settings.created_ms, stream.shards.len())
    }

    pub(crate) fn stream(&self) -> TableId {
        self.stream
    }

    /// Returns the request for the next page of each shard.
    #[doc(hidden)]
    pub fn reads(&self, limit: u32) -> Vec<ReadStream> {
        let read = |(shard, next): (u16, &u64)| {
            let start = if *next == 0 { StreamStart::Oldest } else { StreamStart::At(*next) };
            ReadStream { trace: TraceId::default(), stream: self.stream, shard, start, limit }
        };
        (0..=u16::MAX).zip(&self.next).map(read).collect()
    }

    #[doc(hidden)]
    pub fn advance(&mut self, shard: u16, next: u64) {
        if let Some(known) = self.next.get_mut(usize::from(shard)) {
            *known = next;
        }
    }
}

impl fmt::Display for StreamPlace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let next: Vec<String> = self.next.iter().map(u64::to_string).collect();
        write!(f, "{}-{}-{}", self.stream.0, self.created_ms, next.join("."))
    }
}

/// Ignores white space around the text, such as the line end of a file.
impl FromStr for StreamPlace {
    type Err = StreamPlaceError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parse = || {
            let [stream, created_ms, next] = text.trim().split('-').collect::<Vec<_>>().try_into().ok()?;
            let next = next.split('.').map(|next| next.parse().ok()).collect::<Option<_>>()?;
            Some(Self { stream: TableId(stream.parse().ok()?), created_ms: created_ms.parse().ok()?, next })
        };
        parse().ok_or(StreamPlaceError)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_saved_place_is_read_back(id: u32, created_ms: u64, next in prop::collection::vec(any::<u64>(), 1..5)) {
            let place = StreamPlace { stream: TableId(id), created_ms, next };
            prop_assert_eq!(format!("{place}\r\n").parse(), Ok(place));
        }
    }

    #[test]
    fn other_texts_are_refused() {
        for text in ["", "7", "7-1", "7-1-", "7-1-2.", "7-1-2-3", "x-1-2"] {
            assert_eq!(text.parse::<StreamPlace>(), Err(StreamPlaceError), "{text}");
        }
    }
}
