//! The fields of a form or of a query string.

use std::io;

use slipring_http::relay::Chunks;

/// Names and values, in the order of the form.
#[derive(Clone, Debug, Default)]
pub(crate) struct Fields(Vec<(String, String)>);

/// No form has more fields, and each costs more memory than its bytes.
const FIELDS_MAX: usize = 4_096;

impl Fields {
    pub(crate) fn parse(encoded: &[u8]) -> Self {
        Self(form_urlencoded::parse(encoded).into_owned().take(FIELDS_MAX).collect())
    }

    /// Reads a form from the body of a request.
    pub(crate) async fn receive(mut chunks: Chunks, bytes_max: usize) -> io::Result<Self> {
        let mut body = Vec::new();
        while let Some(chunk) = chunks.next().await? {
            if body.len() + chunk.len() > bytes_max {
                return Err(io::Error::other("the input is far larger than an item can be"));
            }
            body.extend_from_slice(&chunk);
        }
        Ok(Self::parse(&body))
    }

    /// Returns all values of this name.
    pub(crate) fn all<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        self.iter().filter(move |(own, _)| *own == name).map(|(_, value)| value)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }

    /// Returns the last value of this name, unless it is empty.
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.0.iter().rfind(|(own, _)| own == name).map(|(_, value)| value.as_str()).filter(|value| !value.is_empty())
    }

    /// Like [`get`](Self::get), with an empty text for a missing field.
    pub(crate) fn text(&self, name: &str) -> &str {
        self.get(name).unwrap_or_default()
    }
}

/// Returns the relative address of a page. Empty values are left out. Keys always go into the query
/// string, because a browser would resolve a key such as `..` in a path.
pub(crate) fn address(page: &str, query: &[(&str, &str)]) -> String {
    let pairs = query.iter().filter(|(_, value)| !value.is_empty());
    format!("{page}?{}", form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish())
}
