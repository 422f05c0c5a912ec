//! Fetches the route map from a node. A router does so at its start and on these triggers:
//!
//! ```text
//!   triggers  the interval has passed
//!             a connection was lost
//!             a node's handshake names a member that the map does not have
//!             a request names an unknown table
//!   sources   connected members in random order, then the others, then the seeds, until one has
//!             a map that is not older than the router's
//! ```
//!
//! Each fetch renews the list of members. The seeds are needed only at the start, and when no known
//! member replies after a long absence.

use std::collections::BTreeSet;

use slipring_dynamo::node_id::NodeId;
use slipring_messages::admin::{DescribeNodes, DescribeRing};
use slipring_messages::client::ListTables;
use slipring_messages::health::DescribeSickness;
use slipring_messages::home::DescribeHome;
use slipring_wire::handshake::Role;
use uuid::Uuid;

use super::connection::{Client, ConnectOptions};
use super::errors::{LearnError, RouterError};
use super::route_map::{Description, RouteMap};

/// The result of fetching the route map from one node.
#[derive(Clone, Debug)]
pub struct Lesson {
    /// The members, the ring and the tables.
    pub map: RouteMap,
    /// The cluster's UUID.
    pub cluster_uuid: Option<Uuid>,
}

/// Fetches the route map from the node at `address` ("host:port"). It opens a separate connection,
/// because the requests need the role `Admin`.
///
/// # Errors
///
/// Fails if the node is unreachable or refuses, or if the ring changes between its replies.
pub async fn learn(address: &str, options: &ConnectOptions) -> Result<Lesson, LearnError> {
    let client = Client::connect(address, ConnectOptions { role: Role::Admin, ..options.clone() }).await?;
    let no_answer = |source| LearnError::NoAnswer { address: address.to_owned(), source };
    let asked = (client.request(&DescribeNodes), client.request(&DescribeRing), client.request(&ListTables));
    let (nodes, ring, tables) = tokio::try_join!(asked.0, asked.1, asked.2).map_err(no_answer)?;
    let no_map = |source| LearnError::NoMap { address: address.to_owned(), source };
    let has_zones = nodes.iter().any(|row| row.zone.is_some());
    let mut map = RouteMap::of(Description { nodes, ring, tables }).map_err(no_map)?;
    map.shed = shed_nodes(&client).await.unwrap_or_default();
    if has_zones {
        map.leaders = leaders_at_home(&client).await.unwrap_or_default();
    }
    Ok(Lesson { map, cluster_uuid: client.welcome().founded.as_ref().map(|founded| founded.identity.uuid) })
}

/// Returns the sick nodes that requests should avoid.
async fn shed_nodes(client: &Client) -> Option<BTreeSet<NodeId>> {
    let sick = client.request(&DescribeSickness).await.ok()?;
    Some(sick.into_iter().filter(|sick| sick.is_shed && sick.peer.is_none()).map(|sick| sick.node).collect())
}

/// Returns the leader of each partition, if the cluster has a home. A write that went to the
/// partition's owner would often leave the home zone, only to be sent back.
async fn leaders_at_home(client: &Client) -> Option<Vec<Option<NodeId>>> {
    let home = client.request(&DescribeHome).await.ok()?;
    (!home.zones.is_empty()).then_some(home.leaders)
}

/// Fetches the route map from the first seed that replies.
pub(super) async fn learn_first(seeds: &[String], options: &ConnectOptions) -> Result<Lesson, RouterError> {
    if seeds.is_empty() {
        return Err(RouterError::NoSeeds);
    }
    let mut errors = Vec::new();
    for seed in seeds {
        match learn(seed, options).await {
            Ok(lesson) => return Ok(lesson),
            Err(error) => errors.push(error),
        }
    }
    Err(RouterError::NoSeedAnswers { errors })
}
