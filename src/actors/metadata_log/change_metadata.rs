//! Runs one metadata change. It finds the leader, proposes the change there, and waits until this
//! node and the other reachable nodes have applied it.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use actix::Recipient;
use futures_util::future::join_all;
use tokio::time::{Instant, sleep, timeout_at};

use super::log_recipients::LogRecipients;
use crate::actors::coordinator::coordination::ask;
use crate::dynamo::node_id::NodeId;
use crate::messages::LinkError;
use crate::messages::metadata::{CHANGE_PATIENCE, ChangeError, Propose, ProposeError, ReadEpoch};
use crate::messages::together::Together;

/// The pause before the leader is looked for again.
const LOOK_INTERVAL: Duration = Duration::from_millis(50);

/// The longest wait for the other nodes to apply a change.
const SPREADING_MAX: Duration = Duration::from_millis(500);

/// The pause before a node is asked again whether it has applied the change.
const SPREADING_INTERVAL: Duration = Duration::from_millis(5);

/// The leader, as far as this node knows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Leader {
    /// No leader is known.
    #[default]
    Nobody,
    ThisNode,
    Peer(NodeId),
}

/// What a proposal needs.
#[derive(Clone)]
pub(crate) struct Proposer {
    pub(crate) leader: Rc<RefCell<Leader>>,
    /// The revision that every request to this node sees.
    pub(crate) applied: Rc<Cell<u64>>,
    pub(crate) here: Recipient<Together<Propose>>,
    pub(crate) peers: Rc<BTreeMap<NodeId, LogRecipients>>,
    /// The peers that are not waited for, because they have stopped answering.
    pub(crate) silent: BTreeSet<NodeId>,
}

impl Proposer {
    fn to_the_leader(&self) -> Option<Recipient<Together<Propose>>> {
        match &*self.leader.borrow() {
            Leader::Nobody => None,
            Leader::ThisNode => Some(self.here.clone()),
            Leader::Peer(node) => self.peers.get(node).map(|peer| peer.propose.clone()),
        }
    }
}

/// Retries the proposal until it is answered or times out. That is safe because a proposal has a
/// number and is applied only once.
pub(crate) async fn change_metadata(proposer: Proposer, proposal: Propose) -> Result<u64, ChangeError> {
    let deadline = Instant::now() + CHANGE_PATIENCE;
    let mut may_be_done = false;
    while Instant::now() < deadline {
        if let Some(leader) = proposer.to_the_leader() {
            let asked = ask(Some(&leader), proposal.clone());
            let answer = timeout_at(deadline, asked).await.unwrap_or(Err(ProposeError::Unknown));
            match answer {
                Ok(revision) => {
                    applied_here(&proposer, revision, deadline).await;
                    applied_by_all(&proposer, revision).await;
                    return Ok(revision);
                }
                Err(ProposeError::Refused(refused)) => return Err(refused.into()),
                Err(
                    ProposeError::NotLeader | ProposeError::Link(LinkError::Unreachable | LinkError::Overloaded(_)),
                ) => {}
                Err(ProposeError::Unknown | ProposeError::Link(_)) => may_be_done = true,
            }
        }
        sleep(LOOK_INTERVAL).await;
    }
    Err(if may_be_done { ChangeError::Unknown } else { ChangeError::NoLeader })
}

/// Waits until this node has applied the committed change, so that its clients see it next.
async fn applied_here(proposer: &Proposer, revision: u64, deadline: Instant) {
    while proposer.applied.get() < revision && Instant::now() < deadline {
        sleep(SPREADING_INTERVAL).await;
    }
}

/// Waits briefly until the other nodes have applied the change, so that their clients see it too.
/// Gives up on nodes that are unreachable or far behind.
async fn applied_by_all(proposer: &Proposer, revision: u64) {
    let until = Instant::now() + SPREADING_MAX;
    let applied = |peer: LogRecipients| async move {
        // An unreachable peer is not waited for.
        while timeout_at(until, ask(Some(&peer.epoch), ReadEpoch))
            .await
            .is_ok_and(|it| it.is_ok_and(|its| its < revision))
        {
            sleep(SPREADING_INTERVAL).await;
        }
    };
    let answering = proposer.peers.iter().filter(|(node, _)| !proposer.silent.contains(*node));
    join_all(answering.map(|(_, peer)| applied(peer.clone()))).await;
}
