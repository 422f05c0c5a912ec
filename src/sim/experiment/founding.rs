//! Starts the cluster of a case, and creates its table.

use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::StdRng;
use slipring_client::{Client, ConnectOptions};
use slipring_config::Config;
use slipring_item::{Conflict, TableName, TableSchema};
use slipring_messages::metadata::ChangeTables;
use slipring_metadata::TableChange;
use slipring_wire::handshake::Role;
use tokio::time::{sleep, timeout};

use super::machines::{Machines, MessageCounts};
use super::plan::{Mode, Order, Setup};
use crate::world::cluster::{Cluster, SimError, fork_rng};
use crate::world::delay::Delay;
use crate::world::disk::DiskHabits;
use crate::world::network::Network;
use crate::world::swarm::{Plan, TOMBSTONES_KEPT_S};
use crate::world::trace::Trace;

/// The pause before the first request and between phases, in which the nodes connect and finish
/// pending work.
pub(super) const SETTLING: Duration = Duration::from_secs(3);

/// A cluster that cannot create a table within this time never will.
const CREATION_MAX: Duration = Duration::from_secs(120);

/// With this interval, no probe falls into a run.
const NO_GOSSIP_INTERVAL_MS: u64 = 365 * 86_400_000;

/// The size of each node's record cache.
const CACHE_BYTES: u64 = 16 << 20;

/// The limit on a node's hints, which no experiment reaches.
const HINTS_MAX_BYTES: u64 = 1 << 30;

/// The age at which a hint may be dropped, which no experiment reaches.
const HINTS_MAX_AGE_S: u64 = 86_400;

/// A cluster that serves.
pub(super) struct Founded {
    pub(super) cluster: Cluster,
    pub(super) network: Network,
    pub(super) trace: Trace,
    pub(super) message_counts: MessageCounts,
    pub(super) table: TableSchema,
}

pub(super) async fn found(setup: &Setup, rng: &mut StdRng) -> Result<Founded, SimError> {
    let trace = Trace::begin();
    let network = Network::new(fork_rng(rng), Delay { min_ms: 0, max_ms: 0 }, trace.clone());
    if setup.observe.timeline || setup.workload.order == Order::Pairs {
        network.start_wiretap();
    }
    let mut cluster = Cluster::found(&plan(setup), &network, &trace, fork_rng(rng))?;
    cluster.configure(|config| configure(config, setup));
    let message_counts = MessageCounts::default();
    network.obey(Machines::new(setup, &cluster.addresses(), MessageCounts::clone(&message_counts)));
    (0..cluster.count()).for_each(|at| cluster.start(at));
    sleep(SETTLING).await;
    if let Some(at) = (0..cluster.count()).find(|at| cluster.has_failed(*at)) {
        return Err(SimError::Plan(format!("n{at} did not start")));
    }
    let table = match own_table(setup) {
        Some(schema) => timeout(CREATION_MAX, create(schema, &cluster, &network, rng))
            .await
            .map_err(|_| SimError::Plan("its nodes cannot agree on a new table over such slow links".to_owned()))?,
        None => TableSchema::kv(),
    };
    Ok(Founded { cluster, network, trace, message_counts, table })
}

/// The probe timeout and the suspicion keep their default ratios to the interval.
fn configure(config: &mut Config, setup: &Setup) {
    config.routing.reads = setup.routing.reads;
    let longest_ms = setup.cluster.read_timeout_ms.max(setup.cluster.write_timeout_ms);
    config.limits.request_timeout_ms = config.limits.request_timeout_ms.max(longest_ms.into());
    let detection = &mut config.failure_detection;
    detection.probe_timeout_ms = detection.probe_timeout_ms * setup.gossip.interval_ms / detection.probe_interval_ms;
    detection.suspicion_ms = detection.suspicion_ms * setup.gossip.interval_ms / detection.probe_interval_ms;
    detection.probe_interval_ms = if setup.gossip.enabled { setup.gossip.interval_ms } else { NO_GOSSIP_INTERVAL_MS };
}

/// Returns `None` if the built-in table will do.
fn own_table(setup: &Setup) -> Option<TableSchema> {
    let table = TableSchema { name: TableName::new("items").ok()?, conflict: Conflict::Lww, ..TableSchema::kv() };
    match setup.cluster.mode {
        Mode::Siblings => None,
        Mode::Lww => Some(table),
        Mode::Leader => Some(TableSchema { w: Some(setup.cluster.w), ..table.with_leader() }),
    }
}

/// Asks for the table until the metadata has it.
async fn create(schema: TableSchema, cluster: &Cluster, network: &Network, rng: &mut StdRng) -> TableSchema {
    let (name, request) = (schema.name.clone(), ChangeTables { change: TableChange::Create(schema) });
    let address = &cluster.addresses()[0];
    loop {
        let options = ConnectOptions { role: Role::Admin, ..ConnectOptions::default() };
        if let Ok(stream) = network.connect("admin", address).await
            && let Ok(client) = Client::introduce(stream, address, options, rng.random()).await
        {
            // The metadata shows below whether this has worked.
            let _ = client.request(&request).await;
        }
        if let Some(table) = cluster.roster().newest().tables().iter().find(|table| table.name == name) {
            return table.clone();
        }
        sleep(SETTLING).await;
    }
}

/// Returns a plan with no faults or costs other than those in the experiment file.
fn plan(setup: &Setup) -> Plan {
    let (latency_min_ms, latency_max_ms) = (setup.disk.sync_least_ms, setup.disk.sync_most_ms);
    // Splitting a commit group would cost an extra sync that the file does not specify.
    let disk = DiskHabits { latency_min_ms, latency_max_ms, divides_instants: false };
    let shape = setup.cluster;
    Plan {
        nodes: shape.nodes,
        partitions: shape.partitions,
        // The experiment measures requests, so the first anti-entropy round must not keep the
        // processors busy.
        compared_every_s: None,
        workers: 1,
        n: shape.n,
        r: shape.r,
        w: shape.w,
        sloppy: shape.sloppy,
        disk,
        cache_bytes: CACHE_BYTES,
        hints_max_bytes: HINTS_MAX_BYTES,
        hints_max_age_s: HINTS_MAX_AGE_S,
        tombstones_min_age_s: TOMBSTONES_KEPT_S,
        defect: None,
        clock_error_max_ms: 0,
        faults: Vec::new(),
        ..Plan::drawn_from(0).without_moves()
    }
}
