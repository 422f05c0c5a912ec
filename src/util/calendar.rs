//! Timestamps as text, and durations as the milliseconds that messages carry.

use std::time::Duration;

use chrono::{DateTime, Datelike as _, Months, NaiveDate, SecondsFormat, TimeDelta, Utc};

/// Formats an instant as RFC 3339 does, such as `2026-12-24T13:00:00.000Z`.
#[must_use]
pub fn utc(unix_ms: u64) -> String {
    instant(unix_ms).to_rfc3339_opts(SecondsFormat::Millis, true)
}

/// A time that lies beyond the calendar, as a damaged file may hold, becomes the calendar's end.
pub fn instant(unix_ms: u64) -> DateTime<Utc> {
    i64::try_from(unix_ms).ok().and_then(DateTime::from_timestamp_millis).unwrap_or(DateTime::<Utc>::MAX_UTC)
}

/// The whole milliseconds of a duration, or `u64::MAX` if they do not fit.
pub fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// Like [`millis`], for the 32-bit timeouts of requests.
pub fn millis_u32(duration: Duration) -> u32 {
    u32::try_from(duration.as_millis()).unwrap_or(u32::MAX)
}

/// Days from 1970-01-01 to a date. A day that its month does not have counts on into the next one.
#[deprecated = "use `chrono::NaiveDate`"]
#[must_use]
pub fn days_since_1970(year: i64, month: i64, day: i64) -> i64 {
    let first = NaiveDate::from_ymd_opt(i32::try_from(year).unwrap_or(i32::MAX), 1, 1)
        .and_then(|january| january.checked_add_months(Months::new(u32::try_from(month - 1).ok()?)));
    (first.unwrap_or(NaiveDate::MAX) - DateTime::UNIX_EPOCH.date_naive()).num_days() + day - 1
}

/// The year, month and day that lie `days` after 1970-01-01.
#[deprecated = "use `chrono::NaiveDate`"]
#[must_use]
pub fn date_of(days: i64) -> (i64, i64, i64) {
    let date = TimeDelta::try_days(days).and_then(|days| DateTime::UNIX_EPOCH.checked_add_signed(days));
    let date = date.unwrap_or(DateTime::<Utc>::MAX_UTC);
    (date.year().into(), date.month().into(), date.day().into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn instants_are_shown_in_utc_with_milliseconds() {
        assert_eq!(utc(0), "1970-01-01T00:00:00.000Z");
        assert_eq!(utc(951_782_400_007), "2000-02-29T00:00:00.007Z");
        assert_eq!(utc(u64::MAX), "+262142-12-31T23:59:59.999Z");
    }

    #[test]
    fn durations_saturate() {
        assert_eq!((millis(Duration::from_micros(1_999)), millis(Duration::MAX)), (1, u64::MAX));
        assert_eq!(millis_u32(Duration::from_secs(5_000_000)), u32::MAX);
    }

    #[test]
    #[expect(deprecated, reason = "released names keep working")]
    fn days_are_counted_from_1970() {
        assert_eq!((days_since_1970(2000, 2, 29), days_since_1970(2000, 2, 30)), (11_016, 11_017));
        assert_eq!((date_of(11_016), date_of(-1)), ((2000, 2, 29), (1969, 12, 31)));
    }
}
