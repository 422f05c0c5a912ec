//! The date of a signature.
//!
//! ```text
//!   20150830T123600Z                  ISO 8601 in its basic format: X-Amz-Date, and the string to
//!                                     sign
//!   Sun, 30 Aug 2015 12:36:00 GMT     the header Date, of clients that send no X-Amz-Date
//! ```

use std::time::{Duration, SystemTime};

use chrono::{DateTime, NaiveDateTime};

use super::{incomplete, invalid};
use crate::dynamodb::error::ApiError;

/// The maximum clock skew between a request's date and this server.
const SKEW_MAX_S: i64 = 15 * 60;

const BASIC: &str = "%Y%m%dT%H%M%SZ";

/// A date, to the second.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Date {
    /// Seconds since the Unix epoch.
    seconds: i64,
}

impl Date {
    pub(super) fn parse(text: &str) -> Result<Self, ApiError> {
        parse_basic(text).or_else(|| parse_http(text)).ok_or_else(|| {
            incomplete(format!(
                "Date must be in ISO-8601 'basic format'. Got '{text}'. See http://en.wikipedia.org/wiki/ISO_8601"
            ))
        })
    }

    fn of(time: SystemTime) -> Self {
        let since = time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or(Duration::ZERO);
        Self { seconds: i64::try_from(since.as_secs()).unwrap_or(i64::MAX) }
    }

    fn plus(self, seconds: i64) -> Self {
        Self { seconds: self.seconds.saturating_add(seconds) }
    }

    /// Checks that a signature with this date, valid for `expires_s` seconds, is current.
    pub(super) fn check_age(self, now: SystemTime, expires_s: u64) -> Result<(), ApiError> {
        let now = Self::of(now);
        let age_max_s = i64::try_from(expires_s).unwrap_or(i64::MAX).max(SKEW_MAX_S);
        let (oldest, newest) = (now.plus(-age_max_s), now.plus(SKEW_MAX_S));
        let (signed, now) = (self.basic(), now.basic());
        if self.seconds < oldest.seconds {
            let (oldest, minutes) = (oldest.basic(), age_max_s / 60);
            return Err(invalid(format!(
                "Signature expired: {signed} is now earlier than {oldest} ({now} - {minutes} min.)"
            )));
        }
        if self.seconds > newest.seconds {
            let (newest, minutes) = (newest.basic(), SKEW_MAX_S / 60);
            return Err(invalid(format!(
                "Signature not yet current: {signed} is still later than {newest} ({now} + {minutes} min.)"
            )));
        }
        Ok(())
    }

    /// As in the string to sign: `20150830T123600Z`.
    pub(super) fn basic(self) -> String {
        self.format(BASIC)
    }

    /// As in the scope: `20150830`.
    pub(super) fn day(self) -> String {
        self.format("%Y%m%d")
    }

    fn format(self, format: &str) -> String {
        DateTime::from_timestamp(self.seconds, 0).unwrap_or_default().format(format).to_string()
    }
}

fn parse_basic(text: &str) -> Option<Date> {
    // chrono also accepts fields without their leading zeros.
    parse(text, BASIC).filter(|_| text.len() == "20150830T123600Z".len())
}

fn parse_http(text: &str) -> Option<Date> {
    let (_weekday, rest) = text.split_once(", ")?;
    parse(rest.strip_suffix(" GMT").or_else(|| rest.strip_suffix(" UTC"))?, "%d %b %Y %H:%M:%S")
}

fn parse(text: &str, format: &str) -> Option<Date> {
    Some(Date { seconds: NaiveDateTime::parse_from_str(text, format).ok()?.and_utc().timestamp() })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::Date;

    #[test]
    fn reads_both_forms() {
        for text in ["20150830T123600Z", "Sun, 30 Aug 2015 12:36:00 GMT"] {
            let date = Date::parse(text).unwrap();
            assert_eq!(
                (date.seconds, date.basic(), date.day()),
                (1_440_938_160, "20150830T123600Z".into(), "20150830".into())
            );
        }
        assert_eq!(Date::parse("20240229T235959Z").unwrap().basic(), "20240229T235959Z");
    }

    #[test]
    fn refuses_invalid_dates() {
        let refused = [
            "",
            "201",
            "20150830",
            "20150830T123600",
            "20150830T123600z",
            "20150830T246000Z",
            "20150230T123600Z",
            "20230229T000000Z",
            "20151301T000000Z",
            "2015083\u{30c}T12360Z",
            "2015-08-30T12:36:00Z",
            "Sun, 30 Aug 2015 12:36:00",
            "Sun, 30 Aug 2015 12:36:00 CET",
            "Sun, 31 Feb 2015 12:36:00 GMT",
            "Sun, 30 Aug 2015 12:36 GMT",
            "Sun, 30 Aug 99999 12:36:00 GMT",
        ];
        for text in refused {
            let message = Date::parse(text).unwrap_err().message().unwrap();
            let expected = format!(
                "Date must be in ISO-8601 'basic format'. Got '{text}'. See http://en.wikipedia.org/wiki/ISO_8601"
            );
            assert_eq!(message, expected);
        }
    }

    proptest! {
        #[test]
        fn a_printed_date_parses_back(seconds in 0_i64..253_402_300_799) {
            let date = Date { seconds };
            prop_assert_eq!(Date::parse(&date.basic()).unwrap(), date);
        }

        #[test]
        fn no_text_panics(text in "\\PC{0,40}") {
            let _ = Date::parse(&text);
        }
    }
}
