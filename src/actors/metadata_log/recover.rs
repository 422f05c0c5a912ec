//! The way out where the disks of most voters are lost: the log begins anew at one node that kept
//! its own.
//!
//! ```text
//!   RecoverMetadata ──▶ ask all reachable nodes for newer metadata ──▶ count the voters
//!                         ├─ enough of them may decide: refused
//!                         └─ else: a log with one voter, all that is known, and a leap
//! ```
//!
//! The others take part again by themselves: who has a part of the old log is sent the new one as a
//! later state of it, and who has none says so, as always. A voter that was given up and comes back
//! all the same follows, too, and forgets what it agreed on without this node.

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
use crate::dynamo::node_id::NodeId;
use crate::messages::metadata::{ChangeError, RecoverError, RecoverMetadata, Recovery};
use crate::metadata::Command;

/// Who does not hear a leader says its number every second. What was said longer ago does not
/// count.
pub(super) const NUMBER_HOLDS: Duration = Duration::from_secs(5);

/// All that the peers know has been taken over: describe it, or do it.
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
    // What it finds is with the log before the next message is.
    ask_the_furthest(peers, known, here.clone()).await;
    here.send(Decide(request)).await.unwrap_or(Err(RecoverError::Unknown))
}

impl Handler<Decide> for MetadataLog {
    type Result = ResponseFuture<Result<Recovery, RecoverError>>;

    fn handle(&mut self, Decide(request): Decide, ctx: &mut Self::Context) -> Self::Result {
        let confirmed = self.survey(&request.lost).and_then(|recovery| {
            let begun = request.confirm.map(|node| self.go_on_alone(&node, ctx)).transpose()?;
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
    /// How the voters stand, if they are too few to decide.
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
        let said = self.numbers.get(node).filter(|(_, since)| since.elapsed() < NUMBER_HOLDS);
        let state = match said {
            _ if *node == self.view.local => VoterState::Here,
            Some((said, _)) if *said != number => VoterState::Gone,
            _ if self.view.reachable.contains(node) => VoterState::Answers,
            _ if lost.contains(node) => VoterState::GivenUp,
            _ => VoterState::Silent,
        };
        (Some(node.clone()), state)
    }

    /// From now on this node decides, until others have caught up and vote as well. The future ends
    /// once that is on the disk.
    fn go_on_alone(
        &mut self,
        confirmed: &NodeId,
        ctx: &Context<Self>,
    ) -> Result<ResponseFuture<Result<u64, ChangeError>>, RecoverError> {
        if *confirmed != self.view.local {
            return Err(RecoverError::OtherNode { node: self.view.local.clone() });
        }
        let (id, seed) = (self.rng.random(), self.rng.random());
        let metadata = self.told.anew(&self.view.local, id, LEAP);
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
        // It changes nothing, and is agreed on once the disk has all that was written before it.
        Ok(self.change(Command::Enrol { node: self.view.local.clone(), log_id: id }, ctx))
    }
}
