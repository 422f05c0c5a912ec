//! Proposes to sideline unreachable nodes, so that other nodes take over as sequencers. It acts
//! only while this node leads the metadata log.
//!
//! `Sidelining` picks the node, and the log makes the change known to all members. If this actor
//! dies, so does the process, and the next leader takes over.

use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, ActorFutureExt as _, AsyncContext as _, Context, Handler, Recipient, WrapFuture as _};
use tokio::time::Instant;
use tracing::{info, warn};

use crate::calendar::millis;
use crate::dynamo::node_id::NodeId;
use crate::dynamo::ring::sidelining::Sidelining;
use crate::messages::cluster::{View, ViewChanged};
use crate::messages::metadata::DescribeMetadata;
use crate::messages::ring::ChangeRing;
use crate::metadata::RingChange;
use crate::metrics::Metrics;

/// How often reachability is checked.
const LOOK_INTERVAL: Duration = Duration::from_millis(200);

/// This node's sideliner.
pub struct Sideliner {
    view: Arc<View>,
    seen: Sidelining,
    started: Instant,
    /// Whether a proposal is in flight.
    busy: bool,
    /// Reports which node leads the log.
    metadata: Recipient<DescribeMetadata>,
    /// Takes the proposals.
    log: Recipient<ChangeRing>,
    metrics: Metrics,
}

impl Sideliner {
    /// The checks begin when the actor starts.
    pub fn new(
        view: Arc<View>,
        metadata: Recipient<DescribeMetadata>,
        log: Recipient<ChangeRing>,
        metrics: Metrics,
    ) -> Self {
        Self { view, seen: Sidelining::default(), started: Instant::now(), busy: false, metadata, log, metrics }
    }

    fn look(&mut self, ctx: &mut Context<Self>) {
        let now_ms = millis(self.started.elapsed());
        let next = self.seen.next(&self.view.topology, &self.view.reachable, now_ms);
        let Some((node, sidelined)) = next.filter(|_| !self.busy) else { return };
        self.busy = true;
        let (status, log, local) = (self.metadata.send(DescribeMetadata), self.log.clone(), self.view.local.clone());
        let proposed = async move {
            let leads = status.await.is_ok_and(|status| status.is_ok_and(|status| status.leader == Some(local)));
            if leads {
                propose(&log, node, sidelined).await;
            }
        };
        ctx.spawn(proposed.into_actor(self).map(|(), sideliner, _| sideliner.busy = false));
    }
}

async fn propose(log: &Recipient<ChangeRing>, node: NodeId, sidelined: bool) {
    let change = RingChange::Sideline { node: node.clone(), sidelined };
    match log.send(ChangeRing { change }).await {
        Ok(Ok(_)) if sidelined => info!(%node, "a sequencer is unreachable: other nodes take over its partitions"),
        Ok(Ok(_)) => info!(%node, "a sequencer is reachable again and takes back its partitions"),
        Ok(Err(error)) => {
            warn!(%node, sidelined, %error, "the cluster could not agree on a change of sequencer: will retry")
        }
        // The process is ending.
        Err(_) => {}
    }
}

impl Actor for Sideliner {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Self::Context) {
        ctx.set_mailbox_capacity(0);
        ctx.run_interval(LOOK_INTERVAL, Self::look);
    }
}

impl Handler<ViewChanged> for Sideliner {
    type Result = ();

    fn handle(&mut self, ViewChanged(view): ViewChanged, _: &mut Self::Context) {
        self.metrics.ring.sidelines(view.topology.sidelined().len());
        self.view = view;
    }
}
