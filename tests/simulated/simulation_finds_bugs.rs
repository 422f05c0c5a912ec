//! Tests the simulator: each planted defect is found within 200 seeds, and the same run passes
//! without the defect. Where the disk checker finds a defect first, a script also shows its effect
//! on a client.

use std::ops::ControlFlow;

use slipring::sim::{Defect, Ending, Plan, Report, Scene, Seen, play, run, run_plan, sweep};

/// A mistake has to show within so many seeds.
const FOUND_WITHIN: u64 = 200;

const KEY: &str = "basket";

/// Where the search for a mistake begins. It only saves time: all seeds are tried until one shows
/// the mistake, and the test prints that one.
fn likely_seed(defect: Defect) -> u64 {
    match defect {
        Defect::FutureIsRefused | Defect::FallbacksCountInStrictMode | Defect::PromiseNotDurable => 1,
        Defect::FollowerAcknowledgesBeforeItsDisk => 1,
        Defect::InstantOfEachNode | Defect::TombstoneDroppedByAge => 2,
        Defect::SurvivorDoesNotCopy | Defect::PlainPutBypassesSequencer => 2,
        Defect::ClockNotPersisted | Defect::ReadsFromIncompleteOwner => 3,
        Defect::ReadRepairWithoutMerge | Defect::TreeOutsideTheBatch => 4,
        Defect::HintGoneBeforeItsAcknowledgement | Defect::OutrankedIsAcknowledged => 11,
        Defect::EpochNotDurable => 12,
        Defect::IndexOutsideTheBatch => 17,
        Defect::CutOffLeaderStays => 23,
        Defect::AcknowledgedBeforeSync | Defect::OldBallotCounted => 30,
        _ => 0,
    }
}

/// The first run in which a violation says this. A mistake may break several rules.
fn first_violation(defect: Defect, said: &str) -> Option<Report> {
    // One by one, because other threads would run seeds beyond the one that is looked for.
    let seeds = (0..FOUND_WITHIN).map(|step| (likely_seed(defect) + step) % FOUND_WITHIN);
    let mut reports = seeds.map(|seed| run(seed, Some(defect)).expect("a run"));
    reports.find(|report| report.violations.iter().any(|violation| violation.what.contains(said)))
}

fn is_found(defect: Defect) {
    is_found_by(defect, "");
}

fn is_found_by(defect: Defect, said: &str) {
    let report = first_violation(defect, said).unwrap_or_else(|| panic!("{} is not found", defect.name()));
    println!("{}: seed {}: {:?}", defect.name(), report.seed, report.violations);
    // The plan keeps the faults that were chosen to provoke the defect.
    let without = run_plan(report.seed, &Plan { defect: None, ..report.plan.clone() }).expect("a run");
    assert_eq!(without.violations, [], "{}", without.explain());
}

#[test]
fn index_entries_that_are_written_after_their_records() {
    is_found_by(Defect::IndexOutsideTheBatch, "its index lacks");
}

#[test]
fn archives_in_which_partitions_stay_behind() {
    is_found_by(Defect::PartitionsNotArchived, "the archived chronicle has");
}

#[test]
fn backups_for_which_each_node_has_its_own_instant() {
    is_found_by(Defect::InstantOfEachNode, "the money in backup");
}

#[test]
fn a_write_that_is_acknowledged_before_it_is_synced() {
    is_found(Defect::AcknowledgedBeforeSync);
}

#[test]
fn an_epoch_that_is_not_durable() {
    is_found(Defect::EpochNotDurable);
}

#[test]
fn a_hint_that_goes_before_its_acknowledgement() {
    is_found(Defect::HintGoneBeforeItsAcknowledgement);
}

#[test]
fn tombstones_that_are_dropped_by_their_age() {
    is_found(Defect::TombstoneDroppedByAge);
}

#[test]
fn a_read_repair_that_does_not_merge() {
    is_found(Defect::ReadRepairWithoutMerge);
}

#[test]
fn a_clock_that_forgets_its_ceiling() {
    is_found(Defect::ClockNotPersisted);
}

#[test]
fn fallbacks_that_count_in_strict_mode() {
    is_found(Defect::FallbacksCountInStrictMode);
}

#[test]
fn trees_that_are_written_apart_from_their_records() {
    is_found_by(Defect::TreeOutsideTheBatch, "trees say other than the records");
}

#[test]
fn reads_that_are_answered_by_an_incomplete_owner() {
    is_found(Defect::ReadsFromIncompleteOwner);
}

#[test]
fn an_old_owner_that_acknowledges() {
    is_found(Defect::OldOwnerAcknowledges);
}

#[test]
fn a_write_that_is_acknowledged_though_it_is_outranked() {
    is_found_by(Defect::OutrankedIsAcknowledged, "was acknowledged");
}

#[test]
fn a_replica_that_refuses_what_comes_from_the_future() {
    is_found_by(Defect::FutureIsRefused, "did not serve");
}

#[test]
fn a_disk_that_was_full_once_and_refuses_writes_for_good() {
    is_found_by(Defect::FullForGood, "did not serve");
}

#[test]
fn a_plain_put_that_bypasses_the_sequencer() {
    is_found_by(Defect::PlainPutBypassesSequencer, "not linearizable");
}

#[test]
fn an_empty_replica_that_votes() {
    is_found_by(Defect::EmptyReplicaVotes, "not linearizable");
}

#[test]
fn a_consistent_read_that_does_not_wait_for_the_log() {
    is_found_by(Defect::ReadWithoutConfirmation, "not linearizable");
}

#[test]
fn a_promise_that_is_not_durable() {
    is_found_by(Defect::PromiseNotDurable, "not linearizable");
}

#[test]
fn a_follower_that_acknowledges_before_its_disk() {
    is_found_by(Defect::FollowerAcknowledgesBeforeItsDisk, "not linearizable");
}

#[test]
fn a_deposed_leader_that_commits_under_its_old_ballot() {
    is_found_by(Defect::OldBallotCounted, "not linearizable");
}

#[test]
fn a_feed_that_repeats_after_a_failover_is_found() {
    is_found_by(Defect::FeedRepeatsAfterFailover, "a change is repeated");
}

#[test]
fn a_sweep_builds_the_mistake_in_and_ends_when_it_is_told_to() {
    let (defect, mut seen) = (Some(Defect::EpochNotDurable), Vec::new());
    let swept = sweep(0..3, 2, defect, |seed, report| {
        seen.push((seed, report.plan.defect));
        ControlFlow::Break(())
    });
    swept.expect("every run can be made");
    assert_eq!(seen, [(0, defect)]);
}

#[test]
fn every_mistake_has_its_test() {
    let source = include_str!("simulation_finds_bugs.rs");
    for defect in Defect::ALL {
        assert!(
            ["", "_by"].iter().any(|by| source.contains(&format!("is_found{by}(Defect::{defect:?}"))),
            "{defect:?}"
        );
    }
}

/// Three replicas of which two are a quorum, and hints that are soon given up.
fn strict(defect: Option<Defect>) -> Plan {
    let (faults, clock_error_max_ms) = (Vec::new(), 0);
    let plan =
        Plan { nodes: 3, n: 3, r: 2, w: 2, sloppy: false, hints_max_age_s: 1, ..Plan::drawn_from(0).without_moves() };
    Plan { workers: 1, cache_bytes: 0, faults, clock_error_max_ms, defect, ..plan }
}

/// One replica misses the delete, and comes back when the others have dropped what they knew of it.
async fn a_replica_sleeps_through_a_delete(scene: &mut Scene) {
    let (primaries, _) = scene.primaries_and_others(KEY);
    let (away, here) = (primaries[0], &primaries[1..]);
    let mut client = scene.client("a", here[0]);
    let gone = client.put(KEY, &Seen::default()).await.expect("acknowledged");
    scene.settle().await;
    scene.part(&[away], here);
    scene.settle().await;
    client.delete(KEY, &gone).await.expect("acknowledged");
    // Longer than it takes to give up the hint, which is looked at once a minute.
    for _ in 0..6 {
        scene.settle().await;
    }
    scene.heal();
    scene.settle().await;
}

/// Like `strict`, but with five nodes, a sloppy quorum, and hints that stay.
fn sloppy(defect: Option<Defect>) -> Plan {
    Plan { nodes: 5, sloppy: true, hints_max_age_s: 3_600, ..strict(defect) }
}

/// A fallback keeps a value for a replica that is down, and goes down itself while all replicas
/// delete it.
async fn a_hint_sleeps_through_a_delete(scene: &mut Scene) {
    let (primaries, others) = scene.primaries_and_others(KEY);
    let (away, here) = (primaries[0], primaries[1]);
    scene.crash(away).await;
    scene.settle().await;
    let mut client = scene.client("a", here);
    let gone = client.put(KEY, &Seen::default()).await.expect("acknowledged");
    scene.settle().await;
    for other in &others {
        scene.crash(*other).await;
    }
    scene.start(away);
    scene.settle().await;
    client.delete(KEY, &gone).await.expect("acknowledged");
    scene.settle().await;
    for other in &others {
        scene.start(*other);
    }
    scene.settle().await;
}

/// Asserts that the checker reports a deleted value as returned with the defect, and nothing
/// without it.
fn comes_back(plan: fn(Option<Defect>) -> Plan, script: impl AsyncFn(&mut Scene)) {
    let told = |ending: &Ending| ending.lines.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n");
    let without = play(&plan(None), &script).expect("a run");
    assert_eq!(without.violations, [], "{}", told(&without));
    let with = play(&plan(Some(Defect::TombstoneDroppedByAge)), &script).expect("a run");
    let found = with.violations.iter().any(|violation| violation.what.contains("a-1 was deleted, and has come back"));
    assert!(found, "{:?}\n{}", with.violations, told(&with));
}

#[test]
fn tombstones_that_are_dropped_by_their_age_bring_back_what_an_absent_replica_holds() {
    comes_back(strict, a_replica_sleeps_through_a_delete);
}

#[test]
fn tombstones_that_are_dropped_by_their_age_bring_back_what_a_hint_holds() {
    comes_back(sloppy, a_hint_sleeps_through_a_delete);
}

#[test]
fn a_cancelled_growth_whose_survivor_does_not_copy() {
    is_found_by(Defect::SurvivorDoesNotCopy, "misses a put");
}

#[test]
fn a_transact_get_that_ignores_tombstones() {
    is_found_by(Defect::TransactGetIgnoresTombstones, "a state that never existed");
}

#[test]
fn a_leader_that_stays_without_its_majority() {
    is_found_by(Defect::CutOffLeaderStays, "takes no write");
}
