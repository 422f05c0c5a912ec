//! Starts and resets the databases of an in-memory node.
//!
//! A separate database is a whole cluster of one, whose actors run on the control thread. It has no
//! port, and shares only the node's configuration, clock and memory budget. So no operation can
//! leak from one database into another.

use std::cell::RefCell;
use std::error::Error;
use std::rc::Rc;
use std::sync::Arc;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use slipring::seed::{Seed, SeedTarget};
use slipring_actors::access::AccessCheck;
use slipring_actors::archive_backlog::ArchiveBacklog;
use slipring_actors::assembly::{Foundation, start_control, start_sequencer, start_shard, start_worker};
use slipring_actors::load::client_load::ClientLoad;
use slipring_actors::node_context::{NodeContext, nobody_connected};
use slipring_config::Config;
use slipring_http::item_counts::CountCache;
use slipring_http::store::Store;
use slipring_http::{Database, DatabaseOrder, Health};
use slipring_metrics::Metrics;
use slipring_storage::{Durability, GroupCommit, Storage, VolatileStorage};
use slipring_wire::transport::{Connector, LocalDialler, TcpConnector};
use tokio::sync::mpsc::UnboundedReceiver;
use tracing::info;
use uuid::Uuid;

/// What all databases of the node are made from.
pub struct DatabaseFactory {
    /// The node context of the main database.
    node_context: NodeContext,
    seed: Option<Seed>,
    /// Keeps the actors and the commit thread of each separate database running.
    started: RefCell<Vec<Foundation>>,
}

impl DatabaseFactory {
    pub fn new(node_context: NodeContext, seed: Option<Seed>) -> Self {
        Self { node_context, seed, started: RefCell::default() }
    }

    /// Carries out orders concurrently, so that parallel tests do not wait for each other's seeds.
    pub async fn serve(self, mut orders: UnboundedReceiver<DatabaseOrder>) {
        let factory = Rc::new(self);
        while let Some(DatabaseOrder { database, done, .. }) = orders.recv().await {
            let factory = Rc::clone(&factory);
            actix_rt::spawn(async move {
                let outcome = factory.prepare(database).await;
                // The client may be gone.
                let _ = done.send(outcome.map_err(|error| format!("the database could not start: {error}")));
            });
        }
    }

    async fn prepare(&self, existing: Option<Database>) -> Result<Database, Box<dyn Error>> {
        let database = match existing {
            Some(database) => database,
            None => self.start().await?,
        };
        database.reset(self.load_seed(&database)).await;
        Ok(database)
    }

    async fn load_seed(&self, database: &Database) -> Result<(), String> {
        let Some(seed) = &self.seed else { return Ok(()) };
        // A separate `Health` keeps `/health` at 200 while the seed loads.
        let health = &Health::starting();
        let secret = self.node_context.secret.clone();
        let target = SeedTarget { stores: &database.stores, bridge: database.bridge.clone(), secret, health };
        seed.load(target).await.map_err(|error| format!("--seed: {error}"))
    }

    async fn start(&self) -> Result<Database, Box<dyn Error>> {
        info!("starting a separate database for another access key or region");
        let node_context = self.separate_context()?;
        let mut rng = StdRng::seed_from_u64(node_context.founded.identity.uuid.as_u64_pair().0);
        let view = Arc::new(node_context.first_view()?);
        let connector: Rc<dyn Connector> = Rc::new(TcpConnector);
        let shards = vec![start_shard(&node_context, 0)?];
        let control = start_control(&node_context, &view, &shards, &connector, &mut rng)?;
        let sequencers = vec![start_sequencer(&node_context, &view)];
        let foundation = Foundation { node_context, view, shards, sequencers, control };
        let (dialler, listener) = LocalDialler::pair();
        let handles = start_worker(&foundation, 0, Box::new(listener), &connector, &mut rng);
        let store = Store::new(handles, &foundation.node_context, rng.random(), CountCache::default());
        foundation.node_context.connected.level_gate.until_open().await;
        self.started.borrow_mut().push(foundation);
        self.node_context.metrics.process.separate_databases.inc();
        Ok(Database::new(vec![store], dialler))
    }

    fn separate_context(&self) -> Result<NodeContext, Box<dyn Error>> {
        let storage: Arc<dyn Storage> = Arc::new(VolatileStorage::default());
        let mut founded = self.node_context.founded.clone();
        founded.identity.uuid = Uuid::new_v4();
        let mut config = Config::clone(&self.node_context.config);
        if let Some(directory) = &mut config.backup.directory {
            directory.push(format!("databases/{}", founded.identity.uuid));
        }
        let metrics = Metrics::new();
        Ok(NodeContext {
            config: Arc::new(config),
            workers: 1,
            founded,
            commit: Arc::new(GroupCommit::start(Arc::clone(&storage), Durability::Always)?),
            storage,
            // The main database follows the keys.
            access: AccessCheck::default(),
            gate: Arc::default(),
            indexes: Arc::default(),
            findings: Default::default(),
            disk_health: Arc::default(),
            unfilled: Arc::default(),
            client_load: ClientLoad::new(&metrics),
            archive_backlog: ArchiveBacklog::new(&metrics),
            metrics,
            connections: Arc::default(),
            connected: nobody_connected(),
            ..self.node_context.clone()
        })
    }
}
