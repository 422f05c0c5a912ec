//! As the leader, proposes the changes of voters that `consensus` chooses.

use std::collections::BTreeMap;

use slipring_consensus::{Candidate, LogRole, demotion, next_change};
use slipring_dynamo::feature_level::FeatureLevel;
use slipring_dynamo::ring::{Member, zone_numbers};

use super::log_lines::log_voter_change;
use super::{ABSENCE_MAX, MetadataLog};

impl MetadataLog {
    pub(super) fn care_for_voters(&mut self) {
        let members = self.candidates();
        // A member that owns nothing holds up the next change, so it goes even without a successor.
        let leavers = self.metadata.members().iter().filter(|(node, _)| self.metadata.is_leaving(node));
        let leavers: Vec<u64> = leavers.map(|(_, member)| member.log_id).collect();
        let electorate = self.group.electorate();
        let next = next_change(electorate, &members, self.group.id());
        if let Some(change) = next.or_else(|| demotion(electorate, &members, self.group.id(), &leavers))
            && self.group.propose_change(change).is_ok()
        {
            log_voter_change(self.node_of(change.member), change);
        }
    }

    /// An even number of voters is halfway between two sets, and one zone may hold half of the
    /// votes. So the next change does not wait for the periodic review.
    pub(super) fn finish_change_of_voters(&mut self) {
        let is_halfway = self.group.electorate().voters.len().is_multiple_of(2);
        if is_halfway && self.group.role() == LogRole::Leader && self.spreads_votes() && !self.is_frozen() {
            self.care_for_voters();
        }
    }

    /// Zones count only once all members know them, because an earlier version would undo the
    /// changes whenever it leads.
    fn spreads_votes(&self) -> bool {
        let has_zones = self.metadata.members().values().any(|member| member.known.member.zone.is_some());
        has_zones && self.metadata.feature_level() >= FeatureLevel::ZONES
    }

    fn candidates(&self) -> BTreeMap<u64, Candidate> {
        let enrolled = self.metadata.members();
        let members: Vec<Member> = enrolled.values().map(|member| member.known.member.clone()).collect();
        let zones = if self.spreads_votes() { zone_numbers(&members) } else { vec![0; members.len()] };
        let mut candidates = BTreeMap::new();
        for ((node, member), zone) in enrolled.iter().zip(zones) {
            let candidate = Candidate {
                is_there: self.away.get(node).is_none_or(|since| since.elapsed() < ABSENCE_MAX),
                answers: self.is_answering(node),
                has_caught_up: self.group.has_caught_up(member.log_id),
                stays: self.metadata.topology().ring().member(node).is_some(),
                zone,
            };
            candidates.insert(member.log_id, candidate);
        }
        candidates
    }
}
