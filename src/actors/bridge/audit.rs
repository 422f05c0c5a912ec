//! Logs the administrative actions that arrive over the bridge.

use serde::Serialize;
use serde::de::DeserializeOwned;
use tracing::info;

use crate::messages::backup::StartBackupTask;
use crate::messages::balancing::Rebalance;
use crate::messages::home::ChangeHome;
use crate::messages::index::CheckIndex;
use crate::messages::metadata::{ChangeTables, RecoverMetadata};
use crate::messages::repair::ControlRepair;
use crate::messages::ring::{ChangeRing, CommitPlan, StageNode};
use crate::system::AUDIT;
use crate::wire::frame::Frame;
use crate::wire::operation::Operation;

/// The parameters of an action are cut off after this many characters.
const PARAMETERS_CHARS_MAX: usize = 300;

/// Does nothing for other requests. The bridge has no access keys, so only the address is known.
pub(super) fn log_action(operation: Operation, frame: &Frame, address: &str) {
    let parameters = match operation {
        Operation::ChangeTables => parameters::<ChangeTables>(frame),
        Operation::ChangeRing => parameters::<ChangeRing>(frame),
        Operation::ChangeHome => parameters::<ChangeHome>(frame),
        Operation::StageNode => parameters::<StageNode>(frame),
        Operation::CommitPlan => parameters::<CommitPlan>(frame),
        Operation::Rebalance => parameters::<Rebalance>(frame),
        Operation::RecoverMetadata => parameters::<RecoverMetadata>(frame),
        Operation::ControlRepair => parameters::<ControlRepair>(frame),
        Operation::CheckIndex => parameters::<CheckIndex>(frame),
        Operation::StartBackupTask => parameters::<StartBackupTask>(frame),
        _ => return,
    };
    info!(target: AUDIT, action = ?operation, parameters = parameters.map(display), address, "an administrative action was requested");
}

fn parameters<M: DeserializeOwned + Serialize>(frame: &Frame) -> Option<String> {
    let request: M = frame.decode().ok()?;
    Some(serde_json::to_string(&request).ok()?.chars().take(PARAMETERS_CHARS_MAX).collect())
}
