//! Checks the disks of an idle cluster that has leader tables.
//!
//! ```text
//!   logs      no entry is left
//!   records   all replicas hold the same item, unless a disk has lost writes unawares
//! ```
//!
//! Neither holds while the cluster works, because an acknowledged write may be only in the logs.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use slipring_dynamo::record_key::RecordKey;
use slipring_dynamo::versions::siblings::Version;
use slipring_item::TableSchema;
use slipring_messages::replica::StoredRecord;
use slipring_storage::{ScanRange, Space, Storage as _};
use tokio::time::sleep;
use xxhash_rust::xxh3::xxh3_64;

use crate::workloads::stage::Stage;
use crate::world::clock::BEGINNING_MS;
use crate::world::cluster::Cluster;
use crate::world::fault::Fault;
use crate::world::log_keys;
use crate::world::swarm::Plan;

/// A write that an idle cluster makes by itself, such as the cleanup of a transaction, has reached
/// all replicas and left their logs within this time.
const PASSING: Duration = Duration::from_secs(15);

/// Reports what is wrong, and stays wrong.
pub(crate) async fn check(plan: &Plan, cluster: &Cluster, stage: &Stage) {
    // After a disk is rolled back, the nodes need not even agree on the leaders.
    if plan.faults.contains(&Fault::StaleDisk) {
        return;
    }
    let look = || {
        let mut wrong = left_entries(cluster);
        if !plan.forgets_unawares() {
            let now_ms = BEGINNING_MS.unsigned_abs() + stage.trace.now_ms();
            wrong.extend(differences(plan, cluster, now_ms));
        }
        wrong
    };
    let first = look();
    if !first.is_empty() {
        sleep(PASSING).await;
        first.intersection(&look()).for_each(|what| stage.report(what.clone()));
    }
}

fn stored(cluster: &Cluster, at: usize, space: Space, range: ScanRange<'_>) -> Vec<(Bytes, Bytes)> {
    let page = cluster.disk(at).storage.scan(space, range, usize::MAX);
    page.map(|page| page.entries).unwrap_or_default()
}

fn left_entries(cluster: &Cluster) -> BTreeSet<String> {
    let mut left = BTreeSet::new();
    for at in cluster.roster().serving() {
        let stored = [log_keys::PREFIX, log_keys::SEGMENT_PREFIX]
            .map(|prefix| stored(cluster, at, Space::Meta, ScanRange::prefix(prefix)))
            .concat();
        // Segments reuse their keys after a checkpoint, so only the content tells them apart.
        for (key, value) in stored.iter().filter(|(key, _)| log_keys::is_of_an_entry(key)) {
            left.insert(format!("n{at} still keeps the log entry {} ({:016x})", key.escape_ascii(), xxh3_64(value)));
        }
    }
    left
}

/// Describes the items on which the replicas disagree. A tombstone or an expired value equals a
/// missing record, because replicas drop those one after another.
fn differences(plan: &Plan, cluster: &Cluster, now_ms: u64) -> Vec<String> {
    let (roster, known) = (cluster.roster(), cluster.roster().newest());
    let stored: BTreeSet<Bytes> = roster
        .serving()
        .into_iter()
        .flat_map(|at| stored(cluster, at, Space::Records, ScanRange::all()))
        .map(|(key, _)| key)
        .collect();
    let difference = |key: RecordKey| {
        let id = TableSchema::stored_id(key.table())?;
        let table = known.tables().iter().find(|table| table.id == id && table.has_leader())?;
        let (partition, n) = (key.partition(), table.n.unwrap_or(plan.n));
        let primaries = known.topology().rings(partition).reading.primaries(partition, n.into());
        let serving = primaries.filter_map(|node| roster.place(node)).filter(|at| roster.serves(*at));
        let copies: Vec<(usize, Option<Bytes>)> = serving.map(|at| (at, item(cluster, at, &key, now_ms))).collect();
        let differ = copies.windows(2).any(|pair| pair[0].1 != pair[1].1);
        differ.then(|| format!("the replicas of {key:?} differ: {copies:?}"))
    };
    stored.into_iter().filter_map(|key| RecordKey::try_from(key).ok()).filter_map(difference).collect()
}

fn item(cluster: &Cluster, at: usize, key: &RecordKey, now_ms: u64) -> Option<Bytes> {
    let bytes = cluster.disk(at).storage.get(Space::Records, key.as_bytes()).ok().flatten()?;
    let record = StoredRecord::from_bytes(&bytes)?;
    let latest = record.siblings.versions().iter().cloned().max_by_key(Version::rank);
    latest.filter(|version| version.is_visible(now_ms))?.value
}
