//! Files in a bucket of an S3-compatible server.

use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use chrono::DateTime;
use reqwest::header::{CONTENT_LENGTH, IF_NONE_MATCH, LAST_MODIFIED, RANGE};
use reqwest::{Method, StatusCode};
use serde::Deserialize;

use super::files::{FileError, Files};
use super::s3_client::{BucketAccess, BucketSettings, Request, S3Client};

/// A page of a listing has up to 1,000 keys of 1 KiB, so a longer body is not a listing.
const PAGE_BYTES_MAX: u64 = 16 * 1024 * 1024;

/// The objects of a bucket whose keys begin with a prefix.
#[derive(Debug)]
pub(super) struct Bucket {
    client: Arc<S3Client>,
    /// It is empty, or ends with a slash.
    prefix: String,
}

/// The answer to `ListObjectsV2`.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Page {
    contents: Vec<Listed>,
    common_prefixes: Vec<Listed>,
    is_truncated: bool,
    next_continuation_token: Option<String>,
}

#[derive(Deserialize)]
struct Listed {
    #[serde(rename = "Key", alias = "Prefix")]
    key: String,
}

impl Bucket {
    /// Does not contact the server yet.
    pub(super) fn open(settings: &BucketSettings, access: BucketAccess) -> io::Result<Self> {
        // `Path` escapes some characters. Existing backups lie under the escaped prefix.
        let prefix = object_store::path::Path::from(settings.prefix.as_str());
        let prefix = prefix.parts().map(|part| format!("{}/", part.as_ref())).collect();
        Ok(Self { client: Arc::new(S3Client::new(settings, access)?), prefix })
    }

    fn key(&self, name: &str) -> String {
        format!("{}{name}", self.prefix)
    }

    /// The names directly below the prefix. Those of folders end with a slash.
    fn list(&self) -> io::Result<Vec<String>> {
        let (mut names, mut token) = (Vec::new(), None::<String>);
        loop {
            let mut query = vec![("delimiter", "/"), ("list-type", "2")];
            if !self.prefix.is_empty() {
                query.push(("prefix", self.prefix.as_str()));
            }
            query.extend(token.as_deref().map(|token| ("continuation-token", token)));
            let response = self.client.send(&Request { query, max_bytes: PAGE_BYTES_MAX, ..Request::default() });
            // An empty prefix has an empty listing, so 404 is never about the files.
            let response = response.map_err(|error| match error.kind() {
                ErrorKind::NotFound => io::Error::other(error),
                _ => error,
            })?;
            let page = Page::parse(&response.body)?;
            let listed = page.contents.iter().chain(&page.common_prefixes);
            let rests = listed.filter_map(|listed| listed.key.strip_prefix(&self.prefix));
            // Consoles make an empty object that stands for the folder itself.
            names.extend(rests.filter(|rest| !rest.is_empty()).map(str::to_owned));
            token = page.next_continuation_token.filter(|token| !token.is_empty());
            match (&token, page.is_truncated) {
                (None, false) => return Ok(names),
                (None, true) => return Err(io::Error::other("the server has sent only a part of the listing")),
                (Some(_), _) => {}
            }
        }
    }
}

impl Page {
    fn parse(body: &[u8]) -> io::Result<Self> {
        let xml = String::from_utf8_lossy(body);
        // Any other document would be read as a listing without files.
        if !xml.contains("<ListBucketResult") {
            return Err(io::Error::other("the server's answer is not a listing: is backup.s3_endpoint right?"));
        }
        quick_xml::de::from_str(&xml).map_err(io::Error::other)
    }
}

impl Files for Bucket {
    fn names(&self) -> Result<Vec<String>, FileError> {
        Ok(self.list()?.into_iter().filter(|name| !name.ends_with('/')).collect())
    }

    fn folders(&self) -> Result<Vec<String>, FileError> {
        Ok(self.list()?.iter().filter_map(|name| name.strip_suffix('/')).map(str::to_owned).collect())
    }

    fn within(&self, names: &[&str], _: bool) -> Result<Box<dyn Files>, FileError> {
        let prefix = names.iter().fold(self.prefix.clone(), |prefix, name| prefix + name + "/");
        Ok(Box::new(Self { client: Arc::clone(&self.client), prefix }))
    }

    /// Does nothing, because a folder in a bucket disappears with its last file.
    fn delete_folder(&self, _: &str) -> Result<(), FileError> {
        Ok(())
    }

    fn whole(&self, name: &str, max_bytes: u64) -> Result<Vec<u8>, FileError> {
        Ok(self.client.send(&Request { key: &self.key(name), max_bytes, ..Request::default() })?.body)
    }

    fn part(&self, name: &str, offset: u64, bytes: usize) -> Result<Vec<u8>, FileError> {
        if bytes == 0 {
            return Ok(Vec::new());
        }
        let max_bytes = bytes as u64;
        let header = Some((RANGE, format!("bytes={offset}-{}", offset.saturating_add(max_bytes - 1))));
        match self.client.send(&Request { key: &self.key(name), header, max_bytes, ..Request::default() }) {
            Ok(part) if part.status == StatusCode::PARTIAL_CONTENT || offset == 0 => Ok(part.body),
            Ok(_) => Err(io::Error::other("the server ignores the header Range").into()),
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => Ok(Vec::new()),
            Err(error) => Err(error.into()),
        }
    }

    fn status(&self, name: &str) -> Result<(u64, Duration), FileError> {
        let found = self.client.send(&Request { method: Method::HEAD, key: &self.key(name), ..Request::default() })?;
        let header = |name| found.headers.get(name)?.to_str().ok();
        let bytes = header(CONTENT_LENGTH).and_then(|length| length.parse().ok());
        let written = header(LAST_MODIFIED).and_then(|time| DateTime::parse_from_rfc2822(time).ok());
        let (bytes, written) =
            bytes.zip(written).ok_or_else(|| io::Error::other("the server does not tell the file's length and age"))?;
        Ok((bytes, SystemTime::from(written).elapsed().unwrap_or_default()))
    }

    fn put(&self, name: &str, bytes: &[u8]) -> Result<(), FileError> {
        let (header, body) = (Some((IF_NONE_MATCH, "*".to_owned())), Bytes::copy_from_slice(bytes));
        let put = Request { method: Method::PUT, key: &self.key(name), header, body, ..Request::default() };
        match self.client.send(&put) {
            // An earlier attempt may have succeeded without an answer.
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {
                if self.whole(name, bytes.len() as u64 + 1)? == bytes { Ok(()) } else { Err(error.into()) }
            }
            stored => Ok(stored.map(drop)?),
        }
    }

    fn delete(&self, name: &str) -> Result<(), FileError> {
        match self.client.send(&Request { method: Method::DELETE, key: &self.key(name), ..Request::default() }) {
            // An earlier attempt may have succeeded without an answer.
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            deleted => Ok(deleted.map(drop)?),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use object_store::aws::AwsCredential;

    use super::super::mock_bucket::{Fault, MockBucket};
    use super::*;

    fn open(mock: &MockBucket) -> Bucket {
        let settings = mock.settings();
        let access = BucketAccess { retry_for: Duration::from_secs(1), ..BucketAccess::of(&settings) };
        Bucket::open(&settings, access).unwrap()
    }

    #[test]
    fn an_error_reply_keeps_the_message_of_the_server() {
        let mock = MockBucket::start();
        mock.fail(|_| Some(Fault::Error(403, "InvalidAccessKeyId")));
        let bucket = open(&mock);
        let error = bucket.status("x").unwrap_err().to_string();
        assert!(error.contains("403 Forbidden") && error.contains("backup.s3_key_file"), "{error}");
        assert_eq!(mock.state().requests.len(), 1, "asking again does not help");
        let error = bucket.names().unwrap_err().to_string();
        assert!(error.starts_with("the server says InvalidAccessKeyId: Sorry. ("), "{error}");
        assert!(!format!("{bucket:?}").contains("secret"), "{bucket:?}");
    }

    #[test]
    fn a_server_that_is_busy_or_silent_is_asked_again_and_then_named() {
        let mock = MockBucket::start();
        mock.fail(|_| Some(Fault::Error(503, "SlowDown")));
        let bucket = open(&mock);
        let error = bucket.status("x").unwrap_err().to_string();
        let asked = mock.state().requests.len();
        assert!(error.contains("503") && asked > 1, "{asked} {error}");
        bucket.status("y").unwrap_err();
        assert_eq!(mock.state().requests.len(), asked + 1, "the task has waited long enough");
        mock.fail(|_| Some(Fault::Silence));
        let error = open(&mock).status("x").unwrap_err().to_string();
        assert!(error.contains("timed out"), "{error}");
    }

    #[test]
    fn requests_are_repeated_for_minutes_by_default() {
        let settings = BucketSettings { timeout: Duration::from_secs(60), ..MockBucket::start().settings() };
        assert_eq!(BucketAccess::of(&settings).retry_for, Duration::from_secs(180));
    }

    #[test]
    fn each_request_has_the_latest_session_token() {
        let (mock, renewals) = (MockBucket::start(), AtomicU32::new(0));
        let credential = Box::new(move || {
            let token = Some(format!("token-{}", renewals.fetch_add(1, Ordering::Relaxed)));
            AwsCredential { key_id: "dummy".to_owned(), secret_key: "dummy".to_owned(), token }
        });
        let bucket = Bucket::open(&mock.settings(), BucketAccess { credential, retry_for: Duration::ZERO }).unwrap();
        ["a", "b"].into_iter().try_for_each(|name| bucket.put(name, b"")).unwrap();
        let sent: Vec<_> =
            mock.state().requests.iter().map(|sent| sent.headers["x-amz-security-token"].clone()).collect();
        assert_eq!(sent, ["token-0", "token-1"]);
    }

    #[test]
    fn a_key_with_two_slashes_lies_in_a_folder_without_a_name() {
        let mock = MockBucket::start();
        mock.state().objects.insert("p//items.csv".to_owned(), b"id".to_vec());
        let bucket = open(&mock);
        assert_eq!(bucket.folders().unwrap(), [""]);
        let nameless = bucket.within(&[""], false).unwrap();
        assert_eq!(nameless.names().unwrap(), ["items.csv"]);
        assert_eq!([0, 1, 2].map(|at| nameless.part("items.csv", at, 9).unwrap().len()), [2, 1, 0]);
    }

    #[test]
    fn a_file_is_never_replaced() {
        let mock = MockBucket::start();
        let bucket = open(&mock);
        bucket.put("x", b"first").unwrap();
        assert!(bucket.put("x", b"other").is_err() && bucket.put("x", b"fir").is_err());
        assert_eq!(bucket.whole("x", 99).unwrap(), b"first");
    }
}
