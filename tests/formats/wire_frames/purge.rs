//! The messages about purges.

use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::purge::{PurgeChange, Stage};
use slipring_dynamo::tombstones::garbage_list::Cutoff;
use slipring_messages::LinkError;
use slipring_messages::admin::AdminError;
use slipring_messages::metadata::{ChangeError, Propose};
use slipring_messages::purge::{
    ControlPurge, DescribePurge, ExportRow, HasBackupLocation, ListExports, MemberState, PurgeReport, ReadPurgeWait,
    RunningPurge,
};
use slipring_metadata::Command;

use super::Records;

pub fn operations(records: &mut Records) {
    let node = |name: &str| NodeId::new(name).expect("a name");
    let doing = "waits for its hints to reach c".to_owned();
    records.operation(&ControlPurge::Request, &9, &[ChangeError::NoLeader]);
    records.another("cancel", &ControlPurge::Cancel);
    records.operation(&ReadPurgeWait, &doing, &[LinkError::Stopped]);
    records.operation(&HasBackupLocation, &true, &[LinkError::Stopped]);

    let states = [MemberState::Done, MemberState::Busy(doing), MemberState::Silent];
    let members = ["a", "b", "c"].map(node).into_iter().zip(states).collect();
    let running = Some(RunningPurge { number: 9, stage: Stage::Draining, members });
    let report = PurgeReport { requested: 9, finished: 4, purged_before_ms: Some(1_000), running, streams: 1 };
    records.operation(&DescribePurge, &report, &[AdminError::Stopping]);

    let export = ExportRow { table: "orders".to_owned(), place: "exports/AWSDynamoDB/1".to_owned() };
    records.operation(&ListExports, &Some(vec![export]), &[AdminError::Stopping]);

    let tombstones = Cutoff { deleted_ms: Some(2_000), expired_ms: None };
    let changes = [
        ("request-purge", PurgeChange::Request { now_ms: 1_000 }),
        ("cancel-purge", PurgeChange::Cancel),
        ("purge-stage-done", PurgeChange::StageDone { node: node("a"), round: 9, stage: Stage::Comparing, tombstones }),
        ("repeat-purge", PurgeChange::Repeat { round: 9 }),
    ];
    for (what, change) in changes {
        records.another(what, &Propose { deadline: None, number: 5, command: Command::ChangePurge(change) });
    }
}
