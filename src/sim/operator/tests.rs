//! Scripts that provoke the planted defects which only an operator's incidents and clients show.

use std::rc::Rc;
use std::time::Duration;

use futures_util::future::join_all;
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use slipring_dynamo::meta_keys;
use slipring_messages::metadata::DescribeMetadata;
use slipring_metadata::{RingChange, StagedChange};
use slipring_storage::{Batch, Persist, Space, Storage as _};
use tokio::time::sleep;

use super::application::{Application, TABLES};
use super::conclude;
use super::procedures::{Operator, Progress, ensure};
use super::splits::SPLIT_MAX;
use crate::tests::{self, assert_holds, keys, provokes};
use crate::workloads::stage::Stage;
use crate::world::cluster::{Cluster, fork_rng};
use crate::world::network::Network;
use crate::world::trace::Trace;
use crate::world::virtual_time::in_virtual_time;
use crate::{Defect, Plan, Scene, run_plan};

fn plan(nodes: usize) -> Plan {
    Plan { has_operator: true, compared_every_s: Some(5), ..tests::plan(nodes) }
}

/// Runs the application during one incident.
async fn operate(scene: &mut Scene, incident: impl AsyncFnOnce(&mut Operator<'_>) -> Progress) {
    let application = Rc::new(Application::new(scene.stage.clone(), scene.cluster.api_ports(), scene.fork_rng()));
    let rng = scene.fork_rng();
    let Scene { plan, cluster, stage, .. } = scene;
    let mut operator = Operator::new(plan, cluster, stage, &application, rng);
    for table in TABLES {
        operator.create_table(table, 3).await.unwrap();
    }
    application.start();
    operator.rest().await;
    if let Err(stuck) = incident(&mut operator).await {
        stage.report(stuck);
    }
    stage.over.set(true);
    application.read_everything().await;
}

/// Like [`operate`], with a backup location, an archive, a stream, and the final checks of a run.
async fn operate_with_copies(scene: &mut Scene, incident: impl AsyncFnOnce(&mut Operator<'_>) -> Progress) {
    let backups = tempfile::tempdir().unwrap();
    scene.cluster.configure(|config| {
        config.backup.directory = Some(backups.path().to_owned());
        config.backup.archive_interval_s = 8;
    });
    operate(scene, async |operator| {
        operator.restart_all().await;
        operator.turn_archive_and_stream_on().await?;
        incident(operator).await?;
        operator.application.set_at_risk(false);
        conclude(operator).await?;
        operator.check_stream().await
    })
    .await;
}

#[test]
fn restored_nodes_that_outvote_the_intact_one() {
    provokes(Defect::RestoredNodeVotes, "of an intact node is gone", plan(3), async |scene| {
        operate_with_copies(scene, async |operator| {
            operator.take_snapshots(&[1, 2]).await;
            operator.restore(&[1, 2], &[1, 2, 0], Duration::from_secs(10)).await
        })
        .await;
    });
}

#[test]
fn an_archive_that_keeps_undone_writes() {
    provokes(Defect::ArchiveKeepsUndoneWrites, "a restore to the last second", plan(3), async |scene| {
        operate_with_copies(scene, async |operator| {
            operator.application.set_at_risk(true);
            operator.rest().await;
            for node in 0..3 {
                operator.cluster.copy_disk(node);
            }
            operator.restore(&[0, 1, 2], &[0, 1, 2], Duration::ZERO).await
        })
        .await;
    });
}

#[test]
fn a_follower_that_asks_only_its_leader() {
    provokes(Defect::FollowerAsksOnlyItsLeader, "cannot be read through", plan(3), async |scene| {
        operate_with_copies(scene, async |operator| {
            operator.rest().await;
            let leader = operator.attempt(&DescribeMetadata).await?.leader.ok_or("no leader")?;
            let hub = operator.stage.roster.place(&leader).unwrap();
            operator.cut_zones(hub, &[(hub + 1) % 3], &[(hub + 2) % 3]).await
        })
        .await;
    });
}

#[test]
fn a_table_without_its_majority_does_not_block_the_backup_of_others() {
    assert_holds(&plan(3), &async |scene: &mut Scene| {
        operate_with_copies(scene, async |operator| {
            operator.create_table("narrow", 2).await?;
            operator.rest().await;
            let application = operator.application;
            let write_through =
                |node| join_all(keys().map(move |key| async move { application.put(node, "narrow", &key).await }));
            write_through(0).await;
            // n2 dies before its followers learn whether its last entries are committed.
            let addresses = &operator.stage.addresses;
            for survivor in [0, 1] {
                operator.stage.network.cut(&addresses[survivor], &addresses[2]);
            }
            join_all([0, 2].map(write_through)).await;
            operator.cluster.crash(&[2], true).await;
            operator.stage.network.heal_all();
            operator.rest().await;
            operator.back_up_through(0).await
        })
        .await;
    });
}

#[test]
#[ignore = "slow"]
fn a_cancelled_growth_whose_survivor_does_not_copy() {
    // Hints would bring the survivor what it has not copied.
    let plan = Plan { spares: 2, hints_max_bytes: 0, ..plan(1) };
    provokes(Defect::SurvivorDoesNotCopy, "misses a put", plan, async |scene| {
        // The operator starts the spares with settings of its own.
        scene.cluster.crash(&[1, 2], false).await;
        operate(scene, async |operator| {
            operator.grow_by(2, 50).await?;
            operator.cancel_during_an_outage(&[0]).await?;
            operator.finish_move().await
        })
        .await;
    });
}

/// So many clients read that some always look where the baton has just left.
#[test]
#[ignore = "slow"]
fn a_transact_get_that_ignores_tombstones() {
    provokes(Defect::TransactGetIgnoresTombstones, "a state that never existed", plan(1), async |scene| {
        operate(scene, async |operator| {
            for _ in 0..50 {
                actix::spawn(Rc::clone(operator.application).keep_watching());
            }
            sleep(Duration::from_secs(60)).await;
            Ok(())
        })
        .await;
    });
}

/// A leader reaches most nodes but neither follower, and the metadata log's leader reaches all.
#[test]
#[ignore = "slow"]
fn a_leader_that_stays_without_its_majority() {
    provokes(Defect::CutOffLeaderStays, "takes no write", plan(5), async |scene| {
        let hub = scene.metadata_leader().await;
        let key = keys().find(|key| scene.primaries_and_others(key).1.contains(&hub)).unwrap();
        let leader = scene.sequencer(&key).unwrap();
        let (mut followers, _) = scene.primaries_and_others(&key);
        followers.retain(|node| *node != leader);
        let west: Vec<usize> = (0..5).filter(|node| *node != hub && !followers.contains(node)).collect();
        operate(scene, async |operator| operator.cut_zones(hub, &west, &followers).await).await;
    });
}

#[test]
fn a_disk_that_knows_a_later_ring_than_the_cluster_warns_and_has_a_way_out() {
    assert_holds(&plan(3), &async |scene: &mut Scene| {
        let warns = |scene: &Scene| {
            let warnings = scene.cluster.metrics(2).recovery.warnings();
            warnings.iter().any(|warning| warning.message.contains("knows a later ring"))
        };
        scene.crash(2).await;
        let mut later = Batch::default();
        later.put(Space::Meta, [meta_keys::RING_EPOCHS, b"0"].concat(), 1_000_u64.to_be_bytes().to_vec());
        scene.cluster.disk(2).storage.commit(&later, Persist::Sync).unwrap();
        scene.start(2);
        scene.settle().await;
        assert!(warns(scene));

        scene.crash(2).await;
        scene.copy_disk(2);
        scene.cluster.start_restored(2);
        scene.wait(Duration::from_secs(30)).await;
        assert!(!warns(scene));
        assert!(scene.client("reader", 2).get("basket", Some(3)).await.is_some());
    });
}

/// Runs a script on a cluster that has no other clients, and without the final checks of a scene.
fn split(founders: usize, script: impl AsyncFnOnce(&mut Operator<'_>) -> Progress) {
    let plan = Plan { spares: 4, ..plan(founders) };
    let run = async {
        let trace = Trace::begin();
        let mut rng = StdRng::seed_from_u64(tests::seed());
        let network = Network::new(fork_rng(&mut rng), plan.delay, trace.clone());
        let mut cluster = Cluster::found(&plan, &network, &trace, fork_rng(&mut rng)).unwrap();
        (0..founders).for_each(|founder| cluster.start(founder));
        let stage = Stage::new(&plan, &cluster, &network, &trace);
        let application = Rc::new(Application::new(stage.clone(), cluster.api_ports(), fork_rng(&mut rng)));
        let mut operator = Operator::new(&plan, &mut cluster, &stage, &application, rng);
        operator.rest().await;
        let outcome = script(&mut operator).await;
        cluster.end().await;
        let lines: Vec<String> = trace.lines().iter().map(ToString::to_string).collect();
        assert_eq!(outcome, Ok(()), "{}", lines.join("\n"));
    };
    in_virtual_time(Box::pin(run)).unwrap();
}

/// Writes through a node from its first moment on. The `member` must show all that is acknowledged.
async fn expect_no_stray_write(operator: &Operator<'_>, node: usize, member: usize) -> Progress {
    let mut written = Vec::new();
    for _ in 0..200 {
        written.extend(operator.write_through(node).await);
        sleep(Duration::from_millis(10)).await;
    }
    sleep(SPLIT_MAX).await;
    let missed = operator.missed_by(member, &written).await;
    ensure(missed.is_empty(), &format!("the cluster lacks {missed:?}"))
}

/// Leaves n0 alone of three nodes, and returns once the removal has begun.
async fn remove_two_of_three(operator: &mut Operator<'_>) -> Progress {
    operator.lose(&[1, 2]).await?;
    for dead in operator.names::<Vec<_>>(&[1, 2]) {
        operator.change_ring(RingChange::Stage(StagedChange::Remove { dead })).await?;
    }
    operator.commit().await
}

fn expect_stopped(operator: &Operator<'_>, nodes: &[usize]) -> Progress {
    let stopped: Vec<usize> = (0..operator.next_spare).filter(|node| operator.cluster.has_failed(*node)).collect();
    ensure(stopped == nodes, &format!("{stopped:?} have stopped"))
}

#[test]
fn a_lone_founder_with_an_empty_disk_rejoins_the_members_that_dial_it() {
    split(1, async |operator| {
        operator.join_spares(2).await?;
        operator.cluster.crash(&[0], false).await;
        operator.rest().await;
        operator.start_empty(&[0]).await;
        expect_no_stray_write(operator, 0, 1).await?;
        operator.wait_until_refilled(0).await?;
        expect_stopped(operator, &[])
    });
}

#[test]
fn a_second_cluster_stops_once_the_first_one_reaches_it() {
    split(1, async |operator| {
        operator.join_spares(2).await?;
        operator.isolate(&[0]);
        operator.start_empty(&[0]).await;
        operator.rest().await;
        ensure(!operator.write_through(0).await.is_empty(), "n0 has founded no cluster")?;
        operator.stage.network.heal_all();
        operator.expect_one_cluster().await?;
        expect_stopped(operator, &[0])
    });
}

#[test]
fn a_founder_that_has_left_does_not_go_on_as_a_cluster_of_its_own() {
    split(1, async |operator| {
        operator.join_spares(3).await?;
        operator.change_ring(RingChange::Stage(StagedChange::Leave { node: operator.stage.roster.name(0) })).await?;
        operator.commit().await?;
        operator.finish_move().await?;
        operator.start_empty(&[0]).await;
        operator.expect_one_cluster().await?;
        expect_stopped(operator, &[0])
    });
}

#[test]
fn members_without_a_majority_stop_the_whole_second_cluster() {
    split(5, async |operator| {
        operator.lose(&[0, 1]).await?;
        for dead in operator.names::<Vec<_>>(&[0, 1]) {
            operator.stage_spare(Some(dead)).await?;
        }
        operator.commit().await?;
        operator.finish_move().await?;
        let founders = [0, 1, 2, 3, 4];
        operator.isolate(&founders);
        operator.start_empty(&founders).await;
        operator.rest().await;
        operator.stage.network.heal_all();
        sleep(SPLIT_MAX).await;
        expect_stopped(operator, &founders)
    });
}

#[test]
fn removed_nodes_that_reach_a_member_acknowledge_nothing() {
    split(3, async |operator| {
        remove_two_of_three(operator).await?;
        operator.finish_move().await?;
        operator.start_strays(&[1, 2]);
        expect_no_stray_write(operator, 1, 0).await?;
        expect_stopped(operator, &[1, 2])
    });
}

#[test]
fn nodes_that_return_during_their_removal_acknowledge_nothing_under_their_old_ring() {
    split(3, async |operator| {
        remove_two_of_three(operator).await?;
        operator.start_strays(&[1, 2]);
        expect_no_stray_write(operator, 1, 0).await
    });
}

#[test]
fn removed_nodes_stop_although_they_know_no_present_member() {
    split(3, async |operator| {
        remove_two_of_three(operator).await?;
        operator.finish_move().await?;
        operator.join_spares(2).await?;
        operator.lose(&[0]).await?;
        operator.replace_or_remove(&[0]).await?;
        operator.finish_move().await?;
        operator.start_strays(&[1, 2]);
        operator.expect_one_cluster().await?;
        expect_stopped(operator, &[1, 2])
    });
}

#[test]
fn of_two_sides_that_have_removed_each_other_the_later_one_stops() {
    split(3, async |operator| {
        remove_two_of_three(operator).await?;
        operator.finish_move().await?;
        operator.isolate(&[1, 2]);
        operator.start_strays(&[1, 2]);
        operator.rest().await;
        operator.go_on_with(&[1, 2], true).await;
        operator.stage.network.heal_all();
        operator.expect_one_cluster().await?;
        expect_stopped(operator, &[1, 2])
    });
}

#[test]
fn drawn_starts_and_recoveries_split_no_cluster() {
    for seed in (0..3).map(|number| 3 * tests::seed() + number) {
        let report = run_plan(seed, &Plan::of_splits(seed)).unwrap();
        assert_eq!(report.violations, [], "slipring-sim replay --splits --seed {seed}");
    }
}
