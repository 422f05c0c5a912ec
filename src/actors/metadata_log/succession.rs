//! Moves the leadership of the log away from a node that is down, leaving, sick, unable to write,
//! or at the end of a sick link. The leader steps down and stands aside, and its followers skip the
//! election timeout.

use std::time::Duration;

use slipring_dynamo::node_id::NodeId;
use slipring_messages::metadata::ProposeError;
use tokio::time::Instant;
use tracing::warn;

use super::change_metadata::Leader;
use super::{LEADERLESS_MAX, MetadataLog};

/// A leader may lack a reachable majority for this long, which lets a lost link come back.
const ISOLATION_MAX: Duration = Duration::from_secs(4);

impl MetadataLog {
    pub(super) fn tend_succession(&mut self) {
        let is_barred = self.is_barred(&self.view.local);
        // If no other member gets elected, this one may have entries that they lack.
        let is_overdue = self.led.elapsed() >= LEADERLESS_MAX;
        self.group.stand_aside(is_barred && !is_overdue && self.has_fit_voter());

        let leader = self.leader.borrow().clone();
        let is_isolated = matches!(leader, Leader::ThisNode) && !self.reaches_most_voters();
        self.isolated_since = is_isolated.then(|| self.isolated_since.unwrap_or_else(Instant::now));
        match leader {
            Leader::Peer(leader) if !self.could_lead(&leader) => self.group.suspect_leader(),
            Leader::ThisNode if is_barred && self.has_better_successor() => {
                let is_leaving = self.metadata.is_leaving(&self.view.local);
                self.step_down(if is_leaving {
                    "this node is leaving"
                } else {
                    "this node or one of its links is sick"
                })
            }
            // The connections of the log may outlast those of the workers.
            Leader::ThisNode if self.isolated_since.is_some_and(|since| since.elapsed() >= ISOLATION_MAX) => {
                self.step_down("this node reaches no majority of the voters")
            }
            // Such a leader still sends heartbeats, but can answer no proposal.
            Leader::ThisNode if self.disk.is_stalled() && self.group.electorate().voters.len() > 2 => {
                self.step_down("the disk is stalled")
            }
            // The others have just shown that they can write, which an election needs.
            Leader::ThisNode if self.is_refused && self.group.is_outrun() => self.step_down("the disk is full"),
            // Voters answer heartbeats even if they cannot write. Another leader may reach enough
            // that can.
            Leader::ThisNode if self.group.is_stuck() && self.lacks_link_to_healthy_voter() => {
                self.step_down("too few of the voters that this node reaches can write")
            }
            _ => {}
        }
    }

    fn reaches_most_voters(&self) -> bool {
        let reached = self.view.reachable.iter().filter(|node| self.is_voter(node));
        let members = self.metadata.members().keys().filter(|node| self.is_voter(node));
        reached.count() > members.count() / 2
    }

    fn lacks_link_to_healthy_voter(&self) -> bool {
        let mut voters = self.metadata.members().keys().filter(|node| self.is_voter(node));
        voters.any(|node| self.view.avoids(node) && !self.view.diagnosis.is_sick(node))
    }

    pub(super) fn is_answering(&self, node: &NodeId) -> bool {
        self.view.reachable.contains(node) && !self.silent.contains(node)
    }

    fn could_lead(&self, node: &NodeId) -> bool {
        self.is_answering(node) && !self.is_barred(node)
    }

    /// A few sick links can bar all voters, and then any leader is better than none.
    fn has_fit_voter(&self) -> bool {
        self.metadata.members().keys().any(|node| self.is_voter(node) && self.could_lead(node))
    }

    /// A leaving member must lose its vote before it goes, and a leader cannot demote itself.
    fn is_barred(&self, node: &NodeId) -> bool {
        self.view.diagnosis.bars_from_metadata_lead(node) || self.metadata.is_leaving(node)
    }

    /// Whether a better voter can be elected without the vote of a sick one.
    fn has_better_successor(&self) -> bool {
        let voters = self.metadata.members().iter().filter(|(node, _)| self.is_voter(node));
        let diagnosis = &self.view.diagnosis;
        let is_alive = |node: &NodeId| self.is_answering(node) || diagnosis.vouched_for.contains(node);
        let mut healthy = voters.filter(|(node, _)| is_alive(node) && !diagnosis.is_sick(node));
        let is_majority = healthy.clone().count() > self.group.electorate().voters.len() / 2;
        is_majority && healthy.any(|(node, member)| self.could_lead(node) && self.group.has_caught_up(member.log_id))
    }

    fn step_down(&mut self, reason: &str) {
        warn!("handing over the leadership of the metadata log because {reason}");
        self.group.resign();
        for waiting in std::mem::take(&mut self.waiting).into_values() {
            waiting.answers.give(waiting.at, Err(ProposeError::Unknown));
        }
    }
}
