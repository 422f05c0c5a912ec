//! The id of a request, which SDKs hand to the application.

use std::fmt;

use actix_web::http::header::HeaderValue;
use rand::Rng;
use slipring_messages::TraceId;

const ALPHABET: &[u8; 32] = b"0123456789ABCDEFGHIJKLMNOPQRSTUV";

const TRACE_DIGITS: usize = 16;

/// 52 random letters and digits, as DynamoDB's ids are. The first 16 are the trace id in
/// hexadecimal, so a search for them also finds what other nodes have logged.
pub(super) struct RequestId {
    text: [u8; 52],
    trace: TraceId,
}

impl RequestId {
    pub(super) fn draw(rng: &mut impl Rng) -> Self {
        let mut digits = [0; 52];
        rng.fill_bytes(&mut digits);
        let mut trace = 0;
        for digit in &mut digits[..TRACE_DIGITS] {
            *digit %= 16;
            trace = trace << 4 | u64::from(*digit);
        }
        let text = digits.map(|digit| ALPHABET[usize::from(digit) % ALPHABET.len()]);
        Self { text, trace: TraceId(trace) }
    }

    pub(super) fn trace(&self) -> TraceId {
        self.trace
    }

    pub(super) fn to_header(&self) -> HeaderValue {
        HeaderValue::from_bytes(&self.text).expect("letters and digits are a valid header value")
    }
}

impl fmt::Display for RequestId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&String::from_utf8_lossy(&self.text))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rand::SeedableRng as _;
    use rand::rngs::StdRng;

    use super::RequestId;

    proptest! {
        #[test]
        fn an_id_begins_with_its_trace_id(seed: u64) {
            let id = RequestId::draw(&mut StdRng::seed_from_u64(seed));
            prop_assert!(id.to_string().to_lowercase().starts_with(&id.trace().to_string()));
        }
    }
}
