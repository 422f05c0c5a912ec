//! Gives the administrative actions that arrive over the bridge to the check, which logs them.
//!
//! Their senders have proved the cluster's secret, which allows everything.

use serde::Serialize;
use serde::de::DeserializeOwned;
use slipring_access::{Action, Resource};
use slipring_messages::access::AnnounceTruncate;
use slipring_messages::backup::StartBackupTask;
use slipring_messages::balancing::Rebalance;
use slipring_messages::home::ChangeHome;
use slipring_messages::index::CheckIndex;
use slipring_messages::metadata::{ChangeTables, RecoverMetadata};
use slipring_messages::repair::ControlRepair;
use slipring_messages::ring::{ChangeRing, CommitPlan, StageNode};
use slipring_messages::settings::ChangeSetting;
use slipring_wire::frame::Frame;
use slipring_wire::operation::Operation;

use crate::access::{AccessCheck, Attempt, Details};

/// Does nothing for other requests. The bridge has no access keys, so only the address is known.
pub(super) fn log_action(check: &AccessCheck, operation: Operation, frame: &Frame, address: &str) {
    let parameters = match operation {
        Operation::ChangeTables => parameters::<ChangeTables>(frame),
        Operation::ChangeRing => parameters::<ChangeRing>(frame),
        Operation::ChangeHome => parameters::<ChangeHome>(frame),
        Operation::ChangeSetting => parameters::<ChangeSetting>(frame),
        Operation::StageNode => parameters::<StageNode>(frame),
        Operation::CommitPlan => parameters::<CommitPlan>(frame),
        Operation::Rebalance => parameters::<Rebalance>(frame),
        Operation::RecoverMetadata => parameters::<RecoverMetadata>(frame),
        Operation::ControlRepair => parameters::<ControlRepair>(frame),
        Operation::CheckIndex => parameters::<CheckIndex>(frame),
        Operation::StartBackupTask => parameters::<StartBackupTask>(frame),
        Operation::AnnounceTruncate => parameters::<AnnounceTruncate>(frame),
        _ => return,
    };
    let details = || Details {
        action: format!("{operation:?}"),
        address: address.to_owned(),
        parameters: parameters.clone(),
        ..Details::default()
    };
    let needs = [Action::MANAGE_CLUSTER.on(Resource::Cluster)];
    let verdict = check.authorize(Attempt { key: None, needs: &needs, items: 0, details: &details });
    assert!(verdict.is_ok(), "only an access key is ever refused");
}

fn parameters<M: DeserializeOwned + Serialize>(frame: &Frame) -> Option<String> {
    let request: M = frame.decode().ok()?;
    serde_json::to_string(&request).ok()
}
