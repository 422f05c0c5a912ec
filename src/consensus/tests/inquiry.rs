//! A voter whose disk was rolled back to an older copy does no harm with its vote.

use bytes::Bytes;

use super::group::message;
use crate::{Content, Effect, Electorate, Entry, HardState, Kind, LogGroup, Message, Stored};

/// Starts voter 1 of three on a disk with entries up to `last`, all of term 1.
fn started(term: u64, last: u64) -> LogGroup {
    let electorate = Electorate { voters: vec![1, 2, 3], learners: Vec::new() };
    let begun = LogGroup::genesis(electorate, Bytes::new());
    let entries = (2..=last).map(|index| Entry { index, term: 1, content: Content::Nothing }).collect();
    let stored = Stored { hard: HardState { term, vote: 0, commit: 1 }, entries, ..begun };
    let mut group = LogGroup::recover(1, stored, 7).expect("a log");
    sent(&mut group);
    group
}

/// Returns the messages that the member sends when its writes complete at once.
fn sent(group: &mut LogGroup) -> Vec<Message> {
    let mut effects = group.take_effects();
    let mut sent = Vec::new();
    while !effects.is_empty() {
        let mut later = Vec::new();
        for effect in effects {
            match effect {
                Effect::Send(message) => sent.push(message),
                Effect::Persist { then: Some(number), .. } => later.extend(group.persisted(number)),
                _ => {}
            }
        }
        effects = later;
    }
    sent
}

/// Whether it votes for a candidate with this log.
fn votes(group: &mut LogGroup, from: u64, term: u64, (log_term, index): (u64, u64)) -> bool {
    let _ = group.step(&Message { log_term, index, ..message(Kind::Vote, from, 1, term) });
    sent(group).iter().any(|sent| sent.kind == Kind::VoteReply && sent.to == from && !sent.reject)
}

/// Returns the pre-vote reply of a member with this commit term and index.
fn answer(from: u64, term: u64, (commit_term, commit): (u64, u64)) -> Message {
    Message { reject: true, commit, commit_term, ..message(Kind::PreVoteReply, from, 1, term) }
}

#[test]
fn it_asks_every_other_voter_before_it_votes() {
    let mut group = started(1, 3);
    group.tick();
    let asked: Vec<(Kind, u64)> = sent(&mut group).iter().map(|sent| (sent.kind, sent.to)).collect();
    assert_eq!(asked, [(Kind::PreVote, 2), (Kind::PreVote, 3)]);
    assert!(!votes(&mut group, 2, 2, (1, 3)), "they have not answered");
    group.step(&answer(2, 1, (1, 2))).expect("an answer");
    group.step(&answer(3, 1, (1, 3))).expect("an answer");
    let voted = sent(&mut group);
    assert!(voted.iter().any(|sent| sent.kind == Kind::VoteReply && !sent.reject), "now it does: {voted:?}");
}

#[test]
fn the_inquiry_times_out_before_the_election_timeout() {
    let mut group = started(1, 3);
    (0..15).for_each(|_| group.tick());
    assert!(votes(&mut group, 2, 2, (1, 3)));
}

#[test]
fn it_votes_for_no_candidate_that_lacks_committed_entries() {
    let mut group = started(1, 3);
    group.tick();
    group.step(&answer(2, 1, (1, 2))).expect("an answer");
    group.step(&answer(3, 1, (1, 5))).expect("an answer");
    assert!(!votes(&mut group, 2, 2, (1, 4)), "entry 5 is agreed on, perhaps because this disk had it");
    assert!(votes(&mut group, 3, 3, (1, 5)));
}

#[test]
fn it_does_not_campaign_without_committed_entries_unless_they_are_lost() {
    let mut group = started(1, 3);
    group.tick();
    group.step(&answer(3, 1, (1, 5))).expect("an answer");
    (0..200).for_each(|_| group.tick());
    let stands = |group: &mut LogGroup| sent(group).iter().any(|sent| sent.kind == Kind::PreVote && sent.term > 1);
    assert!(!stands(&mut group));
    (0..200).for_each(|_| group.tick());
    assert!(stands(&mut group), "the one that knew more has been silent for half a minute");
}

#[test]
fn it_does_not_vote_in_a_term_that_began_before_it_started() {
    let mut group = started(4, 3);
    (0..15).for_each(|_| group.tick());
    assert!(!votes(&mut group, 2, 4, (1, 3)), "it may have voted in its own term");
    assert!(votes(&mut group, 2, 5, (1, 3)));

    let mut group = started(4, 3);
    group.tick();
    group.step(&answer(2, 7, (0, 0))).expect("an answer");
    group.step(&answer(2, 7, (1, 3))).expect("an answer");
    group.step(&answer(3, 7, (1, 3))).expect("an answer");
    assert!(!votes(&mut group, 2, 7, (1, 3)), "it may have voted in term 7 before its disk was set back");
    assert!(votes(&mut group, 2, 8, (1, 3)));
}
