//! The one check that every surface passes: both APIs, the console, the routes for tests and the
//! bridge. It decides, applies the key's rate, counts, and writes the audit record.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::RwLock;
use prometheus_client::metrics::counter::Counter;
use slipring_access::{AccountId, Action, Denial, Need, Reason, Rights, Role, SessionTokens};
use slipring_config::{AccessKeyPair, Config};
use slipring_messages::Overloaded;
use slipring_messages::cluster::WallClock;
use slipring_metrics::{KeyMetrics, Metrics};
use tokio::sync::watch;
use tokio::time::timeout;

use super::account::Account;
use super::audit::{Details, Record, items_requested};
use super::credentials::{Credentials, CredentialsError, Holder, RoleSession};

/// How often work that goes on looks whether its session has expired.
const EXPIRY_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// A request that is to be checked.
#[derive(Clone, Copy)]
pub struct Attempt<'a> {
    /// `None` may do everything: it has proved the cluster's secret, or the node has no keys.
    pub key: Option<Holder<'a>>,
    pub needs: &'a [Need<'a>],
    /// What it takes of the key's rate.
    pub items: u32,
    /// Called only if the request gets a record.
    pub details: &'a dyn Fn() -> Details,
}

impl Attempt<'_> {
    fn is_administrative(&self) -> bool {
        self.needs.iter().any(|need| need.action.role == Role::Admin)
    }

    fn record(&self) -> Record {
        Record::new(self.key, self.needs, (self.details)())
    }
}

/// Why a request may not run. It has had no effect.
#[derive(Debug, thiserror::Error)]
pub enum Refusal {
    #[error(transparent)]
    Denied(Box<Denial>),
    #[error(transparent)]
    OverRate(Overloaded),
}

/// Shows that a request has passed the check.
#[derive(Debug)]
#[must_use]
pub struct Authorized {
    /// Only an administrative action has one.
    record: Option<Box<Record>>,
}

impl Authorized {
    pub fn report_failure(&self, error: &str) {
        if let Some(record) = &self.record {
            record.failed(error);
        }
    }
}

/// The check of one node. Clones share their state. The default one follows no key file.
#[derive(Clone, Debug, Default)]
pub struct AccessCheck(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    keys: Option<watch::Receiver<Vec<AccessKeyPair>>>,
    has_key_file: bool,
    accounts: RwLock<BTreeMap<String, Arc<Account>>>,
    web_identities: Account,
    denied: Counter,
    /// Set by `http.key_metrics`.
    published: Option<KeyMetrics>,
    cluster: String,
    account_id: AccountId,
    clock: OnceLock<Clock>,
}

struct Clock(WallClock);

impl fmt::Debug for Clock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Clock")
    }
}

impl AccessCheck {
    /// `keys` always has the node's current keys.
    pub fn new(keys: watch::Receiver<Vec<AccessKeyPair>>, config: &Config, metrics: &Metrics) -> Self {
        Self(Arc::new(Shared {
            keys: Some(keys),
            has_key_file: config.http.access_keys_file.is_some(),
            accounts: RwLock::default(),
            web_identities: Account::default(),
            denied: metrics.security.denied_requests.clone(),
            published: config.http.key_metrics.then(|| metrics.security.by_key.clone()),
            cluster: config.cluster.name.clone(),
            account_id: config.account(),
            clock: OnceLock::new(),
        }))
    }

    /// Sessions expire by the node's clock. Until the node has started, the system's stands in.
    pub(super) fn use_clock(&self, wall: WallClock) {
        self.0.clock.get_or_init(|| Clock(wall));
    }

    pub fn account_id(&self) -> AccountId {
        self.0.account_id
    }

    pub(super) fn now_ms(&self) -> u64 {
        self.0.clock.get().map_or_else(slipring_system::now_ms, |Clock(wall)| wall())
    }

    /// Returns what a caller that names this id must sign with. The token of a fixed key is
    /// ignored, because a client may have a stray one in its environment.
    pub fn credentials(&self, access_key_id: &str, token: Option<&str>) -> Result<Credentials, CredentialsError> {
        if let Some(key) = self.key(access_key_id).filter(|key| !key.is_role()) {
            return Ok(Credentials::from(&key));
        }
        let session = token.and_then(|token| self.open_session(token));
        match session.filter(|session| session.access_key_id() == access_key_id) {
            None => Err(CredentialsError::Unknown),
            Some(session) if session.has_expired(self.now_ms()) => Err(CredentialsError::Expired),
            Some(session) => Ok(session),
        }
    }

    /// Returns the session of a token that a current role has issued, even if it has expired.
    pub fn open_session(&self, token: &str) -> Option<Credentials> {
        let role = self.key(&SessionTokens::claimed_role(token)?).filter(AccessKeyPair::is_role)?;
        let (session, key) = self.tokens_of(&role).open(token)?;
        let policies = session.policies(self.0.account_id).ok()?;
        let session =
            RoleSession { session, policies, access_key_id: key.access_key_id, role_secret: role.secret.clone() };
        let rights = session.rights_in(&role);
        Some(Credentials { id: role.id, secret: key.secret, rights, session: Some(session) })
    }

    pub(super) fn key(&self, id: &str) -> Option<AccessKeyPair> {
        self.0.keys.as_ref()?.borrow().iter().find(|key| key.id == id).cloned()
    }

    pub(super) fn tokens_of<'a>(&'a self, role: &'a AccessKeyPair) -> SessionTokens<'a> {
        SessionTokens { cluster: &self.0.cluster, role: &role.id, secret: &role.secret }
    }

    /// Whether every request needs a key, also while the file holds no valid one.
    pub fn has_key_file(&self) -> bool {
        self.0.has_key_file
    }

    /// An administrative action is logged first, because it goes on if its client hangs up.
    pub fn authorize(&self, attempt: Attempt<'_>) -> Result<Authorized, Refusal> {
        if let Some(key) = attempt.key {
            self.decide(key, Ok(key.rights), &attempt).map_err(Refusal::Denied)?;
            self.take_from_rate(key, attempt.items).map_err(Refusal::OverRate)?;
        }
        let record = attempt.is_administrative().then(|| Box::new(attempt.record()));
        if let Some(record) = &record {
            record.requested();
        }
        Ok(Authorized { record })
    }

    /// Logs the reads of an allowed HTTP request that can go through a whole table. Names that have
    /// no items behind them fill no log.
    pub fn log_bulk_reads(&self, attempt: Attempt<'_>, has_items: impl Fn(&str) -> bool) {
        let Some(key) = attempt.key else { return };
        let bulk = [Action::SCAN, Action::GET_RECORDS, Action::PARTIQL_SELECT];
        for need in attempt.needs.iter().filter(|need| bulk.contains(&need.action)) {
            let Some(table) = need.resource.table_name().filter(|table| has_items(table)) else { continue };
            if self.account(key.id).note_bulk_read(format!("{} {} {table}", key.name(), need.action.name)) {
                items_requested(attempt.key, need, (attempt.details)());
            }
        }
    }

    pub fn take_from_rate(&self, key: Holder<'_>, items: u32) -> Result<(), Overloaded> {
        if let Some(rate) = key.rights.rate()
            && items > 0
            && !self.account(key.id).take_from_rate(items, rate)
        {
            return Err(Overloaded { limit: format!("the rate of the access key {}", key.id), max: rate.get().into() });
        }
        Ok(())
    }

    /// Checks work that goes on against the keys as they are now, including its key's secret, and
    /// against the expiry of its session.
    pub fn confirm(&self, attempt: Attempt<'_>) -> Result<(), Box<Denial>> {
        let Some(key) = attempt.key else { return Ok(()) };
        let Some(keys) = &self.0.keys else { return self.decide(key, Ok(key.rights), &attempt) };
        let keys = keys.borrow();
        match (keys.iter().find(|current| key.comes_from(current)), key.session) {
            (None, _) => self.decide(key, Err(Reason::Revoked), &attempt),
            (Some(current), None) => self.decide(key, Ok(&current.rights), &attempt),
            (Some(_), Some(own)) if own.session.has_expired(self.now_ms()) => {
                self.decide(key, Err(Reason::Expired), &attempt)
            }
            (Some(role), Some(own)) => self.decide(key, Ok(&own.rights_in(role)), &attempt),
        }
    }

    /// Returns once a change of the keys, or the expiry of its session, forbids the attempt.
    pub async fn revocation(&self, attempt: Attempt<'_>) -> Box<Denial> {
        if let Some(mut keys) = self.keys() {
            keys.mark_changed();
            let can_expire = attempt.key.is_some_and(|key| key.session.is_some());
            let interval = if can_expire { EXPIRY_CHECK_INTERVAL } else { Duration::MAX };
            while !matches!(timeout(interval, keys.changed()).await, Ok(Err(_))) {
                if let Err(denial) = self.confirm(attempt) {
                    return denial;
                }
            }
        }
        std::future::pending().await
    }

    fn decide(
        &self,
        key: Holder<'_>,
        rights: Result<&Rights, Reason>,
        attempt: &Attempt<'_>,
    ) -> Result<(), Box<Denial>> {
        for need in attempt.needs {
            let Err(reason) = rights.clone().and_then(|it| it.check(need)) else { continue };
            let denial = Denial::new(&key.name(), need, reason);
            self.report_denial(attempt, &denial);
            return Err(Box::new(denial));
        }
        Ok(())
    }

    pub(crate) fn report_denial(&self, attempt: &Attempt<'_>, denial: &Denial) {
        if let Some(left_out) = self.count_denial(attempt.key.map(|key| key.id), attempt.is_administrative()) {
            attempt.record().denied(denial, left_out);
        }
    }

    /// Counts a denial of a key, or else of a web identity. If it is to be logged, returns how many
    /// were left out before it.
    pub(super) fn count_denial(&self, key: Option<&str>, is_administrative: bool) -> Option<u64> {
        self.0.denied.inc();
        match key {
            Some(key) => self.account(key).count_denial(is_administrative),
            None => self.0.web_identities.count_denial(is_administrative),
        }
    }

    /// The key must be verified, or strangers could fill the memory.
    pub fn account(&self, key: &str) -> Arc<Account> {
        if let Some(account) = self.0.accounts.read().get(key) {
            return Arc::clone(account);
        }
        let counters = self.0.published.as_ref().map(|metrics| metrics.publish(key)).unwrap_or_default();
        let mut accounts = self.0.accounts.write();
        Arc::clone(accounts.entry(key.to_owned()).or_insert_with(|| Arc::new(Account::new(counters))))
    }

    pub(super) fn accounts(&self) -> BTreeMap<String, Arc<Account>> {
        self.0.accounts.read().clone()
    }

    pub(super) fn close_account(&self, key: &str) {
        self.0.accounts.write().remove(key);
        if let Some(metrics) = &self.0.published {
            metrics.remove(key);
        }
    }

    pub(super) fn keys(&self) -> Option<watch::Receiver<Vec<AccessKeyPair>>> {
        self.0.keys.clone()
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::num::NonZeroU32;

    use futures_util::FutureExt as _;

    use super::*;

    fn key(secret: &str, words: &[&str]) -> AccessKeyPair {
        let rights = Rights::parse_role(words).unwrap().with_rate(NonZeroU32::new(10));
        AccessKeyPair::new("shop", secret, rights)
    }

    fn attempt<'a>(key: &'a AccessKeyPair, needs: &'a [Need<'a>], items: u32) -> Attempt<'a> {
        Attempt { key: Some(key.into()), needs, items, details: &Details::default }
    }

    #[tokio::test(start_paused = true)]
    async fn a_denied_request_is_counted_and_takes_nothing_of_the_rate() {
        let (check, key) = (AccessCheck::default(), key("secret", &["read", "orders"]));
        let needs = ["orders", "payroll"].map(|table| Action::GET_ITEM.on_table(table));
        let Err(Refusal::Denied(denial)) = check.authorize(attempt(&key, &needs, 10)) else { panic!("it is allowed") };
        assert_eq!((denial.action.name, &*denial.resource), ("GetItem", "table/payroll"));
        assert_eq!(check.account("shop").counters.denied.get(), 1);

        assert!(check.authorize(attempt(&key, &needs[..1], 10)).is_ok());
        assert_matches!(check.authorize(attempt(&key, &needs[..1], 1)), Err(Refusal::OverRate(_)));
        tokio::time::sleep(Duration::from_millis(100)).await;
        assert!(check.authorize(attempt(&key, &needs[..1], 1)).is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn a_flood_of_denials_is_logged_in_part_and_hides_no_administrative_one() {
        let account = AccessCheck::default().account("shop");
        assert_eq!((0..25).filter_map(|_| account.count_denial(false)).count(), 10);
        assert_eq!(account.count_denial(true), Some(15));
        assert_eq!(account.take_unlogged_denials(), 0);
    }

    #[tokio::test]
    async fn running_work_ends_with_its_secret_or_its_right_but_not_with_other_changes() {
        let (old, needs) = (key("old", &["read", "orders"]), [Action::SCAN.on_table("orders")]);
        let cases = [
            (vec![key("old", &["write"])], None),
            (vec![key("new", &["read", "orders"])], Some(Reason::Revoked)),
            (vec![key("old", &["read", "carts"])], Some(Reason::Table { table: "orders".to_owned() })),
            (Vec::new(), Some(Reason::Revoked)),
        ];
        for (changed, expected) in cases {
            let keys = watch::Sender::new(vec![old.clone()]);
            let check = AccessCheck::new(keys.subscribe(), &Config::default(), &Metrics::new());
            let mut revocation = Box::pin(check.revocation(attempt(&old, &needs, 0)));
            assert!((&mut revocation).now_or_never().is_none());
            keys.send_replace(changed);
            assert_eq!(revocation.now_or_never().map(|denial| denial.reason), expected);
        }
    }
}
