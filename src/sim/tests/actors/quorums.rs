//! What the coordinator makes of replicas that are slow, silent, gone or forgetful.

use std::assert_matches;

use slipring_messages::client::{GetError, Put, PutError, WriteOutcome};
use slipring_messages::hints::CountHints;
use slipring_storage::{Batch, Persist, Space, Storage as _};
use tokio::time::{Instant, sleep};

use super::{KEY, LINK_DELAY, REQUEST_TIMEOUT, cluster, get, name, put, run};
use crate::Plan;
use crate::tests::SLOW_DISK;

fn put_everywhere(key: &str, value: &str) -> Put {
    Put { w: Some(3), ..put(key, value) }
}

#[test]
fn a_put_takes_one_round_trip_and_is_read_everywhere() {
    run(&cluster(3), async |scene| {
        let began = Instant::now();
        scene.write(0, put(KEY, "v")).await.unwrap();
        assert!(began.elapsed() < LINK_DELAY * 4, "{:?}", began.elapsed());
        for node in 0..3 {
            assert_eq!(scene.read(node, get(KEY, 2)).await.unwrap(), ["v"]);
        }
    });
}

#[test]
fn a_silent_replica_delays_neither_puts_nor_gets() {
    for silent in [1, 2] {
        run(&cluster(3), async |scene| {
            // Reads go first to the replica that will fall silent, because the other is slower.
            scene.slow_down(0, 3 - silent, 3);
            for _ in 0..10 {
                scene.read(0, get(KEY, 2)).await.unwrap();
            }
            let hedged_before = scene.cluster.metrics(0).hedged_reads.get();
            scene.cut(0, silent);
            let began = Instant::now();
            scene.read(0, get(KEY, 2)).await.unwrap();
            scene.write(0, put(KEY, "v")).await.unwrap();
            assert!(began.elapsed() < REQUEST_TIMEOUT / 4, "{:?}", began.elapsed());
            assert!(scene.cluster.metrics(0).hedged_reads.get() > hedged_before);
        });
    }
}

#[test]
fn a_quorum_that_cannot_be_met_is_refused_and_names_the_missing_replicas() {
    run(&cluster(3), async |scene| {
        scene.take_down(&[1, 2]).await;
        let refused = scene.write(0, put(KEY, "v")).await.unwrap_err();
        let PutError::QuorumNotReached { needed: 2, got: 0, failures, outcome } = refused else { panic!("{refused}") };
        assert_eq!((failures.len(), outcome), (2, WriteOutcome::NotApplied));
        assert_matches!(scene.read(0, get(KEY, 2)).await, Err(GetError::QuorumNotReached { needed: 2, .. }));
        assert_eq!(scene.read(0, get(KEY, 1)).await.unwrap(), [""; 0]);
        scene.write(0, Put { w: Some(1), ..put(KEY, "v") }).await.unwrap();
    });
}

#[test]
fn a_write_whose_quorum_fails_on_the_way_says_that_it_may_survive() {
    run(&cluster(3), async |scene| {
        scene.cut(0, 2);
        let began = Instant::now();
        let refused = scene.write(0, put_everywhere(KEY, "v")).await.unwrap_err();
        assert!(
            matches!(refused, PutError::QuorumNotReached { needed: 3, got: 2, outcome: WriteOutcome::Unknown, .. }),
            "{refused}"
        );
        assert!(began.elapsed() <= REQUEST_TIMEOUT + LINK_DELAY, "{:?}", began.elapsed());
        assert!(scene.holds(1, KEY));
    });
}

#[test]
fn fallbacks_count_only_in_a_sloppy_quorum() {
    for sloppy in [true, false] {
        run(&Plan { sloppy, ..cluster(5) }, async |scene| {
            let (primaries, fallbacks) = scene.placement(KEY);
            scene.take_down(&primaries[1..]).await;
            let outcome = scene.write(primaries[0], put(KEY, "v")).await;
            assert_eq!(outcome.is_ok(), sloppy, "{outcome:?}");
            if sloppy {
                assert_eq!(scene.read(primaries[0], get(KEY, 2)).await.unwrap(), ["v"]);
                assert_eq!([scene.hints(&fallbacks[..1]).await, scene.hints(&fallbacks[1..]).await], [1, 1]);
            }
        });
    }
}

#[test]
fn a_write_is_not_minted_again_after_the_answer_of_its_minter_is_lost() {
    run(&cluster(5), async |scene| {
        let (primaries, others) = scene.placement(KEY);
        scene.pause(primaries[0], true);
        let break_the_connection = async {
            sleep(LINK_DELAY * 5).await;
            scene.refuse(others[0], primaries[0]);
        };
        let (outcome, ()) = tokio::join!(scene.write(others[0], put(KEY, "v")), break_the_connection);
        assert!(
            matches!(outcome, Err(PutError::QuorumNotReached { outcome: WriteOutcome::Unknown, .. })),
            "{outcome:?}"
        );
        // Now the request certainly does not arrive, so the next replica mints.
        scene.write(others[0], put(KEY, "w")).await.unwrap();
        scene.pause(primaries[0], false);
    });
}

#[test]
fn a_primary_that_fails_on_the_way_gets_a_hint() {
    run(&cluster(3), async |scene| {
        scene.cut(0, 2);
        scene.write(0, put(KEY, "v")).await.unwrap();
        scene.settle().await;
        let waiting = scene.survey(0).await.waiting;
        assert_eq!((&waiting[0].pending.target, waiting[0].pending.keys), (&name(2), 1));
    });
}

#[test]
fn a_read_brings_a_replica_up_to_date() {
    run(&cluster(3), async |scene| {
        scene.write(0, put_everywhere(KEY, "v")).await.unwrap();
        scene.forget(2, KEY);
        scene.read(0, get(KEY, 3)).await.unwrap();
        sleep(LINK_DELAY * 5).await;
        assert!(scene.holds(2, KEY));
    });
}

#[test]
fn an_acknowledged_write_survives_the_crash_of_every_node() {
    run(&Plan { disk: SLOW_DISK, ..cluster(3) }, async |scene| {
        let mut context = None;
        for round in 0..20 {
            let reply = scene.write(round % 3, Put { context, ..put(KEY, &round.to_string()) }).await.unwrap();
            context = Some(reply.context);
            scene.cut_power().await;
            assert_eq!(scene.read((round + 1) % 3, get(KEY, 2)).await.unwrap(), [round.to_string()]);
        }
    });
}

#[test]
fn a_replica_that_lost_its_disk_does_not_make_an_unseen_write_disappear() {
    run(&Plan { r: 1, w: 1, ..cluster(3) }, async |scene| {
        let first = scene.write(0, put_everywhere(KEY, "first")).await.unwrap();
        scene.write(0, Put { context: Some(first.context), ..put_everywhere(KEY, "kept") }).await.unwrap();
        scene.crash(0).await;
        scene.lose_disk(0);
        scene.restart(&[0]).await;
        // The node has not got the key back when a client writes twice through it.
        scene.forget(0, KEY);
        scene.take_down(&[1, 2]).await;
        let x = scene.write(0, put(KEY, "x")).await.unwrap();
        scene.write(0, Put { context: Some(x.context), ..put(KEY, "y") }).await.unwrap();
        scene.restart(&[1, 2]).await;
        assert_eq!(scene.read(0, get(KEY, 3)).await.unwrap(), ["kept", "y"]);
    });
}

#[test]
fn an_item_stays_writable_after_all_clocks_are_set_back() {
    run(&cluster(3), async |scene| {
        let mut reply = scene.write(0, put(KEY, "0")).await.unwrap();
        scene.set_all_clocks(-600_000);
        scene.settle().await;
        for round in 1..=6 {
            let next = Put { context: Some(reply.context), ..put_everywhere(KEY, &round.to_string()) };
            reply = scene.write(round % 3, next).await.unwrap();
            assert_eq!(scene.read(0, get(KEY, 3)).await.unwrap(), [round.to_string()]);
            if round == 3 {
                scene.restart(&[0]).await;
            }
        }
        scene.write(1, put_everywhere("other", "v")).await.unwrap();
        let latest_ms = |key| scene.cluster.copies(key)[0].1.as_ref().unwrap().latest().unwrap().unix_ms();
        let now_ms = scene.cluster.clock(1).now_ms();
        assert!(latest_ms(KEY) > now_ms + 500_000, "the item's dots follow those that it has");
        assert!(latest_ms("other") <= now_ms + 1_000, "another item's dots follow the clock");
        assert_eq!(scene.counted(|metrics| metrics.clock_skew_refusals.get()), 0);
    });
}

#[test]
fn a_hint_that_the_disk_refused_is_not_counted() {
    run(&Plan { w: 1, ..cluster(3) }, async |scene| {
        scene.take_down(&[2]).await;
        for (is_full, targets) in [(true, 0), (false, 1)] {
            scene.fill_disk(0, is_full);
            scene.write(0, put(KEY, "v")).await.unwrap();
            sleep(LINK_DELAY * 5).await;
            assert_eq!(scene.cluster.actors(0).shard.send(CountHints).await.unwrap().len(), targets);
        }
    });
}

#[test]
fn a_damaged_copy_is_repaired_by_the_read_that_meets_it() {
    for r in [2, 3] {
        run(&cluster(3), async |scene| {
            scene.write(0, put_everywhere(KEY, "v")).await.unwrap();
            assert_eq!(scene.damage_records(0), 1);
            let found = scene.read(0, get(KEY, r)).await;
            assert_eq!(found.is_ok(), r == 2, "two copies are sound: {found:?}");
            sleep(REQUEST_TIMEOUT).await;
            assert_eq!(scene.read(0, get(KEY, 3)).await.unwrap(), ["v"]);
        });
    }
}

#[test]
fn a_damaged_copy_that_no_other_replica_has_is_given_up_by_the_read_that_meets_it() {
    run(&cluster(3), async |scene| {
        let mut batch = Batch::default();
        batch.put(Space::Records, scene.record(KEY).as_bytes().clone(), vec![1, 2, 3]);
        scene.cluster.disk(1).storage.commit(&batch, Persist::Sync).unwrap();
        scene.damage_records(1);
        assert!(scene.read(0, get(KEY, 3)).await.is_err());
        sleep(REQUEST_TIMEOUT).await;
        assert_eq!(scene.read(0, get(KEY, 3)).await.unwrap(), [""; 0]);
    });
}
