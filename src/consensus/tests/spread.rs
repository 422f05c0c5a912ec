//! How votes move between zones.

use std::collections::BTreeMap;

use proptest::prelude::*;

use crate::{Candidate, Electorate, next_change};

const LEADER: u64 = 0;

struct Cluster {
    electorate: Electorate,
    members: BTreeMap<u64, Candidate>,
}

impl Cluster {
    /// Each letter is a member's zone, and a capital one votes.
    fn of(letters: &str) -> Self {
        let zones = letters.bytes().map(|letter| usize::from(letter.to_ascii_lowercase() - b'a'));
        let members: BTreeMap<u64, Candidate> = (0..).zip(zones.map(Candidate::healthy)).collect();
        let votes = |id: &u64| letters.as_bytes()[*id as usize].is_ascii_uppercase();
        let (voters, learners) = members.keys().copied().partition(votes);
        Self { electorate: Electorate { voters, learners }, members }
    }

    fn member(&mut self, id: u64) -> &mut Candidate {
        self.members.get_mut(&id).unwrap()
    }

    fn lose(&mut self, id: u64) {
        let member = self.member(id);
        *member = Candidate { is_there: false, answers: false, has_caught_up: false, ..*member };
    }

    fn votes_by_zone(&self) -> Vec<usize> {
        let zones = self.members.values().map(|member| member.zone).max().unwrap() + 1;
        let mut votes = vec![0; zones];
        for voter in &self.electorate.voters {
            votes[self.members[voter].zone] += 1;
        }
        votes
    }

    fn has_majority(&self) -> bool {
        let working = self.electorate.voters.iter().filter(|voter| self.members[*voter].has_caught_up);
        2 * working.count() > self.electorate.voters.len()
    }

    /// Returns the votes of the zones after each change.
    fn settle(&mut self) -> Vec<Vec<usize>> {
        let mut way = Vec::new();
        while self.has_majority()
            && let Some(change) = next_change(&self.electorate, &self.members, LEADER)
        {
            self.electorate = self.electorate.after(change);
            way.push(self.votes_by_zone());
            assert!(self.has_majority() && self.electorate.voters.contains(&LEADER), "{way:?}");
            assert!(way.len() < 20, "the changes do not end: {way:?}");
        }
        way
    }
}

fn critical_zones(votes: &[usize]) -> usize {
    votes.iter().filter(|own| 2 * **own >= votes.iter().sum::<usize>()).count()
}

proptest! {
    #[test]
    fn any_voters_spread_and_a_safe_set_of_five_is_left_alone(letters in "A[a-dA-D]{0,9}[bB][cC]") {
        let mut cluster = Cluster::of(&letters);
        let before = cluster.votes_by_zone();
        let way = cluster.settle();
        prop_assert_eq!(critical_zones(&cluster.votes_by_zone()), 0);
        let room: usize = "abcd".chars().map(|zone| letters.to_lowercase().matches(zone).count().min(2)).sum();
        prop_assert_eq!(cluster.electorate.voters.len(), if room >= 5 { 5 } else { 3 });
        if critical_zones(&before) == 0 && before.iter().sum::<usize>() == 5 {
            prop_assert!(way.is_empty());
        }
    }

    #[test]
    fn absent_and_lagging_members_never_gather_the_votes(
        letters in "A[a-dA-D]{0,9}[bB][cC]",
        troubles in prop::collection::vec((0_u64..100, any::<bool>()), 1..6),
    ) {
        let mut cluster = Cluster::of(&letters);
        cluster.settle();
        for (pick, is_lost) in troubles {
            let id = 1 + pick % (letters.len() as u64 - 1);
            if is_lost {
                cluster.lose(id);
            } else {
                cluster.member(id).has_caught_up = false;
            }
            cluster.settle();
            prop_assert_eq!(critical_zones(&cluster.votes_by_zone()), 0);
        }
    }

    #[test]
    fn a_leave_makes_at_most_one_zone_critical_for_one_step(letters in "A[a-dA-D]{1,9}[bB][cC]") {
        let mut cluster = Cluster::of(&letters);
        cluster.settle();
        cluster.member(1).stays = false;
        let way = cluster.settle();
        prop_assert!(!cluster.electorate.voters.contains(&1));
        prop_assert!(way.iter().map(|votes| critical_zones(votes)).sum::<usize>() <= 1, "{:?}", way);
        prop_assert_eq!(critical_zones(&cluster.votes_by_zone()), 0);
    }
}

#[test]
fn the_first_five_members_give_way_in_two_changes() {
    assert_eq!(Cluster::of("AAABBcc").settle(), [[3, 2, 1], [2, 2, 1]]);
    assert_eq!(Cluster::of("ABBBC").settle(), [[1, 2, 1], [1, 1, 1]]);
}

#[test]
fn a_leaving_voter_is_replaced_by_the_way_that_is_always_safe() {
    let mut cluster = Cluster::of("AAaBBCc");
    cluster.member(1).stays = false;
    assert_eq!(cluster.settle(), [[2, 2, 2], [1, 2, 2]]);
}

#[test]
fn a_dead_voter_is_demoted_before_its_zone_gets_another_vote() {
    let mut cluster = Cluster::of("AAaBBC");
    cluster.lose(1);
    assert_eq!(cluster.settle(), [[1, 2, 1], [2, 2, 1]]);
}

#[test]
fn a_lost_zone_keeps_one_vote() {
    let mut cluster = Cluster::of("AAaBBCcc");
    cluster.lose(3);
    cluster.lose(4);
    assert_eq!(cluster.settle(), [[2, 2, 2], [2, 1, 2]]);
}

#[test]
fn three_voters_become_five_only_when_both_learners_are_ready() {
    let mut cluster = Cluster::of("ABCab");
    cluster.member(4).has_caught_up = false;
    assert!(cluster.settle().is_empty());
    cluster.member(4).has_caught_up = true;
    assert_eq!(cluster.settle(), [[2, 1, 1], [2, 2, 1]]);
}
