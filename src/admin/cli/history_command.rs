//! The arguments of `history`, `events` and `slow`.

use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use slipring_dynamo::history::intervals::Period;

/// The arguments of `history`.
#[derive(Clone, Debug, PartialEq, Args)]
pub struct HistoryArguments {
    /// Only the requests to this table
    pub(crate) table: Option<String>,
    /// How far to look back
    #[arg(long, value_name = "PERIOD", default_value = "1h", value_parser = periods())]
    pub(crate) last: Period,
}

/// The arguments of `events`.
#[derive(Clone, Debug, PartialEq, Args)]
pub struct EventsArguments {
    /// How far to look back
    #[arg(long, value_name = "PERIOD", default_value = "24h", value_parser = periods())]
    pub(crate) last: Period,
}

/// The arguments of `slow`.
#[derive(Clone, Debug, PartialEq, Args)]
pub struct SlowArguments {
    /// Only the requests that this node has received or held up
    #[arg(long, value_name = "NODE")]
    pub(crate) node: Option<String>,
    /// Only the request whose id begins like this
    #[arg(long, value_name = "ID")]
    pub(crate) id: Option<String>,
    /// Only the requests that have this text in a column or in their reason, in any case
    #[arg(long, value_name = "TEXT")]
    pub(crate) search: Option<String>,
    /// Show the keys of their items too
    #[arg(long)]
    pub(crate) keys: bool,
    /// Leave out this many of the latest requests
    #[arg(long, value_name = "N", default_value_t = 0, hide_default_value = true)]
    pub(crate) skip: usize,
    /// How many requests to list [default: 20 at a terminal, otherwise all]
    #[arg(long, value_name = "N")]
    pub(crate) limit: Option<u32>,
}

fn periods() -> impl TypedValueParser<Value = Period> {
    PossibleValuesParser::new(Period::ALL.map(Period::name)).map(|name| Period::named(&name).unwrap_or_default())
}
