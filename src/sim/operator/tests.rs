//! Scripts that provoke the planted defects which only an operator's incidents and clients show.

use std::rc::Rc;
use std::time::Duration;

use tokio::time::sleep;

use super::application::{Application, TABLES};
use super::procedures::{Operator, Progress};
use crate::sim::tests::{self, keys, provokes};
use crate::sim::{Defect, Plan, Scene};

fn plan(nodes: usize) -> Plan {
    Plan { has_operator: true, compared_every_s: Some(5), ..tests::plan(nodes) }
}

/// Runs the application during one incident.
async fn operate(scene: &mut Scene, incident: impl AsyncFnOnce(&mut Operator<'_>) -> Progress) {
    let application = Rc::new(Application::new(scene.stage.clone(), scene.cluster.api_ports(), scene.fork_rng()));
    let rng = scene.fork_rng();
    let Scene { plan, cluster, stage, .. } = scene;
    let mut operator = Operator { plan, cluster, stage, application: &application, next_spare: plan.nodes, rng };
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
