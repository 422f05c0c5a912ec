//! Recovers from the loss of most voters' disks. The log is restarted on one node that still has
//! its disk.
//!
//! ```text
//!   RecoverMetadata ──▶ ask all reachable nodes for newer metadata ──▶ count the voters
//!                         ├─ a majority may still decide: refuse
//!                         └─ else: a new log with one voter, the newest metadata, and a `LEAP`
//! ```
//!
//! The other nodes rejoin automatically. A node with part of the old log receives the new one as a
//! later state of it, and a node without a log asks to be enrolled as usual. A voter that was
//! declared lost and returns follows too, and forgets what it committed without this node.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use actix::{Addr, AsyncContext as _, Context, Handler, Message, ResponseFuture};
use rand::RngExt as _;
use tracing::{error, warn};

use super::MetadataLog;
use super::catch_up::ask_the_furthest;
use super::log_recipients::LogRecipients;
use crate::consensus::{LEAP, LogGroup, LogRole, Majority, VoterState, may_begin_anew};
use crate::dynamo::feature_level::FeatureLevel;
use crate::dynamo::node_id::NodeId;
use crate::messages::metadata::{ChangeError, RecoverError, RecoverMetadata, Recovery};
use crate::metadata::Command;

/// How long an announced log id is trusted. A node without a leader announces its id every second.
pub(super) const ANNOUNCED_ID_TTL: Duration = Duration::from_secs(5);

/// The peers' newest metadata has been adopted, so the recovery can be described or run.
#[derive(Message)]
#[rtype(result = "Result<Recovery, RecoverError>")]
struct Decide(RecoverMetadata);

impl Handler<RecoverMetadata> for MetadataLog {
    type Result = ResponseFuture<Result<Recovery, RecoverError>>;

    fn handle(&mut self, request: RecoverMetadata, ctx: &mut Self::Context) -> Self::Result {
        let (peers, known, here) = (self.reached_peers(), self.told.revision(), ctx.address());
        Box::pin(recover(peers, known, here, request))
    }
}

async fn recover(
    peers: Vec<(NodeId, LogRecipients)>,
    known: u64,
    here: Addr<MetadataLog>,
    request: RecoverMetadata,
) -> Result<Recovery, RecoverError> {
    // Its result reaches the log's mailbox before `Decide` does.
    ask_the_furthest(peers, known, here.clone()).await;
    here.send(Decide(request)).await.unwrap_or(Err(RecoverError::Unknown))
}

impl Handler<Decide> for MetadataLog {
    type Result = ResponseFuture<Result<Recovery, RecoverError>>;

    fn handle(&mut self, Decide(request): Decide, ctx: &mut Self::Context) -> Self::Result {
        let confirmed = self.survey(&request.lost).and_then(|recovery| {
            let begun = request.confirm.map(|node| self.go_on_alone(&node, &request.lost, ctx)).transpose()?;
            Ok((recovery, begun))
        });
        Box::pin(async move {
            match confirmed? {
                (recovery, None) => Ok(recovery),
                (recovery, Some(is_written)) => match is_written.await {
                    Ok(_) => Ok(Recovery { is_done: true, ..recovery }),
                    Err(_) => Err(RecoverError::Unknown),
                },
            }
        })
    }
}

impl MetadataLog {
    /// Returns the state of each voter, or an error if the log can still decide without a recovery.
    fn survey(&self, lost: &[NodeId]) -> Result<Recovery, RecoverError> {
        let local = &self.view.local;
        match self.group.role() {
            LogRole::Leader => return Err(RecoverError::HasLeader { leader: local.clone() }),
            LogRole::Follower { leader } => {
                if let Some(leader) = self.node_of(leader).filter(|leader| self.view.reachable.contains(leader)) {
                    return Err(RecoverError::HasLeader { leader });
                }
            }
            LogRole::Leaderless => {}
        }
        if !self.group.takes_part() {
            return Err(RecoverError::NoLog { node: local.clone() });
        }
        let lost: BTreeSet<&NodeId> = lost.iter().collect();
        let voters = self.group.electorate().voters.iter();
        let mut voters: Vec<(Option<NodeId>, VoterState)> = voters.map(|number| self.stands(*number, &lost)).collect();
        voters.sort_by(|(one, _), (other, _)| one.cmp(other));
        let named =
            |node: &NodeId| voters.iter().find(|(voter, _)| voter.as_ref() == Some(node)).map(|(_, state)| *state);
        for node in lost {
            match named(node) {
                None if self.view.reachable.contains(node) => return Err(RecoverError::NotLost { node: node.clone() }),
                // An operator names all lost nodes, and need not know which of them vote.
                None if self.view.is_member(node) => {}
                None => return Err(RecoverError::NoVoter { node: node.clone() }),
                Some(VoterState::Here | VoterState::Answers) => {
                    return Err(RecoverError::NotLost { node: node.clone() });
                }
                Some(_) => {}
            }
        }
        let states: Vec<VoterState> = voters.iter().map(|(_, state)| *state).collect();
        match may_begin_anew(&states) {
            Ok(()) => Ok(Recovery { node: local.clone(), voters, epoch: self.told.revision(), is_done: false }),
            Err(Majority::Answers) => Err(RecoverError::MajorityAnswers),
            Err(Majority::MayComeBack) => {
                let silent = voters.into_iter().filter(|(_, state)| *state == VoterState::Silent);
                Err(RecoverError::MayComeBack { nodes: silent.filter_map(|(node, _)| node).collect() })
            }
        }
    }

    fn stands(&self, number: u64, lost: &BTreeSet<&NodeId>) -> (Option<NodeId>, VoterState) {
        let known = self.metadata.members().iter().find(|(_, member)| member.log_id == number);
        let Some((node, _)) = known else { return (None, VoterState::Gone) };
        let said = self.numbers.get(node).filter(|(_, since)| since.elapsed() < ANNOUNCED_ID_TTL);
        let state = match said {
            _ if *node == self.view.local => VoterState::Here,
            Some((said, _)) if *said != number => VoterState::Gone,
            _ if self.view.reachable.contains(node) => VoterState::Answers,
            _ if lost.contains(node) => VoterState::GivenUp,
            _ => VoterState::Silent,
        };
        (Some(node.clone()), state)
    }

    /// Makes this node the only voter until others have caught up. The future resolves once the new
    /// log is on disk.
    fn go_on_alone(
        &mut self,
        confirmed: &NodeId,
        lost: &[NodeId],
        ctx: &Context<Self>,
    ) -> Result<ResponseFuture<Result<u64, ChangeError>>, RecoverError> {
        if *confirmed != self.view.local {
            return Err(RecoverError::OtherNode { node: self.view.local.clone() });
        }
        let (id, seed) = (self.rng.random(), self.rng.random());
        let mut metadata = self.told.anew(&self.view.local, id, LEAP);
        if metadata.feature_level() >= FeatureLevel::FAILURE_RECOVERY {
            // This is refused if no move is running, which could wait for these nodes.
            let _ = metadata.declare_lost(&lost.iter().cloned().collect());
        }
        let begun = self.group.anew(id, metadata.to_bytes());
        let group = LogGroup::recover(id, begun.clone(), seed).map_err(|reason| {
            error!(reason, "the metadata log could not be recreated");
            RecoverError::Unknown
        })?;
        warn!(
            old = self.group.id(),
            new = id,
            epoch = metadata.revision(),
            "recreating the metadata log without its lost voters at an operator's request"
        );
        self.metrics.metadata.recoveries.inc();
        self.disk.begin_anew(id, &begun);
        self.group = group;
        self.metadata = Arc::new(metadata);
        self.go_on(ctx);
        // This command changes nothing. It commits once all earlier writes are on disk.
        Ok(self.change(Command::Enrol { node: self.view.local.clone(), log_id: id }, ctx))
    }
}
