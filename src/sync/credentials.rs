//! The key with which one side's requests are signed. It comes from a file or from a command that
//! the user has named, and is never searched for.

use std::cell::Cell;
use std::path::PathBuf;
use std::process::Stdio;
use std::rc::Rc;
use std::time::Duration;

use chrono::DateTime;
use object_store::aws::AwsCredential;
use serde::Deserialize;
use slipring_config::BucketKey;
use slipring_system::now_ms;
use tokio::process::Command;
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};

use super::settings::SideSettings;

/// A key file is read again after this time. No key is fetched more often than this, unless it
/// was refused.
const REREAD: Duration = Duration::from_secs(10);

/// A command's key is renewed this long before it expires, and after this time at the latest.
const RENEWAL_MARGIN: Duration = Duration::from_secs(300);
const KEPT_MAX: Duration = Duration::from_secs(3_600);

const COMMAND_TIMEOUT: Duration = Duration::from_secs(60);

/// A failure is kept this long, so that not each waiting request runs the command again.
const FAILURE_KEPT: Duration = Duration::from_secs(1);

type Fetched = Result<Rc<AwsCredential>, String>;

/// One side's key.
pub(super) struct Credentials {
    key_file: Option<PathBuf>,
    command: Option<String>,
    kept: Mutex<Option<Fetched>>,
    fetched_at: Cell<Instant>,
    kept_for: Cell<Duration>,
}

/// What a `credential_process` prints.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Printed {
    access_key_id: String,
    secret_access_key: String,
    session_token: Option<String>,
    expiration: Option<String>,
}

impl Credentials {
    pub(super) fn new(settings: &SideSettings) -> Self {
        Self {
            key_file: settings.key_file.clone(),
            command: settings.credential_process.clone(),
            kept: Mutex::default(),
            fetched_at: Cell::new(Instant::now()),
            kept_for: Cell::default(),
        }
    }

    pub(super) fn forget(&self) {
        self.kept_for.set(FAILURE_KEPT);
    }

    pub(super) async fn get(&self) -> Fetched {
        let mut kept = self.kept.lock().await;
        if let Some(fetched) = kept.as_ref().filter(|_| self.fetched_at.get().elapsed() < self.kept_for.get()) {
            return fetched.clone();
        }
        let fetched = self.fetch().await;
        self.fetched_at.set(Instant::now());
        self.kept_for.set(fetched.as_ref().map_or(FAILURE_KEPT, |(_, kept_for)| *kept_for));
        kept.insert(fetched.map(|(key, _)| Rc::new(key))).clone()
    }

    /// Returns a key, and how long it may be used.
    async fn fetch(&self) -> Result<(AwsCredential, Duration), String> {
        if let Some(command) = &self.command {
            return parse(&run(command).await?, now_ms());
        }
        let key = match &self.key_file {
            Some(path) => BucketKey::read(path).map_err(|error| format!("the key file {} {error}", path.display()))?,
            // Servers that check no keys still expect a signature.
            None => BucketKey { id: "none".to_owned(), secret: "not-a-secret".to_owned(), token: None },
        };
        Ok((AwsCredential { key_id: key.id, secret_key: key.secret, token: key.token }, REREAD))
    }
}

/// No error shows the command or its output, because either may hold a secret.
async fn run(command: &str) -> Result<Vec<u8>, String> {
    let mut shell = Command::new("sh");
    shell.args(["-c", command]).stdin(Stdio::null()).stdout(Stdio::piped()).kill_on_drop(true);
    let child = shell.spawn().map_err(|error| format!("the credential process cannot be started: {error}"))?;
    match timeout(COMMAND_TIMEOUT, child.wait_with_output()).await {
        Ok(Ok(output)) if output.status.success() => Ok(output.stdout),
        Ok(Ok(output)) => Err(format!("the credential process has ended with {}", output.status)),
        Ok(Err(error)) => Err(format!("the credential process cannot be read: {error}")),
        Err(_) => Err(format!("the credential process has not ended within {} s", COMMAND_TIMEOUT.as_secs())),
    }
}

fn parse(output: &[u8], now_ms: u64) -> Result<(AwsCredential, Duration), String> {
    let invalid = || "the credential process must print JSON with AccessKeyId and SecretAccessKey".to_owned();
    let printed: Printed = serde_json::from_slice(output).map_err(|_| invalid())?;
    // The signer panics on text that cannot stand in a header.
    let in_headers = printed.session_token.iter().chain([&printed.access_key_id]);
    if !in_headers.flat_map(|text| text.bytes()).all(|byte| byte.is_ascii_graphic()) {
        return Err(invalid());
    }
    let mut kept_for = KEPT_MAX;
    if let Some(text) = &printed.expiration {
        let expiry = DateTime::parse_from_rfc3339(text);
        let expiry =
            expiry.map_err(|_| "the credential process has printed an Expiration that is no time".to_owned())?;
        let left_ms = u64::try_from(expiry.timestamp_millis()).unwrap_or_default().saturating_sub(now_ms);
        kept_for = Duration::from_millis(left_ms).saturating_sub(RENEWAL_MARGIN).clamp(REREAD, KEPT_MAX);
    }
    let Printed { access_key_id: key_id, secret_access_key: secret_key, session_token: token, .. } = printed;
    Ok((AwsCredential { key_id, secret_key, token }, kept_for))
}

#[cfg(test)]
mod tests {
    use super::{KEPT_MAX, REREAD, parse};

    #[test]
    fn a_key_is_renewed_before_it_expires() {
        let kept_for = |rest: &str| {
            let printed = format!(r#"{{"Version": 1, "AccessKeyId": "a", "SecretAccessKey": "hush"{rest}}}"#);
            parse(printed.as_bytes(), 0).map(|(_, kept_for)| kept_for.as_secs())
        };
        assert_eq!(kept_for(""), Ok(KEPT_MAX.as_secs()));
        assert_eq!(kept_for(r#", "Expiration": "1970-01-01T01:15:00+01:00""#), Ok(600));
        assert_eq!(kept_for(r#", "Expiration": "1970-01-01T00:01:00Z""#), Ok(REREAD.as_secs()));
        for bad in [r#", "SessionToken": "hush\n""#, r#", "Expiration": "hush""#, "hush"] {
            assert!(!kept_for(bad).unwrap_err().contains("hush"));
        }
    }
}
