//! Hints are bounded in bytes and in age. One that is not kept does not count toward W, fails no
//! write that can do without it, and leaves a durable mark that its range has to be compared.

use std::assert_matches;
use std::cell::Cell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::ring::PartitionId;
use slipring_dynamo::ring::preference_list::Role;
use slipring_messages::TraceId;
use slipring_messages::client::{FailureReason, Put, PutError, ReplicaFailure, Where, WriteOutcome};
use slipring_messages::repair::DescribeRepair;
use slipring_messages::replica::{CoordinateWriteError, Slot, WriteReplicaError};
use slipring_metrics::{HintLoss, Outcome};
use tokio::time::sleep;

use super::{KEY, cluster, encoded, get, item, key, name, put, run};
use crate::{Delay, Plan, Scene};

const LITTLE_BYTES: u64 = 4 << 10;

/// The most that a hint of [`large_put`] takes beyond its value.
const OVERHEAD_BYTES: u64 = 300;

/// Longer than a hint of 10 seconds lives, including the time between two checks of its age.
const OLD_AGE: Duration = Duration::from_secs(60);

fn with_little_room(nodes: usize) -> Plan {
    Plan { hints_max_bytes: LITTLE_BYTES, ..cluster(nodes) }
}

fn large_put(key: &str) -> Put {
    put(key, &"v".repeat(200))
}

fn is_full(failure: &ReplicaFailure) -> bool {
    matches!(failure.reason, FailureReason::Write(WriteReplicaError::HintsFull { .. }))
}

/// The ranges that the shards of these nodes know to be dirty.
async fn dirty(scene: &Scene, nodes: &[usize]) -> BTreeSet<(PartitionId, NodeId)> {
    let mut ranges = BTreeSet::new();
    for node in nodes {
        ranges.extend(scene.survey(*node).await.dirty.into_iter().map(|range| (range.partition, range.peer)));
    }
    ranges
}

fn has_lost_hints(scene: &Scene, why: HintLoss) -> bool {
    let sample = format!("slipring_hints_dropped_total{{reason=\"{}\"}}", why.label());
    scene.counted(|metrics| metrics.render().contains(&sample).into()) > 0
}

/// The fallbacks of [`KEY`], each with the primary that it replaces.
async fn fallbacks(scene: &Scene, node: usize) -> Vec<(usize, usize)> {
    let place = scene.operate(node, Where { trace: TraceId(1), table: "kv".to_owned(), key: encoded(KEY) }).await;
    let index = |node: &NodeId| scene.stage.roster.place(node).unwrap();
    let fallbacks = place.replicas.iter().filter_map(|replica| match &replica.role {
        Role::Primary => None,
        Role::Fallback { for_node } => Some((index(&replica.node), index(for_node))),
    });
    fallbacks.collect()
}

/// Takes up all the room that a node has left for hints for `target`, with a hint of another key.
async fn fill_hints(scene: &Scene, node: usize, target: usize) {
    let waiting = scene.survey(node).await.waiting;
    let used = waiting.iter().find(|waiting| waiting.pending.target == name(target));
    let free = LITTLE_BYTES - used.map_or(0, |used| used.pending.bytes);
    let partition = scene.record(KEY).partition();
    let neighbour = (0..).map(|number| scene.record(&key(number))).find(|record| record.partition() == partition);
    let filler = vec![0; usize::try_from(free).unwrap()];
    scene.plant(node, neighbour.unwrap(), Slot::HintFor(name(target)), filler.into()).await;
}

#[test]
fn past_the_bound_writes_go_on_and_the_range_is_dirty() {
    run(&with_little_room(4), async |scene| {
        let up = [0, 1, 2];
        scene.take_down(&[3]).await;
        for number in 0..200 {
            scene.write(number % 3, large_put(&key(number))).await.expect("two of three replicas are up");
        }
        scene.settle().await;
        for node in up {
            for waiting in scene.survey(node).await.waiting {
                assert!(waiting.pending.bytes <= LITTLE_BYTES + OVERHEAD_BYTES, "{waiting:?}");
            }
        }
        assert!(scene.hints(&up).await > 10);
        assert!(has_lost_hints(scene, HintLoss::Full));
        let marked = dirty(scene, &up).await;
        assert!(marked.len() > 10 && marked.iter().all(|(_, peer)| *peer == name(3)), "{marked:?}");
        scene.restart(&up).await;
        assert_eq!(dirty(scene, &up).await, marked, "the marks survive a crash");

        scene.restart(&[3]).await;
        assert_eq!(scene.hints(&up).await, 0);
        for key in (0..200).map(key).filter(|key| scene.placement(key).0.contains(&3)) {
            assert!(scene.holds(3, &key) || marked.contains(&(scene.record(&key).partition(), name(3))), "{key}");
        }
    });
}

#[test]
fn a_hint_that_is_not_kept_does_not_count_toward_w() {
    run(&Plan { hints_max_bytes: 1, ..cluster(4) }, async |scene| {
        let (primaries, others) = scene.placement(KEY);
        scene.take_down(&primaries[2..]).await;
        scene.write(primaries[0], put(KEY, "two")).await.expect("two primaries are up");
        // The refusal ends the count, so it must come after both acknowledgements.
        scene.slow_down(primaries[0], others[0], 20);
        let refused = scene.write(primaries[0], Put { w: Some(3), ..put(KEY, "three") }).await;
        let Err(PutError::QuorumNotReached { needed: 3, got: 2, failures, outcome: WriteOutcome::Unknown }) = refused
        else {
            panic!("{refused:?}");
        };
        assert!(failures.iter().any(is_full), "{failures:?}");

        scene.write(others[0], put(KEY, "through the fallback")).await.expect("a primary mints it");
        scene.take_down(&primaries).await;
        let refused = scene.write(others[0], Put { w: Some(1), ..put(KEY, "alone") }).await;
        let Err(PutError::QuorumNotReached { got: 0, failures, outcome: WriteOutcome::NotApplied, .. }) = refused
        else {
            panic!("{refused:?}");
        };
        let cannot_mint = |failure: &ReplicaFailure| {
            matches!(failure.reason, FailureReason::Coordinate(CoordinateWriteError::HintsFull { .. }))
        };
        assert!(failures.iter().any(cannot_mint), "{failures:?}");
    });
}

#[test]
fn the_next_fallback_replaces_one_that_is_full() {
    run(&Plan { w: 3, ..with_little_room(6) }, async |scene| {
        let (primaries, mut spare) = scene.placement(KEY);
        let (here, away) = (primaries[0], primaries[2]);
        scene.take_down(&[away]).await;
        let [(mut keeper, _)] = fallbacks(scene, here).await[..] else { panic!("there is one fallback") };
        while spare.len() > 1 {
            fill_hints(scene, keeper, away).await;
            spare.retain(|node| *node != keeper);
            scene.write(here, large_put(KEY)).await.expect("the next fallback has room");
            assert_eq!(scene.hints(&spare).await, 1);
            keeper = if scene.hints(&spare[..1]).await == 1 { spare[0] } else { spare[1] };
        }

        fill_hints(scene, keeper, away).await;
        let refused = scene.write(here, large_put(KEY)).await;
        let Err(PutError::QuorumNotReached { needed: 3, got: 2, failures, outcome: WriteOutcome::Unknown }) = refused
        else {
            panic!("{refused:?}");
        };
        assert_matches!(&failures[..], [last] if last.node == name(keeper) && is_full(last), "{failures:?}");

        scene.restart(&[away]).await;
        assert_eq!(scene.read(away, get(KEY, 1)).await.unwrap().len(), 3, "the coordinator kept the third hint");
    });
}

#[test]
fn the_next_fallbacks_mint_when_no_primary_is_up_and_the_first_ones_are_full() {
    run(&with_little_room(8), async |scene| {
        let (primaries, others) = scene.placement(KEY);
        scene.take_down(&primaries).await;
        let chosen = fallbacks(scene, others[0]).await;
        assert_eq!(chosen.len(), 3);
        for (fallback, away) in &chosen {
            fill_hints(scene, *fallback, *away).await;
        }
        for node in &others {
            scene.write(*node, large_put(KEY)).await.expect("two more fallbacks have room");
        }
        let is_chosen = |node: &usize| chosen.iter().any(|(fallback, _)| fallback == node);
        let spares: Vec<usize> = others.iter().copied().filter(|node| !is_chosen(node)).collect();
        for (_, away) in &chosen[..2] {
            let mut keepers = 0;
            for spare in &spares {
                let waiting = scene.survey(*spare).await.waiting;
                keepers += waiting.iter().filter(|waiting| waiting.pending.target == name(*away)).count();
            }
            assert_eq!(keepers, 1, "n{away}");
        }
        // The refusals are slow, so that the coordinator counts all acknowledgements before them.
        chosen.iter().for_each(|(fallback, _)| scene.slow_down(spares[0], *fallback, 5));
        let refused = scene.write(spares[0], Put { w: Some(3), ..large_put(KEY) }).await;
        assert_matches!(refused, Err(PutError::QuorumNotReached { needed: 3, got: 2, .. }));
    });
}

#[test]
fn an_old_hint_is_given_up_once_w_primaries_hold_its_write() {
    run(&Plan { hints_max_age_s: 10, ..cluster(4) }, async |scene| {
        let (primaries, others) = scene.placement(KEY);
        let [first, second, away] = primaries[..] else { panic!("there are three primaries") };
        let keepers = [first, others[0]];
        scene.take_down(&[second, away]).await;
        scene.write(first, put(KEY, "v")).await.expect("a primary and a fallback store it");
        scene.wait(OLD_AGE).await;
        assert_eq!(scene.hints(&keepers).await, 2, "only one primary holds the write");

        scene.restart(&[second]).await;
        assert_eq!(scene.hints(&keepers).await, 0);
        assert!(scene.holds(first, KEY) && scene.holds(second, KEY));
        assert_eq!(dirty(scene, &keepers).await, [(scene.record(KEY).partition(), name(away))].into());
        assert!(has_lost_hints(scene, HintLoss::TooOld));
    });
}

#[test]
fn with_w_equal_to_n_an_old_hint_is_kept() {
    run(&Plan { r: 1, w: 3, hints_max_age_s: 10, ..cluster(4) }, async |scene| {
        let (primaries, others) = scene.placement(KEY);
        scene.take_down(&primaries[2..]).await;
        scene.write(primaries[0], put(KEY, "v")).await.expect("the fallback counts");
        scene.wait(OLD_AGE).await;
        assert_eq!(scene.hints(&others).await, 1);
    });
}

#[test]
fn a_full_disk_keeps_no_hints_and_fails_no_write_that_has_its_quorum() {
    run(&cluster(4), async |scene| {
        let (primaries, fallback) = scene.placement(KEY);
        scene.take_down(&primaries[2..]).await;
        scene.fill_disk(fallback[0], true);
        for _ in 0..20 {
            scene.write(primaries[0], put(KEY, "v")).await.expect("two primaries store it");
        }
        scene.settle().await;
        assert_eq!(scene.hints(&fallback).await, 0);
        assert!(has_lost_hints(scene, HintLoss::Storage));
        assert_eq!(scene.hints(&primaries[..1]).await, 1, "the coordinator keeps what the fallback could not");
        let marked = dirty(scene, &fallback).await;
        assert_eq!(marked.len(), 1);

        scene.fill_disk(fallback[0], false);
        scene.settle().await;
        scene.restart(&fallback).await;
        assert_eq!(dirty(scene, &fallback).await, marked, "the mark was written once there was space");
    });
}

#[test]
fn a_hint_is_deleted_only_after_its_target_has_acknowledged_it() {
    run(&cluster(3), async |scene| {
        scene.take_down(&[2]).await;
        scene.write_keys(0, 100).await;
        scene.fill_disk(2, true);
        scene.restart(&[2]).await;
        assert_eq!(scene.hints(&[0]).await, 100, "the target refuses them");
        scene.cut(2, 0);
        scene.fill_disk(2, false);
        scene.settle().await;
        assert_eq!(scene.hints(&[0]).await, 100, "its acknowledgements are lost");
        scene.heal();
        scene.settle().await;
        assert_eq!(scene.hints(&[0]).await, 0);
        assert!(scene.have_converged(100));
    });
}

#[test]
fn a_hint_for_a_former_owner_goes_to_all_new_owners() {
    run(&cluster(5), async |scene| {
        let (owners, others) = scene.placement(KEY);
        let [keeper, former] = others[..] else { panic!("two nodes own nothing of the key") };
        scene.take_down(&[former, owners[0]]).await;
        scene.plant(keeper, scene.record(KEY), Slot::HintFor(name(former)), item(KEY, "v").to_bytes()).await;
        scene.settle().await;
        assert_eq!(scene.hints(&[keeper]).await, 1, "one of the owners is down");
        scene.restart(&owners[..1]).await;
        assert_eq!((scene.hints(&[keeper]).await, scene.holders(KEY)), (0, 3));
        assert_eq!(dirty(scene, &[keeper]).await, [].into());
    });
}

#[test]
fn a_shard_forgets_a_dirty_range_only_once_anti_entropy_has_stored_it() {
    run(&Plan { w: 1, compared_every_s: Some(100_000), ..cluster(3) }, async |scene| {
        scene.take_down(&[2]).await;
        // The full disk refuses both the hint and anti-entropy's mark.
        scene.fill_disk(0, true);
        scene.write(0, put(KEY, "v")).await.unwrap();
        scene.settle().await;
        assert!(dirty(scene, &[0]).await.contains(&(scene.record(KEY).partition(), name(2))));
        scene.fill_disk(0, false);
        scene.settle().await;
        assert_eq!(dirty(scene, &[0]).await, [].into());
        scene.restart(&[0]).await;
        assert_eq!(dirty(scene, &[0]).await, [].into());
        let peers = scene.operate(0, DescribeRepair).await.peers;
        assert_eq!(peers.iter().map(|peer| peer.dirty).sum::<u64>(), 1);
    });
}

/// How many of 2,000 hints are delivered in 4 seconds, if requests took 10 ms before and take
/// `latency_ms` meanwhile.
fn delivered_beside_requests_of(latency_ms: u64) -> u64 {
    let delivered = Cell::new(0);
    run(&Plan { delay: Delay { min_ms: 20, max_ms: 20 }, ..cluster(3) }, async |scene| {
        scene.cluster.configure(|config| {
            config.hinted_handoff.rate_min = 50;
            config.hinted_handoff.rate_max = 200;
        });
        scene.crash(0).await;
        scene.start(0);
        scene.take_down(&[2]).await;
        scene.write_keys(0, 2_000).await;
        let latency = Rc::new(Cell::new(Duration::from_millis(10)));
        let (metrics, current) = (scene.cluster.metrics(0).clone(), Rc::clone(&latency));
        let requests = actix::spawn(async move {
            loop {
                let (request, latency) = (metrics.request("get"), current.get());
                actix::spawn(async move {
                    sleep(latency).await;
                    request.finish(Outcome::Ok);
                });
                sleep(Duration::from_millis(20)).await;
            }
        });
        scene.wait(Duration::from_secs(20)).await;
        scene.start(2);
        while scene.hints(&[0]).await == 2_000 {
            sleep(Duration::from_millis(10)).await;
        }
        latency.set(Duration::from_millis(latency_ms));
        // The share of the time halves once a second.
        sleep(Duration::from_secs(3)).await;
        let waiting = scene.hints(&[0]).await;
        sleep(Duration::from_secs(4)).await;
        delivered.set(waiting - scene.hints(&[0]).await);
        requests.abort();
    });
    delivered.get()
}

#[test]
fn hints_are_delivered_more_slowly_while_requests_are_slower() {
    let calm = delivered_beside_requests_of(12);
    let disturbed = delivered_beside_requests_of(40);
    assert!((760..=840).contains(&calm), "{calm}, at 200 a second");
    assert!((180..=400).contains(&disturbed), "{disturbed}, and {calm} beside calm requests");
}
