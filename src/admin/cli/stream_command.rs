//! The arguments about streams.

use std::str::FromStr;

use clap::{Args, ValueEnum};
use slipring_client::{StreamPlace, StreamPlaceError};
use slipring_item::{StreamSettings, StreamView};

/// The arguments of `stream`.
#[derive(Clone, Debug, PartialEq, Args)]
pub struct StreamArguments {
    /// The table
    pub table: String,
    /// Begin with this many of the newest records [default: 20 at a terminal or with --follow,
    /// otherwise all]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(0..=1_000))]
    pub last: Option<u32>,
    /// Print all records from the oldest, or those after the `place` of a record in the JSON output
    #[arg(long, value_name = "oldest|PLACE", conflicts_with = "last")]
    pub from: Option<StreamFrom>,
    /// Go on printing new records, until Ctrl-C or until the stream is turned off
    #[arg(long, short)]
    pub follow: bool,
    /// Read the stream of the dropped table, although a new one has its name
    #[arg(long)]
    pub dropped: bool,
}

/// The arguments of `drop-streams`.
#[derive(Clone, Debug, PartialEq, Args)]
pub struct DropStreamsArguments {
    /// The table, which may be dropped
    pub table: String,
    /// Also delete the stream that is on
    #[arg(long)]
    pub all: bool,
    /// Repeat the table's name to confirm
    #[arg(long, value_name = "TABLE")]
    pub confirm: String,
}

impl StreamArguments {
    /// Whether the records are printed as they arrive, without a bound on their number.
    pub fn is_unbounded(&self) -> bool {
        self.follow || self.from.is_some()
    }
}

/// Where `stream --from` begins.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StreamFrom {
    /// At the oldest records of the newest stream.
    Oldest,
    /// At a saved place.
    Place(StreamPlace),
}

impl FromStr for StreamFrom {
    type Err = StreamPlaceError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if text == "oldest" { Ok(Self::Oldest) } else { text.parse().map(Self::Place) }
    }
}

/// What `--stream` turns on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum StreamChoice {
    /// Records hold only the key
    #[value(alias = "KEYS_ONLY")]
    KeysOnly,
    /// Records hold the item after the change
    #[value(alias = "NEW_IMAGE")]
    NewImage,
    /// Records hold the item before the change
    #[value(alias = "OLD_IMAGE")]
    OldImage,
    /// Records hold both
    #[value(alias = "NEW_AND_OLD_IMAGES")]
    NewAndOldImages,
}

impl StreamChoice {
    pub(crate) fn settings(self, shards: Option<u16>, created_ms: u64) -> StreamSettings {
        let view = match self {
            Self::KeysOnly => StreamView::KeysOnly,
            Self::NewImage => StreamView::NewImage,
            Self::OldImage => StreamView::OldImage,
            Self::NewAndOldImages => StreamView::NewAndOldImages,
        };
        StreamSettings { view, shards: shards.unwrap_or(1), created_ms }
    }
}
