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

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::{ActorFutureExt, Addr, AsyncContext as _, Context, Handler, Message, ResponseFuture, WrapFuture};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use slipring_consensus::LogRole;
use slipring_dynamo::node_id::NodeId;
use slipring_messages::metadata::{CatchUp, FetchMetadata, FetchedMetadata, HeardOfRing, MetadataChanged, ReadEpoch};
use slipring_messages::together::Together;
use slipring_metadata::Metadata;
use slipring_util::calendar::utc;
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use super::log_recipients::LogRecipients;
use super::{MetadataLog, newest};
use crate::coordinator::coordination::ask;

/// How long to wait for the leader to deliver a change before asking the peers.
const LEADER_FIRST: Duration = Duration::from_millis(200);

/// A peer that does not report its revision or metadata within this time is skipped.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

/// The pause before a node looks again whether its workers have taken a change.
const IN_FORCE_INTERVAL: Duration = Duration::from_millis(1);

/// Brings committed metadata from a peer. The reply says whether this node now has all of it.
#[derive(Message)]
#[rtype(result = "bool")]
pub(super) struct Adopt(pub(super) FetchedMetadata);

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
        self.contacts.borrow_mut().metadata = Arc::clone(newer);
        for follower in &self.followers {
            follower.do_send(MetadataChanged(Arc::clone(&self.told)));
        }
        self.in_force.announced(self.told.revision());
    }

    /// Returns the effective metadata, if it is newer than this revision.
    pub(super) fn metadata_after(&self, known: u64) -> Option<FetchedMetadata> {
        (self.told.revision() > known).then(|| FetchedMetadata { index: self.told_index, state: self.told.to_bytes() })
    }

    /// Returns a wait until every request sees the metadata that is effective when the wait begins.
    pub(super) fn until_in_force(&self) -> impl Future<Output = ()> + use<> {
        let contacts = Rc::clone(&self.contacts);
        let in_force = Rc::clone(self.in_force.revision());
        async move {
            let revision = contacts.borrow().metadata.revision();
            while in_force.get() < revision {
                sleep(IN_FORCE_INTERVAL).await;
            }
        }
    }

    /// Asks the peers for a change of which this node has heard, unless its leader delivers it.
    pub(super) fn catch_up_unless(&mut self, has_it: impl Fn(&Metadata) -> bool + 'static, ctx: &mut Context<Self>) {
        if has_it(&self.told) {
            return;
        }
        self.ask_around(ctx);
        ctx.run_later(LEADER_FIRST, move |log, ctx| {
            if !has_it(&log.told) {
                log.catch_up(ctx);
            }
        });
    }

    /// Asks the peers for newer metadata if this node knows no leader, or cannot write its log.
    pub(super) fn ask_around(&mut self, ctx: &mut Context<Self>) {
        if self.group.role() == LogRole::Leaderless || self.disk.is_stalled() {
            self.catch_up(ctx);
        }
    }

    /// Starts asking the peers, unless that is already in progress.
    fn catch_up(&mut self, ctx: &mut Context<Self>) {
        if std::mem::replace(&mut self.catches_up, true) {
            return;
        }
        let asked = catch_up_with(self.reached_peers(), self.told.revision(), ctx.address());
        ctx.spawn(asked.into_actor(self).map(|_, log, _| log.catches_up = false));
    }

    pub(super) fn reached_peers(&self) -> Vec<(NodeId, LogRecipients)> {
        let reached = self.peers.iter().filter(|(node, _)| self.view.reachable.contains(*node));
        reached.map(|(node, peer)| (node.clone(), peer.clone())).collect()
    }
}

/// Adopts the metadata of each peer that is ahead, as soon as it answers. Returns the number of
/// peers with which this node has caught up.
pub(super) async fn catch_up_with(
    peers: Vec<(NodeId, LogRecipients)>,
    mut known: u64,
    here: Addr<MetadataLog>,
) -> usize {
    let how_far = |(_, peer): (NodeId, LogRecipients)| async move {
        let revision = timeout(ANSWER_TIMEOUT, ask(Some(&peer.epoch), ReadEpoch)).await;
        (revision, peer)
    };
    let mut answers: FuturesUnordered<_> = peers.into_iter().map(how_far).collect();
    let mut caught_up = 0;
    while let Some(answer) = answers.next().await {
        let (Ok(Ok(revision)), peer) = answer else { continue };
        if revision > known
            && let Ok(Ok(Some(newer))) = timeout(ANSWER_TIMEOUT, ask(Some(&peer.fetch), FetchMetadata { known })).await
            && here.send(Adopt(newer)).await == Ok(true)
        {
            known = revision;
        }
        caught_up += usize::from(revision <= known);
    }
    caught_up
}

impl Handler<Adopt> for MetadataLog {
    type Result = bool;

    fn handle(&mut self, Adopt(FetchedMetadata { index, state }): Adopt, _: &mut Self::Context) -> bool {
        let Some(metadata) = Metadata::from_bytes(&state) else {
            warn!("ignoring a peer's metadata that this version cannot read");
            return false;
        };
        if metadata.revision() <= self.told.revision() {
            return true;
        }
        // Such metadata is of another history, and would make this node forget tables.
        if metadata.counters() < self.told.counters() || !self.told.tables_lost_to(&metadata).is_empty() {
            return false;
        }
        self.publish_metadata(&Arc::new(metadata), index);
        self.metrics.metadata.taken_over.inc();
        let (revision, log_behind) = (self.told.revision(), self.log_behind());
        info!(epoch = revision, log_behind, "this node's log is behind: adopted newer metadata from a peer");
        true
    }
}

impl Handler<CatchUp> for MetadataLog {
    type Result = ResponseFuture<()>;

    fn handle(&mut self, _: CatchUp, ctx: &mut Self::Context) -> Self::Result {
        let asked = catch_up_with(self.reached_peers(), self.told.revision(), ctx.address());
        let in_force = self.until_in_force();
        Box::pin(async move {
            asked.await;
            in_force.await;
        })
    }
}

/// A replica has refused a request of this node because of a newer ring.
impl Handler<HeardOfRing> for MetadataLog {
    type Result = ();

    fn handle(&mut self, HeardOfRing { epoch }: HeardOfRing, ctx: &mut Self::Context) {
        self.catch_up_unless(move |metadata| metadata.topology().epoch() >= epoch, ctx);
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
        for (at, FetchMetadata { known }) in requests.into_iter().enumerate() {
            answers.give(at, Ok(self.metadata_after(known)));
        }
    }
}
