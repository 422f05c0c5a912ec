//! A model of one log. It drives the real rules the way `actors::node::logs` does, through faults
//! that a seed chooses, and checks the claims of the parent module after every step.

mod cluster;
mod flow;
mod history;
mod replica;
mod voters;

use cluster::{Cluster, Mistake};

#[test]
fn a_log_is_linearizable_under_faults_and_idle_after_them() {
    let (mut writes, mut reads, mut skips) = (0, 0, 0);
    for seed in 0..300 {
        let history = Cluster::run(seed, None).unwrap_or_else(|broken| panic!("seed {seed} breaks the rule: {broken}"));
        writes += history.acknowledged;
        reads += history.answered;
        skips += history.skips;
    }
    assert!(writes > 1_000 && reads > 1_000 && skips > 100, "{writes} writes, {reads} reads and {skips} skips");
}

fn is_found(mistake: Mistake) -> bool {
    (0..200).any(|seed| Cluster::run(seed, Some(mistake)).is_err())
}

#[test]
fn the_model_finds_a_read_without_confirmation() {
    assert!(is_found(Mistake::UnconfirmedRead));
}

#[test]
fn the_model_finds_a_promise_that_is_not_durable() {
    assert!(is_found(Mistake::VolatilePromise));
}

#[test]
fn the_model_finds_a_follower_that_acknowledges_before_its_disk() {
    assert!(is_found(Mistake::EarlyAcknowledgement));
}

#[test]
fn the_model_finds_a_leader_that_counts_copies_of_an_old_ballot() {
    assert!(is_found(Mistake::OldCopiesCounted));
}
