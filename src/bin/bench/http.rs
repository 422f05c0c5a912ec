//! Splits the bytes of a connection into HTTP/1.1 responses.

const HEADERS_MAX: usize = 32;

/// The report's name for a request that a busy server has refused.
pub const THROTTLED: &str = "Throttled";

/// The first response in a buffer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Response<'a> {
    /// The length of the head and the body together.
    pub bytes: usize,
    /// Such as 200, or 0 if the bytes are not HTTP.
    pub status: u16,
    /// The body as sent, including any chunk framing.
    pub body: &'a [u8],
    /// Whether the server closes the connection after this response.
    pub is_last: bool,
}

impl<'a> Response<'a> {
    /// Parses the first response. Returns `None` if it is incomplete.
    pub fn front_of(bytes: &'a [u8]) -> Option<Self> {
        let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
        let mut head = httparse::Response::new(&mut headers);
        let head_end = match head.parse(bytes) {
            Ok(httparse::Status::Complete(end)) => end,
            Ok(httparse::Status::Partial) => return None,
            Err(_) => return Some(Self { bytes: bytes.len(), status: 0, body: &[], is_last: true }),
        };
        let header = |name: &str| {
            let found = head.headers.iter().find(|header| header.name.eq_ignore_ascii_case(name))?;
            std::str::from_utf8(found.value).ok()
        };
        let rest = &bytes[head_end..];
        let length = match header("content-length").and_then(|length| length.parse().ok()) {
            Some(length) => length,
            None => find(rest, b"0\r\n\r\n")? + 5,
        };
        let is_last = header("connection").is_some_and(|value| value.eq_ignore_ascii_case("close"));
        Some(Self { bytes: head_end + length, status: head.code?, body: rest.get(..length)?, is_last })
    }

    /// Returns the report's name for a failure. A throttle has the status of a wrong request.
    pub fn error_name(&self) -> String {
        match find(self.body, b"#ThrottlingException") {
            Some(_) => THROTTLED.to_owned(),
            None => format!("Status{}", self.status),
        }
    }

    /// Parses the body, after joining its chunks if it has any. Returns null unless it is JSON.
    pub fn json(&self) -> serde_json::Value {
        let mut joined = Vec::new();
        let mut rest = self.body;
        while let Ok(httparse::Status::Complete((start, bytes @ 1..))) = httparse::parse_chunk_size(rest) {
            let Some((chunk, after)) = rest[start..].split_at_checked(bytes as usize) else { break };
            joined.extend_from_slice(chunk);
            rest = after.strip_prefix(b"\r\n").unwrap_or(after);
        }
        serde_json::from_slice(if joined.is_empty() { self.body } else { &joined }).unwrap_or_default()
    }
}

/// Returns the offset of the first occurrence of `wanted`.
pub fn find(bytes: &[u8], wanted: &[u8]) -> Option<usize> {
    bytes.windows(wanted.len()).position(|window| window == wanted)
}

#[cfg(test)]
mod tests {
    use super::Response;

    #[test]
    fn answers_end_where_they_say() {
        let plain = b"HTTP/1.1 200 OK\r\nA: b\r\nCONTENT-length: 2\r\n\r\n{}HTTP";
        let expected = Response { bytes: plain.len() - 4, status: 200, body: b"{}", is_last: false };
        assert_eq!(Response::front_of(plain), Some(expected));
        for short in [0, 3, 20, plain.len() - 5] {
            assert_eq!(Response::front_of(&plain[..short]), None);
        }
        let chunked =
            b"HTTP/1.1 503 Unavailable\r\nconnection: Close\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n{}\r\n0\r\n\r\n";
        let expected = Response { bytes: chunked.len(), status: 503, body: b"2\r\n{}\r\n0\r\n\r\n", is_last: true };
        assert_eq!(Response::front_of(chunked), Some(expected));
        assert_eq!(Response::front_of(&chunked[..chunked.len() - 1]), None);
    }

    #[test]
    fn json_is_read_with_and_without_chunks() {
        for body in [&b"{\"a\":[]}"[..], b"3\r\n{\"a\r\n5\r\n\":[]}\r\n0\r\n\r\n"] {
            assert_eq!(Response { bytes: 0, status: 200, body, is_last: false }.json(), serde_json::json!({"a": []}));
        }
    }

    #[test]
    fn a_malformed_response_has_status_zero() {
        assert_eq!(Response::front_of(b"\r\n\r\n0\r\n\r\n").map(|response| response.status), Some(0));
    }
}
