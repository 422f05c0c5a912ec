//! The clients of an experiment: each takes a batch of requests, sends it at once, waits for all
//! answers, and takes the next.
//!
//! All clients of a workload share one session, so siblings arise only among concurrent puts. In a
//! script, each client has its own.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use rand::rngs::StdRng;
use rand::seq::{IteratorRandom as _, SliceRandom as _};
use rand::{RngExt as _, SeedableRng as _};
use slipring_client::{Client, ConnectOptions};
use slipring_messages::TraceId;
use tokio::time::{Instant, sleep, timeout};

use super::floor::floor_ms;
use super::keys::KeyPicker;
use super::known_key::{Call, Failure, Found, KnownKey};
use super::plan::{Coordinator, Operation, Order, ScriptedRequest, Setup, Workload};
use super::progress::Progress;
use super::recorder::Recorder;
use super::timeline::StepKind;
use crate::world::cluster::fork_rng;
use crate::world::network::Network;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// How many keys are preloaded at a time.
const PRELOAD_BATCH: usize = 16;

/// The measurements of all requests of one kind.
#[derive(Clone, Debug, Default)]
pub(super) struct Measured {
    /// How long each successful one took, in ms.
    pub(super) latencies_ms: Vec<f64>,
    /// The lower bound for each of these requests.
    pub(super) floors_ms: Vec<f64>,
    /// How many failed for each cause.
    pub(super) errors: BTreeMap<String, usize>,
}

/// What the successful gets have returned.
#[derive(Clone, Debug, Default)]
pub(super) struct Answers {
    /// The key of each get, and whether its answer was stale.
    pub(super) staleness: Vec<(usize, bool)>,
    pub(super) most_siblings: usize,
    pub(super) last: Option<String>,
}

/// The state that all clients share.
pub(super) struct Load {
    network: Network,
    addresses: Vec<String>,
    setup: Setup,
    pub(super) keys: Vec<KnownKey>,
    /// The lower bound of the mean, by operation and by whether the coordinator holds a copy.
    floors_ms: BTreeMap<(Operation, bool), f64>,
    /// The requests that remain to be sent, each with the index of its key.
    waiting: RefCell<VecDeque<(Operation, usize)>>,
    measured: RefCell<BTreeMap<Operation, Measured>>,
    pub(super) answers: RefCell<Answers>,
    /// The nodes that have a fault now.
    pub(super) faulty: RefCell<BTreeSet<usize>>,
    pub(super) recorder: RefCell<Option<Recorder>>,
    progress: Arc<Progress>,
}

impl Load {
    pub(super) fn new(
        setup: &Setup,
        keys: Vec<KnownKey>,
        (network, addresses): (&Network, Vec<String>),
        progress: &Arc<Progress>,
        rng: &mut StdRng,
    ) -> Self {
        let ways =
            [Operation::Get, Operation::Put].into_iter().flat_map(|operation| [(operation, false), (operation, true)]);
        Self {
            network: network.clone(),
            addresses,
            setup: setup.clone(),
            keys,
            floors_ms: ways.map(|way| (way, floor_ms(setup, way.0, way.1, rng))).collect(),
            waiting: RefCell::default(),
            measured: RefCell::default(),
            answers: RefCell::default(),
            faulty: RefCell::default(),
            recorder: RefCell::default(),
            progress: Arc::clone(progress),
        }
    }

    /// Returns all requests of the workload, split into consecutive phases. A script has one phase
    /// without any.
    pub(super) fn phases(&self, rng: &mut StdRng) -> Vec<VecDeque<(Operation, usize)>> {
        if !self.setup.requests.is_empty() {
            return vec![VecDeque::new()];
        }
        let Workload { puts, gets, order, keys, choice, .. } = self.setup.workload;
        let picker = KeyPicker::new(choice, keys);
        let mut draw = |operation, count: usize| -> Vec<(Operation, usize)> {
            (0..count).map(|_| (operation, picker.pick(rng))).collect()
        };
        let phases = match order {
            Order::Phases => vec![draw(Operation::Put, puts), draw(Operation::Get, gets)],
            Order::Mixed => {
                let mut both = [draw(Operation::Put, puts), draw(Operation::Get, gets)].concat();
                both.shuffle(rng);
                vec![both]
            }
            Order::Pairs => vec![(0..puts).map(|key| (Operation::Put, key)).collect()],
        };
        phases.into_iter().filter(|phase| !phase.is_empty()).map(VecDeque::from).collect()
    }

    /// The clients, connected to every node that they can reach.
    pub(super) async fn clients(self: &Rc<Self>, rng: &mut StdRng) -> Vec<Rc<LoadClient>> {
        let client = |number| {
            let (name, rng) = (format!("c{number}"), RefCell::new(fork_rng(rng)));
            Rc::new(LoadClient { load: Rc::clone(self), number, name, rng, connections: RefCell::default() })
        };
        let clients: Vec<_> = (0..self.setup.workload.clients).map(client).collect();
        join_all(clients.iter().map(|client| client.connect_everywhere())).await;
        clients
    }

    pub(super) fn begin(&self, phase: VecDeque<(Operation, usize)>) {
        *self.waiting.borrow_mut() = phase;
    }

    pub(super) fn measured(&self, operation: Operation) -> Measured {
        self.measured.borrow().get(&operation).cloned().unwrap_or_default()
    }

    /// Returns the time between the put of a pair and its get.
    pub(super) fn get_after_ms(&self, key: usize) -> u64 {
        let times_ms = &self.setup.workload.get_after_ms;
        key.checked_rem(times_ms.len()).map_or(0, |at| times_ms[at])
    }

    fn next_batch(&self) -> Vec<(Operation, usize)> {
        let mut waiting = self.waiting.borrow_mut();
        let count = self.setup.workload.batch.min(waiting.len());
        waiting.drain(..count).collect()
    }

    /// Notes a request that has ended. A successful one has its time and its coordinator.
    fn note(&self, operation: Operation, key: usize, outcome: Result<(Duration, usize), Failure>) {
        self.progress.advance();
        let mut measured = self.measured.borrow_mut();
        let measured = measured.entry(operation).or_default();
        match outcome {
            Ok((took, node)) => {
                measured.latencies_ms.push(took.as_secs_f64() * 1_000.0);
                measured.floors_ms.extend(self.floors_ms.get(&(operation, self.keys[key].primaries.contains(&node))));
            }
            Err(failure) => *measured.errors.entry(failure.cause).or_default() += 1,
        }
    }

    fn note_answer(&self, key: usize, Found { labels, siblings, is_stale }: Found) {
        let mut answers = self.answers.borrow_mut();
        answers.staleness.push((key, is_stale));
        answers.most_siblings = answers.most_siblings.max(siblings);
        answers.last = Some(labels);
    }
}

pub(super) struct LoadClient {
    load: Rc<Load>,
    number: usize,
    name: String,
    rng: RefCell<StdRng>,
    connections: RefCell<BTreeMap<usize, Client>>,
}

impl LoadClient {
    async fn connect_everywhere(&self) {
        for node in 0..self.load.addresses.len() {
            self.connect(node).await;
        }
    }

    /// Returns the connection to a node, or `None` if the node does not accept one.
    async fn connect(&self, node: usize) -> Option<Client> {
        if let Some(client) = self.connections.borrow().get(&node).filter(|client| !client.is_closed()) {
            return Some(client.clone());
        }
        let (address, nonce) = (&self.load.addresses[node], self.rng.borrow_mut().random());
        let stream = self.load.network.connect(&self.name, address).await.ok()?;
        let options = ConnectOptions { timeout: REQUEST_TIMEOUT, ..ConnectOptions::default() };
        let client = timeout(REQUEST_TIMEOUT, Client::introduce(stream, address, options, nonce)).await.ok()?.ok()?;
        self.connections.borrow_mut().insert(node, client.clone());
        Some(client)
    }

    /// Writes every key once, without measuring it.
    pub(super) async fn preload(&self) -> Result<(), Failure> {
        let keys = Vec::from_iter(0..self.load.keys.len());
        let text = &self.load.setup.workload.value;
        let put = |key: &usize| self.attempt((Operation::Put, *key), self.coordinator(*key, None), 0, text);
        for batch in keys.chunks(PRELOAD_BATCH) {
            try_join_all(batch.iter().map(put)).await?;
        }
        Ok(())
    }

    /// Sends this client's part of the script, and batches until no requests remain.
    pub(super) async fn work(self: Rc<Self>) {
        let script = self.load.setup.requests.iter().filter(|request| request.client == self.number);
        join_all(script.map(|request| self.follow(request))).await;
        loop {
            let batch = self.load.next_batch();
            if batch.is_empty() {
                return;
            }
            join_all(batch.into_iter().map(|(operation, key)| self.request_or_pair(operation, key))).await;
            sleep(Duration::from_millis(self.load.setup.workload.pause_ms)).await;
        }
    }

    async fn follow(&self, request: &ScriptedRequest) {
        sleep(Duration::from_millis(request.at_ms)).await;
        self.tell(StepKind::Note, &request.note);
        let sent = Instant::now();
        let send = |node| self.attempt((request.kind, 0), node, self.number, &request.value);
        let mut node = request.node;
        let mut outcome = send(node).await;
        for _ in 1..self.load.setup.workload.attempts {
            // A node's own refusal is what a script wants to show.
            if !matches!(outcome, Err(Failure { is_answer: false, .. })) {
                break;
            }
            node = (node + 1) % self.load.addresses.len();
            self.tell(StepKind::Fault, &format!("{} tries n{node} instead.", self.name));
            outcome = send(node).await;
        }
        self.load.note(request.kind, 0, outcome.map(|()| (sent.elapsed(), node)));
    }

    async fn request_or_pair(&self, operation: Operation, key: usize) {
        if self.request(operation, key).await && self.load.setup.workload.order == Order::Pairs {
            sleep(Duration::from_millis(self.load.get_after_ms(key))).await;
            self.request(Operation::Get, key).await;
        }
    }

    /// Returns whether one of the attempts has succeeded.
    async fn request(&self, operation: Operation, key: usize) -> bool {
        let (sent, workload) = (Instant::now(), &self.load.setup.workload);
        let mut attempts = 0;
        let mut tried = None;
        let outcome = loop {
            let node = self.coordinator(key, tried);
            tried = Some(node);
            let outcome = self.attempt((operation, key), node, 0, &workload.value).await;
            attempts += 1;
            if outcome.is_ok() || attempts >= workload.attempts {
                break outcome.map(|()| (sent.elapsed(), node));
            }
        };
        let is_done = outcome.is_ok();
        self.load.note(operation, key, outcome);
        is_done
    }

    async fn attempt(
        &self,
        (operation, key): (Operation, usize),
        node: usize,
        session: usize,
        text: &str,
    ) -> Result<(), Failure> {
        let (load, trace) = (&self.load, TraceId(self.rng.borrow_mut().random()));
        let client = self.connect(node).await;
        let outcome =
            match (client.as_ref().map(|client| Call { client, setup: &load.setup, session, trace }), operation) {
                (None, _) => Err(Failure { cause: "the node accepts no connection".to_owned(), is_answer: false }),
                (Some(call), Operation::Put) => load.keys[key].put(call, text).await,
                (Some(call), Operation::Get) => {
                    load.keys[key].get(call).await.map(|found| load.note_answer(key, found))
                }
            };
        if let (Err(Failure { cause, is_answer: false }), 0) = (&outcome, key) {
            self.tell(StepKind::Fault, &format!("The request of {} to n{node} fails: {cause}.", self.name));
        }
        outcome
    }

    fn tell(&self, kind: StepKind, text: &str) {
        if let Some(recorder) = &*self.load.recorder.borrow() {
            recorder.tell(&self.name, kind, text);
        }
    }

    fn coordinator(&self, key: usize, failed: Option<usize>) -> usize {
        let (load, rng) = (&self.load, &mut *self.rng.borrow_mut());
        let may_coordinate = |node: &usize| match load.setup.workload.coordinator {
            Coordinator::Any => true,
            Coordinator::NotSlow => *node != load.setup.slow_node.node,
            Coordinator::Primary => load.keys[key].primaries.contains(node),
            Coordinator::NotPrimary => !load.keys[key].primaries.contains(node),
            Coordinator::Healthy => !load.faulty.borrow().contains(node),
        };
        let nodes = 0..load.addresses.len();
        let untried = nodes.clone().filter(|node| Some(*node) != failed);
        untried.filter(may_coordinate).choose(rng).unwrap_or_else(|| rng.random_range(nodes))
    }
}

/// Every case of an experiment gets the same random numbers, so that only the setups differ.
pub(super) fn seeded_rng(seed: u64) -> StdRng {
    StdRng::seed_from_u64(seed)
}
