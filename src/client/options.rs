//! The options and the counters of a router.

use std::time::Duration;

use slipring_wire::handshake::{Role, Secret};
use slipring_wire::tls::Trust;

use super::connection::ConnectOptions;

/// The options of a [`Router`](super::Router).
#[derive(Clone, Debug)]
pub struct RouterOptions {
    /// The cluster's secret, if it has one. It also encrypts the connections.
    pub secret: Option<Secret>,
    /// The CAs of the nodes' certificates. If it is set, every node must show one.
    pub tls: Option<Trust>,
    /// The expected cluster name. Nodes of other clusters refuse. `None` accepts the seeds'
    /// cluster.
    pub cluster_name: Option<String>,
    /// The timeout for connecting to a node.
    pub connect_timeout: Duration,
    /// The timeout for a request with all its attempts, unless the request has a shorter one. The
    /// router waits half a second longer for the reply.
    pub request_timeout: Duration,
    /// The interval between two periodic refreshes of the route map, give or take a quarter.
    pub learn_interval: Duration,
    /// The average number of retries that each request adds to the retry budget.
    pub retry_share: f64,
    /// The most retries that the budget saves up. It lets the reads that were pending on a dead
    /// node be retried at once.
    pub retries_saved: f64,
    /// The maximum size of a frame. It should equal the nodes' `bridge.frame_max_bytes`.
    pub frame_max_bytes: usize,
    /// The seed for random pauses and node choices. Two clients with the same seed reconnect in
    /// step.
    pub seed: u64,
}

impl Default for RouterOptions {
    fn default() -> Self {
        Self {
            secret: None,
            tls: None,
            cluster_name: None,
            connect_timeout: Duration::from_secs(2),
            request_timeout: Duration::from_secs(10),
            learn_interval: Duration::from_secs(10),
            retry_share: 0.1,
            retries_saved: 100.0,
            frame_max_bytes: ConnectOptions::default().frame_max_bytes,
            seed: uuid::Uuid::new_v4().as_u64_pair().0,
        }
    }
}

impl RouterOptions {
    /// How to connect to nodes whose cluster is not known yet.
    pub(super) fn connect_options(&self) -> ConnectOptions {
        ConnectOptions {
            role: Role::Client,
            secret: self.secret.clone(),
            tls: self.tls.clone(),
            cluster_name: self.cluster_name.clone(),
            cluster_uuid: None,
            timeout: self.connect_timeout,
            frame_max_bytes: self.frame_max_bytes,
        }
    }
}

/// The counters of a router since it was created.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RouterCounts {
    /// The number of requests begun.
    pub requests: u64,
    /// Attempts that went to the owner of their key. The others went to the next connected node.
    pub to_owner: u64,
    /// Requests that were sent again, after a read lost its connection or a node reached no
    /// replica.
    pub retries: u64,
    /// Retries that were not made because the budget was used up.
    pub retries_withheld: u64,
    /// How many different route maps the router has had, including the first.
    pub maps: u64,
}
