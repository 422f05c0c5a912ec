//! Finds out which backup tasks other members are running.

use std::time::Duration;

use futures_util::future::join_all;
use slipring_dynamo::node_id::NodeId;
use slipring_messages::LinkError;
use slipring_messages::backup::{BackupTask, ReadBackupWork};
use tokio::time::timeout;

use super::context::Backups;
use crate::coordinator::coordination::ask;

/// A member that has not replied by then is skipped.
const PEER_TIMEOUT: Duration = Duration::from_millis(800);

/// The open tasks of the other members, with their numbers.
pub(super) async fn peer_tasks(backups: &Backups) -> Vec<(NodeId, u64, BackupTask)> {
    let peers = backups.peers.borrow().clone();
    let asked = peers.into_iter().map(|(node, peer)| async move {
        let answer = ask(Some(&peer.work), ReadBackupWork);
        let told: Result<Vec<(u64, BackupTask)>, LinkError> =
            timeout(PEER_TIMEOUT, answer).await.unwrap_or(Err(LinkError::TimedOut));
        told.unwrap_or_default().into_iter().map(move |(number, task)| (node.clone(), number, task)).collect::<Vec<_>>()
    });
    join_all(asked).await.into_iter().flatten().collect()
}

/// Whether a node runs this task. A reachable node that does not reply is assumed to run it.
pub(super) async fn is_running_on(backups: &Backups, node: &NodeId, number: u64) -> bool {
    if *node == backups.view().local {
        return backups.tasks.borrow().get(&number).is_some_and(|(_, progress)| !progress.is_over());
    }
    let work = backups.peer(node).map(|peer| peer.work);
    match timeout(PEER_TIMEOUT, ask(work.as_ref(), ReadBackupWork)).await {
        Ok(Ok(open)) => open.iter().any(|(known, _)| *known == number),
        _ => backups.view().reachable.contains(node),
    }
}
