//! A node that has missed a change or a write gives a current answer, or one that clients retry.
//! The [`TableClient`] reports every other answer as a violation.

use std::time::Duration;

use futures_util::future::join_all;
use slipring_item::{Mode, TableName};
use tokio::time::{Instant, sleep, timeout};

use super::backups::restart_with_a_backup_folder;
use super::{assert_holds, plan};
use crate::Scene;
use crate::workloads::table_client::{TableClient, retry_until};
use crate::workloads::table_requests::Read;

/// Each of three nodes is the sequencer of some of so many items.
const ITEMS: usize = 16;

/// A node without its link to the leader still learns of changes from its other peer. So a script
/// repeats its change, which then falls between two of these updates at least once.
const REPEATS: usize = 3;

/// The three nodes of a script.
struct Nodes {
    /// The leader of the metadata log.
    leader: usize,
    lagging: usize,
    third: usize,
}

async fn nodes(scene: &mut Scene) -> Nodes {
    let leader = scene.metadata_leader().await;
    Nodes { leader, lagging: (leader + 1) % 3, third: (leader + 2) % 3 }
}

fn client(scene: &mut Scene, name: &str, mode: Mode) -> TableClient {
    let name = TableName::new(name).unwrap();
    let rng = scene.fork_rng();
    TableClient::new(scene.stage.clone(), scene.cluster.api_ports(), &scene.plan, name, mode, rng)
}

/// Creates a table with items, and lets all nodes store them.
async fn filled_table(scene: &mut Scene, mode: Mode) -> TableClient {
    let table = client(scene, "things", mode);
    assert!(table.create(0).await);
    fill(&table, 0).await;
    scene.wait(Duration::from_secs(2)).await;
    table
}

async fn fill(table: &TableClient, node: usize) {
    for _ in 0..ITEMS {
        succeeds(async || table.native_put(node).await).await;
    }
}

async fn succeeds(request: impl AsyncFn() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(20);
    assert!(retry_until(deadline, request).await, "the request never succeeds");
}

/// Cuts the link between the lagging node and the leader, and lets both notice it.
async fn lose_link(scene: &mut Scene) -> Nodes {
    let nodes = nodes(scene).await;
    scene.part(&[nodes.lagging], &[nodes.leader]);
    scene.settle().await;
    nodes
}

#[test]
fn a_node_that_resumes_expires_nothing_after_expiry_was_turned_off() {
    for mode in [Mode::Leader, Mode::Lww] {
        assert_holds(&plan(3), &async |scene| {
            // The node resumes either with its connections, or after its peers have closed them.
            for pause_s in [8, 30] {
                let Nodes { leader, lagging, third } = nodes(scene).await;
                let table = client(scene, &format!("sessions{pause_s}"), mode);
                assert!(table.create(leader).await);
                assert!(table.set_expiry(leader, true).await);
                let due_ms = scene.stage.trace.now_ms() + pause_s * 1_000;
                for _ in 0..ITEMS {
                    succeeds(async || table.put(leader, Some(due_ms)).await).await;
                }
                scene.wait(Duration::from_secs(1)).await;
                scene.pause(lagging, true);
                scene.part(&[lagging], &[leader, third]);
                scene.wait(Duration::from_secs(pause_s / 2)).await;
                assert!(table.set_expiry(leader, false).await);
                scene.wait(Duration::from_secs(pause_s / 2 + 2)).await;
                scene.pause(lagging, false);
                // It looks for expired items before any news reaches it.
                scene.wait(Duration::from_millis(200)).await;
                scene.heal();
                scene.settle().await;
                succeeds(async || table.read(leader, Read::ConsistentScan).await).await;
            }
        });
    }
}

#[test]
fn puts_through_a_lagging_node_reach_the_table_that_was_created_again() {
    for mode in [Mode::Lww, Mode::Siblings] {
        assert_holds(&plan(3), &async |scene| {
            let table = filled_table(scene, mode).await;
            let Nodes { leader, lagging, third } = lose_link(scene).await;
            for _ in 0..REPEATS {
                assert!(table.recreate(leader).await);
                fill(&table, lagging).await;
                for item in table.acknowledged_items() {
                    succeeds(async || table.native_get(third, item).await).await;
                }
            }
        });
    }
}

#[test]
fn a_backup_through_a_lagging_node_has_the_current_tables() {
    assert_holds(&plan(3), &async |scene| {
        let folder = restart_with_a_backup_folder(scene).await;
        let Nodes { leader, lagging, .. } = lose_link(scene).await;
        for number in 0..REPEATS {
            let table = client(scene, &format!("things{number}"), Mode::Lww);
            assert!(table.create(leader).await);
            succeeds(async || table.back_up(lagging, folder.path(), true).await).await;
            fill(&table, lagging).await;
            assert!(table.recreate(leader).await);
            succeeds(async || table.back_up(lagging, folder.path(), true).await).await;
        }
    });
}

#[test]
fn indexes_are_fresh_at_both_ends_of_a_lost_link() {
    assert_holds(&plan(3), &async |scene| {
        let table = filled_table(scene, Mode::Leader).await;
        let Nodes { leader, lagging, third } = lose_link(scene).await;
        fill(&table, third).await;
        scene.wait(Duration::from_secs(6)).await;
        for read in Read::OF_INDEXES {
            succeeds(async || table.read(lagging, read).await).await;
            succeeds(async || table.read(leader, read).await).await;
        }
    });
}

#[test]
fn indexes_are_fresh_right_after_a_restart() {
    assert_holds(&plan(3), &async |scene| {
        let table = filled_table(scene, Mode::Leader).await;
        let Nodes { leader, lagging, .. } = nodes(scene).await;
        scene.crash(lagging).await;
        scene.settle().await;
        fill(&table, leader).await;
        assert!(table.delete(leader, 0).await);
        scene.wait(Duration::from_secs(6)).await;
        scene.start(lagging);
        for read in Read::OF_INDEXES.repeat(REPEATS) {
            succeeds(async || table.read(lagging, read).await).await;
        }
    });
}

#[test]
fn a_consistent_read_through_a_lagging_node_shows_no_dropped_table() {
    assert_holds(&plan(3), &async |scene| {
        let table = filled_table(scene, Mode::Leader).await;
        let Nodes { leader, lagging, third } = lose_link(scene).await;
        for _ in 0..REPEATS {
            let old = table.acknowledged_items().pop().unwrap();
            assert!(table.recreate(leader).await);
            succeeds(async || table.read(lagging, Read::ConsistentGet(old)).await).await;
            succeeds(async || table.put(third, None).await).await;
            sleep(Duration::from_millis(2_300)).await;
        }
    });
}

#[test]
fn an_isolated_node_gives_no_outdated_answer() {
    assert_holds(&plan(3), &async |scene| {
        let old = filled_table(scene, Mode::Leader).await;
        let new = client(scene, "novelties", Mode::Leader);
        let Nodes { leader, lagging, third } = nodes(scene).await;
        scene.part(&[lagging], &[leader, third]);
        scene.settle().await;
        assert!(new.create(leader).await);
        assert!(old.set_expiry(leader, true).await);
        assert!(old.delete(leader, 0).await);
        scene.wait(Duration::from_secs(6)).await;
        for read in Read::of_table(0).into_iter().chain(Read::OF_INDEXES).chain(Read::OF_METADATA) {
            old.read(lagging, read).await;
            new.read(lagging, read).await;
        }
        new.native_get(lagging, 0).await;
    });
}

#[test]
fn a_returning_node_denies_no_table_or_index_that_it_has_missed() {
    assert_holds(&plan(3), &async |scene| {
        let old = filled_table(scene, Mode::Leader).await;
        let new = client(scene, "novelties", Mode::Leader);
        let Nodes { leader, lagging, .. } = nodes(scene).await;
        assert!(old.set_indexes(leader, false).await);
        scene.settle().await;
        scene.crash(lagging).await;
        scene.settle().await;
        assert!(old.set_indexes(leader, true).await);
        assert!(new.create(leader).await);
        scene.start(lagging);
        let reading = async {
            succeeds(async || old.read(lagging, Read::IndexQuery).await).await;
            succeeds(async || new.read(lagging, Read::Get(0)).await).await;
        };
        tokio::join!(reading, succeeds(async || new.native_get(lagging, 0).await));
    });
}

#[test]
fn a_node_without_its_link_to_the_metadata_leader_changes_tables() {
    assert_holds(&plan(3), &async |scene| {
        let table = filled_table(scene, Mode::Leader).await;
        let Nodes { leader, lagging, .. } = lose_link(scene).await;
        assert!(table.set_expiry(lagging, true).await, "the change is not acknowledged");
        for node in [lagging, leader] {
            succeeds(async || table.read(node, Read::DescribeTimeToLive).await).await;
        }
    });
}

#[test]
fn replicas_refuse_the_requests_of_a_node_that_has_missed_a_drop() {
    for mode in [Mode::Leader, Mode::Lww, Mode::Siblings] {
        assert_holds(&plan(3), &async |scene| {
            let table = filled_table(scene, mode).await;
            let old = table.acknowledged_items();
            let Nodes { leader, lagging, third } = nodes(scene).await;
            scene.crash(lagging).await;
            assert!(table.recreate(leader).await);
            // A node that reaches a member at its start catches up before it serves.
            scene.refuse(lagging, third);
            scene.refuse(third, lagging);
            scene.part(&[lagging], &[leader]);
            scene.start(lagging);
            scene.settle().await;
            scene.heal();
            scene.part(&[lagging], &[leader]);
            let keep_reading = async {
                while !table.native_get(lagging, old[0]).await {
                    sleep(Duration::from_millis(1)).await;
                }
            };
            let (_, read) = tokio::join!(fill(&table, lagging), timeout(Duration::from_secs(20), keep_reading));
            assert!(read.is_ok(), "the read never succeeds");
            for item in table.acknowledged_items() {
                succeeds(async || table.native_get(third, item).await).await;
            }
            assert!(scene.cluster.metrics(lagging).stale_epochs.get() > 0, "no replica has refused");
        });
    }
}

#[test]
fn a_drop_is_not_acknowledged_while_a_majority_of_some_replicas_is_cut_off() {
    assert_holds(&plan(5), &async |scene| {
        let table = filled_table(scene, Mode::Lww).await;
        let (primaries, mut others) = scene.primaries_and_others("any");
        others.push(primaries[0]);
        scene.part(&primaries[1..], &others);
        scene.settle().await;
        assert!(!table.drop_table(others[0]).await);
        assert!(client(scene, "novelties", Mode::Lww).create(others[0]).await, "a new name needs no replica");
        scene.heal();
    });
}

#[test]
fn many_requests_for_a_missing_table_share_few_rounds_and_write_nothing() {
    assert_holds(&plan(3), &async |scene| {
        let missing = client(scene, "missing", Mode::Leader);
        let Nodes { leader, lagging, .. } = nodes(scene).await;
        let entries = scene.cluster.metrics(leader).metadata.entries.get();
        let rounds = scene.cluster.metrics(lagging).metadata.confirmation_rounds.clone();
        let rounds_before = rounds.get();
        join_all((0..200).map(|item| missing.read(lagging, Read::Get(item)))).await;
        assert!((1..=3).contains(&(rounds.get() - rounds_before)), "{} rounds", rounds.get());
        assert_eq!(scene.cluster.metrics(lagging).metadata.unconfirmed.get(), 0);
        assert_eq!(scene.cluster.metrics(leader).metadata.entries.get(), entries);
    });
}

#[test]
fn a_change_of_a_table_fails_no_put_in_a_healthy_cluster() {
    for mode in [Mode::Leader, Mode::Lww] {
        assert_holds(&plan(3), &async |scene| {
            let table = &filled_table(scene, mode).await;
            let writers = (0..3).map(async |node| {
                for _ in 0..ITEMS {
                    assert!(table.native_put(node).await);
                    assert!(table.put(node, None).await);
                }
            });
            let changes = async {
                for is_on in [false, true].repeat(REPEATS) {
                    assert!(table.set_indexes(0, is_on).await);
                    assert!(table.set_expiry(1, !is_on).await);
                }
            };
            tokio::join!(join_all(writers), changes);
        });
    }
}

#[test]
fn a_busy_index_is_read_from_one_replica_even_while_another_is_down() {
    assert_holds(&plan(3), &async |scene| {
        let table = filled_table(scene, Mode::Leader).await;
        scene.crash(2).await;
        scene.settle().await;
        let asked = scene.cluster.metrics(0).indexes.nodes_asked.clone();
        let hedged = scene.cluster.metrics(0).hedged_reads.clone();
        let hedged_before = hedged.get();
        let mut nodes_asked = Vec::new();
        for _ in 0..40 {
            let before = (asked.get(), hedged.get());
            assert!(table.read(0, Read::IndexQuery).await);
            let hedges = hedged.get() - before.1;
            nodes_asked.push(asked.get() - before.0 - hedges);
            assert!(table.put(1, None).await);
            sleep(Duration::from_millis(250)).await;
        }
        assert_eq!(nodes_asked[0], 2);
        assert_eq!(nodes_asked[20..], [1; 20]);
        assert!(hedged.get() - hedged_before <= 3, "only a rare late read asks a second node");
    });
}
