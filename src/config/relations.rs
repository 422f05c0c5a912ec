//! Checks that involve several keys, or the files that keys name.
//!
//! Each [`Relation`] names the keys that it reads. It is skipped if one of them is invalid by
//! itself, because it would then check a value that the operator never wrote.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use super::setting::{Field, TlsMode};
use super::{BucketKey, Config, Fault, Origin, Problem, Secret};

/// Where each key that is set was written, by its path.
pub(super) type Origins = BTreeMap<&'static str, Origin>;

pub(super) struct Relation {
    /// The key that the relation is about, followed by the keys that it is compared with.
    pub(super) keys: &'static [&'static str],
    check: fn(&View) -> Option<Fault>,
}

/// A configuration, with the origins of its values if they are known.
struct View<'a> {
    config: &'a Config,
    origins: Option<&'a Origins>,
}

impl View<'_> {
    /// Formats a value for a problem. A default is marked, because the operator will not find it in
    /// the file.
    fn shown(&self, path: &str, value: &impl Field) -> String {
        let value = value.to_setting();
        match self.origins {
            Some(origins) if !origins.contains_key(path) => format!("{value} (default)"),
            _ => value.to_string(),
        }
    }
}

pub(super) const RELATIONS: &[Relation] = &[
    Relation {
        keys: &["replication.r", "replication.n"],
        check: |view| quorum(view, "replication.r", view.config.replication.r),
    },
    Relation {
        keys: &["replication.w", "replication.n"],
        check: |view| quorum(view, "replication.w", view.config.replication.w),
    },
    Relation { keys: &["limits.siblings_warn", "limits.siblings_max"], check: siblings },
    Relation { keys: &["hinted_handoff.rate_min", "hinted_handoff.rate_max"], check: handoff_rates },
    Relation {
        keys: &["failure_detection.probe_timeout_ms", "failure_detection.probe_interval_ms"],
        check: probes_have_time,
    },
    Relation { keys: &["streams.shard_lifetime_s", "streams.retention_s"], check: shards_close_in_time },
    Relation { keys: &["cluster.secret_file"], check: secret_file },
    Relation { keys: &["bridge.listen", "cluster.insecure", "cluster.secret_file"], check: safe_bridge },
    Relation { keys: &["http.access_keys_file", "cluster.insecure", "cluster.secret_file"], check: keys_have_a_secret },
    Relation { keys: &["http.listen", "cluster.insecure", "http.access_keys_file"], check: safe_http },
    Relation { keys: &["http.cors_origins", "http.access_keys_file"], check: safe_origins },
    Relation { keys: &["tls.bridge", "tls.http", "tls.certificate_file", "tls.key_file", "tls.ca_file"], check: tls },
    Relation { keys: &["http.listen", "bridge.listen"], check: listeners_differ },
    Relation { keys: &["bridge.listen", "bridge.advertise"], check: advertise_is_known },
    Relation { keys: &["node.memory_bytes"], check: enough_memory },
    Relation { keys: &["cluster.seeds", "cluster.founders"], check: founds_or_joins },
    Relation { keys: &["streams.triggers_file"], check: triggers },
    Relation { keys: &["backup.interval_s", "backup.directory"], check: backups_go_somewhere },
    Relation { keys: &["backup.directory", "backup.s3_key_file"], check: buckets_have_keys },
    Relation { keys: &["backup.encryption_key_file"], check: backup_keys },
];

/// Returns the violated relations of `config`. Skips relations that involve a key in `broken`.
pub(super) fn violations(config: &Config, origins: Option<&Origins>, broken: &[&str]) -> Vec<Problem> {
    let view = View { config, origins };
    let whole = |relation: &&Relation| !relation.keys.iter().any(|key| broken.contains(key));
    let problem = |relation: &Relation| {
        let fault = (relation.check)(&view)?;
        let origin = origins.and_then(|origins| relation.keys.iter().find_map(|k| origins.get(k)));
        Some(Problem { origin: origin.cloned(), fault })
    };
    let mut problems = Vec::from_iter(RELATIONS.iter().filter(whole).filter_map(problem));
    let origin = origins.and_then(|origins| origins.get("http.access_keys_file"));
    problems.extend(access_keys(&view).into_iter().map(|fault| Problem { origin: origin.cloned(), fault }));
    problems
}

fn quorum(view: &View, path: &str, replicas: usize) -> Option<Fault> {
    let n = view.config.replication.n;
    (replicas > n).then(|| Fault::OutOfRange {
        key: path.to_owned(),
        value: view.shown(path, &replicas),
        allowed: format!("1..={n} (replication.n = {})", view.shown("replication.n", &n)),
    })
}

fn siblings(view: &View) -> Option<Fault> {
    let (warn, max) = (view.config.limits.siblings_warn, view.config.limits.siblings_max);
    let shown_max = view.shown("limits.siblings_max", &max);
    (warn > max).then(|| Fault::OutOfRange {
        key: "limits.siblings_warn".to_owned(),
        value: view.shown("limits.siblings_warn", &warn),
        allowed: format!("1..={max} (limits.siblings_max = {shown_max})"),
    })
}

fn handoff_rates(view: &View) -> Option<Fault> {
    let (min, max) = (view.config.hinted_handoff.rate_min, view.config.hinted_handoff.rate_max);
    let shown_max = view.shown("hinted_handoff.rate_max", &max);
    (min > max).then(|| Fault::OutOfRange {
        key: "hinted_handoff.rate_min".to_owned(),
        value: view.shown("hinted_handoff.rate_min", &min),
        allowed: format!("1..={max} (hinted_handoff.rate_max = {shown_max})"),
    })
}

/// A direct probe and then an indirect one through other members must both fit in the interval.
fn probes_have_time(view: &View) -> Option<Fault> {
    let detection = &view.config.failure_detection;
    let (timeout, interval) = (detection.probe_timeout_ms, detection.probe_interval_ms);
    let shown_interval = view.shown("failure_detection.probe_interval_ms", &interval);
    (timeout.saturating_mul(3) > interval).then(|| Fault::OutOfRange {
        key: "failure_detection.probe_timeout_ms".to_owned(),
        value: view.shown("failure_detection.probe_timeout_ms", &timeout),
        allowed: format!("1..={} (a third of failure_detection.probe_interval_ms = {shown_interval})", interval / 3),
    })
}

/// A shard must close before its records expire, and its stream must not collect countless others.
fn shards_close_in_time(view: &View) -> Option<Fault> {
    const CLOSED_SHARDS_MAX: u64 = 1_000;
    let (lifetime, retention) = (view.config.streams.shard_lifetime_s, view.config.streams.retention_s);
    let allowed = retention.div_ceil(CLOSED_SHARDS_MAX)..=retention.saturating_sub(1);
    let shown_retention = view.shown("streams.retention_s", &retention);
    (lifetime > 0 && !allowed.contains(&lifetime)).then(|| Fault::OutOfRange {
        key: "streams.shard_lifetime_s".to_owned(),
        value: view.shown("streams.shard_lifetime_s", &lifetime),
        allowed: format!(
            "0, or {allowed:?} (below streams.retention_s = {shown_retention}, and at least a thousandth of it)"
        ),
    })
}

fn secret_file(view: &View) -> Option<Fault> {
    let path = view.config.cluster.secret_file.as_deref()?;
    Secret::read(path).err().map(|source| Fault::Secret {
        value: view.shown("cluster.secret_file", &view.config.cluster.secret_file),
        source,
    })
}

/// Each broken line is a fault of its own.
fn access_keys(view: &View) -> Vec<Fault> {
    let value = view.shown("http.access_keys_file", &view.config.http.access_keys_file);
    view.config.access_key_file().faults().map(|source| Fault::AccessKeys { value: value.clone(), source }).collect()
}

/// Loopback is no protection here, because the keys must keep out users of this machine too.
fn keys_have_a_secret(view: &View) -> Option<Fault> {
    let (keys, cluster) = (&view.config.http.access_keys_file, &view.config.cluster);
    let is_open = cluster.secret_file.is_none() && !cluster.insecure;
    (keys.is_some() && is_open).then(|| Fault::KeysWithoutSecret { value: view.shown("http.access_keys_file", keys) })
}

fn triggers(view: &View) -> Option<Fault> {
    view.config.triggers().err().map(|error| Fault::Triggers { reason: error.to_string() })
}

fn safe_bridge(view: &View) -> Option<Fault> {
    let (listen, cluster) = (view.config.bridge.listen, &view.config.cluster);
    let safe = is_loopback(listen) || cluster.insecure || cluster.secret_file.is_some();
    (!safe).then(|| Fault::UnsafeBind {
        key: "bridge.listen".to_owned(),
        value: view.shown("bridge.listen", &listen),
        remedy: "listen on 127.0.0.1, set cluster.secret_file, or accept it with cluster.insecure = true",
    })
}

fn safe_http(view: &View) -> Option<Fault> {
    let listen = view.config.http.listen;
    let safe = is_loopback(listen) || view.config.cluster.insecure || view.config.http.access_keys_file.is_some();
    (!safe).then(|| Fault::UnsafeBind {
        key: "http.listen".to_owned(),
        value: view.shown("http.listen", &listen),
        remedy: "listen on 127.0.0.1, set http.access_keys_file, or accept it with cluster.insecure = true",
    })
}

/// Refuses `*` without access keys, because a web page runs in a browser inside the firewall.
fn safe_origins(view: &View) -> Option<Fault> {
    let http = &view.config.http;
    let any = http.cors_origins.iter().any(|origin| origin == "*");
    (any && http.access_keys_file.is_none())
        .then(|| Fault::UnsafeOrigins { value: view.shown("http.cors_origins", &http.cors_origins) })
}

fn tls(view: &View) -> Option<Fault> {
    let tls = &view.config.tls;
    let files = [
        ("tls.certificate_file", &tls.certificate_file),
        ("tls.key_file", &tls.key_file),
        ("tls.ca_file", &tls.ca_file),
    ];
    let (key, mode, needed) = match (tls.bridge, tls.http) {
        (TlsMode::Off, TlsMode::Off) => {
            let value = view.shown("tls.certificate_file", &tls.certificate_file);
            return tls.certificate_file.is_some().then_some(Fault::CertificateUnused { value });
        }
        (TlsMode::Off, mode) => ("tls.http", mode, &files[..2]),
        (mode, _) => ("tls.bridge", mode, &files[..]),
    };
    let (missing, _) = needed.iter().find(|(_, path)| path.is_none())?;
    Some(Fault::TlsWithoutFile { key, value: view.shown(key, &mode), missing })
}

fn listeners_differ(view: &View) -> Option<Fault> {
    let (http, bridge) = (view.config.http.listen, view.config.bridge.listen);
    let any = http.ip().is_unspecified() || bridge.ip().is_unspecified();
    let same = http.port() == bridge.port() && (any || http.ip() == bridge.ip());
    // Port 0 never clashes, because the system picks a free port each time.
    (same && http.port() != 0).then(|| Fault::SameAddress {
        value: view.shown("http.listen", &http),
        bridge: view.shown("bridge.listen", &bridge),
    })
}

fn advertise_is_known(view: &View) -> Option<Fault> {
    let bridge = &view.config.bridge;
    let unknown = bridge.listen.ip().is_unspecified() && bridge.advertise.is_none();
    unknown.then(|| Fault::AdvertiseMissing { value: view.shown("bridge.listen", &bridge.listen) })
}

fn founds_or_joins(view: &View) -> Option<Fault> {
    let cluster = &view.config.cluster;
    (!cluster.seeds.is_empty() && !cluster.founders.is_empty()).then(|| Fault::SeedsAndFounders {
        seeds: view.shown("cluster.seeds", &cluster.seeds),
        founders: view.shown("cluster.founders", &cluster.founders),
    })
}

fn backups_go_somewhere(view: &View) -> Option<Fault> {
    let backup = &view.config.backup;
    (backup.interval_s > 0 && backup.directory.is_none())
        .then(|| Fault::BackupsWithoutFolder { value: view.shown("backup.interval_s", &backup.interval_s) })
}

fn buckets_have_keys(view: &View) -> Option<Fault> {
    let backup = &view.config.backup;
    let shown = || view.shown("backup.directory", &backup.directory);
    let Some((bucket, _)) = view.config.backup_bucket() else {
        let is_address = looks_like_an_address(backup.directory.as_deref()?.to_str()?);
        return (is_address && !view.config.has_backups_in_memory()).then(|| Fault::AddressAsFolder { value: shown() });
    };
    if bucket.is_empty() || bucket.contains([':', '@']) {
        return Some(Fault::NoBucket { value: shown() });
    }
    let Some(path) = &backup.s3_key_file else { return Some(Fault::BucketWithoutKey { value: shown() }) };
    BucketKey::read(path)
        .err()
        .map(|source| Fault::BucketKey { value: view.shown("backup.s3_key_file", &backup.s3_key_file), source })
}

fn backup_keys(view: &View) -> Option<Fault> {
    let source = view.config.backup_keys().err()?;
    let value = view.shown("backup.encryption_key_file", &view.config.backup.encryption_key_file);
    Some(Fault::BackupKeys { value, source })
}

/// `S3://x`, `http://x` or `host:/x` is a valid relative path, but backups in such a folder would
/// lie on the node's own disk while the operator believes them to be elsewhere.
fn looks_like_an_address(path: &str) -> bool {
    let first = path.split('/').next().unwrap_or_default();
    first.contains(':') || path.to_ascii_lowercase().starts_with("s3//")
}

fn enough_memory(view: &View) -> Option<Fault> {
    const MIN_BYTES: u64 = 128 << 20;
    let bytes = view.config.node.memory_bytes;
    (1..MIN_BYTES).contains(&bytes).then(|| Fault::OutOfRange {
        key: "node.memory_bytes".to_owned(),
        value: view.shown("node.memory_bytes", &bytes),
        allowed: format!("0, or at least {MIN_BYTES} (128 MiB)"),
    })
}

fn is_loopback(address: SocketAddr) -> bool {
    address.ip().to_canonical().is_loopback()
}
