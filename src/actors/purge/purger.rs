//! Tells operators how far a purge is, and what each member waits for.

use std::time::Duration;

use actix::{Actor, Context, Handler, Message, Recipient, ResponseFuture};
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::purge::Purge;
use slipring_messages::admin::AdminError;
use slipring_messages::batched::Batched;
use slipring_messages::cluster::View;
use slipring_messages::modify::Modify;
use slipring_messages::purge::{
    DescribePurge, ExportRow, HasBackupLocation, ListExports, MemberState, PurgeReport, ReadPurgeWait, RunningPurge,
};
use slipring_messages::transfer::{AskTransfers, Transfer};

use super::worker::Worker;
use crate::backup::location::BackupLocation;
use crate::cluster::{Cluster, receives};

/// A member that does not answer within this time counts as silent.
const PEER_TIMEOUT: Duration = Duration::from_secs(1);

struct Purger(Worker);

/// Gives the purge a way to the items, which the control thread lacks.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct AttachSequencer(pub(crate) Recipient<Modify>);

receives! { Purger:
    AttachSequencer,
    Batched<ReadPurgeWait> => batched(),
    Batched<HasBackupLocation> => batched(),
    DescribePurge => each(),
    ListExports => each(),
}

pub(super) fn start(worker: &Worker) {
    worker.cluster.start(Purger(worker.clone()));
}

async fn describe(cluster: Cluster) -> PurgeReport {
    let view = cluster.view();
    let running = match view.purges.running() {
        Some(purge) => Some(describe_running(&cluster, &view, purge).await),
        None => None,
    };
    let purges = &view.purges;
    PurgeReport {
        requested: purges.requested(),
        finished: purges.finished(),
        purged_before_ms: purges.purged_before_ms(),
        running,
        streams: view.tables.iter().filter(|table| table.stream().is_some()).count(),
    }
}

async fn describe_running(cluster: &Cluster, view: &View, purge: &Purge) -> RunningPurge {
    let mut replies = cluster.ask_all(PEER_TIMEOUT, |node| view.reachable.contains(node), &ReadPurgeWait).await;
    let is_moving = view.topology.transition().is_some();
    let mut state_of = |node: &NodeId| match replies.remove(node) {
        None => MemberState::Silent,
        Some(_) if is_moving => MemberState::Busy("waits for the move of partitions to end".to_owned()),
        Some(_) if purge.done.contains(node) => MemberState::Done,
        Some(doing) => MemberState::Busy(doing),
    };
    let members = view.member_ids().map(|node| (node.clone(), state_of(node))).collect();
    RunningPurge { number: purge.number(), stage: purge.stage, members }
}

async fn list_exports(cluster: Cluster) -> Result<Option<Vec<ExportRow>>, AdminError> {
    if BackupLocation::configured(cluster.config()).is_none() {
        return check_no_member_has_backups(&cluster).await.map(|()| None);
    }
    let listed = cluster.send(AskTransfers::List).await.map_err(|_| AdminError::Stopping)??;
    let transfers = listed.map_err(|reason| AdminError::BackupsUnreadable { reason })?;
    let row = |export: Transfer| ExportRow {
        table: export.table.name.to_string(),
        place: format!("{}/{}", export.bucket, export.export_folder()),
    };
    Ok(Some(transfers.into_iter().filter(Transfer::is_export).map(row).collect()))
}

async fn check_no_member_has_backups(cluster: &Cluster) -> Result<(), AdminError> {
    let replies = cluster.ask_all(PEER_TIMEOUT, |_| true, &HasBackupLocation).await;
    let view = cluster.view();
    let Some(other) = view.member_ids().find(|node| replies.get(node) != Some(&false)) else { return Ok(()) };
    let state = if replies.contains_key(other) { "has one" } else { "does not say whether it has one" };
    Err(AdminError::BackupsUnreadable { reason: format!("this node has no backup.directory, and {other} {state}") })
}

impl Actor for Purger {
    type Context = Context<Self>;
}

impl Handler<AttachSequencer> for Purger {
    type Result = ();

    fn handle(&mut self, AttachSequencer(sequencer): AttachSequencer, _: &mut Self::Context) {
        self.0.sequencer.get_or_init(|| sequencer);
    }
}

impl Handler<Batched<ReadPurgeWait>> for Purger {
    type Result = ();

    fn handle(&mut self, Batched { requests, answers }: Batched<ReadPurgeWait>, _: &mut Self::Context) {
        (0..requests.len()).for_each(|at| answers.give(at, Ok(self.0.doing())));
    }
}

impl Handler<Batched<HasBackupLocation>> for Purger {
    type Result = ();

    fn handle(&mut self, Batched { requests, answers }: Batched<HasBackupLocation>, _: &mut Self::Context) {
        let has_location = BackupLocation::configured(self.0.cluster.config()).is_some();
        (0..requests.len()).for_each(|at| answers.give(at, Ok(has_location)));
    }
}

impl Handler<DescribePurge> for Purger {
    type Result = ResponseFuture<Result<PurgeReport, AdminError>>;

    fn handle(&mut self, _: DescribePurge, _: &mut Self::Context) -> Self::Result {
        let report = describe(self.0.cluster.clone());
        Box::pin(async move { Ok(report.await) })
    }
}

impl Handler<ListExports> for Purger {
    type Result = ResponseFuture<Result<Option<Vec<ExportRow>>, AdminError>>;

    fn handle(&mut self, _: ListExports, _: &mut Self::Context) -> Self::Result {
        Box::pin(list_exports(self.0.cluster.clone()))
    }
}
