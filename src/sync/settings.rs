//! What a job copies, from where and to where. The job file and the options have the same settings.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use reqwest::Url;
use serde::Deserialize;
use slipring_config::read_text;
use xxhash_rust::xxh3::xxh3_64;

use super::error::SyncError;

/// The ending of the state files that the job names itself.
const STATE_SUFFIX: &str = ".sync.json";

const SEGMENTS_MAX: u16 = 256;
const LATE_WRITE_MAX_S: u64 = 3_600;

/// The settings of a job.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Settings {
    /// Each is `NAME`, or `NAME=NAME_AT_THE_TARGET`.
    pub tables: Vec<String>,
    pub state: Option<PathBuf>,
    pub segments: Option<u16>,
    pub late_write_s: Option<u64>,
    pub metrics_listen: Option<SocketAddr>,
    pub source: SideSettings,
    pub target: SideSettings,
}

/// How the source or the target is reached.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SideSettings {
    pub endpoint: String,
    pub streams_endpoint: Option<String>,
    pub region: Option<String>,
    pub key_file: Option<PathBuf>,
    /// Certificate authorities that are trusted beside the system's.
    pub ca_file: Option<PathBuf>,
    pub credential_process: Option<String>,
    /// Capacity units per second.
    pub rate: Option<u32>,
}

/// The names of one table on both sides.
#[derive(Clone, Debug)]
pub(super) struct Names {
    pub(super) source: String,
    pub(super) target: String,
}

impl Settings {
    /// Reads a job file. Its paths are relative to its folder.
    pub fn read(path: &Path) -> Result<Self, SyncError> {
        let invalid = |reason: String| SyncError::Settings(format!("{}: {reason}", path.display()));
        let text = read_text(path).map_err(invalid)?;
        // The parser's full message quotes the line. That line may hold a secret.
        let mut settings: Self = toml::from_str(&text).map_err(|error| {
            let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
            invalid(format!("line {}: {}", before.matches('\n').count() + 1, error.message()))
        })?;
        let folder = path.parent().unwrap_or(Path::new(""));
        let Self { state, source, target, .. } = &mut settings;
        for file in [state, &mut source.key_file, &mut target.key_file, &mut source.ca_file, &mut target.ca_file] {
            *file = file.take().map(|file| folder.join(file));
        }
        settings.state.get_or_insert_with(|| path.with_extension(STATE_SUFFIX.trim_start_matches('.')));
        Ok(settings)
    }

    /// By default the name depends on the endpoints, so the way back has a state of its own.
    pub fn state_path(&self) -> PathBuf {
        if let Some(path) = &self.state {
            return path.clone();
        }
        let [source, target] = [&self.source, &self.target].map(|side| side.endpoint.trim_end_matches('/'));
        let hash = xxh3_64(format!("{source} {target} {}", self.tables.join(" ")).as_bytes());
        let first = self.tables.first().and_then(|table| table.split('=').next()).unwrap_or_default();
        format!("{first:.100}-{:08x}{STATE_SUFFIX}", hash >> 32).into()
    }

    pub(super) fn names(&self) -> Result<Vec<Names>, SyncError> {
        let is_name =
            |name: &str| !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || "_-.".contains(c));
        let (mut all, mut sources, mut targets) = (Vec::new(), BTreeSet::new(), BTreeSet::new());
        for table in &self.tables {
            let (source, target) = table.split_once('=').unwrap_or((table, table));
            if !is_name(source) || !is_name(target) {
                return Err(SyncError::Settings(format!("{table:?} is not a table: write NAME or NAME=NEW_NAME")));
            }
            if !sources.insert(source) || !targets.insert(target) {
                return Err(SyncError::Settings(format!("{table:?} names a table for the second time")));
            }
            all.push(Names { source: source.to_owned(), target: target.to_owned() });
        }
        if all.is_empty() {
            return Err(SyncError::Settings("the job names no table".to_owned()));
        }
        Ok(all)
    }

    /// How many parts of a table are scanned at once.
    pub(super) fn segments(&self) -> Result<u16, SyncError> {
        match self.segments.unwrap_or(4) {
            segments @ 1..=SEGMENTS_MAX => Ok(segments),
            _ => Err(SyncError::Settings(format!("the number of segments must be from 1 to {SEGMENTS_MAX}"))),
        }
    }

    /// For how long a write without an answer may still take effect.
    pub(super) fn late_write(&self) -> Result<Duration, SyncError> {
        match self.late_write_s.unwrap_or(60) {
            seconds @ 1..=LATE_WRITE_MAX_S => Ok(Duration::from_secs(seconds)),
            _ => Err(SyncError::Settings(format!("the wait for late writes must be from 1 to {LATE_WRITE_MAX_S} s"))),
        }
    }
}

impl SideSettings {
    /// Checks what needs no file. `side` is `source` or `target`.
    pub(super) fn check(&self, side: &str) -> Result<(), SyncError> {
        let is_region =
            |region: &str| !region.is_empty() && region.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
        let reason = if self.key_file.is_some() && self.credential_process.is_some() {
            "has both a key file and a credential process: give one of them"
        } else if self.rate == Some(0) {
            "has a rate of 0: leave the rate out for no limit"
        } else if self.region.as_deref().is_some_and(|region| !is_region(region)) {
            "has a region that is not a name such as eu-west-1"
        } else {
            return Ok(());
        };
        Err(SyncError::Settings(format!("the {side} {reason}")))
    }
}

/// Parses an endpoint. The error does not quote it, because it may hold a password.
pub(super) fn parse_endpoint(side: &str, text: &str) -> Result<Url, SyncError> {
    let is_plain = |url: &Url| {
        let has_extras = !url.username().is_empty() || url.password().is_some() || url.query().is_some();
        ["http", "https"].contains(&url.scheme()) && url.has_host() && !has_extras
    };
    let invalid = || {
        SyncError::Settings(format!(
            "an endpoint of the {side} is not a URL such as http://127.0.0.1:8000 or \
             https://dynamodb.eu-west-1.amazonaws.com, without a user or a query"
        ))
    };
    Url::parse(text).ok().filter(is_plain).ok_or_else(invalid)
}

/// Returns the region in the name of one of AWS's endpoints for tables.
pub(super) fn aws_region(endpoint: &Url) -> Option<&str> {
    let host = endpoint.host_str()?;
    let name =
        [".amazonaws.com", ".amazonaws.com.cn", ".api.aws"].iter().find_map(|domain| host.strip_suffix(domain))?;
    name.split('.').skip_while(|label| !["dynamodb", "dynamodb-fips", "ddb"].contains(label)).nth(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_region_is_found_in_each_kind_of_name_at_aws() {
        let hosts = [
            ("dynamodb.eu-west-1.amazonaws.com", Some("eu-west-1")),
            ("dynamodb-fips.us-east-2.api.aws", Some("us-east-2")),
            ("dynamodb.cn-north-1.amazonaws.com.cn", Some("cn-north-1")),
            ("111122223333.ddb.eu-west-1.amazonaws.com", Some("eu-west-1")),
            ("vpce-1a2b3c4d-5e6f.dynamodb.eu-west-1.vpce.amazonaws.com", Some("eu-west-1")),
            ("dynamodb-123.eu-west-1.elb.amazonaws.com", None),
            ("dynamodb.internal.example.com", None),
        ];
        for (host, region) in hosts {
            assert_eq!(aws_region(&format!("https://{host}").parse().unwrap()), region, "{host}");
        }
    }
}
