//! Decides what a receiver's reply means.
//!
//! No reason quotes the reply, because that may hold items, or the token that was sent.

use std::fmt;

use serde::de::{Deserializer as _, IgnoredAny, MapAccess, Visitor};
use serde_json::Value;

/// Longer names of errors are not shown.
const ERROR_TYPE_BYTES_MAX: usize = 64;

/// What a receiver has answered.
#[derive(Clone, Debug, Default)]
pub struct Reply {
    pub status: u16,
    /// Whether it has the header `X-Amz-Function-Error`.
    pub has_function_error: bool,
    /// The beginning of the body.
    pub body: Vec<u8>,
}

impl Reply {
    /// Whether it names records that have failed, in any spelling.
    pub fn lists_failures(&self) -> bool {
        serde_json::from_slice(&self.body).is_ok_and(|report| lists_failures(&report))
    }
}

/// What has become of a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    Accepted,
    /// The handler has accepted only this many records at the front.
    Failed {
        accepted: usize,
        reason: String,
    },
    /// The receiver wants smaller calls. No handler has run.
    TooLarge,
    /// A server has answered in the handler's place, so this uses up no retry.
    NotReached(String),
    /// Nor does this. Another node may be able to connect.
    NoConnection(String),
    /// Either the handler has crashed, or a proxy has no receiver behind it.
    BrokenOff(String),
    /// A proxy has given up. Either the handler is still at work, or the proxy cannot connect.
    GatewayTimeout,
}

impl Verdict {
    pub fn failed(reason: impl Into<String>) -> Self {
        Self::Failed { accepted: 0, reason: reason.into() }
    }

    pub fn reason(&self) -> Option<&str> {
        match self {
            Self::Accepted => None,
            Self::Failed { reason, .. }
            | Self::NotReached(reason)
            | Self::NoConnection(reason)
            | Self::BrokenOff(reason) => Some(reason),
            Self::TooLarge => Some("the receiver answers with status 413, because the call is too large"),
            Self::GatewayTimeout => Some("the receiver answers with status 504"),
        }
    }

    /// `sequence_numbers` are those of the batch, if the handler reports partial failures.
    pub fn of(reply: &Reply, sequence_numbers: Option<&[&str]>) -> Self {
        let status = reply.status;
        let fields = Fields::read(&reply.body);
        let error_type = fields.shown_error_type();
        // AWS's runtime emulator answers errors and timeouts with 200, and without the header.
        let has_raised = reply.has_function_error || fields.has_error_message;
        match status {
            413 => Self::TooLarge,
            _ if reply.body.starts_with(b"Task timed out") => Self::failed("the handler has timed out"),
            200..300 if has_raised => Self::failed(format!("the handler has raised an error{error_type}")),
            200..300 => sequence_numbers.map_or(Self::Accepted, |numbers| Self::of_report(&reply.body, numbers)),
            300..=399 => {
                Self::NotReached(format!("the receiver redirects with status {status}, which is not followed"))
            }
            401 | 403 | 404 | 405 | 429 | 502 | 503 if !has_raised => {
                Self::NotReached(format!("the receiver answers with status {status}"))
            }
            504 if !has_raised => Self::GatewayTimeout,
            _ => Self::failed(format!("the handler has failed with status {status}{error_type}")),
        }
    }

    fn of_report(body: &[u8], sequence_numbers: &[&str]) -> Self {
        if body.trim_ascii().is_empty() {
            return Self::Accepted;
        }
        let report = match serde_json::from_slice(body) {
            Ok(report @ (Value::Null | Value::Object(_))) => report,
            Ok(Value::Array(list)) if list.is_empty() => return Self::Accepted,
            _ => return Self::failed("the reply is too long or not a JSON object, although partial_failures is set"),
        };
        let failures = match &report["batchItemFailures"] {
            Value::Null if lists_failures(&report) => {
                return Self::failed(
                    "the reply lists failures, but Lambda would ignore them: spell it batchItemFailures",
                );
            }
            Value::Null => return Self::Accepted,
            Value::Array(failures) => failures,
            _ => return Self::failed("batchItemFailures is not a list"),
        };
        let position =
            |failure: &Value| sequence_numbers.iter().position(|number| failure["itemIdentifier"] == *number);
        let Some(positions) = failures.iter().map(position).collect::<Option<Vec<_>>>() else {
            return Self::failed("an itemIdentifier in batchItemFailures is not a SequenceNumber of the batch");
        };
        positions.into_iter().min().map_or(Self::Accepted, |accepted| Self::Failed {
            accepted,
            reason: format!("the handler reports that record {} has failed", sequence_numbers[accepted]),
        })
    }
}

fn lists_failures(report: &Value) -> bool {
    let is_the_list = |name: &str| name.replace('_', "").eq_ignore_ascii_case("batchItemFailures");
    let mut members = report.as_object().into_iter().flatten();
    members.any(|(name, list)| is_the_list(name) && list.as_array().is_some_and(|list| !list.is_empty()))
}

/// The members of a reply that tell of an error.
#[derive(Default)]
struct Fields {
    has_error_message: bool,
    error_type: Value,
}

impl Fields {
    fn read(body: &[u8]) -> Self {
        let mut fields = Self::default();
        // A body that is cut off, or is not JSON, has the members up to that point.
        let _ = serde_json::Deserializer::from_slice(body).deserialize_map(&mut fields);
        fields
    }

    fn shown_error_type(&self) -> String {
        let is_name = |name: &&str| {
            (1..=ERROR_TYPE_BYTES_MAX).contains(&name.len())
                && name.bytes().all(|byte| byte.is_ascii_alphabetic() || byte == b'.')
        };
        self.error_type.as_str().filter(is_name).map(|name| format!(" ({name})")).unwrap_or_default()
    }
}

impl<'de> Visitor<'de> for &mut Fields {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<(), A::Error> {
        while let Some(name) = members.next_key::<String>()? {
            match name.as_str() {
                "errorMessage" => {
                    // The body may be cut off within the message.
                    self.has_error_message = true;
                    self.has_error_message = members.next_value::<Option<IgnoredAny>>()?.is_some();
                }
                "errorType" => self.error_type = members.next_value()?,
                _ => drop(members.next_value::<IgnoredAny>()?),
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::{Reply, Verdict};

    /// Returns how many of three records are accepted, or `None` if the handler was not reached.
    fn accepted(status: u16, body: &str, has_partial_failures: bool) -> Option<usize> {
        let reply = Reply { status, has_function_error: false, body: body.into() };
        match Verdict::of(&reply, has_partial_failures.then_some(&["11", "12", "13"][..])) {
            Verdict::Accepted => Some(3),
            Verdict::Failed { accepted, .. } => Some(accepted),
            _ => None,
        }
    }

    #[test]
    fn only_a_status_that_a_handler_may_have_caused_uses_up_a_retry() {
        let verdicts = [200, 204, 400, 500].map(|status| accepted(status, "", false));
        assert_eq!(verdicts, [Some(3), Some(3), Some(0), Some(0)]);
        for status in [302, 401, 404, 413, 429, 502, 503, 504] {
            assert_eq!(accepted(status, "<html>No</html>", false), None, "{status}");
        }
    }

    #[test]
    fn an_error_message_is_the_handlers_whatever_a_proxy_would_mean_by_its_status() {
        for status in [404, 429, 502, 503, 504] {
            assert_eq!(accepted(status, r#"{"errorMessage": "exit status 1"}"#, false), Some(0), "{status}");
        }
    }

    #[test]
    fn a_misspelt_list_of_failures_is_no_success() {
        for name in ["BatchItemFailures", "batch_item_failures"] {
            assert_eq!(accepted(200, &format!(r#"{{"{name}": [{{"ItemIdentifier": "12"}}]}}"#), true), Some(0));
            assert_eq!(accepted(200, &format!(r#"{{"{name}": []}}"#), true), Some(3));
        }
    }

    #[test]
    fn an_error_is_recognized_behind_status_200() {
        let errors =
            [r#"{"errorType": "E", "errorMessage": ""}"#, r#"{"errorMessage": "cut o"#, "Task timed out after"];
        for body in errors {
            assert_eq!(accepted(200, body, false), Some(0), "{body}");
        }
        for body in ["null", "OK", r#"{"errorMessage": null}"#, r#"{"Records": [{"errorMessage": "of an item"}, {"cu"#]
        {
            assert_eq!(accepted(200, body, false), Some(3), "{body}");
        }
        let marked = Reply { status: 200, has_function_error: true, body: Vec::new() };
        assert_matches!(Verdict::of(&marked, None), Verdict::Failed { accepted: 0, .. });
    }

    #[test]
    fn a_report_of_failures_counts_from_its_lowest_record() {
        let cases = [
            (r#"[{"itemIdentifier": "13"}, {"itemIdentifier": "12"}]"#, 1),
            ("[]", 3),
            ("null", 3),
            (r#"[{"itemIdentifier": "13"}, {"itemIdentifier": ""}]"#, 0),
            (r#"[{"itemIdentifier": null}]"#, 0),
            (r#"[{"id": "13"}]"#, 0),
            (r#"[{"itemIdentifier": "14"}]"#, 0),
            (r#"["13"]"#, 0),
            (r#"[{"itemIdentifier": "13"}"#, 0),
        ];
        for (failures, expected) in cases {
            let body = format!(r#"{{"batchItemFailures": {failures}}}"#);
            assert_eq!(accepted(200, &body, true), Some(expected), "{body}");
            assert_eq!(accepted(200, &body, false), Some(3), "{body}");
        }
        assert_eq!(["", "null", "{}", "[]"].map(|body| accepted(200, body, true)), [Some(3); 4]);
        assert_eq!(["OK", "[1]"].map(|body| accepted(200, body, true)), [Some(0); 2]);
    }
}
