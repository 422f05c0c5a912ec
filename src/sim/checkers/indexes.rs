//! Checks that the index of the last-write-wins workload matches its table, both on each disk and
//! as a client sees it.
//!
//! ```text
//!   records on a disk   ──▶ their entries ──▶ all present
//!   entries with items  ──▶ their records have those items
//!   a query by index    ──▶ the items with that value in a scan
//! ```

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use rand::RngExt as _;
use rand::rngs::StdRng;
use slipring_actors::node::{built_on, doubted_partitions};
use slipring_dynamo::indexes::entry::{EntryPlace, IndexOwner};
use slipring_dynamo::indexes::projection::EntryProjection;
use slipring_dynamo::key_range::KeyRange;
use slipring_dynamo::record_key::RecordKey;
use slipring_dynamo::versions::siblings::Version;
use slipring_item::expression::KeySpan;
use slipring_item::{AttributeValue, Item, KeyValue, TableSchema};
use slipring_messages::TraceId;
use slipring_messages::client::Scan;
use slipring_messages::index::QueryIndex;
use slipring_messages::replica::StoredRecord;
use slipring_storage::{MemoryStorage, ScanRange, Space, Storage as _};

use crate::workloads::last_write_wins::{INDEX, SHELVES, TABLE, page_keys, shelf};
use crate::workloads::stage::Stage;
use crate::world::cluster::Cluster;

/// Checks all disks, then compares index queries with a scan. The cluster must be idle.
pub(crate) async fn check(cluster: &Cluster, stage: &Stage, rng: &mut StdRng) {
    let known = stage.roster.newest();
    let Some(table) = known.tables().iter().find(|table| table.name.as_str() == TABLE) else { return };
    for at in stage.roster.serving() {
        for (record, entry) in missing(cluster, at, table) {
            stage.report(format!("n{at} holds {record:?}, and its index lacks {}", entry.escape_ascii()));
        }
        for entry in known.tables().iter().flat_map(|table| untrue(&cluster.disk(at).storage, table)) {
            stage.report(format!("n{at}'s index entry {} holds an item that its record lacks", entry.escape_ascii()));
        }
    }
    let node = stage.roster.serving().first().copied().unwrap_or_default();
    let Some(scanned) = scan(stage, node, rng).await else { return };
    for number in 0..SHELVES {
        let of_shelf = scanned.get(&shelf(number)).cloned().unwrap_or_default();
        let Some(found) = query(stage, node, rng, &shelf(number)).await else { return };
        if found != of_shelf {
            let what = format!("the index finds {found:?} on shelf {number} through n{node}, a scan {of_shelf:?}");
            stage.report(what);
        }
    }
}

/// Returns the index entries that a node lacks for the readable records of its partitions.
fn missing(cluster: &Cluster, at: usize, table: &TableSchema) -> Vec<(RecordKey, Bytes)> {
    let disk = &cluster.disk(at).storage;
    let Ok(page) = disk.scan(Space::Records, ScanRange::all(), usize::MAX) else { return Vec::new() };
    let of_table = |key: &RecordKey| key.table() == table.storage_name();
    let keys = page.entries.into_iter().filter_map(|(key, _)| RecordKey::try_from(key).ok()).filter(of_table);
    let held = keys.filter(|key| cluster.holders(key.partition()).contains(&at));
    held.flat_map(|key| lacking(disk, table, &key, |_| true).into_iter().map(move |entry| (key.clone(), entry)))
        .collect()
}

/// Returns the entries that a query would believe, although their readable records differ.
fn untrue(disk: &MemoryStorage, table: &TableSchema) -> Vec<Bytes> {
    let doubted = doubted_partitions(disk).unwrap_or_default();
    let mut untrue = Vec::new();
    for keys in table.keys_of_indexes() {
        let Some(projection) = EntryProjection::of(table, &keys) else { continue };
        let prefix = IndexOwner { table: table.id.0, index: keys.id().0 }.to_bytes();
        let page = disk.scan(Space::Indexes, ScanRange::prefix(&prefix), usize::MAX).unwrap_or_default();
        for (entry, value) in page.entries.into_iter().filter(|(_, value)| projection.has_encoded(value)) {
            let Some(place) = EntryPlace::of_entry(&entry) else { continue };
            let Ok(stored) = disk.get(Space::Records, place.record(&table.storage_name()).as_bytes()) else { continue };
            let record = stored.and_then(|bytes| StoredRecord::from_bytes(&bytes));
            let expected = record.and_then(|record| projection.encode(&keys, &record.siblings));
            if expected != Some(value) && !doubted.contains(&place.partition()) {
                untrue.push(entry);
            }
        }
    }
    untrue
}

/// Returns the index entries that a disk lacks for one of its records.
fn lacking(
    disk: &MemoryStorage,
    table: &TableSchema,
    key: &RecordKey,
    is_built: impl Fn(&IndexOwner) -> bool,
) -> Vec<Bytes> {
    let stored = disk.get(Space::Records, key.as_bytes()).ok().flatten();
    let Some(record) = stored.and_then(|bytes| StoredRecord::from_bytes(&bytes)) else { return Vec::new() };
    let mut lacking = Vec::new();
    for keys in table.keys_of_indexes() {
        let owner = IndexOwner { table: table.id.0, index: keys.id().0 };
        if !is_built(&owner) {
            continue;
        }
        let values = record.siblings.versions().iter().filter_map(|version| version.value.as_ref());
        let entries = values.flat_map(|value| keys.of_stored(value));
        let entries = entries.map(|of_index| owner.stored(EntryPlace::new(&of_index, key).as_bytes()));
        lacking.extend(entries.filter(|entry| matches!(disk.get(Space::Indexes, entry), Ok(None))));
    }
    lacking
}

/// Returns an entry that is missing from an index that the disk marks as built. There must never be
/// one, because the node may crash at any instant.
pub(crate) fn lacking_now(cluster: &Cluster, at: usize, workers: usize) -> Option<(RecordKey, Bytes)> {
    let disk = &cluster.disk(at).storage;
    let built = built_on(disk, workers).ok().filter(|built| !built.is_empty())?;
    let known = cluster.roster().newest();
    let table = known.tables().iter().find(|table| table.name.as_str() == TABLE)?;
    page_keys().find_map(|key| {
        let key = RecordKey::new(cluster.partition_of(&key), &table.storage_name(), &key.to_bytes());
        let lacking = lacking(disk, table, &key, |owner| built.contains(owner)).into_iter().next();
        lacking.filter(|_| cluster.holders(key.partition()).contains(&at)).map(|entry| (key, entry))
    })
}

/// Returns the keys of all pages, grouped by shelf.
async fn scan(stage: &Stage, node: usize, rng: &mut StdRng) -> Option<BTreeMap<String, BTreeSet<String>>> {
    let (mut shelves, mut cursor) = (BTreeMap::<String, BTreeSet<String>>::new(), None);
    loop {
        let (trace, table) = (TraceId(rng.random()), TABLE.to_owned());
        let scan = Scan { trace, table, cursor, until: None, limit: 100, r: None, timeout_ms: None };
        let reply = stage.ask("librarian", node, rng.random(), &scan).await?.ok()?;
        for item in reply.items.into_iter().filter_map(page) {
            if let (Some(AttributeValue::S(shelf)), Some(AttributeValue::S(key))) = (item.get("shelf"), item.get("key"))
            {
                shelves.entry(shelf.clone()).or_default().insert(key.clone());
            }
        }
        cursor = reply.next;
        if cursor.is_none() {
            return Some(shelves);
        }
    }
}

async fn query(stage: &Stage, node: usize, rng: &mut StdRng, shelf: &str) -> Option<BTreeSet<String>> {
    let KeySpan { prefix, from, to } = KeySpan::new([&KeyValue::S(shelf.to_owned())], None);
    let (mut found, mut range) = (BTreeSet::new(), KeyRange { prefix, from, to, descends: rng.random() });
    loop {
        let query = QueryIndex {
            trace: TraceId(rng.random()),
            table: TABLE.to_owned(),
            index: INDEX.to_owned(),
            partitions: None,
            range: range.clone(),
            limit: rng.random_range(1..5),
            r: None,
            timeout_ms: None,
            reports_cost: false,
        };
        let reply = match stage.ask("librarian", node, rng.random(), &query).await? {
            Ok(reply) => reply,
            Err(error) => {
                stage.report(format!("the index cannot be read through n{node} in the end: {error}"));
                return None;
            }
        };
        for item in reply.items.into_iter().filter_map(|item| page(item.versions)) {
            if let Some(AttributeValue::S(key)) = item.get("key") {
                found.insert(key.clone());
            }
        }
        match reply.next {
            Some(last) => range = range.after(last),
            None => return Some(found),
        }
    }
}

fn page(versions: Vec<Version>) -> Option<Item> {
    Item::from_bytes(versions.first()?.value.as_ref()?).ok()
}
