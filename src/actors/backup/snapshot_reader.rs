//! Reads the members' snapshots together, and goes on without members as far as `Coverage` allows.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{Instant, sleep, timeout};

use super::context::Backups;
use super::error::BackupError;
use super::snapshot_barrier::ClusterSnapshot;
use crate::actors::coordinator::coordination::ask;
use crate::dynamo::node_id::NodeId;
use crate::dynamo::record_key::RecordKey;
use crate::dynamo::ring::PartitionId;
use crate::messages::LinkError;
use crate::messages::backup::{HeldError, HeldSlice, ReadHeld};

/// How long a member may take to read from its snapshot.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// How long a backup waits for the link to a member that it cannot do without.
const LINK_WAIT: Duration = Duration::from_secs(30);

const RETRY_PAUSE: Duration = Duration::from_secs(1);

pub(super) struct SnapshotReader<'a> {
    backups: &'a Backups,
    snapshot: &'a ClusterSnapshot,
    /// The members that took a snapshot and have failed since. They are asked only if needed.
    failed: BTreeMap<NodeId, HeldError>,
}

impl<'a> SnapshotReader<'a> {
    pub(super) const fn new(backups: &'a Backups, snapshot: &'a ClusterSnapshot) -> Self {
        Self { backups, snapshot, failed: BTreeMap::new() }
    }

    /// The next records of a partition, or of one table in it, merged from all members.
    pub(super) async fn read(
        &mut self,
        partition: PartitionId,
        table: Option<String>,
        after: Option<RecordKey>,
    ) -> Result<HeldSlice, BackupError> {
        let (asked, began) = (ReadHeld { number: self.snapshot.number, partition, table, after }, Instant::now());
        let is_link_error = |error: &HeldError| matches!(error, HeldError::Link(_));
        loop {
            let outcome = self.read_once(&asked).await;
            if outcome.is_ok() || began.elapsed() >= LINK_WAIT || !self.failed.values().any(is_link_error) {
                return outcome;
            }
            self.failed.retain(|_, error| !is_link_error(error));
            sleep(RETRY_PAUSE).await;
        }
    }

    async fn read_once(&mut self, asked: &ReadHeld) -> Result<HeldSlice, BackupError> {
        let (backups, snapshot) = (self.backups, self.snapshot);
        let members: Vec<&NodeId> = snapshot.members.iter().filter(|node| !self.failed.contains_key(*node)).collect();
        let answers = join_all(members.iter().map(|node| read_from(backups, node, asked.clone()))).await;
        let (mut slices, mut unfilled) = (Vec::new(), BTreeSet::new());
        for (node, answer) in members.into_iter().zip(answers) {
            match answer {
                Ok(slice) => {
                    unfilled.extend(slice.is_unfilled.then_some(node));
                    slices.push(slice);
                }
                Err(error) => drop(self.failed.insert(node.clone(), error)),
            }
        }
        let absent = snapshot.absent.iter().chain(self.failed.keys()).collect();
        let Err(shortfall) = snapshot.coverage.check(asked.partition, &absent, &unfilled) else {
            return Ok(HeldSlice::joined(slices, usize::MAX));
        };
        let left_out = snapshot.absent.iter().map(|node| format!("{node} could not be reached at its start"));
        let failed = self.failed.iter().map(|(node, error)| format!("{node}: {error}"));
        let unfilled = unfilled.iter().map(|node| format!("{node} has lost its disk and has not been refilled yet"));
        Err(BackupError::TooFewSnapshots { reasons: left_out.chain(failed).chain(unfilled).collect(), shortfall })
    }
}

async fn read_from(backups: &Backups, node: &NodeId, asked: ReadHeld) -> Result<HeldSlice, HeldError> {
    if *node == backups.view().local {
        return backups.snapshots().read(asked).await;
    }
    let peer = backups.peer(node).map(|peer| peer.read);
    timeout(READ_TIMEOUT, ask(peer.as_ref(), asked)).await.unwrap_or(Err(LinkError::TimedOut.into()))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::AtomicU64;

    use super::super::scheduled::tests::node;
    use super::super::snapshot_barrier::take_snapshot;
    use super::*;

    #[actix::test]
    async fn a_member_that_has_left_since_the_instant_is_missing() {
        tokio::time::pause();
        let folder = tempfile::tempdir().unwrap();
        let backups = node(folder.path(), &Arc::new(AtomicU64::new(1)), 1);
        let mut snapshot = take_snapshot(&backups, &[]).await.unwrap();
        SnapshotReader::new(&backups, &snapshot).read(PartitionId(0), None, None).await.unwrap();
        snapshot.members.push(NodeId::new("b").unwrap());
        let refused = SnapshotReader::new(&backups, &snapshot).read(PartitionId(0), None, None).await.unwrap_err();
        assert!(refused.to_string().contains("(b: "), "{refused}");
    }

    #[actix::test]
    async fn a_snapshot_of_an_unfilled_replica_does_not_count_once_the_replica_is_filled() {
        let folder = tempfile::tempdir().unwrap();
        let backups = node(folder.path(), &Arc::new(AtomicU64::new(1)), 1);
        backups.parts.unfilled.add_partitions([PartitionId(1)].into_iter());
        let snapshot = take_snapshot(&backups, &[]).await.unwrap();
        backups.parts.unfilled.remove_partition(PartitionId(1));
        let mut reader = SnapshotReader::new(&backups, &snapshot);
        reader.read(PartitionId(0), None, None).await.unwrap();
        let refused = reader.read(PartitionId(1), None, None).await.unwrap_err();
        assert!(refused.to_string().contains("a has lost its disk"), "{refused}");
    }

    #[actix::test]
    async fn abandoned_snapshots_do_not_pile_up() {
        let folder = tempfile::tempdir().unwrap();
        let backups = node(folder.path(), &Arc::new(AtomicU64::new(1)), 1);
        let mut snapshots = Vec::new();
        for _ in 0..5 {
            snapshots.push(take_snapshot(&backups, &[]).await.unwrap());
        }
        let mut are_held = Vec::new();
        for snapshot in &snapshots {
            are_held.push(SnapshotReader::new(&backups, snapshot).read(PartitionId(0), None, None).await.is_ok());
        }
        assert_eq!(are_held, [false, false, false, true, true]);
    }
}
