//! The arguments of `archive` and `restore`.

use clap::{Args, Subcommand};

/// What to do with the archives of tables.
#[derive(Clone, Debug, PartialEq, Subcommand)]
pub enum ArchiveCommand {
    /// List the archives in the node's `backup.directory`, and the times that they can restore
    List,
    /// Archive every change of a table from now on
    On {
        /// The table
        table: String,
        /// How many days back the table can be restored [default: as before, or 35]
        #[arg(long, value_parser = clap::value_parser!(u16).range(1..=3660))]
        days: Option<u16>,
    },
    /// Stop archiving; the archive is kept for its retention period
    Off {
        /// The table
        table: String,
    },
    /// Read a whole archive and check every hash
    Verify {
        /// The table
        table: String,
    },
}

/// The arguments of `restore`.
#[derive(Clone, Debug, PartialEq, Args)]
pub struct RestoreArguments {
    /// An archived table, even a dropped one; `TABLE@UUID` names another cluster's archive
    pub table: String,
    /// An RFC 3339 time with its zone, or seconds since 1970 [default: the latest time, if only one
    /// table has had the name]
    #[arg(long, value_name = "TIME", value_parser = unix_ms)]
    pub at: Option<u64>,
    /// The name of the new table
    #[arg(long = "as", value_name = "NEW")]
    pub target: String,
}

/// A time without a zone is refused, because a guess could be wrong by hours.
fn unix_ms(text: &str) -> Result<u64, String> {
    let ms = match text.parse::<u32>() {
        Ok(seconds) => Some(i64::from(seconds) * 1_000),
        Err(_) => chrono::DateTime::parse_from_rfc3339(text).ok().map(|time| time.timestamp_millis()),
    };
    let advice = || "write a time like 2026-12-24T13:05:00Z or 2026-12-24T14:05:00+01:00".to_owned();
    ms.and_then(|ms| u64::try_from(ms).ok()).ok_or_else(advice)
}

#[cfg(test)]
mod tests {
    use super::unix_ms;

    #[test]
    fn a_time_needs_its_zone() {
        for text in ["2023-11-14T22:13:20Z", "2023-11-14 23:13:20.000+01:00", "1700000000"] {
            assert_eq!(unix_ms(text), Ok(1_700_000_000_000), "{text}");
        }
        for text in ["2023-11-14T22:13:20", "2023-02-30T00:00:00Z", "1969-01-01T00:00:00Z", "1700000000000", ""] {
            assert!(unix_ms(text).is_err(), "{text}");
        }
    }
}
