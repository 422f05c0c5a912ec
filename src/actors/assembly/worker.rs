//! Starts the actors of one worker.

use std::rc::Rc;
use std::sync::Arc;

use actix::{Actor as _, Addr};
use rand::RngExt as _;
use rand::rngs::StdRng;
use slipring_messages::backup::BackupRecipients;
use slipring_messages::cluster::Subscribe;
use slipring_messages::filtered::SurveyPartitions;
use slipring_messages::metadata::{AwaitViewOf, ChangeTables, FollowMetadata};
use slipring_messages::streams::StreamRecipients;
use slipring_messages::triggers::TriggerRecipients;
use slipring_wire::transport::{Acceptor, Connector};

use super::Foundation;
use crate::backup::location::BackupLocation;
use crate::backup::{AttachClients, RestoreClients};
use crate::bridge::bridge_listener::{BridgeListener, ListenerParts, Nonces};
use crate::bridge::bridge_session::Surroundings;
use crate::bridge::counting::Counter;
use crate::bridge::links;
use crate::bridge::routes::{Batches, Routes};
use crate::bridge::statement_relay::StatementRelay;
use crate::client_recipients::WorkerHandles;
use crate::cluster::{Attach, Cluster};
use crate::coordinator::replication_coordinator;
use crate::node::AttachLogs;
use crate::purge::AttachSequencer;
use crate::streams::{drop_finisher, stream_reader, stream_writer};
use crate::transactions::{self, transaction_coordinator, transaction_settler};
use crate::{expiry, item_counter};

/// Starts the rest of a worker on the current thread, and begins to accept connections.
pub fn start_worker(
    foundation: &Foundation,
    worker: usize,
    acceptor: Box<dyn Acceptor>,
    connector: &Rc<dyn Connector>,
    rng: &mut StdRng,
) -> WorkerHandles {
    let Foundation { node_context, view, shards, sequencers, control } = foundation;
    let cluster = &Cluster::new(node_context, worker, Arc::clone(view), control.mailboxes.clone());
    cluster.register(sequencers);

    let links = links::start(cluster, connector, rng.random());
    cluster.notify(Subscribe(links.clone().recipient()));
    cluster.notify(AwaitViewOf(links.clone().recipient()));
    let coordinator = replication_coordinator::start(cluster, Arc::clone(&control.progress), rng.random());
    let streams = stream_writer::start(cluster).recipient();
    shards[worker].do_send(AttachLogs { worker: Attach::to(cluster), streams });
    cluster.subscribe(shards[worker].clone());
    sequencers[worker].do_send(Attach::to(cluster));
    cluster.subscribe(sequencers[worker].clone());
    transaction_coordinator::start(cluster, rng.random());
    let settler = transaction_settler::start(cluster);
    stream_reader::start(cluster);
    item_counter::start(cluster);
    cluster.start(StatementRelay::default());
    if worker == 0 {
        transactions::start_jobs(cluster);
        expiry::start(cluster);
        drop_finisher::start(cluster);
        let (put, get, scan) = (cluster.recipient(), cluster.recipient(), cluster.recipient());
        cluster.notify(AttachClients(RestoreClients { put, get, scan, pages: links.recipient() }));
        cluster.notify(AttachSequencer(cluster.recipient()));
    }

    // These two take a detour when they come over the bridge.
    let mut routes = cluster.mailboxes().routes;
    routes.each::<ChangeTables>(settler.recipient(), None);
    routes.batches(Batches::<SurveyPartitions>::to(vec![coordinator.recipient()]));
    debug_assert!(routes.missing().is_empty(), "operations without a receiver: {:?}", routes.missing());
    let listener = start_listener(foundation, cluster, routes, acceptor, rng);
    handles(cluster, &listener)
}

fn start_listener(
    Foundation { node_context, control, .. }: &Foundation,
    cluster: &Cluster,
    routes: Routes,
    acceptor: Box<dyn Acceptor>,
    rng: &mut StdRng,
) -> Addr<BridgeListener> {
    let surroundings = Surroundings {
        time: Arc::clone(&node_context.time),
        clock: Arc::clone(&node_context.clock),
        routes,
        counter: Counter::new(node_context),
        access: node_context.access.clone(),
        views: cluster.views().watch(),
        memory: node_context.memory.clone(),
        throttled: node_context.metrics.tables.throttled.clone(),
        refused: node_context.metrics.refused_connections.clone(),
        late_writes: node_context.metrics.late_writes.clone(),
    };
    let parts = ListenerParts {
        local: node_context.local.clone(),
        moved: cluster.recipient(),
        founded: node_context.founded.clone(),
        view: cluster.view(),
        metadata: Arc::clone(&control.first_metadata),
        secret: node_context.secret.clone(),
        accepts_plain_clients: node_context.config.bridge.accept_plain_clients,
        surroundings: Rc::new(surroundings),
        frame_max_bytes: node_context.config.bridge.frame_max_bytes,
        connections_max: node_context.config.limits.connections,
        connections: Arc::clone(&node_context.connections),
        connected: Arc::clone(&node_context.connected),
        nonces: Nonces::drawn_from(rng),
        metrics: node_context.metrics.clone(),
    };
    let listener = BridgeListener::new(parts, acceptor).start();
    cluster.subscribe(listener.clone());
    cluster.notify(FollowMetadata(listener.clone().recipient()));
    listener
}

fn handles(cluster: &Cluster, listener: &Addr<BridgeListener>) -> WorkerHandles {
    let config = cluster.config();
    let folder = |(bucket, prefix)| format!("{bucket}/{prefix}").trim_end_matches('/').to_owned() + "/";
    WorkerHandles {
        put: cluster.recipient(),
        get: cluster.recipient(),
        delete: cluster.recipient(),
        scan: cluster.recipient(),
        query: cluster.recipient(),
        query_index: cluster.recipient(),
        search_vectors: cluster.recipient(),
        modify: cluster.recipient(),
        transact_write: cluster.recipient(),
        transact_get: cluster.recipient(),
        change_tables: cluster.recipient(),
        tables: cluster.current_tables(),
        get_from_primaries: cluster.recipient(),
        change: cluster.recipient(),
        write_items: cluster.recipient(),
        filtered: cluster.recipient(),
        filtered_reads: cluster.recipient(),
        read_plainly: cluster.recipient(),
        count_items: cluster.recipient(),
        quorum_get: cluster.recipient(),
        indexes: cluster.recipient(),
        statements: cluster.recipient(),
        backups: BackupRecipients {
            is_ready: BackupLocation::configured(config).is_some(),
            objects: config.backup_bucket().map(folder),
            start: cluster.recipient(),
            describe: cluster.recipient(),
            list: cluster.recipient(),
            show: cluster.recipient(),
            archives: cluster.recipient(),
            transfers: cluster.recipient(),
        },
        streams: StreamRecipients {
            read: cluster.recipient(),
            periods: cluster.recipient(),
            gaps: cluster.recipient(),
            describe: cluster.recipient(),
            settle: cluster.recipient(),
            default_shards: config.streams.shards,
            shards_close: config.streams.shard_lifetime_s > 0,
        },
        triggers: TriggerRecipients {
            records: cluster.recipient(),
            logs: cluster.recipient(),
            announce: cluster.recipient(),
            findings: cluster.context().findings.clone(),
        },
        findings: cluster.context().findings.clone(),
        views: cluster.views().watch(),
        leave: listener.clone().recipient(),
    }
}
