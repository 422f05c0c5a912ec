//! A run in which an operator handles one incident after another, as `docs/operate/failures.md`
//! says.
//!
//! The nemesis of other runs mixes faults that heal by themselves. These incidents need a person,
//! and come one at a time. So the run checks progress as well as safety: each procedure must end,
//! and every partition must then take writes within a bound.
//!
//! | file | idea |
//! |---|---|
//! | `incidents` | what goes wrong, and what the operator does about it |
//! | `restores` | the incident in which disks go back to snapshots |
//! | `splits` | a run of starts that could give the cluster a twin, in place of the incidents |
//! | `copies` | the checks of archives, backups and streams |
//! | `procedures` | the operator's commands, and the waits for their effects |
//! | `application` | the clients, which notice lost writes, stale reads and partial transactions |

mod application;
mod copies;
mod incidents;
mod procedures;
mod restores;
mod splits;
#[cfg(test)]
mod tests;

use std::rc::Rc;

use rand::RngExt as _;
use rand::rngs::StdRng;

use self::application::{Application, TABLES, Tally};
use self::procedures::{Operator, Progress};
use super::workloads::stage::Stage;
use super::world::cluster::{Cluster, fork_rng};
use super::world::swarm::Plan;

const INCIDENTS: usize = 4;

/// Runs the cluster from its first start to its end, and reports violations to the stage.
pub(super) async fn operate(plan: &Plan, cluster: &mut Cluster, stage: &Stage, mut rng: StdRng) -> Tally {
    for founder in 0..plan.nodes {
        cluster.start(founder);
    }
    let application = Rc::new(Application::new(stage.clone(), cluster.api_ports(), fork_rng(&mut rng)));
    let mut operator = Operator::new(plan, cluster, stage, &application, rng);
    let outcome = if plan.has_splits { operator.provoke_splits().await } else { work(&mut operator).await };
    if let Err(stuck) = outcome {
        stage.report(stuck);
    }
    stage.over.set(true);
    cluster.end().await;
    application.tally()
}

async fn work(operator: &mut Operator<'_>) -> Progress {
    let other_n = if operator.rng.random() { 3 } else { 5 };
    operator.create_table(TABLES[0], 3).await?;
    operator.create_table(TABLES[1], other_n).await?;
    operator.turn_archive_and_stream_on().await?;
    operator.application.start();
    for _ in 0..INCIDENTS {
        operator.rest().await;
        operator.handle_an_incident().await?;
        let node = operator.pick(1)[0];
        operator.expect_progress_through(node).await?;
        operator.check_stream().await?;
    }
    conclude(operator).await
}

/// Checks that the cluster survives a restart of all nodes, and that nothing is lost.
async fn conclude(operator: &mut Operator<'_>) -> Progress {
    operator.restart_all().await;
    let node = operator.pick(1)[0];
    operator.expect_progress_through(node).await?;
    operator.stage.over.set(true);
    operator.application.read_everything().await;
    operator.expect_restore_to_equal_table().await
}
