//! Keeps this node's effective metadata current, from its own log or from a peer that is ahead.
//!
//! ```text
//!   the log ── applied ──────▶ metadata ──┐
//!                                         ├─ the newer one ──▶ told: the effective metadata,
//!   a peer ── its effective metadata ─────┘                    which never goes back
//! ```
//!
//! A node that is cut off from the leader learns nothing from its log. If it hears of a newer ring,
//! or knows no leader, it asks the reachable peers for their revisions and adopts the newest
//! metadata. That is safe because all of it was committed. The log, its index and its votes do not
//! change. The log resumes once the leader is reachable, and its state is published only when it is
//! newer than the adopted one.

use std::cmp::Reverse;
use std::sync::Arc;
use std::time::Duration;

use actix::{Addr, AsyncContext as _, Context, Handler, Message};
use bytes::Bytes;
use futures_util::future::join_all;
use tokio::time::timeout;
use tracing::{info, warn};

use super::log_recipients::LogRecipients;
use super::{MetadataLog, newest};
use crate::actors::coordinator::coordination::ask;
use crate::calendar::utc;
use crate::consensus::LogRole;
use crate::dynamo::node_id::NodeId;
use crate::messages::LinkError;
use crate::messages::metadata::{FetchMetadata, FetchedMetadata, HeardOfRing, MetadataChanged, ReadEpoch};
use crate::messages::together::Together;
use crate::metadata::Metadata;
use crate::system::boxed_task::spawn_boxed;

/// How long to wait for the leader to deliver a change before asking the peers.
const LEADER_FIRST: Duration = Duration::from_millis(200);

/// A peer that does not report its revision or metadata within this time is skipped.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

/// The result of asking the peers: newer metadata and its source, if any peer had some.
#[derive(Message)]
#[rtype(result = "()")]
pub(super) struct CaughtUp(Option<(NodeId, FetchedMetadata)>);

impl MetadataLog {
    /// Returns the effective metadata, which all actors of this node use.
    pub(super) fn effective_metadata(&self) -> &Arc<Metadata> {
        &self.told
    }

    /// Returns how many revisions the local log is behind the effective metadata.
    pub(super) fn log_behind(&self) -> u64 {
        self.told.revision().saturating_sub(self.metadata.revision())
    }

    /// Publishes metadata to the followers, if it is newer than what they have.
    pub(super) fn publish_metadata(&mut self, newer: &Arc<Metadata>, index: u64) {
        if newest(&self.told, newer).revision() == self.told.revision() {
            return;
        }
        let timelines = &newer.topology().timelines;
        if timelines.newest > self.told.topology().timelines.newest {
            let began = utc(timelines.began_ms);
            warn!(timeline = timelines.newest, began, nodes = ?timelines.nodes, "a recovery may have lost writes, and has begun a new timeline");
        }
        self.told = Arc::clone(newer);
        self.told_index = index;
        for follower in &self.followers {
            follower.do_send(MetadataChanged(Arc::clone(&self.told)));
        }
        self.in_force.announced(self.told.revision());
    }

    /// Asks the peers for newer metadata if this node knows no leader, or cannot write its log.
    pub(super) fn ask_around(&mut self, ctx: &Context<Self>) {
        if self.group.role() == LogRole::Leaderless || self.disk.is_stalled() {
            self.catch_up(ctx);
        }
    }

    /// Starts asking the peers, unless that is already in progress.
    fn catch_up(&mut self, ctx: &Context<Self>) {
        if std::mem::replace(&mut self.catches_up, true) {
            return;
        }
        spawn_boxed(ask_the_furthest(self.reached_peers(), self.told.revision(), ctx.address()));
    }

    pub(super) fn reached_peers(&self) -> Vec<(NodeId, LogRecipients)> {
        let reached = self.peers.iter().filter(|(node, _)| self.view.reachable.contains(*node));
        reached.map(|(node, peer)| (node.clone(), peer.clone())).collect()
    }
}

/// Asks all peers for their revision, then fetches the metadata from the furthest one that answers.
pub(super) async fn ask_the_furthest(peers: Vec<(NodeId, LogRecipients)>, known: u64, here: Addr<MetadataLog>) {
    let how_far = |(node, peer): (NodeId, LogRecipients)| async move {
        let revision: Result<u64, LinkError> = timeout(ANSWER_TIMEOUT, ask(Some(&peer.epoch), ReadEpoch)).await.ok()?;
        Some((revision.ok().filter(|revision| *revision > known)?, node, peer))
    };
    let mut further: Vec<_> = join_all(peers.into_iter().map(how_far)).await.into_iter().flatten().collect();
    further.sort_by_key(|(revision, ..)| Reverse(*revision));
    for (_, node, peer) in further {
        let fetched: Result<Option<FetchedMetadata>, LinkError> =
            timeout(ANSWER_TIMEOUT, ask(Some(&peer.fetch), FetchMetadata { known })).await.unwrap_or(Ok(None));
        if let Ok(Some(fetched)) = fetched {
            return here.do_send(CaughtUp(Some((node, fetched))));
        }
    }
    here.do_send(CaughtUp(None));
}

impl Handler<CaughtUp> for MetadataLog {
    type Result = ();

    fn handle(&mut self, CaughtUp(told): CaughtUp, _: &mut Self::Context) {
        self.catches_up = false;
        let Some((peer, FetchedMetadata { index, state })) = told else { return };
        let Some(metadata) = Metadata::from_bytes(&state) else {
            return warn!(%peer, "ignoring a peer's metadata that this version cannot read");
        };
        // Such metadata is of another history, and would make this node forget tables.
        if metadata.counters() < self.told.counters() || !self.told.tables_lost_to(&metadata).is_empty() {
            return;
        }
        let before = self.told.revision();
        self.publish_metadata(&Arc::new(metadata), index);
        if self.told.revision() > before {
            self.metrics.metadata.taken_over.inc();
            let (revision, log_behind) = (self.told.revision(), self.log_behind());
            info!(%peer, epoch = revision, log_behind, "this node's log is behind: adopted newer metadata from a peer");
        }
    }
}

/// A replica has refused a request of this node because of a newer ring.
impl Handler<HeardOfRing> for MetadataLog {
    type Result = ();

    fn handle(&mut self, HeardOfRing { epoch }: HeardOfRing, ctx: &mut Self::Context) {
        if self.told.topology().epoch() >= epoch {
            return;
        }
        ctx.run_later(LEADER_FIRST, move |log, ctx| {
            if log.told.topology().epoch() < epoch {
                log.catch_up(ctx);
            }
        });
    }
}

/// Reports the revision that every request to this node sees.
impl Handler<Together<ReadEpoch>> for MetadataLog {
    type Result = ();

    fn handle(&mut self, Together { requests, answers }: Together<ReadEpoch>, _: &mut Self::Context) {
        (0..requests.len()).for_each(|at| answers.give(at, Ok(self.in_force.revision().get())));
    }
}

impl Handler<Together<FetchMetadata>> for MetadataLog {
    type Result = ();

    fn handle(&mut self, Together { requests, answers }: Together<FetchMetadata>, _: &mut Self::Context) {
        let mut bytes: Option<Bytes> = None;
        for (at, FetchMetadata { known }) in requests.into_iter().enumerate() {
            let newer = (self.told.revision() > known)
                .then(|| bytes.get_or_insert_with(|| self.told.to_bytes()).clone())
                .map(|state| FetchedMetadata { index: self.told_index, state });
            answers.give(at, Ok(newer));
        }
    }
}
