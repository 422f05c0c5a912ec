//! Metrics of TLS and of access keys.

use std::sync::Arc;

use parking_lot::Mutex;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use slipring_dynamo::node_id::NodeId;
use slipring_messages::admin::TLS_WARNING;
use slipring_messages::health::{Warning, WarningCode};

use super::keys::KeyMetrics;
use super::registry::Registry;
use super::sts::StsMetrics;

type Labels<const N: usize> = [(&'static str, &'static str); N];

/// Metrics that show how well the node's ports are protected.
#[derive(Clone, Debug, Default)]
pub struct SecurityMetrics {
    pub denied_requests: Counter,
    authentication_failures: Family<Labels<1>, Counter>,
    access_keys: Family<Labels<1>, Gauge>,
    tls_mode: Family<Labels<2>, Gauge>,
    plain_connections: Family<Labels<1>, Counter>,
    failed_handshakes: Family<Labels<1>, Counter>,
    certificate_expiry: Gauge,
    certificate_problems: Gauge,
    problems: Arc<Mutex<Vec<String>>>,
    key_file_problems: Arc<Mutex<Vec<String>>>,
    cluster_secrets: Gauge,
    pub unencrypted_connections: Gauge,
    pub unencrypted_handshakes: Counter,
    backup_keys: Family<[(&'static str, String); 2], Gauge>,
    disk_encryption: Family<Labels<1>, Gauge>,
    pub by_key: KeyMetrics,
    pub sts: StsMetrics,
}

impl SecurityMetrics {
    pub(super) fn new(registry: &mut Registry) -> Self {
        let own = Self { by_key: KeyMetrics::new(registry), sts: StsMetrics::new(registry), ..Self::default() };
        registry.register("access_denied", "Requests that their access key may not make", own.denied_requests.clone());
        registry.register(
            "authentication_failures",
            "Requests refused for their signature, by reason",
            own.authentication_failures.clone(),
        );
        registry.register(
            "cluster_secrets",
            "The cluster secrets that the node accepts: 2 during a rotation",
            own.cluster_secrets.clone(),
        );
        registry.register(
            "access_keys",
            "Access keys, by role, or `policy`, or `disabled` by a broken line",
            own.access_keys.clone(),
        );
        registry.register(
            "bridge_unencrypted_connections",
            "Open connections that the cluster secret does not encrypt, because their program cannot encrypt",
            own.unencrypted_connections.clone(),
        );
        registry.register(
            "bridge_unencrypted_handshakes",
            "Connections that were admitted with the cluster secret and without encryption",
            own.unencrypted_handshakes.clone(),
        );
        registry.register(
            "backup_keys",
            "1 for the id of each key of backups, with its use: `encrypt` or `decrypt`",
            own.backup_keys.clone(),
        );
        registry.register(
            "disk_encryption",
            "1 for the encryption of the data directory: `fscrypt`, `dm-crypt`, `declared`, `stand-in` or `none`",
            own.disk_encryption.clone(),
        );
        registry.register("tls_mode", "1 for the TLS mode of each port", own.tls_mode.clone());
        registry.register(
            "tls_plain_connections",
            "Connections that do not use the certificate of a port that offers one",
            own.plain_connections.clone(),
        );
        registry.register(
            "tls_failed_handshakes",
            "Incoming TLS handshakes that failed",
            own.failed_handshakes.clone(),
        );
        registry.register(
            "tls_certificate_expiry_seconds",
            "The Unix time at which the certificate in use expires, or 0 without TLS",
            own.certificate_expiry.clone(),
        );
        registry.register(
            "tls_certificate_problems",
            "Above 0 while the certificate is invalid or expires soon, or its renewal is refused",
            own.certificate_problems.clone(),
        );
        own
    }

    pub(crate) fn add_access_key(&self, role: &'static str) {
        self.access_keys.get_or_create(&[("role", role)]).inc();
    }

    /// Replaces the counts of access keys.
    pub fn set_access_keys(&self, roles: impl IntoIterator<Item = &'static str>) {
        self.access_keys.clear();
        for role in roles {
            self.add_access_key(role);
        }
    }

    /// The count also shows that the node requires keys, even if none is valid.
    pub fn set_disabled_keys(&self, count: usize) {
        self.access_keys.get_or_create(&[("role", "disabled")]).set(count as i64);
    }

    pub fn set_cluster_secrets(&self, count: usize) {
        self.cluster_secrets.set(count as i64);
    }

    pub fn set_disk_encryption(&self, kind: &'static str) {
        self.disk_encryption.get_or_create(&[("kind", kind)]).set(1);
    }

    /// The first key encrypts.
    pub fn set_backup_keys(&self, ids: &[String]) {
        self.backup_keys.clear();
        for (at, id) in ids.iter().enumerate() {
            let purpose = if at == 0 { "encrypt" } else { "decrypt" };
            self.backup_keys.get_or_create(&[("id", id.clone()), ("use", purpose.to_owned())]).set(1);
        }
    }

    /// Each problem is a sentence whose subject is the node.
    pub fn set_key_file_problems(&self, problems: &[String]) {
        *self.key_file_problems.lock() = problems.to_vec();
    }

    pub fn authentication_failed(&self, reason: &'static str) {
        self.authentication_failures.get_or_create(&[("reason", reason)]).inc();
    }

    /// Shows a port's TLS mode. Returns its counters of plain connections and of failed handshakes.
    pub fn add_port(&self, port: &'static str, mode: &'static str) -> (Counter, Counter) {
        self.tls_mode.get_or_create(&[("port", port), ("mode", mode)]).set(1);
        let labels = [("port", port)];
        (self.plain_connections.get_or_create_owned(&labels), self.failed_handshakes.get_or_create_owned(&labels))
    }

    pub fn set_certificate(&self, valid_until_s: u64, problems: &[String]) {
        *self.problems.lock() = problems.to_vec();
        self.certificate_expiry.set(valid_until_s.cast_signed());
        self.certificate_problems.set(i64::try_from(problems.len()).unwrap_or(i64::MAX));
    }

    /// The warnings name this node, because `status` shows them through every member.
    pub fn warnings(&self, local: &NodeId) -> Vec<Warning> {
        let mut warnings = Vec::new();
        for problem in self.problems.lock().iter() {
            warnings.push(WarningCode::Certificate.says(format!("{TLS_WARNING}{local}: {problem}")));
        }
        for problem in self.key_file_problems.lock().iter().chain(&self.sts.problems()) {
            warnings.push(WarningCode::KeyFile.says(format!("{local} {problem}")));
        }
        warnings
    }
}
