//! Scripts that provoke the planted defects which only an operator's incidents and clients show.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::join_all;
use slipring_dynamo::meta_keys;
use slipring_messages::metadata::DescribeMetadata;
use slipring_storage::{Batch, Persist, Space, Storage as _};
use tokio::time::sleep;

use super::application::{Application, TABLES};
use super::conclude;
use super::procedures::{Operator, Progress};
use crate::tests::{self, assert_holds, keys, provokes};
use crate::{Defect, Plan, Scene};

fn plan(nodes: usize) -> Plan {
    Plan { has_operator: true, compared_every_s: Some(5), ..tests::plan(nodes) }
}

/// Runs the application during one incident.
async fn operate(scene: &mut Scene, incident: impl AsyncFnOnce(&mut Operator<'_>) -> Progress) {
    let application = Rc::new(Application::new(scene.stage.clone(), scene.cluster.api_ports(), scene.fork_rng()));
    let rng = scene.fork_rng();
    let Scene { plan, cluster, stage, .. } = scene;
    let mut operator = Operator {
        plan,
        cluster,
        stage,
        application: &application,
        next_spare: plan.nodes,
        seen: BTreeMap::new(),
        rng,
    };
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
